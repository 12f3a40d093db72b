//! A run passes only if each operation, address and client program is seen to work after the faults.

use serde_json::json;

use super::{assert_says, run};
use crate::program::{Ended, TestDir, is_installed, schedule};
use crate::verdicts::dir_with_redis;

const TARGET: &str = r#"
workloads = ["set"]
options = { flaw = "none" }
role.db.target = "redis"

[role.api]
command = "python3"
args = ["-S", "{{ here }}/api.py", "{{ roles.db.address }}", "{{ node.client_ip }}", "{{ node.name }}", "{{ opt.flaw }}"]
port = 8000
count = 2

[client]
role = "api"
protocol = "http"
add = { path = "/{{ element }}", fail = [503] }
elements = { path = "/", value = "json" }
"#;
/// A timeout must not stand in for the flaw, even on a busy machine.
const LOAD: &str = "--schedule kill.json -t 4s -r 100 -c 2 --min-operations 150 --op-timeout 10s";
/// For the runs that must wait in vain.
const SHORT_LIMIT: &str = "--recovery-limit 3s";

/// Returns a directory whose schedule kills `node`, after enough requests to know the system.
fn project(node: &str) -> Option<TestDir> {
    let dir = dir_with_redis()?;
    let kill = json!({"class": "kill", "aim": "one", "nodes": [node]});
    dir.file("kill.json", &schedule(&[json!({"id": 0, "at_ms": 2500, "for_ms": 800, "fault": kill})]));
    dir.file("target.toml", TARGET);
    dir.file("api.py", include_str!("claims_api.py"));
    dir.file("client.py", include_str!("claims_client.py"));
    dir.file("stormglass.py", include_str!("../../../../targets/helpers/python/stormglass.py"));
    Some(dir)
}

fn api(flaw: &str, flags: &str) -> Option<(TestDir, Ended)> {
    let dir = project("db-1")?;
    let ended = run(&dir, &format!("target.toml --opt flaw={flaw} {LOAD} {flags}"));
    Some((dir, ended))
}

fn library(flaw: &str, flags: &str) -> Option<(TestDir, Ended)> {
    let dir = project("n1")?;
    let load = LOAD.replace(" --op-timeout 10s", "");
    let ended = run(
        &dir,
        &format!("redis -n 1 -w set --client 'env FLAW={flaw} python3 -S client.py' {load} {flags}"),
    );
    Some((dir, ended))
}

#[test]
fn live_an_api_node_that_refuses_changes_beside_its_peer_has_not_recovered() {
    let Some((dir, ended)) = api("one-node", SHORT_LIMIT) else { return };
    assert_says(&ended.with_code(3), "changes at api-2 keep failing");
    let claims = dir.json("results.json")["claims"].clone();
    assert!(
        claims.as_array().unwrap().iter().any(|it| it["claim"] == "recovered" && it["status"] == "broken")
    );
    assert_eq!(super::execute(&dir, "check runs/latest --json").with_code(3).json()["claims"], claims);
}

#[test]
fn live_a_broken_process_is_found_although_the_clients_have_left_it_for_its_peer() {
    for flaw in ["process", "process-reads", "process-changes"] {
        let Some((_dir, ended)) = api(flaw, SHORT_LIMIT) else { return };
        assert_says(&ended.with_code(3), "keep failing");
    }
}

#[test]
fn live_a_restart_of_the_service_does_not_hide_a_broken_process() {
    let Some(dir) = project("db-1") else { return };
    dir.file("target.toml", &TARGET.replace("count = 2", ""));
    let kill = |id: u64, node| {
        let fault = json!({"class": "kill", "aim": "one", "nodes": [node]});
        json!({"id": id, "at_ms": 2000 + 1000 * id, "for_ms": 500, "fault": fault, "awaits_recovery": id > 0})
    };
    dir.file("kill.json", &schedule(&[kill(0, "db-1"), kill(1, "api-1")]));
    let ended = run(&dir, &format!("target.toml --opt flaw=process {LOAD} {SHORT_LIMIT}"));
    assert_says(&ended.with_code(3), "keep failing");
    assert_eq!(dir.history().iter().filter(|event| is_installed(event, "kill")).count(), 1);
}

#[test]
fn live_a_client_keeps_its_connection_after_an_error_status() {
    let Some(dir) = project("db-1") else { return };
    dir.file("target.toml", &TARGET.replace("count = 2", ""));
    // A run with a single client opens no further connection.
    let load = LOAD.replace("-c 2", "-c 1");
    let _ = run(&dir, &format!("target.toml --opt flaw=old-friends {load} {SHORT_LIMIT}")).with_code(0);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_service_that_is_back_after_the_usual_limit_passes_unless_a_limit_is_stated() {
    let Some((_dir, ended)) = api("breaker", "") else { return };
    assert_says(&ended.with_code(0), "No violation found, but the system needed");
    let Some((_dir, ended)) = api("breaker", "--recovery-limit 5s") else { return };
    assert_says(&ended.with_code(3), "--recovery-limit 5s");
}

/// Runs a single API node. Without `--min-operations`, requests that hang do not lengthen the load.
fn single_api(flaw: &str, flags: &str) -> Option<(TestDir, Ended)> {
    let dir = project("db-1")?;
    dir.file("target.toml", &TARGET.replace("count = 2", ""));
    let load = format!("--schedule kill.json -r 100 -c 2 {SHORT_LIMIT}");
    let ended = run(&dir, &format!("target.toml --opt flaw={flaw} {load} {flags}"));
    Some((dir, ended))
}

#[test]
fn live_a_process_that_hangs_is_found_with_two_clients_and_also_by_check() {
    let Some((dir, ended)) = single_api("process-hangs", "-t 4s") else { return };
    assert_says(&ended.with_code(3), "keep failing");
    let _ = super::execute(&dir, "check runs/latest").with_code(3);
}

#[test]
fn live_a_service_that_limits_new_connections_passes_also_in_check() {
    let Some((dir, ended)) = single_api("connection-rate", "-t 4s --op-timeout 10s") else { return };
    assert_says(&ended.with_code(0), "the service limits new connections");
    let _ = super::execute(&dir, "check runs/latest").with_code(0);
}

#[test]
fn live_a_run_without_faults_does_not_provoke_a_limit_on_connections() {
    let Some(dir) = project("db-1") else { return };
    dir.file("target.toml", &TARGET.replace("count = 2", ""));
    let load = "--faults none -t 2s -r 100 -c 2 --min-operations 150 --op-timeout 10s";
    let _ = run(&dir, &format!("target.toml --opt flaw=connection-rate {load} {SHORT_LIMIT}")).with_code(0);
}

#[test]
fn live_a_server_that_accepts_no_connection_even_with_more_time_has_not_recovered() {
    let Some((_dir, ended)) = single_api("deaf", "-t 7s") else { return };
    assert_says(&ended.with_code(3), "did not recover");
}

#[test]
fn live_connections_that_are_all_dropped_come_with_a_doubt_about_a_limit() {
    let Some((_dir, ended)) = single_api("lockout", "-t 4s --op-timeout 10s") else { return };
    assert_says(&ended.with_code(3), "has not tested whether that alone kept them over a limit");
}

#[test]
fn live_a_standby_that_declines_reads_too_is_not_accused_and_passes_with_the_remedy() {
    let Some((dir, ended)) = api("closed-standby", SHORT_LIMIT) else { return };
    let ended = ended.with_code(2);
    assert_says(&ended, "api-1 declined every request");
    assert_says(&ended, "anywhere = true");

    let target = TARGET.replace("fail = [503]", "elsewhere = [503]");
    let target = target.replace("value = \"json\"", "value = \"json\", elsewhere = [503]");
    dir.file("target.toml", &format!("{target}anywhere = true"));
    let _ = run(&dir, &format!("target.toml --opt flaw=closed-standby {LOAD}")).with_code(0);
}

#[test]
fn live_a_pool_that_stays_half_broken_has_not_recovered() {
    let Some((_dir, ended)) = api("pool", SHORT_LIMIT) else { return };
    assert_says(&ended.with_code(3), "before the faults");
}

#[test]
fn live_rare_reads_that_mostly_fail_are_asked_for_and_have_their_own_fingerprint() {
    let Some((dir, ended)) = api("reads", SHORT_LIMIT) else { return };
    assert_says(&ended.with_code(3), "keep failing");
    let fingerprint = &dir.json("results.json")["failures"][0]["fingerprint"];
    assert!(fingerprint.as_str().unwrap().starts_with("not-recovered: reads fail with"), "{fingerprint}");
}

#[test]
fn live_a_list_that_no_read_returns_after_a_fault_is_broken_if_a_fresh_system_returns_it() {
    let Some((_dir, ended)) = api("all-reads", SHORT_LIMIT) else { return };
    assert_says(&ended.with_code(3), "The list is not too long");
}

#[test]
fn live_a_list_that_a_fresh_system_does_not_return_either_is_no_accusation_also_in_check() {
    let Some((dir, ended)) = api("long-list", SHORT_LIMIT) else { return };
    assert_says(&ended.with_code(2), "on a fresh system without faults");
    let _ = super::execute(&dir, "check runs/latest").with_code(2);
}

#[test]
fn live_a_crash_under_the_servers_own_supervisor_is_a_crash() {
    let Some(dir) = project("db-1") else { return };
    let ended =
        run(&dir, "target.toml --opt flaw=child --faults none -t 500ms -r 100 -c 2 --min-operations 40");
    assert_says(&ended.with_code(2), "was sent SIGSEGV");
    let failures = &dir.json("results.json")["failures"];
    assert_eq!(failures.as_array().unwrap().len(), 1, "{failures}");
    assert_eq!(failures[0]["fingerprint"], "server-crash: a child process got SIGSEGV");
}

#[test]
fn live_an_old_session_does_not_cover_for_a_broken_login_but_a_new_one_may_be_throttled() {
    for (flaw, limit, code, text) in [
        ("login", SHORT_LIMIT, 3, "fails: at api-2"),
        ("lost-users", SHORT_LIMIT, 3, "fails: at api-2"),
        ("none", "", 0, "api-2 refused a new login"),
    ] {
        let Some(dir) = project("db-1") else { return };
        dir.file("target.toml", &format!("{TARGET}login = {{ post = '/login' }}"));
        let ended = run(
            &dir,
            &format!("target.toml --opt flaw={flaw} --schedule kill.json -t 4s -r 30 -c 2 {limit}"),
        );
        assert_says(&ended.with_code(code), text);
    }
}

#[test]
fn live_a_second_login_that_never_works_proves_nothing() {
    let Some(dir) = project("db-1") else { return };
    dir.file("target.toml", &format!("{}login = {{ post = '/login' }}", TARGET.replace("count = 2", "")));
    let ended = run(&dir, "target.toml --opt flaw=one-time-code --schedule kill.json -t 4s -r 30 -c 2");
    assert_says(&ended.with_code(0), "a second login fails without any fault");
}

#[test]
fn live_a_credential_that_may_have_expired_is_no_accusation() {
    let Some(dir) = project("db-1") else { return };
    dir.file("target.toml", &format!("{}login = {{ post = '/login' }}", TARGET.replace("count = 2", "")));
    let flags = format!("--opt flaw=expiring-code --schedule kill.json -t 4s -r 30 -c 2 {SHORT_LIMIT}");
    let ended = run(&dir, &format!("target.toml {flags}"));
    assert_says(&ended.with_code(2), "the credential may have expired");
}

#[test]
fn live_steady_errors_and_a_standby_that_takes_over_pass() {
    for flaw in ["steady-errors", "standby"] {
        let Some((_dir, ended)) = api(flaw, "") else { return };
        let _ = ended.with_code(0);
    }
}

#[test]
fn live_a_pass_on_new_connections_says_that_it_has_not_tested_idle_processes() {
    let Some((_dir, ended)) = single_api("none", "-t 4s --op-timeout 10s") else { return };
    assert_says(&ended.with_code(0), "idle processes were not tested");
}

#[test]
fn live_a_client_logs_in_again_when_its_session_has_ended() {
    for (status, setting) in [(403, ""), (302, ""), (400, "logged_out = \"'log in' in text\"")] {
        let Some(dir) = project("api-1") else { return };
        let target = TARGET.replace("count = 2", "");
        dir.file("target.toml", &format!("{target}login = {{ post = '/login' }}\n{setting}"));
        let flags = format!("target.toml --opt flaw=ends-{status} --schedule kill.json -t 4s -r 30 -c 2");
        let _ = run(&dir, &format!("{flags} --min-operations 60")).with_code(0);
    }
}

#[test]
fn live_a_client_program_may_exit_on_a_lost_connection_but_must_not_crash() {
    let Some((dir, ended)) = library("crashes", "") else { return };
    assert_says(&ended.with_code(2), "the client program crashed");
    let fingerprint = &dir.json("results.json")["failures"][0]["fingerprint"];
    assert!(fingerprint.as_str().unwrap().contains("TypeError"), "{fingerprint}");
    let Some((_dir, ended)) = library("exits", "") else { return };
    assert_says(&ended.with_code(0), "on a connection error");
}

#[test]
fn live_a_client_program_that_keeps_crashing_is_named_in_place_of_the_server() {
    let Some((_dir, ended)) = library("crashes-for-ever", SHORT_LIMIT) else { return };
    let ended = ended.with_code(3);
    assert_says(&ended, "The client program did not recover: it keeps crashing");
    assert_says(&ended, "Correct the library or the client");
}

#[test]
fn live_the_steady_client_has_library_objects_of_its_own() {
    let Some((dir, ended)) = library("none", "--max-outage 1m") else { return };
    let _ = ended.with_code(0);
    let is_steady = |event: &&serde_json::Value| event["process"].as_u64() >= Some(1_000_000_000);
    assert!(dir.history().iter().filter(is_steady).any(|event| event["type"] == "ok"));
}

#[test]
fn live_a_call_that_never_returns_fails_the_run() {
    let Some((dir, ended)) = library("forgets", SHORT_LIMIT) else { return };
    assert_says(&ended.with_code(3), "1 call of the client library never returned");
    assert_eq!(dir.json("results.json")["failures"][0]["fingerprint"], "not-recovered: a call never returns");
}

#[test]
fn live_an_assertion_is_excused_only_if_it_stops_failing() {
    let Some((_dir, ended)) = library("asserts-for-ever", SHORT_LIMIT) else { return };
    assert_says(&ended.with_code(1), "the order was free");
    let Some((_dir, ended)) = library("asserts-in-fault", "") else { return };
    assert_says(&ended.with_code(0), "does not count");
}

#[test]
fn live_errors_that_end_at_a_lower_rate_are_no_accusation() {
    let Some(dir) = project("db-1") else { return };
    dir.file("target.toml", &TARGET.replace("count = 2", ""));
    let ended = run(
        &dir,
        &format!("target.toml --opt flaw=rate-limit {LOAD} {SHORT_LIMIT}").replace("-r 100", "-r 30"),
    );
    assert_says(&ended.with_code(2), "That is a rate limit, or");
}

#[test]
fn live_a_quota_or_a_collection_that_the_load_has_used_up_is_no_failure_to_recover() {
    for (habit, reason) in [("quota", "a rate limit still refused"), ("full", "the data is too large")] {
        let Some(dir) = project("db-1") else { return };
        let flags = format!("--opt flaw={habit} -f none -t 2s -r 100 -c 2 --op-timeout 10s {SHORT_LIMIT}");
        let load = "--min-operations 150 --max-outage 1s";
        assert_says(&run(&dir, &format!("target.toml {flags} {load}")).with_code(2), reason);
    }
}

#[test]
fn live_requests_that_hang_while_new_ones_are_served_are_no_long_outage() {
    let Some(dir) = project("db-1") else { return };
    dir.file("target.toml", &TARGET.replace("count = 2", ""));
    let load = "--faults none -t 2s -r 100 -c 2 --min-operations 200 --op-timeout 30s --max-outage 8s";
    let _ = run(&dir, &format!("target.toml --opt flaw=silent-connections {load}")).with_code(0);
}

#[test]
fn live_a_worker_that_has_died_of_a_segfault_has_crashed_although_its_supervisor_names_no_signal() {
    for (flaw, code) in [("worker", 2), ("recycles", 0), ("converter", 0)] {
        let Some(dir) = project("db-1") else { return };
        let load = "--faults none -t 500ms -r 100 -c 2 --min-operations 40 --op-timeout 30s";
        let _ = run(&dir, &format!("target.toml --opt flaw={flaw} {load}")).with_code(code);
    }
}
