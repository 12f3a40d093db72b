//! JUnit reports, the trend, and the catalog of campaigns.

use std::fs;
use std::path::Path;
use std::process::Command;

use nix::sys::signal::Signal;
use results::catalog::Catalog;
use serde_json::Value as Json;

use crate::program::{Running, TestDir, finish, is_ok, skip_missing, stormglass};

/// With this many clients, enough operations succeed even if the disk is slow.
const RUN: &str = "raft-kv --nodes 1 --rate 400 --concurrency 40 --op-timeout 30s --faults none";

/// Asserts that the bodies of the failures, as junitparser reads them, contain `parts`. Without parts,
/// there must be no failure.
#[track_caller]
fn assert_failures(report: &Path, parts: &[&str]) {
    let script = include_str!("../../../results/tests/read_junit.py");
    let output = Command::new("/usr/bin/python3").args(["-c", script]).arg(report).output();
    let Ok(output) = output else { return skip_missing("python3") };
    let errors = String::from_utf8_lossy(&output.stderr);
    if errors.contains("ModuleNotFoundError") {
        return skip_missing("junitparser");
    }
    let read: Json = serde_json::from_slice(&output.stdout).expect(&errors);
    let tests = read[0]["tests"].as_array().unwrap();
    let bodies: String = tests.iter().filter_map(|test| test["bodies"][0].as_str()).collect();
    assert_eq!(read[0]["failed"] == 0, parts.is_empty(), "{read}");
    for part in parts {
        assert!(bodies.contains(part), "{part} is missing in\n{bodies}");
    }
}

fn command(dir: &TestDir, args: &str) -> Command {
    let mut command = stormglass(args.split_whitespace());
    command.current_dir(dir.path()).env_remove("GITHUB_STEP_SUMMARY");
    command
}

#[test]
fn junit_of_check_agrees_with_the_exit_code() {
    let dir = TestDir::new();
    let history = "{:process 0 :type :invoke :f :write :value 1}\n{:process 0 :type :ok :f :write :value 1}\n\
                   {:process 0 :type :invoke :f :read :value nil}\n{:process 0 :type :ok :f :read :value READ}\n";
    dir.file("good.edn", &history.replace("READ", "1"));
    dir.file("bad.edn", &history.replace("READ", "2"));
    for (args, code, parts) in [
        ("bad.edn", 1, &["run again: ", "check bad.edn --model"][..]),
        ("good.edn", 0, &[]),
        ("absent.edn", 254, &["exit code: 254"]),
        ("good.edn --out bad.edn/x", 255, &["cannot write"]),
    ] {
        let _ = finish(command(&dir, &format!("check {args} --model cas-register --junit new/j.xml")))
            .with_code(code);
        assert_failures(&dir.path().join("new/j.xml"), parts);
    }
    for path in ["good.edn", "new"] {
        let ended = finish(command(&dir, &format!("check good.edn --model cas-register --junit {path}")));
        assert!(ended.with_code(254).stderr.contains("choose another path"));
    }
}

#[test]
fn a_result_that_cannot_be_written_is_a_failure_of_the_harness_but_a_closed_pipe_is_none() {
    let dir = TestDir::new();
    let read = "{:process 0 :type :invoke :f :read :value nil}\n{:process 0 :type :ok :f :read :value 2}\n";
    dir.file("bad.edn", read);
    for (args, usual_code) in [
        ("check bad.edn --model cas-register --json", 1),
        ("run raft-kv --backend simulated -f none -t 2s -r 100 --seed 1 --json", 0),
        ("convert bad.edn --to jsonl", 0),
        ("list", 0),
        ("--help", 0),
    ] {
        let full = fs::File::options().write(true).open("/dev/full").unwrap();
        let lost = command(&dir, args).stdout(full).output().unwrap();
        let said = String::from_utf8_lossy(&lost.stderr);
        assert_eq!(
            (lost.status.code(), said.matches("cannot write").count()),
            (Some(255), 1),
            "{args}: {said}"
        );

        let (_, without_reader) = std::io::pipe().unwrap();
        let unread = command(&dir, args).stdout(without_reader).output().unwrap();
        assert_eq!(unread.status.code(), Some(usual_code), "{args}");
    }
    let ended = finish(command(&dir, "check bad.edn --model cas-register --report /dev/full")).with_code(255);
    assert!(ended.stdout.contains("INVALID"), "{}", ended.stdout);
}

#[test]
fn live_junit_of_run_agrees_with_the_exit_code_and_has_no_secret() {
    let dir = TestDir::new();
    let report = dir.path().join("j.xml");
    let run = |dir: &TestDir, args: &str| dir.run(&format!("{RUN} {args} --junit {}", report.display()));
    let _ = finish(run(&dir, "--opt password=hunter2")).with_code(254);
    assert_failures(&report, &["password=***"]);
    assert!(!fs::read_to_string(&report).unwrap().contains("hunter2"));
    let _ = finish(run(&dir, "--time-limit 1s")).with_code(0);
    assert_failures(&report, &[]);

    let second = TestDir::new();
    let mut running = Running::start(run(&second, "--time-limit 5m --seed 9"));
    running.await_some("an operation", |_| second.history().iter().any(is_ok).then_some(()));
    assert_failures(&report, &["it was killed"]);
    running.signal(Signal::SIGINT);
    let _ = running.end_within(std::time::Duration::from_secs(120)).with_code(130);
    assert_failures(&report, &["--seed 9", "exit code: 130"]);
}

#[test]
fn live_two_nights_have_a_trend_and_each_run_is_listed_once() {
    let dir = TestDir::new();
    let run = |args: &str, code| finish(command(&dir, args)).with_code(code).stdout;
    let junit = |folder: &str| dir.path().join(folder).join("junit.xml");
    let listed = || {
        let listing = Catalog::new(dir.path()).list();
        (listing.suites.join(" "), listing.runs.len())
    };
    let shard = |night: u8, index: u8, expect: &str, code| {
        let case = format!("name = 'a'\nrun = '{RUN} --time-limit 1s'\nexpect = '{expect}'\nruns = 2");
        dir.file("s.toml", &format!("title = 'S'\n[[case]]\n{case}\n"));
        let flags = format!("--campaign n{night} --seed {night} --shard {index}/2 --previous m1");
        run(&format!("suite s.toml {flags} --keep always --out v"), code)
    };
    shard(1, 1, "valid", 0);
    assert_failures(&junit("v/suite-s-n1-shard-1-of-2"), &[]);
    run("merge v --campaign n1 --out m1", 2);
    assert_failures(&junit("m1"), &["campaign: n1; base seed: 1", "1 planned run without a result"]);
    shard(1, 2, "valid", 0);
    assert_eq!(listed(), ("m1 v/suite-s-n1-shard-2-of-2".to_owned(), 2));
    run("merge v --campaign n1 --previous m1 --out m1", 0);
    assert_failures(&junit("m1"), &[]);

    let of_shard = (shard(2, 1, "invalid", 1), "v/suite-s-n2-shard-1-of-2");
    let of_merge = (run("merge v --campaign n2 --previous m1 --out m2", 1), "m2");
    for (printed, folder) in [of_shard, of_merge] {
        assert!(printed.contains("Newly failing: a"), "{printed}");
        let summary = std::fs::read_to_string(dir.path().join(folder).join("summary.md")).unwrap();
        assert!(
            summary.contains("Newly failing: `a`") && summary.matches("| n1 |").count() == 1,
            "{summary}"
        );
    }
    assert_failures(&junit("m2"), &["but the run was valid", "run raft-kv"]);
    assert_eq!(listed(), ("m1 m2".to_owned(), 3));

    run("merge v --out m1", 254);
    assert_failures(&junit("m1"), &["exit code: 254"]);
}
