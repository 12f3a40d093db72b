//! A run compares the state of the servers before it and after it.

use super::connection::{refused, served};
use super::discovery::await_successes;
use super::room::assert_says;
use super::shards::LOAD;
use crate::fixtures::{Etcd, Port, Redis, SYSTEM, eventually};
use crate::program::{Ended, LIMIT, Running, TestDir, finish, stormglass};

const REQUIRED: &str = "--opt redundancy=required";

pub(super) fn drill(dir: &TestDir, args: &str, incident: impl FnOnce()) -> Ended {
    let mut run = Running::start(dir.run(&format!("{args} {LOAD} --op-timeout 20s")));
    await_successes(&mut run, dir, 40);
    incident();
    run.end_within(LIMIT)
}

#[test]
fn live_a_replica_that_never_synchronizes_again_is_a_warning_or_a_violation() {
    for (option, code) in [("", 0), (REQUIRED, 1)] {
        let Some(nodes) = Redis::replicated(SYSTEM, 1, &[]) else { return };
        let dir = TestDir::new();
        let ended = drill(&dir, &format!("redis --endpoint {} -w set {option}", nodes[0].address()), || {
            nodes[1].request("config set masterauth wrong");
            nodes[1].request("client kill type master");
        });
        let stdout = ended.with_code(code).stdout;
        assert_says(&stdout, &format!("instead of 1: {} has no link to its primary", nodes[1].address()));
        assert_says(&stdout, &format!("replication link of {}: was up, is down", nodes[1].address()));
        assert_eq!(dir.json("results.json")["state"]["after"]["servers"][1]["link"], "down");
        finish(stormglass(["check", dir.latest().to_str().unwrap()])).with_code(code);
    }
}

#[test]
fn live_a_failover_after_which_the_former_primary_follows_keeps_the_redundancy() {
    let Some(nodes) = Redis::replicated(SYSTEM, 1, &[]) else { return };
    let dir = TestDir::new();
    let args = format!("redis --endpoint {} -w set --opt promise=durable {REQUIRED}", nodes[0].address());
    let ended = drill(&dir, &args, || {
        assert_eq!(nodes[0].request("failover"), "OK");
        nodes[0].await_replication();
    });
    assert_says(&ended.with_code(0).stdout, "✓ as redundant as before");
}

#[test]
fn live_what_a_user_may_not_read_is_unknown() {
    let Some(nodes) = Redis::replicated(SYSTEM, 1, &[]) else { return };
    nodes.iter().for_each(|node| drop(node.request("acl setuser app on >pw ~* +@all -info")));
    let args = format!("redis --endpoint redis://app:pw@{} -w set --allow unmeasured", nodes[0].address());
    let stdout = served(&TestDir::new(), &args, &[]).stdout;
    assert_says(&stdout, "state unknown: role");
    assert!(!stdout.contains("as before"), "{stdout}");
    let ended = finish(TestDir::new().run(&format!("{args} -t 300ms --min-operations 50 {REQUIRED}")));
    assert_says(&ended.with_code(2).stdout, "redundancy is unknown");
    refused(&format!("{args} --opt redundancy=yes"), "optional, required");
}

#[test]
fn live_replicas_that_sentinel_may_not_promote_are_a_warning() {
    let Some(nodes) = Redis::replicated(SYSTEM, 1, &["--replica-priority", "0"]) else { return };
    let Some(sentinel) = nodes[0].sentinel(SYSTEM, "main", &[]) else { return };
    let args = format!("redis --endpoint {} --opt sentinel=main -w set", sentinel.address());
    assert_says(&served(&TestDir::new(), &args, &[]).stdout, "every replica has `replica-priority 0`");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_dead_member_of_etcd_is_lost_redundancy() {
    let Some(mut members) = Etcd::cluster(SYSTEM, 3, None, &[]) else { return };
    let args = format!("etcd --endpoint {} -w set {REQUIRED}", members[0].address());
    let is_follower = |member: &Etcd| member.request("endpoint status").split(", ").nth(4) == Some("false");
    eventually("a leader", || !members.iter().all(is_follower));
    let follower = members.iter_mut().find(|member| is_follower(member)).unwrap();
    let address = follower.address();
    let ended = drill(&TestDir::new(), &args, || follower.server.kill());
    assert_says(
        &ended.with_code(1).stdout,
        &format!("0 spare servers instead of 1: {address} does not answer"),
    );
}

#[test]
fn live_members_of_etcd_must_be_restored_from_one_snapshot() {
    let Some(mut members) = Etcd::cluster(SYSTEM, 2, None, &[]) else { return };
    let files = TestDir::new();
    let [older, newer] = ["older", "newer"].map(|name| {
        let path = files.path().join(name).display().to_string();
        members[0].request(&format!("put {name} 1"));
        members[0].request(&format!("snapshot save {path}"));
        path
    });
    for (snapshots, code, text) in [
        ([newer.clone(), newer.clone()], 0, "Not tested: equal older data on all members"),
        ([older, newer], 1, "Members hold different data"),
    ] {
        Etcd::restore(&mut members, &snapshots);
        let dir = TestDir::new();
        let args = format!("etcd --endpoint {} -w set {LOAD} --op-timeout 20s", members[0].address());
        assert_says(&finish(dir.run(&args)).with_code(code).stdout, text);
        finish(stormglass(["check", dir.latest().to_str().unwrap()])).with_code(code);
        assert_eq!(members[0].request("get stormglass --prefix"), "");
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_sentinel_that_starts_during_the_run_can_replace_the_others() {
    let Some(redis) = Redis::start(&[]) else { return };
    let start = || redis.sentinel(SYSTEM, "main", &[]);
    let Some((mut old, mut new)) = start().zip(start()) else { return };
    new.server.kill();
    let args = format!("redis --endpoint {},{} --opt sentinel=main -w set", old.address(), new.address());
    let ended = drill(&TestDir::new(), &args, || {
        new.restart();
        old.server.kill();
    });
    let stdout = ended.with_code(0).stdout;
    assert!(!stdout.contains("Sentinels that answer"), "{stdout}");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_replica_that_applies_nothing_is_no_spare() {
    let Some(nodes) = Redis::replicated(SYSTEM, 1, &[]) else { return };
    let args = format!("redis --endpoint {} -w set {REQUIRED}", nodes[0].address());
    let pause = || assert_eq!(nodes[1].request("client pause 600000 write"), "OK");
    assert_says(&drill(&TestDir::new(), &args, pause).with_code(1).stdout, "does not catch up");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_replica_that_may_not_take_over_its_shard_is_no_spare() {
    let Some(nodes) = Redis::cluster(SYSTEM, 2, 1, &["--cluster-node-timeout", "60000"]) else { return };
    let args = format!("redis --endpoint {} -w set {REQUIRED}", nodes[0].address());
    let forbid = || assert_eq!(nodes[2].request("config set cluster-replica-no-failover yes"), "OK");
    assert_says(&drill(&TestDir::new(), &args, forbid).with_code(1).stdout, "cluster-replica-no-failover");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn sentinels_that_have_lost_their_login_cannot_fail_over() {
    let Some(nodes) = Redis::replicated(SYSTEM, 1, &["--requirepass", "pw", "--masterauth", "pw"]) else {
        return;
    };
    let Some(sentinel) = nodes[0].sentinel(SYSTEM, "main", &[]) else { return };
    let login = "--opt sentinel=main --opt password=pw";
    let args = format!("redis --endpoint {} {login} -w set {REQUIRED}", sentinel.address());
    let ended = drill(&TestDir::new(), &args, || {
        assert_eq!(sentinel.request("sentinel set main auth-pass wrong"), "OK");
        nodes.iter().for_each(|node| drop(node.request("client kill type normal")));
    });
    assert_says(&ended.with_code(1).stdout, "no longer reach a replica");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_voter_that_never_starts_costs_etcd_its_spare() {
    let Some(members) = Etcd::cluster(SYSTEM, 3, None, &["--strict-reconfig-check=false"]) else { return };
    let args = format!("etcd --endpoint {} -w set --opt redundancy=required", members[0].address());
    let add = format!("member add late --peer-urls http://{}", Port::reserve().address());
    let ended = drill(&TestDir::new(), &args, || drop(members[0].request(&add)));
    assert_says(&ended.with_code(1).stdout, "0 spare servers instead of 1: member ");
}
