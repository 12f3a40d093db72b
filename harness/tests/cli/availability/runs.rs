//! The flags and the `[availability]` table, in real and simulated runs.

use nix::sys::signal::Signal;
use serde_json::json;

use crate::fixtures::Redis;
use crate::program::{Ended, LIMIT, Running, TestDir, finish, is_ok, schedule, send, stormglass};
use crate::verdicts::dir_with_redis;

const SIMULATED: &str = "raft-kv --backend simulated -n 3 -r 50 -t 8s -f kill@all --fault-interval 3s";

fn execute(dir: &TestDir, line: &str) -> Ended {
    let mut command = stormglass(line.split(' '));
    command.current_dir(dir.path());
    finish(command)
}

#[track_caller]
fn assert_says(ended: &Ended, part: &str) {
    let output = format!("{} {}", ended.stdout, ended.stderr);
    assert!(
        Vec::from_iter(output.split_whitespace()).join(" ").contains(part),
        "`{part}` is not in {output}"
    );
}

fn write_shop(dir: &TestDir, availability: &str) {
    dir.file("shop.py", include_str!("shop.py"));
    dir.file("shop.toml", &format!("{}[availability]\n{availability}\n", include_str!("shop.toml")));
}

#[test]
fn live_an_api_that_needs_its_optional_cache_fails_and_a_correct_one_passes() {
    let Some(dir) = dir_with_redis() else { return };
    let kill = json!({"class": "kill", "aim": "one", "nodes": ["cache-1"]});
    dir.file("kill.json", &schedule(&[json!({"id": 0, "at_ms": 1000, "for_ms": 3000, "fault": kill})]));
    let run = "run shop.toml --schedule kill.json -t 5s -r 30";
    write_shop(&dir, "");
    assert_says(&execute(&dir, run).with_code(0), "while cache was down");
    write_shop(&dir, "serves_without = ['cache']");
    let broken = execute(&dir, run);
    // A busy machine can stall the harness for much of the fault.
    if dir.json("results.json")["checkers"]["limits"]["details"]["limits"][0]["status"] != "stalled" {
        assert_says(
            &broken.with_code(1),
            "The service failed without an optional role, after a kill of cache-1",
        );
    }
    assert_says(
        &execute(&dir, &format!("{run} --opt needs_cache=false")).with_code(0),
        "✓ served without cache",
    );
}

#[test]
fn live_the_default_faults_test_an_optional_role_also_after_the_time_limit() {
    let Some(dir) = dir_with_redis() else { return };
    write_shop(&dir, "serves_without = ['cache']");
    let ended = execute(&dir, "run shop.toml -t 2s -r 30 --seed 1");
    // A busy machine can stall the harness for much of each fault.
    if dir.json("results.json")["checkers"]["limits"]["details"]["limits"][0]["status"] != "stalled" {
        assert_says(&ended.with_code(1), "The service failed without an optional role");
    }
}

#[test]
fn a_broken_limit_is_in_the_summary_the_command_and_a_later_check() {
    let dir = TestDir::new();
    let broken = format!("{SIMULATED} --max-outage 500ms --max-latency p50=1ms");
    let ended = execute(&dir, &format!("run {broken} --seed 1")).with_code(1);
    for text in ["Outage longer than its limit", "✕ p50 latency", "--max-outage 500ms", "p50=1ms"] {
        assert_says(&ended, text);
    }
    let failures = dir.json("results.json")["failures"].clone();
    assert_eq!((&failures[0]["name"], &failures[1]["name"]), (&"long-outage".into(), &"high-latency".into()));
    assert_eq!(execute(&dir, "check runs/latest --json").with_code(1).json()["failures"], failures);
    let kept = execute(&dir, &format!("run {SIMULATED} --max-outage 1m --max-latency p50=1s --seed 1"));
    assert_says(&kept.with_code(0), "outages of at most 60 s and a p50 latency of at most 1 s");
}

#[test]
fn flags_take_precedence_over_a_file() {
    let dir = TestDir::new();
    dir.file(
        "limits.toml",
        "[availability]\nmax_outage = '1ms'\nmax_latency = { p50 = '1ms', 'p99.9' = '1m' }",
    );
    let flags = "--opt-file limits.toml --max-outage 1m --max-latency p50=1s --op-timeout 2m --seed 1";
    execute(&dir, &format!("run {SIMULATED} {flags}")).with_code(0);
    let expected = json!([
        {"kind": "max-outage", "ms": 60e3},
        {"kind": "max-latency", "percentile": 50.0, "ms": 1e3},
        {"kind": "max-latency", "percentile": 99.9, "ms": 60e3},
    ]);
    assert_eq!(dir.json("plan.json")["limits"], expected);
}

#[test]
fn wrong_limits_are_refused_with_a_remedy() {
    let dir = TestDir::new();
    for (table, flags, text) in [
        ("", "shop.toml --serves-without cach", "did you mean `cache`"),
        ("", "shop.toml --serves-without api", "no node serves the clients"),
        ("", "raft-kv --serves-without n1", "use --max-outage"),
        ("", "raft-kv --max-latency 200ms", "as in `p99=200ms`"),
        ("", "raft-kv --max-latency p999=1s", "`p99.9`"),
        ("", "raft-kv --max-latency p99=1s --max-latency p99=2s", "remove one"),
        ("", "raft-kv --max-latency p99=1500ms --op-timeout 2s", "raise --op-timeout to 3s"),
        ("", "raft-kv --max-outage 0s", "out of range"),
        ("serves_without = ['cach']", "shop.toml", "shop.toml:18"),
        ("max_latency = '200ms'", "shop.toml", "{ p99 = \"200ms\" }"),
        ("max_latency = { p99 = 200 }", "shop.toml", "a number with one unit"),
        ("max_latency = { p99.9 = '1s' }", "shop.toml", "in quotes"),
        ("max_outages = '1s'", "shop.toml", "did you mean `max_outage`"),
    ] {
        write_shop(&dir, table);
        assert_says(&execute(&dir, &format!("run {flags}")).with_code(254), text);
    }
}

#[test]
fn live_a_stopped_harness_does_not_blame_a_running_server() {
    let Some(redis) = Redis::start(&[]) else { return };
    let dir = TestDir::new();
    let flags = "-w set -c 4 -r 100 -t 4s --op-timeout 1m --max-outage 3s --max-latency p100=3s";
    let mut run = Running::start(dir.run(&format!("redis --endpoint {} {flags}", redis.address())));
    run.await_some("the load", |_| (dir.history().iter().filter(|it| is_ok(it)).count() > 50).then_some(()));
    // Only the server knows that requests are under way. The history can lag behind their answers.
    redis.request("client pause 600000 write");
    let waiting = || {
        let info = redis.request("info clients");
        info.lines().find_map(|line| line.strip_prefix("blocked_clients:")?.trim().parse::<u32>().ok())
    };
    run.await_some("waiting requests", |_| waiting().filter(|count| *count >= 3));
    send(run.stub(), Signal::SIGSTOP);
    redis.request("client unpause");
    std::thread::sleep(std::time::Duration::from_millis(3500));
    send(run.stub(), Signal::SIGCONT);
    assert_says(&run.end_within(LIMIT).with_code(2), "the harness was stalled");
    assert_eq!(dir.json("results.json")["failures"], json!([]));
}
