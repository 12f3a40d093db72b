//! `--max-outage` on stored runs.

use std::ops::Range;

use serde_json::json;

use super::stored::{Answer, FAIL, LOAD_END, OK, Stored, Turn, during};

const ANOMALY: &str = "long-outage";

fn five_seconds() -> Stored {
    Stored::with_limit(json!({"kind": "max-outage", "ms": 5000}))
}

#[test]
fn an_outage_breaks_the_limit_whatever_the_fault() {
    five_seconds().load(during(10_000..14_700, FAIL)).check().assert_kept();
    let long = || five_seconds().load(during(10_000..16_000, FAIL));
    long().check().assert_broken(ANOMALY).says("reason", "The limit is 5 s");
    long().kill("db-1", 10_000..16_000).check().assert_broken(ANOMALY).says("explanation", "a kill of db-1");
}

#[test]
fn reads_do_not_cover_for_changes_nor_changes_for_reads() {
    for (is_read, text) in [(false, "no change succeeded"), (true, "no read succeeded")] {
        let answer = |it: &Turn| if it.is_read == is_read { during(10_000..17_000, FAIL)(it) } else { OK };
        five_seconds().load(answer).check().assert_broken(ANOMALY).says("reason", text);
    }
}

#[test]
fn requests_that_hang_are_an_outage_even_if_they_succeed() {
    let until = |end: u64| move |it: &Turn| during(10_000..end, Answer::Ok(end.saturating_sub(it.time)))(it);
    five_seconds().load(until(16_000)).check().assert_broken(ANOMALY);
    five_seconds().load(until(14_000)).check().assert_kept();
}

#[test]
fn contention_and_clients_that_are_down_are_no_outage() {
    for answer in [Answer::Contention, Answer::ClientDown, Answer::Idle] {
        five_seconds().load(during(10_000..30_000, answer)).check().assert_kept();
    }
    let paused = five_seconds().load(during(10_000..10_400, Answer::Ok(9000)));
    let resume = |run: Stored, process| run.event(18_000, "client", json!({"process": process}));
    (0..4).fold(paused, resume).check().assert_kept();
}

#[test]
fn only_a_client_program_may_spend_its_first_operation_on_its_start() {
    let slow_start = || five_seconds().load(during(0..400, Answer::Ok(8000)));
    slow_start().check().assert_kept();
    slow_start().with_built_in_clients().check().assert_broken(ANOMALY);
}

#[test]
fn one_client_that_times_out_in_changes_and_reads_by_turns_shows_an_outage() {
    let alone = |it: &Turn| match it.time {
        10_000..17_000 if it.client == 0 => Answer::Fail(1900),
        10_000..18_000 => Answer::Idle,
        _ => OK,
    };
    five_seconds().answered_by(|_| "api-1".to_owned()).load(alone).check().assert_broken(ANOMALY);
}

#[test]
fn idle_clients_neither_lengthen_nor_join_outages() {
    let answer = |it: &Turn| match it.time {
        10_000..14_500 | 17_000..21_500 => FAIL,
        14_500..17_000 | 21_500..22_400 => Answer::Idle,
        _ => OK,
    };
    five_seconds().load(answer).check().assert_unproven().says("reason", "too few were sent");
}

#[test]
fn failures_do_not_bridge_a_pause_in_which_the_service_may_have_worked() {
    let run = |change: Answer| {
        five_seconds().load(move |it| match it.time {
            10_000..13_000 | 13_600..17_000 if it.is_read => FAIL,
            10_000..13_000 | 13_600..17_000 => change,
            13_000..13_600 if it.is_read => Answer::Idle,
            _ => OK,
        })
    };
    run(FAIL).check().assert_unproven();
    run(OK).check().assert_broken(ANOMALY);
    run(OK).kill("db-1", 10_000..13_000).check().assert_unproven();
}

#[test]
fn a_low_rate_accuses_nothing_but_hides_no_long_outage() {
    let at = |every, failing| {
        five_seconds().traffic(0..3000, 100, |_| OK).traffic(3000..LOAD_END, every, during(failing, FAIL))
    };
    at(6000, 10_000..30_000).check().assert_unproven();
    at(1000, 10_000..30_000).check().assert_broken(ANOMALY);
}

#[test]
fn clients_at_one_dead_node_are_no_outage_of_the_service() {
    five_seconds().load(|it| if it.client % 2 == 1 { FAIL } else { OK }).check().assert_kept();
    // The other node is not asked while two requests hang.
    let unlucky = |it: &Turn| match it.time {
        10_000..18_000 if it.client % 2 == 1 => Answer::Fail(8000),
        10_000..18_000 => Answer::Idle,
        _ => OK,
    };
    five_seconds().load(unlucky).check().assert_kept();
    // After healing, only the client that is still waiting gets operations.
    let straggler = |it: &Turn| if it.client == 1 { FAIL } else { Answer::Idle };
    five_seconds().load(|_| OK).traffic(LOAD_END..80_000, 100, straggler).check().assert_kept();
}

#[test]
fn a_slow_failover_is_an_outage_although_only_the_old_primary_was_asked() {
    let primary = |it: &Turn| if it.time < 17_000 { "api-1" } else { "api-2" }.to_owned();
    five_seconds()
        .answered_by(primary)
        .load(during(10_000..17_000, Answer::Fail(2000)))
        .check()
        .assert_broken(ANOMALY);
}

#[test]
fn an_outage_goes_on_after_healing_but_not_in_the_final_reads() {
    let late = during(57_000..64_000, FAIL);
    five_seconds().traffic(0..65_000, 100, late).check().assert_broken(ANOMALY);
    five_seconds().load(|_| OK).traffic(121_000..130_000, 100, |_| FAIL).check().assert_kept();
}

#[test]
fn a_stalled_harness_gives_no_verdict_unless_the_outage_is_long_without_it() {
    let outage = |end| five_seconds().load(during(10_000..end, FAIL));
    outage(17_000).stall(11_000..14_000).check().assert_stalled();
    outage(30_000).stall(11_000..14_000).check().assert_broken(ANOMALY);
    outage(17_000).stall(20_000..30_000).check().assert_broken(ANOMALY);
    let short_stalls = (10_000..17_000).step_by(50).fold(outage(17_000), |run, at| run.stall(at..at + 20));
    short_stalls.check().assert_broken(ANOMALY);
}

#[test]
fn contention_does_not_end_an_outage_of_changes() {
    let answer = |it: &Turn| match it.time {
        10_000..40_000 if !it.is_read && it.client % 2 == 1 => Answer::Contention,
        10_000..40_000 if !it.is_read => FAIL,
        _ => OK,
    };
    five_seconds().load(answer).check().assert_broken(ANOMALY).says("reason", "no change succeeded");
}

#[test]
fn only_the_errors_of_a_working_application_are_its_usual_refusals() {
    let run = |early: Option<&'static str>, late| {
        five_seconds().with_custom_operations().load(move |it| match it.time {
            _ if it.is_read => OK,
            3000 => early.map_or(OK, Answer::Error),
            10_000..40_000 => Answer::Error(late),
            _ => OK,
        })
    };
    run(None, "HTTP 503").check().assert_broken(ANOMALY);
    run(None, "unavailable").check().assert_broken(ANOMALY);
    run(Some("HTTP 503"), "HTTP 503").check().assert_broken(ANOMALY);
    run(Some("HTTP 409"), "HTTP 503").kill("db-1", 9000..40_000).check().assert_broken(ANOMALY);
    run(Some("only 3 left"), "only 0 left").check().assert_unproven().says("reason", "mark it as contention");
    let (conflict, unavailable) =
        ("Request failed with status code 409", "Request failed with status code 503");
    run(Some(conflict), unavailable).check().assert_broken(ANOMALY).says("outages", "503");
    run(Some("400 Bad Request"), "400 Bad Request").check().assert_kept();
    run(None, "HTTP 409").check().assert_kept();
}

#[test]
fn a_slow_request_is_an_outage_only_while_the_harness_sends_others() {
    let slow = |others: fn(&Turn) -> Answer| {
        five_seconds().answered_by(|_| "api-1".to_owned()).load(move |it| match it.time {
            10_000 => Answer::Ok(8050),
            10_001..18_000 => others(it),
            _ => OK,
        })
    };
    slow(|_| Answer::Idle).check().assert_kept();
    slow(|it| if it.is_read { OK } else { Answer::Idle }).check().assert_broken(ANOMALY);
}

#[test]
fn a_node_without_a_client_may_have_served() {
    let alone = |it: &Turn| if it.client == 0 { during(10_000..20_000, FAIL)(it) } else { Answer::Idle };
    let run = five_seconds().with_plan("concurrency", 1.into()).answered_by(|_| "api-1".to_owned());
    run.load(alone).check().assert_unproven().says("reason", "api-2 had no client");
}

#[test]
fn a_node_that_served_only_before_the_clients_left_it_spares_no_outage() {
    let primary = |it: &Turn| if it.time < 10_000 { "api-1" } else { "api-2" }.to_owned();
    let run = five_seconds().answered_by(primary).load(during(10_000..17_000, Answer::Fail(2000)));
    let checked = run.check().assert_broken(ANOMALY);
    // A hunt repeats such a run alone.
    assert_eq!(checked.0["failures"][0]["rests_on_wait"], true);
}

#[test]
fn one_change_does_not_cover_for_another() {
    let run = five_seconds().with_two_changes().answered_by(|_| "api-1".to_owned());
    let checked = run
        .load(|it| if it.client % 2 == 1 && !it.is_read { during(10_000..20_000, FAIL)(it) } else { OK })
        .check();
    let checked = checked.assert_broken(ANOMALY).says("reason", "no `cas` succeeded");
    let limit = &checked.0["checkers"]["limits"]["details"]["limits"][0];
    assert_eq!(checked.0["outages"][0]["from"], limit["span"][0], "the summary has the same outage");
    assert_eq!(
        checked.0["claims"].as_array().unwrap().iter().filter(|it| it["status"] == "broken").count(),
        1
    );
}

#[test]
fn the_request_that_waits_for_the_end_of_an_outage_is_part_of_it() {
    let frozen = |it: &Turn| match it.time {
        10_000..14_900 => FAIL,
        14_900..15_800 => Answer::Ok(15_800 - it.time),
        _ => OK,
    };
    five_seconds().load(frozen).check().assert_broken(ANOMALY);
}

#[test]
fn a_limit_between_the_bounds_of_an_outage_is_not_shown() {
    let backing_off = |it: &Turn| match it.time {
        10_000..14_700 => FAIL,
        14_700..15_500 => Answer::Idle,
        _ => OK,
    };
    five_seconds().load(backing_off).check().assert_unproven();
}

#[test]
fn refusals_do_not_hide_a_long_outage_from_the_summary() {
    let answer = |it: &Turn| match it.time {
        10_000..18_000 if it.time.is_multiple_of(500) => Answer::Contention,
        10_000..18_000 => FAIL,
        _ => OK,
    };
    let checked = five_seconds().load(answer).check().assert_broken(ANOMALY);
    let outages = checked.0["outages"].as_array().unwrap();
    assert!(outages.iter().any(|outage| outage["seconds"].as_f64() > Some(7.0)), "{outages:?}");
}

#[test]
fn an_operation_or_a_node_that_is_not_seen_again_is_not_claimed() {
    let sold_out = |it: &Turn| if it.time > 11_000 && !it.is_read { Answer::Contention } else { OK };
    let moved = |it: &Turn| format!("api-{}", if it.time > 12_000 { 1 } else { it.client % 2 + 1 });
    let run = Stored::with_limit(json!({"kind": "max-latency", "percentile": 99.0, "ms": 50}));
    let run = run.changing_by(|it| if it.time < LOAD_END { "cas" } else { "write" });
    let checked =
        run.with_custom_operations().answered_by(moved).load(sold_out).kill("db-1", 10_000..12_000).check();
    let claims = checked.0["claims"].as_array().unwrap().iter().filter(|it| it["status"] == "not-claimed");
    assert_eq!(Vec::from_iter(claims.map(|it| &it["claim"])), ["recovery of `cas`", "recovery of api-2"]);
}

#[test]
fn a_node_that_nobody_asked_between_two_faults_has_two_outages() {
    let has_failed = |it: &Turn| it.client == 1 && matches!(it.time, 10_000..13_000 | 15_500..19_000);
    let node = |it: &Turn| if it.client == 1 { "api-2" } else { "api-1" }.to_owned();
    let answer = |it: &Turn| {
        if has_failed(it) {
            FAIL
        } else if it.client == 1 && it.time > 1_000 && it.time < 59_000 {
            Answer::Idle
        } else {
            OK
        }
    };
    let run = five_seconds().answered_by(node).load(answer);
    let checked = run.kill("api-2", 10_000..14_000).kill("api-2", 15_500..19_000).check().assert_kept();
    assert_eq!(checked.0["outages"].as_array().unwrap().len(), 2, "{}", checked.0["outages"]);
}

#[test]
fn a_client_program_that_has_answered_is_no_longer_starting() {
    let answer = |it: &Turn| match it.time {
        0..400 => FAIL,
        400..8_000 => Answer::Ok(8_000 - it.time),
        _ => OK,
    };
    five_seconds().load(answer).check().assert_broken(ANOMALY);
}

#[test]
fn a_freeze_of_under_a_second_is_the_longest_outage() {
    let frozen =
        |it: &Turn| if (10_000..10_900).contains(&it.time) { Answer::Ok(10_900 - it.time) } else { OK };
    five_seconds().load(frozen).check().assert_kept().says("claims", "longest outage 900 ms");
}

#[test]
fn the_refusals_of_a_standby_are_no_outage_while_the_primary_only_gets_reads() {
    let run = |of_primary: Answer| {
        five_seconds().load(move |it| match (it.is_read, it.client % 2, it.time) {
            (false, 1, _) => FAIL,
            (false, 0, 10_000..30_000) => of_primary,
            _ => OK,
        })
    };
    run(Answer::Idle).check().assert_kept();
    run(FAIL).check().assert_broken(ANOMALY);
}

#[test]
fn a_standby_does_not_stretch_an_outage_over_the_refusals_around_it() {
    let run = five_seconds().load(|it| match (it.is_read, it.client % 2, it.time) {
        (false, 1, _) | (false, 0, 12_000..14_000) => FAIL,
        (false, 0, 9_000..17_000) => Answer::Contention,
        _ => OK,
    });
    run.check().assert_kept();
}

#[test]
fn a_rare_operation_that_fails_as_often_as_the_others_has_no_outage() {
    let run = |do_others_fail: bool| {
        let rare = five_seconds()
            .changing_by(|it| if it.time > 1000 && it.time % 2000 < 200 { "cas" } else { "write" });
        rare.load(move |it| match it.time {
            10_000..19_000 if !it.is_read && it.client < 2 && it.time % 2000 < 200 => FAIL,
            10_000..19_000 if do_others_fail && it.time % 1000 < 700 => FAIL,
            _ => OK,
        })
    };
    run(true).check().assert_kept();
    run(false).check().assert_broken(ANOMALY);
}

#[test]
fn a_few_failures_in_a_row_prove_no_outage_of_reads_that_often_fail() {
    let run = |outage: Range<u64>, in_outage: Answer, at_random: Answer| {
        let answer = move |it: &Turn| match it.time {
            time if it.is_read && outage.contains(&time) => in_outage,
            time if it.is_read && time % 900 == 200 => at_random,
            _ => OK,
        };
        Stored::with_limit(json!({"kind": "max-outage", "ms": 1000})).load(answer).check()
    };
    run(10_100..11_400, FAIL, FAIL).assert_unproven().says("reason", "too few were sent");
    run(10_100..11_400, FAIL, OK).assert_broken(ANOMALY);
    run(10_100..13_400, FAIL, FAIL).assert_broken(ANOMALY);
    run(10_100..11_400, Answer::Fail(350), FAIL).assert_broken(ANOMALY);
}

#[test]
fn requests_that_fail_long_after_a_healing_prove_no_outage_beyond_it() {
    let run =
        five_seconds().load(|it| if (10_000..13_000).contains(&it.time) { Answer::Fail(6000) } else { OK });
    run.fault("kill", 10_000..13_000, json!({"nodes": ["db-1"]})).check().assert_unproven();
}

#[test]
fn a_rate_limit_that_our_load_has_used_up_proves_no_outage() {
    let run = |error| {
        let limited =
            Stored::with_limit(json!({"kind": "max-outage", "ms": 2000})).with_plan("rate", 10.into());
        limited.load(|it| if it.time % 5000 < 2000 { OK } else { Answer::Error(error) }).check()
    };
    run("HTTP 429")
        .assert_unproven()
        .says("reason", "a rate limit, which this load may have used up")
        .says("reason", "lower --rate to 2");
    run("HTTP 503").assert_broken("long-outage");
}
