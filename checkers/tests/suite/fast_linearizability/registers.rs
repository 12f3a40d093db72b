//! Tests for registers, including CAS, failed CAS and indeterminate operations.

use checkers::fast_linearizability::register::{Action, INITIAL, RegisterOp, check, explain};
use checkers::fast_linearizability::{Span, SpecialResult};

use super::{Object, Op, Tally, cases, possible, simulate, tighten};
use crate::simulate::Random;

#[derive(Clone, Copy)]
struct Register {
    holds: u64,
    unique: u64,
    cas: bool,
    failed: bool,
    /// The number of distinct values, or 0 for unique values.
    values: u64,
}

type TestOp = (Action, u64, u64);

impl Register {
    fn fresh(&mut self, random: &mut Random) -> u64 {
        self.unique += 1;
        if self.values == 0 { self.unique } else { random.below(self.values) }
    }
}

impl Object for Register {
    type Op = TestOp;

    fn request(&mut self, random: &mut Random, _process: usize) -> TestOp {
        match random.below(if self.cas { 12 } else { 8 }) {
            0..=4 => (Action::Read, 0, 0),
            5..=7 => (Action::Write, self.fresh(random), 0),
            _ => {
                let from = if random.percent(75) { self.holds } else { random.below(self.unique + 1) };
                (Action::Cas, self.fresh(random), from)
            }
        }
    }

    fn act(&mut self, (act, value, from): &mut TestOp, _process: usize) -> bool {
        match act {
            Action::Read => *value = self.holds,
            Action::Write => self.holds = *value,
            Action::Cas if self.holds == *from => self.holds = *value,
            _ => *act = Action::FailedCas,
        }
        true
    }

    fn lost(&mut self, (act, ..): &mut TestOp) {
        if *act == Action::FailedCas {
            *act = Action::Cas;
        }
    }
}

fn history(random: &mut Random, register: Register, most: u64) -> Vec<Op<TestOp>> {
    let mut ops = simulate(&mut { register }, random, most, 12);
    if !register.failed {
        ops.retain(|(_, (act, ..))| *act != Action::FailedCas);
    }
    ops.retain(|(span, (act, ..))| span.answered() || *act != Action::Read);
    if ops.is_empty() {
        return ops;
    }
    let times = random.below(6);
    tighten(&mut ops, random, times);
    if random.percent(30) {
        let at = random.below(ops.len() as u64) as usize;
        let other = random.below(ops.len() as u64 + 1);
        if ops[at].1.0 == Action::Read {
            ops[at].1.1 = other;
        }
    }
    ops
}

fn typed(ops: &[Op<TestOp>]) -> Vec<RegisterOp> {
    ops.iter().map(|&(span, (act, value, from))| RegisterOp { span, act, value, from }).collect()
}

fn step(state: &u64, (act, value, from): &TestOp) -> Option<u64> {
    match act {
        Action::Read => (state == value).then_some(*state),
        Action::Write => Some(*value),
        Action::Cas => (state == from).then_some(*value),
        Action::FailedCas => (state != from).then_some(*state),
    }
}

fn agree(register: Register, most: u64) -> Tally {
    let mut tally = Tally::default();
    for seed in 0..cases() {
        let mut random = Random(seed.wrapping_mul(0x5851_f42d_4c95_7f2d));
        let ops = history(&mut random, register, most);
        let truth = possible(INITIAL, &ops, step);
        let typed = typed(&ops);
        let answer = check(&typed);
        tally.compare(&answer, truth, &ops);
        if answer == SpecialResult::Valid {
            is_an_order(&typed, &explain(&typed).unwrap());
        }
    }
    tally.assert_balanced();
    tally
}

/// Asserts that `order` is legal, respects real time, and has every completed operation except failed
/// CAS.
fn is_an_order(ops: &[RegisterOp], order: &[u32]) {
    let placed: Vec<&RegisterOp> = order.iter().map(|&at| &ops[at as usize]).collect();
    let mut state = INITIAL;
    for (at, op) in placed.iter().enumerate() {
        state = step(&state, &(op.act, op.value, op.from)).expect("every operation is legal");
        let overtaken = placed[at..].iter().find(|later| later.span.precedes(op.span));
        assert_eq!(overtaken, None);
    }
    for op in ops.iter().filter(|op| op.span.answered() && op.act != Action::FailedCas) {
        assert!(placed.iter().any(|placed| placed.span == op.span));
    }
}

const UNIQUE: Register = Register { holds: INITIAL, unique: 0, cas: false, failed: false, values: 0 };

#[test]
fn reads_and_writes_agree_with_brute_force() {
    let tally = agree(UNIQUE, 9);
    assert_eq!(tally.declined, 0);
}

#[test]
fn cas_agrees_with_brute_force() {
    let tally = agree(Register { cas: true, ..UNIQUE }, 10);
    assert_eq!(tally.declined, 0);
}

#[test]
fn failed_cas_agrees_with_brute_force() {
    let tally = agree(Register { cas: true, failed: true, ..UNIQUE }, 10);
    println!("{tally:?}");
    assert!(tally.declined < cases() / 50, "too many undecided histories: {tally:?}");
}

#[test]
fn repeated_values_are_declined_or_decided_correctly() {
    let mut tally = Tally::default();
    for seed in 0..cases() {
        let mut random = Random(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        let register = Register { cas: true, failed: seed % 2 == 0, values: 4, ..UNIQUE };
        let ops = history(&mut random, register, 10);
        let truth = possible(INITIAL, &ops, step);
        tally.compare(&check(&typed(&ops)), truth, &ops);
    }
    assert!(tally.declined > cases() / 4 && tally.valid > 0 && tally.invalid > 0, "{tally:?}");
}

#[test]
fn stale_read_evidence_explains_the_overlap() {
    let op = |call, ret, act, value| RegisterOp { span: Span { call, ret }, act, value, from: 0 };
    let stale = [
        op(0, 1, Action::Write, 5),
        op(2, 3, Action::Write, 6),
        op(4, 5, Action::Read, 6),
        op(6, 7, Action::Read, 5),
    ];
    let SpecialResult::Invalid(found) = check(&stale) else { panic!() };
    let render = |sentence: &checkers::fast_linearizability::Sentence| sentence.write(|at| format!("#{at}"));
    let steps: Vec<String> = found.steps.iter().map(render).collect();
    assert_eq!(
        render(&found.finding),
        "#6 cannot be explained: the value that it found had been replaced before it was invoked"
    );
    assert_eq!(
        steps,
        [
            "the value of #0 was current for one unbroken period, at least until #6 began",
            "the value of #2 was current for one unbroken period, at least until #4 began",
            "the first period began before the second ended, because #0 returned before #4 began",
            "the second period began before the first ended, because #2 returned before #6 began",
            "so the periods overlap, but a register holds one value at a time",
        ]
    );
    assert_eq!(found.operations, [0, 2, 4, 6]);
}
