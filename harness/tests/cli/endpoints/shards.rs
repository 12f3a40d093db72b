//! Every workload has data on every shard, and each shard counts by itself.

use serde_json::Value as Json;

use super::discovery::await_successes;
use crate::fixtures::{Redis, SYSTEM, eventually};
use crate::program::{LIMIT, Running, TestDir, finish, stormglass};

/// A run lasts until it has had these operations, so an incident after its first few falls into its load.
pub(super) const LOAD: &str = "-t 1s -r 100 -c 4 --min-operations 400 --recovery-limit 3s";

fn cluster(shards: usize) -> Option<Vec<Redis>> {
    Redis::cluster(SYSTEM, shards, 0, &["--cluster-node-timeout", "60000"])
}

fn start(seed: &Redis, flags: &str) -> (Running, TestDir) {
    let dir = TestDir::new();
    let mut run = Running::start(dir.run(&format!("redis --endpoint {} {flags}", seed.address())));
    await_successes(&mut run, &dir, 40);
    (run, dir)
}

fn claim(dir: &TestDir) -> Json {
    let results = dir.json("results.json");
    results["claims"]
        .as_array()
        .unwrap()
        .iter()
        .find(|it| it["claim"] == "every shard reached")
        .unwrap()
        .clone()
}

#[test]
fn live_every_workload_passes_on_all_shards_and_leaves_no_key() {
    let Some(nodes) = cluster(3) else { return };
    let workloads = "register,counter,set,queue --opt settle=0,append,rw-register,long-fork,write-skew,bank,monotonic,\
                     unique-ids,kafka,lock,locks";
    for workload in workloads.split(',') {
        let dir = TestDir::new();
        let load = "-t 100ms -r 1000 -c 6 --min-operations 200 --op-timeout 20s";
        let ended = finish(dir.run(&format!("redis --endpoint {} -w {workload} {load}", nodes[0].address())));
        let stdout = ended.with_code(0).stdout;
        assert!(stdout.contains("3 shards") && !stdout.contains("failed"), "{stdout}");
        assert_eq!(claim(&dir)["status"], "shown", "{workload}");
        assert!(nodes.iter().all(|node| node.request("keys *").is_empty()), "{workload}");
    }
}

#[test]
fn live_any_erased_shard_is_a_loss_also_in_a_later_check() {
    let Some(nodes) = cluster(3) else { return };
    for (node, workload) in nodes.iter().zip(["set", "append", "counter"]) {
        let (run, dir) = start(&nodes[0], &format!("-w {workload} {LOAD} --op-timeout 20s"));
        node.request("flushall");
        run.end_within(LIMIT).with_code(1);
        finish(stormglass(["check", dir.latest().to_str().unwrap()])).with_code(1);
    }
}

#[test]
fn live_a_shard_that_takes_no_change_has_an_outage_and_has_not_recovered() {
    let Some(nodes) = cluster(2) else { return };
    for (flags, code) in [("--max-outage 1s", 1), ("", 3)] {
        let (mut run, _dir) = start(&nodes[0], &format!("-w counter {LOAD} {flags}").replace("400", "150"));
        nodes[1].request("config set min-replicas-to-write 1");
        run.await_stderr("final-reads");
        nodes[1].request("config set min-replicas-to-write 0");
        let words =
            run.end_within(LIMIT).with_code(code).stdout.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(words.contains(&format!("the shard of {}", nodes[1].address())), "{words}");
    }
}

#[test]
fn live_a_shard_that_joins_during_the_run_gets_data() {
    let Some((nodes, new)) = cluster(2).zip(Redis::start(&["--cluster-enabled", "yes"])) else { return };
    let (run, _dir) = start(&nodes[0], "-w bank -t 10m -r 50 --op-timeout 20s");
    nodes.iter().for_each(|node| drop(new.request(&format!("cluster meet 127.0.0.1 {}", node.port.number))));
    eventually("a joined node", || new.request("cluster info").contains("cluster_state:ok"));
    let (old_id, new_id) = (nodes[0].request("cluster myid"), new.request("cluster myid"));
    eventually("an import", || new.request(&format!("cluster setslot 0 importing {old_id}")) == "OK");
    for node in [&new].into_iter().chain(&nodes) {
        eventually("a new owner", || node.request(&format!("cluster setslot 0 node {new_id}")) == "OK");
    }
    eventually("accounts on the new shard", || !new.request("keys *group*").is_empty());
    run.signal(nix::sys::signal::Signal::SIGINT);
    run.end_within(LIMIT).with_code(130);
    assert_eq!(new.request("keys *"), "");
}

#[test]
fn live_a_prefix_with_a_hash_tag_claims_only_its_shard() {
    let Some(nodes) = cluster(2) else { return };
    let (run, dir) =
        start(&nodes[0], "-w set --opt prefix={b} -t 100ms --min-operations 200 -r 200 --op-timeout 20s");
    run.end_within(LIMIT).with_code(0);
    assert_eq!(claim(&dir)["status"], "not-claimed");
    assert!(claim(&dir)["evidence"].as_str().unwrap().ends_with(&nodes[0].address()));
}

#[test]
fn live_a_user_whom_one_shard_refuses_is_bad_input() {
    let Some(nodes) = cluster(3) else { return };
    for (node, keys) in nodes.iter().zip(["*", "*", "app:*"]) {
        node.request(&format!("acl setuser app on >pw ~{keys} +@all"));
    }
    let args = format!("redis --endpoint redis://app:pw@{} -t 1s", nodes[0].address());
    let ended = finish(TestDir::new().run(&args)).with_code(254);
    assert!((ended.stdout + &ended.stderr).contains("NOPERM"));
}

#[test]
fn live_a_shard_that_grants_no_lock_any_more_has_not_recovered() {
    let Some(nodes) = cluster(3) else { return };
    let (run, _dir) = start(
        &nodes[0],
        "-w lock -t 1s -r 100 -c 4 --min-operations 120 --recovery-limit 3s --opt ttl=200ms",
    );
    assert_eq!(nodes[1].request("config set min-replicas-to-write 1"), "OK");
    let stdout = run.end_within(LIMIT).stdout;
    assert!(stdout.contains("✕ The system did not recover"), "{stdout}");
}
