//! The rules that suites and searches share: what is tested, where paths lead, and what is known.

use std::fs;
use std::path::Path;

use super::execute;
use crate::program::TestDir;

const HUNT: &str = "--budget 1h --seed 1 --jobs 1 --no-shrink";
const SET: &str = "target.toml -w set -c 2 -r 40 -t 3s -f kill --fault-interval 1s";
const REST: &str = "link = 'https://example.org/1'\nuntil = '2999-01-01'\n";

/// Writes a simulated project whose server has this behavior.
fn write_project(dir: &Path, name: &str, behavior: &str) {
    let helper = include_str!("../../../../targets/helpers/simulated/python/stormglass_simulation.py");
    let target = format!(
        "name = '{name}'\nmax_nodes = 1\nworkloads = ['register', 'set']\noptions.behavior = '{behavior}'\n\
         simulation.command = ['/usr/bin/python3', '-S', 'cells.py']"
    );
    fs::create_dir_all(dir).unwrap();
    fs::write(dir.join("stormglass_simulation.py"), helper).unwrap();
    fs::write(dir.join("cells.py"), include_str!("cells.py")).unwrap();
    fs::write(dir.join("target.toml"), target).unwrap();
}

fn project(behavior: &str) -> TestDir {
    let dir = TestDir::new();
    write_project(dir.path(), "cells", behavior);
    dir
}

fn suite(run: &str, rest: &str) -> String {
    format!("title = 't'\n[[case]]\nname = 'c[1]'\nrun = '{run}'\nexpect = 'valid'\n{rest}\n")
}

fn hunt(run: &str, rest: &str) -> String {
    format!("hunt = '{run} {HUNT} --runs 7'\n{rest}\n")
}

/// Returns the `[[known]]` tables in an output.
fn entries(output: &str) -> String {
    let is_field = |line: &&str| {
        ["[[known]]", "case = ", "anomaly = ", "finding = ", "faults = ", "link = ", "until = "]
            .iter()
            .any(|start| line.starts_with(start))
    };
    output.lines().filter(is_field).map(|line| format!("{line}\n")).collect()
}

fn words(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Asserts the exit code of a search, and that it names `cas` unless it passes.
#[track_caller]
fn search(behavior: &str, length: &str, command: &str, code: i32) {
    let dir = project(behavior);
    let run = format!("target.toml -w register -c 2 -r 150 -t {length} -f none");
    dir.file("case.toml", &suite(&run, "rate = '2/10'").replace("'valid'", "'invalid:lost-update'"));
    dir.file("suite.toml", &suite(&run, "at_least = 0"));
    let said = execute(dir.path(), &command.replace("RUN", &run)).with_code(code).stdout;
    assert_eq!(said.contains("`cas`"), code == 2, "{command}: {said}");
}

#[test]
fn a_fix_in_which_an_operation_never_works_is_not_confirmed() {
    let confirm = "confirm case.toml --jobs 1 --confidence 70";
    search("dead-cas", "1s", confirm, 2);
    // Such a run is valid, because it tries `cas` only a few times.
    search("dead-cas", "200ms", confirm, 2);
    search("correct", "200ms", confirm, 0);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn no_other_command_passes_a_build_in_which_an_operation_never_works() {
    for (behavior, code) in [("correct", 0), ("dead-cas", 2)] {
        search(behavior, "200ms", "explore RUN --seeds 8 --jobs 1", code);
        search(behavior, "200ms", &format!("hunt RUN {HUNT} --runs 8"), code);
        search(behavior, "2s", "suite suite.toml", code);
    }
}

#[test]
fn a_hunt_suggests_agree_to_a_program_that_never_calls_it() {
    for (behavior, is_suggested) in [("correct", true), ("agrees", false)] {
        let dir = project(behavior);
        let said = execute(dir.path(), &format!("hunt {SET} {HUNT} --runs 7")).with_code(0).stdout;
        assert_eq!(words(&said).contains("never called `agree`"), is_suggested, "{said}");
    }
}

#[test]
fn the_target_beside_a_suite_comes_before_the_one_in_the_working_directory() {
    let dir = project("correct");
    write_project(&dir.path().join("cache"), "cache", "forgets");
    fs::create_dir(dir.path().join("ci")).unwrap();
    for (name, text) in [("suite.toml", suite(SET, "")), ("hunt.toml", hunt(SET, ""))] {
        for (place, code, note) in [
            ("cache", 1, "the target is cache/target.toml, beside the suite, and not ./target.toml"),
            ("ci", 0, "the target is target.toml in the working directory"),
        ] {
            dir.file(&format!("{place}/{name}"), &text);
            let ended =
                execute(dir.path(), &format!("suite {place}/{name} --out out-{place}")).with_code(code);
            let said = words(&format!("{} {}", ended.stderr, ended.stdout));
            assert!(said.contains(note), "{said}");
        }
    }
    let results = fs::read_to_string(dir.path().join("out-cache/suite-suite/results.json")).unwrap();
    assert!(results.contains("stormglass run cache/target.toml"), "{results}");
}

#[test]
fn every_input_of_a_case_follows_that_rule() {
    let dir = TestDir::new();
    for place in [".", "tests"] {
        fs::create_dir_all(dir.path().join(place)).unwrap();
        dir.file(&format!("{place}/options.toml"), "keys = 2");
        dir.file(&format!("{place}/none.json"), &crate::program::schedule(&[]));
    }
    let run = "raft-kv --backend simulated -t 1s -r 50 --schedule=none.json --opt-file options.toml";
    dir.file("tests/suite.toml", &suite(run, ""));
    let results = execute(dir.path(), "suite tests/suite.toml --json").without_violation().json();
    let command = results["cases"][0]["command"].as_str().unwrap();
    assert!(command.contains("tests/none.json") && command.contains("tests/options.toml"), "{command}");
}

#[test]
fn a_failure_prints_the_entries_that_accept_it() {
    paste_the_printed_entries("forgets", 1);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_crash_prints_the_entries_that_accept_it() {
    paste_the_printed_entries("crashes", 2);
}

fn paste_the_printed_entries(behavior: &str, suite_code: i32) {
    let dir = project(behavior);
    let lost = format!("[[known]]\nanomaly = 'lost'\n{REST}");
    for (file, text, code) in
        [("suite.toml", suite(SET, &lost), suite_code), ("hunt.toml", hunt(SET, &lost), 1)]
    {
        dir.file(file, &text);
        let out = format!("out-{file}");
        let printed =
            entries(&execute(dir.path(), &format!("suite {file} --out {out}")).with_code(code).stdout);
        let first = printed.lines().find(|line| line.starts_with("finding")).expect("an entry");
        assert!(!printed.contains("\"lost: set\""), "{printed}");

        let mut stored = dir.path().join(&out).read_dir().unwrap().map(|entry| entry.unwrap().path());
        let stored = stored.find(|path| path.join("junit.xml").exists()).unwrap();
        let read = |name: &str| fs::read_to_string(stored.join(name)).unwrap();
        let explained = execute(dir.path(), &format!("explain {}", stored.display())).with_code(0).stdout;
        for output in [read("summary.md"), read("junit.xml").replace("&quot;", "\""), explained] {
            assert!(output.replace("&gt;", ">").contains(first), "{first} is not in\n{output}");
        }
        assert!(read("index.html").contains("[[known]]\\n"));

        // A hunt prints one entry for each defect, and its summary has those of the other symptoms.
        let needed = if file == "hunt.toml" { entries(&read("summary.md")) } else { printed };
        dir.file(file, &format!("{text}{needed}"));
        let accepted = execute(dir.path(), &format!("suite {file}")).with_code(0).stdout;
        assert_eq!(entries(&accepted), "");
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn every_field_of_an_entry_works_in_a_suite_and_in_a_hunt() {
    let all = |fields: &str| format!("[[known]]\nfinding = '*: set'\n{fields}\n{REST}");
    let rows = [
        ("forgets", all("faults = ['kill']"), 0),
        ("forgets", all("faults = ['pause']"), 1),
        ("forgets", all("case = 'c*'\nalways = true"), 0),
        ("forgets", all("").replace("2999", "2001"), 1),
        ("correct", all(""), 0),
        ("correct", all("always = true"), 1),
    ];
    for (behavior, entry, code) in rows {
        let dir = project(behavior);
        for text in [suite(SET, &entry), hunt(SET, &entry)] {
            dir.file("file.toml", &text);
            let _ = execute(dir.path(), "suite file.toml").with_code(code);
        }
    }
    let dir = project("forgets");
    dir.file("suite.toml", &suite(SET, &all("case = 'cells/register'")));
    let _ = execute(dir.path(), &format!("hunt {SET} {HUNT} --runs 3 --known suite.toml")).with_code(1);
    dir.file("suite.toml", &suite(SET, &all("anomaly = 'lost'")));
    let refused = execute(dir.path(), "suite suite.toml").with_code(254).stderr;
    assert!(refused.contains("either `anomaly` or `finding`"), "{refused}");
}

#[test]
fn an_entry_of_a_suite_applies_only_after_its_faults() {
    let dir = project("forgets");
    for (fault, code) in [("kill", 0), ("pause", 1)] {
        dir.file(
            "suite.toml",
            &suite(SET, &format!("[[known]]\nfinding = '*: set'\nfaults = ['{fault}']\n{REST}")),
        );
        let _ = execute(dir.path(), "suite suite.toml").with_code(code);
    }
}

#[test]
fn an_entry_with_a_name_of_version_0_3_accepts_the_renamed_anomaly_and_no_more() {
    let dir = project("forgets");
    // With a value that is written twice, that version called a stale read `not-linearizable`.
    let workload = "check.model = 'per-key-cas-register'\n\
                    load = [{ f = 'read', value = ['k', '$null'] }, { f = 'write', value = ['k', 7] }]";
    dir.file("same.toml", workload);
    let run = "target.toml -w same.toml -c 1 -r 40 -t 3s -f kill --fault-interval 300ms";
    for (anomaly, code) in [("not-linearizable", 0), ("stale-read", 1)] {
        dir.file("suite.toml", &suite(run, &format!("[[known]]\nanomaly = '{anomaly}'\n{REST}")));
        let said = execute(dir.path(), "suite suite.toml").with_code(code).stdout;
        assert_eq!(said.contains("anomaly = \"not-linearizable\""), code == 1, "{said}");
    }
}
