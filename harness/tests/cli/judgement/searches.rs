//! The rules that need other flags than those of the table.

use std::process::Command;

use super::{HUNT, Project, REAL, SIMULATED, each};
use crate::program::finish;

#[test]
fn an_error_in_a_log_is_a_violation_on_request_and_outlives_the_log() {
    let project = Project::new();
    let run = format!("{SIMULATED} --opt behavior=panics");
    let failed = project.execute(&format!("run {run} --seed 1 --fail-on-log-errors")).with_code(1);
    assert!(failed.stdout.contains("Error in the log of n1"), "{}", failed.stdout);
    std::fs::remove_dir_all(project.0.path().join("runs/latest/nodes")).unwrap();
    let _ = project.execute("check runs/latest").with_code(1);

    project.write_suite(&run, "");
    let _ = project.execute("suite suite.toml --out unknown").with_code(2);
    assert!(project.read("unknown/suite-suite/junit.xml").contains("the compactor has died"));
    project.0.file("suite.toml", &format!("fail_on_log_errors = true\n{}", project.read("suite.toml")));
    let _ = project.execute("suite suite.toml").with_code(1);
}

#[test]
fn a_suite_passes_an_error_in_a_log_only_if_it_knows_that_error() {
    for (finding, code) in [("log-error: *the compactor has died", 0), ("log-error: another one", 2)] {
        let project = Project::new();
        project.write_suite(&format!("{SIMULATED} --opt behavior=panics"), &super::known::entry(finding));
        let _ = project.execute("suite suite.toml").with_code(code);
    }
}

#[test]
fn live_an_orderly_exit_does_not_account_for_an_earlier_race() {
    let results =
        Project::new().execute(&format!("run {REAL} --opt behavior=races,quits --json")).with_code(2).json();
    assert_eq!(each(&results["failures"], "kind"), ["server-crash", "log-error"]);
}

#[test]
fn an_expected_anomaly_hides_no_error_in_a_log() {
    let project = Project::new();
    project.write_suite(&format!("{SIMULATED} --opt behavior=forgets,panics"), "");
    let suite = project.read("suite.toml").replace("'valid'", "'invalid:lost'");
    for (setting, code) in [("", 0), ("fail_on_log_errors = true", 2)] {
        project.0.file("suite.toml", &format!("{setting}\n{suite}"));
        let shown = project.execute("suite suite.toml").with_code(code).stdout;
        assert!(shown.contains("the compactor has died") && shown.contains("report.html"), "{shown}");
    }
}

#[test]
fn a_server_that_does_not_start_with_one_setting_is_a_finding() {
    let project = Project::new();
    project.0.file("simulated.toml", &(project.read("simulated.toml") + "vary.layout = ['packed']"));
    let hunt =
        project.execute(&format!("hunt {SIMULATED} {HUNT} --runs 30 --first --json")).with_code(1).json();
    let fingerprint = each(&hunt["findings"], "fingerprint")[0];
    assert!(fingerprint.starts_with("failed-start: ") && fingerprint.contains("packed layout"), "{hunt:#}");
    let folder = format!("{}/{}", hunt["directory"].as_str().unwrap(), each(&hunt["findings"], "folder")[0]);
    assert!(
        project.execute(&format!("confirm {folder} --jobs 1")).with_code(1).stdout.starts_with("not fixed")
    );
}

#[test]
fn an_outage_that_a_short_timeout_causes_does_not_count() {
    let project = Project::new();
    let flags = SIMULATED.replace("--op-timeout 300ms", "").replace("limit 3s", "limit 20s");
    let hunt = project.execute(&format!("hunt {flags} --opt behavior=slows-down {HUNT} --runs 12 --json"));
    let hunt = hunt.without_violation().json();
    assert_eq!(each(&hunt["findings"], "weight"), ["only-under-load"], "{hunt:#}");
}

#[test]
fn live_a_hunt_does_not_pass_without_a_class_that_the_machine_lacks() {
    let project = Project::new();
    project.0.file(
        "real.toml",
        &(project.read("real.toml") + "[hunt]\nsurvives = ['pause', 'disk:lose-unsynced']"),
    );
    let hunt = format!("hunt {} {HUNT} --runs 1 --json", REAL.replace("-f none", ""));
    let hide_device = "[ ! -e /dev/fuse ] || mount --bind /dev/null /dev/fuse; exec \"$@\"";
    let mut command = Command::new("unshare");
    command.args([
        "--map-root-user",
        "--mount",
        "sh",
        "-c",
        hide_device,
        "sh",
        env!("CARGO_BIN_EXE_stormglass"),
    ]);
    command.args(hunt.split_whitespace()).current_dir(project.0.path());
    let hunt = finish(command).with_code(2).json();
    let summary = project.read(&format!("{}/summary.md", hunt["directory"].as_str().unwrap()));
    assert!(summary.contains("this machine cannot inject") && summary.contains("/dev/fuse"), "{summary}");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_hunt_draws_no_network_fault_for_servers_without_traffic_between_them() {
    let hunt = format!("hunt redis-lock --backend simulated -t 4s -r 50 {HUNT} --runs 24 --json");
    let hunt = Project::new().execute(&hunt).with_code(0).json();
    assert_eq!(hunt["attempts"]["partition"]["took_effect"], true, "{hunt:#}");
    assert!(hunt["attempts"]["network"].is_null(), "{hunt:#}");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_hunt_does_not_pass_if_a_class_never_had_an_effect() {
    let project = Project::new();
    project
        .0
        .file("faults.toml", "[fault.idle]\nbegin = 'true'\nseen = 'false'\nend = 'true'\ntimeout = '100ms'");
    let flags = REAL.replace("-f none", "-f command:idle --fault-file faults.toml");
    let ended = project.execute(&format!("hunt {flags} {HUNT} --runs 4")).with_code(2);
    assert!(ended.stdout.contains("No `command` fault took effect in 2 runs"), "{}", ended.stdout);
}

#[test]
fn a_simulation_retries_no_conflict_so_that_stored_cases_repeat() {
    let project = Project::new();
    let run = "run simulated.toml -n 1 -c 2 -r 40 -t 2s -f none --seed 1 --retries 2 --opt behavior=often-conflicts";
    let _ = project.execute(run).with_code(0);
    let history = project.read("runs/latest/history.jsonl");
    assert!(
        history.contains("conflict with another client") && history.contains(r#""retries":0"#),
        "{history}"
    );
}
