//! No signal, retry or second process loses a violation.

use std::fs;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::{PROGRAM, Project, WITH_AND_WITHOUT_ID, assert_contains, executed};
use crate::program::{LIMIT, Running, finish, send};

fn children(pid: u32) -> Vec<u32> {
    let lists = glob::glob(&format!("/proc/{pid}/task/*/children")).unwrap().flatten();
    let text: String = lists.filter_map(|list| fs::read_to_string(list).ok()).collect();
    text.split_whitespace().map(|pid| pid.parse().unwrap()).collect()
}

/// Kills a suite and its runs, as the loss of their machine does.
fn kill_all(suite: Running) {
    // The suite must not see its runs die.
    suite.signal(Signal::SIGSTOP);
    for run in children(suite.stub()) {
        let _ = kill(Pid::from_raw(run as i32), Signal::SIGKILL);
    }
    suite.signal(Signal::SIGKILL);
    suite.end_within(LIMIT);
}

fn terminate(project: &Project, mut running: Running, suite: u32) {
    send(suite, Signal::SIGTERM);
    running.await_stderr("stopping");
    project.unset("b.hold");
    running.end_within(LIMIT).with_code(143);
}

#[test]
fn live_sigterm_records_the_violation_of_the_run_under_way() {
    for id in WITH_AND_WITHOUT_ID {
        let (project, args) = (Project::new(&["b", "a"]), format!("--resume --keep never {id}"));
        project.set("b.broken");
        let running = project.hold(project.suite_command(&args));
        let suite = running.stub();
        terminate(&project, running, suite);
        project.unset("b.broken");
        let resumed = project.suite(&args).with_code(1);
        assert_eq!(executed(&resumed), 1);
        assert_contains(&resumed.stderr, "[2/2]");
        project.merge("runs").with_code(1);
    }
}

#[test]
fn live_a_run_that_also_gets_the_engines_sigterm_still_checks_its_history() {
    let project = Project::new(&["b"]);
    // Under `nohup`, the run would inherit an ignored SIGHUP.
    let mut command = project.command("env", "--default-signal=HUP");
    let args = "run idle.toml -n 1 -c 1 -t 2m -f none --op-timeout 2m --out runs/a/runs --client";
    command.arg(PROGRAM).args(args.split(' '));
    command.arg("python3 -S client.py b");
    let mut run = project.hold(command);
    run.signal(Signal::SIGHUP);
    run.await_stderr("interrupted");
    run.signal(Signal::SIGTERM);
    project.unset("b.hold");
    assert_contains(&run.end_within(LIMIT).with_code(130).stdout, "Interrupted after");
}

#[test]
fn live_process_1_reaps_orphans_and_stops_on_sigterm() {
    let project = Project::new(&["b", "a"]);
    let mut command = project.command("unshare", "-Urpf --mount-proc --kill-child sh -c");
    command.args(["(sleep 600 &); exec \"$0\" suite n.toml", PROGRAM]);
    let mut running = project.hold(command);
    let suite = children(running.stub())[0];
    let is_orphan =
        |pid: &u32| fs::read_to_string(format!("/proc/{pid}/comm")).is_ok_and(|name| name == "sleep\n");
    let orphan = running.await_some("the orphan", |_| children(suite).into_iter().find(is_orphan));
    send(orphan, Signal::SIGKILL);
    running.await_some("the orphan's removal", |_| (!children(suite).contains(&orphan)).then_some(()));
    terminate(&project, running, suite);
    project.merge("runs").with_code(2);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_copy_of_the_program_resumes_and_checks_the_history_of_a_killed_run() {
    for id in WITH_AND_WITHOUT_ID {
        let project = Project::new(&["b"]);
        project.set("b.broken");
        kill_all(project.hold(project.suite_command(id)));
        project.unset("b.broken");
        // A file that this process writes could still be open in another test's fork.
        let mut copy = project.command("cp", "");
        copy.args([PROGRAM, "copy"]);
        finish(copy).with_code(0);
        let resume = || finish(project.command(project.path("copy"), &format!("suite n.toml --resume {id}")));
        assert_eq!(executed(&resume().with_code(1)), 0);

        let mut change = project.command("sh", "-c");
        change.arg("echo >> copy");
        finish(change).with_code(0);
        assert_contains(&resume().with_code(254).stderr, "another plan");
        project.merge("runs").with_code(1);
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn merge_checks_a_killed_run_that_was_retried_elsewhere() {
    let project = Project::new(&["b"]);
    project.set("b.broken");
    kill_all(project.hold(project.suite_command("--campaign night")));
    project.unset("b.broken");
    project.suite("--campaign night --out retry").with_code(0);

    let history = &project.find("runs/*/runs/*/latest/history.jsonl")[0];
    let intact = fs::read_to_string(history).unwrap();
    fs::write(history, format!("damaged\n{intact}")).unwrap();
    assert_contains(&project.merge("retry runs").with_code(2).stdout, "cannot be checked");
    project.suite("--campaign night --resume").with_code(2);

    fs::write(history, intact).unwrap();
    let merged = project.merge("retry runs").with_code(1).json();
    let rerun = merged["cases"][0]["runs"][0]["rerun"].as_str().unwrap();
    assert!(rerun.contains("--seed 1") && !rerun.contains("--out"), "{rerun}");
}

#[test]
fn live_a_killed_run_without_a_violation_is_repeated() {
    let project = Project::new(&["b"]);
    kill_all(project.hold(project.suite_command("")));
    assert_eq!(executed(&project.suite("--resume").with_code(0)), 1);
}

#[test]
fn live_a_crashed_run_is_not_retried_after_a_violation() {
    let project = Project::new(&["b"]);
    project.set("b.broken");
    let running = project.hold(project.suite_command("--retry-harness 1 --keep never"));
    project.unset("b.broken");
    send(children(running.stub())[0], Signal::SIGKILL);
    assert_contains(&running.end_within(LIMIT).with_code(1).stderr, "The harness failed later");
    assert!(project.find("runs/**/history.jsonl").is_empty());
    project.merge("runs").with_code(1);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_failed_shard_keeps_its_result_until_it_starts_over() {
    for (id, after_rerun) in WITH_AND_WITHOUT_ID.into_iter().zip([0, 1]) {
        let (project, args) = (Project::new(&["a", "b"]), format!("--shard 2/2 {id}"));
        project.set("b.broken");
        project.suite(&args).with_code(1);
        project.unset("b.broken");
        assert_eq!(executed(&project.suite(&format!("{args} --resume")).with_code(1)), 0);
        project.merge("runs").with_code(1);

        assert_eq!(executed(&project.suite(&args).with_code(after_rerun)), 1);
        assert_eq!(project.find("runs/*/earlier/*/results.json").len(), usize::from(id.is_empty()));
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn yesterday_does_not_pass_for_today() {
    for (yesterday, today) in [("", ""), ("--campaign monday", "--campaign tuesday")] {
        let project = Project::new(&["b"]);
        project.suite(&format!("--resume {yesterday}")).with_code(0);
        project.set("b.broken");
        assert!(!project.merge("runs --campaign tuesday").status.success());
        project.suite(&format!("--resume {today}")).with_code(1);
        project.merge(&format!("runs {today}")).with_code(1);
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_second_process_in_the_directory_hides_no_violation() {
    for (id, has_locks, codes) in
        [("", true, [1, 254]), ("", false, [255, 0]), ("--campaign night", false, [1, 1])]
    {
        let project = Project::new(&["b"]);
        project.set("b.broken");
        let first = project.hold(project.suite_command(id));
        project.unset("b.broken");
        if !has_locks {
            // As on NFS with `nolock`, where another machine does not see the lock.
            project.find("runs/*/.lock").iter().for_each(|lock| fs::remove_file(lock).unwrap());
        }
        project.suite(id).with_code(codes[1]);
        project.unset("b.hold");
        first.end_within(LIMIT).with_code(codes[0]);
        project.merge("runs").with_code(1);
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn resume_deducts_the_budget_already_spent() {
    for id in WITH_AND_WITHOUT_ID {
        let project = Project::new(&["b", "a"]);
        let running = project.hold(project.suite_command(id));
        let suite = running.stub();
        terminate(&project, running, suite);
        // Stands for an hour of runs.
        let path = &project.find("runs/*/attempts/*/ended.json")[0];
        let mut ended: serde_json::Value = serde_json::from_slice(&fs::read(path).unwrap()).unwrap();
        ended["attempt"]["seconds"] = 3600.into();
        fs::write(path, ended.to_string()).unwrap();
        assert_eq!(executed(&project.suite(&format!("--budget 60m --resume {id}")).with_code(2)), 0);
    }
}
