//! The tests that need real checkers are in `harness/tests/cli/explain.rs`.

use std::time::Duration;

use checkers::evidence::Finding;
use checkers::{CheckResult, Evidence};
use rand::SeedableRng;
use rand::seq::IndexedRandom;
use serde_json::json;

use super::*;
use crate::account::log_step::LogStep;
use crate::judgement::rules::coverage::Requirements;
use crate::record::check_results::{CheckerResult, CheckerResults, Recovery};
use crate::record::coverage::Coverage;
use crate::record::early_end::RunError;
use crate::testing::{history, writes};

fn results(history: &History, result: CheckResult, recovered: bool, error: &RunError) -> RunResults {
    let checkers = CheckerResults(vec![("c".to_owned(), CheckerResult::new(result, Duration::ZERO))]);
    let recovery = Recovery {
        recovered: Some(recovered),
        seconds: Some(20.0),
        reason: "no client was served".to_owned(),
    };
    let coverage = Coverage::of(history, &Requirements::of_file());
    RunResults { plan: json!({"target": "t"}), ..RunResults::new(checkers, coverage, recovery, error) }
}

fn invalid(findings: impl IntoIterator<Item = Finding>) -> CheckResult {
    CheckResult::invalid("a", findings.into_iter().map(Evidence::Finding).collect())
}

#[test]
fn an_unknown_anomaly_has_its_name_as_title() {
    assert_eq!(anomaly_title("G1c"), "Circular information flow (G1c)");
    assert_eq!(anomaly_title("my-own-check"), "My own check");
}

#[test]
fn the_advice_names_only_the_parts_that_the_system_has() {
    // Without a fault, no disk is suspected.
    let kill = r#"{"time":0,"process":"nemesis","type":"info","f":"kill","value":{"action":"install"},"outcome":"installed"}"#;
    let history = history(&format!("{kill}\n{}", writes(1, 0, 0)));
    for (plan, has_disk, has_replicas) in [
        (json!({"target": "t", "nodes": ["n1", "n2"]}), true, true),
        (json!({"target": "t", "nodes": ["n1"]}), true, false),
        (json!({"target": "t", "nodes": ["db:1"], "endpoints": ["db:1"]}), true, true),
        (json!({"target": "maelstrom", "nodes": ["n1", "n2"]}), false, true),
        (json!({"target": "maelstrom", "nodes": ["n1"]}), false, false),
    ] {
        let lost = Finding::new(&history, "lost", "1 is lost".to_owned(), &[1]);
        let results = RunResults { plan, ..results(&history, invalid([lost]), true, &RunError::None) };
        let step = Explanation::of(&results, &history).next_step.unwrap();
        assert_eq!((step.contains("disk"), step.contains("replicas")), (has_disk, has_replicas), "{step}");
    }
}

#[test]
fn the_next_step_points_only_to_logs_with_content() {
    let dir = tempfile::tempdir().unwrap();
    for (node, log) in [("n1", ""), ("n10", "started")] {
        std::fs::create_dir_all(dir.path().join("nodes").join(node)).unwrap();
        std::fs::write(dir.path().join("nodes").join(node).join("server.log"), log).unwrap();
    }
    let reworded = |nodes: &[&str], then: Option<&str>| {
        let nodes = nodes.iter().map(|node| (*node).to_owned()).collect();
        let step = LogStep { nodes, part: " around 1.000 s".to_owned(), then: then.map(str::to_owned) };
        let mut it = Explanation::default().reading(step);
        it.avoid_empty_logs(dir.path());
        it.next_step.unwrap()
    };
    assert_eq!(reworded(&["n1"], Some("check the lease, and the term")), "Check the lease, and the term.");
    assert!(reworded(&["n1"], None).starts_with("The server logged nothing."));
    let both = reworded(&["n1", "n10"], Some("check it"));
    assert_eq!(both, "Read the logs of n1 and n10 around 1.000 s, and check it.");
    assert_eq!(reworded(&["db:1"], None), "Read the log of db:1 around 1.000 s.");
}

#[test]
fn clients_are_numbered_as_clients_and_the_json_keeps_the_process() {
    let history = history(&writes(1, 0, 12));
    let finding =
        Finding::new(&history, "deadlock", "processes 12 and 13 misled process 13".to_owned(), &[24]);
    let mut results = results(&history, invalid([finding]), true, &RunError::None);
    results.plan["concurrency"] = 10.into();
    let it = Explanation::of(&results, &history);
    assert_eq!(it.sentence, "Clients 2 and 3 misled client 3.");
    assert_eq!(json!(it.operations[0])["process"], 13);
    assert!(it.markdown(&results).contains("| 3 |"));
    assert!(it.brief(&results, BriefFormat::Text(80)).contains("client 3: write"));
}

#[test]
fn every_outcome_has_a_title() {
    let history = history(&writes(30, 0, 0));
    let (valid, failed) = (|| CheckResult::valid("a"), |cause: &str| RunError::Failed(cause.to_owned()));
    let exited = "deploying t failed: node n1: the server exited while starting; the end of its log /l:";
    for (result, error, outcome, line) in [
        (valid(), RunError::None, Outcome::Valid, "No violation found. "),
        (valid(), RunError::Interrupted, Outcome::Interrupted, "Interrupted after 30 ms. No violation"),
        (valid(), failed("no space"), Outcome::HarnessFailure, "The harness failed. No space."),
        (valid(), failed(exited), Outcome::NotStarted, "The server on n1 did not start. "),
        (
            CheckResult::unknown("a", "too hard"),
            RunError::None,
            Outcome::Unknown,
            "No verdict: the checker c",
        ),
    ] {
        let it = Explanation::of(&results(&history, result, true, &error), &history);
        assert!(it.outcome == outcome && it.line().starts_with(line), "{it:?}");
    }
}

#[test]
fn failed_recovery_names_the_fault_and_the_server() {
    let faults = r#"
{"time":40000000,"process":"nemesis","type":"info","f":"kill","value":{"id":1,"action":"install","nodes":["n1"]},"outcome":"installed"}
{"time":50000000,"process":"nemesis","type":"info","f":"kill","value":{"id":1,"action":"heal"},"outcome":"indeterminate","evidence":{"reason":"node n1: the server did not answer; the end of its log /l:\nlocked"}}
{"time":60000000,"process":"nemesis","type":"info","f":"phase","value":{"phase":"recovery"}}"#;
    let history = history(&(writes(30, 0, 0) + faults));
    for result in [CheckResult::valid("a"), CheckResult::unknown("a", "no final read")] {
        let it = Explanation::of(&results(&history, result, false, &RunError::None), &history);
        assert_eq!(it.title, "The system did not recover after a kill of n1");
        assert_eq!(it.extent.unwrap(), "No operation succeeded after 0.030 s.");
        assert_eq!((it.node.as_deref(), it.log_tail), (Some("n1"), vec!["locked".to_owned()]));
    }
}

#[test]
fn no_output_calls_a_run_valid_that_did_not_recover() {
    let history = history(&writes(30, 0, 0));
    let results = results(&history, CheckResult::valid("a"), false, &RunError::None);
    let it = Explanation::of(&results, &history);
    for text in [it.markdown(&results), it.brief(&results, BriefFormat::Text(80))] {
        assert!(text.contains("not recovered, exit code 3"), "{text}");
    }
    let page = crate::report::render(&crate::report::ReportInput::of_history(&results, &history));
    assert!(page.contains("<title>not recovered"));
}

#[test]
fn failed_recovery_names_the_fault_that_began_when_the_service_ended() {
    let faults = r#"
{"time":31000000,"process":"nemesis","type":"info","f":"pause","value":{"id":1,"action":"install","nodes":["n1"],"began":1000000},"outcome":"installed"}
{"time":900000000,"process":"nemesis","type":"info","f":"kill","value":{"id":2,"action":"install","nodes":["n2"],"began":29000000},"outcome":"installed"}
{"time":990000000,"process":"nemesis","type":"info","f":"phase","value":{"phase":"recovery"}}"#;
    let history = history(&(writes(30, 0, 0) + faults));
    let it = Explanation::of(&results(&history, CheckResult::valid("a"), false, &RunError::None), &history);
    assert_eq!(it.title, "The system did not recover after a kill of n2, and 1 other fault");
}

#[test]
fn allowed_anomalies_are_left_out_and_uncounted_ones_are_a_lower_bound() {
    let history = history(&writes(30, 0, 0));
    let finding = |name| Finding::new(&history, name, "process 0 was wrong at event 3".to_owned(), &[2]);
    let result =
        invalid(["lost-update", "G1a"].map(finding)).with("allowed-anomaly-types", vec!["lost-update"]);
    let it = Explanation::of(&results(&history, result, false, &RunError::Interrupted), &history);
    assert_eq!(it.line(), "Read of an aborted write (G1a). Client 0 was wrong at 0.002 s.");
    assert_eq!(it.extent.unwrap(), "The check found at least 1 violation.");
    assert_eq!(it.notes.len(), 2, "the interruption and the failed recovery");
}

#[test]
fn any_text_fits_the_brief_and_stays_text() {
    let pieces = ["\"", "\\", "\x1b", "\n", "語", "<b>", "|", "process 1", "at event 3", "(events 2-3", " "];
    let history = history(&writes(30, 0, 0));
    let mut random = rand_chacha::ChaCha8Rng::seed_from_u64(1);
    for length in [0, 1, 3, 10, 30, 100, 200, 1000].repeat(3) {
        let mut text = || (0..length).map(|_| *pieces.choose(&mut random).unwrap()).collect::<String>();
        let finding =
            |_| Finding::new(&history, &text(), text(), &[0, 2, 4, 999]).about(&history, text().into(), true);
        let result = invalid((0..10).map(finding));
        let mut results = results(&history, result, false, &RunError::Failed(text()));
        results.plan = json!({"target": text(), "rerun": "x".repeat(length * 4)});
        let it = Explanation::of(&results, &history);
        for format in [BriefFormat::Json, BriefFormat::Text(40)] {
            let brief = it.brief(&results, format);
            assert!(brief.len() < 1999 && !brief.contains('\x1b'), "{brief}");
        }
        assert!(!it.markdown(&results).contains(['<', '\x1b']));
        assert_eq!(
            serde_json::from_value::<Explanation>(json!(it)).unwrap(),
            Explanation { log_step: None, ..it }
        );
    }
}
