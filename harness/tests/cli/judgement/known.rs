//! A known finding hides nothing else.

use super::{HUNT, Project, SIMULATED, each};

pub(super) fn entry(finding: &str) -> String {
    format!("[[known]]\nfinding = '{finding}'\nlink = 'https://example.org/1'\nuntil = '2999-01-01'\n")
}

/// Hunts with these entries, and returns the fingerprints that they do not accept.
#[track_caller]
fn new_findings(flags: &str, known: &str) -> Vec<String> {
    let project = Project::new();
    project.0.file("known.toml", known);
    let ended = project.execute(&format!("hunt {flags} {HUNT} --runs 7 --known known.toml --json"));
    let mut hunt = ended.json();
    hunt["findings"].as_array_mut().unwrap().retain(|finding| finding["known"].is_null());
    let new: Vec<String> = each(&hunt["findings"], "fingerprint").into_iter().map(str::to_owned).collect();
    let _ = ended.with_code(i32::from(!new.is_empty()));
    new
}

fn with(behavior: &str) -> String {
    format!("{SIMULATED} --opt behavior={behavior}")
}

#[test]
fn python_errors_differ_by_their_position_and_an_old_entry_accepts_both() {
    let flags = with("two-mistakes");
    assert_eq!(
        new_findings(&flags, &entry("log-error: AssertionError at a.py:10")),
        ["log-error: AssertionError at a.py:20"]
    );
    assert!(new_findings(&flags, &entry("log-error: AssertionError")).is_empty());
}

#[test]
fn many_known_failures_of_a_run_leave_room_for_a_new_one() {
    let new = new_findings(&with("many-panics"), &entry("log-error: panic: metric * is stale"));
    assert_eq!(new, ["log-error: panic: the log has a gap"]);
}

#[test]
fn a_known_crash_hides_neither_a_failed_restart_nor_a_logged_panic() {
    let new = new_findings(&with("crashes,cannot-restart,panics"), &entry("*the index is gone*"));
    for (kind, text) in [("no-restart", "the log is unreadable"), ("log-error", "the compactor has died")] {
        assert!(new.iter().any(|it| it.starts_with(kind) && it.contains(text)), "{new:?}");
    }
}

#[test]
fn an_entry_accepts_a_failure_only_after_the_faults_that_it_names() {
    let after = |faults: &str| format!("{}faults = ['{faults}']", entry("*: set"));
    assert!(new_findings(&with("forgets"), &after("kill")).is_empty());
    assert!(
        new_findings(&with("forgets,drops"), &after("kill"))
            .contains(&"lost: set (without faults)".to_owned())
    );
    assert!(
        new_findings(&with("forgets"), &after("disk:torn"))
            .contains(&"lost: set (under other faults)".to_owned())
    );

    let project = Project::new();
    project.0.file("known.toml", &after("kil"));
    let refused = project.execute(&format!("hunt {SIMULATED} --known known.toml")).with_code(254);
    assert!(refused.stderr.contains("`kil` is no class or variety"), "{}", refused.stderr);
}

#[test]
fn an_entry_for_a_loss_accepts_the_weaker_anomalies_of_its_runs_but_not_the_reverse() {
    assert!(new_findings(&with("forgets"), &entry("lost: set")).is_empty());
    assert!(new_findings(&with("forgets"), &entry("overtaken: set")).contains(&"lost: set".to_owned()));
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_hunt_passes_once_all_its_fingerprints_are_known() {
    let flags = "primary-backup --bug backup.async-failover --backend simulated -n 3 -r 50 -t 6s -f partition:primaries";
    let all = new_findings(flags, "");
    assert!(all.len() > 2, "{all:?}");
    assert!(new_findings(flags, &all.iter().map(|it| entry(it)).collect::<String>()).is_empty());
}

#[test]
fn a_suite_tolerates_no_crash_for_at_least_or_a_known_anomaly() {
    let project = Project::new();
    let known = ["lost", "incomparable", "overtaken"]
        .map(|name| entry(name).replace("finding", "case = 'c'\nanomaly"))
        .concat();
    project.write_suite(&with("forgets"), &known);
    let _ = project.execute("suite suite.toml").with_code(0);
    for (behavior, tolerance) in [("forgets,crashes", known.as_str()), ("crashes", "at_least = 0")] {
        project.write_suite(&with(behavior), tolerance);
        let ended = project.execute("suite suite.toml").with_code(2);
        assert!(ended.stdout.contains("has the failure server-crash"), "{}", ended.stdout);
    }
}
