//! What an operator does to running servers shows as events, and fails only a stated limit.

use nix::sys::signal::Signal;
use serde_json::{Value as Json, json};

use super::{Output, Trial};
use crate::fixtures::{Etcd, Redis, SYSTEM, eventually};

impl Trial {
    fn await_reach(&self, answers: bool) {
        let is_seen = |event: &Json| event["f"] == "server-reach" && event["value"]["answers"] == answers;
        eventually("the event", || self.dir.history().iter().any(is_seen));
    }
}

impl Output {
    fn has_event(&self, kind: &str) -> bool {
        self.results()["server_events"].as_array().unwrap().iter().any(|event| event["kind"] == kind)
    }
}

#[test]
fn live_a_primary_that_someone_kills_is_named_beside_its_outage_and_at_the_end() {
    let Some(mut servers) = Redis::replicated(SYSTEM, 1, &[]) else { return };
    let [old, new] = [0, 1].map(|index| servers[index].address());
    let mut trial = Trial::start(&format!("redis --endpoint {old} -w set --opt wait=1 -t 10m"));
    servers[0].server.kill();
    trial.await_errors("refused");
    trial.await_reach(false);
    servers[1].request("replicaof no one");
    let is_promoted = |event: &Json| event["value"]["node"] == "n2" && event["value"]["role"] == "primary";
    eventually("the new role", || trial.dir.history().iter().any(is_promoted));
    let output = trial.interrupt();

    let stopped = format!("{old} stopped answering");
    for text in [&stopped, &format!("{new} became primary"), &format!("{old} was still down at the end")] {
        output.assert_shows(text);
    }
    let outage = output.outage("refused");
    assert!(outage["server_events"].as_array().unwrap().contains(&json!(stopped)), "{outage}");
    assert_eq!(outage["excuse"]["rule"], "server-event");
}

#[test]
fn live_a_paused_etcd_gets_no_advice_on_timeouts_and_fails_only_a_limit() {
    let Some(etcd) = Etcd::start(SYSTEM, &[]) else { return };
    for (limit, code) in [("", 0), ("--max-outage 500ms", 1)] {
        let flags = format!("-w register -t 3s --recovery-limit 1m {limit}");
        let trial = Trial::start(&format!("etcd --endpoint {} {flags}", etcd.address()));
        etcd.server.signal(Signal::SIGSTOP);
        trial.await_reach(false);
        etcd.server.signal(Signal::SIGCONT);
        let ended = trial.running.end_within(crate::program::LIMIT);
        let output = Output { ended, dir: trial.dir };
        // On a busy machine, stalls of the harness can leave the limit undecided.
        if output.results()["gaps"] != json!(["undecided"]) {
            assert_eq!(output.ended.status.code(), Some(code), "{}", output.ended.stdout);
        }
        assert!(output.has_event("stopped-answering") && output.has_event("answered-again"));
        for text in ["with no faults", "--op-timeout if", "still down"] {
            assert!(!output.file("summary.md").contains(text), "{}", output.ended.stdout);
        }
    }
}
