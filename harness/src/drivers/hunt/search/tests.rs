use results::internal::{Cell, Failure, FailureKind};

use super::*;
use crate::drivers::failure_search::moment::Moment;
use crate::drivers::failure_search::scenario::Scenario;

fn drawn() -> Drawn {
    let scenario = Scenario::parse(&["raft-kv", "-w", "set", "-r", "0"].map(str::to_owned)).unwrap();
    Drawn { scenario, classes: vec!["kill".to_owned()], is_promised: true }
}

/// Returns a run in which one kill took effect.
fn sample(exit_code: u8, ok_count: usize, failure: Option<FailureKind>) -> Sample {
    let sighting =
        |kind| Sighting { failure: Failure::new(kind, "x", String::new()), moment: Moment::default() };
    let failures = Vec::from_iter(failure.map(sighting));
    let mut sample = Sample { exit_code, ok_count, failures, ..Sample::default() };
    let cell = Cell { runs: 1, faults: 1, operations: ok_count as u64, failed: 0 };
    sample.activity.cells = [Hunt::ANY, "kill"].map(|name| (name.to_owned(), cell)).into();
    sample
}

fn with_gap(gap: Gap) -> Sample {
    Sample { gaps: [gap].into(), ..sample(exit_code::UNKNOWN, MIN_OPERATIONS, None) }
}

#[test]
fn only_a_run_that_could_have_found_a_bug_enters_the_table() {
    let samples = [
        (sample(exit_code::VALID, MIN_OPERATIONS, None), true),
        (sample(exit_code::INVALID, 1, Some(FailureKind::Anomaly)), true),
        (with_gap(Gap::FaultWithoutEffect), true),
        (with_gap(Gap::Undecided), false),
        (with_gap(Gap::OperationWithoutSuccess), false),
        (sample(exit_code::UNKNOWN, MIN_OPERATIONS - 1, None), false),
        (sample(exit_code::HARNESS_FAILURE, MIN_OPERATIONS, Some(FailureKind::HarnessFailure)), false),
    ];
    let mut all = Hunt::default();
    for (row, (sample, is_tested)) in samples.iter().enumerate() {
        let mut hunt = Hunt::default();
        count(&mut hunt, &drawn(), sample);
        assert_eq!(hunt.tested, u64::from(*is_tested), "row {row}");
        assert_eq!(hunt.cell("set", "kill").runs, hunt.tested, "row {row}");
        assert_eq!(hunt.first_untested.is_none(), *is_tested, "row {row}");
        count(&mut all, &drawn(), sample);
    }
    assert_eq!([all.runs, all.tested, all.aborted, all.total("kill").failed], [7, 3, 1, 1]);
    assert_eq!(all.varieties, ["kill"]);
}

#[test]
fn an_assertion_stays_reached() {
    let mut hunt = Hunt::default();
    for is_reached in [false, true, false] {
        let assertions = [("snapshot".to_owned(), is_reached)].into();
        count(&mut hunt, &drawn(), &Sample { assertions, ..Sample::default() });
    }
    assert!(hunt.assertions["snapshot"]);
}

#[test]
fn only_a_first_run_without_a_success_and_without_a_finding_ends_the_hunt() {
    let silent = sample(exit_code::UNKNOWN, 0, None);
    assert!(cannot_start(Purpose::Throughput, &silent));
    assert!(!cannot_start(Purpose::Search, &silent));
    assert!(!cannot_start(Purpose::Throughput, &sample(exit_code::UNKNOWN, 1, None)));
    assert!(!cannot_start(Purpose::Throughput, &sample(exit_code::INVALID, 0, Some(FailureKind::Anomaly))));
}

#[test]
fn the_measuring_runs_can_end_in_any_order() {
    let measured = |purposes: [Purpose; 3]| {
        let mut hunt = Hunt::default();
        for purpose in purposes {
            let mut sample = Sample::default();
            sample.activity.operations_per_second =
                if purpose == Purpose::Throughput { 900.0 } else { 100.0 };
            sample.activity.failover_seconds = (purpose == Purpose::Failover).then_some(2.0);
            let ended = Ended { sample, seconds: 1.0, repetition: Repetition::NotNeeded, is_cut_off: false };
            note_speed(&mut hunt, purpose, &drawn(), &ended);
        }
        hunt.measured.map(|it| (it.operations_per_second, it.failover_seconds))
    };
    let expected = Some((900.0, Some(2.0)));
    assert_eq!(measured([Purpose::Throughput, Purpose::Failover, Purpose::Search]), expected);
    assert_eq!(measured([Purpose::Failover, Purpose::Throughput, Purpose::Search]), expected);
}
