//! The workloads for transactions, ids and logs on real servers, and the set-up phase.

use crate::client_programs::{PROGRAMS, PYTHON, installed};
use crate::fixtures::{Etcd, Redis};
use crate::program::{Ended, TestDir, finish, stormglass};

/// Each workload with a bug of the serial store, its anomaly, and words of its explanation.
const CASES: [(&str, &str, &str, &str); 8] = [
    ("bank", "loses-update", "wrong-total", "the total must stay 100"),
    ("long-fork", "forks", "long-fork", "opposite orders"),
    ("monotonic", "backdates", "value-order", "Values decreased"),
    ("rw-register", "commits-aborted", "G1a", "aborted write"),
    ("unique-ids", "snapshots", "duplicated", "Duplicate id"),
    ("write-skew --opt isolation=serializable", "snapshots", "G2-item", "Write skew"),
    ("write-skew --opt predicates=true", "snapshots", "g2", "s), but each"),
    ("kafka --opt settle=0", "forgets", "lost-write", "Message"),
];

/// Performs a run that has enough operations for a verdict, however busy the machine is.
fn decided(dir: &TestDir, args: &str, ms: u32) -> Ended {
    finish(dir.run(&format!("{args} -t {ms}ms --min-operations 80 --op-timeout 10s --seed 1")))
}

fn words(ended: &Ended) -> String {
    ended.stdout.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Returns the arguments for a run of `workload` against the served store with `bug`.
fn served(dir: &TestDir, workload: &str, bug: &str) -> String {
    let (name, script) = (workload.split(' ').next().unwrap(), format!("{PROGRAMS}/served_store.py"));
    let text = format!(
        "workloads = ['{name}']\n[node]\ncommand = '{PYTHON}'\n\
         args = ['-BS', '{script}', '{{{{ node.client_ip }}}}', 'requests', '{bug}']\n\
         [client]\nprotocol = 'json-lines'\naddress = '{{{{ node.client_ip }}}}:7000'\n\
         command = ['{PYTHON}', '-S', '{script}']\n"
    );
    format!("{} -n 1 -c 3 -r 200 -w {workload}", dir.file("store.toml", &text))
}

/// Also checks each history without its plan.
fn assert_all_valid(system: &str) {
    std::thread::scope(|scope| {
        for (workload, ..) in
            CASES.iter().filter(|case| system.starts_with("redis") || !case.0.starts_with("kafka"))
        {
            scope.spawn(move || {
                let dir = TestDir::new();
                decided(&dir, &format!("{system} -c 3 -r 100 -w {workload}"), 800).with_code(0);
                let history = std::fs::read_to_string(dir.latest().join("history.jsonl")).unwrap();
                let copy = dir.file("copy.jsonl", &history);
                finish(stormglass(["check", copy.as_str(), "-w"].into_iter().chain(workload.split(' '))))
                    .with_code(0);
            });
        }
    });
}

#[test]
fn live_redis_is_valid_and_keeps_no_keys() {
    let Some(redis) = Redis::start(&[]) else { return };
    assert_all_valid(&format!("redis --endpoint {}", redis.address()));
    assert_eq!(redis.request("keys *"), "");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn redis_cluster_is_valid_and_keeps_no_keys() {
    let Some(servers) = Redis::cluster("redis-8", 2, 0, &[]) else { return };
    for mode in ["server", "watch"] {
        assert_all_valid(&format!("redis --endpoint {} --opt transactions={mode}", servers[0].address()));
    }
    assert!(servers.iter().all(|server| server.request("keys *").is_empty()));
}

#[test]
fn live_etcd_is_valid_and_keeps_no_keys() {
    let Some(etcd) = Etcd::start("etcd-3.4", &[]) else { return };
    assert_all_valid(&format!("etcd --endpoint {}", etcd.address()));
    assert_eq!(etcd.request("get --prefix --keys-only stormglass"), "");
}

#[test]
fn live_the_set_up_precedes_the_load_and_is_not_coverage() {
    if !installed() {
        return;
    }
    let dir = TestDir::new();
    let run = |bug, args| decided(&dir, &format!("{} --faults none {args}", served(&dir, "bank", bug)), 500);
    run("none", "").with_code(0);
    let answers: Vec<_> = dir.history().into_iter().filter(crate::program::is_ok).collect();
    assert_eq!(answers[0]["f"], "open");
    assert_eq!(dir.json("results.json")["coverage"]["operations"]["ok"], answers.len() - 2);

    let failed = words(&run("cannot-open", "--recovery-limit 100ms").with_code(255));
    assert!(failed.contains("`open` did not succeed") && failed.contains("no such table"), "{failed}");
    assert!(dir.history().iter().all(|event| event["f"] != "transfer"));
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn each_workload_names_a_bug_under_kills_and_accepts_the_correct_store() {
    for (workload, bug, anomaly, explanation) in CASES.into_iter().filter(|_| installed()) {
        let dir = TestDir::new();
        let run = |bug| {
            decided(
                &dir,
                &format!("{} --faults kill --fault-interval 1s --keep-going", served(&dir, workload, bug)),
                3000,
            )
        };
        run("none").with_code(0);
        let text = words(&run(bug).with_code(1));
        assert!(text.contains(explanation), "{text}");
        assert_eq!(dir.json("results.json")["headline"]["anomaly"], anomaly, "{text}");
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn the_documented_write_skew_is_allowed_only_by_the_weaker_level() {
    let page = include_str!("../../../docs/reference/workloads.md");
    let lines = page.lines().filter(|line| line.contains("--workload write-skew"));
    let commands: Vec<_> =
        lines.filter_map(|line| line.strip_prefix("stormglass run ")?.split('#').next()).collect();
    for (at, code, expected) in [(0, 1, "Write skew"), (1, 0, "The check found G2-item")] {
        if installed() {
            let text = words(&decided(&TestDir::new(), commands[at], 1000).with_code(code));
            assert!(text.contains(expected), "{text}");
        }
    }
}
