//! Tests for FIFO and unordered queues with unique elements.

use std::collections::VecDeque;

use checkers::fast_linearizability::fifo_queue::{QueueAction, QueueOp};
use checkers::fast_linearizability::{SpecialResult, check_bag, fifo_queue};

use super::{Object, Op, Tally, cases, possible, simulate, tighten};
use crate::simulate::Random;

pub(super) struct Queue {
    pub(super) holds: VecDeque<u64>,
    pub(super) unique: u64,
    pub(super) ordered: bool,
    pub(super) any: Random,
}

pub(super) type TestOp = (QueueAction, u64);

impl Object for Queue {
    type Op = TestOp;

    fn request(&mut self, random: &mut Random, _process: usize) -> TestOp {
        if random.percent(50) {
            self.unique += 1;
            return (QueueAction::Enqueue, self.unique);
        }
        (QueueAction::Unknown, 0)
    }

    fn act(&mut self, op: &mut TestOp, _process: usize) -> bool {
        if op.0 == QueueAction::Enqueue {
            self.holds.push_back(op.1);
            return true;
        }
        let at = if self.ordered || self.holds.is_empty() {
            0
        } else {
            self.any.below(self.holds.len() as u64) as usize
        };
        *op =
            self.holds.remove(at).map_or((QueueAction::Empty, 0), |element| (QueueAction::Dequeue, element));
        true
    }

    fn lost(&mut self, op: &mut TestOp) {
        if op.0 != QueueAction::Enqueue {
            *op = (QueueAction::Unknown, 0);
        }
    }
}

fn step(ordered: bool, state: &[u64], (act, element): &TestOp) -> Vec<Vec<u64>> {
    let without = |at: usize| {
        let mut rest = state.to_vec();
        rest.remove(at);
        rest
    };
    match act {
        QueueAction::Enqueue => vec![[state, &[*element]].concat()],
        QueueAction::Empty => state.is_empty().then(Vec::new).into_iter().collect(),
        QueueAction::Dequeue => {
            let at = state.iter().position(|other| other == element);
            at.filter(|at| !ordered || *at == 0).map(without).into_iter().collect()
        }
        QueueAction::Unknown if ordered => state.first().map(|_| without(0)).into_iter().collect(),
        QueueAction::Unknown => (0..state.len()).map(without).collect(),
    }
}

/// Extends [`possible`] to nondeterministic dequeues.
fn truth(ordered: bool, ops: &[Op<TestOp>]) -> bool {
    if ordered {
        return possible(Vec::new(), ops, |state: &Vec<u64>, op| step(true, state, op).pop());
    }
    // In an unordered queue, an indeterminate dequeue may have taken any element. Try every assignment.
    let unknown: Vec<usize> = (0..ops.len()).filter(|&at| ops[at].1.0 == QueueAction::Unknown).collect();
    let elements: Vec<u64> =
        ops.iter().filter(|op| op.1.0 == QueueAction::Enqueue).map(|op| op.1.1).chain([0]).collect();
    (0..elements.len().pow(unknown.len() as u32)).any(|mut choice| {
        let mut assigned = ops.to_vec();
        for &at in &unknown {
            assigned[at].1 = (QueueAction::Dequeue, elements[choice % elements.len()]);
            choice /= elements.len();
        }
        possible(Vec::new(), &assigned, |state: &Vec<u64>, op| step(false, state, op).pop())
    })
}

pub(super) fn history(seed: u64, ordered: bool, lost: u64, most: u64) -> Vec<Op<TestOp>> {
    let mut random = Random(seed.wrapping_mul(0x5851_f42d_4c95_7f2d));
    let any = Random(seed);
    // Simulating an unordered queue often produces FIFO violations.
    let mut queue =
        Queue { holds: VecDeque::new(), unique: 0, ordered: ordered && !seed.is_multiple_of(4), any };
    let mut ops = simulate(&mut queue, &mut random, most, lost);
    let times = random.below(8);
    tighten(&mut ops, &mut random, times);
    if random.percent(15) {
        let at = random.below(ops.len() as u64) as usize;
        if ops[at].1.0 != QueueAction::Enqueue && ops[at].0.answered() {
            ops[at].1 = match random.below(4) {
                0 => (QueueAction::Empty, 0),
                _ => (QueueAction::Dequeue, 1 + random.below(5)),
            };
        }
    }
    if random.percent(5) {
        let at = random.below(ops.len() as u64) as usize;
        if ops[at].1.0 == QueueAction::Enqueue {
            ops[at].1.1 = 1;
        }
    }
    ops
}

fn agree(ordered: bool, lost: u64) -> Tally {
    let mut tally = Tally::default();
    for seed in 0..cases() {
        let ops = history(seed, ordered, lost, 9);
        let typed: Vec<QueueOp> =
            ops.iter().map(|&(span, (act, element))| QueueOp { span, act, element }).collect();
        let answer = if ordered { fifo_queue::check(&typed) } else { check_bag(&typed) };
        tally.compare(&answer, truth(ordered, &ops), &ops);
    }
    tally.assert_balanced();
    tally
}

#[test]
fn fully_completed_queues_agree_with_brute_force() {
    let tally = agree(true, 0);
    assert!(tally.declined < cases() / 20, "{tally:?}");
}

#[test]
fn queues_agree_with_brute_force() {
    let tally = agree(true, 10);
    assert!(tally.declined < cases() / 10, "{tally:?}");
}

#[test]
fn unordered_queues_agree_with_brute_force() {
    let tally = agree(false, 8);
    assert!(tally.declined < cases() / 10, "{tally:?}");
}

#[test]
fn evidence_names_the_skipped_element() {
    let op = |call, act, element| QueueOp {
        span: checkers::fast_linearizability::Span { call, ret: call + 1 },
        act,
        element,
    };
    let ops =
        [op(0, QueueAction::Enqueue, 7), op(2, QueueAction::Enqueue, 8), op(4, QueueAction::Dequeue, 8)];
    let SpecialResult::Invalid(found) = fifo_queue::check(&ops) else { panic!() };
    assert_eq!(
        found.finding.write(|at| format!("#{at}")),
        "#4 skipped the element of #0, which was enqueued earlier and never dequeued"
    );
}
