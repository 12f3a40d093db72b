use std::fs;

use serde_json::{Value as Json, json};
use tempfile::TempDir;

use super::*;
use crate::account::suite_run::SuiteRun;
use crate::collections::suite::{KnownIssue, Skipped, SuiteResults};
use crate::record::coverage::{Coverage, CoverageVerdict, OperationCounts};
use crate::record::expectation::Expectation;

/// Plans the case `a` in shard 1 and `b` in shard 2, each with seed 1.
fn plan() -> Plan {
    let case = |name: &str, shard| PlannedCase {
        shards: vec![shard],
        ..PlannedCase::new(name.to_owned(), format!("run {name}"), Expectation::Valid, vec![1])
    };
    let plan = Plan::new("Night".to_owned(), "build".to_owned(), vec![case("a", 1), case("b", 2)]);
    Plan { shards: Some(2), ..plan }
}

fn key(shard: usize) -> RunKey {
    RunKey::new(shard - 1, false, 1, 1)
}

fn run(exit_code: u8) -> SuiteRun {
    SuiteRun {
        seed: 1,
        attempt: 1,
        exit_code,
        reason: format!("ended with {exit_code}"),
        ..SuiteRun::default()
    }
}

/// The `results.json` of a run that found a violation before a signal stopped it.
fn interrupted_run() -> Json {
    let operations = OperationCounts::default();
    let coverage = Coverage {
        verdict: CoverageVerdict::Thin,
        reason: String::new(),
        missing_conflict: None,
        operations,
        faults: Vec::new(),
    };
    json!({"format": 1, "verdict": "invalid", "exit_code": 130, "reason": "lost", "seed": 1, "coverage": coverage})
}

struct Volume(TempDir);

impl Volume {
    fn new() -> Self {
        Volume(tempfile::tempdir().unwrap())
    }

    fn path(&self, path: impl AsRef<Path>) -> PathBuf {
        self.0.path().join(path)
    }

    fn write(&self, path: impl AsRef<Path>, text: impl ToString) {
        let path = self.path(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text.to_string()).unwrap();
    }

    fn begin(&self, dir: &str, plan: &Plan, shard: usize) -> Journal {
        Journal::begin(&self.path(dir), plan, shard, BTreeMap::new()).unwrap()
    }

    /// Stores a complete attempt and returns its directory.
    fn attempt(&self, dir: &str, plan: &Plan, shard: usize, run: SuiteRun) -> PathBuf {
        let journal = self.begin(dir, plan, shard);
        journal.add(RunRecord::new(key(shard), run)).unwrap();
        journal.end(true).unwrap();
        self.path(dir).join("attempts").join(journal.id())
    }

    fn try_merge(&self, inputs: &str, id: Option<&str>, out: &str) -> Result<CampaignResults, String> {
        let inputs: Vec<_> = inputs.split(' ').map(|input| self.path(input)).collect();
        let results = merge_directories(&inputs, id, &self.path(out)).map_err(|error| error.to_string())?;
        self.write(format!("{out}/results.json"), json!(results));
        Ok(results)
    }

    /// Merges in both orders, and then merges the result again.
    fn merge(&self, inputs: &str) -> CampaignResults {
        let results = self.try_merge(inputs, None, "out").unwrap();
        let reversed = inputs.rsplit(' ').collect::<Vec<_>>().join(" ");
        assert_eq!(self.try_merge(&reversed, None, "out").unwrap(), results);
        assert_eq!(CampaignResults::read(&self.path("out")).unwrap(), results);
        let again = self.try_merge("out", None, "again").unwrap();
        assert_eq!((again.exit_code(), &again.cases), (results.exit_code(), &results.cases));
        results
    }
}

#[test]
fn violation_outlasts_retries_and_keeps_the_reports_of_all_attempts() {
    let volume = Volume::new();
    volume.attempt("in/1", &plan(), 1, run(0));
    for (dir, code) in [("in/x/y/2", 1), ("in/retry", 255)] {
        volume.write(format!("{dir}/runs/kv/now/report.html"), code);
        volume.attempt(dir, &plan(), 2, SuiteRun { folder: Some("runs/kv/now".to_owned()), ..run(code) });
        volume.attempt(dir, &plan(), 2, run(0));
    }
    std::os::unix::fs::symlink("..", volume.path("in/x/loop")).unwrap();
    let results = volume.merge("in in/retry");
    assert_eq!((results.exit_code(), results.attempts.len()), (1, 5));
    for run in [&results.suite.cases[1].runs[0], &results.cases[1].superseded[0].run] {
        let report = volume.path("again").join(run.folder.as_ref().unwrap()).join("report.html");
        assert_eq!(fs::read_to_string(report).unwrap(), run.exit_code.to_string());
    }
}

#[test]
fn finds_a_violation_whose_journal_line_is_incomplete() {
    let volume = Volume::new();
    let journal = volume.begin("in", &plan(), 1);
    volume.write(journal.run_root(key(1)).join("kv/now/results.json"), interrupted_run());
    journal.add(RunRecord::new(key(1), run(1))).unwrap();
    volume.attempt("in", &plan(), 1, run(0));
    let path = volume.path(format!("in/attempts/{}/journal.jsonl", journal.id()));
    let line = fs::read(&path).unwrap();
    for length in (0..=line.len()).rev() {
        fs::write(&path, &line[..length]).unwrap();
        let results = Campaign::read(&volume.path("in")).unwrap().unwrap().judge(Some(1));
        assert_eq!((results.exit_code(), results.problems.len()), (1, 0), "{length}");
    }
    assert!(volume.merge("in").cases[0].runs[0].recovered);
}

#[test]
fn a_stopped_run_does_not_pass_even_with_the_expected_violation() {
    let (volume, mut plan) = (Volume::new(), plan());
    plan.cases[0].expected = Expectation::Invalid(Vec::new());
    let (journal, mut record) = (volume.begin("in/1", &plan, 1), RunRecord::new(key(1), run(1)));
    record.details.stopped = true;
    journal.add(record).unwrap();
    journal.end(true).unwrap();
    volume.attempt("in/2", &plan, 2, run(0));
    assert_eq!(volume.merge("in").exit_code(), 2);
}

#[test]
fn an_unrecorded_stopped_run_is_repeated_and_keeps_an_unexpected_violation() {
    for (expected, before, after) in [(Expectation::Invalid(Vec::new()), 2, 0), (Expectation::Valid, 1, 1)] {
        let (volume, mut plan) = (Volume::new(), plan());
        let as_expected = run(u8::from(expected != Expectation::Valid));
        plan.cases[0].expected = expected;
        let dir = volume.begin("in", &plan, 1).run_root(key(1)).join("kv/now");
        volume.write(dir.join("results.json"), interrupted_run());
        volume.write(dir.join("control"), "stop");
        let state = || {
            let campaign = Campaign::read(&volume.path("in")).unwrap().unwrap();
            (campaign.is_done(key(1)), campaign.judge(Some(1)).exit_code())
        };
        assert_eq!(state(), (false, before));
        volume.attempt("in", &plan, 1, as_expected);
        assert_eq!(state(), (true, after));
    }
}

#[test]
fn unrecorded_valid_run_is_repeated() {
    let (volume, mut checked) = (Volume::new(), interrupted_run());
    (checked["verdict"], checked["exit_code"]) = (json!("valid"), json!(0));
    volume.write(volume.begin("in", &plan(), 1).run_root(key(1)).join("kv/now/results.json"), checked);
    assert!(!Campaign::read(&volume.path("in")).unwrap().unwrap().is_done(key(1)));
}

#[test]
fn damaged_attempt_is_inconclusive_despite_a_valid_retry() {
    let huge = json!(plan()).to_string().replace("\"repeat\":1", "\"repeat\":4000000000");
    let unplanned = json!(RunRecord::new(key(9), run(1))).to_string();
    for (name, text, problem) in [
        ("journal.jsonl", "", "only 0 of the 1 results"),
        ("journal.jsonl", "\0\0\0\n", "line 1 of journal.jsonl"),
        ("journal.jsonl", &unplanned, "not in the plan"),
        ("campaign.json", "{", "campaign.json"),
        ("campaign.json", &huge, "exceeds the limit"),
    ] {
        let volume = Volume::new();
        volume.write(volume.attempt("in", &plan(), 1, run(1)).join(name), text);
        volume.attempt("in", &plan(), 1, run(0));
        volume.attempt("in", &plan(), 2, run(0));
        let results = volume.merge("in");
        assert!(results.exit_code() == 2 && results.problems[0].contains(problem), "{:?}", results.problems);
    }
}

#[test]
fn refuses_another_plan_and_names_the_difference() {
    type Change = fn(&mut Plan);
    let changes: [(Change, &str); 12] = [
        (|plan| plan.id = Some("monday".to_owned()), "campaign id differs (none and `monday`)"),
        (|plan| plan.seed = Some(5), "base seed"),
        (|plan| plan.program.push('2'), "program differs"),
        (|plan| plan.shards = Some(3), "shard count"),
        (|plan| plan.min_share = Some(0.5), "minimum share"),
        (|plan| plan.cases.reverse(), "order of the cases"),
        (|plan| plan.cases.truncate(1), "only one has the case `b`"),
        (|plan| plan.cases[1].seeds = vec![2], "`b`, the list of seeds differs ([1] and [2])"),
        (|plan| plan.cases[1].least = 0, "at_least"),
        (|plan| plan.cases[1].controls = 1, "number of controls"),
        (|plan| plan.cases[1].command.push('c'), "`run bc`"),
        (|plan| plan.cases[1].shards = vec![1], "different shards"),
    ];
    for (change, difference) in changes {
        let (volume, mut other) = (Volume::new(), plan());
        change(&mut other);
        assert_ne!(other.digest(), plan().digest(), "{difference}");
        volume.begin("1", &plan(), 1);
        volume.begin("2", &other, 2);
        let error = volume.try_merge("2 1", None, "out").unwrap_err();
        assert!(error.contains(difference), "{error}");
    }
}

#[test]
fn shards_from_other_checkouts_and_days_can_be_unpacked_over_each_other() {
    let volume = Volume::new();
    for shard in [1, 2] {
        let mut plan = plan();
        let case = &mut plan.cases[0];
        (case.command, case.fingerprint) = (format!("run /builds/{shard}/a"), "same".to_owned());
        let (anomaly, link, until) = ("lost".to_owned(), String::new(), "2027-01-01".to_owned());
        case.known.push(KnownIssue { anomaly, link, until, always: false, expired: shard == 2 });
        volume.attempt("in", &plan, shard, run(0));
    }
    // Parallel downloads can interleave the files that have the same name.
    for name in ["results.json", "suite.json", "finished.jsonl"] {
        volume.write(format!("in/{name}"), "{}]}");
    }
    let results = volume.merge("in");
    assert!(results.exit_code() == 0 && results.suite.cases[0].known[0].expired);
}

#[test]
fn earlier_results_do_not_stand_in_for_a_missing_shard() {
    let volume = Volume::new();
    for (id, shard) in [("monday", 1), ("monday", 2), ("tuesday", 1)] {
        volume.attempt(
            &format!("in/{id}-{shard}"),
            &Plan { id: Some(id.to_owned()), ..plan() },
            shard,
            run(0),
        );
    }
    for (id, code) in [("monday", 0), ("tuesday", 2), ("friday", 2), ("monday", 0)] {
        assert_eq!(volume.try_merge("in", Some(id), &format!("in/{id}")).unwrap().exit_code(), code, "{id}");
    }
    assert!(volume.try_merge("in", Some("monday"), "in/tuesday-1").unwrap_err().contains("overlaps"));
    assert_eq!(shard_directories(&[volume.path("in")], Some("tuesday")).len(), 1);

    volume.attempt("plain/1", &plan(), 1, run(0));
    volume.attempt("plain/2", &plan(), 2, run(0));
    assert_eq!(volume.try_merge("plain", None, "plain/merged").unwrap().exit_code(), 0);
    set_aside(&volume.path("plain/2")).unwrap();
    assert_eq!(volume.merge("plain").suite.missing_shards, [2]);
}

#[test]
fn ignores_foreign_files_but_not_a_partial_upload() {
    let (volume, plan) = (Volume::new(), Plan { id: Some("monday".to_owned()), ..plan() });
    volume.attempt("in/1", &plan, 1, run(0));
    volume.attempt("in/2", &plan, 2, run(0));
    volume.write("in/tool/results.json", "[1,2]");
    volume.write("in/history.jsonl", "");
    volume.write("in/1/runs/lost.0-run-1-1/file", "");
    assert_eq!(volume.try_merge("in", Some("monday"), "out").unwrap().exit_code(), 2);
    fs::remove_dir_all(volume.path("in/1/runs")).unwrap();
    for (dir, code) in [("suite-n-sunday", 0), ("suite-n-monday", 2)] {
        volume.write(format!("in/{dir}/suite.json"), "{}");
        volume.write(format!("in/{dir}/finished.jsonl"), "{}");
        assert_eq!(volume.try_merge("in", Some("monday"), "out").unwrap().exit_code(), code);
    }
}

#[test]
fn absent_input_is_reported_with_the_runs_that_lack_a_result() {
    let volume = Volume::new();
    assert!(volume.merge("1 2").is_empty());
    volume.attempt("1", &plan(), 1, run(0));
    let results = volume.merge("1 2");
    let missing = &results.cases[1].missing[0];
    assert_eq!(
        (results.exit_code(), missing.seed, missing.shard, missing.why),
        (2, 1, 2, Absence::ShardMissing)
    );
    volume.attempt("2", &plan(), 2, run(0));
    assert_eq!(volume.try_merge("out 2", None, "late").unwrap().exit_code(), 0);
    assert_eq!(volume.merge("1 2 lost-attempt").exit_code(), 2);
    volume.attempt("lost-attempt", &plan(), 2, run(0));
    assert_eq!(volume.try_merge("out lost-attempt", None, "late").unwrap().exit_code(), 0);
}

#[test]
fn copies_nothing_from_outside_the_runs_of_a_shard() {
    let volume = Volume::new();
    volume.write("private/file", "");
    volume.write("in/runs/file", "");
    std::os::unix::fs::symlink("../../private", volume.path("in/runs/link")).unwrap();
    for folder in ["runs/../../private", "runs/link", volume.path("private").to_str().unwrap()] {
        volume.attempt("in", &plan(), 1, SuiteRun { folder: Some(folder.to_owned()), ..run(1) });
    }
    assert!(volume.merge("in").exit_code() == 1 && !volume.path("out/runs").exists());
}

/// Returns a shard as version 0.1.0 stored it.
fn released(shard: usize, run: Option<SuiteRun>) -> SuiteResults {
    let mut suite = Campaign::new(plan()).judge(Some(shard)).suite;
    suite.cases[0].skipped = run.is_none().then_some(Skipped::Budget);
    suite.cases[0].runs.extend(run);
    suite
}

#[test]
fn corrects_wrongly_green_results_of_the_first_release() {
    let volume = Volume::new();
    for (dir, shard, code) in
        [("1", 1, Some(0)), ("2", 2, Some(0)), ("idle", 2, None), ("failed", 2, Some(255))]
    {
        volume.write(format!("{dir}/results.json"), json!(released(shard, code.map(run))));
    }
    volume.write("killed/suite.json", json!(released(2, None)));
    for (inputs, code) in
        [("1 2", 0), ("1 idle", 2), ("1 idle killed", 2), ("1 killed 2", 0), ("1 failed", 255)]
    {
        assert_eq!(volume.merge(inputs).exit_code(), code, "{inputs}");
    }

    let line = |code| json!({"case": "b", "command": "run b", "control": false, "run": run(code)});
    volume.write("2/finished.jsonl", format!("{}\n{}\n", line(1), line(0)));
    let results = volume.merge("1 2 failed");
    assert_eq!(results.exit_code(), 1, "two processes shared the directory");
    assert_eq!(results.suite.cases[1].runs[0].harness_failures, ["ended with 255"]);

    volume.write("2/runs/kv/20260101T000000Z-1/results.json", interrupted_run());
    volume.write("2/finished.jsonl", format!("{}\n", line(0)));
    assert_eq!(volume.merge("1 2").exit_code(), 0, "the suite started over");
    volume.write("2/finished.jsonl", format!("\n{}\n", line(0)));
    assert_eq!(volume.merge("1 2").exit_code(), 1, "the suite was resumed");
    volume.write("2/times.jsonl", "{\"at\":1800000000}\n{\"at\":1800000100}\n");
    assert_eq!(volume.merge("1 2").exit_code(), 0, "the run belongs to an earlier execution");

    let reordered = SuiteResults { cases: released(1, Some(run(0))).cases, ..released(2, None) };
    volume.write("reordered/results.json", json!(reordered));
    assert!(volume.try_merge("1 reordered", None, "out").unwrap_err().contains("`a` is in shards 1 and 2"));
    volume.attempt("new", &plan(), 2, run(0));
    assert!(volume.try_merge("1 new", None, "out").unwrap_err().contains("no stored plan"));
}
