//! Tests of JUnit, the summary, the page and the trend.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::Value;

use super::KnownIssue;
use super::campaign::{Attempt, Campaign, CampaignResults, Plan, PlannedCase, RunKey, RunRecord};
use crate::account::suite_run::SuiteRun;

const AWKWARD: &str = "<b> & ]]> \"'` | ![x](y) \0\x1b[31m\r\n\u{fffe}\u{ffff}\u{1f600}";

fn plan(night: u64, cases: usize, runs: u64) -> Plan {
    let case = |number| {
        let seeds = (1..=runs).map(|run| night * 1000 + run).collect();
        PlannedCase::new(format!("c{number}"), "stormglass run x".to_owned(), "valid".parse().unwrap(), seeds)
    };
    let mut plan = Plan::new("Night".to_owned(), "program".to_owned(), (0..cases).map(case).collect());
    (plan.id, plan.seed) = (Some(format!("night-{night}")), Some(night));
    plan
}

fn record(key: RunKey, exit_code: u8, reason: &str) -> RunRecord {
    let anomalies = if exit_code == 1 { vec!["lost".to_owned()] } else { Vec::new() };
    let reason = format!("reason {exit_code}{reason}");
    let mut record = RunRecord::new(
        key,
        SuiteRun {
            seed: key.seed,
            attempt: key.repetition,
            exit_code,
            reason,
            anomalies,
            ..SuiteRun::default()
        },
    );
    record.details.attempt_id = exit_code.to_string();
    record
}

/// Runs the first shard, with the exit codes that each run has in its attempts.
fn judged(plan: Plan, reason: &str, codes: impl Fn(RunKey) -> Vec<u8>) -> CampaignResults {
    let mut campaign = Campaign::new(plan.clone());
    let mut attempt = Attempt::new("a".to_owned(), 1);
    attempt.complete = true;
    campaign.add_attempt(attempt);
    for (key, _) in plan.runs().filter(|(_, shard)| *shard == 1) {
        for code in codes(key) {
            campaign.add(record(key, code, reason));
        }
    }
    campaign.judge(None)
}

fn random(seed: u64) -> CampaignResults {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let (shards, runs) = (rng.random_range(1..4), rng.random_range(1..4));
    let trouble = [0.0, 0.05, 0.1, 0.3][rng.random_range(0..4)];
    let mut plan = plan(7, rng.random_range(1..4), runs as u64);
    (plan.shards, plan.min_share) = (Some(shards), rng.random_bool(0.2).then_some(0.8));
    if rng.random_bool(0.6) {
        (plan.id, plan.seed) = (None, None);
    }
    let mut expected = Vec::new();
    // The first two names are equal after escaping.
    for (case, name) in plan.cases.iter_mut().zip(["a\n", "a\\n", "campaign"]) {
        let (word, code) = [("valid", 0), ("invalid:lost", 1), ("not-recovered", 3)][rng.random_range(0..3)];
        expected.push(code);
        (case.name, case.expected, case.control) =
            (name.to_owned(), word.parse().unwrap(), case.command.clone());
        (case.repeat, case.controls) = (rng.random_range(1..3), rng.random_range(0..3));
        case.least = rng.random_range(0..=runs * case.repeat);
        case.shards = (0..runs * case.repeat + case.controls).map(|_| rng.random_range(1..=shards)).collect();
        if rng.random_bool(0.2) {
            let [anomaly, link, until] = ["lost", AWKWARD, "2099-01-01"].map(str::to_owned);
            case.known =
                vec![KnownIssue { anomaly, link, until, always: rng.random(), expired: rng.random() }; 2];
        }
    }
    let mut campaign = Campaign::new(plan.clone());
    for shard in 1..=shards {
        for number in 0..if rng.random_bool(trouble) { 0 } else { rng.random_range(1..3) } {
            let mut attempt = Attempt::new(format!("{shard}-{number}"), shard);
            attempt.complete = !rng.random_bool(trouble);
            attempt.unavailable.extend(rng.random_bool(trouble).then(|| (0, AWKWARD.to_owned())));
            for (key, _) in plan.runs().filter(|(_, owner)| *owner == shard) {
                let usual = if key.control { 0 } else { expected[key.case] };
                let code = if rng.random_bool(trouble) {
                    [0, 1, 2, 3, 130, 255][rng.random_range(0..6)]
                } else {
                    usual
                };
                if !rng.random_bool(2.0 * trouble) && !attempt.unavailable.contains_key(&key.case) {
                    campaign.add(record(key, code, AWKWARD));
                }
            }
            campaign.add_attempt(attempt);
        }
    }
    let results = campaign.judge(rng.random_bool(0.4).then_some(1));
    if rng.random_bool(0.2) { results.suite.into() } else { results }
}

/// Reads reports with junitparser, or returns `None` if it is not installed.
fn parsed(reports: &[String]) -> Option<Vec<Value>> {
    let python = || Command::new("/usr/bin/python3");
    if !python().args(["-c", "import junitparser"]).output().is_ok_and(|output| output.status.success()) {
        let is_required = std::env::var_os("STORMGLASS_REQUIRE_SERVERS").is_some_and(|value| value == "1");
        assert!(!is_required, "junitparser is not installed; run ci/setup.sh");
        println!("skipped: junitparser is not installed");
        return None;
    }
    let (dir, mut command) = (tempfile::tempdir().unwrap(), python());
    command.current_dir(dir.path()).args(["-c", include_str!("../../../tests/read_junit.py")]);
    for (number, report) in reports.iter().enumerate() {
        std::fs::write(dir.path().join(number.to_string()), report).unwrap();
        command.arg(number.to_string());
    }
    let output = command.output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Some(serde_json::from_slice(&output.stdout).unwrap())
}

fn names(report: &Value) -> BTreeSet<String> {
    report["tests"]
        .as_array()
        .unwrap()
        .iter()
        .map(|test| format!("{} {}", test["class"], test["name"]))
        .collect()
}

#[track_caller]
fn assert_contains(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part} is missing in\n{}", crate::text::shorten(text, 5000));
    }
}

#[test]
fn junitparser_finds_a_failure_exactly_if_the_exit_code_is_not_zero() {
    let campaigns = (0..1000).map(random).map(|results| (results.exit_code(), results.junit().unwrap()));
    let runs = [0, 1, 2, 3, 130, 254, 255].map(|exit_code| {
        (
            exit_code,
            SuiteRun { exit_code, ..SuiteRun::failed(1, AWKWARD.to_owned()) }.junit("a", "b").unwrap(),
        )
    });
    let (codes, reports): (Vec<u8>, Vec<String>) = campaigns.chain(runs).unzip();
    for code in [0, 1, 2, 3, 255] {
        assert!(codes.iter().filter(|found| **found == code).count() > 5, "too few exit with {code}");
    }
    for (seed, report) in parsed(&reports).iter().flatten().enumerate() {
        let context = format!("seed {seed}, exit code {}\n{}", codes[seed], reports[seed]);
        let tests = report["tests"].as_array().unwrap();
        let failed: Vec<_> = tests.iter().filter(|test| test["bodies"] != Value::Array(Vec::new())).collect();
        assert_eq!(failed.is_empty(), codes[seed] == 0, "{context}");
        assert!(report["failed"] == failed.len() && report["count"] == tests.len(), "{context}");
        assert!(!tests.is_empty() && names(report).len() == tests.len(), "{context}");
        assert!(tests.iter().all(|test| test["time"].is_number() && test["class"].is_string()), "{context}");
        for test in failed {
            let (name, body) = (test["name"].as_str().unwrap(), test["bodies"][0].as_str().unwrap());
            if !name.starts_with("shard") && !name.starts_with("all cases") {
                assert!(body.lines().nth(1).unwrap().starts_with("run again:"), "{context}");
            }
        }
    }
}

#[test]
fn test_names_do_not_depend_on_the_base_seed_or_the_results() {
    let reports = [0, 1].map(|code| judged(plan(code.into(), 2, 3), "", |_| vec![code]).junit().unwrap());
    assert_contains(&reports[1], &["name=\"run 3\"", "name=\"all runs\"", "x --seed 1003"]);
    let Some(reports) = parsed(&reports) else { return };
    assert_eq!(names(&reports[0]), names(&reports[1]));
}

#[test]
fn every_output_shows_the_campaign_all_attempts_and_what_is_missing() {
    let mut plan = plan(7, 1, 51);
    (plan.shards, plan.cases[0].shards) = (Some(2), [vec![1], vec![2; 50]].concat());
    let results = judged(plan, AWKWARD, |_| vec![1, 255]);
    for text in [results.markdown(), results.page(), results.junit().unwrap()] {
        assert_contains(&text, &["night-7", "base seed", "missing shards", "reason 1", "reason 255"]);
        assert_contains(&text, &["stormglass run x --seed 7001", "50 planned runs", "seed 7021 and 30 more"]);
    }
    assert!(!results.markdown().contains("![x](y)"));
}

#[test]
fn summary_fits_github_and_keeps_the_only_violation() {
    let mut plan = plan(1, 1500, 1);
    plan.cases.iter_mut().for_each(|case| case.name += &"<".repeat(200));
    let summary =
        judged(plan, &"<".repeat(600), |key| vec![if key.case == 1499 { 1 } else { 255 }]).markdown();
    assert!(summary.len() < 1 << 20, "{}", summary.len());
    assert_contains(&summary, &["| ✕ | c1499", "reason 1", "of which 0 passed", "more, in results.json"]);
}

#[test]
fn large_junit_report_keeps_the_only_violation() {
    let results = judged(plan(0, 1, 10_005), "", |key| vec![u8::from(key.seed == 10_005)]);
    assert_contains(&results.junit().unwrap(), &["name=\"run 10005\"", "this report omits 5 runs"]);
}

/// Returns a campaign with one run per case, as it is read from `results.json`.
fn night(number: u64, codes: &[u8], previous: Option<&CampaignResults>) -> CampaignResults {
    let mut results = judged(plan(number, codes.len(), 1), "", |key| vec![codes[key.case]]);
    if let Some(previous) = previous {
        results.follow(previous);
    }
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), serde_json::to_vec(&results).unwrap()).unwrap();
    CampaignResults::read(file.path()).unwrap()
}

#[test]
fn trend_compares_with_the_last_verdict_of_each_case() {
    let first = night(1, &[0, 1, 1, 0, 1], None);
    assert!(!first.markdown().contains("Trend"));
    let second = night(2, &[0, 1, 255, 0], Some(&first));
    let third = night(3, &[1, 0, 1, 2, 0, 1], Some(&second));
    let changes = "- Newly failing: `c0`, `c5`\n- Still failing: `c2`\n- Newly inconclusive: `c3`\n- Passing again: `c1`, `c4`\n";
    assert_contains(&third.markdown(), &[changes, "| ✕? |", "| ✕– |", "| ✕ | night-1 |"]);
    assert_contains(&third.page(), &["[\"Passing again\",\"c1, c4\"]", "night-2"]);
    assert_eq!(night(3, &[0; 6], Some(&third)).trend, third.trend, "a repeated merge adds no campaign");
    let mut other = third;
    other.suite.title = "Other".to_owned();
    assert!(night(4, &[0], Some(&other)).trend.is_empty());
}

#[test]
fn trend_forgets_old_campaigns_and_removed_cases() {
    let last = (2..40).fold(night(1, &[1, 1], None), |previous, number| night(number, &[0], Some(&previous)));
    assert_eq!((last.trend.campaigns.len(), last.exit_code()), (30, 0));
    assert_eq!([last.trend.signs("c0"), last.trend.signs("c1")], ["✓".repeat(30), String::new()]);
}

/// Two overlapping attempts and a later one, with a passing, a flaky, a crashed and a violating case.
fn mixed() -> CampaignResults {
    let mut plan = plan(0, 4, 2);
    (plan.cases[0].controls, plan.cases[1].least) = (1, 1);
    let mut results = judged(plan, "", |key| vec![if key.seed == 2 { [0, 2, 255, 1][key.case] } else { 0 }]);
    let attempt = |(offset, seconds): (u64, f64)| Attempt {
        began: 1_795_222_568 + offset,
        seconds,
        commit: Some("2a1217b".to_owned()),
        ..Attempt::default()
    };
    results.attempts = [(0, 60.0), (10, 60.0), (5000, 5.0)].map(attempt).into();
    let run = &mut results.suite.cases[3].runs[1];
    run.rerun = r"stormglass run x --opt 'a --out b' --out 'it'\''s here/runs' --seed 2".to_owned();
    run.folder = Some("runs/a (b)".to_owned());
    let explanation = serde_json::json!({"explanation": {
        "title": "Stale read on key r4",
        "sentence": "Client 8 read 1 from n4.",
        "fault_sentence": "n4 was cut off.",
        "time": 3_209_000_000_u64,
    }});
    results.cases[3].runs[1] = serde_json::from_value(explanation).unwrap();
    results
}

#[test]
fn every_output_explains_a_failure_in_the_same_words() {
    let results = mixed();
    let junit = results.junit().unwrap().replace("&apos;", "'");
    assert_contains(&junit, &["message=\"Stale read on key r4. Client 8 read 1 from n4.\""]);
    for text in [results.markdown(), results.page(), results.terminal(Path::new("out"), 200), junit] {
        assert_contains(&text, &["Stale read on key r4", "Client 8 read 1 from n4.", "n4 was cut off."]);
        assert_contains(&text, &["3.209 s", "stormglass run x --opt 'a --out b' --seed 2", "runs/a (b)"]);
    }
    assert_contains(&results.markdown(), &["](runs/a%20%28b%29/report.html)"]);
    assert!(!results.job_summary().contains("](runs"));
}

#[test]
fn summary_begins_with_counts_that_add_up_and_with_the_violation() {
    let summary = mixed().markdown();
    let parts = [
        "not as expected (9 runs, including 1 control): 1 found a violation, 1 harness failure, 1 unknown, \
         6 as expected; 1 flaky case\n",
        "started `2026-11-21 00:56:08 UTC` · took `1 min 15 s` · commit `2a1217b`",
        "### ✕ Stale read",
        "### ✕ The harness failed",
        "| ✕ | `c3`",
        "| ✕ | `c2`",
        "| ✓ | `c1` | 1 of 2, flaky |",
        "| ✓ | `c0`",
        "exit code 2 · tolerated",
    ];
    assert_contains(&summary, &parts);
    assert!(parts.map(|part| summary.find(part)).is_sorted(), "{summary}");
}

#[test]
fn terminal_output_is_a_plain_table_that_fits_the_window() {
    let table =
        "  case  as expected    found            control\n✕ c3    1 of 2         lost             –\n";
    assert_contains(&mixed().terminal(Path::new("out"), 80), &[table, "out/runs/a (b)/report.html"]);
    for seed in 0..100 {
        let width = 40 + seed as usize;
        let text = random(seed).terminal(Path::new("out"), width);
        assert!(text.lines().all(|line| line.chars().count() <= width && !line.contains('\x1b')), "{text}");
    }
}

#[test]
fn runs_with_one_defect_are_described_once_and_hide_no_other_result() {
    let results = judged(plan(0, 1, 4), "", |key| match key.seed {
        2 => vec![1, 255],
        3 => vec![3],
        _ => vec![1],
    });
    for text in [results.markdown(), results.job_summary(), results.terminal(Path::new("out"), 200)] {
        assert_eq!(text.matches("reason 1").count(), 1, "{text}");
        assert_contains(&text, &["3 runs: seed 1, seed 2, seed 4", "reason 3"]);
        assert_contains(&text, &["seed 2, another attempt: exit code 255"]);
    }
}

#[test]
fn the_heading_names_unfinished_and_missing_shards() {
    let mut plan = plan(7, 1, 6);
    (plan.shards, plan.cases[0].shards) = (Some(3), vec![1, 1, 2, 2, 3, 3]);
    let mut campaign = Campaign::new(plan);
    campaign.add_attempt(Attempt { complete: true, ..Attempt::new("a".to_owned(), 1) });
    campaign.add_attempt(Attempt::new("b".to_owned(), 2));
    let line = campaign.judge(None).summary_line();
    assert!(line.ends_with("result, shard 2 did not finish, shard 3 left no results"), "{line}");
}
