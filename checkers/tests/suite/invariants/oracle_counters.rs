//! Oracles for counters that lag, for the order of several counters, and for a bank that gains accounts.

use std::collections::BTreeSet;

use checkers::Verdict::{Invalid, Unknown, Valid};
use checkers::{EventType, OpStatus, Value};

use super::assert_cases;
use super::oracle::{Op, agree, last_reads, quiet_reads, random, status};
use crate::simulate::Random;

fn map(entries: impl IntoIterator<Item = (impl Into<Value>, i64)>) -> Value {
    Value::Map(entries.into_iter().map(|(key, n)| (key.into(), Value::Int(n))).collect())
}

fn numbers(map: &Value) -> Vec<(i64, i64)> {
    map.as_map().unwrap().iter().map(|(key, n)| (key.as_int().unwrap(), n.as_int().unwrap())).collect()
}

#[test]
fn final_counter() {
    let history = |rng: &mut Random| {
        let mut left = 4;
        random(
            rng,
            7,
            |rng| {
                left -= 1;
                let reads = left < 0 || rng.percent(30);
                if reads { ("read", Value::Nil) } else { ("add", Value::Int(rng.below(3) as i64 * 2 - 1)) }
            },
            |rng, f, value| match (status(rng), f) {
                (EventType::Ok, "read") => (EventType::Ok, Value::Int(rng.below(4) as i64)),
                (status, _) => (status, value.clone()),
            },
        )
    };
    agree("final-counter", history, |ops, _| {
        let amounts = |status| ops.iter().filter(move |op| op.f == "add" && op.status == status);
        let mut sums = vec![amounts(OpStatus::Ok).map(|op| op.input.as_int().unwrap()).sum::<i64>()];
        for add in amounts(OpStatus::Info) {
            sums.extend(sums.clone().into_iter().map(|sum| sum + add.input.as_int().unwrap()));
        }
        let finals = last_reads(&quiet_reads(ops, "read"), |op| op.process.to_string());
        let mut found = BTreeSet::new();
        for answer in
            finals.iter().filter(|(_, proves)| *proves).map(|(read, _)| read.output.as_int().unwrap())
        {
            found.extend(sums.iter().all(|sum| answer < *sum).then_some("below-lower-bound"));
            found.extend(sums.iter().all(|sum| answer > *sum).then_some("above-upper-bound"));
        }
        for read in ops.iter().filter(|op| op.f == "read" && op.status == OpStatus::Ok) {
            let begun =
                ops.iter().filter(|op| op.f == "add" && op.status != OpStatus::Fail && op.call < read.ret);
            let most: i64 = begun.map(|add| add.input.as_int().unwrap().max(0)).sum();
            found.extend((read.output.as_int().unwrap() > most).then_some("above-upper-bound"));
        }
        found
    });
}

#[test]
fn a_lagging_node_that_is_not_read_again_leaves_the_final_counter_unknown() {
    let start = "0 invoke add 2 @n1\n0 ok add 2 @n1\n1 invoke read @n2\n1 ok read 0 @n2\n\
                 0 invoke add 3 @n1\n0 ok add 3 @n1\n0 invoke read @n1\n0 ok read 5 @n1\n";
    let then = |end: &str| format!("{start}1 invoke read @n2\n1 {end} @n2");
    assert_cases(
        "final-counter",
        &[
            ("catches up", Valid, "", &then("ok read 5")),
            ("stays behind", Invalid, "below-lower-bound", &then("ok read 2")),
            ("falls silent", Unknown, "the last read of n2", &then("fail read")),
            ("is not asked", Unknown, "the last read of n2", start),
        ],
    );
}

#[test]
fn counter_order() {
    let history = |rng: &mut Random| {
        random(
            rng,
            6,
            |rng| {
                if rng.percent(35) { ("inc", Value::Int(rng.below(3) as i64)) } else { ("read", Value::Nil) }
            },
            |rng, f, value| match (status(rng), f) {
                (EventType::Ok, "inc") => (EventType::Ok, map([(value.clone(), 1 + rng.below(3) as i64)])),
                (EventType::Ok, _) => {
                    let skipped = rng.below(4) as i64;
                    let keys = (0..3_i64).filter(|key| *key != skipped);
                    (EventType::Ok, map(keys.map(|key| (key, rng.below(3) as i64))))
                }
                (status, _) => (status, value.clone()),
            },
        )
    };
    let is_behind = |one: &Op, other: &Op| {
        let (one, other) = (numbers(&one.output), numbers(&other.output));
        one.iter().any(|(key, low)| other.iter().any(|(same, high)| key == same && low < high))
    };
    agree("counter-order", history, |ops, _| {
        let mut found = BTreeSet::new();
        let increments = || ops.iter().filter(|op| op.ok("inc"));
        if increments()
            .any(|one| increments().any(|other| one.call < other.call && one.output == other.output))
        {
            found.insert("lost-update");
        }
        // An order exists if one operation after the other can come first.
        let mut left: Vec<&Op> = ops.iter().filter(|op| op.status == OpStatus::Ok).collect();
        while let Some(first) = left.iter().position(|op| !left.iter().any(|other| is_behind(other, op))) {
            left.remove(first);
        }
        found.extend(left.first().map(|_| "long-fork"));
        found
    });
}

#[test]
fn growing_bank() {
    let transfer = |to: i64| map([("amount", 1), ("from", 0), ("to", to)]);
    let history = |rng: &mut Random| {
        let (is_first, mut newest) = (std::cell::Cell::new(true), 1);
        random(
            rng,
            6,
            |rng| {
                if is_first.get() || rng.percent(50) {
                    ("read", Value::Nil)
                } else {
                    ("transfer", transfer(1))
                }
            },
            |rng, f, value| match (status(rng), f) {
                (EventType::Ok, "read") if is_first.replace(false) => {
                    (EventType::Ok, map([(0_i64, 9), (1, 0)]))
                }
                (EventType::Ok, "read") => {
                    let (created, paid) = (rng.below(3) as i64, i64::from(rng.percent(20)));
                    let new = (0..created).map(|at| (2 + at, 1));
                    (EventType::Ok, map([(0, 9 - created - paid), (1, paid)].into_iter().chain(new)))
                }
                (EventType::Ok, _) if rng.percent(70) => {
                    newest += 1;
                    (EventType::Ok, transfer(newest))
                }
                (status, _) => (status, value.clone()),
            },
        )
    };
    agree("growing-bank", history, |ops, _| {
        let mut found = BTreeSet::new();
        for read in ops.iter().filter(|op| op.ok("read")) {
            let begun: Vec<&Op> = ops.iter().filter(|op| op.may("transfer") && op.call < read.ret).collect();
            let unanswered = begun.iter().filter(|op| op.status == OpStatus::Info).count();
            let names =
                |op: &Op, account: i64| op.ok("transfer") && op.output["to"].as_int() == Some(account);
            let balances = numbers(&read.output);
            let unnamed =
                balances[2..].iter().filter(|(account, _)| !ops.iter().any(|op| names(op, *account)));
            let may_pay = unanswered + begun.iter().filter(|op| names(op, 1)).count();
            if unnamed.count() > unanswered {
                found.insert("unexpected-key");
            } else if 9 - balances[0].1 > begun.len() as i64 || balances[1].1 > may_pay as i64 {
                found.insert("unexplained-balance");
            }
        }
        found
    });
}

#[test]
fn money_that_never_reaches_a_new_account_is_a_wrong_total() {
    let then = |balances: &str| {
        format!(
            r#"0 invoke read
               0 ok read {{"0":5,"1":5}}
               0 invoke transfer {{"from":0,"to":1,"amount":2}}
               0 ok transfer {{"from":0,"to":7,"amount":2}}
               0 invoke read
               0 ok read {balances}"#
        )
    };
    assert_cases(
        "growing-bank",
        &[
            ("arrives", Valid, "", &then(r#"{"0":3,"1":5,"7":2}"#)),
            ("vanishes", Invalid, "wrong-total", &then(r#"{"0":3,"1":5}"#)),
        ],
    );
    assert_cases("bank", &[("needs the other checker", Unknown, "growing-bank", &then("{}"))]);
}

#[test]
fn a_growing_bank_needs_no_destination_in_an_answer() {
    let history = |to: u8, completion: &str, balances: &str| {
        format!(
            r#"0 invoke read
               0 ok read {{"0":5,"1":5}}
               1 invoke transfer {{"from":0,"to":{to},"amount":2}}
               1 {completion}
               2 invoke transfer {{"from":1,"to":0,"amount":1}}
               2 ok transfer {{"from":1,"to":0,"amount":1}}
               0 invoke read
               0 ok read {balances}"#
        )
    };
    let without_name = r#"ok transfer {"from":0,"to":null,"amount":2}"#;
    assert_cases(
        "growing-bank",
        &[
            ("unanswered, to itself", Valid, "", &history(0, "info transfer", r#"{"0":4,"1":4,"2":2}"#)),
            ("answered with null", Valid, "", &history(1, without_name, r#"{"0":4,"1":6}"#)),
        ],
    );
}

#[test]
fn reads_without_any_count_show_no_order() {
    let history = r#"0 invoke inc "a"
                     0 ok inc {"a":1}
                     1 invoke read
                     1 ok read {"a":null,"b":null}
                     1 invoke read
                     1 ok read {"a":null,"b":null}"#;
    assert_cases("counter-order", &[("only null", Unknown, "fewer than two reads", history)]);
}
