//! `stormglass try` with correct and with wrong clients.

use std::collections::BTreeSet;

use crate::client_programs::{PROGRAMS, PYTHON, installed};
use crate::program::{Ended, TestDir, finish, stormglass};

/// Writes a target of independent Redis servers whose client has these modes.
pub fn target(dir: &TestDir, modes: &str) -> String {
    let text = format!(
        "workloads = ['register', 'set', 'counter', 'queue']\n[node]\ncommand = 'redis-server'\n\
         args = ['--bind', '{{{{ node.client_ip }}}}', '--protected-mode', 'no']\n\
         [client]\nprotocol = 'json-lines'\naddress = '{{{{ node.client_ip }}}}:6379'\n\
         command = ['{PYTHON}', '{PROGRAMS}/redis_raw.py', '{}']\n",
        modes.replace(' ', "', '")
    );
    dir.file("own.toml", &text)
}

fn try_in(dir: &TestDir, target: &str, args: &str) -> Ended {
    let mut command = stormglass(["try", target, "--json"]);
    command.args(args.split(' ')).arg("--out").arg(dir.out()).current_dir(dir.path());
    finish(command)
}

/// Returns the findings other than notes, each as `test:name`.
fn findings(ended: &Ended) -> BTreeSet<String> {
    let mut all = BTreeSet::new();
    for test in ended.json()["tests"].as_array().unwrap() {
        let found = test["findings"].as_array().unwrap().iter().filter(|it| it["level"] != "note");
        all.extend(found.map(|it| format!("{}:{}", test["test"], it["name"]).replace('"', "")));
    }
    all
}

fn expect(modes: &str, args: &str, code: i32, expected: &str) {
    let dir = TestDir::new();
    dir.file("mine.toml", CUSTOM);
    // `try` cannot see when a client has sent its request, and gives it a share of this timeout.
    let ended = try_in(&dir, &target(&dir, modes), &format!("{args} --op-timeout 12s"));
    let mut expected: BTreeSet<_> = expected.split_whitespace().map(str::to_owned).collect();
    if ended.stdout.contains("pidfd_getfd") {
        expected.retain(|name| !name.starts_with("broken:"));
        assert!(code != 0 || ended.json()["result"] != "failed", "{modes}: {}", ended.stderr);
        return assert!(findings(&ended).is_superset(&expected), "{modes}: {}", ended.stderr);
    }
    assert_eq!(findings(&ended), expected, "{modes}: {}", ended.stderr);
    let fits = |line: &str| line.starts_with("logs: ") || line.chars().count() <= 80;
    assert!(ended.stderr.lines().all(fits) && !ended.stderr.contains('\x1b'), "{}", ended.stderr);
    assert_eq!(ended.with_code(code).json()["logs"].is_null(), code == 0);
    dir.assert_nothing_is_left();
}

const CUSTOM: &str = r#"
check = { model = "per-key-register" }
load = [{ f = "read", value = ["k", "$null"] }, { f = "write", value = ["k", "$unique"] }]
"#;

#[test]
fn live_each_mistake_is_named_and_no_correct_client_is_accused() {
    if !installed() {
        return;
    }
    let cases = [
        ("correct", "-n 1 --opt cas=true", 0, ""),
        ("checks-first roams no-cas", "-n 2 -w register", 0, ""),
        ("always-info", "-n 1 -w set", 0, "broken:read-is-info timeout:read-is-info refused:refusal-is-info"),
        ("always-fail", "-n 1 -w register", 1, "broken:false-failure timeout:false-failure"),
        (
            "swallows",
            "-n 1 -w register",
            1,
            "broken:early-ok broken:error-is-empty timeout:early-ok timeout:error-is-empty",
        ),
        (
            "retries gives-up",
            "-n 1 -w counter --recovery-limit 6s",
            1,
            "broken:applied-twice restart:no-reconnect",
        ),
        (
            "blind-cas misplaces bare",
            "-n 1 --recovery-limit 12s",
            1,
            "operations:cas-ignores-value operations:missing-write operations:wrong-answer",
        ),
        ("always-fail", "-n 1 -w mine.toml", 1, "broken:false-failure timeout:false-failure"),
        ("checks-first", "-n 1 -w mine.toml", 0, ""),
        ("strings", "-n 1 -w set", 1, "operations:wrong-answer"),
        ("correct", "-n 1 -w queue", 1, "operations:unsupported"),
        ("correct", "-n 1 --client false", 1, "operations:no-handshake"),
    ];
    std::thread::scope(|scope| {
        for (modes, args, code, expected) in cases {
            scope.spawn(move || expect(modes, args, code, expected));
        }
    });
}

#[test]
fn an_option_that_no_workload_knows_is_bad_input() {
    let ended = try_in(&TestDir::new(), "raft-kv", "--opt cass=false").with_code(254);
    assert!(ended.stderr.contains("`cass`"), "{}", ended.stderr);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn the_built_in_clients_pass() {
    for target in ["raft-kv", "quorum-kv", "primary-backup", "redis", "redis-lock", "etcd", "postgres"] {
        let ended = try_in(&TestDir::new(), target, "--recovery-limit 30s").with_code(0);
        assert!(target != "etcd" || !ended.stdout.contains("read-is-info"), "{}", ended.stderr);
    }
}
