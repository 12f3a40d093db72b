//! Totals cover every occurrence of an anomaly, and the evidence begins with the strongest one.

use checkers::linearizability::{RegisterSurvey, register_symptoms};
use checkers::models::Register;
use checkers::registry::checker_by_name;
use checkers::violations::{DETAIL, Tally};
use checkers::{Budget, CheckResult, Checker, History, Linearizability, Value};

use crate::invariants::script;

const MS: u64 = 1_000_000;

/// Returns the lines of an operation that begins at `ms` and succeeds 1 ms later.
fn op(process: u32, f: &str, value: impl std::fmt::Display, ms: u64) -> String {
    let request = if f == "read" { "null".to_owned() } else { value.to_string() };
    format!("{process} invoke {f} {request} +{ms}\n{process} ok {f} {value} +{}\n", ms + 1)
}

fn check(checker: &str, history: &History) -> CheckResult {
    checker_by_name(checker).unwrap().check(history, &Budget::default())
}

fn tally(result: &CheckResult, anomaly: &str) -> Tally {
    serde_json::from_str(&result.details[DETAIL].get(anomaly).expect(anomaly).to_string()).unwrap()
}

#[test]
fn stale_read_example_is_the_oldest_and_keeps_its_allowed_values() {
    let writes = op(0, "write", 1, 10) + &op(0, "write", 2, 20) + &op(0, "write", 3, 30);
    let reads: String = (4..204).map(|n| op(1, "read", 1, n * 10)).collect();
    let history = script(&(writes + &reads));
    let (checker, budget) = (Linearizability::new(Register), Budget::default());
    let survey = RegisterSurvey::new(&history, false);
    let symptom = &survey.strongest()[0];
    assert_eq!(symptom.example.sentence, "process 1 read 1, though 2 had been acknowledged 2.0 s earlier");
    assert!(symptom.example.steps[1].ends_with("every later read must return it or a newer value"));
    assert_eq!(survey.possible_answers(symptom, &checker, &budget), [Value::from(3)]);
    assert_eq!(survey.earlier_example(symptom), Some(register_symptoms(&history, false).remove(0).example));

    let result = survey.add_totals(checker.check(&history, &budget));
    let stale = tally(&result, "stale-read");
    assert_eq!((stale.count, stale.at_least, stale.longest), (200, false, Some(2009 * MS)));
    assert_eq!((stale.first, stale.last), (Some(41 * MS), Some(2031 * MS)));
    assert!(stale.times.len() <= 64 && stale.times.last() > Some(&(1950 * MS)), "{stale:?}");
    assert!(tally(&result, "not-linearizable").at_least);
}

#[test]
fn lost_write_counts_once_however_many_reads_miss_it() {
    let reads: String = (3..9).map(|n| op(n, "read", 1, u64::from(n) * 10)).collect();
    let history = script(&(op(0, "write", 1, 10) + &op(0, "write", 2, 20) + &reads));
    let result = Linearizability::new(Register).check(&history, &Budget::default());
    assert_eq!(tally(&RegisterSurvey::new(&history, false).add_totals(result), "lost-write").count, 1);
}

#[test]
fn reappearing_value_is_the_one_that_was_written_once() {
    // The writes overlap. Otherwise the cas would be a stale read.
    let writes = "0 invoke write 54 +10\n3 invoke write 55 +11\n".to_owned();
    let text = writes + &op(1, "read", 54, 20) + &op(1, "read", 55, 30);
    let symptoms = register_symptoms(&script(&(text + &op(2, "cas", "[54,57]", 40))), false);
    let back = symptoms.iter().find(|symptom| symptom.name == "non-monotonic-read").unwrap();
    assert_eq!(
        back.example.steps[2],
        "then process 2 replaced 54 with 57, although 54 had been written only once"
    );
}

#[test]
fn longest_overlap_of_any_lock_comes_first() {
    let overlap = |n: u64| {
        let (lock, at) = (format!("[{},null]", n / 20), n * 1000);
        let end = at + if n == 58 { 511 } else { 21 };
        let acquires = op(0, "acquire", &lock, at) + &op(1, "acquire", &lock, at + 10);
        acquires + &op(0, "release", &lock, end) + &op(1, "release", &lock, at + 900)
    };
    let result = check("per-key-lock-safety", &script(&(0..60).map(overlap).collect::<String>()));
    let found = tally(&result, "two-holders");
    assert_eq!((found.count, found.keys, found.longest), (60, Some(3), Some(500 * MS)));
    assert_eq!((found.first, found.last), (Some(11 * MS), Some(59_011 * MS)));
    assert_eq!([0, 1].map(|at| result.evidence[at].positions()), [[464, 466], [0, 2]]);
}

#[test]
fn overlap_ends_with_the_lease() {
    let text = op(0, "acquire", r#"{"lease_ms":100}"#, 0) + &op(1, "acquire", "null", 39);
    let result = check("lock-safety", &script(&(text + &op(0, "release", "null", 900))));
    assert_eq!((tally(&result, "two-holders").longest, result.evidence.len()), (Some(60 * MS), 1));
}

#[test]
fn lost_elements_are_counted_beyond_the_evidence() {
    let adds: String = (1..=40).map(|n| op(0, "add", n, n * 10)).collect();
    let history = script(&(adds + &op(1, "read", "[1]", 900)));
    for checker in ["set", "set-full"] {
        let lost = tally(&check(checker, &history), "lost");
        assert_eq!((lost.count, lost.last), (39, Some(901 * MS)), "{checker}");
        assert_eq!(lost.acknowledged, Some((21 * MS, 401 * MS)), "{checker}");
    }
}

#[test]
fn cycles_are_counted_beyond_the_evidence() {
    let skew = |n: u64| {
        let txn = |read, write| format!(r#"[["r",{read},null],["append",{write},1]]"#);
        op(0, "txn", txn(2 * n, 2 * n + 1), n * 10) + &op(1, "txn", txn(2 * n + 1, 2 * n), n * 10 + 2)
    };
    let history = script(&(0..30).map(skew).collect::<String>());
    let guarantee = checkers::transactions::Guarantee::models(&["serializable"]).unwrap();
    let result =
        checkers::transactions::ListAppend { promise: guarantee }.check(&history, &Budget::default());
    let found = tally(&result, "G2-item");
    assert_eq!((found.count, found.at_least, found.last), (30, true, Some(293 * MS)));
}
