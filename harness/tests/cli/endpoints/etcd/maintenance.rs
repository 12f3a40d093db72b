//! Drills, and watches under compaction.

use serde_json::Value as Json;

use super::access::{FAST_LOGIN, add_documented_user};
use super::{NEW, OLD, Run};
use crate::fixtures::{Etcd, binary};
use crate::program::{Running, TestDir, is_installed};

const DRILLS: [&str; 4] = ["move-leader", "compact", "defragment", "snapshot"];

fn drill_args() -> String {
    format!("-t 60s --fault-interval 200ms --faults drill:{}", DRILLS.join(",drill:"))
}

fn await_every_drill(mut run: Run) {
    for drill in DRILLS {
        let is_observed = |event: &Json| is_installed(event, "drill") && event["value"]["kind"] == drill;
        run.process.await_some(drill, |_| run.dir.history().iter().any(is_observed).then_some(()));
    }
    run.stop();
}

#[test]
fn live_drills_take_effect_on_endpoints() {
    let Some(members) = Etcd::cluster(NEW, 2, None, &[]) else { return };
    let mut run = Run::start(&members[0], &drill_args());
    run.await_next("an operation", |event| event["type"] == "invoke");
    let history = run.dir.history();
    let mut before_load = history.iter().take_while(|event| event["value"]["phase"] != "load");
    let warning = "the drill `compact` discards the history of all keys";
    assert!(before_load.any(|event| event["f"] == "warning" && event.to_string().contains(warning)));
    await_every_drill(run);
    let logs = members[0].server.log() + &members[1].server.log();
    for line in ["leadership transfer finished", "finished defragment", "successfully sent database snapshot"]
    {
        assert!(logs.contains(line), "no `{line}` in {logs}");
    }
    assert!(members[0].request("get --rev=1 a").contains("has been compacted"));
}

#[test]
fn live_drills_take_effect_on_a_built_in_cluster() {
    let Some(etcd) = binary(OLD, "etcd") else { return };
    let dir = TestDir::new();
    let args = format!(
        "etcd --nodes 2 --rate 100 --seed 1 --opt binary={etcd} --opt interface=json {}",
        drill_args()
    );
    await_every_drill(Run { process: Running::start(dir.run(&args)), dir });
}

#[test]
fn live_forbidden_drill_is_not_reported_as_a_fault() {
    let Some(mut etcd) = Etcd::start(OLD, &[FAST_LOGIN]) else { return };
    let login = add_documented_user(&mut etcd);
    let mut run = Run::start(
        &etcd,
        &format!("-t 60s {login} --fault-interval 200ms --faults drill:snapshot,drill:defragment"),
    );
    let is_refused = |event: &Json| event["outcome"] == "skipped" && event.to_string().contains("root role");
    run.process.await_some("a refusal", |_| run.dir.history().iter().any(is_refused).then_some(()));
    assert!(!run.stop().history().iter().any(|event| is_installed(event, "drill")));
    assert_eq!(etcd.request("get --rev=1 a"), "", "only the drill `compact` may discard history");
}

#[test]
fn live_watch_under_compaction_is_valid_and_names_the_cause() {
    let runs = [(OLD, "json"), (NEW, "grpc")].map(|(version, interface)| {
        let etcd = Etcd::start(version, &[])?;
        // The old version drops a delete at which it compacts.
        let deletes = version == NEW;
        let args = format!(
            "-t 3s -w watch -c 3 --faults drill:compact --fault-interval 300ms --opt interface={interface} \
             --opt deletes={deletes}"
        );
        Some((Run::start(&etcd, &args), etcd))
    });
    for (run, _etcd) in runs.into_iter().flatten() {
        // In the final phase, the writers watch from the first revision, which is compacted.
        let stdout = run.end().0.with_code(0).stdout;
        assert!(stdout.contains("compacted its history"), "{stdout}");
    }
}
