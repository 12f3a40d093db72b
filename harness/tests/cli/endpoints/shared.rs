//! Rate limits and warnings on a shared server.

use std::time::Instant;

use nix::sys::signal::Signal::SIGTERM;
use serde_json::Value as Json;

use super::cleanup::{await_writes, clean, keys, kill_with_caretaker, start};
use crate::fixtures::{Redis, SYSTEM, eventually};
use crate::program::{Ended, LIMIT, TestDir, finish, stormglass};

fn run(dir: &TestDir, redis: &Redis, args: &str) -> Ended {
    finish(dir.run(&format!("redis --endpoint {} {args}", redis.address())))
}

/// Returns the warnings that a run prints before its load.
fn warnings(args: &str) -> String {
    let dir = TestDir::new();
    let mut running = start(&dir, args);
    running.await_stderr("s  load");
    running.signal(SIGTERM);
    let stderr = running.end_within(LIMIT).stderr;
    let before = stderr.lines().take_while(|line| !line.ends_with("s  load"));
    before.filter(|line| line.starts_with("warning")).collect()
}

/// Adds up some fields of `INFO commandstats` for the commands that `is_counted` selects.
pub(super) fn command_stats(redis: &Redis, fields: &[&str], is_counted: impl Fn(&str) -> bool) -> u64 {
    let stats = redis.request("info commandstats");
    let lines = stats.lines().filter_map(|line| line.strip_prefix("cmdstat_")?.split_once(':'));
    let pairs = lines.filter(|(name, _)| is_counted(name)).flat_map(|(_, pairs)| pairs.split(','));
    let counted = pairs.filter_map(|pair| pair.split_once('=')).filter(|(name, _)| fields.contains(name));
    counted.map(|(_, value)| value.parse::<u64>().unwrap()).sum()
}

#[test]
fn live_rate_holds_in_every_phase() {
    let Some(redis) = Redis::start(&[]) else { return };
    for workload in ["register", "queue --opt settle=0"] {
        let dir = TestDir::new();
        run(&dir, &redis, &format!("-w {workload} -c 100 --rate 200 -t 500ms --min-operations 50"))
            .with_code(0);
        let history = dir.history();
        for phase in history.chunk_by(|_, next| next["f"] != "phase") {
            if phase[0]["value"]["phase"] == "load" {
                continue;
            }
            let is_call = |event: &&Json| event["type"] == "invoke" && event["process"].is_number();
            for (earlier, call) in (0..).zip(phase.iter().filter(is_call)) {
                let due = phase[0]["time"].as_u64().unwrap() + earlier * 5_000_000;
                assert!(call["time"].as_u64().unwrap() >= due, "{call} is early in {}", phase[0]);
            }
        }
    }
}

#[test]
fn live_waiting_clients_leave_a_share_of_the_rate_to_the_lock_holder() {
    let Some(redis) = Redis::start(&[]) else { return };
    let dir = TestDir::new();
    let args = "-w lock -c 2000 --rate 20 --opt stall-one-in=0 --opt crash-one-in=0";
    // In turn with the others, the holder would get its next operation after 100 s.
    let mut running = start(&dir, &format!("redis --endpoint {} {args}", redis.address()));
    running
        .await_some("a release", |_| dir.history().iter().any(|event| event["f"] == "release").then_some(()));
}

#[test]
fn live_a_refusing_server_gets_ten_requests_per_second_and_client() {
    const CLIENTS: f64 = 10.0;
    let cases: [(&str, &str, &[&str]); 5] = [
        ("redis", "append", &["acl setuser sg -multi -lrange -rpush"]),
        ("redis", "register", &["acl setuser sg resetpass >other", "client kill user sg"]),
        ("redis", "set", &["config set min-replicas-to-write 1", "acl setuser sg -smembers"]),
        ("redis", "lock", &["acl setuser sg -eval"]),
        ("redis-lock", "lock", &["acl setuser sg -eval -set"]),
    ];
    let check = |(target, workload, refusal): (&str, &str, &[&str])| {
        let Some(redis) = Redis::start(&[]) else { return };
        redis.request("acl setuser sg on >secret ~* +@all");
        let dir = TestDir::new();
        let url = format!("redis://sg:secret@{}", redis.address());
        let mut running =
            start(&dir, &format!("{target} --endpoint {url} -w {workload} -c {CLIENTS} --rate 500"));
        await_writes(&dir, &mut running);
        for request in refusal {
            redis.request(request);
        }
        let began = Instant::now();
        redis.request("config resetstat");
        let requests = running.await_some("refused requests", |_| {
            let requests = command_stats(&redis, &["calls", "rejected_calls"], |name| name != "info");
            (requests >= 300).then_some(requests as f64)
        });
        // A slow machine only raises this bound. A client pauses after its requests, of which two
        // transactions can have twelve.
        let most = CLIENTS * (10.0 * began.elapsed().as_secs_f64() + 12.0);
        println!("{target} {workload}: {requests} requests in {:?}", began.elapsed());
        assert!(requests <= most, "{target} {workload}: {}", redis.request("info commandstats"));
    };
    std::thread::scope(|scope| {
        for case in cases {
            scope.spawn(move || check(case));
        }
    });
}

#[test]
fn live_an_evicted_key_is_not_a_violation_but_a_deleted_one_is() {
    let evict = ["config set maxmemory 1", "ping", "config set maxmemory 100mb"];
    for (requests, code) in [(&evict[..], 2), (&["flushall"], 1)] {
        let Some(redis) = Redis::start(&["--maxmemory", "100mb", "--maxmemory-policy", "allkeys-lru"]) else {
            return;
        };
        let dir = TestDir::new();
        let mut running = start(
            &dir,
            &format!("redis --endpoint {} -w counter --rate 200 --json --allow overfill", redis.address()),
        );
        await_writes(&dir, &mut running);
        for request in requests {
            redis.request(request);
        }
        let reads = || command_stats(&redis, &["calls"], |name| name == "get");
        let before = reads();
        running.await_some("reads", |_| (reads() > before + 20).then_some(()));
        running.signal(SIGTERM);
        let ended = running.end_within(LIMIT);
        assert_eq!(ended.stderr.contains("Damage: "), code == 2, "{}", ended.stderr);
        let checked = finish(stormglass(["check", "--json", dir.latest().to_str().unwrap()])).with_code(code);
        assert_eq!(ended.json()["verdict"], checked.json()["verdict"]);
        assert_eq!(checked.stdout.contains("evicted keys during the run"), code == 2, "{}", checked.stdout);
        assert_eq!(keys(&redis), "");
    }
}

#[test]
fn live_renamed_and_forbidden_commands_are_announced() {
    for (renamed, rules, workload, expected) in [
        ("SCAN KEYS ROLE CONFIG", "+@all", "register", ""),
        ("DEL", "+@all", "append", ""),
        ("UNLINK", "+@all", "append", ""),
        ("DEL UNLINK", "+@all", "set", "will not be able to remove its keys"),
        ("", "+@all -@dangerous", "set", "cannot read the headroom"),
        ("", "+@all -@dangerous", "set", "cannot read the connection limit"),
        ("", "+@all -@hash", "set", "will need the run's directory"),
    ] {
        let args: Vec<_> =
            renamed.split_whitespace().flat_map(|name| ["--rename-command", name, ""]).collect();
        let Some(redis) = Redis::start(&args) else { return };
        assert_eq!(redis.request(&format!("acl setuser sg on >secret ~* {rules}")), "OK");
        let found = warnings(&format!(
            "redis --endpoint redis://sg:secret@{} -w {workload} --allow unmeasured",
            redis.address()
        ));
        assert!(
            found.contains(expected) && found.is_empty() == expected.is_empty(),
            "{renamed} {rules}: {found}"
        );
        assert_eq!(redis.request("dbsize") == "0", renamed != "DEL UNLINK", "{renamed} {rules}");
    }
}

/// Runs every workload as the documented user, and asserts that no server denied anything.
fn assert_documented_acl_suffices(servers: &[Redis], database: u32) {
    let page = include_str!("../../../../docs/systems/running-servers.md");
    let block = page.split("```").find_map(|block| block.strip_prefix("text\nACL ")).unwrap();
    for redis in servers {
        assert_eq!(
            redis.request(&format!("acl {}", block.split_whitespace().collect::<Vec<_>>().join(" "))),
            "OK"
        );
    }
    let endpoint = &format!("--endpoint redis://stormglass:PASSWORD@{}/{database}", servers[0].address());
    std::thread::scope(|scope| {
        for workload in [
            "register --opt wait=1",
            "register --opt transactions=watch",
            "set",
            "counter",
            "append",
            "kafka",
            "queue --opt settle=0",
            "queue --opt settle=0 --opt delivery=at-least-once",
            "queue --opt settle=0 --opt queue=stream",
            "lock --opt stall-one-in=0 --opt crash-one-in=0",
        ] {
            scope.spawn(move || {
                let dir = TestDir::new();
                let ended = finish(dir.run(&format!("redis {endpoint} -w {workload} -t 500ms --rate 100")));
                assert!(!ended.stderr.contains("warning"), "{workload}: {}", ended.stderr);
                ended.without_violation();
            });
        }
    });
    let dir = TestDir::new();
    let mut running = start(&dir, &format!("redis {endpoint}"));
    await_writes(&dir, &mut running);
    kill_with_caretaker(running);
    clean(&format!("{endpoint} --dry-run")).with_code(0);
    clean(endpoint).with_code(0);
    for redis in servers {
        assert_eq!(redis.request("acl log"), "");
        eventually("no keys", || !redis.request("info keyspace").contains("keys="));
    }
}

#[test]
fn live_the_documented_acl_suffices() {
    let Some(servers) = Redis::replicated(SYSTEM, 1, &[]) else { return };
    assert_documented_acl_suffices(&servers, 3);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn the_documented_acl_suffices_in_old_and_new_clusters() {
    for version in ["redis-6.0", "redis-8", "valkey-9"] {
        let Some(servers) = Redis::cluster(version, 2, 2, &[]) else { continue };
        assert_documented_acl_suffices(&servers, 0);
    }
}

/// Prints the cost of a run on a large Redis. `STORMGLASS_KEYS` sets the size; 25 million keys need 2.5 GB.
#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_large_keyspace_costs_nothing() {
    let size = std::env::var("STORMGLASS_KEYS").unwrap_or_else(|_| "1000000".to_owned());
    let Some(redis) = Redis::start(&["--enable-debug-command", "yes"]) else { return };
    assert_eq!(redis.request(&format!("debug populate {size}")), "OK");
    redis.request("config resetstat");
    let began = Instant::now();
    run(&TestDir::new(), &redis, "-t 10s").with_code(0);
    let seconds = began.elapsed().as_secs_f64();
    let other = |field| command_stats(&redis, &[field], |name| !["get", "set", "eval"].contains(&name));
    let (micros, calls) = (other("usec"), other("calls"));
    let percent = micros as f64 / 1e4 / seconds;
    println!(
        "{size} keys: {seconds:.2} s; outside the load {calls} commands, {micros} µs, {percent:.3} % of the time"
    );
    assert!(calls < 1000, "{}", redis.request("info commandstats"));
    assert_eq!(redis.request("dbsize"), size);
}
