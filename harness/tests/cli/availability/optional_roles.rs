//! `--serves-without` on stored runs.

use std::ops::Range;

use serde_json::json;

use super::stored::{Answer, FAIL, OK, Stored, Turn, during};

const ANOMALY: &str = "needs-optional-role";
const FAULT: Range<u64> = 20_000..25_000;

fn shop() -> Stored {
    Stored::with_limit(json!({"kind": "serves-without", "roles": ["cache"]}))
}

fn down_in_fault() -> Stored {
    shop().load(during(FAULT, FAIL))
}

#[test]
fn a_service_that_stops_without_its_cache_fails() {
    down_in_fault()
        .kill("cache-1", FAULT)
        .check()
        .assert_broken(ANOMALY)
        .says("reason", "work without cache");
    let cut = json!({"grudge": {"api-1": ["cache-1"], "api-2": ["cache-1"]}});
    down_in_fault().fault("partition", FAULT, cut).check().assert_broken(ANOMALY);
    let only_reads = |it: &Turn| if it.is_read { during(FAULT, FAIL)(it) } else { OK };
    shop().load(only_reads).kill("cache-1", FAULT).check().assert_broken(ANOMALY);
    shop()
        .load(during(21_500..25_000, Answer::Fail(1500)))
        .kill("cache-1", FAULT)
        .check()
        .assert_broken(ANOMALY);
}

#[test]
fn a_circuit_breaker_may_take_its_time_and_a_reconnection_may_fail_requests() {
    for failing in [20_000..21_000, 20_000..24_000, 24_000..28_000] {
        shop().load(during(failing, FAIL)).kill("cache-1", FAULT).check().assert_kept();
    }
}

#[test]
fn a_fault_that_ends_before_a_slow_circuit_breaker_opens_proves_nothing() {
    let short = 10_000..12_500;
    let failing = |it: &Turn| if matches!(it.time, 10_000..12_500 | 20_000..24_000) { FAIL } else { OK };
    let run = || shop().load(failing).kill("cache-1", 20_000..26_000);
    run().kill("cache-1", short.clone()).check().assert_kept();
    let pause = json!({"nodes": ["cache-1"]});
    run()
        .fault("pause", short, pause)
        .check()
        .assert_unproven()
        .says("reason", "--faults pause=10s@cache.all");
    // A service that has survived another kind of fault at once has no such excuse.
    let at_once = shop().load(during(10_000..12_500, FAIL)).fault(
        "pause",
        20_000..26_000,
        json!({"nodes": ["cache-1"]}),
    );
    at_once.kill("cache-1", 10_000..12_500).check().assert_broken(ANOMALY);
}

#[test]
fn a_circuit_breaker_that_closes_again_breaks_the_promise() {
    let failing = |it: &Turn| if matches!(it.time, 20_000..26_000 | 28_500..31_000) { FAIL } else { OK };
    shop().load(failing).kill("cache-1", 20_000..32_000).check().assert_broken(ANOMALY);
}

#[test]
fn another_fault_or_the_recovery_from_it_explains_the_failures() {
    down_in_fault().kill("cache-1", FAULT).kill("db-1", FAULT).check().assert_unproven();
    down_in_fault().fault("kill", FAULT, json!({"nodes": ["cache-1", "db-1"]})).check().assert_untested();
    let cut = json!({"grudge": {"api-1": ["cache-1", "db-1"]}});
    down_in_fault().fault("partition", FAULT, cut).check().assert_untested();
    let recovering = shop().load(during(12_000..25_000, FAIL)).kill("db-1", 12_000..15_000);
    recovering.kill("cache-1", FAULT).check().assert_unproven();
    shop().load(during(15_000..25_000, FAIL)).kill("cache-1", FAULT).check().assert_unproven();
}

#[test]
fn failures_just_after_another_fault_give_no_verdict_unless_a_like_fault_was_survived() {
    let run = || down_in_fault().kill("api-1", 19_000..19_500).kill("cache-1", FAULT);
    run().check().assert_unproven().says("reason", "`--faults kill@cache.all` alone");
    run().kill("cache-1", 40_000..45_000).check().assert_kept();
    run().fault("pause", 40_000..45_000, json!({"nodes": ["cache-1"]})).check().assert_unproven();
    shop().load(|_| OK).kill("api-1", 19_000..19_500).kill("cache-1", FAULT).check().assert_kept();
}

#[test]
fn a_few_reads_that_all_failed_give_no_verdict() {
    let few_reads = |it: &Turn| match it.time {
        24_000..24_700 if it.is_read => FAIL,
        20_000..25_000 if it.is_read => Answer::Idle,
        _ => OK,
    };
    let run = |fault| shop().load(few_reads).kill("cache-1", fault).check();
    run(FAULT).assert_unproven().says("reason", "raise --rate");
    run(23_500..24_400).assert_untested();
}

#[test]
fn failures_throughout_a_slow_injection_and_healing_give_no_verdict() {
    let run =
        |failing| shop().load(during(failing, FAIL)).slow_kill("cache-1", 20_000..21_000, 21_700..23_500);
    for failing in [20_200..23_400, 20_200..21_800, 20_900..23_400] {
        run(failing).check().assert_unproven().says("reason", "--fault-interval");
    }
    run(20_200..23_400).kill("cache-1", 40_000..45_000).check().assert_kept();
    // A circuit breaker opens, or the service reconnects.
    run(20_000..21_200).check().assert_kept();
    run(20_900..21_800).check().assert_untested();
    run(21_600..23_400).check().assert_kept();
}

/// Submits a job every 200 ms. `attempt` gives the time of its only attempt from that of the submission.
fn jobs(optional: &str, attempt: impl Fn(u64) -> Range<u64>) -> Stored {
    let roles = json!([
        {"name": "api", "nodes": ["api-1"], "is_own": true},
        {"name": "worker", "nodes": ["worker-1"], "is_own": true},
        {"name": "cache", "nodes": ["cache-1"]},
    ]);
    let run = Stored::with_limit(json!({"kind": "serves-without", "roles": [optional]}));
    let run = run.with_plan("roles", roles).with_plan("workload", "jobs".into());
    (200..40_000).step_by(200).fold(run, |run, at| run.job(at, attempt(at)))
}

#[test]
fn workers_that_finish_no_job_break_the_promise_unless_they_are_the_optional_role() {
    let late = |at| if FAULT.contains(&at) { 25_010..25_030 } else { at + 10..at + 30 };
    jobs("cache", late)
        .kill("cache-1", FAULT)
        .check()
        .says("checkers", "no job succeeded")
        .has_status("broken");
    jobs("worker", late).kill("worker-1", FAULT).check().has_status("kept");
    jobs("cache", |at| at + 10..at + 30).kill("cache-1", FAULT).check().has_status("kept");
}

#[test]
fn long_jobs_and_a_backlog_are_no_failure() {
    let batches = |at: u64| at.next_multiple_of(4000)..at.next_multiple_of(4000) + 3900;
    jobs("cache", batches).kill("cache-1", 20_100..23_800).check().has_status("untested");
    jobs("cache", |at| 2 * at..2 * at + 390).kill("cache-1", FAULT).check().has_status("kept");
}

#[test]
fn a_needed_role_is_the_headline_before_the_outage() {
    let limits = json!([{"kind": "max-outage", "ms": 1000}, {"kind": "serves-without", "roles": ["cache"]}]);
    let run = down_in_fault().with_plan("limits", limits).kill("cache-1", FAULT);
    run.check().assert_broken(ANOMALY).says("explanation", "of api-1");
}

#[test]
fn a_fault_that_is_over_or_comes_later_explains_nothing() {
    for other in [12_000..15_000, 24_000..26_000] {
        down_in_fault().kill("db-1", other).kill("cache-1", FAULT).check().assert_broken(ANOMALY);
    }
}

#[test]
fn a_promise_that_no_fault_tested_gives_a_warning() {
    shop().load(|_| OK).kill("db-1", FAULT).check().assert_untested().says("warnings", "kill@cache");
    let short = 20_000..20_800;
    shop()
        .load(during(short.clone(), FAIL))
        .kill("cache-1", short)
        .check()
        .assert_untested()
        .says("warnings", "raise --fault-interval");
    shop().load(during(FAULT, Answer::Idle)).kill("cache-1", FAULT).check().assert_untested();
}

#[test]
fn a_stalled_harness_gives_no_verdict() {
    down_in_fault().kill("cache-1", FAULT).stall(20_500..24_500).check().assert_stalled();
}

#[test]
fn requests_that_wait_until_the_healing_are_not_served() {
    let blocked = |it: &Turn| during(FAULT, Answer::Ok(25_010_u64.saturating_sub(it.time)))(it);
    shop().load(blocked).kill("cache-1", FAULT).check().assert_broken(ANOMALY);
    shop().load(during(FAULT, Answer::Ok(1200))).kill("cache-1", FAULT).check().assert_kept();
}

#[test]
fn an_exit_of_the_service_itself_explains_nothing() {
    let roles = json!([
        {"name": "api", "nodes": ["api-1", "api-2"], "is_own": true},
        {"name": "worker", "nodes": ["worker-1"], "is_own": true},
        {"name": "db", "nodes": ["db-1"]},
        {"name": "cache", "nodes": ["cache-1"]},
    ]);
    let down = || down_in_fault().with_plan("roles", roles.clone()).kill("cache-1", FAULT);
    down().exit("api-1", 20_100, 1).check().has_status("broken");
    down().exit("worker-1", 19_800, 0).check().has_status("broken");
    down().exit("db-1", 20_100, 0).check().has_status("unproven");
}

#[test]
fn one_change_does_not_cover_for_another() {
    let run = |answer: fn(&Turn) -> Answer| shop().with_two_changes().load(answer).kill("cache-1", FAULT);
    let no_writes =
        |it: &Turn| if !it.is_read && it.client.is_multiple_of(2) { during(FAULT, FAIL)(it) } else { OK };
    run(no_writes).check().assert_broken(ANOMALY).says("reason", "no `write` succeeded");
    let rare_writes = |it: &Turn| match it.time {
        20_000..24_000 => FAIL,
        24_000..25_000 if !it.is_read && it.client.is_multiple_of(2) => Answer::Idle,
        _ => OK,
    };
    run(rare_writes).check().assert_unproven();
}

#[test]
fn a_partition_tests_the_promise_only_if_it_cuts_every_serving_node() {
    let cut = |users| shop().load(|_| OK).fault("partition", FAULT, json!({"grudge": {"cache-1": users}}));
    cut(json!(["api-1"])).check().assert_untested();
    cut(json!(["api-1", "api-2"])).check().assert_kept();
}

#[test]
fn a_promise_that_the_user_has_asked_for_must_be_tested() {
    let run = Stored::with_limit(json!({"kind": "serves-without", "roles": ["cache"]}));
    let checked = run.with_plan("claims_optional_roles", true.into()).load(|_| OK).check();
    assert_eq!((&checked.0["exit_code"], &checked.0["gaps"]), (&json!(2), &json!(["fault-without-effect"])));
}

#[test]
fn a_share_of_the_requests_must_not_need_the_cache() {
    let run = |span: Range<u64>, period: u64| {
        let answer =
            move |it: &Turn| if it.time % period < 200 { during(span.clone(), FAIL)(it) } else { OK };
        shop().load(answer).kill("cache-1", FAULT).check()
    };
    run(FAULT, 500).assert_broken(ANOMALY).says("claims", "partly down");
    run(500..60_000, 500).assert_kept();
    run(20_000..23_000, 500).assert_kept();
    // A circuit breaker lets a request through now and then.
    run(FAULT, 2_000).assert_kept();
    let opening = |it: &Turn| {
        if it.time < 22_000 || it.time.is_multiple_of(300) { during(FAULT, FAIL)(it) } else { OK }
    };
    shop().load(opening).kill("cache-1", FAULT).check().assert_kept();
}
