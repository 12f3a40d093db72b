//! Everything that a release accepted or stored still works. See `docs/about/compatibility.md`.
//!
//! The gate sets `STORMGLASS_REFERENCE` to the packaged binary, which these tests then use.

use std::collections::BTreeMap;
use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Command;

use harness::exit::Exit;
use serde::Deserialize;
use serde_json::Value as Json;
use tempfile::TempDir;

use crate::outside;
use crate::program::{LIMIT, Running, finish};

mod hunts;
mod programs;
mod projects;
mod test_protocol;
mod verdicts;

const FIRST: Release = Release { commit: "2a1217b", suites: &["suite-suite", "suite/suite-suite"] };
const SECOND: Release = Release { commit: "3f281a2", suites: &["shards/*", "shard?/suite-suite"] };
const THIRD: Release = Release { commit: "82b6e2b", suites: &["suite-suite"] };
const FOURTH: Release = Release { commit: "b2c3169", suites: &[] };
const FIFTH: Release = Release { commit: "61cdbdb", suites: &[] };
const SIXTH: Release = Release { commit: "249d50a", suites: &[] };
const SEVENTH: Release = Release { commit: "157b7601", suites: &[] };

#[derive(Clone, Copy)]
struct Release {
    commit: &'static str,
    /// The pattern of the directories that hold the results of one suite, in the small and in the large samples.
    suites: &'static [&'static str],
}

/// What a release added to the one before it.
#[derive(Deserialize)]
struct Interface {
    faults: Vec<String>,
    /// Arguments of `run` that are valid only together.
    #[serde(default)]
    runs: Vec<String>,
    arguments: BTreeMap<String, Vec<String>>,
    workloads_by_target: BTreeMap<String, Vec<String>>,
    names: BTreeMap<String, Vec<String>>,
    /// The names for `--opt`, by the section and the entry of `list`.
    #[serde(default)]
    options: BTreeMap<String, BTreeMap<String, Vec<String>>>,
    #[serde(default)]
    library_features: Vec<String>,
}

impl Release {
    fn samples(self) -> PathBuf {
        Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released").join(self.commit)
    }

    fn large_samples(self) -> Option<PathBuf> {
        outside::outside(format!("released/{}", self.commit))
    }

    /// Returns the small samples and, where they exist, the large ones.
    fn all_samples(self) -> impl Iterator<Item = PathBuf> {
        [self.samples()].into_iter().chain(self.large_samples())
    }

    fn interface(self) -> Interface {
        toml::from_str(&fs::read_to_string(self.samples().join("interface.toml")).unwrap()).unwrap()
    }
}

fn releases() -> impl Iterator<Item = Release> {
    [FIRST, SECOND, THIRD, FOURTH, FIFTH, SIXTH, SEVENTH].into_iter()
}

fn interfaces() -> impl Iterator<Item = Interface> {
    releases().map(Release::interface)
}

/// Returns the releases that have hunts and simulated programs.
fn releases_with_hunts() -> impl Iterator<Item = Release> {
    [THIRD, FOURTH, FIFTH, SIXTH].into_iter()
}

/// Returns the samples that have `name`. A release has none of what it left unchanged.
fn samples_with(name: &str) -> Vec<PathBuf> {
    let found: Vec<_> =
        releases().flat_map(Release::all_samples).filter(|it| it.join(name).exists()).collect();
    assert!(!found.is_empty(), "no release has {name}");
    found
}

fn samples_with_runs() -> impl Iterator<Item = PathBuf> {
    // The small samples of this release are only its interface.
    releases().flat_map(Release::all_samples).filter(|samples| *samples != SEVENTH.samples())
}

fn command(dir: impl AsRef<Path>, line: &str) -> Command {
    let reference = std::env::var_os("STORMGLASS_REFERENCE");
    let mut command = Command::new(reference.unwrap_or(env!("CARGO_BIN_EXE_stormglass").into()));
    command.args(shlex::split(line).unwrap()).current_dir(dir).env_remove("STORMGLASS_TOKEN");
    command
}

fn find(dir: &Path, pattern: &str) -> Vec<PathBuf> {
    let found: Vec<_> = glob::glob(&format!("{}/{pattern}", dir.display())).unwrap().flatten().collect();
    assert!(!found.is_empty(), "{} has no {pattern}", dir.display());
    found
}

fn copy_of(dir: &Path) -> TempDir {
    let copy = TempDir::new().unwrap();
    let mut cp = Command::new("cp");
    cp.args(["-rT", "--no-preserve=mode"]).arg(dir).arg(copy.path());
    assert!(cp.status().unwrap().success());
    copy
}

fn stored_runs(dir: &Path) -> Vec<PathBuf> {
    let is_link = |run: &PathBuf| run.ends_with("latest");
    find(dir, "**/history.jsonl")
        .iter()
        .map(|it| it.parent().unwrap().to_owned())
        .filter(|it| !is_link(it))
        .collect()
}

/// A run creates its directory only after it has validated all input.
#[track_caller]
fn assert_run_is_accepted(arguments: &str) {
    let output = finish(command(FIRST.samples(), &format!("run {arguments} --out /dev/null/runs")));
    if ["install the package", "; to fix: "].iter().any(|remedy| output.stderr.contains(remedy)) {
        return println!("skipped `{arguments}`: {}", output.stderr);
    }
    let output = output.with_code(255);
    assert!(output.stderr.contains("/dev/null/runs"), "{arguments}: {}", output.stderr);
}

#[test]
fn commands_flags_and_values_are_accepted() {
    for (name, arguments) in interfaces().flat_map(|it| it.arguments) {
        for argument in arguments {
            let _ = finish(command(FIRST.samples(), &format!("{name} {argument} --help"))).with_code(0);
        }
    }
    for wrong in ["run --no-such-flag", "run --profile=no-such-value", "list no-such-value"] {
        let _ = finish(command(FIRST.samples(), &format!("{wrong} --help"))).with_code(254);
    }
}

#[test]
fn faults_are_accepted() {
    for fault in interfaces().flat_map(|it| it.faults) {
        assert_run_is_accepted(&format!("raft-kv --faults {fault}"));
    }
    for arguments in interfaces().flat_map(|it| it.runs) {
        assert_run_is_accepted(&arguments);
    }
    assert_run_is_accepted("raft-kv --grudge n1:n2,clients;n2:n1");
    let _ = finish(command(FIRST.samples(), "run raft-kv --faults no-such-fault --out /dev/null/runs"))
        .with_code(254);
}

#[test]
fn targets_accept_their_workloads() {
    for (target, workloads) in interfaces().flat_map(|it| it.workloads_by_target) {
        for workload in workloads {
            assert_run_is_accepted(&format!("{target} --workload {workload}"));
        }
    }
}

#[test]
fn names_are_listed_as_entries_or_aliases() {
    let listed = finish(command(FIRST.samples(), "list --json")).with_code(0).json();
    for (section, names) in interfaces().flat_map(|it| it.names) {
        let entries = listed[&section].as_array().unwrap();
        let text: String =
            entries.iter().map(|entry| format!("{}{}", entry["name"], entry["more"])).collect();
        for name in names {
            let mut words = text.split(['"', ',', ' ', '=', '@']).map(|word| word.trim_end_matches(':'));
            assert!(words.any(|word| word == name), "{section} lacks {name}");
        }
    }
}

#[test]
fn options_are_listed_by_their_name_or_as_another_name() {
    let listed = finish(command(FIRST.samples(), "list --json")).with_code(0).json();
    for (section, options_by_entry) in interfaces().flat_map(|it| it.options) {
        for (name, options) in options_by_entry {
            let entry =
                listed[&section].as_array().unwrap().iter().find(|it| it["name"] == name).expect(&name);
            let text = entry["more"].to_string();
            for option in options {
                let forms = [format!("\"option\":\"{option}:"), format!("named `{option}`")];
                assert!(forms.iter().any(|form| text.contains(form)), "{name} lacks the option {option}");
            }
        }
    }
}

#[test]
fn the_checker_library_keeps_its_features() {
    let manifest: Json = toml::from_str(include_str!("../../../checkers/modular/Cargo.toml")).unwrap();
    for feature in interfaces().flat_map(|it| it.library_features) {
        assert!(manifest["features"][&feature].is_array(), "{feature}");
    }
}

#[test]
fn exit_codes_are_unchanged() {
    use Exit::*;
    let exits = [Valid, Invalid, Unknown, NotRecovered, Interrupted, BadInput, HarnessFailure];
    assert_eq!(exits.map(Exit::code), [0, 1, 2, 3, 130, 254, 255]);
}

#[test]
fn a_shrunk_case_is_confirmed_only_without_its_bug() {
    for samples in samples_with("shrunk") {
        let copy = copy_of(&samples.join("shrunk"));
        let _ = finish(command(&copy, "suite case.toml --list")).with_code(0);
        let _ = finish(command(&copy, "confirm case.toml --jobs 1")).with_code(1);
    }
    // The later case fails so rarely that its confirmation takes 500 runs.
    for samples in SECOND.all_samples() {
        let copy = copy_of(&samples.join("shrunk"));
        let _ =
            finish(command(&copy, "confirm case.toml --jobs 1 --without-bugs --confidence 90")).with_code(0);
    }
}

#[test]
fn live_a_project_from_new_runs() {
    for samples in samples_with("new-project") {
        let copy = copy_of(&samples.join("new-project"));
        let cases = finish(command(&copy, "suite suite.toml --list")).with_code(0).stdout;
        assert_eq!(cases.lines().count(), 3, "{cases}");
        // A run waits until every client has been served, which gives it enough coverage.
        let line = "run target.toml -w set -c 24 -r 200 -t 1s -f none --op-timeout 30s";
        let _ = finish(command(&copy, line)).with_code(0);
    }
}

#[test]
fn workload_fault_and_later_target_files_load() {
    for samples in samples_with("faults.toml") {
        for file in find(&samples, "workloads/*.toml") {
            assert_run_is_accepted(&format!("targets/program.toml -c 6 --workload '{}'", file.display()));
        }
        for file in find(&samples, "targets/*.toml") {
            assert_run_is_accepted(&format!("'{}'", file.display()));
        }
        for fault in ["kill:proxy", "pause:server@one", "terminate:server"] {
            assert_run_is_accepted(&format!("'{}/targets/proxied.toml' --faults {fault}", samples.display()));
        }
        let faults = samples.join("faults.toml");
        assert_run_is_accepted(&format!(
            "raft-kv --fault-file '{}' --faults command:restart",
            faults.display()
        ));
    }
}

#[test]
fn target_and_suite_files_load() {
    for name in ["etcd", "etcd-v2", "postgres", "redis", "zookeeper"] {
        assert_run_is_accepted(&format!("targets/{name}.toml"));
        assert_run_is_accepted(&format!("../../../../targets/examples/{name}.toml"));
    }
    let cases = finish(command(FIRST.samples(), "suite all-tables.toml --list")).with_code(0).stdout;
    for case in ["failover loses nothing", "redis/set/partition", "raft.leader-reads-locally"] {
        assert!(cases.contains(case), "{cases}");
    }
}

#[test]
fn live_client_program_for_protocol_1_works() {
    let copy = copy_of(&FIRST.samples());
    let line = "run targets/program.toml -w register -c 1 -r 100 -t 2s -f none --op-timeout 20s --json";
    assert_eq!(finish(command(&copy, line)).with_code(0).json()["verdict"], "valid");
}

#[test]
fn serve_routes_answer_for_stored_runs() {
    for samples in samples_with_runs() {
        assert_routes_answer(&samples);
    }
}

fn assert_routes_answer(samples: &Path) {
    let copy = copy_of(samples);
    let run = stored_runs(copy.path())[0].strip_prefix(&copy).unwrap().display().to_string();
    let mut server = Running::start(command(&copy, "serve . --listen 127.0.0.1:0"));
    let address = server.await_some("an address", |server| {
        Some(server.stdout_so_far().strip_prefix("http://")?.split_once('/')?.0.to_owned())
    });
    for (route, expected) in [
        ("/".to_owned(), "<!DOCTYPE html>"),
        ("/runs".to_owned(), run.as_str()),
        (format!("/results/{run}"), "\"verdict\""),
        (format!("/files/{run}/history.jsonl"), "\"invoke\""),
        (format!("/zip/{run}"), "plan.json"),
        (format!("/live/{run}"), "text/event-stream"),
    ] {
        let mut stream = TcpStream::connect(&address).unwrap();
        stream.set_read_timeout(Some(LIMIT)).unwrap();
        write!(stream, "GET {route} HTTP/1.0\r\nHost: localhost\r\n\r\n").unwrap();
        let mut response = Vec::new();
        stream.read_to_end(&mut response).unwrap();
        let response = String::from_utf8_lossy(&response);
        assert!(response.starts_with("HTTP/1.0 200") && response.contains(expected), "{route}: {response}");
    }
}
