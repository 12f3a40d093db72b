//! Which values an operation finds and writes, for models whose values come from writes.

use std::collections::HashMap;

use super::{Call, Model, Recorded};
use crate::hash::FastHash;
use crate::history::Operation;
use crate::value::Value;

/// A place within an object (nil if the object has one) and a value there. A nil value means absent.
pub type Item = (Value, Value);

/// How an operation relates to others through values. See [`Model::footprint`].
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Footprint {
    /// What was certainly present when the operation took effect.
    pub found: Vec<Item>,
    /// What the operation may write.
    pub written: Vec<Item>,
    /// The elements of a collection that it adds, removes or asks for.
    pub touched: Vec<Item>,
    /// It needs `found` to take effect even if its answer is unknown, as a compare-and-set does.
    pub conditional: bool,
    /// It is possible in every state and replaces the whole state.
    pub overwrites: bool,
    /// Its answer also depends on operations that share no item with it, as an offset does.
    pub depends_on_all: bool,
}

/// The footprint of a recorded operation; empty if the operation says nothing about the object.
pub(crate) fn of_operation<M: Model>(model: &M, operation: &Operation<'_>) -> Option<Footprint> {
    match model.decode(&Recorded::new(operation)).ok()? {
        Some(call) => model.footprint(&call.input, call.output.as_ref()),
        None => Some(Footprint::default()),
    }
}

/// The index of the first answered call that found a value which no call had begun to write.
pub(crate) fn first_unwritten<M: Model + ?Sized>(
    model: &M,
    calls: &[Call<M::Input, M::Output>],
) -> Option<usize> {
    let mut first_write: HashMap<Item, usize, FastHash> = HashMap::default();
    for call in calls {
        for item in model.footprint(&call.input, call.output.as_ref())?.written {
            let first = first_write.entry(item).or_insert(call.call);
            *first = call.call.min(*first);
        }
    }
    calls.iter().position(|call| {
        let (Some(ret), Some(output)) = (call.ret, &call.output) else { return false };
        let unwritten = |item: &Item| !item.1.is_nil() && first_write.get(item).is_none_or(|at| *at > ret);
        model
            .footprint(&call.input, Some(output))
            .is_some_and(|footprint| footprint.found.iter().any(unwritten))
    })
}
