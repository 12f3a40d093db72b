//! Tests predicate reads against brute force over all orders and all subsets of indeterminate
//! transactions.
//!
//! The oracles follow the definitions. Serializability executes the transactions one at a time on a map.
//! Under snapshot isolation, each reads the state after a prefix of the earlier commits and has no write
//! conflict with the rest.
//!
//! Read uncommitted and read committed follow Adya (thesis, 4.2.1 and 4.4). They need a version order
//! for each key, and a version set for each predicate read, such that the write dependencies are
//! acyclic. Read committed includes the read dependencies.

use std::collections::BTreeMap;

use checkers::transactions::{ClosedPredicate, Guarantee};
use checkers::{Budget, Checker, Event, EventType, History, OpStatus, Process, Value, Verdict};

use crate::isolation_oracle::some_order;
use crate::models::cases;
use crate::simulate::Random;

#[derive(Clone, Copy, Debug)]
enum Predicate {
    True,
    Equals(i64),
    Odd,
}

impl Predicate {
    fn matches(self, held: Option<i64>) -> bool {
        held.is_some_and(|held| match self {
            Predicate::True => true,
            Predicate::Equals(value) => held == value,
            Predicate::Odd => held % 2 == 1,
        })
    }

    fn value(self) -> Value {
        match self {
            Predicate::True => "true".into(),
            Predicate::Equals(value) => Value::list(["=".into(), Value::Int(value)]),
            Predicate::Odd => Value::list(["mod".into(), Value::Int(2), Value::Int(1)]),
        }
    }
}

type State = BTreeMap<i64, i64>;

#[derive(Clone, Debug)]
enum Mop {
    Set(i64, Option<i64>),
    Read(i64, Option<i64>),
    Where(Predicate, State),
}

#[derive(Clone, Debug)]
struct Txn {
    mops: Vec<Mop>,
    status: OpStatus,
    call: usize,
    ret: usize,
}

impl Txn {
    fn writes(&self, key: i64) -> bool {
        self.left(key).is_some()
    }

    /// Returns the transaction's final write to `key`, if any.
    fn left(&self, key: i64) -> Option<Option<i64>> {
        let set = |mop: &Mop| match mop {
            Mop::Set(k, state) if *k == key => Some(*state),
            _ => None,
        };
        self.mops.iter().rev().find_map(set)
    }

    /// Executes the transaction and returns whether its reads match. Only the reads of an `ok`
    /// transaction are compared.
    fn execute(&self, state: &mut State) -> bool {
        let known = self.status == OpStatus::Ok;
        self.mops.iter().all(|mop| match mop {
            Mop::Set(key, Some(value)) => {
                state.insert(*key, *value);
                true
            }
            Mop::Set(key, None) => {
                state.remove(key);
                true
            }
            Mop::Read(key, seen) => !known || state.get(key) == seen.as_ref(),
            Mop::Where(predicate, found) => {
                let all = state.iter().filter(|(_, value)| predicate.matches(Some(**value)));
                !known || all.map(|(key, value)| (*key, *value)).collect::<State>() == *found
            }
        })
    }
}

/// Simulates a database with occasional bugs. Returns its initial state, transactions and history.
fn simulate(random: &mut Random) -> (State, Vec<Txn>, History) {
    let keys = 1 + random.below(3) as i64;
    let initial: State =
        (0..keys).map(|key| (key, random.below(4) as i64)).filter(|(_, value)| *value < 3).collect();
    let initial = if initial.is_empty() { State::from([(0, 0)]) } else { initial };
    let mut held = initial.clone();
    let mut past = vec![held.clone()];
    let wrong = 2 + random.below(10);
    let (count, processes) = (2 + random.below(3) as usize, 1 + random.below(3) as usize);
    let mut txns: Vec<Txn> = Vec::new();
    let mut pending: Vec<Option<usize>> = vec![None; processes];
    let mut names: Vec<u64> = (1..=processes as u64).collect();
    let mut events: Vec<(usize, u64, bool)> = Vec::new();
    while pending.iter().any(Option::is_some) || txns.len() < count {
        let process = random.below(processes as u64) as usize;
        let Some(at) = pending[process] else {
            if txns.len() < count {
                let mops = (0..1 + random.below(3))
                    .map(|_| {
                        let key = random.below(keys as u64) as i64;
                        match random.below(6) {
                            0 => Mop::Set(key, None),
                            1 | 2 => Mop::Set(key, Some(random.below(6) as i64)),
                            3 => Mop::Read(key, None),
                            _ => {
                                let which = random.below(5) as i64;
                                let equals = Predicate::Equals(which);
                                Mop::Where(
                                    [Predicate::True, Predicate::Odd, equals][which as usize % 3],
                                    State::new(),
                                )
                            }
                        }
                    })
                    .collect();
                pending[process] = Some(txns.len());
                txns.push(Txn { mops, status: OpStatus::Ok, call: events.len(), ret: usize::MAX });
                events.push((txns.len() - 1, names[process], true));
            }
            continue;
        };
        let status = [
            OpStatus::Ok,
            OpStatus::Ok,
            OpStatus::Ok,
            OpStatus::Ok,
            OpStatus::Ok,
            OpStatus::Fail,
            OpStatus::Info,
        ][random.below(7) as usize];
        let happens = status == OpStatus::Ok || status == OpStatus::Info && random.below(2) == 0;
        let mut view = if random.below(wrong) == 0 {
            past[random.below(past.len() as u64) as usize].clone()
        } else {
            held.clone()
        };
        let txn = &mut txns[at];
        for mop in &mut txn.mops {
            match mop {
                Mop::Set(key, state) => {
                    for all in [Some(&mut view), happens.then_some(&mut held)].into_iter().flatten() {
                        match state {
                            Some(value) => all.insert(*key, *value),
                            None => all.remove(key),
                        };
                    }
                }
                Mop::Read(key, seen) => *seen = view.get(key).copied(),
                Mop::Where(predicate, found) => {
                    *found = view.clone();
                    found.retain(|_, value| predicate.matches(Some(*value)));
                    if random.below(wrong * 3) == 0 {
                        found.pop_first();
                    }
                }
            }
        }
        past.push(held.clone());
        (txn.status, txn.ret) = (status, events.len());
        pending[process] = None;
        events.push((at, names[process], false));
        if status == OpStatus::Info {
            names[process] += 100;
        }
    }
    let history = record(&initial, &txns, &events);
    (initial, txns, history)
}

fn map(state: &State) -> Value {
    Value::Map(state.iter().map(|(key, value)| (Value::Int(*key), Value::Int(*value))).collect())
}

fn record(initial: &State, txns: &[Txn], events: &[(usize, u64, bool)]) -> History {
    let process = |number| Process::client(number).unwrap();
    let begin = [EventType::Invoke, EventType::Ok];
    let begin = begin.map(|kind| Event::new(0, process(0), kind, "init", map(initial)));
    let events = events.iter().map(|(at, number, invoked)| {
        let txn = &txns[*at];
        let kind = match txn.status {
            _ if *invoked => EventType::Invoke,
            OpStatus::Ok => EventType::Ok,
            OpStatus::Fail => EventType::Fail,
            OpStatus::Info => EventType::Info,
        };
        let answered = kind == EventType::Ok;
        let mops = txn.mops.iter().map(|mop| match mop {
            Mop::Set(key, None) => Value::list(["delete".into(), Value::Int(*key)]),
            Mop::Set(key, Some(value)) => Value::list(["w".into(), Value::Int(*key), Value::Int(*value)]),
            Mop::Read(key, seen) => {
                let seen = seen.filter(|_| answered).map_or(Value::Nil, Value::Int);
                Value::list(["r".into(), Value::Int(*key), seen])
            }
            Mop::Where(predicate, found) => {
                let found = if answered { map(found) } else { Value::Nil };
                Value::list(["rp".into(), predicate.value(), found])
            }
        });
        Event::new(0, process(*number), kind, "txn", Value::list(mops))
    });
    History::new(begin.into_iter().chain(events)).unwrap()
}

fn some_subset(txns: &[Txn], test: &mut dyn FnMut(&[usize]) -> bool) -> bool {
    let unanswered: Vec<usize> = (0..txns.len()).filter(|at| txns[*at].status == OpStatus::Info).collect();
    (0..1u32 << unanswered.len()).any(|chosen| {
        let happened = |at: &usize| match unanswered.iter().position(|other| other == at) {
            Some(bit) => chosen >> bit & 1 == 1,
            None => txns[*at].status == OpStatus::Ok,
        };
        test(&(0..txns.len()).filter(happened).collect::<Vec<_>>())
    })
}

fn serializable(initial: &State, txns: &[Txn], real_time: bool) -> bool {
    some_subset(txns, &mut |happened| {
        some_order(happened, &mut |order| {
            let mut state = initial.clone();
            let timely = |(at, one): (usize, &usize)| {
                let late =
                    |other: &usize| txns[*other].status == OpStatus::Ok && txns[*other].ret < txns[*one].call;
                !real_time || !order[at + 1..].iter().any(late)
            };
            order.iter().enumerate().all(timely) && order.iter().all(|at| txns[*at].execute(&mut state))
        })
    })
}

fn snapshots(initial: &State, txns: &[Txn]) -> bool {
    some_subset(txns, &mut |happened| {
        some_order(happened, &mut |order| {
            let mut states = vec![initial.clone()];
            for at in order {
                let mut state = states.last().unwrap().clone();
                for mop in &txns[*at].mops {
                    match mop {
                        Mop::Set(key, Some(value)) => {
                            state.insert(*key, *value);
                        }
                        Mop::Set(key, None) => {
                            state.remove(key);
                        }
                        _ => {}
                    }
                }
                states.push(state);
            }
            order.iter().enumerate().all(|(committed, at)| {
                (0..=committed).any(|snapshot| {
                    let conflict =
                        |other: &usize| (0..3).any(|key| txns[*other].writes(key) && txns[*at].writes(key));
                    !order[snapshot..committed].iter().any(conflict)
                        && txns[*at].execute(&mut states[snapshot].clone())
                })
            })
        })
    })
}

/// A version's writer (`None` for the initial version) and value.
type Version = (Option<usize>, Option<i64>);

/// The versions of each key in order.
type Versions = BTreeMap<i64, Vec<Version>>;

/// Returns whether some version order satisfies Adya's PL-1, or PL-2 if `reads_count` is set.
fn adya(initial: &State, txns: &[Txn], reads_count: bool) -> bool {
    some_subset(txns, &mut |happened| {
        let mut chosen: Versions = BTreeMap::new();
        orders(initial, txns, happened, 0, &mut chosen, &mut |versions| {
            let mut edges: Vec<(usize, usize)> = Vec::new();
            for order in versions.values() {
                let writers: Vec<usize> = order.iter().filter_map(|(writer, _)| *writer).collect();
                edges.extend(writers.windows(2).map(|two| (two[0], two[1])));
            }
            if !reads_count {
                return acyclic(txns.len(), &edges);
            }
            // Each read may choose among several versions.
            let mut choices: Vec<Vec<Vec<(usize, usize)>>> = Vec::new();
            for at in happened.iter().filter(|at| txns[**at].status == OpStatus::Ok) {
                let mut own: Vec<i64> = Vec::new();
                for mop in &txns[*at].mops {
                    match mop {
                        Mop::Set(key, _) => own.push(*key),
                        Mop::Read(key, _) if own.contains(key) => {}
                        Mop::Read(key, seen) => choices.push(
                            versions[key]
                                .iter()
                                .filter(|(_, state)| state == seen)
                                .map(|(writer, _)| {
                                    writer.iter().filter(|w| *w != at).map(|w| (*w, *at)).collect()
                                })
                                .collect(),
                        ),
                        Mop::Where(predicate, found) => {
                            for (key, order) in versions.iter().filter(|(key, _)| !own.contains(key)) {
                                choices.push(seen_by(*predicate, found.get(key).copied(), order, *at));
                            }
                        }
                    }
                }
            }
            some_choice(&choices, txns.len(), &mut edges)
        })
    })
}

/// Returns the dependencies for each version of a key that a predicate read may have seen. The read
/// depends on the writer of a returned value, and on the last writer up to that version that changed
/// whether the key matches.
fn seen_by(
    predicate: Predicate,
    found: Option<i64>,
    order: &[Version],
    reader: usize,
) -> Vec<Vec<(usize, usize)>> {
    let mut all = Vec::new();
    for (place, (writer, state)) in order.iter().enumerate() {
        let fits = if found.is_some() { *state == found } else { !predicate.matches(*state) };
        if !fits {
            continue;
        }
        let mut edges: Vec<(usize, usize)> = Vec::new();
        let changed = (1..=place)
            .rev()
            .find(|at| predicate.matches(order[*at].1) != predicate.matches(order[*at - 1].1));
        let on = [changed.and_then(|at| order[at].0), writer.filter(|_| found.is_some())];
        edges.extend(on.into_iter().flatten().filter(|on| *on != reader).map(|on| (on, reader)));
        all.push(edges);
    }
    all
}

fn orders(
    initial: &State,
    txns: &[Txn],
    happened: &[usize],
    key: i64,
    chosen: &mut Versions,
    test: &mut dyn FnMut(&Versions) -> bool,
) -> bool {
    if key == 3 {
        return test(chosen);
    }
    let writers: Vec<usize> = happened.iter().copied().filter(|at| txns[*at].writes(key)).collect();
    some_order(&writers, &mut |order| {
        let mut versions: Vec<Version> = vec![(None, initial.get(&key).copied())];
        versions.extend(order.iter().map(|at| (Some(*at), txns[*at].left(key).unwrap())));
        chosen.insert(key, versions);
        orders(initial, txns, happened, key + 1, chosen, test)
    })
}

fn some_choice(choices: &[Vec<Vec<(usize, usize)>>], nodes: usize, edges: &mut Vec<(usize, usize)>) -> bool {
    if !acyclic(nodes, edges) {
        return false;
    }
    let Some((first, rest)) = choices.split_first() else { return true };
    first.iter().any(|more| {
        let before = edges.len();
        edges.extend(more);
        let found = some_choice(rest, nodes, edges);
        edges.truncate(before);
        found
    })
}

fn acyclic(nodes: usize, edges: &[(usize, usize)]) -> bool {
    let mut left: Vec<usize> = (0..nodes).collect();
    while !left.is_empty() {
        let free = left.iter().position(|at| !edges.iter().any(|(from, to)| to == at && left.contains(from)));
        match free {
            Some(free) => {
                left.remove(free);
            }
            None => return false,
        }
    }
    true
}

#[test]
fn invalid_verdicts_agree_with_brute_force() {
    let mut random = Random(21);
    let models =
        ["read-uncommitted", "read-committed", "snapshot-isolation", "serializable", "strict-serializable"];
    let (mut caught, mut wrong) = ([0u64; 5], [0u64; 5]);
    for case in 0..cases(5_000) {
        let (initial, txns, history) = simulate(&mut random);
        for (at, model) in models.into_iter().enumerate() {
            let promise = Guarantee::models(&[model]).unwrap();
            let result = ClosedPredicate { promise }.check(&history, &Budget::default());
            let right = match model {
                "read-uncommitted" => adya(&initial, &txns, false),
                "read-committed" => adya(&initial, &txns, true),
                "snapshot-isolation" => snapshots(&initial, &txns),
                _ => serializable(&initial, &txns, model == "strict-serializable"),
            };
            let found = result.verdict == Verdict::Invalid;
            assert!(!found || !right, "case {case}, {model}: {initial:?} {txns:#?}\n{result:#?}");
            wrong[at] += u64::from(!right);
            caught[at] += u64::from(found);
        }
    }
    // Guard against a drop in the detection rate.
    assert!(caught[4] * 100 > wrong[4] * 50 && caught[3] * 100 > wrong[3] * 40, "{caught:?} of {wrong:?}");
}

/// A failed transaction wrote the same value.
#[test]
fn reading_own_write_is_not_an_aborted_read() {
    let initial = State::from([(0, 2)]);
    let txn = |mops, status, call| Txn { mops, status, call, ret: call + 1 };
    let seen = Mop::Where(Predicate::True, State::from([(0, 4)]));
    let txns = [
        txn(vec![Mop::Set(0, Some(4))], OpStatus::Fail, 0),
        txn(vec![Mop::Set(0, Some(4)), seen, Mop::Read(0, Some(4)), Mop::Set(0, Some(2))], OpStatus::Ok, 2),
    ];
    let history = record(&initial, &txns, &[(0, 1, true), (0, 1, false), (1, 2, true), (1, 2, false)]);
    let result = ClosedPredicate::default().check(&history, &Budget::default());
    assert_ne!(result.verdict, Verdict::Invalid, "{}", result.reason);
}

#[test]
fn predicate_read_results_count_as_item_reads() {
    // Write skew: each transaction reads both keys and changes one. Both keys match before and after.
    let whole = || Mop::Where(Predicate::True, State::from([(0, 0), (1, 0)]));
    let txn = |key, call| Txn {
        mops: vec![whole(), Mop::Set(key, Some(1))],
        status: OpStatus::Ok,
        call,
        ret: call + 2,
    };
    let txns = [txn(0, 0), txn(1, 1)];
    let initial = State::from([(0, 0), (1, 0)]);
    let history = record(&initial, &txns, &[(0, 1, true), (1, 2, true), (0, 1, false), (1, 2, false)]);
    assert!(!serializable(&initial, &txns, false) && snapshots(&initial, &txns));
    let check = |model| {
        ClosedPredicate { promise: Guarantee::models(&[model]).unwrap() }.check(&history, &Budget::default())
    };
    assert_eq!(check("serializable").verdict, Verdict::Invalid);
    assert_eq!(check("snapshot-isolation").verdict, Verdict::Valid);
}
