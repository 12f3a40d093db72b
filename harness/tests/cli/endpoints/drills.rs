//! Failovers, maintenance and rolling restarts.

use serde_json::{Value as Json, json};

use crate::fixtures::{Redis, SYSTEM, binary, eventually};
use crate::program::{Ended, TestDir, finish, is_installed, schedule};

/// Runs one drill against the system of `endpoint`, and returns its event.
fn drill(endpoint: &Redis, name: &str, more: &str) -> (Ended, Json) {
    let dir = TestDir::new();
    let step = json!({"id": 0, "at_ms": 100, "for_ms": 300, "fault": {"class": "drill", "name": name}});
    let steps = dir.file("steps.json", &schedule(&[step]));
    let run = format!("redis --endpoint {} -w set --rate 200 -t 500ms --json {more}", endpoint.address());
    let ended = finish(dir.run(&format!("{run} --schedule {steps}")));
    let event = dir.history().into_iter().find(|event| event["f"] == "drill");
    let event = event.unwrap_or_else(|| panic!("no drill: {}", ended.stderr));
    (ended, event)
}

fn primaries(servers: &[Redis]) -> Vec<usize> {
    (0..servers.len()).filter(|at| servers[*at].request("role").starts_with("master")).collect()
}

#[test]
fn live_failover_respects_priorities_and_leaves_no_chained_replica() {
    let Some(servers) = Redis::replicated(SYSTEM, 2, &[]) else { return };
    servers[1].request("config set replica-priority 0");
    let (ended, event) = drill(&servers[0], "failover", "");
    let notes = ended.without_violation().json()["explanation"]["notes"].to_string();
    for (at, change) in [(0, "from primary to replica"), (2, "from replica to primary")] {
        assert!(
            notes.contains(&format!("The role of {} changed {change}.", servers[at].address())),
            "{notes}"
        );
    }
    assert!(is_installed(&event, "drill"), "{event}");
    assert_eq!(primaries(&servers), [2]);
    eventually("two direct replicas", || servers[2].request("info").contains("connected_slaves:2"));
}

#[test]
fn live_refused_failover_is_skipped() {
    for (version, has_sentinel, reason) in
        [("redis-6.0", false, "6.2 or later"), (SYSTEM, true, "sentinel-failover")]
    {
        let Some(servers) = Redis::replicated(version, 1, &[]) else { continue };
        let _sentinel = has_sentinel.then(|| servers[0].sentinel(version, "main", &[]));
        let (ended, event) = drill(&servers[0], "failover", "");
        ended.with_code(2);
        assert!(event["outcome"] == "skipped" && event.to_string().contains(reason), "{event}");
        assert_eq!(primaries(&servers), [0]);
    }
}

fn check_cluster_drill(version: &str, name: &str) {
    let Some(servers) = Redis::cluster(version, 3, 1, &["--repl-ping-replica-period", "1"]) else { return };
    let replica = servers[3].request("cluster myid");
    eventually("an announced replica", || servers[1].request("cluster slots").contains(&replica));
    // The hash tags select the third shard, which has no replica, and then the first.
    let (_, event) = drill(&servers[1], name, "--opt prefix={a}");
    assert_eq!((&event["outcome"], primaries(&servers)), (&json!("skipped"), vec![0, 1, 2]), "{event}");
    let (ended, event) = drill(&servers[1], name, "--opt prefix={b}");
    assert!(is_installed(&event, "drill"), "{version}: {event}");
    assert_eq!(primaries(&servers), [1, 2, 3]);
    if name == "cluster-failover" {
        ended.without_violation();
    }
}

#[test]
fn live_cluster_failover_promotes_the_replica() {
    check_cluster_drill(SYSTEM, "cluster-failover");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn cluster_drills_work_in_old_and_new_versions() {
    for version in ["redis-6.0", "redis-8", "valkey-9"] {
        for name in ["cluster-failover", "cluster-failover-force", "cluster-failover-takeover"] {
            check_cluster_drill(version, name);
        }
    }
}

/// <https://github.com/redis/redis/issues/6062>
#[test]
#[ignore = "slow: run by ci/nightly"]
fn sentinel_failover_loses_writes() {
    let Some(servers) = Redis::replicated(SYSTEM, 1, &[]) else { return };
    let sentinel = servers[0].sentinel(SYSTEM, "main", &[]).unwrap();
    let (ended, event) = drill(&sentinel, "sentinel-failover", "--opt sentinel=main");
    assert!(is_installed(&event, "drill"), "{event}");
    assert!(ended.with_code(1).stdout.contains("missing from the final read"));
    assert_eq!(primaries(&servers), [1]);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn failover_that_hangs_is_aborted_and_not_installed() {
    let Some(servers) = Redis::replicated(SYSTEM, 1, &[]) else { return };
    // The primary cannot log in to its successor.
    servers[0].request("config set masteruser nobody");
    servers[0].request("config set masterauth wrong");
    let (ended, event) = drill(&servers[0], "failover", "");
    ended.with_code(2);
    assert_eq!(event["outcome"], "indeterminate", "{event}");
    assert_eq!(servers[0].request("set key value"), "OK");
}

/// Upgrades a cluster and returns the evidence for each node, in the order of the restarts.
fn upgrade(run: &str, old: &str, new: &str, versions: [&str; 2]) -> Vec<Json> {
    let dir = TestDir::new();
    finish(dir.run(&format!("{run} -w set --rate 100 -t 1s --opt binary={old},{new}"))).without_violation();
    let event = dir.history().into_iter().find(|event| event["f"] == "rolling").unwrap();
    assert!(is_installed(&event, "rolling"), "{event}");
    let nodes = event["evidence"]["nodes"].as_array().unwrap();
    for node in nodes {
        for (when, version) in ["before", "after"].into_iter().zip(versions) {
            assert!(node[when]["version"].as_str().is_some_and(|found| found.starts_with(version)), "{node}");
        }
    }
    nodes.clone()
}

#[test]
fn live_redis_is_upgraded_with_the_primary_last() {
    let Some((old, new)) = Redis::binary("redis-6.2").zip(Redis::binary("redis-8")) else { return };
    let nodes = upgrade("redis -n 2 --opt topology=replicas", &old, &new, ["6.2.", "8."]);
    assert_eq!([&nodes[0]["node"], &nodes[1]["node"]], ["n2", "n1"]);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn etcd_is_upgraded() {
    let Some((old, new)) = binary("etcd-3.4", "etcd").zip(binary("etcd-3.5", "etcd")) else { return };
    assert_eq!(upgrade("etcd -n 3", &old, &new, ["3.4.", "3.5."]).len(), 3);
}

#[test]
fn live_failed_upgrade_stops_at_the_first_node() {
    let Some(old) = Redis::binary(SYSTEM) else { return };
    let dir = TestDir::new();
    let run = "redis -n 2 --opt topology=replicas --rate 100 -t 500ms --recovery-limit 500ms";
    assert!(!finish(dir.run(&format!("{run} --opt binary={old},false"))).status.success());
    let count = |class| dir.history().iter().filter(|event| is_installed(event, class)).count();
    assert_eq!((count("terminate"), count("rolling")), (1, 0));
}

#[test]
fn impossible_requests_are_bad_input() {
    for (run, error) in [
        ("quorum-kv --faults drill:failover", "has no drills"),
        ("postgres --faults drill:schema", "with --opt sql=varied"),
        ("raft-kv --faults rolling:upgrade", "binary=OLD,NEW"),
        ("raft-kv --faults pause@clients", "client program"),
        ("redis --opt binary=true --faults drill:failover", "sentinel-failover"),
        ("redis --opt binary=true --faults drill:sentinel-failover@one", "remove the selector"),
        ("redis --opt binary=true,true", "two different programs"),
        ("redis --opt binary=true,/no/such", "cannot find `/no/such`"),
        ("redis --opt binary=true,false --faults kill", "add `rolling:upgrade`"),
    ] {
        let ended = finish(TestDir::new().run(run)).with_code(254);
        assert!(ended.stderr.contains(error), "{run}: {}", ended.stderr);
    }
}
