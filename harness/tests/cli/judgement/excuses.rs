//! What a restart policy excuses, and what the results keep of it.

use serde_json::Value as Json;

use super::Project;
use crate::program::Ended;

const FLAGS: &str =
    "hosted.toml -n 1 -c 1 -r 200 -t 200ms --min-operations 40 -f none --op-timeout 20s --seed 1";

/// It exits when its connection to the store ends, with the exception or by the mistake in `HANDLER`.
const WORKER: &str = r#"
import socket, sys, time
link = None
try:
    link = socket.create_connection((sys.argv[1], 7000))
    link.recv(1)
    raise ConnectionResetError("the store has closed the connection")
except OSError:
    link = None
    HANDLER
"#;

const SERVICE: &str = r#"
workloads = ["set"]
role.store.target = "hosted.toml"
role.worker = { command = "/usr/bin/python3", args = ["-S", "{{ here }}/worker.py", "store"], restart = "always" }
client.role = "store"
"#;

fn supervised() -> Project {
    let project = Project::new();
    project.0.file("hosted.py", include_str!("hosted.py"));
    project
        .0
        .file("hosted.toml", &include_str!("hosted.toml").replace("[node]", "[node]\nrestart = 'always'"));
    project
}

fn results(project: &Project) -> Json {
    serde_json::from_str(&project.read("runs/latest/results.json")).unwrap()
}

/// Returns the rule that excused each observation of this kind.
fn excuses(results: &Json, kind: &str) -> Vec<String> {
    let all = results["observations"].as_array().unwrap().iter().filter(|it| it["kind"] == kind);
    all.map(|it| it["excuse"]["rule"].as_str().unwrap_or("none").to_owned()).collect()
}

#[track_caller]
fn assert_says(ended: &Ended, text: &str) {
    let said = ended.stdout.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(said.contains(text), "`{text}` is not in\n{}", ended.stdout);
}

#[test]
fn live_an_excused_exit_and_excused_errors_stay_in_the_results_and_are_counted() {
    let project = supervised();
    let ended =
        project.execute(&format!("run {FLAGS} --opt behavior=recycles,complains,ignored-panic")).with_code(0);
    assert_says(&ended, "no fault explains 1 restart of n1");
    let stored = results(&project);
    assert_eq!(excuses(&stored, "exit"), ["restart-policy"]);
    assert_eq!(excuses(&stored, "log-error"), ["log-ignore", "io-error"]);
    assert!(stored["outages"].as_array().unwrap().iter().all(|outage| outage["excuse"]["rule"].is_string()));
    assert!(project.read("runs/latest/report.html").contains("BrokenPipeError"));

    std::fs::remove_dir_all(project.0.path().join("runs/latest/nodes")).unwrap();
    let checked = project.execute("check runs/latest --json").json();
    assert_eq!(checked["observations"], stored["observations"], "the logs are gone");
}

#[test]
fn live_a_panic_that_is_made_fatal_is_not_fixed() {
    let project = supervised();
    let run = format!("{FLAGS} --opt behavior=fatal-panic");
    let ended = project.execute(&format!("run {run} --fail-on-log-errors")).with_code(1);
    assert_says(&ended, "slot out of range");
    assert_eq!(excuses(&results(&project), "exit"), ["none"]);

    let survived = "failure = 'log-error: panicked at page.rs:88 slot out of range'\nrate = '10/10'";
    project.write_suite(&run.replace(" --seed 1", ""), survived);
    let _ = project.execute("confirm suite.toml --jobs 1").with_code(1);
}

#[test]
fn live_a_worker_may_crash_on_a_lost_connection_but_not_on_a_mistake_in_its_handler() {
    for (handler, code, said) in [
        ("raise", 0, "on a connection error while a dependency was unavailable"),
        ("sys.exit('the store is down')", 0, "VALID"),
        ("link.close()", 2, "AttributeError"),
    ] {
        let project = supervised();
        project.0.file("worker.py", &WORKER.replace("HANDLER", handler));
        project.0.file("service.toml", SERVICE);
        let run = "run service.toml -f kill@store --fault-interval 500ms -t 1s -c 1 -r 100 \
                   --min-operations 60 --op-timeout 20s --seed 1";
        let ended = project.execute(run).with_code(code);
        assert_says(&ended, said);
        let exits = excuses(&results(&project), "exit");
        let expected = if code == 0 { "lost-dependency" } else { "none" };
        assert!(!exits.is_empty() && exits.iter().all(|rule| rule == expected), "{handler}: {exits:?}");
    }
}
