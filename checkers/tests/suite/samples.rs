//! Reads and checks the small files in `tests/samples`. They cover the same formats and checkers as the
//! corpus, which a clone of the repository does not have.

use std::path::{Path, PathBuf};

use checkers::Verdict::{Invalid, Unknown, Valid};
use checkers::formats::Format;
use checkers::registry::{checker_by_name, linearizable_by_name};
use checkers::transactions::history::Holds;
use checkers::transactions::isolation::{Isolation, Level};
use checkers::{Budget, Checker, History, Verdict};

use crate::formats_corpus::{count, read};
use crate::transactions_elle::detail;

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/samples")
}

/// Returns all samples, sorted.
pub fn files() -> Vec<PathBuf> {
    let mut files: Vec<_> = std::fs::read_dir(folder()).unwrap().map(|entry| entry.unwrap().path()).collect();
    files.sort();
    files
}

fn format_of(name: &str) -> Format {
    match name.rsplit('.').next() {
        Some("edn") => Format::Edn,
        Some("json") => Format::Json,
        Some("log") => Format::JepsenLog,
        _ if name.starts_with("kv-") => Format::Kv,
        _ => Format::Awdit,
    }
}

fn sample(name: &str) -> History {
    read(&folder().join(name), format_of(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
}

#[track_caller]
fn assert_result(checker: &dyn Checker, name: &str, verdict: Verdict, reason: &str) {
    let result = checker.check(&sample(name), &Budget::default());
    assert_eq!(result.verdict, verdict, "{name}: {}", result.reason);
    assert!(result.reason.contains(reason), "{name}: {}", result.reason);
}

#[test]
fn every_sample_is_detected_and_read_completely() {
    assert!(!files().is_empty());
    for file in files() {
        let name = file.file_name().unwrap().to_str().unwrap();
        let text = std::fs::read_to_string(&file).unwrap();
        // Every other line is a comment, a bracket or a separator.
        let events = text.lines().filter(|line| !line.starts_with([';', '[', ']', '-', '='])).count();
        assert_eq!(count(&sample(name), format_of(name)), events, "{name}");
    }
}

#[test]
fn registers_mutexes_and_stores_have_their_verdicts() {
    for (model, name, verdict, reason) in [
        ("cas-register", "register-concurrent.json", Valid, ""),
        ("cas-register", "register-late-write.log", Valid, ""),
        ("cas-register", "register-stale-read.log", Invalid, "cas [1,2] (events 2-3) cannot be explained"),
        ("cas-register", "register-failed-write.edn", Invalid, "read 2 (events 4-5)"),
        ("cas-register", "register-nothing-observed.edn", Unknown, "nothing to check"),
        ("mutex", "mutex-handover.edn", Valid, ""),
        ("mutex", "mutex-two-holders.edn", Invalid, "held the lock at once"),
        ("kv", "kv-concurrent.txt", Valid, ""),
        ("kv", "kv-reordered.txt", Invalid, "it can only be \"ab\""),
    ] {
        assert_result(&*linearizable_by_name(model).unwrap(), name, verdict, reason);
    }
}

#[test]
fn invariants_have_their_verdicts_and_messages() {
    for (checker, name, verdict, reason) in [
        ("bank", "bank-transfer.edn", Valid, ""),
        ("bank", "bank-half-transfer.edn", Invalid, "sum to 7 instead of 10"),
        ("bank", "bank-overdrawn.json", Invalid, "event 5 shows a negative balance of -2 for account 0"),
        ("counter", "counter-unanswered-add.json", Valid, ""),
        ("counter", "counter-never-read.edn", Unknown, "no read succeeded"),
        ("set", "set-complete.edn", Valid, ""),
        ("set", "set-lost.edn", Invalid, "element 1 was acknowledged"),
        ("set-full", "set-complete.edn", Valid, ""),
        ("set-full", "set-lost.edn", Invalid, "element 1 was acknowledged"),
        ("comments", "comments-reversed.edn", Invalid, "sees 2, whose write began at event 3, but not 1"),
        ("long-fork", "long-fork.edn", Invalid, "event 2 sees the write to key 0 but not to key 1"),
    ] {
        let checker = checker_by_name(checker).unwrap();
        checker.understands(&sample(name)).unwrap_or_else(|error| panic!("{name}: {error}"));
        assert_result(&*checker, name, verdict, reason);
    }
    // A checker for another workload has no verdict.
    assert_result(&*checker_by_name("counter").unwrap(), "bank-transfer.edn", Unknown, "");
}

#[test]
fn transactions_have_their_anomalies_and_rule_out_their_models() {
    for (checker, name, anomalies, ruled_out) in [
        ("list-append", "append-serial.edn", "", ""),
        ("list-append", "append-write-cycle.edn", "G0", "read-uncommitted"),
        ("list-append", "append-aborted-read.edn", "G1a", "read-committed"),
        ("list-append", "append-read-skew.edn", "G-single-item", "consistent-view repeatable-read"),
        ("list-append", "append-stale-read.edn", "G-single-item-realtime", "strong-snapshot-isolation"),
        ("rw-register", "rw-circular.edn", "G1c", "read-committed"),
        ("rw-register", "rw-write-skew.edn", "G2-item", "repeatable-read"),
        ("closed-predicate", "predicate-write-skew.edn", "G2", "serializable"),
    ] {
        let result = checker_by_name(checker).unwrap().check(&sample(name), &Budget::default());
        assert_eq!(result.verdict, if anomalies.is_empty() { Valid } else { Invalid }, "{name}");
        assert_eq!(detail(&result, "anomaly-types").join(" "), anomalies, "{name}");
        assert_eq!(detail(&result, "not").join(" "), ruled_out, "{name}");
    }
}

#[test]
fn sessions_keep_their_level_and_no_stronger_one() {
    for (name, verdicts) in [
        ("sessions-read-committed.txt", [Valid, Invalid, Invalid]),
        ("sessions-read-atomic.txt", [Valid, Valid, Invalid]),
        ("sessions-causal.txt", [Valid, Valid, Valid]),
    ] {
        let levels = [Level::ReadCommitted, Level::ReadAtomic, Level::Causal];
        for (level, verdict) in levels.into_iter().zip(verdicts) {
            assert_result(&Isolation::new(level, Holds::Registers), name, verdict, "");
        }
    }
}
