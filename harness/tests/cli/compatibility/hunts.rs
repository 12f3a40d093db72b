//! Stored hunts, their findings, and the fingerprints that users have copied from them.

use std::fs;

use serde_json::Value as Json;

use super::{FIFTH, FOURTH, Release, SIXTH, THIRD, command, copy_of, find, releases_with_hunts};
use crate::program::finish;

fn findings(hunt: &Json) -> impl Iterator<Item = &Json> {
    hunt["findings"].as_array().unwrap().iter()
}

#[test]
fn live_stored_hunts_are_merged_with_their_findings() {
    for samples in releases_with_hunts().flat_map(Release::all_samples) {
        let copy = copy_of(&samples);
        let shards = find(copy.path(), "hunt*/hunt-*");
        let mut merge = command(&copy, "merge --out merged --json");
        merge.args(&shards);
        let merged = finish(merge).with_code(1).json();
        let mut runs = 0;
        for shard in shards {
            let stored: Json = serde_json::from_slice(&fs::read(shard.join("hunt.json")).unwrap()).unwrap();
            runs += stored["runs"].as_u64().unwrap();
            assert_has_fields(&merged, &stored);
            for finding in findings(&stored) {
                let same = findings(&merged).find(|it| it["fingerprint"] == finding["fingerprint"]);
                assert_has_fields(same.expect("the finding"), finding);
            }
        }
        assert_eq!(merged["runs"], runs);
    }
}

fn assert_has_fields(new: &Json, old: &Json) {
    for name in old.as_object().unwrap().keys() {
        assert!(new.get(name).is_some(), "lost: {name}");
    }
}

#[test]
fn a_finding_is_confirmed_only_without_its_bug() {
    for samples in THIRD.all_samples() {
        for folder in find(&samples, "hunt*/hunt-*-1-of-2/findings/*") {
            let copy = copy_of(&folder);
            let _ = finish(command(&copy, "suite case.toml --list")).with_code(0);
            let _ = finish(command(&copy, "confirm . --jobs 1")).with_code(1);
            let _ = finish(command(&copy, "confirm . --jobs 1 --without-bugs --confidence 90")).with_code(0);
        }
    }
}

#[test]
fn known_fingerprints_match_their_findings() {
    let samples = THIRD.samples();
    let copy = copy_of(&samples);
    let hunt = "hunt --known hunt.toml -t 1s -r 60 --runs 10 --seed 1 --jobs 1 --no-shrink";
    let loss = "--bug raft.reply-before-fsync -f disk:lose-unsynced@all";
    for line in [
        "suite hunt.toml".to_owned(),
        format!("{hunt} simulated/python/faulty.toml -n 3 --opt flaw=disagrees"),
        format!("{hunt} raft-kv --backend simulated -w set -n 1 -c 1 {loss}"),
    ] {
        let found = finish(command(&copy, &format!("{line} --json"))).with_code(0).json();
        assert!(findings(&found).any(|it| !it["known"].is_null()), "{line}: {found:#}");
    }
}

#[test]
fn the_written_moves_of_a_shrunk_shuffle_repeat_its_failure() {
    let samples = FOURTH.samples();
    for folder in find(&samples, "hunt/hunt-*/findings/*") {
        let copy = copy_of(&folder);
        let _ = finish(command(&copy, "confirm . --jobs 1")).with_code(1);
        // The case fails only with its own seed, so a clean run cannot prove a fix.
        let _ = finish(command(&copy, "confirm . --jobs 1 --without-bugs")).with_code(2);
    }
}

#[test]
fn known_fingerprints_of_other_failures_than_anomalies_match() {
    let samples = FOURTH.samples();
    let copy = copy_of(&samples);
    let hunt = "hunt simulated/python/simulated.toml --known hunt.toml -n 2 -c 2 -r 20 -t 3s -f kill@all \
                --fault-interval 1s --op-timeout 300ms --recovery-limit 3s --runs 7 --seed 1 --jobs 1 --no-shrink";
    for (line, count) in [
        ("suite hunt.toml".to_owned(), 3),
        (format!("{hunt} --opt behavior=crashes,two-leaders"), 2),
        (format!("{hunt} --opt behavior=cannot-restart"), 1),
    ] {
        let found = finish(command(&copy, &format!("{line} --json"))).with_code(0).json();
        let known = findings(&found).filter(|it| !it["known"].is_null());
        assert!(known.count() >= count, "{line}: {found:#}");
    }
}

#[test]
fn findings_of_scenarios_keep_their_cases_and_fingerprints() {
    for (release, fingerprint) in [
        (FIFTH, "both-succeeded: stock:order+order"),
        (FIFTH, "partial-request: stock:order"),
        // Its case has the outcomes of serial requests.
        (SIXTH, "both-succeeded: stock:order+order"),
    ] {
        let samples = release.samples();
        let copy = copy_of(&samples);
        let (anomaly, _) = fingerprint.split_once(':').unwrap();
        let folders = find(copy.path(), &format!("hunt/hunt-*/findings/{anomaly}-*"));
        let folder = folders[0].display();
        let _ = finish(command(&copy, &format!("suite '{folder}/case.toml' --list"))).with_code(0);
        let checked = finish(command(&copy, &format!("check '{folder}/run' --json"))).with_code(1).json();
        assert_eq!(checked["failures"][0]["fingerprint"], fingerprint);
    }
}
