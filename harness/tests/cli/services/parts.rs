//! Every part must work again: each worker, each library object and each new version.

use serde_json::{Value as Json, json};

use super::{assert_says, installed, run};
use crate::program::{Ended, LIMIT, Running, TestDir, schedule, stormglass};
use crate::verdicts::dir_with_redis;

const TARGET: &str = r#"
workloads = ["jobs", "set"]
options = { flaws = "none", version = "good" }
workload_defaults.set.promise = "acknowledged"
client = { role = "broker", command = ["python3", "-S", "parts.py"] }
role.broker.target = "redis"

[role.worker]
command = "python3"
args = ["-S", "{{ here }}/parts.py", "{{ roles.broker.address }}", "{{ node.name }}"]
env = { FLAWS = "{{ opt.flaws }}", VERSION = "{{ opt.version }}" }
count = 2
restart = "always"
"#;

/// The load of the runs whose rate does not matter.
const LOAD: &str = "-r 30 -c 2 --min-operations 40";
/// For the runs that must wait in vain.
const SHORT_LIMIT: &str = "--recovery-limit 4s";
const BROKER_KILL: &str = "--schedule broker.json -t 3s";

fn kill(id: u64, at_ms: u64, nodes: &[&str]) -> Json {
    json!({"id": id, "at_ms": at_ms, "for_ms": 300, "fault": {"class": "kill", "aim": "one", "nodes": nodes}})
}

fn project() -> Option<TestDir> {
    let dir = dir_with_redis()?;
    dir.file("target.toml", TARGET);
    dir.file("parts.py", include_str!("parts.py"));
    dir.file("broker.json", &schedule(&[kill(0, 1500, &["broker-1"])]));
    Some(dir)
}

fn run_with(dir: &TestDir, flaws: &str, flags: &str) -> Ended {
    run(dir, &format!("target.toml --opt flaws={flaws} {LOAD} {flags}"))
}

fn warnings(dir: &TestDir) -> String {
    dir.json("results.json")["warnings"].to_string()
}

#[test]
fn live_worker_that_hangs_beside_a_working_one_has_not_recovered() {
    let Some(dir) = project() else { return };
    let ended = run_with(&dir, "worker-1-hangs", &format!("{BROKER_KILL} {SHORT_LIMIT}")).with_code(3);
    assert_says(&ended, "The worker on worker-1 did not recover after a kill of broker-1");
    let failure = &dir.json("results.json")["failures"][0];
    assert_eq!(failure["fingerprint"], "not-recovered: a worker takes no jobs");
    assert_eq!(failure["nodes"], json!(["worker-1"]));
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn stuck_worker_and_broken_limit_fail_a_suite_a_merge_and_a_hunt() {
    let Some(dir) = project() else { return };
    let execute = |line: &str| {
        let mut command = stormglass(line.split_whitespace());
        command.current_dir(dir.path());
        Running::start(command).end_within(4 * LIMIT)
    };
    let case = format!("target.toml --opt flaws=worker-1-hangs {LOAD} {BROKER_KILL} {SHORT_LIMIT}");
    dir.file("suite.toml", &format!("title = 'a'\n[[case]]\nname = 'a'\nrun = '{case}'\nexpect = 'valid'"));
    assert_says(&execute("suite suite.toml --out suite").with_code(3), "worker-1 did not recover");
    assert_says(&execute("merge suite --out merged").with_code(3), "worker-1 did not recover");

    let hunt =
        "hunt target.toml -w set -f kill@broker --max-outage 100ms --rate 30 --budget 90s --first --jobs 1";
    assert_says(&execute(hunt).with_code(1), "outage");
}

#[test]
fn live_standby_passes_its_test() {
    let Some(dir) = project() else { return };
    let ended = run_with(&dir, "standby", &format!("{BROKER_KILL} --recovery-limit 10s")).with_code(0);
    assert_says(&ended, "To see whether worker-2 still worked, the run stopped worker-1");
}

#[test]
fn live_job_that_only_the_test_of_a_standby_frees_is_stuck() {
    let Some(dir) = project() else { return };
    let ended = run_with(&dir, "standby+strands", &format!("{BROKER_KILL} --recovery-limit 6s")).with_code(1);
    assert_says(&ended, "only after the run had stopped worker-1 for a test");
    assert_eq!(dir.json("results.json")["failures"][0]["fingerprint"], "stuck-job: jobs");
}

#[test]
fn live_worker_that_is_spared_is_not_stopped_for_a_test() {
    let Some(dir) = project() else { return };
    run_with(&dir, "standby", &format!("{BROKER_KILL} --recovery-limit 10s --spare worker-1")).with_code(0);
    assert!(warnings(&dir).contains("The run may not stop worker-1"), "{}", warnings(&dir));
}

#[test]
fn live_role_with_a_rare_queue_of_its_own_and_a_node_that_never_works_get_warnings() {
    let Some(dir) = project() else { return };
    let (_, worker) = TARGET.split_once("[role.worker]").unwrap();
    dir.file("target.toml", &format!("{TARGET}[role.report]{}", worker.replace("count = 2", "")));
    run_with(&dir, "routes+worker-2-idles", "-f none -t 1s --recovery-limit 6s").with_code(0);
    for warning in ["Other roles took the new jobs", "worker-2 finished no job in the whole run"] {
        assert!(warnings(&dir).contains(warning), "{}", warnings(&dir));
    }
}

#[test]
fn live_later_kill_does_not_cure_a_worker_unseen() {
    let Some(dir) = project() else { return };
    // This seed kills the broker first.
    let faults = "-f kill@broker,kill@worker.all --fault-interval 2s -t 8s";
    let ended = run_with(&dir, "worker-1-hangs", &format!("{faults} {SHORT_LIMIT}")).with_code(3);
    assert_says(&ended, "The worker on worker-1 did not recover");
    let last_kill = installed(&dir, "kill").pop().unwrap();
    assert_eq!(last_kill["value"]["nodes"], json!(["broker-1"]));
}

#[test]
fn live_gap_of_a_schedule_that_is_too_short_to_judge_accuses_nothing() {
    let Some(dir) = project() else { return };
    dir.file("both.json", &schedule(&[kill(0, 1500, &["broker-1"]), kill(1, 4000, &["worker-1"])]));
    run_with(&dir, "worker-1-hangs", "--schedule both.json -t 5s").with_code(0);
    assert_eq!(installed(&dir, "kill").len(), 2);
}

#[test]
fn live_rollback_does_not_erase_an_upgrade_that_does_no_work() {
    let Some(dir) = project() else { return };
    let upgrade = "-f rolling:upgrade@worker --opt version=good,idle,good -t 6s";
    let ended = run_with(&dir, "none", &format!("{upgrade} {SHORT_LIMIT}")).with_code(3);
    assert_says(&ended, "Failed upgrade: worker-1 does not run with version=idle");
    assert_eq!(installed(&dir, "terminate").len(), 1);
}

#[test]
fn live_upgrade_that_works_goes_on() {
    let Some(dir) = project() else { return };
    run_with(&dir, "none", "-f rolling:upgrade@worker --opt version=good,better -t 3s").with_code(0);
    assert_eq!(installed(&dir, "terminate").len(), 2);
}

#[test]
fn live_library_object_that_stays_broken_fails_if_it_is_kept_and_leaves_no_verdict_otherwise() {
    let Some(dir) = project() else { return };
    let flags = format!("{BROKER_KILL} {SHORT_LIMIT}");
    let ended = run_with(&dir, "declares+never-reconnects", &flags).with_code(3);
    assert_says(&ended, "The client library did not recover after a kill of broker-1");

    let ended = run_with(&dir, "never-reconnects", &flags).with_code(2);
    assert_says(&ended, "No verdict: a client stayed broken until it was replaced");
}

#[test]
fn live_client_that_keeps_printing_other_lines_does_not_accuse_the_system() {
    let Some(dir) = project() else { return };
    let ended = run_with(&dir, "keeps-chattering", &format!("{BROKER_KILL} {SHORT_LIMIT}")).with_code(2);
    assert_says(&ended, "No verdict: the client program broke its protocol");
    run_with(&dir, "chatters", BROKER_KILL).with_code(0);
}

#[test]
fn live_library_object_that_reconnects_passes() {
    let Some(dir) = project() else { return };
    for flaws in ["declares", "none"] {
        run_with(&dir, flaws, BROKER_KILL).with_code(0);
    }
}

#[test]
fn live_worker_that_starts_slowly_has_lost_nothing() {
    let Some(dir) = project() else { return };
    // The load ends while both workers start again, and they need more than a quarter of the limit.
    dir.file("workers.json", &schedule(&[kill(0, 1000, &["worker-1", "worker-2"])]));
    run_with(&dir, "slow-start", "-w set --schedule workers.json -t 2s --recovery-limit 12s").with_code(0);
}

#[test]
fn live_missing_element_is_lost_only_if_a_fresh_one_arrives() {
    let Some(dir) = project() else { return };
    let ended = run_with(&dir, "drops", &format!("-w set -f none -t 1s {SHORT_LIMIT}")).with_code(1);
    assert_says(&ended, "Element 9");
    let ended = run_with(&dir, "all-hang", &format!("-w set {BROKER_KILL} {SHORT_LIMIT}")).with_code(3);
    assert_says(&ended, "Delivery stopped");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn service_that_never_delivers_has_no_verdict() {
    let Some(dir) = project() else { return };
    let ended = run_with(&dir, "idle", &format!("-w set -f none -t 1s {SHORT_LIMIT}")).with_code(2);
    assert_says(&ended, "No verdict: the service did not deliver in time");
}

#[test]
fn live_job_that_only_a_skip_finished_is_unproven_until_the_client_lists_effects() {
    let Some(dir) = project() else { return };
    let flags = format!("-f none -t 1s --opt promise=one-effect {SHORT_LIMIT}");
    assert_says(&run_with(&dir, "marks-first", &flags).with_code(2), "ob 7 may have had no effect");
    assert_says(&run_with(&dir, "marks-first+effects", &flags).with_code(1), "`effects` does not list it");
}

#[test]
fn live_skip_without_an_earlier_attempt_finishes_nothing() {
    let Some(dir) = project() else { return };
    let ended = run_with(&dir, "shared-key", &format!("-f none -t 1s {SHORT_LIMIT}")).with_code(1);
    assert_says(&ended, "never had its effect");
}

#[test]
fn live_job_that_repeats_for_ever_hides_no_loss() {
    let Some(dir) = project() else { return };
    let ended = run_with(&dir, "drops+loops", &format!("-f none -t 1s {SHORT_LIMIT}")).with_code(1);
    assert_says(&ended, "Job 9 was acknowledged");
    assert!(warnings(&dir).contains("job 3 ran"), "{}", warnings(&dir));
}

#[test]
fn live_default_rate_follows_the_backlog() {
    let Some(dir) = project() else { return };
    run(&dir, "target.toml -f none -t 2s --opt duration=100ms --min-operations 25").with_code(0);
    let mut backlog = 0;
    for event in dir.history() {
        backlog += i64::from(event["f"] == "submit" && event["type"] == "ok");
        backlog -= i64::from(event["value"]["state"] == "done");
        assert!(backlog < 50, "the workers finish at most 20 jobs a second");
    }
}
