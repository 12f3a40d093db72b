//! The writes and reads of one key, and the staleness of each read.

use std::collections::HashMap;

use crate::basics::hash::FastHash;
use crate::checking::model::Call;
use crate::objects::models::{RegisterInput, RegisterOutput};
use crate::record::history::History;
use crate::record::value::Value;

/// A write that took effect.
#[derive(Clone, Debug)]
pub(super) struct Write {
    /// The ticks of the invocation and of the point by which the write had taken effect: its completion
    /// or that of its first reader, whichever is earlier.
    pub(super) call: usize,
    pub(super) ret: usize,
    /// The reads of this value, as indexes into [`Register::reads`].
    pub(super) reads: Vec<u32>,
}

/// A completed read.
#[derive(Clone, Debug)]
pub(super) struct Read {
    pub(super) call: usize,
    /// The source of the value, as an index into [`Register::writes`].
    pub(super) write: u32,
}

/// The operations on one key, in invocation order. Write 0 represents the initial value.
#[derive(Clone, Debug)]
pub(super) struct Register {
    pub(super) writes: Vec<Write>,
    pub(super) reads: Vec<Read>,
}

/// Why a key cannot be measured.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Unmeasured {
    /// A write repeats the value of another write, or the initial value if the second field is `None`.
    DuplicateValue(usize, Option<usize>),
    /// This read completed before any write of its value was invoked.
    Unwritten(usize),
}

/// Converts a history position to a tick. Tick 0 is reserved for the initial value.
fn tick(position: usize) -> usize {
    position + 1
}

/// Converts a tick to a history position.
pub(super) fn position(tick: usize) -> usize {
    tick.saturating_sub(1)
}

impl Register {
    pub(super) fn new(
        history: &History,
        calls: &[Call<RegisterInput, RegisterOutput>],
    ) -> Result<Self, Unmeasured> {
        let (first, calls) = match calls {
            [Call { call, input: RegisterInput::Write(value), .. }, rest @ ..] if history.is_setup(*call) => {
                (value, rest)
            }
            _ => (&Value::Nil, calls),
        };
        let mut writes = vec![Write { call: 0, ret: 0, reads: Vec::new() }];
        let mut by_value: HashMap<&Value, u32, FastHash> = HashMap::default();
        by_value.insert(first, 0);
        for call in calls {
            let RegisterInput::Write(value) = &call.input else { continue };
            if let Some(other) = by_value.insert(value, writes.len() as u32) {
                let other = (other > 0).then(|| position(writes[other as usize].call));
                return Err(Unmeasured::DuplicateValue(call.call, other));
            }
            let ret = call.ret.map_or(usize::MAX, tick);
            writes.push(Write { call: tick(call.call), ret, reads: Vec::new() });
        }
        let mut reads = Vec::new();
        for call in calls {
            let (Some(RegisterOutput::Holds(value)), Some(ret)) = (&call.output, call.ret) else { continue };
            let write = by_value.get(value).copied().filter(|&write| writes[write as usize].call < tick(ret));
            let Some(write) = write else { return Err(Unmeasured::Unwritten(call.call)) };
            let found = &mut writes[write as usize];
            found.reads.push(reads.len() as u32);
            found.ret = found.ret.min(tick(ret));
            reads.push(Read { call: tick(call.call), write });
        }
        // An indeterminate write that was never read can be omitted from any order.
        let mut number = vec![0; writes.len()];
        let mut kept = Vec::with_capacity(writes.len());
        for (at, write) in writes.into_iter().enumerate() {
            if write.ret < usize::MAX {
                number[at] = kept.len() as u32;
                kept.push(write);
            }
        }
        for read in &mut reads {
            read.write = number[read.write as usize];
        }
        Ok(Register { writes: kept, reads })
    }

    /// Returns, for each read, the first write that definitely overwrote its value before the read was
    /// invoked.
    pub(super) fn overwritten_by(&self) -> Vec<Option<u32>> {
        // For each suffix of the writes, the one that completed first.
        let mut earliest: Vec<u32> = (0..self.writes.len() as u32).collect();
        for at in (0..self.writes.len().saturating_sub(1)).rev() {
            let later = earliest[at + 1];
            if self.writes[later as usize].ret < self.writes[at].ret {
                earliest[at] = later;
            }
        }
        let by = |read: &Read| {
            let found = self.writes[read.write as usize].ret;
            let next = self.writes.partition_point(|write| write.call <= found);
            let by = *earliest.get(next)?;
            (self.writes[by as usize].ret < read.call).then_some(by)
        };
        self.reads.iter().map(by).collect()
    }

    /// Returns, for each read, the number of writes that definitely lie between its source and the read.
    pub(super) fn writes_between(&self) -> Vec<usize> {
        // Visit the reads from the latest source to the earliest. A Fenwick tree, indexed by completion,
        // counts the writes invoked after the source completed.
        let mut by_ret: Vec<u32> = (0..self.writes.len() as u32).collect();
        by_ret.sort_unstable_by_key(|&at| self.writes[at as usize].ret);
        let mut rank = vec![0; self.writes.len()];
        for (at, &write) in by_ret.iter().enumerate() {
            rank[write as usize] = at;
        }
        let mut reads: Vec<usize> = (0..self.reads.len()).collect();
        let found = |at: &usize| self.writes[self.reads[*at].write as usize].ret;
        reads.sort_unstable_by_key(|at| std::cmp::Reverse(found(at)));
        let mut tree = vec![0_usize; self.writes.len() + 1];
        let mut counted = self.writes.len();
        let mut between = vec![0; self.reads.len()];
        for at in reads {
            while counted > 0 && self.writes[counted - 1].call > found(&at) {
                counted -= 1;
                let mut node = rank[counted] + 1;
                while node < tree.len() {
                    tree[node] += 1;
                    node += node.isolate_lowest_one();
                }
            }
            let begun = self.reads[at].call;
            let mut node = by_ret.partition_point(|&write| self.writes[write as usize].ret < begun);
            while node > 0 {
                between[at] += tree[node];
                node &= node - 1;
            }
        }
        between
    }
}

/// Returns the nanoseconds between the overwrite and the invocation of `read`.
pub(super) fn stale_for(history: &History, read: &Read, overwritten: &Write) -> u64 {
    let time = |tick: usize| history.get(position(tick)).map_or(0, |event| event.time);
    time(read.call).saturating_sub(time(overwritten.ret))
}
