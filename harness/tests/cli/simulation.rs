//! Simulated runs: `explore`, exact replay, and the guarantees of the built-in stores.

use checkers::registry::anomaly_matches;
use serde_json::{Value as Json, json};

use crate::program::{Ended, TestDir, finish, is_installed, schedule, stormglass};

/// A short run with many faults.
const SHORT: &str = "-t 3s -r 50 --fault-interval 500ms";

/// Runs `stormglass explore` on one thread, with these arguments split at whitespace.
#[track_caller]
pub fn explore(dir: &TestDir, args: &str) -> Ended {
    let mut command = stormglass(["explore", "--jobs", "1", "--json"]);
    command.args(args.split_whitespace()).arg("--out").arg(dir.out());
    finish(command)
}

/// Asserts that a seed is valid. The next seed replaces one whose coverage is insufficient.
#[track_caller]
pub fn assert_clean(args: &str) {
    let dir = TestDir::new();
    let mut found = Json::Null;
    for seed in 1..=5 {
        found = explore(&dir, &format!("{args} --seed {seed} --seeds 1")).json();
        assert_eq!(found["failed"], 0, "{args}: {found:#}");
        if found["valid"] == 1 {
            return;
        }
    }
    panic!("{args}: no seed had enough coverage: {found:#}");
}

/// Returns the first failure of an exploration that has one of these anomalies.
pub fn failure<'a>(found: &'a Json, anomalies: &[&str]) -> Option<&'a Json> {
    let is_wanted = |name: &str| anomalies.iter().any(|wanted| anomaly_matches(wanted, name));
    found["failures"].as_object()?.iter().find(|(name, _)| is_wanted(name)).map(|(_, failure)| failure)
}

/// Explores until a seed shows `anomaly`, and returns that failure.
#[track_caller]
pub fn find(dir: &TestDir, args: &str, anomaly: &str) -> Json {
    let found = explore(dir, &format!("{args} --seeds 30 --first={anomaly}")).with_code(1).json();
    failure(&found, &[anomaly]).unwrap_or_else(|| panic!("{args}: no {anomaly} in {found:#}")).clone()
}

#[test]
fn every_seed_has_the_same_trace_twice() {
    let found = explore(&TestDir::new(), &format!("raft-kv {SHORT} -f all --seeds 3 --twice")).json();
    assert!(found["repeated"] == 3 && found["failed"] == 0, "{found:#}");
}

#[test]
fn a_replay_repeats_the_trace_and_the_history_of_its_seed() {
    let (dir, args) =
        (TestDir::new(), format!("quorum-kv {SHORT} -f partition --bug quorum.one-replica-short"));
    let first = find(&dir, &args, "stale-read");
    let replay = |seed: u64| {
        let dir = TestDir::new();
        let mut command = stormglass(["explore", "--json", "--replay", &seed.to_string()]);
        command.args(args.split(' ')).arg("--out").arg(dir.out());
        (finish(command).json()["plan"]["simulation"]["trace"].take(), dir.history())
    };
    let seed = first["seed"].as_u64().unwrap();
    let (trace, history) = replay(seed);
    assert_eq!(trace, first["trace"]);
    assert!(!history.is_empty() && history == dir.history(), "the histories differ");
    assert!(dir.latest().join("report.html").is_file());
    assert_ne!(replay(seed + 1).0, trace);
}

#[test]
fn a_guided_search_does_not_depend_on_the_number_of_threads() {
    let states = |jobs: &str| {
        // The search varies schedules only after its first eight seeds.
        let args =
            "raft-kv -n 3 -c 2 -t 2s -r 10 --fault-interval 500ms -f partition,kill --seeds 12 --guided";
        let (dir, mut command) = (TestDir::new(), stormglass(["explore", "--json", "--jobs", jobs]));
        command.args(args.split(' ')).arg("--out").arg(dir.out());
        let found = finish(command).json();
        assert!(found["seeds"] == 12 && found["failed"] == 0, "{found:#}");
        (found["states"].clone(), found["simulated_seconds"].clone())
    };
    assert_eq!(states("1"), states("2"));
}

#[test]
fn the_safe_configurations_are_valid_under_faults() {
    for args in [
        "raft-kv -f partition,kill,membership --opt snapshot-threshold=20 --opt snapshot-chunk=100",
        "raft-kv -n 3 -w set -f pause,disk:lose-unsynced@all",
        "quorum-kv -f partition,kill,clock",
        "quorum-kv -f membership,pause",
        "quorum-kv -w convergence -r 200 -f partition,kill --opt preset=eventual",
        "primary-backup -f partition,kill,pause --opt backlog=3",
        "primary-backup -n 3 -f partition,kill --opt witness=n3",
        "primary-backup -n 3 -f partition,kill --opt replication=semi-sync",
        "redis-lock -n 3 -c 3 -f partition,pause",
    ] {
        let rate = if args.contains(" -r ") { "" } else { "-r 50" };
        assert_clean(&format!("{args} {rate} -t 3s --fault-interval 500ms"));
    }
}

/// `a_replay_repeats_the_trace_and_the_history_of_its_seed` has the bug of `quorum-kv`.
#[test]
fn a_seeded_bug_of_each_target_is_found_by_name() {
    let slow_faults = "-t 4s -r 50 --fault-interval 2s";
    for (args, anomaly) in [
        (
            format!("raft-kv {slow_faults} -f partition:primaries --bug raft.leader-reads-locally"),
            "stale-read",
        ),
        (format!("primary-backup {slow_faults} -f partition --bug backup.stale-primary-reads"), "stale-read"),
        ("redis-lock -t 2s -f none --bug lock.majority-not-checked".to_owned(), "two-holders"),
    ] {
        find(&TestDir::new(), &args, anomaly);
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn each_unsafe_option_is_exposed_by_the_fault_that_it_ignores() {
    for args in [
        "quorum-kv -f clock --opt preset=quorum",
        "quorum-kv -f partition --opt preset=eventual",
        "quorum-kv -f partition --opt preset=sloppy",
        "primary-backup -f partition --opt replication=async",
        "primary-backup -f partition --opt replication=semi-sync",
        "primary-backup -f pause --opt failover=timeout",
        "primary-backup -f partition:rolling --opt fencing=false",
        "primary-backup -f partition --opt reads=any",
    ] {
        let ended = explore(&TestDir::new(), &format!("{args} --fault-interval 2s --seeds 200 --first"));
        assert_eq!(ended.status.code(), Some(1), "{args}: {}{}", ended.stdout, ended.stderr);
    }
}

#[test]
fn a_fault_that_cannot_be_simulated_is_skipped() {
    let dir = TestDir::new();
    let args = format!("raft-kv --backend simulated {SHORT} -f kill,limit --seed 1");
    let ended = finish(dir.run(&args)).with_code(2);
    assert!(ended.stderr.contains("the fault `limit` is unavailable"), "{}", ended.stderr);
    assert!(ended.stdout.contains("Remove the unavailable fault from --faults"), "{}", ended.stdout);
    let history = dir.history();
    assert!(history.iter().any(|event| is_installed(event, "kill")));
    let limits: Vec<&Json> = history.iter().filter(|event| event["f"] == "limit").collect();
    assert!(!limits.is_empty());
    for event in limits {
        assert_eq!(event["outcome"], "skipped");
        assert!(event["evidence"]["reason"].as_str().unwrap().ends_with("use real nodes"), "{event}");
    }
}

#[test]
fn what_cannot_be_simulated_is_refused_with_a_remedy() {
    for (args, cause, remedy) in [
        ("etcd", "etcd cannot be simulated", "raft-kv"),
        ("raft-kv --client true", "programs run in real time", "use real nodes"),
        ("raft-kv --backend docker", "only simulates", "stormglass suite"),
        ("raft-kv --retries 1 --idempotency-keys", "would ignore the keys", "paxos-kv --opt mode=log"),
    ] {
        let dir = TestDir::new();
        let said = explore(&dir, args).with_code(254).stderr.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(said.contains(cause) && said.contains(remedy), "{args}: {said}");
        assert!(!dir.out().exists(), "{args} started a run");
    }
}

#[test]
fn a_retry_doubles_an_increment_unless_it_has_an_idempotency_key() {
    let dir = TestDir::new();
    let args = "paxos-kv --opt mode=log -w counter --retries 5 -t 3s -f kill@primaries,partition --fault-interval 500ms";
    let seed = find(&dir, args, "above-upper-bound")["seed"].take();
    explore(&dir, &format!("{args} --idempotency-keys --seed {seed} --seeds 1")).with_code(0);
}

#[test]
fn a_bug_in_reads_has_one_name_and_still_meets_its_other_names() {
    let args =
        "raft-kv -t 4s -r 50 --fault-interval 2s -f partition:primaries --bug raft.leader-reads-locally";
    let found = explore(&TestDir::new(), &format!("{args} --seeds 6")).with_code(1).json();
    assert_eq!(found["failures"].as_object().unwrap().keys().collect::<Vec<_>>(), ["stale-read"]);
    find(&TestDir::new(), args, "non-monotonic-read");
}

#[test]
fn a_lock_that_is_held_beyond_the_recovery_limit_is_valid() {
    let hold = "{ f = 'renew', repeat = 30, until = 'fail', delay = '300ms' }";
    let dir = TestDir::new();
    let text = format!(
        "check = 'lock-safety'\n[[load]]\neach = 'process'\n\
             sequence = [{{ f = 'acquire', until = 'ok', stagger = '100ms' }}, {hold}, {{ f = 'release' }}]"
    );
    let file = dir.file("long.toml", &text);
    let args = format!(
        "raft-kv --backend simulated -n 3 -c 3 -w {file} -f none -t 12s --recovery-limit 2s --seed 1"
    );
    let ended = finish(dir.run(&args)).with_code(0);
    assert!(!ended.stdout.contains("served almost nothing"), "{}", ended.stdout);
}

#[test]
fn primary_backup_elects_a_primary_when_all_servers_restart_at_different_positions() {
    let dir = TestDir::new();
    let delay = json!({"delay": {"mean-us": 101_080, "jitter-us": 25_270, "distribution": "uniform"}, "reorder": 0.12});
    let network = json!({"class": "network", "kind": "mixed", "aim": "primaries", "conditions": delay});
    let kill = json!({"class": "kill", "aim": "all", "nodes": ["n1", "n2", "n3", "n4"]});
    let steps = [
        json!({"id": 0, "at_ms": 10, "for_ms": 28, "fault": network}),
        json!({"id": 1, "at_ms": 38, "for_ms": 30, "fault": kill}),
    ];
    let file = dir.file("steps.json", &schedule(&steps));
    let found =
        explore(&dir, &format!("primary-backup -n 4 -c 2 -r 75 -t 80ms --schedule {file} --seeds 150"))
            .json();
    assert_eq!(found["failures"].get("not-recovered"), None);
}

#[test]
fn the_resize_drill_does_not_add_servers_that_a_membership_fault_has_wiped() {
    let faults = "-f drill:resize,membership:remove,membership:replace --fault-interval 450ms";
    let run = format!("raft-kv -n 4 -t 3s -r 100 {faults} --opt election-timeout=150ms --seed 170 --seeds 1");
    assert_eq!(explore(&TestDir::new(), &run).json()["failures"].get("not-recovered"), None);
}

#[test]
fn the_stored_run_of_each_system_tells_its_cause_and_has_the_trace_of_the_search() {
    for (args, words) in [
        ("raft-kv -f partition:primaries --bug raft.leader-reads-locally -t 3s", "without hearing from"),
        ("quorum-kv -f partition --opt preset=sloppy -t 2s", "in place of"),
        ("primary-backup -w set -f partition:primaries --opt replication=async -t 3s", "discarded set/"),
        ("paxos-kv -f partition --bug paxos.counts-acceptors-twice -t 2s", "3 of 5 accepted"),
        ("commit -w atomic-commit -f partition --bug commit.participant-decides-alone -t 2s", "timed out"),
        ("multi-leader -w counter -f none --opt conflicts=last-write -t 1s", "has a later timestamp"),
        ("shards -f none --bug shards.trusts-stale-routing -t 1s", "which it has given away"),
        ("cache -f partition --opt promise=linearizable -t 2s", "from its cache"),
        ("pbft -f none --bug pbft.quorum-of-2f -t 1s", "with 2 of 4 votes"),
    ] {
        let dir = TestDir::new();
        let args = format!("{args} -r 100 --fault-interval 700ms --seeds 100 --first");
        let (found, results) = (explore(&dir, &args).with_code(1).json(), dir.json("results.json"));
        let is_stored = |it: &Json| it["trace"] == results["plan"]["simulation"]["trace"];
        assert!(found["failures"].as_object().unwrap().values().any(is_stored), "{args}: {found:#}");
        let story = &results["explanation"]["cause"];
        assert!(story.to_string().contains(words), "{args}: {story:#}");
        // The clients of `pbft` take a vote, so no single node answers.
        let explanation = &results["explanation"];
        let names_the_liar = explanation["notes"].to_string().contains("n1 is Byzantine");
        assert_eq!(names_the_liar && explanation["node"].is_null(), args.starts_with("pbft"), "{args}");
        assert!(dir.latest().join("nodes/n2/server.log").metadata().unwrap().len() > 0, "{args}");
    }
}
