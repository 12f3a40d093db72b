//! Oracles for ordered rows, conditional inserts, ids, replicas and atomic commits.

use std::cell::RefCell;
use std::collections::BTreeSet;

use checkers::invariants::{Convergence, Monotonic};
use checkers::registry::checker_by_name;
use checkers::{Event, EventType, History, OpStatus, Value};

use super::oracle::{
    Op, agree, agree_about, agree_with, final_reads, is_lost, last_reads, quiet_reads, random, status,
};
use crate::simulate::Random;

type Found = BTreeSet<&'static str>;

fn map(entries: impl IntoIterator<Item = (&'static str, Value)>) -> Value {
    let mut entries: Vec<(Value, Value)> =
        entries.into_iter().map(|(key, value)| (Value::from(key), value)).collect();
    entries.sort();
    Value::Map(entries.into())
}

fn get<'v>(value: &'v Value, key: &str) -> Option<&'v Value> {
    let Value::Map(entries) = value else { return None };
    entries.iter().find(|(name, _)| name.as_str() == Some(key)).map(|(_, value)| value)
}

fn one_of(rng: &mut Random, values: &[Value]) -> Value {
    values[rng.below(values.len() as u64) as usize].clone()
}

fn rows(rng: &mut Random) -> History {
    // Value, stamp, process.
    let table: RefCell<Vec<(i64, i64, i64)>> = RefCell::default();
    let faulty = rng.percent(40);
    let row = {
        let (bare, text) = (rng.percent(20), rng.percent(30));
        move |(value, stamp, process): (i64, i64, i64)| {
            let stamp = if text { Value::from(format!("{stamp}.0000000{stamp}")) } else { Value::Int(stamp) };
            let named = [("val", Value::Int(value)), ("sts", stamp), ("proc", Value::Int(process))];
            if bare { Value::Int(value) } else { map(named) }
        }
    };
    random(
        rng,
        8,
        |rng| match rng.below(10) {
            0..4 => ("read", Value::Nil),
            4 => ("add", row((rng.below(6) as i64, 550, 0))),
            _ => ("add", Value::Nil),
        },
        |rng, f, asked| {
            let mut table = table.borrow_mut();
            let status = status(rng);
            if f == "read" {
                let mut rows = table.clone();
                if faulty && rng.percent(40) && rows.len() > 1 {
                    let at = rng.below(rows.len() as u64) as usize;
                    let taken = rows.remove(at);
                    match rng.below(3) {
                        0 => {}
                        1 => rows.push(taken),
                        _ => rows.insert(rng.below(at as u64 + 1) as usize, taken),
                    }
                }
                return (status, Value::list(rows.into_iter().map(row)));
            }
            let next = table.iter().map(|row| row.0).max().unwrap_or(0) + 1;
            let value = if faulty && rng.percent(15) { 1 + rng.below(5) as i64 } else { next };
            let stamp = table.last().map_or(500, |row| row.1 + 1) - i64::from(faulty && rng.percent(10)) * 2;
            let added = (value, stamp, rng.below(2) as i64);
            let happens = match status {
                EventType::Ok => !faulty || rng.percent(95),
                EventType::Fail => faulty && rng.percent(30),
                _ => rng.percent(50),
            };
            if happens && asked.is_nil() {
                table.push(added);
            }
            match status {
                // The completion adds nothing to the request.
                _ if !asked.is_nil() => (status, Value::Nil),
                EventType::Ok => (status, row(added)),
                _ => (status, if rng.percent(50) { row(added) } else { Value::Nil }),
            }
        },
    )
}

/// Applies the definitions. `global` is [`Monotonic::global`].
fn rows_by_definition(ops: &[Op], global: bool) -> Found {
    type Row = (i64, Option<Value>, Option<Value>);
    let row = |value: &Value| -> Option<Row> {
        if let Some(n) = value.as_int() {
            return Some((n, None, None));
        }
        Some((get(value, "val")?.as_int()?, get(value, "sts").cloned(), get(value, "proc").cloned()))
    };
    let mut found = Found::new();
    let finals = final_reads(ops);
    let added = |op: &Op| row(if op.output.is_nil() { &op.input } else { &op.output }).map(|row| row.0);
    let adds: Vec<(&Op, Option<i64>)> =
        ops.iter().filter(|op| op.f == "add").map(|op| (op, added(op))).collect();
    for (read, _) in &finals {
        let rows: Vec<Row> = read.list().iter().map(|value| row(value).unwrap()).collect();
        let mut surplus = BTreeSet::new();
        for (at, (value, ..)) in rows.iter().enumerate() {
            if rows[..at].iter().any(|(other, ..)| other == value) {
                found.insert("duplicated");
            }
            let begun = || adds.iter().filter(|(op, _)| op.call < read.ret);
            let failed = begun().any(|(op, of)| op.status == OpStatus::Fail && *of == Some(*value));
            // An indeterminate add of an unknown row may have created any row.
            let may = begun().any(|(op, of)| op.status != OpStatus::Fail && of.is_none_or(|of| of == *value));
            if failed && !may {
                found.insert("revived");
            } else if !adds.iter().any(|(op, of)| op.status != OpStatus::Fail && *of == Some(*value)) {
                surplus.insert(*value);
            }
        }
        if surplus.len()
            > 1 + adds.iter().filter(|(op, of)| op.status == OpStatus::Info && of.is_none()).count()
        {
            found.insert("unexpected");
        }
        // All timestamps have the same number of digits, so strings compare like numbers.
        for pair in rows.windows(2) {
            if pair[0].1 > pair[1].1 {
                found.insert("timestamp-order");
            }
        }
        let of = |process: &Option<Value>| -> Vec<i64> {
            rows.iter().filter(|row| global || row.2 == *process).map(|row| row.0).collect()
        };
        if rows.iter().any(|row| of(&row.2).windows(2).any(|pair| pair[0] > pair[1])) {
            found.insert("value-order");
        }
    }
    for (op, value) in adds.iter().filter(|(op, _)| op.status == OpStatus::Ok) {
        let has = |read: &Op| read.list().iter().any(|item| row(item).map(|row| row.0) == *value);
        assert!(value.is_some(), "{op:?}");
        if is_lost(&finals, op.ret, has) {
            found.insert("lost");
        }
    }
    found
}

#[test]
fn monotonic() {
    agree("monotonic", rows, |ops, _| rows_by_definition(ops, true));
    agree_with(&Monotonic { global: false }, rows, |ops, _| rows_by_definition(ops, false));
}

#[test]
fn sequential_writes() {
    let history = |rng: &mut Random| {
        let faulty = rng.percent(50);
        random(
            rng,
            6,
            |rng| (if rng.percent(60) { "read" } else { "write" }, Value::Int(rng.below(3) as i64)),
            |rng, f, key| match (status(rng), f) {
                (EventType::Ok, "read") => {
                    let (count, found) = (rng.below(5), rng.below(5));
                    let row = |at: u64| {
                        let there = if faulty && rng.percent(15) { at < found } else { at >= found };
                        if there { Value::from(format!("{key}_{at}")) } else { Value::Nil }
                    };
                    (
                        EventType::Ok,
                        Value::pair(key.clone(), Value::list((0..count).map(row).collect::<Vec<_>>())),
                    )
                }
                (status, _) => (status, key.clone()),
            },
        )
    };
    agree("sequential-writes", history, |ops, _| {
        let mut found = Found::new();
        for read in ops.iter().filter(|op| op.ok("read")) {
            let rows = read.list()[1].as_list().unwrap();
            // Rows that are read later were written earlier.
            for later in 0..rows.len() {
                if !rows[later].is_nil() && rows[later..].iter().any(Value::is_nil) {
                    found.insert("out-of-order");
                }
            }
        }
        found
    });
}

#[test]
fn guarded_inserts() {
    let history = |rng: &mut Random| {
        let reject_percent = if rng.percent(60) { 80 } else { 30 };
        let keys: Vec<Value> = vec![1.into(), "1".into(), 2.into(), Value::list([Value::Int(1)]), Value::Nil];
        random(
            rng,
            6,
            |rng| {
                let (id, first) = (Value::Int(rng.below(9) as i64), rng.percent(50));
                let ids = if first { Value::pair(id, Value::Nil) } else { Value::pair(Value::Nil, id) };
                ("insert", Value::pair(one_of(rng, &keys), ids))
            },
            |rng, _, asked| match status(rng) {
                EventType::Ok if rng.percent(reject_percent) => (EventType::Fail, asked.clone()),
                status => (status, if rng.percent(50) { asked.clone() } else { Value::Nil }),
            },
        )
    };
    agree("adya-g2", history, |ops, _| {
        let commits = |key: &Value| {
            ops.iter().filter(|op| op.ok("insert") && op.input.as_pair().unwrap().0 == key).count()
        };
        let g2 = ops.iter().any(|op| commits(op.input.as_pair().unwrap().0) > 1);
        Found::from_iter(g2.then_some("g2"))
    });
}

#[test]
fn unique_ids() {
    let history = |rng: &mut Random| {
        let spread = if rng.percent(50) { 30 } else { 8 };
        random(
            rng,
            6,
            |rng| ("generate", if rng.percent(80) { Value::Nil } else { Value::Int(3) }),
            |rng, _, asked| match status(rng) {
                EventType::Ok => {
                    let n = rng.below(spread) as i64 - 2;
                    let kinds = [
                        Value::Int(n),
                        Value::from(n.to_string()),
                        Value::list([Value::Int(n)]),
                        Value::Int(n << 40),
                        map([("id", Value::Int(n))]),
                    ];
                    (EventType::Ok, one_of(rng, &kinds))
                }
                status => (status, if rng.percent(50) { asked.clone() } else { Value::Int(1) }),
            },
        )
    };
    agree("unique-ids", history, |ops, _| {
        let given = |id: &Value| ops.iter().filter(|op| op.ok("generate") && op.output == *id).count();
        let twice = ops.iter().any(|op| op.ok("generate") && given(&op.output) > 1);
        Found::from_iter(twice.then_some("duplicated"))
    });
}

/// Assigns random nodes to some of the events.
fn with_nodes(rng: &mut Random, history: &History) -> History {
    let mut events: Vec<Event> = history.events().map(|event| event.to_event()).collect();
    let share = [0, 50, 100][rng.below(3) as usize];
    for event in events.iter_mut().filter(|event| !event.process.is_nemesis()) {
        if rng.percent(share) {
            event.node = Some(["n0", "n1", "n2"][rng.below(3) as usize].into());
        }
    }
    History::new(&events).unwrap()
}

#[test]
fn replicas() {
    let history = |rng: &mut Random| {
        let (finals, faulty) = (rng.percent(50), rng.percent(40));
        let left = std::cell::Cell::new(3 + rng.below(2));
        let history = random(
            rng,
            8,
            |rng| {
                left.set(left.get().saturating_sub(1));
                if left.get() > 0 && rng.percent(70) || rng.percent(8) {
                    return (if rng.percent(70) { "write" } else { "append" }, Value::Int(1));
                }
                (if finals && rng.percent(80) { "final-read" } else { "read" }, Value::Nil)
            },
            |rng, f, asked| match (status(rng), f) {
                (EventType::Ok, "read" | "final-read") => {
                    let mut list = vec![Value::Int(1), Value::Int(2)];
                    if faulty && rng.percent(15) {
                        list.swap(0, 1);
                    }
                    if (faulty || left.get() > 0) && rng.percent(25) {
                        list.pop();
                    }
                    let list = Value::from(list);
                    let named = [
                        ("node", one_of(rng, &["n0".into(), "n1".into(), "n3".into()])),
                        ("value", list.clone()),
                    ];
                    (EventType::Ok, if rng.percent(40) { map(named) } else { list })
                }
                (status, _) => (status, asked.clone()),
            },
        );
        with_nodes(rng, &history)
    };
    let expected = |unordered: bool| {
        move |ops: &[Op], history: &History| {
            let is_read = |op: &Op| op.f == "read" || op.f == "final-read";
            let has_final = ops.iter().any(|op| op.f == "final-read");
            let updates: Vec<&Op> =
                ops.iter().filter(|op| !is_read(op) && op.status != OpStatus::Fail).collect();
            let named =
                |read: &Op| get(&read.output, "node").cloned().zip(get(&read.output, "value").cloned());
            let replica = |read: &Op| match named(read) {
                Some((node, _)) => node.as_str().unwrap().to_owned(),
                None => {
                    let completion = history.partner(read.call).and_then(|at| history.event(at).node);
                    let node = completion.or(history.event(read.call).node);
                    node.map_or_else(|| format!("process {}", read.process), |n| n.to_string())
                }
            };
            let finals =
                last_reads(&quiet_reads(ops, if has_final { "final-read" } else { "read" }), replica);
            let lists = finals.iter().filter(|(_, proves)| *proves).map(|(read, _)| {
                let mut list = named(read).map_or(read.output.clone(), |it| it.1).as_list().unwrap().to_vec();
                if unordered {
                    list.sort();
                }
                list
            });
            let differ = lists.collect::<BTreeSet<_>>().len() > 1;
            let in_flight = !has_final && updates.iter().any(|op| op.status == OpStatus::Info);
            Found::from_iter((differ && !in_flight).then_some("diverged"))
        }
    };
    for unordered in [false, true] {
        let checker = Convergence { unordered, ..Convergence::default() };
        agree_about(&checker, |problem| problem == "diverged", history, expected(unordered));
    }
}

#[test]
fn atomic_commits() {
    let history = |rng: &mut Random| {
        let faulty = rng.percent(30);
        // Whether each transaction commits.
        let ends: Vec<bool> = (0..3).map(|_| rng.percent(60)).collect();
        let report = |rng: &mut Random, id: usize| {
            let flipped = faulty && rng.percent(20);
            let outcome = match (rng.below(6), ends[id] ^ flipped) {
                (0, _) => "undecided",
                (_, true) => ["committed", "commit", ":committed"][rng.below(3) as usize],
                (_, false) => ["aborted", "abort"][rng.below(2) as usize],
            };
            map([
                ("txn", Value::Int(id as i64)),
                ("participant", format!("p{}", rng.below(3)).into()),
                ("outcome", outcome.into()),
            ])
        };
        let ends = &ends;
        random(
            rng,
            8,
            |rng| {
                let id = rng.below(3) as usize;
                let txn = ("txn", Value::Int(id as i64));
                match rng.below(4) {
                    0 if rng.percent(50) => ("commit", map([txn])),
                    0 => ("commit", txn.1),
                    1 => {
                        let no = !ends[id] && rng.percent(50) || faulty && rng.percent(10);
                        let vote = if rng.percent(70) {
                            Value::from(if no { "no" } else { "yes" })
                        } else {
                            Value::Bool(!no)
                        };
                        let participant = ("participant", format!("p{}", rng.below(3)).into());
                        ("vote", map([txn, participant, ("vote", vote)]))
                    }
                    _ => ("outcome", Value::Nil),
                }
            },
            |rng, f, asked| match (status(rng), f) {
                (EventType::Ok, "outcome") if rng.percent(50) => {
                    let id = rng.below(3) as usize;
                    (EventType::Ok, report(rng, id))
                }
                (EventType::Ok, "outcome") => {
                    let all: Vec<Value> = (0..rng.below(4)).map(|id| report(rng, id as usize % 3)).collect();
                    (EventType::Ok, Value::from(all))
                }
                (EventType::Ok, "commit") => {
                    let id = get(asked, "txn").unwrap_or(asked).as_int().unwrap() as usize;
                    let reported = ends[id] ^ (faulty && rng.percent(10));
                    (if reported { EventType::Ok } else { EventType::Fail }, asked.clone())
                }
                (status, _) => (status, asked.clone()),
            },
        )
    };
    agree("atomic-commit", history, |ops, _| {
        let mut found = Found::new();
        let mut decisions: Vec<(i64, String, bool)> = Vec::new();
        for op in ops.iter().filter(|op| op.ok("outcome")) {
            let one = std::slice::from_ref(&op.output);
            for reported in op.output.as_list().unwrap_or(one) {
                let text =
                    |key| get(reported, key).unwrap().as_str().unwrap().trim_start_matches(':').to_owned();
                let committed = match text("outcome").as_str() {
                    "undecided" => continue,
                    outcome => outcome.starts_with("commit"),
                };
                decisions.push((
                    get(reported, "txn").unwrap().as_int().unwrap(),
                    text("participant"),
                    committed,
                ));
            }
        }
        for id in 0..3 {
            let asks = |op: &&Op| {
                op.f == "commit" && get(&op.input, "txn").unwrap_or(&op.input).as_int() == Some(id)
            };
            let asked: Vec<&Op> = ops.iter().filter(asks).collect();
            let acknowledged = asked.iter().any(|op| op.status == OpStatus::Ok);
            let rejected = !asked.is_empty() && asked.iter().all(|op| op.status == OpStatus::Fail);
            let no = |op: &Op| {
                let vote = get(&op.input, "vote").unwrap();
                let of = get(&op.input, "txn").unwrap().as_int();
                of == Some(id) && (vote.as_str() == Some("no") || *vote == Value::Bool(false))
            };
            let voted_no = ops.iter().filter(|op| op.ok("vote")).any(no);
            let by = |committed| {
                decisions.iter().filter(move |decisions| decisions.0 == id && decisions.2 == committed)
            };
            let (committed, aborted) = (by(true).count() > 0, by(false).count() > 0);
            // A changed decision is not also reported as a split decision.
            if by(true).any(|one| by(false).any(|other| one.1 == other.1)) {
                found.insert("decision-changed");
            } else if committed && aborted {
                found.insert("split-decision");
            }
            if (committed || acknowledged) && voted_no {
                found.insert("committed-despite-no");
            }
            if acknowledged && aborted {
                found.insert("acknowledged-but-aborted");
            }
            if rejected && committed {
                found.insert("refused-but-committed");
            }
        }
        found
    });
}

#[test]
fn aborted_events() {
    // Values repeat, so failed writes are retried.
    let history = |rng: &mut Random| {
        let revision = std::cell::Cell::new(0);
        let written: RefCell<Vec<(i64, Value)>> = RefCell::default();
        random(
            rng,
            7,
            |rng| match rng.below(5) {
                0..3 => ("write", Value::Int(rng.below(3) as i64)),
                _ => ("watch", Value::Nil),
            },
            |rng, f, value| match (status(rng), f) {
                (EventType::Ok, "watch") => {
                    let reported =
                        written.borrow().iter().map(|(r, v)| Value::pair(*r, v.clone())).collect::<Vec<_>>();
                    // Each watch starts from the beginning. This test ignores the resulting replays.
                    (EventType::Ok, Value::from(reported))
                }
                (status, "watch") => (status, Value::Nil),
                (status, _) => {
                    let status = if rng.percent(25) { EventType::Fail } else { status };
                    let happens = status == EventType::Ok || rng.percent(30);
                    if happens {
                        revision.set(revision.get() + 1);
                        written.borrow_mut().push((revision.get(), value.clone()));
                    }
                    (status, if status == EventType::Ok { Value::Int(revision.get()) } else { Value::Nil })
                }
            },
        )
    };
    agree_about(
        checker_by_name("watch").unwrap().as_ref(),
        |problem| problem == "aborted-event",
        history,
        |ops, _| {
            let mut found = Found::new();
            for watch in ops.iter().filter(|op| op.ok("watch")) {
                for event in watch.list() {
                    let value = event.as_pair().unwrap().1;
                    let writes = || ops.iter().filter(|op| op.f == "write" && op.input == *value);
                    if writes().count() > 0 && writes().all(|op| op.status == OpStatus::Fail) {
                        found.insert("aborted-event");
                    }
                }
            }
            found
        },
    );
}
