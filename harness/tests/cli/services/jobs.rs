//! The project of `new --service`, from its lost job to the fix in the guide.

use std::fs;

use serde_json::json;

use super::{assert_says, installed, run};
use crate::program::{TestDir, finish, stormglass};
use crate::verdicts::dir_with_redis;

const CRASHES: &str =
    "mailer/target.toml --faults crash@worker --when job --fault-interval 1s -t 2s -r 20 -c 2";

fn project() -> Option<TestDir> {
    let dir = dir_with_redis()?;
    let mut new = stormglass(["new", "mailer", "--service", "--ci", "none"]);
    new.current_dir(dir.path());
    finish(new).with_code(0);
    Some(dir)
}

/// Replaces the worker's function `serve`.
pub fn serve_with(dir: &TestDir, function: &str) {
    let worker = fs::read_to_string(dir.path().join("mailer/worker.py")).unwrap();
    let (head, rest) = worker.split_once("def serve").unwrap();
    let main = &rest[rest.find("if __name__").unwrap()..];
    dir.file("mailer/worker.py", &format!("{head}{function}\n{main}"));
}

pub fn fix_of_the_guide() -> String {
    let guide = include_str!("../../../../docs/own/services.md");
    let block = guide.split("```").find(|block| block.starts_with("python\ndef serve")).unwrap();
    block["python\n".len()..].to_owned()
}

#[test]
fn live_worker_that_takes_a_job_for_good_loses_it_in_a_crash() {
    let Some(dir) = project() else { return };
    let ended = run(&dir, &format!("{CRASHES} --recovery-limit 5s")).with_code(1);
    assert_says(&ended, "Acknowledged job was lost, after a crash of worker-");
    assert_says(&ended, "Read the log of worker-");
}

#[test]
fn live_fixed_worker_repeats_the_job_which_only_at_most_once_forbids() {
    let Some(dir) = project() else { return };
    serve_with(&dir, &fix_of_the_guide());
    let ended = run(&dir, CRASHES).with_code(0);
    assert_says(&ended, "0 unfinished");
    assert_eq!(installed(&dir, "crash")[0]["value"]["at"], json!("worker"));
    let ended = run(&dir, &format!("{CRASHES} --opt promise=at-most-once")).with_code(1);
    assert_says(&ended, "twice");
}

#[test]
fn live_a_client_can_be_killed_although_a_job_preceded_the_load() {
    let Some(dir) = project() else { return };
    run(&dir, "mailer/target.toml --faults kill@clients --fault-interval 500ms -t 1s -r 20 -c 2")
        .without_violation();
    assert!(!installed(&dir, "kill").is_empty());
}

#[test]
fn live_the_calls_of_a_client_that_has_its_address_in_its_command_are_seen() {
    let Some(dir) = project() else { return };
    let edit = |file: &str, old, new| {
        let text = fs::read_to_string(dir.path().join(file)).unwrap();
        assert!(text.contains(old), "{text}");
        dir.file(file, &text.replace(old, new));
    };
    edit("mailer/target.toml", r#""submit.py""#, r#""submit.py", "{{ roles.broker.address }}""#);
    edit("mailer/submit.py", "import stormglass", "import sys, stormglass");
    edit("mailer/submit.py", "self.address", "sys.argv[1]");
    let faults = "--faults network:reset --when 'after:call(clients->: RPUSH)' --fault-interval 500ms";
    run(&dir, &format!("mailer/target.toml {faults} -t 1s -r 20 -c 2")).without_violation();
    assert!(!installed(&dir, "network").is_empty());
}

#[test]
fn live_fixed_worker_does_not_take_half_an_answer_for_a_whole_one() {
    let Some(dir) = project() else { return };
    serve_with(&dir, &fix_of_the_guide());
    let faults = "--faults network:close --when 'during:call(worker->: LINDEX)' --fault-interval 500ms";
    run(&dir, &format!("mailer/target.toml {faults} -t 2s -r 20 -c 2")).with_code(0);
}

#[test]
fn live_worker_that_marks_a_job_before_its_work_loses_the_effect() {
    let Some(dir) = project() else { return };
    let marks_first = "def work(job):
    is_first = Broker(sys.argv[1]).call('SETNX', f'done:{job}', 1) == '1'
    with stormglass.job(job) as attempt:
        if not is_first:
            attempt.skip()

";
    serve_with(&dir, &(marks_first.to_owned() + &fix_of_the_guide()));
    let ended = run(&dir, &format!("{CRASHES} --opt promise=one-effect --recovery-limit 5s")).with_code(1);
    assert_says(&ended, "never had its effect");
}

#[test]
fn live_worker_that_exits_after_a_few_jobs_is_correct() {
    let Some(dir) = project() else { return };
    // Some libraries also replace the standard output before they import the job function.
    let recycles = "def serve(broker, name):
    sys.stdout = None
    import importlib
    importlib.reload(stormglass)
    broker.timeout = None
    for _ in range(5):
        work(broker.call('BLPOP', 'jobs', 0)[1])
    sys.exit(1 if name == 'worker-1' else 0)
";
    serve_with(&dir, recycles);
    run(&dir, "mailer/target.toml --faults none -t 2s -r 20 -c 2 --min-operations 40").with_code(0);
}

#[test]
fn live_worker_that_never_reconnects_is_stopped_delivery_and_no_loss() {
    let Some(dir) = project() else { return };
    let stalls = "def serve(broker, name):
    try:
        while True:
            if answer := broker.call('BLPOP', 'jobs', 1):
                work(answer[1])
    except OSError:
        import time
        time.sleep(600)
";
    serve_with(&dir, stalls);
    let line =
        "mailer/target.toml --faults kill@broker --fault-interval 1s -t 2s -r 20 -c 2 --recovery-limit 5s";
    assert_says(&run(&dir, line).with_code(3), "Delivery stopped");
}
