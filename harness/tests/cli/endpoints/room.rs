//! A run stays within the memory, storage and connections of a shared server.

use std::io::{Read, Write};
use std::net::TcpStream;

use serde_json::{Value as Json, json};

use super::cleanup::{await_writes, keys, start};
use super::shared::command_stats;
use crate::fixtures::{Etcd, Redis, SYSTEM, eventually};
use crate::program::{Ended, LIMIT, Running, TestDir, finish, is_ok, stormglass};

const OVERFILL: &str = "-w append -t 200ms --rate 200 --recovery-limit 200ms --allow overfill";

fn run(dir: &TestDir, redis: &Redis, args: &str) -> Ended {
    finish(dir.run(&format!("redis --endpoint {} {args}", redis.address())))
}

fn check(dir: &TestDir) -> Ended {
    finish(stormglass(["check", dir.latest().to_str().unwrap()]))
}

#[track_caller]
pub(super) fn assert_says(output: &str, text: &str) {
    assert!(Vec::from_iter(output.split_whitespace()).join(" ").contains(text), "no `{text}` in {output}");
}

#[test]
fn live_a_full_redis_is_refused_before_any_write_and_needs_consent() {
    let Some(redis) = Redis::start(&["--maxmemory", "100kb"]) else { return };
    let dir = TestDir::new();
    for policy in ["allkeys-lru", "volatile-lru", "noeviction"] {
        redis.request(&format!("config set maxmemory-policy {policy}"));
        assert_says(&run(&dir, &redis, "").with_code(254).stderr, "--allow overfill");
    }
    let is_write = |name: &str| ["set", "hset", "hdel", "unlink"].contains(&name);
    assert_eq!(command_stats(&redis, &["calls", "rejected_calls"], is_write), 0);
    let ended = run(&dir, &redis, OVERFILL).with_code(2);
    assert!(ended.stdout.starts_with("Damage: ") && ended.stdout.contains("OOM"), "{}", ended.stdout);
    assert!(
        !ended.stderr.contains("may remain") && !ended.stderr.contains("workload needs"),
        "{}",
        ended.stderr
    );
    assert_eq!(keys(&redis), "");
}

#[test]
fn live_a_full_etcd_gets_its_alarm_only_with_consent_and_keeps_it() {
    let Some(etcd) = Etcd::start(SYSTEM, &["--quota-backend-bytes=1"]) else { return };
    let dir = TestDir::new();
    let run = |args| finish(dir.run(&format!("etcd --endpoint {} {args}", etcd.address())));
    assert_says(&run("").with_code(254).stderr, "--allow overfill");
    assert_eq!(etcd.request("alarm list"), "");
    assert!(run(OVERFILL).with_code(2).stdout.starts_with("Damage: "));
    assert_says(&check(&dir).with_code(2).stdout, "etcdctl alarm disarm");
    assert_says(&run("").with_code(254).stderr, "NOSPACE");
    assert_eq!(etcd.request("get stormglass --prefix"), "");
}

#[test]
fn live_a_replica_counts_unless_it_is_over_its_limit_and_the_run_cannot_promote_it() {
    let Some(servers) = Redis::replicated(SYSTEM, 1, &[]) else { return };
    let [primary, replica] = &servers[..] else { unreachable!() };
    let dir = TestDir::new();
    // That many clients need more room than the replica has.
    replica.request("config set maxmemory 6mb");
    let refusal = run(&dir, primary, "-c 200").with_code(254).stderr;
    assert_says(&refusal, &format!("{} uses", replica.address()));
    assert_says(&refusal, "After a failover");

    replica.request("config set maxmemory 100kb");
    assert_says(&run(&dir, primary, "--faults drill:failover").with_code(254).stderr, "After a failover");
    run(&dir, primary, "-w set -t 300ms --min-operations 50").with_code(0);
}

#[test]
fn live_members_of_etcd_that_the_run_does_not_measure_are_named() {
    let Some(members) = Etcd::cluster(SYSTEM, 2, None, &[]) else { return };
    let args = format!("etcd --endpoint {} -w set -t 300ms --min-operations 20", members[0].address());
    let ended = finish(TestDir::new().run(&format!("{args} --opt discover=false"))).with_code(0);
    assert_says(&ended.stderr, "cannot read the headroom of the other members");
}

#[test]
fn live_a_redis_that_hides_its_memory_is_refused_before_the_load_and_needs_consent() {
    let Some(redis) = Redis::start(&[]) else { return };
    redis.request("acl setuser sg on >secret ~* +@all -@dangerous");
    let dir = TestDir::new();
    let args = "--opt user=sg --opt password=secret -w set -t 300ms --min-operations 50";
    let refusal = run(&dir, &redis, args).with_code(254).stderr;
    assert_says(&refusal, "`+info`");
    assert_says(&refusal, "--allow unmeasured");
    // Discovery writes only its temporary key.
    assert_eq!(command_stats(&redis, &["calls"], |name| ["sadd", "hset"].contains(&name)), 0);
    assert_eq!(keys(&redis), "");
    run(&dir, &redis, &format!("{args} --allow unmeasured")).with_code(0);
}

#[test]
fn live_consent_to_a_hidden_figure_leaves_the_other_guards_in_force() {
    let Some(servers) = Redis::replicated(SYSTEM, 2, &[]) else { return };
    let dir = TestDir::new();
    servers.iter().for_each(|server| drop(server.request("acl setuser sg on >secret ~* +@all")));
    servers[1].request("acl setuser sg -info");
    let args = "--opt user=sg --opt password=secret -w set -t 300ms --min-operations 50 --allow unmeasured";
    let results = run(&dir, &servers[0], &format!("{args} --json")).with_code(0).json();
    assert_eq!(results["plan"]["concurrency"], 4);
    servers[2].request("config set maxclients 12");
    assert_says(&run(&dir, &servers[0], args).with_code(254).stderr, "connections in use");
    servers[2].request("config set maxclients 100");
    servers[0].request("config set maxmemory 100kb");
    assert_says(&run(&dir, &servers[0], args).with_code(254).stderr, "raise maxmemory");
}

#[test]
fn live_an_acl_that_forbids_all_writes_is_refused_without_warnings() {
    let Some(redis) = Redis::start(&[]) else { return };
    for rules in ["~app:* +@all", "~* +@all -@write"] {
        redis.request(&format!("acl setuser sg reset on >secret {rules}"));
        let stderr =
            run(&TestDir::new(), &redis, "--opt user=sg --opt password=secret").with_code(254).stderr;
        assert!(stderr.contains("--opt prefix") && !stderr.contains("warning"), "{stderr}");
    }
}

#[test]
fn live_a_stop_for_room_is_unknown_unless_data_was_lost() {
    for (request, code) in [("ping", 2), ("flushall", 1)] {
        let Some(redis) = Redis::start(&["--maxmemory", "42mb", "--maxmemory-policy", "allkeys-lru"]) else {
            return;
        };
        let dir = TestDir::new();
        let mut running = start(&dir, &format!("redis --endpoint {} -w set --rate 200", redis.address()));
        await_writes(&dir, &mut running);
        redis.request(request);
        // Another application takes more than a third of the room, and less than half.
        redis.request("setrange theirs 16000000 x");
        assert_says(&running.end_within(LIMIT).with_code(code).stdout, "to leave room on");
        check(&dir).with_code(code);
        assert_eq!(keys(&redis), "theirs");
    }
}

/// Opens the connections of another application.
fn occupy(redis: &Redis, count: usize) -> Vec<TcpStream> {
    (0..count).map(|_| TcpStream::connect(redis.address()).unwrap()).collect()
}

#[test]
fn live_a_server_with_few_free_connections_is_refused_before_any_write_and_needs_consent() {
    let Some(redis) = Redis::start(&["--maxclients", "30"]) else { return };
    let dir = TestDir::new();
    assert_says(&run(&dir, &redis, "-c 20").with_code(254).stderr, "use --concurrency");
    let _pool = occupy(&redis, 14);
    // Redis 7 shows its limit without CONFIG.
    redis.request("acl setuser default -config");
    let refusal = run(&dir, &redis, "").with_code(254).stderr;
    assert_says(&refusal, "of 30 connections in use (maxclients)");
    assert_says(&refusal, "raise the limit to");
    assert_eq!(command_stats(&redis, &["calls"], |name| ["set", "hset"].contains(&name)), 0);
    run(&dir, &redis, "-w set -t 300ms --min-operations 50 --allow overfill").with_code(0);
}

#[test]
fn live_the_default_clients_fit_the_connections_of_the_tightest_replica() {
    let Some(servers) = Redis::replicated(SYSTEM, 2, &[]) else { return };
    servers[2].request("config set maxclients 26");
    let ended = run(&TestDir::new(), &servers[0], "-w set -t 300ms --min-operations 50 --json").with_code(0);
    assert_says(&ended.stderr, "clients instead of 6");
    assert_says(&ended.stderr, &format!("{} has", servers[2].address()));
    assert!((2..6).contains(&ended.json()["plan"]["concurrency"].as_u64().unwrap()));
}

#[test]
fn live_a_run_gives_its_connections_back_when_the_server_fills() {
    assert_gives_connections_back("+info", "");
}

#[test]
fn live_a_run_that_cannot_count_connections_gives_them_back_at_a_refusal() {
    assert_gives_connections_back("-info", "--allow unmeasured");
}

fn assert_gives_connections_back(rule: &str, flags: &str) {
    let Some(redis) = Redis::start(&["--maxclients", "40"]) else { return };
    redis.request(&format!("acl setuser default {rule}"));
    let dir = TestDir::new();
    let mut running = start(&dir, &format!("redis --endpoint {} -w set --rate 200 {flags}", redis.address()));
    await_writes(&dir, &mut running);
    // The application takes every connection that becomes free.
    let mut pool = Vec::new();
    running.await_some("the stop", |_| {
        pool.extend(occupy(&redis, 40).into_iter().filter(is_served));
        dir.history().iter().any(|event| event["value"]["what"] == "crowded").then_some(())
    });
    drop(pool);
    let ended = running.end_within(LIMIT).with_code(2);
    assert_says(&ended.stdout, "to leave connections free on");
    assert_says(&check(&dir).with_code(2).stdout, "free connection");
    assert_eq!(keys(&redis), "");
}

fn is_served(mut connection: &TcpStream) -> bool {
    let mut answer = [0];
    connection.write_all(b"PING\r\n").is_ok() && connection.read_exact(&mut answer).is_ok() && answer == *b"+"
}

#[test]
fn live_a_cache_in_normal_use_runs_and_its_evictions_are_reported() {
    let Some(redis) = Redis::start(&["--maxmemory", "4mb", "--maxmemory-policy", "volatile-lru"]) else {
        return;
    };
    let fill = "eval redis.call('setex',redis.call('incr','n'),999,string.rep('x',4000)) 0";
    redis.request(&format!("-r 2000 {fill}"));
    let stdout = run(&TestDir::new(), &redis, "-w set -t 300ms --min-operations 50").with_code(0).stdout;
    assert_says(&stdout, "evicts in normal use, and evicted");
    assert!(!stdout.contains("Damage"), "{stdout}");
}

#[test]
fn live_large_transactions_displace_little_of_a_cache() {
    let Some(redis) = Redis::start(&["--maxmemory", "8mb", "--maxmemory-policy", "allkeys-lru"]) else {
        return;
    };
    let fill = "eval redis.call('set',redis.call('incr','n'),string.rep('x',4000)) 0";
    redis.request(&format!("-r 6000 {fill}"));
    let count = || redis.request("dbsize").parse::<u64>().unwrap();
    let before = count();
    let large = "-w append --opt max-steps=64 --opt writes-per-key=4 --rate 0 -t 2s --min-operations 50";
    // The cache may evict the run's keys too, so the verdict varies.
    let ended = run(&TestDir::new(), &redis, large);
    assert!(matches!(ended.status.code(), Some(0 | 2)), "{}{}", ended.stdout, ended.stderr);
    assert!(count() > before * 3 / 4, "{} of {before} keys remain", count());
}

#[test]
fn live_a_cache_is_not_driven_to_its_last_evictable_key() {
    let Some(redis) = Redis::start(&["--maxmemory", "8mb", "--maxmemory-policy", "volatile-lru"]) else {
        return;
    };
    let fill = "eval redis.call('setex',redis.call('incr','n'),999,string.rep('x',4000)) 0";
    redis.request(&format!("-r 6000 {fill}"));
    let dir = TestDir::new();
    let mut running = start(&dir, &format!("redis --endpoint {} -w set --rate 200", redis.address()));
    await_writes(&dir, &mut running);
    // Only the last 40 keys still expire.
    redis.request("-r 5960 eval redis.call('persist',redis.call('incr','m')) 0");
    assert_says(&running.end_within(LIMIT).with_code(2).stdout, "to leave room on");
    // At the average size of all keys, these would seem to be much room.
    redis.request("-r 1000 eval redis.call('setex',redis.call('incr','n'),999,'x') 0");
    assert_says(&run(&dir, &redis, "").with_code(254).stderr, "refuse all writes");
    assert_eq!(redis.request("set theirs 1"), "OK");
}

#[test]
fn live_the_room_of_a_cache_is_that_of_the_keys_that_expire_in_any_database() {
    let fill = |key: &str, bytes| format!("eval redis.call({key},string.rep('x',{bytes})) 0");
    let lasting = "'set',redis.call('incr','n')";
    let expiring = "'setex',redis.call('incr','n'),999";
    let large_pages =
        [format!("-r 50 {}", fill(lasting, 10)), format!("-n 1 -r 3000 {}", fill(expiring, 8000))];
    // The large values leave the small ones less room than a run needs.
    let small_tokens =
        [format!("-n 1 -r 6 {}", fill(lasting, 1_000_000)), format!("-n 1 -r 100 {}", fill(expiring, 1))];
    for (requests, is_refused) in [(large_pages, false), (small_tokens, true)] {
        let Some(redis) = Redis::start(&["--maxmemory", "10mb", "--maxmemory-policy", "volatile-lru"]) else {
            return;
        };
        if is_refused {
            // This makes it a cache in normal use.
            redis.request(&format!("-n 2 -r 3000 {}", fill(expiring, 8000)));
            redis.request("flushall");
        }
        requests.iter().for_each(|request| drop(redis.request(request)));
        if is_refused {
            let info = redis.request("info memory");
            let used: u64 =
                info.lines().find_map(|it| it.strip_prefix("used_memory:")).unwrap().trim().parse().unwrap();
            redis.request(&format!("-n 1 setrange filler {} x", (10 << 20) - used - 600_000));
        }
        let ended = run(&TestDir::new(), &redis, "-w set -t 300ms --min-operations 50");
        ended.with_code(if is_refused { 254 } else { 0 });
        assert!(!is_refused || redis.request("info keyspace").contains("expires=100,"));
    }
}

#[test]
fn live_a_cache_that_has_evicted_a_few_large_keys_among_many_small_ones_runs() {
    let Some(redis) = Redis::start(&["--maxmemory", "20mb", "--maxmemory-policy", "volatile-lru"]) else {
        return;
    };
    redis.request(
        "-r 100 eval string.rep('x',300):gsub('.',function()redis.call('set',redis.call('incr','n'),1)end) 0",
    );
    let page = "-r 5 eval redis.call('setex',redis.call('incr','n'),999,string.rep('x',100000)) 0";
    eventually("forty evictions", || {
        redis.request(page);
        let stats = redis.request("info stats");
        let evicted = stats.lines().find_map(|it| it.strip_prefix("evicted_keys:")).unwrap();
        evicted.trim().parse::<u64>().unwrap() >= 40
    });
    run(&TestDir::new(), &redis, "-w set -t 300ms --min-operations 50").with_code(0);
}

#[test]
fn live_locks_that_a_cache_evicts_are_a_violation() {
    let Some(redis) = Redis::start(&["--maxmemory", "4mb", "--maxmemory-policy", "allkeys-random"]) else {
        return;
    };
    let fill = "eval redis.call('set',redis.call('incr','n'),string.rep('x',100000)) 0";
    redis.request(&format!("-r 200 {fill}"));
    let dir = TestDir::new();
    let args = format!("redis --endpoint {} -w lock -t 10m --op-timeout 20s", redis.address());
    let mut run = Running::start(dir.run(&args));
    let mut tokens = 0;
    // Each round evicts every key, so the counter of the fencing tokens starts again.
    for _ in 0..3 {
        tokens += 5;
        let is_token = |event: &&Json| is_ok(event) && event["f"] == "acquire";
        run.await_some("tokens", |_| (dir.history().iter().filter(is_token).count() >= tokens).then_some(()));
        redis.request(&format!("-r 1000 {fill}"));
        tokens = dir.history().iter().filter(is_token).count();
    }
    run.signal(nix::sys::signal::Signal::SIGINT);
    run.end_within(LIMIT);
    assert_says(&check(&dir).with_code(1).stdout, "evict");
}

#[test]
fn live_the_verdict_follows_from_the_recorded_facts() {
    let Some(etcd) = Etcd::start(SYSTEM, &[]) else { return };
    let dir = TestDir::new();
    let ended =
        finish(dir.run(&format!("etcd --endpoint {} -w set -t 300ms --min-operations 50", etcd.address())));
    assert_says(&ended.with_code(0).stdout, "new revisions");
    let history = dir.history();
    let stopped =
        |missing| json!({"what": "stopped", "server": "db", "free": 9, "missing_operations": missing});
    let evicted = |is_cache| json!({"what": "evicted", "server": "db", "keys": 9, "is_cache": is_cache});
    for (phase, fact, code, beginning) in [
        ("load", stopped(0), 2, "? UNKNOWN"),
        ("heal", stopped(0), 0, "✓ VALID"),
        ("heal", stopped(1), 2, "? UNKNOWN"),
        ("heal", evicted(true), 0, "✓ VALID"),
        ("heal", evicted(false), 0, "Damage: db evicted 9 keys"),
        ("done", json!({"what": "alarm", "server": "db"}), 0, "Damage: etcd"),
    ] {
        let mut events = history.clone();
        let at = events.iter().position(|event| event["value"]["phase"] == phase).unwrap();
        let time = &history[at]["time"];
        events.insert(
            at,
            json!({"time": time, "process": "nemesis", "type": "info", "f": "room", "value": fact}),
        );
        events.iter_mut().enumerate().for_each(|(index, event)| event["index"] = index.into());
        let lines = Vec::from_iter(events.iter().map(Json::to_string));
        std::fs::write(dir.latest().join("history.jsonl"), lines.join("\n") + "\n").unwrap();
        let stdout = check(&dir).with_code(code).stdout;
        assert!(stdout.starts_with(beginning), "{fact}: {stdout}");
    }
}
