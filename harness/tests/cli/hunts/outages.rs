//! A race need not recur to be real: a hunt waits longer on the cluster that hangs.

use std::fs;

use serde_json::{Value as Json, json};

use super::{execute, fingerprints, folder};
use crate::program::{Ended, TestDir, schedule};

const HUNT: &str = "hunt stalls.toml -c 1 -r 100 --op-timeout 500ms --recovery-limit 2s --seed 1 --jobs 2 --no-shrink --json";
const KILLS: &str = "-f kill -t 1s --fault-interval 300ms --runs 4 --budget 1h";

fn project() -> TestDir {
    let dir = TestDir::new();
    dir.file("stalls.py", include_str!("stalls.py"));
    dir.file("stalls.toml", include_str!("stalls.toml"));
    dir
}

#[track_caller]
fn hunt(dir: &TestDir, behavior: &str, flags: &str) -> Ended {
    execute(dir.path(), &format!("{HUNT} {flags} --opt behavior={behavior}"))
}

#[track_caller]
fn assert_one_outage(hunt: &Json) {
    let [fingerprint] = fingerprints(hunt)[..] else { panic!("{hunt:#}") };
    assert!(fingerprint.starts_with("not-recovered: "), "{hunt:#}");
    assert_eq!(hunt["findings"][0]["weight"], "counts", "{hunt:#}");
}

#[test]
fn live_a_hang_that_never_recurs_fails_the_hunt_and_its_merge() {
    let dir = project();
    let hunt = hunt(&dir, "hangs", KILLS).with_code(1).json();
    assert_one_outage(&hunt);
    let history = fs::read_to_string(folder(dir.path(), &hunt, 0).join("run/history.jsonl")).unwrap();
    assert!(history.contains("longer-wait"));
    let _ = execute(dir.path(), "merge runs --out merged").with_code(1);
    let junit = fs::read_to_string(dir.path().join("merged/junit.xml")).unwrap();
    assert!(junit.contains("<failure") && !junit.contains("<skipped"), "{junit}");
}

#[test]
fn live_a_system_that_works_again_in_the_longer_wait_has_no_finding() {
    let dir = project();
    let hunt = hunt(&dir, "slow", KILLS).without_violation().json();
    assert!(fingerprints(&hunt).is_empty() && hunt["late"].as_u64() >= Some(1), "{hunt:#}");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_system_that_misses_the_given_limit_alone_is_too_slow() {
    let dir = project();
    assert_one_outage(&hunt(&dir, "always-slow", &format!("{KILLS} --first")).with_code(1).json());
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_hang_that_the_budget_cuts_off_is_watched_to_the_end() {
    let dir = project();
    let kill = json!({"id": 0, "at_ms": 200, "for_ms": 100, "fault": {"class": "kill", "aim": "one", "nodes": ["n1"]}});
    dir.file("kill.json", &schedule(&[kill]));
    assert_one_outage(&hunt(&dir, "hangs", "--schedule kill.json -t 1h --budget 20s").with_code(1).json());
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_hang_after_a_crash_at_the_first_start_counts() {
    if fs::OpenOptions::new().read(true).write(true).open("/dev/fuse").is_err() {
        return println!("skipped: /dev/fuse is not available");
    }
    let dir = project();
    let flags = "-f kill --when before:fsync(log)@first-start -t 1s --runs 3 --budget 1h";
    assert_one_outage(&hunt(&dir, "hangs", flags).with_code(1).json());
}
