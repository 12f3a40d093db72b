//! Tests small random transaction histories against brute force over all serial orders.

use std::collections::BTreeMap;

use checkers::transactions::{Guarantee, ListAppend, RwRegister};
use checkers::{Budget, Checker, Event, EventType, History, Process, Value, Verdict};

use crate::models::cases;

struct Random(u64);

impl Random {
    fn below(&mut self, n: u64) -> u64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % n
    }
    fn one_in(&mut self, n: u64) -> bool {
        self.below(n) == 0
    }
}

#[derive(Clone, Debug)]
enum Mop {
    Write(i64, i64),
    /// The key and the result. A register read returns zero or one values.
    Read(i64, Vec<i64>),
}

#[derive(Clone, Debug)]
struct Txn {
    mops: Vec<Mop>,
    status: EventType,
    /// Positions of invocation and completion.
    call: usize,
    ret: usize,
}

/// The parameters of a random history.
#[derive(Clone, Copy)]
struct Shape {
    lists: bool,
    /// Values may be written twice.
    repeats: bool,
}

/// Simulates a database with occasional bugs.
fn simulate(random: &mut Random, shape: Shape) -> (Vec<Txn>, History) {
    let count = 2 + random.below(4) as usize;
    let processes = 1 + random.below(3) as usize;
    let keys = 1 + random.below(2) as i64;
    let mut held: BTreeMap<i64, Vec<i64>> = BTreeMap::new();
    let mut past: Vec<BTreeMap<i64, Vec<i64>>> = vec![held.clone()];
    let mut txns: Vec<Txn> = Vec::new();
    let mut events: Vec<(usize, usize, bool)> = Vec::new();
    let mut pending: Vec<Option<usize>> = vec![None; processes];
    let mut names: Vec<u64> = (0..processes as u64).collect();
    let mut next_value = 1;
    let wrong = 2 + random.below(12);
    while pending.iter().any(Option::is_some) || txns.len() < count {
        let process = random.below(processes as u64) as usize;
        let Some(at) = pending[process] else {
            if txns.len() < count {
                let mops = (0..1 + random.below(3))
                    .map(|_| {
                        let key = random.below(keys as u64) as i64;
                        if random.one_in(2) {
                            return Mop::Read(key, Vec::new());
                        }
                        let value = if shape.repeats && random.one_in(4) { 1 } else { next_value };
                        next_value += 1;
                        Mop::Write(key, value)
                    })
                    .collect();
                pending[process] = Some(txns.len());
                events.push((txns.len(), names[process] as usize, true));
                txns.push(Txn { mops, status: EventType::Ok, call: events.len() - 1, ret: usize::MAX });
            }
            continue;
        };
        // The transaction executes atomically at its completion, sometimes on a stale state.
        let status =
            [EventType::Ok, EventType::Ok, EventType::Ok, EventType::Ok, EventType::Fail, EventType::Info]
                [random.below(6) as usize];
        let mut view = if random.one_in(wrong) {
            past[random.below(past.len() as u64) as usize].clone()
        } else {
            held.clone()
        };
        let happens = status == EventType::Ok
            || (status == EventType::Info && random.one_in(2))
            || (status == EventType::Fail && random.one_in(wrong * 2));
        for mop in &mut txns[at].mops {
            match mop {
                Mop::Write(key, value) => {
                    for state in [Some(&mut view), happens.then_some(&mut held)].into_iter().flatten() {
                        let state = state.entry(*key).or_default();
                        if !shape.lists {
                            state.clear();
                        }
                        state.push(*value);
                    }
                    if happens && shape.lists && random.one_in(wrong * 3) {
                        held.entry(*key).or_default().pop();
                    }
                }
                Mop::Read(key, answer) => {
                    *answer = view.get(key).cloned().unwrap_or_default();
                    if random.one_in(wrong * 3) {
                        match random.below(3) {
                            0 => drop(answer.pop()),
                            1 if shape.lists => answer.push(90 + random.below(2) as i64),
                            _ => answer.reverse(),
                        }
                    }
                }
            }
        }
        past.push(held.clone());
        pending[process] = None;
        txns[at].status = status;
        txns[at].ret = events.len();
        events.push((at, names[process] as usize, false));
        if status == EventType::Info {
            names[process] += 100;
        }
    }
    let history = record(&txns, &events, shape);
    (txns, history)
}

fn record(txns: &[Txn], events: &[(usize, usize, bool)], shape: Shape) -> History {
    let events = events.iter().enumerate().map(|(time, (at, process, invoked))| {
        let txn = &txns[*at];
        let event_type = if *invoked { EventType::Invoke } else { txn.status };
        let answered = event_type == EventType::Ok;
        let mops = txn.mops.iter().map(|mop| match mop {
            Mop::Write(key, value) => {
                let f = if shape.lists { "append" } else { "w" };
                Value::list([f.into(), Value::Int(*key), Value::Int(*value)])
            }
            Mop::Read(key, answer) => {
                let answer = match (answered, shape.lists) {
                    (false, _) => Value::Nil,
                    (true, true) => Value::list(answer.iter().map(|n| Value::Int(*n))),
                    (true, false) => answer.last().map_or(Value::Nil, |n| Value::Int(*n)),
                };
                Value::list(["r".into(), Value::Int(*key), answer])
            }
        });
        let process = Process::client(*process as u64).unwrap();
        Event::new(time as u64, process, event_type, "txn", Value::list(mops))
    });
    History::new(events).unwrap()
}

/// Returns whether a serial order of the `ok` transactions and some indeterminate ones explains all
/// reads.
fn serializable(txns: &[Txn], shape: Shape, real_time: bool) -> bool {
    fn go(txns: &[Txn], shape: Shape, real_time: bool, placed: u32, held: &BTreeMap<i64, Vec<i64>>) -> bool {
        let ok = |at: usize| txns[at].status == EventType::Ok;
        if (0..txns.len()).all(|at| placed >> at & 1 == 1 || !ok(at)) {
            return true;
        }
        (0..txns.len()).any(|at| {
            let early = real_time
                && (0..txns.len())
                    .any(|b| ok(b) && placed >> b & 1 == 0 && b != at && txns[b].ret < txns[at].call);
            if placed >> at & 1 == 1 || txns[at].status == EventType::Fail || early {
                return false;
            }
            let mut held = held.clone();
            let fits = txns[at].mops.iter().all(|mop| match mop {
                Mop::Write(key, value) => {
                    let state = held.entry(*key).or_default();
                    if !shape.lists {
                        state.clear();
                    }
                    state.push(*value);
                    true
                }
                Mop::Read(key, answer) => {
                    let state = held.get(key).cloned().unwrap_or_default();
                    let same = if shape.lists { state == *answer } else { state.last() == answer.last() };
                    same || !ok(at)
                }
            });
            fits && go(txns, shape, real_time, placed | 1 << at, &held)
        })
    }
    go(txns, shape, real_time, 0, &BTreeMap::new())
}

fn guarantee(real_time: bool) -> Guarantee {
    Guarantee::models(&[if real_time { "strict-serializable" } else { "serializable" }]).unwrap()
}

#[test]
fn list_append_agrees_with_brute_force() {
    let shape = Shape { lists: true, repeats: false };
    let mut random = Random(11);
    let (mut valid, mut invalid, mut unknown) = (0, 0, 0);
    for case in 0..cases(5_000) {
        let (txns, history) = simulate(&mut random, shape);
        for real_time in [false, true] {
            let result = ListAppend { promise: guarantee(real_time) }.check(&history, &Budget::default());
            let right = serializable(&txns, shape, real_time);
            let context = format!("case {case}, real time {real_time}: {txns:#?}\n{result:#?}");
            match result.verdict {
                Verdict::Valid => assert!(right, "{context}"),
                Verdict::Invalid => assert!(!right && !result.evidence.is_empty(), "{context}"),
                Verdict::Unknown => unknown += 1,
            }
            valid += u64::from(result.verdict == Verdict::Valid);
            invalid += u64::from(result.verdict == Verdict::Invalid);
        }
    }
    assert!(
        valid > cases(5_000) / 4 && invalid > cases(5_000) / 4 && unknown < cases(5_000),
        "{valid} {invalid} {unknown}"
    );
}

#[test]
fn list_append_is_sound_with_duplicate_elements() {
    let shape = Shape { lists: true, repeats: true };
    let mut random = Random(12);
    let mut invalid = 0;
    for case in 0..cases(5_000) {
        let (txns, history) = simulate(&mut random, shape);
        let result = ListAppend::default().check(&history, &Budget::default());
        let right = serializable(&txns, shape, true);
        let context = format!("case {case}: {txns:#?}\n{result:#?}");
        match result.verdict {
            Verdict::Valid => assert!(right, "{context}"),
            Verdict::Invalid => assert!(!right, "{context}"),
            Verdict::Unknown => {}
        }
        invalid += u64::from(result.verdict == Verdict::Invalid);
    }
    assert!(invalid > cases(5_000) / 10, "{invalid}");
}

#[test]
fn rw_register_violations_agree_with_brute_force() {
    for repeats in [false, true] {
        let shape = Shape { lists: false, repeats };
        let mut random = Random(13);
        let (mut caught, mut wrong) = (0, 0);
        for case in 0..cases(5_000) {
            let (txns, history) = simulate(&mut random, shape);
            for real_time in [false, true] {
                let checker = RwRegister {
                    promise: guarantee(real_time),
                    wfr_keys: case % 2 == 0,
                    // Only strict serializability implies these per-key assumptions.
                    sequential_keys: real_time && case % 3 == 0,
                    linearizable_keys: real_time && case % 5 > 0,
                    ..RwRegister::default()
                };
                let result = checker.check(&history, &Budget::default());
                let right = serializable(&txns, shape, real_time);
                let context = format!("case {case}, real time {real_time}: {txns:#?}\n{result:#?}");
                assert!(result.verdict != Verdict::Invalid || !right, "{context}");
                wrong += u64::from(!right);
                caught += u64::from(result.verdict == Verdict::Invalid);
            }
        }
        // Guard against a drop in the detection rate.
        assert!(repeats || caught * 10 > wrong * 7, "{caught} of {wrong}");
    }
}
