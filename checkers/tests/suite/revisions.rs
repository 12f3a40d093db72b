//! Tests the revision replay against brute force, against the general search, and on long histories.

use checkers::linearizability::shrink;
use checkers::models::{AnyModel, VersionedKv};
use checkers::{Budget, Checker, Event, EventType, History, Linearizability, Process, Value, Verdict};

use crate::etcd_store::{Bug, Traffic, simulate_etcd};
use crate::models::{cases, linearizable, small};
use crate::plain_stores::VERSIONED_KV;
use crate::simulate::Random;
use crate::text::{history, lines};
use crate::untested::by_definition;

const REPLAY: &str = "order of revisions";

/// Short histories go to the general search, so reads of an unused key lengthen this one.
fn padded(history: &History) -> History {
    let get =
        |kind| Event::new(0, Process::client(999).unwrap(), kind, "get", Value::pair("unused", Value::Nil));
    let padding = (0..16).flat_map(|_| [get(EventType::Invoke), get(EventType::Ok)]);
    History::new(padding.chain(history.events().map(|event| event.to_event()))).unwrap()
}

#[test]
fn replay_agrees_with_brute_force() {
    let mut replayed = [0; 3];
    for seed in 0..cases(3_000) {
        let history = small(&mut Random(seed), &VERSIONED_KV, 7);
        let result =
            Linearizability::new(AnyModel::new(VersionedKv)).check(&padded(&history), &Budget::default());
        let expected = if linearizable(&VERSIONED_KV, &history) { Verdict::Valid } else { Verdict::Invalid };
        assert_eq!(by_definition(&result), expected, "{seed}: {}\n{}", result.reason, lines(&history));
        replayed[expected as usize] += usize::from(result.algorithm == REPLAY);
    }
    assert!(replayed[0] > 1_000 && replayed[2] > 50, "{replayed:?}");
}

#[test]
fn replay_agrees_with_search_on_indeterminate_operations() {
    let mut replayed = [0; 3];
    for seed in 0..cases(1_000) {
        let mut random = Random(seed);
        let traffic = Traffic { clients: 3, keys: 2, unanswered: 35, applied: 80, seed, ..Traffic::of(20) };
        let whole = if seed % 3 == 0 {
            padded(&small(&mut random, &VERSIONED_KV, 16))
        } else {
            simulate_etcd(traffic)
        };
        // An operation that is reported as failed can no longer fill its gap.
        let events = whole.events().map(|event| {
            let fails = event.event_type == EventType::Info && random.percent(20);
            Event { event_type: if fails { EventType::Fail } else { event.event_type }, ..event.to_event() }
        });
        let history = History::new(events).unwrap();
        let result = Linearizability::new(AnyModel::new(VersionedKv)).check(&history, &Budget::default());
        let expected = Linearizability::new(AnyModel::new(VersionedKv))
            .general_only()
            .check(&history, &Budget::default());
        assert_eq!(result.verdict, expected.verdict, "{seed}: {}\n{}", result.reason, lines(&history));
        replayed[by_definition(&result) as usize] += usize::from(result.algorithm == REPLAY);
    }
    assert!(replayed[0] > 300 && replayed[2] > 50, "{replayed:?}");
}

#[test]
fn one_unanswered_put_fills_one_gap() {
    for (other_key, expected) in [(1, Verdict::Valid), (2, Verdict::Invalid)] {
        let put =
            |revision| format!("0 :invoke :put [0 {revision}]\n0 :ok :put {{\"revision\":{revision}}}\n");
        let text = format!("1 :invoke :put [1 7]\n2 :invoke :put [{other_key} 8]\n")
            + &[2, 4, 6].map(put).concat()
            + "0 :invoke :get 2\n0 :ok :get [2 nil]";
        let result = Linearizability::new(AnyModel::new(VersionedKv))
            .check(&padded(&history(&text)), &Budget::default());
        assert_eq!((result.verdict, &*result.algorithm), (expected, REPLAY));
    }
}

#[test]
fn long_histories_are_decided_in_few_steps() {
    let checker = Linearizability::new(AnyModel::new(VersionedKv));
    let budget = Budget { max_steps: 200_000, max_bytes: 100 << 20, ..Budget::default() };
    let local =
        [Bug::StaleRead, Bug::IgnoredComparison, Bug::RefusedComparison, Bug::RepeatedRevision].map(Some);
    let others = [None, None, Some(Bug::SkippedRevisions)];
    for (seed, bug) in (1..).zip(local.into_iter().chain(others)) {
        let history = simulate_etcd(Traffic { bug, seed, applied: 50 + seed % 2 * 50, ..Traffic::of(5_000) });
        let result = checker.check(&history, &budget);
        let expected = if bug.is_some() { Verdict::Invalid } else { Verdict::Valid };
        assert_eq!((result.verdict, &*result.algorithm), (expected, REPLAY), "{bug:?}");
        if local.contains(&bug) {
            let part = shrink(&history, &checker, &result.evidence[0], &budget).unwrap().history;
            assert!(part.len() <= 8, "{bug:?}: {}", part.len());
        }
    }
}
