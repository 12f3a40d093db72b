//! Everything that a release accepted or stored still works. See `docs/compatibility.md`.
//!
//! With `STORMGLASS_REFERENCE` set to the released binary, these tests check their own expectations.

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

use crate::program::{LIMIT, Running, finish};

const SAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released/2a1217b");
const LARGE_SAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../shared/released/2a1217b");

#[derive(Deserialize)]
struct Interface {
    faults: Vec<String>,
    arguments: BTreeMap<String, Vec<String>>,
    workloads_by_target: BTreeMap<String, Vec<String>>,
    names: BTreeMap<String, Vec<String>>,
}

fn interface() -> Interface {
    toml::from_str(include_str!("../released/2a1217b/interface.toml")).unwrap()
}

fn command(dir: impl AsRef<Path>, line: &str) -> Command {
    let reference = std::env::var_os("STORMGLASS_REFERENCE");
    let mut command = Command::new(reference.unwrap_or(env!("CARGO_BIN_EXE_stormglass").into()));
    command.args(line.split(' ')).current_dir(dir).env_remove("STORMGLASS_TOKEN");
    command
}

fn copy_of(dir: &str) -> TempDir {
    let copy = TempDir::new().unwrap();
    let mut cp = Command::new("cp");
    cp.args(["-rT", "--no-preserve=mode", dir]).arg(copy.path());
    assert!(cp.status().unwrap().success());
    copy
}

fn stored_runs(dir: &Path) -> Vec<PathBuf> {
    let histories = glob::glob(&format!("{}/**/2*/history.jsonl", dir.display())).unwrap();
    histories.map(|history| history.unwrap().parent().unwrap().to_owned()).collect()
}

fn results_in(dir: &Path) -> Json {
    serde_json::from_slice(&fs::read(dir.join("results.json")).unwrap()).unwrap()
}

/// A run creates its directory only after it has validated all input.
#[track_caller]
fn assert_run_is_accepted(arguments: &str) {
    let output = finish(command(SAMPLES, &format!("run {arguments} --out /dev/null/runs"))).with_code(255);
    assert!(output.stderr.contains("/dev/null/runs"), "{arguments}: {}", output.stderr);
}

#[test]
fn commands_flags_and_values_are_accepted() {
    for (name, arguments) in interface().arguments {
        for argument in arguments {
            let _ = finish(command(SAMPLES, &format!("{name} {argument} --help"))).with_code(0);
        }
    }
    for wrong in ["run --no-such-flag", "run --profile=no-such-value", "list no-such-value"] {
        let _ = finish(command(SAMPLES, &format!("{wrong} --help"))).with_code(254);
    }
}

#[test]
fn faults_are_accepted() {
    for fault in interface().faults {
        assert_run_is_accepted(&format!("raft-kv --faults {fault}"));
    }
    assert_run_is_accepted("raft-kv --grudge n1:n2,clients;n2:n1");
    let _ =
        finish(command(SAMPLES, "run raft-kv --faults no-such-fault --out /dev/null/runs")).with_code(254);
}

#[test]
fn targets_accept_their_workloads() {
    for (target, workloads) in interface().workloads_by_target {
        for workload in workloads {
            assert_run_is_accepted(&format!("{target} --workload {workload}"));
        }
    }
}

#[test]
fn names_are_listed_as_entries_or_aliases() {
    let listed = finish(command(SAMPLES, "list --json")).with_code(0).json();
    for (section, names) in interface().names {
        let entries = listed[&section].as_array().unwrap();
        let text: String =
            entries.iter().map(|entry| format!("{}{}", entry["name"], entry["more"])).collect();
        for name in names {
            assert!(text.split(['"', ',', ' ']).any(|word| word == name), "{section} lacks {name}");
        }
    }
}

#[test]
fn exit_codes_are_unchanged() {
    use Exit::*;
    let exits = [Valid, Invalid, Unknown, NotRecovered, Interrupted, BadInput, HarnessFailure];
    assert_eq!(exits.map(Exit::code), [0, 1, 2, 3, 130, 254, 255]);
}

fn assert_stored_results_are_reproduced(samples: &str, suite: &str) {
    let copy = copy_of(samples);
    let stored = results_in(&copy.path().join(suite));
    let merged = finish(command(&copy, &format!("merge {suite} --out merged --json"))).with_code(0).json();
    assert_eq!(merged["cases"].as_array().unwrap().len(), 2);
    assert_contains(&merged["cases"], &stored["cases"]);

    let runs = stored_runs(copy.path());
    assert!(runs.len() >= 2);
    for run in runs {
        let stored = results_in(&run);
        let _ = fs::remove_file(run.join("report.html"));
        let _ = finish(command(&run, "report .")).with_code(0);
        assert!(run.join("report.html").is_file());
        let code = stored["exit_code"].as_i64().unwrap() as i32;
        let checked = finish(command(&run, "check . --json")).with_code(code).json();
        assert_eq!(checked["verdict"], stored["verdict"]);
        assert_contains(&checked["coverage"], &stored["coverage"]);
        for (name, checker) in stored["checkers"].as_object().unwrap() {
            assert_eq!(checked["checkers"][name]["verdict"], checker["verdict"], "{name}");
        }
        assert_run_is_accepted(&format!("raft-kv --schedule {}/schedule.json", run.display()));
    }
}

/// A later release may add fields and reword sentences, and nothing else.
#[track_caller]
fn assert_contains(new: &Json, old: &Json) {
    match old {
        Json::Object(fields) => fields.iter().for_each(|(name, old)| assert_contains(&new[name], old)),
        Json::Array(items) => items.iter().enumerate().for_each(|(at, old)| assert_contains(&new[at], old)),
        Json::String(text) if text.contains([' ', '/']) => assert!(new.is_string(), "lost: {text}"),
        _ => assert_eq!(new, old),
    }
}

#[test]
fn stored_runs_and_suites_give_the_same_results() {
    assert_stored_results_are_reproduced(SAMPLES, "suite-suite");
    if Path::new(LARGE_SAMPLES).is_dir() {
        assert_stored_results_are_reproduced(LARGE_SAMPLES, "suite/suite-suite");
    } else {
        eprintln!("skipped the large samples: {LARGE_SAMPLES} does not exist");
    }
}

#[test]
fn target_and_suite_files_load() {
    for name in ["etcd", "etcd-v2", "postgres", "redis", "zookeeper"] {
        assert_run_is_accepted(&format!("targets/{name}.toml"));
        // The current files may use features that the released binary lacks.
        if std::env::var_os("STORMGLASS_REFERENCE").is_none() {
            assert_run_is_accepted(&format!("../../../../targets/examples/{name}.toml"));
        }
    }
    let cases = finish(command(SAMPLES, "suite all-tables.toml --list")).with_code(0).stdout;
    for case in ["failover loses nothing", "redis/set/partition", "raft.leader-reads-locally"] {
        assert!(cases.contains(case), "{cases}");
    }
}

#[test]
fn client_program_for_protocol_1_works() {
    let copy = copy_of(SAMPLES);
    let line = "run targets/program.toml -w register -c 1 -r 100 -t 2s -f none --op-timeout 20s --json";
    assert_eq!(finish(command(&copy, line)).with_code(0).json()["verdict"], "valid");
}

#[test]
fn serve_routes_answer_for_stored_runs() {
    let copy = copy_of(SAMPLES);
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
