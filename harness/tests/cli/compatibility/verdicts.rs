//! Stored runs and suites keep their verdicts, both as stored and when they are checked again.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use serde_json::Value as Json;

use super::{
    FIFTH, FOURTH, SEVENTH, assert_run_is_accepted, command, copy_of, find, releases, samples_with_runs,
    stored_runs,
};
use crate::program::finish;

fn json_in(file: &Path) -> Json {
    serde_json::from_slice(&fs::read(file).unwrap()).unwrap()
}

fn results_in(dir: &Path) -> Json {
    json_in(&dir.join("results.json"))
}

/// Calls `test` with a copy of each stored run of each release, and with its stored results.
fn for_each_run(test: impl Fn(&Path, &Json)) {
    for samples in samples_with_runs() {
        let copy = copy_of(&samples);
        let runs = stored_runs(copy.path());
        assert!(runs.len() >= 2, "{}", samples.display());
        for run in runs {
            // A failed test then ends with the name of its run.
            println!("{}", samples.join(run.strip_prefix(&copy).unwrap()).display());
            test(&run, &results_in(&run));
        }
    }
}

#[track_caller]
fn assert_same_verdict(new: &Json, stored: &Json) {
    assert_eq!(new["verdict"], stored["verdict"]);
    assert_eq!(new["exit_code"], stored["exit_code"]);
}

/// A later release may add fields and reword sentences, and nothing else.
#[track_caller]
pub fn assert_contains(new: &Json, old: &Json) {
    match old {
        Json::Object(fields) => fields.iter().for_each(|(name, old)| assert_contains(&new[name], old)),
        Json::Array(items) => items.iter().enumerate().for_each(|(at, old)| assert_contains(&new[at], old)),
        Json::String(text) if text.contains([' ', '/']) => assert!(new.is_string(), "lost: {text}"),
        _ => assert_eq!(new, old),
    }
}

/// Writes the report of a run anew, and returns the data that its page shows.
fn data_of_new_report(run: &Path) -> Json {
    let _ = fs::remove_file(run.join("report.html"));
    let _ = finish(command(run, "report .")).with_code(0);
    let page = fs::read_to_string(run.join("report.html")).unwrap();
    let (_, rest) = page.split_once(r#"id="data">"#).unwrap();
    let (data, _) = rest.split_once("</script>").unwrap();
    serde_json::from_str(data).unwrap()
}

#[test]
fn stored_runs_are_shown_with_their_stored_verdicts() {
    for_each_run(|run, stored| {
        assert_eq!(data_of_new_report(run)["verdict"], stored["verdict"]);
        assert_same_verdict(&finish(command(run, "explain . --json")).with_code(0).json(), stored);
        assert_eq!(&results_in(run), stored);
    });
}

/// A fingerprint may become more exact, so this leaves it out.
fn failures(results: &Json) -> BTreeSet<(Option<&str>, Option<&str>)> {
    let all = results["failures"].as_array().unwrap();
    all.iter().map(|failure| (failure["kind"].as_str(), failure["name"].as_str())).collect()
}

#[test]
fn stored_runs_get_the_same_verdicts_when_they_are_checked_again() {
    for_each_run(|run, stored| {
        let ended = finish(command(run, "check . --json"));
        let checked = ended.json();
        // Before 0.4.0, results had no list of failures, and a broken invariant did not change the verdict.
        let lists_failures = stored["failures"].is_array();
        let is_corrected = !lists_failures
            && run.to_string_lossy().contains("/broken-invariant-")
            && checked["verdict"] == "invalid";
        if !is_corrected {
            let _ = ended.with_code(stored["exit_code"].as_i64().unwrap() as i32);
            assert_same_verdict(&checked, stored);
        }
        if lists_failures {
            assert_eq!(failures(&checked), failures(stored));
            assert_eq!(checked["gaps"], stored["gaps"]);
        }
        assert_contains(&checked["coverage"], &stored["coverage"]);
        for (name, checker) in stored["checkers"].as_object().unwrap() {
            assert_eq!(checked["checkers"][name]["verdict"], checker["verdict"], "{name}");
        }
    });
}

#[test]
fn stored_schedules_are_accepted() {
    for_each_run(|run, _| {
        let plan = json_in(&run.join("plan.json"));
        let has_shuffle = plan["faults_typed"] == "shuffle" || plan["faults"][0] == "shuffle";
        let target = match plan["target"].as_str().unwrap() {
            // Only a Docker engine has the nodes of this schedule.
            _ if plan["backend"] == "compose" => return,
            // One test of a run has no schedule of its own.
            _ if run.parent().is_some_and(|it| it.ends_with("tests")) => return,
            "shop" => format!("'{}/scenario-project/shop.toml'", FIFTH.samples().display()),
            "service-project" => format!("'{}/service-project/target.toml'", FOURTH.samples().display()),
            "joining-store" => {
                format!("'{}/membership-project/store.toml'", SEVENTH.large_samples().unwrap().display())
            }
            _ if has_shuffle => "raft-kv --backend simulated".to_owned(),
            _ => "raft-kv".to_owned(),
        };
        assert_run_is_accepted(&format!("{target} --schedule {}/schedule.json", run.display()));
    });
}

#[test]
fn stored_messages_still_give_the_cause() {
    let samples = FOURTH.samples();
    let run = copy_of(&samples.join("runs/broken-invariant"));
    let cause = &data_of_new_report(run.path())["messages"]["cause"];
    assert!(cause["conflict"].is_number(), "{cause}");
    fs::remove_file(run.path().join("messages.jsonl")).unwrap();
    assert!(data_of_new_report(run.path())["messages"].is_null());
}

fn assert_suite_is_merged(dir: &Path, pattern: &str) {
    let parts = find(dir, pattern);
    let mut merge = command(dir, "merge --out merged --json");
    merge.args(&parts);
    let merged = finish(merge).with_code(0).json();
    let cases = merged["cases"].as_array().unwrap();
    assert_eq!(cases.len(), 2);
    for stored in parts.iter().map(|part| results_in(part)) {
        if stored["shard"].is_null() {
            assert_contains(&merged["cases"], &stored["cases"]);
        }
        for case in stored["cases"].as_array().unwrap() {
            let runs = &cases.iter().find(|it| it["name"] == case["name"]).expect("the case")["runs"];
            for run in case["runs"].as_array().unwrap() {
                let same = runs.as_array().unwrap().iter().find(|it| it["seed"] == run["seed"]);
                assert_contains(same.expect("the run"), run);
            }
        }
    }
}

#[test]
fn live_stored_suites_are_merged_with_their_results() {
    for release in releases() {
        for (samples, pattern) in release.all_samples().zip(release.suites) {
            assert_suite_is_merged(copy_of(&samples).path(), pattern);
        }
    }
}
