//! Reader endpoints and members are used as applications use them.

use std::collections::{BTreeMap, BTreeSet};

use nix::sys::signal::Signal;

use super::connection::{refused, served};
use super::discovery::await_successes;
use super::room::assert_says;
use super::shards::LOAD;
use super::state::drill;
use crate::fixtures::{Etcd, Forwarder, Port, Redis, SYSTEM};
use crate::program::{LIMIT, Running, TestDir, is_ok};

fn with_reader(nodes: &[Redis], reader: &str) -> String {
    format!("redis --endpoint {} --opt reader={reader} -w set", nodes[0].address())
}

#[test]
fn live_a_reader_alone_is_refused_with_the_flags_that_work() {
    let Some((nodes, stranger)) = Redis::replicated(SYSTEM, 1, &[]).zip(Redis::start(&[])) else { return };
    let reader = Forwarder::to(nodes[1].address());
    let flags = format!("--endpoint {} --opt reader={}", nodes[0].address(), reader.address());
    refused(&format!("redis --endpoint {}", reader.address()), &flags);
    let stdout = served(&TestDir::new(), &format!("redis {flags} --max-outage 20s"), &[]).stdout;
    assert_says(&stdout, "✓ reader: ");
    refused(&with_reader(&nodes, &stranger.address()), "give the reader of the same system");
    refused(&with_reader(&nodes, &Port::reserve().address()), "--opt reader: cannot use");
    refused(&with_reader(&nodes, "redis://me:hunter2@db"), "expected one HOST:PORT");
}

#[test]
fn live_a_dead_reader_is_an_outage_and_has_not_recovered() {
    for (flags, code, text) in
        [("--max-outage 500ms", 1, "At the reader"), ("", 3, "new connections keep failing")]
    {
        let Some(mut nodes) = Redis::replicated(SYSTEM, 1, &[]) else { return };
        let args = format!("{} {flags}", with_reader(&nodes, &nodes[1].address()));
        assert_says(&drill(&TestDir::new(), &args, || nodes[1].server.kill()).with_code(code).stdout, text);
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_second_balancer_over_replicas_is_a_reader_for_clients_that_read_at_home() {
    let Some(mut nodes) = Redis::replicated(SYSTEM, 1, &[]) else { return };
    let [writer, reader] = [0, 1].map(|index| Forwarder::to(nodes[index].address()));
    let options = "-w set --opt reads=home --opt promise=durable --max-outage 500ms";
    let args = format!("redis --endpoint {},{} {options}", writer.address(), reader.address());
    assert_says(
        &drill(&TestDir::new(), &args, || nodes[1].server.kill()).with_code(1).stdout,
        "At the reader",
    );
}

#[test]
fn live_a_stale_reader_counts_only_if_its_lag_is_limited() {
    for (flags, code) in [("", 0), ("--opt reader-lag=500ms", 1)] {
        let Some(nodes) = Redis::replicated(SYSTEM, 1, &[]) else { return };
        let args = format!("{} {flags}", with_reader(&nodes, &nodes[1].address()));
        let ended = drill(&TestDir::new(), &args, || {
            nodes[1].request("config set masterauth wrong");
            nodes[1].request("client kill type master");
        });
        assert_eq!(ended.with_code(code).stdout.contains("The reader lagged longer"), code == 1);
        assert_eq!(nodes[0].request("keys *"), "");
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn clients_of_etcd_can_rotate_and_skip_a_dead_member() {
    let Some(mut members) = Etcd::cluster(SYSTEM, 3, None, &[]) else { return };
    let args = format!("etcd --endpoint {} --opt balance=round-robin", members[0].address());
    for workload in ["lock", "watch", "election"] {
        served(&TestDir::new(), &format!("{args} -w {workload}"), &[]);
    }
    let dir = TestDir::new();
    drill(&dir, &format!("{args} -w set"), || members[2].server.kill()).with_code(0);
    let mut nodes_of = BTreeMap::<_, BTreeSet<_>>::new();
    for event in dir.history().into_iter().filter(is_ok) {
        nodes_of.entry(event["process"].as_u64()).or_default().insert(event["node"].to_string());
    }
    assert!(nodes_of.values().any(|nodes| nodes.len() == 3), "{nodes_of:?}");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_stalled_member_delays_clients_that_rotate() {
    let Some(members) = Etcd::cluster(SYSTEM, 3, None, &[]) else { return };
    let is_follower = |it: &&Etcd| it.request("endpoint status").split(", ").nth(4) == Some("false");
    let follower = members.iter().find(is_follower).unwrap();
    let options = "--opt balance=round-robin -w set --max-latency p99=300ms --op-timeout 2s";
    let dir = TestDir::new();
    let mut run =
        Running::start(dir.run(&format!("etcd --endpoint {} {options} {LOAD}", members[0].address())));
    await_successes(&mut run, &dir, 40);
    follower.server.signal(Signal::SIGSTOP);
    // Clients that left the member would fail only once each.
    let is_failure = |event: &&serde_json::Value| event["process"].is_u64() && event["error"].is_string();
    run.await_some("timeouts", |_| (dir.history().iter().filter(is_failure).count() >= 24).then_some(()));
    follower.server.signal(Signal::SIGCONT);
    assert_says(&run.end_within(LIMIT).with_code(1).stdout, "Latency above its limit");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_reader_that_is_led_to_another_system_has_not_recovered() {
    let Some((nodes, stranger)) = Redis::replicated(SYSTEM, 1, &[]).zip(Redis::start(&[])) else { return };
    let reader = Forwarder::to(nodes[1].address());
    let ended = drill(&TestDir::new(), &with_reader(&nodes, &reader.address()), || {
        reader.lead_to(stranger.address())
    });
    assert_says(&ended.with_code(3).stdout, "does not have the data of this system");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_reader_that_leaves_its_primary_gets_no_writes() {
    let Some(nodes) = Redis::replicated(SYSTEM, 1, &[]) else { return };
    let leave = || {
        nodes[1].request("replicaof no one");
        nodes[1].request("client kill type normal");
    };
    let dir = TestDir::new();
    let ended = drill(&dir, &with_reader(&nodes, &nodes[1].address()), leave);
    assert_says(&ended.with_code(2).stdout, "each claim to be primary");
    let at_reader = |event: &serde_json::Value| event["f"] == "add" && event["node"] == nodes[1].address();
    assert!(!dir.history().into_iter().filter(is_ok).any(|event| at_reader(&event)));
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_reader_that_replaces_its_primary_gets_the_writes() {
    let Some(mut nodes) = Redis::replicated(SYSTEM, 1, &[]) else { return };
    let args = format!("{} --opt promise=durable", with_reader(&nodes, &nodes[1].address()));
    let fail_over = || {
        assert_eq!(nodes[0].request("failover"), "OK");
        nodes[0].await_replication();
        nodes[0].server.kill();
    };
    drill(&TestDir::new(), &args, fail_over).with_code(0);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn the_faults_of_a_run_claim_nothing_for_the_reader() {
    let Some(nodes) = Redis::replicated(SYSTEM, 1, &[]) else { return };
    let faults = "-f network:delay=5ms --fault-interval 300ms";
    let args = format!("{} {faults}", with_reader(&nodes, &nodes[1].address()));
    assert_says(&drill(&TestDir::new(), &args, || ()).stdout, "Not tested: the reader under faults");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_reader_that_refuses_reads_has_not_recovered() {
    let Some(nodes) = Redis::replicated(SYSTEM, 1, &[]) else { return };
    let forbid = || drop(nodes[1].request("acl setuser default -get"));
    let ended = drill(&TestDir::new(), &with_reader(&nodes, &nodes[1].address()), forbid);
    assert_says(&ended.with_code(3).stdout, "NOPERM");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_lag_that_outlasts_the_load_is_followed_to_its_limit() {
    let Some(nodes) = Redis::replicated(SYSTEM, 1, &[]) else { return };
    let args = format!("{} --opt reader-lag=8s", with_reader(&nodes, &nodes[1].address()));
    let detach = || {
        nodes[1].request("config set masterauth wrong");
        nodes[1].request("client kill type master");
    };
    // The run stops just beyond the limit, so a stall of a busy machine can leave the verdict open.
    let ended = drill(&TestDir::new(), &args, detach);
    assert_ne!(ended.status.code(), Some(0), "{}", ended.stdout);
    assert_says(&ended.stdout, "lacked a write");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_member_that_hangs_for_good_has_not_recovered_for_clients_that_rotate() {
    let Some(members) = Etcd::cluster(SYSTEM, 3, None, &[]) else { return };
    let is_follower = |it: &&Etcd| it.request("endpoint status").split(", ").nth(4) == Some("false");
    let follower = members.iter().find(is_follower).unwrap();
    let load = "--opt balance=round-robin -w set -t 1s -r 100 --min-operations 100 --recovery-limit 3s";
    let dir = TestDir::new();
    let mut run = Running::start(dir.run(&format!("etcd --endpoint {} {load}", members[0].address())));
    await_successes(&mut run, &dir, 10);
    follower.server.signal(Signal::SIGSTOP);
    assert_says(&run.end_within(LIMIT).with_code(3).stdout, &follower.address());
}
