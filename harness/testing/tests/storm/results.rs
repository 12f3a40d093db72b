//! What the runner prints and what the report says.

use std::env;
use std::path::Path;
use std::process::Command;

use crate::runner::{Runner, read};

const FAILED: i32 = 101;
const OLD_PROGRAM: &str = include_str!("../old-program");

#[track_caller]
fn expect_text(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is missing from:\n{text}");
    }
}

#[test]
fn correct_tests_pass_in_parallel() {
    let output = Runner::start("passes", 3).expect_exit(0);
    let summary = "Stormglass in cases::passes_with_all_faults: ";
    expect_text(&output, &["7 passed", "Stormglass warning in ", summary]);
}

#[test]
fn a_program_that_ignores_the_faults_fails_the_test() {
    let mut runner = Runner::start_with("lost_in_outage", |dir| {
        // Another thread's child could inherit a file that this process writes, which would keep it from starting.
        let program = dir.join("old-program");
        let mut install = Command::new("sh");
        install.args(["-c", r#"printf %s "$1" >"$2" && chmod +x "$2""#, "sh", OLD_PROGRAM]).arg(&program);
        assert!(install.status().unwrap().success());
        let mut command = Command::new(env::current_exe().unwrap());
        command.env("REAL_STORMGLASS", env::var_os("STORMGLASS").unwrap_or_default());
        command.env("STORMGLASS", program);
        command
    });
    expect_text(&runner.expect_exit(FAILED), &["upgrade the program"]);
}

#[test]
fn the_report_leads_with_the_test_and_its_line() {
    for (case, message) in
        [("assertion", "price 7"), ("checked_error", "InvalidDigit"), ("refusal", "`when`")]
    {
        let (before, _) = include_str!("cases.rs").split_once(&format!("// fails {case}")).unwrap();
        let line = format!("cases.rs:{}", before.lines().count());
        let name = format!("cases::{case}");
        let mut runner = Runner::start(case, 1);
        let output = runner.expect_exit(FAILED);
        expect_text(&output, &[message, "\nStormglass\nactive faults: pause=1h\nreport: "]);

        let report = Path::new(output.lines().find_map(|line| line.strip_prefix("report: ")).unwrap());
        expect_text(&read(report), &[&name, &line]);
        let results: serde_json::Value = read(report.with_file_name("results.json")).parse().unwrap();
        expect_text(&results["explanation"].to_string(), &[&name, &line, message]);
    }
}

#[test]
fn a_failure_says_why() {
    let reasons = [
        ("half_done", ["half a pair", "STORMGLASS_CALL='after:"]),
        ("lost_in_outage", ["the item is lost", "the block ended with Custom"]),
        ("absorbed", ["the item is lost", r#"each_call_with("reset", body)"#]),
        ("unnoticed", ["nothing could notice", "`strict`"]),
        ("unknown_fault", ["cases.rs:", "outtage"]),
        ("own_error", ["without a fault", "no price"]),
        ("hang", ["the trial did not end", "STORMGLASS_CALL='before:"]),
        ("hidden_refusal", ["does not excuse", "partiton"]),
        ("bare_error", ["no price", "active faults: pause"]),
        ("caught_panic", ["another", "healed faults: pause"]),
        ("no_traffic", ["cases.rs:", "affected no connection"]),
        ("handled_error", ["InvalidDigit", "report: "]),
        ("never_dropped", ["1 passed", "affected no connection"]),
        ("unknown_flag", ["cases.rs:", "--colour-me"]),
        ("no_program", ["cases.rs:", "set STORMGLASS to its path"]),
        ("second_begin", ["cases.rs:", "call `begin` once"]),
    ];
    for (case, parts) in reasons {
        expect_text(&Runner::start(case, 1).expect_exit(FAILED), &parts);
    }
}

#[test]
fn a_servers_panic_fails_only_its_test() {
    for threads in [1, 3] {
        let output = Runner::start("shared", threads).expect_exit(FAILED);
        expect_text(&output, &["shared_2 ... FAILED", "2 passed; 1 failed", "the ledger is corrupt"]);
        assert!(!output.contains("the shared deployment has failed"), "{output}");
    }
}

#[test]
fn a_servers_panic_outside_tests_fails_the_process() {
    let output = Runner::start("outside", 1).expect_exit(FAILED);
    expect_text(&output, &["1 passed", "the shared deployment has failed", "the ledger is corrupt"]);
}
