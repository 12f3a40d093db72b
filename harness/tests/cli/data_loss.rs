//! Faults that take data away from a node or move it: wipes, Redis servers without their Sentinels, resharding, and
//! membership changes of NATS.

use serde_json::{Value as Json, json};

use crate::fixtures::version_dir;
use crate::program::{TestDir, finish, is_installed, schedule, skip_missing, stormglass};

fn has_redis() -> bool {
    let is_installed = targets::target::is_installed("redis-server");
    if !is_installed {
        skip_missing("redis-server");
    }
    is_installed
}

fn installed(dir: &TestDir, class: &str) -> Vec<Json> {
    dir.history().into_iter().filter(|event| is_installed(event, class)).collect()
}

#[test]
fn wipe_of_all_simulated_nodes_loses_what_a_kill_keeps() {
    let dir = TestDir::new();
    let run =
        |faults: &str| {
            finish(dir.run(&format!(
                "raft-kv --backend simulated -n 3 -w set -r 50 -t 6s --seed 1 --faults {faults}"
            )))
        };
    run("kill@all").with_code(0);
    run("wipe@all").with_code(1);
    assert_eq!(installed(&dir, "wipe")[0]["value"]["nodes"], json!(["n1", "n2", "n3"]));
    run("all");
    assert!(!dir.json("schedule.json").to_string().contains("wipe"));
}

#[test]
fn live_wiped_replica_recovers_and_a_wiped_single_server_has_lost_its_data() {
    if !has_redis() {
        return;
    }
    let dir = TestDir::new();
    for (args, node, code) in [("-n 2 --opt topology=replicas", "n2", 0), ("-n 1", "n1", 1)] {
        let fault = json!({"class": "wipe", "aim": "one", "nodes": [node]});
        let steps = dir
            .file("wipe.json", &schedule(&[json!({"id": 0, "at_ms": 300, "for_ms": 200, "fault": fault})]));
        finish(dir.run(&format!("redis {args} -r 200 -t 1s --schedule {steps}"))).with_code(code);
        assert_eq!(installed(&dir, "wipe").len(), 1);
    }
}

#[test]
fn faults_that_the_target_lacks_are_refused() {
    for (args, error) in [
        ("redis -n 1 --faults kill:server", "omit the name"),
        ("redis -n 1 --faults old-primary-returns", "such as a Sentinel"),
        ("redis -n 3 --faults old-primary-returns@one", "takes only a duration"),
        ("redis -n 3 --faults drill:reshard", "unknown drill"),
        ("redis -n 3 --faults wipe:disk", "unknown node selector"),
    ] {
        let line = format!("run {args} --opt binary=true");
        let stderr = finish(stormglass(line.split_whitespace())).with_code(254).stderr;
        assert!(stderr.contains(error), "{args}: {stderr}");
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn sentinels_replace_a_server_while_its_own_sentinel_runs() {
    if !has_redis() {
        return;
    }
    for class in ["kill", "pause"] {
        let dir = TestDir::new();
        let fault = json!({"class": class, "process": "server", "aim": "primaries"});
        let step = json!({"id": 0, "at_ms": 100, "for_ms": 600_000, "fault": fault});
        let log = || std::fs::read_to_string(dir.latest().join("nodes/n1/server.log")).unwrap_or_default();
        dir.run_until("redis -n 3 -r 50", &[step], |_| {
            log().lines().any(|line| line.starts_with("[sentinel]") && line.contains("+switch-master"))
        });
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn resharding_moves_keys_and_loses_none() {
    if !has_redis() {
        return;
    }
    for workload in ["counter", "append"] {
        let dir = TestDir::new();
        let args = "redis -n 6 --opt topology=cluster --opt down-after=5s --faults drill:reshard --fault-interval 1s";
        finish(dir.run(&format!("{args} -t 5s -r 200 -w {workload}"))).with_code(0);
        assert!(installed(&dir, "drill").iter().any(|event| event["evidence"]["keys"].as_u64() > Some(0)));
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn nats_replaces_each_member_under_a_new_name() {
    let Some(version) = version_dir("nats-newest") else { return };
    let dir = TestDir::new();
    let step = |id: u64| {
        let fault = json!({"class": "membership", "change": "replace", "aim": "one", "nodes": [format!("n{}", id + 1)]});
        json!({"id": id, "at_ms": 500 + 1000 * id, "for_ms": 500, "fault": fault})
    };
    let args = format!("nats --fresh -r 50 --opt bin={}/bin", version.display());
    dir.run_until(&args, &[step(0), step(1), step(2)], |history| {
        history.iter().filter(|event| is_installed(event, "membership")).count() == 3
    });
    let log = std::fs::read_to_string(dir.latest().join("nodes/n3/server.log")).unwrap();
    assert!(log.contains("n3-1"), "{log}");
}
