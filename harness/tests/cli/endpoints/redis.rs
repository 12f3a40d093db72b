//! Redis versions, acknowledged writes, transactions, queues and locks.

use nix::sys::signal::Signal;
use serde_json::{Value as Json, json};

use crate::fixtures::{Redis, SYSTEM};
use crate::program::{LIMIT, Running, TestDir, finish, is_ok};

const OLD: &str = "redis-6.0";
const NEW: &str = "redis-8";
const ALL: [&str; 7] = [OLD, "redis-6.2", SYSTEM, "redis-7.2", "redis-7.4", NEW, "valkey-9"];

/// The timeouts are long, so that a busy machine causes no failover.
const TOPOLOGIES: [&str; 4] = [
    "--nodes 1",
    "--nodes 2 --opt topology=replicas --opt wait=1",
    "--nodes 3 --opt topology=sentinel --opt down-after=10s",
    "--nodes 6 --opt topology=cluster --opt down-after=3s",
];

/// Each set of commands that the client can use.
const WORKLOADS: [&str; 13] = [
    "set",
    "register",
    "register --opt transactions=watch",
    "counter",
    "counter --opt transactions=watch",
    "append",
    "append --opt transactions=watch",
    "queue --opt settle=0 --opt delivery=at-most-once",
    "queue --opt settle=0 --opt delivery=at-least-once",
    "queue --opt settle=0 --opt queue=stream --opt delivery=at-most-once",
    "queue --opt settle=0 --opt queue=stream --opt delivery=at-least-once",
    "lock --opt stall-one-in=0 --opt crash-one-in=0",
    "locks",
];
const REDLOCK: &str =
    "redis-lock --opt stall-one-in=0 --opt crash-one-in=0 --opt ttl=2s --opt server-timeout=500ms";

/// Performs a short run and asserts its exit code.
fn run(args: &str, code: i32) -> TestDir {
    let dir = TestDir::new();
    let rate = if args.contains("--rate") { "" } else { "--rate 200" };
    let load = "-t 1s --min-operations 60 -c 4 --op-timeout 10s --faults none --seed 1";
    let ended = finish(dir.run(&format!("{args} {rate} {load}")));
    assert_eq!(ended.status.code(), Some(code), "{args}\n{}{}", ended.stdout, ended.stderr);
    dir
}

fn in_parallel<T: Sync>(cases: &[T], test: impl Fn(&T) + Sync) {
    for batch in cases.chunks(5) {
        std::thread::scope(|scope| {
            for case in batch {
                scope.spawn(|| test(case));
            }
        });
    }
}

fn run_in_every_topology(version: &str, workloads: &[&str]) {
    let Some(binary) = Redis::binary(version) else { return };
    let mut cases = vec![format!("{REDLOCK} --nodes 3")];
    for topology in TOPOLOGIES {
        cases.extend(workloads.iter().map(|workload| format!("redis {topology} -w {workload}")));
    }
    in_parallel(&cases, |case| drop(run(&format!("{case} --opt binary={binary}"), 0)));
}

#[test]
fn live_old_and_new_redis_start_in_every_topology() {
    in_parallel(&[OLD, NEW], |version| run_in_every_topology(version, &["register"]));
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn every_version_runs_every_workload_in_every_topology() {
    for version in ALL {
        run_in_every_topology(version, &WORKLOADS);
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn every_workload_runs_on_existing_servers_and_leaves_no_keys() {
    for servers in [Redis::replicated(OLD, 1, &[]), Redis::cluster(NEW, 2, 2, &[])].into_iter().flatten() {
        let endpoint = servers[0].address();
        in_parallel(&WORKLOADS, |workload| {
            run(&format!("redis --endpoint {endpoint} --opt wait=1 -w {workload}"), 0);
        });
        for primary in servers.iter().filter(|server| server.request("role").starts_with("master")) {
            assert_eq!(primary.request("keys *"), "");
        }
    }
}

#[test]
fn live_options_select_the_guarantee_that_is_checked() {
    let Some(redis) = Redis::start_version(NEW, &["--appendonly", "yes", "--appendfsync", "always"]) else {
        return;
    };
    let endpoint = redis.address();
    let cases = [
        ("set --opt waitaof=1,0", json!(["promise=acknowledged"])),
        ("set --opt waitaof=1,0 --opt promise=durable", json!(["promise=durable"])),
        ("queue --opt settle=0 --opt delivery=at-most-once", json!(["promise=at-most-once", "settle=0"])),
        (
            "queue --opt settle=0 --opt queue=stream",
            json!(["promise=at-least-once", "redelivers=true", "settle=0"]),
        ),
    ];
    in_parallel(&cases, |(workload, expected)| {
        let dir = run(&format!("redis --endpoint {endpoint} -w {workload}"), 0);
        assert_eq!(dir.json("plan.json")["workload_options"], *expected);
    });
}

#[test]
fn live_servers_that_cannot_acknowledge_are_bad_input() {
    let (Some(old), Some(new)) = (Redis::start_version(OLD, &[]), Redis::replicated(NEW, 1, &[])) else {
        return;
    };
    let refused = |args: String, expected: &str| {
        let ended = finish(TestDir::new().run(&format!("redis {args}"))).with_code(254);
        assert!(ended.stderr.contains(expected), "{args}: {}", ended.stderr);
    };
    let at = |server: &Redis, option| format!("--endpoint {} --opt {option}", server.address());
    refused(format!("--opt binary={} --opt waitaof=1,0", Redis::binary(OLD).unwrap()), "7.2 or later");
    refused("--opt appendfsync=no --opt waitaof=1,0".to_owned(), "always or everysec");
    refused(at(&old, "waitaof=1,0"), "7.2 or later");
    refused(at(&old, "wait=1"), "has 0");
    refused(at(&new[1], "wait=2"), &format!("{} has 1", new[0].address()));
    refused(at(&new[0], "waitaof=1,0"), "set `appendonly yes`");
    refused(at(&new[0], "waitaof=0,1"), "1 replica with `appendonly yes`");
    new[0].request("config set appendonly yes appendfsync no");
    refused(at(&new[0], "waitaof=1,0"), "appendfsync no");
    new[0].request("acl setuser default -wait");
    refused(at(&new[0], "wait=1"), "NOPERM");
}

#[test]
fn live_updates_are_lost_only_without_watch() {
    let Some(redis) = Redis::start(&[]) else { return };
    let args = format!("redis --endpoint {} -w counter --rate 0", redis.address());
    let counter_after = |transactions: &str, is_done: &dyn Fn(&TestDir) -> bool| {
        let (dir, args) = (TestDir::new(), format!("{args} --opt transactions={transactions}"));
        let mut running = Running::start(dir.run(&format!("{args} -c 4 -t 10m --op-timeout 10s --json")));
        running.await_some("concurrent updates", |_| is_done(&dir).then_some(()));
        running.signal(Signal::SIGINT);
        running.end_within(LIMIT).with_code(130).json()["checkers"]["per-key-counter"].take()
    };
    let unwatched = counter_after("unwatched", &|dir| dir.has_violation("-w counter"));
    assert!(
        unwatched["verdict"] == "invalid" && unwatched.to_string().contains("below-lower-bound"),
        "{unwatched}"
    );

    // An interrupted run has no final reads, and a counter that was never read leaves the verdict unknown.
    let has_read_all_after_a_conflict = |dir: &TestDir| {
        let is_conflict = |event: &Json| event["type"] == "fail" && event.to_string().contains("conflict");
        let later = dir.history().into_iter().skip_while(|event| !is_conflict(event));
        let reads = Vec::from_iter(later.filter(|event| is_ok(event) && event["f"] == "read"));
        let shows_increment =
            |counter| reads.iter().any(|it| it["value"][0] == counter && it["value"][1].is_i64());
        reads.len() > 20 && ["c0", "c1", "c2", "c3"].into_iter().all(shows_increment)
    };
    let watched = counter_after("watch", &has_read_all_after_a_conflict);
    assert_eq!(watched["verdict"], "valid", "{watched}");
}

#[test]
fn live_command_refused_inside_a_script_is_a_definite_failure() {
    let cases = [OLD, SYSTEM, NEW].map(|version| {
        [(version, "config set maxmemory 1", "OOM"), (version, "acl setuser default -set", "script")]
    });
    for (version, setup, expected) in cases.concat() {
        let Some(redis) = Redis::start_version(version, &[]) else { continue };
        assert_eq!(redis.request(setup), "OK");
        let reply = redis.request("eval return(redis.call('SET',KEYS[1],1)) 1 key");
        let error = targets::clients::ClientError::redis(&reply);
        assert_eq!(error.meaning, targets::clients::ErrorClass::Refused, "{version}: {reply}");
        assert!(error.reason.contains(expected), "{version}: {error}");
    }
}

#[test]
fn live_redlock_uses_a_majority_of_the_given_servers_and_leaves_no_keys() {
    let servers: Option<Vec<_>> = (0..3).map(|_| Redis::start(&["--requirepass", "hush"])).collect();
    let Some(mut servers) = servers else { return };
    let endpoints = servers.iter().map(Redis::address).collect::<Vec<_>>().join(",");
    let args = format!("{REDLOCK} --endpoint {endpoints} --opt password=hush");
    servers[0].request("set lock foreign");
    run(&format!("{args} --opt algorithm=owned"), 254);
    servers[2].server.kill();
    let dir = run(&args, 0);
    assert_eq!(dir.json("plan.json")["target"], "redis-lock");
    assert_eq!([servers[0].request("keys *"), servers[1].request("keys *")], ["lock", ""]);
    assert_eq!(servers[0].request("get lock"), "foreign");
    assert!(dir.history().iter().any(is_ok));

    servers[1].server.kill();
    let ended = finish(dir.run(&args)).with_code(254);
    assert!(ended.stderr.contains("only 1 of 3"), "{}", ended.stderr);
}
