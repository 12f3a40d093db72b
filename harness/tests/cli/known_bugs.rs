//! The workloads and checks that public bug reports need.

use serde_json::{Value as Json, json};

use crate::fixtures::{binary, version_dir};
use crate::program::{Ended, LIMIT, Running, TestDir, finish, is_ok, stormglass};

const SIMULATED: &str = "reference --backend simulated -f none -n 3 -c 6 -r 100 --seed 1 --json";

fn anomaly(ended: &Ended) -> Json {
    ended.json()["headline"]["anomaly"].clone()
}

#[test]
fn a_holder_renews_for_many_leases_and_a_second_grant_is_found() {
    let dir = TestDir::new();
    let run = |behavior: &str| {
        finish(dir.run(&format!("{SIMULATED} -t 20s -w lock --opt keep-one-in=2 --opt behavior={behavior}")))
    };
    run("correct").with_code(0);
    let history = dir.history();
    let steps: Vec<&Json> = history.iter().filter(|event| is_ok(event)).map(|event| &event["f"]).collect();
    let longest = steps.split(|f| *f != "renew").map(<[_]>::len).max();
    assert!(longest > Some(20), "{longest:?}");
    assert_eq!(anomaly(&run("grants-twice").with_code(1)), "two-holders");
}

#[test]
fn watchers_that_jump_over_deleted_keys_blame_only_broken_stores() {
    let options = "-t 3s -w watch --opt watched-keys=3 --opt deletes=true --opt jumps=true";
    for (behavior, code) in [
        ("correct", 0),
        ("repeats-and-deletes", 0),
        ("late-requests", 0),
        ("lagging-replica", 0),
        ("loses-writes", 1),
        ("applies-twice", 1),
        ("reorders-log", 1),
    ] {
        let dir = TestDir::new();
        finish(dir.run(&format!("{SIMULATED} {options} --opt behavior={behavior}"))).with_code(code);
    }
}

#[test]
fn a_client_program_keeps_the_plain_watch() {
    let dir = TestDir::new();
    let refused = finish(dir.run("reference -w watch --opt deletes=true --client true")).with_code(254);
    assert!(refused.stderr.contains("deletes needs a built-in client"), "{}", refused.stderr);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn only_the_old_etcd_drops_a_delete_at_a_compaction() {
    let run = |version: &str, time: &str| {
        let (dir, binary) = (TestDir::new(), binary(version, "etcd")?);
        let flags = "-n 1 -c 3 -w watch -f none --opt compaction=200ms -r 200 --json";
        Some(
            Running::start(dir.run(&format!("etcd {flags} -t {time} --opt binary={binary}")))
                .end_within(2 * LIMIT),
        )
    };
    if let Some(old) = run("etcd-3.4", "20s") {
        assert_eq!(anomaly(&old.with_code(1)), "gap-after-resume");
    }
    if let Some(new) = run("etcd-newest", "10s") {
        new.with_code(0);
    }
}

#[test]
fn the_final_reads_decide_about_a_single_counter_that_lags() {
    let dir = TestDir::new();
    let check = |last: i64| {
        let operations = [("add", 2), ("read", 0), ("add", 3), ("read", last)].map(|(f, n)| {
            let event = |kind: &str, value: Json| json!({"process": 0, "type": kind, "f": f, "value": value});
            format!(
                "{}\n{}\n",
                event("invoke", if f == "add" { n.into() } else { Json::Null }),
                event("ok", n.into())
            )
        });
        let file = dir.file("counter.json", &operations.concat());
        finish(stormglass(["check", &file, "-w", "counter", "--opt", "settle=3", "--json"]))
    };
    check(5).with_code(0);
    assert_eq!(anomaly(&check(3).with_code(1)), "below-lower-bound");
}

/// Runs three nodes without faults, and returns the directory of the valid run.
fn valid_run(target: &str, version: &str, flags: &str) -> Option<TestDir> {
    let (dir, bin) = (TestDir::new(), version_dir(version)?.join("bin"));
    let run =
        format!("{target} --opt bin={} -n 3 -f none -t 3s -r 100 --op-timeout 10s {flags}", bin.display());
    Running::start(dir.run(&run)).end_within(4 * LIMIT).with_code(0);
    Some(dir)
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn every_nats_replica_is_read_after_a_run() {
    for version in ["nats-2.9", "nats-2.10", "nats-newest"] {
        let Some(dir) = valid_run("nats", version, "-w set") else { continue };
        let history = dir.history();
        let replicas = &history.iter().find(|event| event["f"] == "replicas").expect("digests")["value"];
        let added = history.iter().filter(|event| is_ok(event) && event["f"] == "add").count();
        for node in ["n1", "n2", "n3"] {
            let digest = replicas[node]["digest"].as_str().unwrap_or_default();
            assert!(digest.starts_with(&format!("{added} messages")), "{version}: {replicas}");
        }
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_final_read_reaches_each_replica_although_other_reads_go_to_the_primary() {
    for (target, version) in
        [("consul", "consul-1.7"), ("mongodb", "mongodb-8"), ("postgres-failover", "postgresql-18")]
    {
        // The verdict is `unknown` unless every node answers.
        valid_run(target, version, "-w convergence --opt settle=0");
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_consul_lock_needs_its_fencing_token() {
    let flags = "-w lock --opt stall-one-in=3 --opt crash-one-in=0";
    let Some(dir) = valid_run("consul", "consul-1.7", &format!("{flags} --min-operations 60")) else {
        return;
    };
    let bin = version_dir("consul-1.7").unwrap().join("bin");
    let unfenced = format!(
        "consul --opt bin={} -n 1 -c 6 -f none -t 2m {flags} --opt fencing=false --json",
        bin.display()
    );
    let ended = Running::start(dir.run(&unfenced)).end_within(6 * LIMIT).with_code(1);
    assert_eq!(anomaly(&ended), "stale-token-accepted");
}
