use std::time::Duration;

use checkers::CheckResult;
use checkers::evidence::{Evidence, SetElementEvidence};
use serde_json::json;

use super::*;
use crate::judgement::rules::coverage::Requirements;
use crate::record::check_results::{CheckerResult, CheckerResults, Recovery};
use crate::record::coverage::Coverage;
use crate::record::early_end::RunError;
use crate::record::stats::Stats;
use crate::testing::{history, writes};

fn results(sentence: &str, plan: serde_json::Value, faults: &[&str]) -> RunResults {
    let evidence = SetElementEvidence {
        element: 7.into(),
        problem: "lost".to_owned(),
        sentence: sentence.to_owned(),
        operations: Vec::new(),
    };
    let history = history(&writes(30, 2, 1));
    let check_result = CheckResult::invalid("set-full", vec![Evidence::SetElement(evidence)]);
    let checkers: CheckerResults =
        [("set".to_owned(), CheckerResult::new(check_result, Duration::from_millis(1234)))]
            .into_iter()
            .collect();
    let coverage = Coverage::of(&history, &Requirements::of_run(faults.iter().copied()));
    let recovery = Recovery { recovered: Some(true), seconds: Some(1.25), reason: String::new() };
    RunResults {
        stats: Stats::of(&history),
        seed: Some(7),
        plan,
        ..RunResults::new(checkers, coverage, recovery, &RunError::None)
    }
}

#[test]
fn terminal_summary_matches_snapshot() {
    let plan = json!({"target": "raft-kv", "workload": "set", "rerun": "stormglass run raft-kv --seed 7"});
    let results = results("element 7 was acknowledged and never seen again", plan, &["kill"]);
    let summary = Summary { results: &results, report: Some("runs/latest/report.html") };
    let expected = "\
✕ INVALID  raft-kv · set  (exit code 1)
  Acknowledged data was lost
  Element 7 was acknowledged and never seen again. The check found at least 1 violation.
  Checked for lost and unexpected elements in the final reads.

  checkers   ✕ invalid: set
  coverage   insufficient: The fault `kill` was requested but never tried.
             kill: 0 injected, 0 healed
  operations 33: 90.9 % ok, 6.1 % failed, 3.0 % unknown in 0.0 s; write p50 1.0 ms, p99 1.0 ms
  next       Check that a write is on disk and on enough replicas before it is acknowledged.
  report     runs/latest/report.html
  run again  stormglass run raft-kv --seed 7
";
    assert_eq!(summary.terminal(Color::Off), expected);
    let colored = summary.terminal(Color::On);
    assert_eq!(colored.replace("\x1b[1;31m", "").replace("\x1b[1m", "").replace("\x1b[0m", ""), expected);
}

#[test]
fn hostile_text_is_escaped_and_truncated() {
    let evil = format!("\x1b[2J<script>|`a`\0\r\n@everyone {}", "x".repeat(1 << 20));
    let rerun = format!("stormglass run {}", "--faults partition,kill ".repeat(12).trim_end());
    let classes: Vec<String> = (0..40).map(|n| format!("{n}{evil}")).collect();
    let classes: Vec<&str> = classes.iter().map(String::as_str).collect();
    let results = results(&evil, json!({"target": evil, "rerun": rerun}), &classes);
    let summary = Summary { results: &results, report: Some("r.html") };
    let text = summary.terminal(Color::Off);
    assert!(text.lines().count() <= 30, "{text}");
    for line in text.lines() {
        assert!(line.chars().count() <= WIDTH, "{line}");
        assert!(!line.contains(|c: char| c.is_control()), "{line:?}");
    }
    let markdown = summary.markdown();
    assert!(!markdown.contains("<script>") && !markdown.contains(" @everyone") && !markdown.contains('\x1b'));
    assert!(markdown.contains("\\`a\\`") && markdown.len() < 100_000);
}

#[test]
fn code_cannot_end_its_block() {
    assert_eq!(markdown::fenced("sh", "a ```` b"), "`````sh\na ```` b\n`````\n");
}

#[test]
fn only_a_system_that_served_and_recovered_is_green() {
    for (lines, load_ms, recovered, head) in [
        (writes(30, 30, 0), 1000, true, "✓ VALID"),
        (writes(30, 0, 0), 9000, true, "! VALID"),
        (writes(30, 900, 0), 1000, true, "! VALID"),
        (writes(30, 900, 0).replace("write", "acquire"), 9000, true, "✓ VALID"),
        (writes(30, 0, 0), 1000, false, "! NOT RECOVERED"),
        (writes(3, 0, 0), 1000, false, "! NOT RECOVERED"),
    ] {
        let history = history(&lines);
        let valid = CheckerResult::new(CheckResult::valid("a"), Duration::ZERO);
        let coverage = Coverage::of(&history, &Requirements::of_run([""; 0]));
        let recovery = Recovery { recovered: Some(recovered), ..Recovery::default() };
        let results = RunResults {
            stats: Stats::of(&history),
            plan: json!({"rate": 100, "time_limit_ms": load_ms}),
            ..RunResults::new(
                CheckerResults(vec![("c".to_owned(), valid)]),
                coverage,
                recovery,
                &RunError::None,
            )
        };
        let summary = Summary { results: &results, report: None };
        let text = summary.terminal(Color::Off);
        assert!(text.starts_with(head), "{text}");
        assert_eq!(text.contains("served almost nothing"), head == "! VALID", "{text}");
        assert_eq!(summary.terminal(Color::On).contains("32m"), head == "✓ VALID");
        assert_eq!(summary.markdown().contains('✅'), head == "✓ VALID");
    }
}

#[test]
fn a_valid_run_keeps_its_warnings_and_has_its_verdict_on_the_last_screen() {
    let history = history(&writes(30, 0, 0));
    let valid = CheckerResult::new(CheckResult::valid("a"), Duration::ZERO);
    let checkers = CheckerResults(vec![("c".to_owned(), valid)]);
    let coverage = Coverage::of(&history, &Requirements::of_run([""; 0]));
    let recovery = Recovery { recovered: Some(true), ..Recovery::default() };
    let results = RunResults::new(checkers, coverage, recovery, &RunError::None);
    for (count, verdicts) in [(1, 1), (5, 2)] {
        let warnings = (0..count).map(|n| format!("{}end-{n}", "word ".repeat(60))).collect();
        let overview = Overview { warnings, ..Overview::default() };
        let text = Summary { results: &results, report: None }.with(&overview).terminal(Color::Off, 80);
        assert!((0..count).all(|n| text.contains(&format!("end-{n}"))), "{text}");
        assert!(text.lines().rev().take(23).any(|line| line.contains(" VALID ")), "{text}");
        assert_eq!(text.matches(" VALID ").count(), verdicts, "{text}");
    }
}

#[test]
fn the_markdown_names_a_broken_invariant() {
    let results = results("element 7 was lost", json!({}), &[]);
    let mut overview = Overview::of(&results, &history(""));
    overview.explanation.invariant = Some("At 1 s, n1 aborted what n2 had committed.".to_owned());
    let markdown = Summary { results: &results, report: None }.with(&overview).markdown();
    assert!(markdown.contains("- Broken invariant: At 1 s, n1 aborted what n2 had committed."), "{markdown}");
}
