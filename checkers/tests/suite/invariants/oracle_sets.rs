//! Compares `set-full` with its own definition and with Jepsen's, and tests per-key sets.

use std::collections::BTreeMap;

use checkers::registry::checker_by_name;
use checkers::{Budget, Checker, EventType, Evidence, History, OpStatus, SetFull, SetGuarantee, Value};

use super::oracle::{Op, final_reads, is_lost, operations, random, status};
use super::{evidence, rounds};
use crate::simulate::Random;
use crate::text::lines;

/// Generates adds of five elements, some repeated, and mostly correct reads.
fn history(rng: &mut Random) -> History {
    let set: std::cell::RefCell<Vec<i64>> = Vec::new().into();
    let (faulty, fast) = (rng.percent(40), rng.percent(50));
    let mut next = 0;
    let count = 4 + rng.below(7);
    random(
        rng,
        count,
        |rng| {
            if rng.percent(50) {
                return ("read", Value::Nil);
            }
            next += i64::from(rng.percent(85));
            ("add", element(next % 5))
        },
        |rng, f, asked| {
            let status = status(rng);
            let mut set = set.borrow_mut();
            if f == "add" {
                let element = asked.as_int().or_else(|| asked.as_list()?[0].as_int()).unwrap();
                let happens = if status == EventType::Fail { rng.percent(10) } else { rng.percent(90) };
                if happens && !set.contains(&element) {
                    set.push(element);
                }
                return (status, asked.clone());
            }
            let mut list: Vec<Value> = set
                .iter()
                .filter(|_| {
                    rng.percent(if faulty {
                        75
                    } else if fast {
                        100
                    } else {
                        96
                    })
                })
                .map(|n| element(*n))
                .collect();
            if rng.percent(4) {
                list.extend(list.first().cloned());
            }
            if rng.percent(2) {
                list.push(Value::Int(7));
            }
            (status, Value::from(list))
        },
    )
}

/// Mixes element types.
fn element(n: i64) -> Value {
    if n % 3 == 0 { Value::list([Value::Int(n)]) } else { Value::Int(n) }
}

#[derive(Debug, Default, PartialEq)]
struct Outcomes {
    stable: usize,
    lost: Vec<Value>,
    stale: Vec<Value>,
    never_read: Vec<Value>,
    duplicated: Vec<Value>,
    unexpected: Vec<Value>,
}

fn elements(ops: &[Op]) -> Vec<Value> {
    let added =
        ops.iter().filter(|op| op.f == "add" && op.status != OpStatus::Fail).map(|op| op.input.clone());
    let read = ops.iter().filter(|op| op.ok("read")).flat_map(|op| op.list().to_vec());
    let mut all: Vec<Value> = added.chain(read).collect();
    all.sort();
    all.dedup();
    all
}

/// Returns the first completion of an add of `x` or of a read that contains it.
fn known(ops: &[Op], x: &Value) -> Option<usize> {
    let knows = |op: &&Op| op.ok("add") && op.input == *x || op.ok("read") && op.list().contains(x);
    ops.iter().filter(knows).map(|op| op.ret).min()
}

/// Applies the definitions in `set_full.rs` to each element.
fn by_definition(ops: &[Op]) -> Outcomes {
    let mut outcomes = Outcomes::default();
    let reads = || ops.iter().filter(|op| op.ok("read"));
    for x in elements(ops) {
        let with = || reads().filter(|read| read.list().contains(&x));
        let without = || reads().filter(|read| !read.list().contains(&x));
        let known = known(ops, &x);
        let missed = |read: &&Op| known.is_some_and(|known| read.call > known);
        let lost =
            known.is_some_and(|known| is_lost(&final_reads(ops), known, |read| read.list().contains(&x)));
        let stale = !lost && without().any(|read| missed(&read));
        let tried = ops.iter().any(|op| op.may("add") && op.input == x);
        let seen = with().next().is_some();
        if lost {
            outcomes.lost.push(x.clone());
        }
        if stale {
            outcomes.stale.push(x.clone());
        }
        if tried && seen && !lost {
            outcomes.stable += 1;
        }
        if tried && !seen && !lost {
            outcomes.never_read.push(x.clone());
        }
        if reads().any(|read| read.list().iter().filter(|other| **other == x).count() > 1) {
            outcomes.duplicated.push(x.clone());
        }
        let first_try = ops.iter().filter(|op| op.may("add") && op.input == x).map(|op| op.call).min();
        if with().any(|read| first_try.is_none_or(|call| read.ret < call)) {
            outcomes.unexpected.push(x);
        }
    }
    outcomes
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Jepsen {
    Stable { stale: bool },
    Lost,
    NeverRead,
}

/// Classifies an element as Jepsen's `set-full` does: by the last reads invoked with and without it,
/// among those that completed after its add began.
fn as_jepsen(ops: &[Op], x: &Value) -> Option<Jepsen> {
    let added = ops.iter().filter(|op| op.f == "add" && op.input == *x).map(|op| op.call).min()?;
    let reads = || ops.iter().filter(|op| op.ok("read") && op.ret > added);
    let known = known(ops, x);
    let last_present = reads().filter(|read| read.list().contains(x)).map(|read| read.call).max();
    let last_absent = reads().filter(|read| !read.list().contains(x)).map(|read| read.call).max();
    Some(if last_present.is_some() && last_absent < last_present {
        // Time is measured in events, so no latency is zero.
        let stale = last_absent.zip(known).is_some_and(|(absent, known)| absent > known);
        Jepsen::Stable { stale }
    } else if known.is_some() && last_absent.is_some() && last_present < last_absent && known < last_absent {
        Jepsen::Lost
    } else {
        Jepsen::NeverRead
    })
}

#[test]
fn element_outcomes_match_the_definitions() {
    let mut random = Random(77);
    let mut tally: BTreeMap<String, u64> = BTreeMap::new();
    for round in 0..rounds() {
        let history = history(&mut random);
        let ops = operations(&history);
        for linearizable in [false, true] {
            let promise = if linearizable { SetGuarantee::Linearizable } else { SetGuarantee::Durable };
            let checker = SetFull { promise };
            let result = checker.check(&history, &Budget::default());
            evidence::assert_sound(&checker, &history, &result);
            let named = |name: &str| -> Vec<Value> {
                let mut values = result.details[name].as_list().unwrap().to_vec();
                values.sort();
                let count = &result.details[&format!("{name}_count")];
                assert_eq!(count.as_int(), Some(values.len() as i64), "{name}");
                values
            };
            let found = Outcomes {
                stable: result.details["stable_count"].as_int().unwrap() as usize,
                lost: named("lost"),
                stale: named("stale"),
                never_read: named("never_read"),
                duplicated: named("duplicated"),
                unexpected: named("unexpected"),
            };
            let expected = by_definition(&ops);
            assert_eq!(found, expected, "round {round}: {}\n{}", result.reason, lines(&history));
        }
        let stormglass = by_definition(&ops);
        for x in elements(&ops) {
            // A failed add has no effect here, but Jepsen may call its element stable.
            let Some(jepsen) = as_jepsen(&ops, &x) else { continue };
            if !ops.iter().any(|op| op.may("add") && op.input == x) {
                continue;
            }
            let (lost, stale) = (stormglass.lost.contains(&x), stormglass.stale.contains(&x));
            let seen = !stormglass.never_read.contains(&x) && !lost;
            let same = match jepsen {
                Jepsen::Lost => lost,
                Jepsen::Stable { stale: late } => seen && late == stale,
                Jepsen::NeverRead => !seen && !lost,
            };
            let about = format!("{x} is {jepsen:?} in Jepsen, round {round}\n{}", lines(&history));
            // Jepsen orders reads only by invocation. It may differ if two disagreeing reads overlap, or
            // if a read contains an element before its add.
            let with: Vec<&Op> = ops.iter().filter(|op| op.ok("read") && op.list().contains(&x)).collect();
            let without = ops.iter().filter(|op| op.ok("read") && !op.list().contains(&x));
            let overlap =
                without.clone().any(|one| with.iter().any(|two| one.call < two.ret && two.call < one.ret));
            // It also asks only one final read, and trusts it even if its process failed to read again.
            let finals = final_reads(&ops);
            let differ = finals.iter().any(|(read, _)| read.list().contains(&x))
                && finals.iter().any(|(read, _)| !read.list().contains(&x));
            assert!(same || overlap || differ || stormglass.unexpected.contains(&x), "{about}");
            *tally
                .entry(format!("{jepsen:?} {}", if same { "agreed" } else { "by overlap" }))
                .or_default() += 1;
        }
    }
    let seen = [
        "Stable { stale: false } agreed",
        "Stable { stale: true } agreed",
        "Lost agreed",
        "NeverRead agreed",
        "Lost by overlap",
    ];
    for kind in seen {
        assert!(tally.get(kind).is_some_and(|n| *n > 5), "{kind}: {tally:?}");
    }
}

/// Returns the history of one key, without the key, and the original position of each event.
fn of_key(history: &History, key: i64) -> (History, Vec<usize>) {
    let owner = |position: usize| {
        let event = history.event(position);
        let call = if event.is_invoke() { Some(position) } else { history.partner(position) };
        history.event(call?).value.as_pair()?.0.as_int()
    };
    let origins: Vec<usize> = (0..history.len()).filter(|at| owner(*at) == Some(key)).collect();
    let events = origins.iter().map(|at| {
        let mut event = history.event(*at).to_event();
        event.value = event.value.as_pair().map_or(Value::Nil, |(_, inner)| inner.clone());
        event
    });
    (History::new(events.collect::<Vec<_>>()).unwrap(), origins)
}

#[test]
fn per_key_matches_checking_each_key_alone() {
    let mut random = Random(79);
    let mut tally = [0; 3];
    for round in 0..rounds() {
        let set: std::cell::RefCell<Vec<(i64, i64)>> = Vec::new().into();
        let faulty = random.percent(30);
        let mut next = 0;
        let history = super::oracle::random(
            &mut random,
            9,
            |rng| {
                let key = rng.below(3) as i64;
                if rng.percent(50) {
                    return ("read", Value::pair(key, Value::Nil));
                }
                next += 1;
                ("add", Value::pair(key, next))
            },
            |rng, f, asked| {
                let (key, value) = asked.as_pair().unwrap();
                let key = key.as_int().unwrap();
                let mut set = set.borrow_mut();
                match (status(rng), f) {
                    (EventType::Ok, "read") => {
                        let lost = if faulty { 15 } else { 0 };
                        let seen = set.iter().filter(|(of, _)| *of == key && !rng.percent(lost));
                        (
                            EventType::Ok,
                            Value::pair(
                                key,
                                Value::list(seen.map(|(_, x)| Value::Int(*x)).collect::<Vec<_>>()),
                            ),
                        )
                    }
                    (status, "add") => {
                        if status != EventType::Fail {
                            set.push((key, value.as_int().unwrap()));
                        }
                        // The answer may be nil.
                        (status, if rng.percent(50) { asked.clone() } else { Value::Nil })
                    }
                    (status, _) => (status, asked.clone()),
                }
            },
        );
        for name in ["set", "set-full", "set-full-per-element", "set-full-linearizable"] {
            let inner = checker_by_name(name).unwrap();
            let lifted = checker_by_name(&format!("per-key-{name}")).unwrap();
            let result =
                lifted.check(&history, &Budget { threads: 1 + round as usize % 2, ..Budget::default() });
            evidence::assert_sound(lifted.as_ref(), &history, &result);
            let mut worst = None;
            let mut reported: Vec<Vec<usize>> = Vec::new();
            for key in 0..3 {
                let (part, origins) = of_key(&history, key);
                if part.is_empty() {
                    continue;
                }
                let alone = inner.check(&part, &Budget::default());
                let at = |evidence: &Evidence| evidence.positions().iter().map(|at| origins[*at]).collect();
                reported.extend(alone.evidence.iter().map(at));
                worst = worst.max(Some(alone.verdict));
            }
            let found: Vec<Vec<usize>> = result.evidence.iter().map(Evidence::positions).collect();
            reported.sort();
            let sorted = |mut found: Vec<Vec<usize>>| {
                found.sort();
                found
            };
            assert_eq!(Some(result.verdict), worst, "round {round}: {}\n{}", result.reason, lines(&history));
            assert_eq!(sorted(found), reported, "round {round}\n{}", lines(&history));
            tally[result.verdict as usize] += 1;
        }
    }
    assert!(tally.iter().all(|n| *n > 20), "{tally:?}");
}
