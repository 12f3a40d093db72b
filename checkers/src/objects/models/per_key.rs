//! Lifts a model to independent objects identified by keys.

use crate::basics::budget::Budget;
use crate::checking::model::{
    Call, DecodeError, Decoded, Effect, Footprint, Model, Recorded, RegisterFamily, SearchHints,
};
use crate::objects::fast_linearizability::SpecialResult;
use crate::record::encoding::ValueRef;
use crate::record::history::History;
use crate::record::value::Value;

/// A map from keys to objects of the model `M`; every value is `[key, value]`, as in Jepsen's
/// `independent`.
///
/// Linearizability is local (Herlihy and Wing 1990, §3.3): the whole is linearizable if and only
/// if every object is, so a state of this model is a state of one object.
///
/// ```
/// use checkers::models::{CasRegister, PerKey};
/// use checkers::{Budget, Checker, Linearizability, Recorder};
///
/// let recorder = Recorder::new();
/// let mut client = recorder.client();
/// client.invoke("write", ("x", 1)).ok(());
/// client.invoke("read", ("x", ())).ok(("x", 1));
/// client.invoke("read", ("y", ())).ok(("y", ()));
/// let checker = Linearizability::new(PerKey::new(CasRegister::default()));
/// let result = checker.check(&recorder.history()?, &Budget::default());
/// result.assert_valid();
/// # Ok::<(), checkers::HistoryError>(())
/// ```
#[derive(Clone, Debug)]
pub struct PerKey<M> {
    inner: M,
    name: String,
    keyed: bool,
}

impl<M: Model> PerKey<M> {
    /// Creates a model with one `inner` object per key.
    pub fn new(inner: M) -> Self {
        let name = format!("per-key-{}", inner.name());
        PerKey { inner, name, keyed: true }
    }

    /// Like [`new`](Self::new), but uses `name` instead of `per-key-…`.
    pub fn named(inner: M, name: &str) -> Self {
        PerKey { inner, name: name.to_owned(), keyed: true }
    }

    /// Behaves exactly like `inner`, but has the type of the keyed model so that both share one
    /// compiled search.
    pub(crate) fn unkeyed(inner: M) -> Self {
        PerKey { name: inner.name().to_owned(), inner, keyed: false }
    }
}

impl<M: Model + Default> Default for PerKey<M> {
    fn default() -> Self {
        PerKey::new(M::default())
    }
}

impl<M: Model> Model for PerKey<M> {
    type State = M::State;
    type Input = M::Input;
    type Output = M::Output;
    type Next = M::Next;

    fn name(&self) -> &str {
        &self.name
    }

    fn initial(&self) -> M::State {
        self.inner.initial()
    }

    fn step(&self, state: &M::State, input: &M::Input, output: Option<&M::Output>) -> M::Next {
        self.inner.step(state, input, output)
    }

    fn accepts(&self, state: &M::State, input: &M::Input, output: Option<&M::Output>) -> bool {
        self.inner.accepts(state, input, output)
    }

    fn is_read_only(&self, input: &M::Input, output: Option<&M::Output>) -> bool {
        self.inner.is_read_only(input, output)
    }

    fn decode(&self, operation: &Recorded<'_>) -> Result<Option<Decoded<Self>>, DecodeError> {
        if !self.keyed {
            let decoded = self.inner.decode(operation)?;
            return Ok(decoded.map(|inner| Decoded {
                key: inner.key,
                input: inner.input,
                output: inner.output,
            }));
        }
        let Some((key, argument)) = operation.argument.as_pair() else {
            let inner = self.inner.name();
            let alone = if operation.f == "cas" && operation.argument.as_triple().is_some() {
                "; write a `cas` as [key, [from, to]]".to_owned()
            } else if self.name.ends_with(inner) {
                format!("; with one object, choose `{inner}`")
            } else {
                String::new()
            };
            return Err(operation.bad_call(format!(
                "the model `{}` needs the value [key, value], not {}{alone}",
                self.name, operation.argument
            )));
        };
        // An `ok` may be null, as for a write, but must not name another key.
        let result = match operation.result {
            None => None,
            Some(result) if result.is_nil() => None,
            Some(result) => match result.as_pair() {
                Some((same, inner)) if same == key => Some(inner),
                _ => {
                    return Err(operation.bad_result(format!(
                        "`{}` of key {key} must return [{key}, value], not {result}",
                        operation.f
                    )));
                }
            },
        };
        if operation.f == "read" && operation.result.is_some_and(ValueRef::is_nil) {
            return Err(
                operation.bad_result(format!("`read` of key {key} must return [{key}, value], not null"))
            );
        }
        let decoded = self.inner.decode(&Recorded { argument, result, key: Some(key), ..*operation })?;
        Ok(decoded.map(|Decoded { key: inner, input, output }| {
            let key = key.to_value();
            // If the inner model also has keys, the pair identifies the object.
            let key = match inner {
                Some(inner) => Value::pair(key, inner),
                None => key,
            };
            Decoded { key: Some(key), input, output }
        }))
    }

    fn settle(&self, calls: &mut Vec<Call<M::Input, M::Output>>) {
        self.inner.settle(calls);
    }

    fn foresight(&self, calls: &[Call<M::Input, M::Output>]) -> SearchHints<M::State> {
        self.inner.foresight(calls)
    }

    fn effect(&self, input: &M::Input, output: Option<&M::Output>) -> Effect<M::State> {
        self.inner.effect(input, output)
    }

    fn tells_of(&self, input: &M::Input, output: Option<&M::Output>, states: &mut Vec<M::State>) {
        self.inner.tells_of(input, output, states);
    }

    fn any_other(&self) -> Option<M::State> {
        self.inner.any_other()
    }

    fn heap_bytes(&self, state: &M::State) -> usize {
        self.inner.heap_bytes(state)
    }

    fn observes(&self, calls: &[Call<M::Input, M::Output>]) -> bool {
        self.inner.observes(calls)
    }

    fn register_family(&self) -> Option<RegisterFamily> {
        let one = self.inner.register_family()?;
        (!one.keyed).then_some(RegisterFamily { keyed: self.keyed, ..one })
    }

    fn special(
        &self,
        calls: &[Call<M::Input, M::Output>],
        history: &History,
    ) -> Option<(&'static str, SpecialResult)> {
        self.inner.special(calls, history)
    }

    fn describe(&self, input: &M::Input, output: Option<&M::Output>) -> String {
        self.inner.describe(input, output)
    }

    fn describe_state(&self, state: &M::State) -> String {
        self.inner.describe_state(state)
    }

    fn special_within(
        &self,
        calls: &[Call<Self::Input, Self::Output>],
        history: &History,
        budget: &Budget<'_>,
    ) -> Option<(&'static str, SpecialResult)> {
        self.inner.special_within(calls, history, budget)
    }

    fn footprint(&self, input: &Self::Input, output: Option<&Self::Output>) -> Option<Footprint> {
        self.inner.footprint(input, output)
    }

    fn unwritten(&self, calls: &[Call<Self::Input, Self::Output>]) -> Option<usize> {
        self.inner.unwritten(calls)
    }

    fn object(&self) -> &str {
        self.inner.object()
    }

    fn requirement(&self, input: &M::Input, output: Option<&M::Output>) -> Option<String> {
        self.inner.requirement(input, output)
    }
}
