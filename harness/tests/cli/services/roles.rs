//! How roles start and restart, and how faults select them.

use serde_json::json;

use super::{assert_says, execute, installed, run};
use crate::program::TestDir;
use crate::verdicts::dir_with_redis;

/// Writes a service of a Redis and these further roles, which begin on line 4.
fn service(dir: &TestDir, roles: &str) {
    dir.file("service.toml", &format!("client.role = 'db'\n[role]\ndb.target = 'redis'\n{roles}\n"));
}

fn shell(script: &str, more: &str) -> String {
    format!("{{ command = 'sh', args = ['-c', '{script}']{more} }}")
}

#[test]
fn live_part_that_does_not_start_is_an_error_with_its_role_line_and_log() {
    let Some(dir) = dir_with_redis() else { return };
    for (more, role) in
        [(", port = 80", "api"), (", restart = 'always'", "worker"), (", once = true", "migrate")]
    {
        service(&dir, &format!("{role} = {}", shell("echo no such table; exit 3", more)));
        let ended = run(&dir, "service.toml --faults none -t 1s").with_code(255);
        for part in [role, "service.toml:4", "no such table"] {
            assert_says(&ended, part);
        }
    }
}

#[test]
fn unknown_role_and_cycle_are_refused() {
    let Some(dir) = dir_with_redis() else { return };
    let sleeper = |after: &str| shell("sleep 600", &format!(", after = ['{after}']"));
    service(&dir, &format!("a = {}\nb = {}", sleeper("b"), sleeper("a")));
    assert_says(&run(&dir, "service.toml").with_code(254), "a after b after a");
    service(&dir, &format!("a = {}", sleeper("bd")));
    assert_says(&run(&dir, "service.toml").with_code(254), "`bd`");
    service(&dir, &format!("a = {}", sleeper("db")));
    assert_says(&run(&dir, "service.toml --faults kill@worker").with_code(254), "worker");
}

#[test]
fn live_faults_hit_the_named_role_and_spare_another() {
    let Some(dir) = dir_with_redis() else { return };
    service(&dir, &format!("worker = {}", shell("exec sleep 600", ", count = 2")));
    let line =
        "service.toml -w set --faults kill@worker-2,pause --spare db --fault-interval 500ms -t 2s -r 50";
    run(&dir, line).with_code(0);
    assert!(installed(&dir, "kill").iter().all(|kill| kill["value"]["nodes"] == json!(["worker-2"])));
    assert!(installed(&dir, "pause").iter().all(|pause| !pause["value"]["nodes"].to_string().contains("db")));
}

#[test]
fn live_part_that_keeps_failing_after_a_crash_has_not_recovered() {
    let Some(dir) = dir_with_redis() else { return };
    let script = "mkdir {{ node.data }}/lock || { echo Error: stale lock; exit 1; }; exec sleep 600";
    service(&dir, &format!("worker = {}", shell(script, ", restart = 'always'")));
    let line =
        "service.toml -w set --faults crash@worker --fault-interval 1s -t 2s -r 20 --recovery-limit 5s";
    let ended = run(&dir, line).with_code(3);
    assert_says(&ended, "worker-1 does not stay up");
    assert_says(&ended, "Error: stale lock");
}

#[test]
fn fault_can_name_a_node_of_any_target() {
    let dir = TestDir::new();
    run(&dir, "raft-kv --backend simulated -n 3 -r 50 -t 6s --faults kill@n3").with_code(0);
    assert!(installed(&dir, "kill").iter().all(|kill| kill["value"]["nodes"] == json!(["n3"])));
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn rabbitmq_starts_with_the_node_names_of_a_role() {
    let dir = TestDir::new();
    dir.file("service.toml", "workloads = ['queue']\nclient.role = 'mq'\nrole.mq.target = 'rabbitmq'");
    execute(&dir, "run service.toml --faults none -t 1s").without_violation();
}
