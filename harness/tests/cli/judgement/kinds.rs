//! A summary names every kind of violation, the gravest first.

use super::{Project, SIMULATED};
use crate::program::Ended;

/// A poll returns two messages of an aborted transaction, and none returns a later, acknowledged one.
const TWO_KINDS: &str = r#"{"process":0,"type":"invoke","f":"txn","value":[["send",7,10],["send",7,11]]}
{"process":0,"type":"fail","f":"txn","value":[["send",7,10],["send",7,11]]}
{"process":1,"type":"invoke","f":"poll","value":[["poll"]]}
{"process":1,"type":"ok","f":"poll","value":[["poll",{"7":[[0,10],[1,11]]}]]}
{"process":2,"type":"invoke","f":"send","value":[["send",7,12]]}
{"process":2,"type":"ok","f":"send","value":[["send",7,[2,12]]]}
{"process":1,"type":"invoke","f":"poll","value":[["poll"]]}
{"process":1,"type":"ok","f":"poll","value":[["poll",{}]]}
"#;

#[test]
fn aborted_messages_lead_and_the_undelivered_one_is_named_too() {
    let project = Project::new();
    project.0.file("history.jsonl", TWO_KINDS);
    project.0.file("log.toml", r#"check = { checker = "kafka", complete = true }"#);
    let check = "check history.jsonl --workload log.toml";

    let results = project.execute(&format!("{check} --json")).with_code(1).json();
    assert_eq!(super::each(&results["explanation"]["groups"], "anomaly"), ["G1a", "unseen"]);
    assert_eq!(results["headline"]["anomaly"], "G1a");

    let summary = project.execute(check).with_code(1).stdout;
    assert!(
        summary.contains("also       Acknowledged message was never delivered: 1 violation"),
        "{summary}"
    );
}

/// Runs a suite on logs with a `lost-write`, and with an `unseen` message that the checker finds first.
fn suite_that_knows(finding: &str) -> Ended {
    let project = Project::new();
    project.0.file("log.py", include_str!("log.py"));
    project.0.file("log.toml", include_str!("log.toml"));
    project.write_suite(
        "log.toml -w messages -n 1 -c 2 -r 40 -t 2s -f none --keep-going",
        &super::known::entry(finding),
    );
    project.execute("suite suite.toml")
}

#[test]
fn an_entry_for_the_gravest_kind_accepts_the_lesser_one_but_not_the_reverse() {
    let _ = suite_that_knows("lost-write").with_code(0);
    let summary = suite_that_knows("unseen").with_code(1).stdout;
    assert!(summary.contains("lost-write"), "{summary}");
}

#[test]
fn data_that_was_missing_before_the_first_fault_is_not_dated_from_the_last() {
    let command = format!("run {SIMULATED} --opt behavior=drops --seed 1");
    let summary = Project::new().execute(&command).with_code(1).stdout;
    assert!(summary.contains("but already missing at"), "{summary}");
    let results = Project::new().execute(&format!("{command} --json")).with_code(1).json();
    let sentence = results["explanation"]["fault_sentence"].as_str().unwrap();
    assert!(sentence.starts_with("The first fault was recorded later"), "{sentence}");
    let next_step = results["explanation"]["next_step"].as_str().unwrap();
    assert!(!next_step.contains("disk"), "{next_step}");
}

#[test]
fn a_run_that_cannot_accuse_the_system_does_not_say_that_it_did_not_recover() {
    let run = Project::new().execute(&format!("run {SIMULATED} --opt behavior=garbles,refuses --seed 1"));
    let summary = run.with_code(2).stdout;
    assert!(summary.contains("The failures lasted until the end of the run"), "{summary}");
    assert!(!summary.contains("did not recover"), "{summary}");
}

#[test]
fn a_fault_without_followers_says_why_it_was_skipped() {
    let run =
        Project::new().execute("run raft-kv --backend simulated -n 1 -r 50 -t 3s -f pause@followers --json");
    let coverage = run.with_code(2).json()["coverage"].to_string();
    assert!(coverage.contains("no node is a follower of a known primary"), "{coverage}");
}
