//! Mutates one response in a large valid history. The checker must find it and quote it.

use std::collections::VecDeque;

use checkers::fast_linearizability::SpecialResult;
use checkers::fast_linearizability::counter::{self, Counter};
use checkers::fast_linearizability::fenced_lock::{self, FencedLockOp};
use checkers::fast_linearizability::fifo_queue::{self, QueueAction, QueueOp};
use checkers::fast_linearizability::grow_only_set::{self, GrowOnlySet};
use checkers::fast_linearizability::mutex::MutexOp;
use checkers::fast_linearizability::set::{self, SetAction, SetOp};

use super::counters::Counting;
use super::locks::Lock;
use super::queues::Queue;
use super::sets::{Grow, Growing, Set};
use super::{Object, Op, simulate};
use crate::simulate::Random;

/// Generates between `most / 2` and `most` operations, of which `lost` percent are indeterminate.
fn large<T: Object>(make: impl Fn(u64) -> T, most: u64, lost: u64) -> Vec<Op<T::Op>> {
    let mut histories = (1..).map(|seed| simulate(&mut make(seed), &mut Random(seed * 7919), most, lost));
    histories.find(|ops| ops.len() as u64 > most / 2).unwrap()
}

/// Returns the first completed operation in the last tenth of the history that matches.
fn late<O>(ops: &[Op<O>], mut is: impl FnMut(&Op<O>) -> bool) -> usize {
    (ops.len() * 9 / 10..ops.len()).find(|&at| ops[at].0.answered() && is(&ops[at])).unwrap()
}

fn names(answer: &SpecialResult, mutations: &[u32]) {
    let SpecialResult::Invalid(found) = answer else { panic!("{answer:?}") };
    assert!(
        mutations.iter().any(|mutation| found.operations.contains(mutation)),
        "{mutations:?} in {found:?}"
    );
    assert!(found.operations.len() <= 12, "{found:?}");
}

#[test]
fn swapped_dequeues_are_invalid() {
    let queue = |seed| Queue { holds: VecDeque::new(), unique: 0, ordered: true, any: Random(seed) };
    let mut ops = large(queue, 20_000, 0);
    let check = |ops: &[Op<(QueueAction, u64)>]| {
        let typed: Vec<QueueOp> =
            ops.iter().map(|&(span, (act, element))| QueueOp { span, act, element }).collect();
        fifo_queue::check(&typed)
    };
    assert_eq!(check(&ops), SpecialResult::Valid);
    let one = late(&ops, |op| op.1.0 == QueueAction::Dequeue);
    let got = |at: &usize| ops[*at].1.0 == QueueAction::Dequeue;
    let other = (one + 50..ops.len()).find(got).unwrap();
    (ops[one].1.1, ops[other].1.1) = (ops[other].1.1, ops[one].1.1);
    names(&check(&ops), &[ops[one].0.call, ops[other].0.call]);
}

#[test]
fn missed_set_element_is_invalid() {
    let mut ops = large(|_| Set::default(), 20_000, 1);
    ops.retain(|(span, (act, _))| span.answered() || matches!(act, SetAction::Add | SetAction::Remove));
    let check = |ops: &[Op<(SetAction, u64)>]| {
        let typed: Vec<SetOp> =
            ops.iter().map(|&(span, (act, element))| SetOp { span, act, element }).collect();
        set::check(&typed)
    };
    assert_eq!(check(&ops), SpecialResult::Valid);
    let all = ops.clone();
    let mutation = late(&ops, |op| {
        let of = |act: SetAction| all.iter().find(move |other| other.1 == (act, op.1.1));
        op.1.0 == SetAction::Found
            && of(SetAction::Remove).is_none()
            && of(SetAction::Add).is_some_and(|add| add.0.precedes(op.0))
    });
    ops[mutation].1.0 = SetAction::Missed;
    names(&check(&ops), &[ops[mutation].0.call]);
}

#[test]
fn read_missing_an_element_is_invalid() {
    let mut ops = large(|_| Growing::default(), 1_000, 1);
    ops.retain(|(span, op)| span.answered() || matches!(op, Grow::Add(_)));
    let check = |ops: &[Op<Grow>]| {
        let mut typed = GrowOnlySet::default();
        for (span, op) in ops {
            match op {
                Grow::Add(element) => typed.adds.push((*span, *element)),
                Grow::Read(seen) => {
                    typed.reads.push((*span, seen.len() as u32));
                    typed.elements.extend(seen);
                }
            }
        }
        grow_only_set::check(&typed)
    };
    assert_eq!(check(&ops), SpecialResult::Valid);
    let mutation = late(&ops, |op| matches!(op.1, Grow::Read(_)));
    if let Grow::Read(seen) = &mut ops[mutation].1 {
        seen.pop_first();
    }
    names(&check(&ops), &[ops[mutation].0.call]);
}

#[test]
fn wrong_count_is_invalid() {
    let mut ops = large(|_| Counting { count: 0, by: 1, answers: false }, 20_000, 1);
    ops.retain(|(span, (reads, _))| span.answered() || !reads);
    let check = |ops: &[Op<(bool, Option<i64>)>]| {
        let reads = ops
            .iter()
            .filter_map(|(span, (reads, returned))| reads.then_some((*span, (*returned)?)))
            .collect();
        let increments = ops.iter().filter(|op| !op.1.0).map(|op| op.0).collect();
        counter::check(&Counter { by: 1, increments, reads })
    };
    assert_eq!(check(&ops), SpecialResult::Valid);
    for change in [1_000_000, -3_000] {
        let mut mutated = ops.clone();
        let mutation = late(&mutated, |op| op.1.0);
        mutated[mutation].1.1 = mutated[mutation].1.1.map(|returned| returned + change);
        names(&check(&mutated), &[mutated[mutation].0.call]);
    }
}

#[test]
fn out_of_order_token_is_invalid() {
    let ops = large(|_| Lock::default(), 20_000, 0);
    let check = |ops: &[Op<(u32, bool, Option<i64>)>]| {
        let typed: Vec<FencedLockOp> = ops
            .iter()
            .map(|&(span, (process, acquires, token))| FencedLockOp {
                op: MutexOp { span, process, acquires },
                token: token.unwrap_or_default(),
            })
            .collect();
        fenced_lock::check(&typed)
    };
    assert_eq!(check(&ops), SpecialResult::Valid);
    let mut mutated = ops.clone();
    let mutation = late(&mutated, |op| op.1.1);
    mutated[mutation].1.2 = Some(1_000_000_000);
    names(&check(&mutated), &[mutated[mutation].0.call]);
}
