//! The beginnings of simulated histories, judged as during a real run.

use super::*;
use crate::engine::perform::in_memory::perform_in_memory;

/// The number of prefixes to judge per history. The last is the whole history.
const PREFIXES: usize = 12;

/// Simulates a run, and returns the anomalies that each prefix of its history proves.
fn proofs(args: &str) -> Vec<Vec<String>> {
    let line = format!("{args} --backend simulated -t 3s -r 50 --fault-interval 500ms");
    let plan = Plan::of_line(&line);
    let history = perform_in_memory(&plan, &Interrupt::default()).unwrap().history;
    assert!(history.len() > 100, "{args}: only {} events", history.len());
    let judge = |part: usize| {
        let events = history.events().take(history.len() * part / PREFIXES).map(|event| event.to_event());
        proven(History::new(events).unwrap(), plan.workload.as_ref(), &plan.initial)
    };
    (1..=PREFIXES).map(judge).collect()
}

#[test]
fn no_prefix_of_a_clean_history_is_a_proof() {
    for args in [
        "raft-kv -w register",
        "raft-kv -w set",
        "raft-kv -w lock",
        "raft-kv -w election",
        "paxos-kv -w counter",
        "commit -w bank",
        "commit -w atomic-commit",
    ] {
        assert_eq!(proofs(&format!("{args} -f partition,kill")).concat(), Vec::<String>::new(), "{args}");
    }
}

#[test]
fn no_later_event_undoes_a_proof() {
    let all = proofs("quorum-kv -f partition --bug quorum.one-replica-short");
    let first = all.iter().position(|names| !names.is_empty()).expect("a proof");
    assert!(first + 1 < PREFIXES && all[first..].iter().all(|names| !names.is_empty()), "{all:?}");
}
