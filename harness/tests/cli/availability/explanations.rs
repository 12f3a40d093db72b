//! The time and the advice of a run that did not recover start where the harm began.

use serde_json::{Value as Json, json};

use super::stored::{Answer, Checked, FAIL, LOAD_END, OK, Stored, Turn};

const SECOND: u64 = 1_000_000_000;

/// Checks a run with three kills, whose wait for recovery has seen `seen`.
fn unrecovered(seen: Json, answer: impl Fn(&Turn) -> Answer) -> Checked {
    let wait = json!({"recovered": false, "seen": {"seconds": 60.0, "clients": seen}});
    let run = Stored::with_limit(json!({"kind": "max-outage", "ms": 1e6})).without_recovery();
    let run = run.with_plan("recovery_limit_ms", json!(30_000));
    let run = run.kill("db-1", 10_000..12_000).kill("api-2", 30_000..32_000).kill("cache-1", 50_000..52_000);
    run.event(2 * LOAD_END, "recovery", wait).traffic(0..2 * LOAD_END - 100, 100, answer).check()
}

#[track_caller]
fn assert_dated_from_second_kill(checked: &Checked) {
    let explanation = &checked.0["explanation"];
    assert_eq!(explanation["outcome"], "not-recovered", "{explanation:#}");
    assert_eq!(explanation["time"].as_u64().unwrap() / SECOND, 30, "{explanation:#}");
    assert!(explanation["next_step"].as_str().unwrap().contains(" from 30."), "{explanation:#}");
    assert!(explanation["fault_sentence"].as_str().unwrap().contains("kill: api-2"), "{explanation:#}");
}

/// Returns what a wait sees of a part that worked before the faults, and now fails half of the time or always.
fn with_broken_part(mut part: Json, served: u64) -> Json {
    for (period, counts) in [
        ("before_faults", json!({"served": 100})),
        ("service_before_faults", json!({"served": 200})),
        ("before_healing", json!({"served": 200, "failed": 100})),
        ("since_healing", json!({"served": served, "failed": 200})),
        ("lately", json!({"served": served / 2, "failed": 100})),
    ] {
        part[period] = counts;
    }
    part["is_asked"] = true.into();
    json!({"clients": 4, "served_after": 0.1, "parts": [part]})
}

#[test]
fn refused_writes_are_dated_from_their_first_failure_although_reads_work() {
    let seen = json!({"clients": 4, "refuses_changes": true});
    let checked = unrecovered(seen, |it| if it.time > 30_000 && !it.is_read { FAIL } else { OK });
    assert_dated_from_second_kill(&checked);
    checked
        .says("explanation", "It still worked only in part")
        .says("explanation", "The run waited past --recovery-limit (30");
}

#[test]
fn a_share_of_failures_is_dated_from_the_fault_after_which_it_never_ended() {
    let seen = with_broken_part(json!({"operation": "write"}), 200);
    let fails = |it: &Turn| (10_000..13_000).contains(&it.time) || it.time > 30_000 && it.client < 2;
    assert_dated_from_second_kill(&unrecovered(seen, |it| if fails(it) && !it.is_read { FAIL } else { OK }));
}

#[test]
fn a_store_that_took_no_change_since_the_first_fault_is_not_called_consistent() {
    let seen = json!({"clients": 4, "refuses_changes": true});
    let checked = unrecovered(seen, |it| if it.time >= 10_000 && !it.is_read { FAIL } else { OK });
    let checked = checked.says("explanation", "Consistency is unknown");
    let claim = &checked.0["claims"][0];
    assert_eq!([&claim["claim"], &claim["status"]], ["consistent", "not-shown"]);
}
