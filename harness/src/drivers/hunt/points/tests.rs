use std::collections::BTreeSet;

use disk::internal::{CallCount, Operation};
use results::internal::Measured;

use super::*;
use crate::drivers::hunt::menu::tests::prepared_as_given;

fn with_cluster(test: impl FnOnce(&Drawer<'_>)) {
    let (args, base, menu) = &prepared_as_given("raft-kv");
    let measured = Measured { start_seconds: 5.0, operations_per_second: 500.0, ..Measured::default() };
    let drawer = Drawer { args, base, menu, measured, speeds: BTreeMap::new(), longest: 30.0, room: 150.0 };
    if Points::default().draw_for_first_pass(0, &drawer, &Hunt::default()).is_none() {
        return println!("skipped: this machine has no simulated disks");
    }
    test(&drawer);
}

/// Returns a run that has written these files, and has had the time for this many steps.
fn sample(files: &[&str], steps: u64) -> Sample {
    let mut sample = Sample::default();
    sample.activity.load_seconds = 10.0;
    for file in files {
        sample.calls.counts.push(CallCount {
            operation: Operation::Write,
            files: (*file).to_owned(),
            example: (*file).to_owned(),
            starting: 1,
            catching_up: 0,
            serving: 500,
            starts: 1,
        });
    }
    sample.calls.reached = (0..steps).map(|id| (id, true)).collect();
    sample
}

#[test]
fn the_first_pass_tries_every_point_once_and_those_of_the_load_first() {
    with_cluster(|drawer| {
        let mut points = Points::default();
        let mut hunt = Hunt::default();
        let mut tried = Vec::new();
        for seed in 0..10 {
            let Some(run) = points.draw_for_first_pass(seed, drawer, &hunt) else { break };
            assert!(points.draw_for_first_pass(99, drawer, &hunt).is_none(), "two runs at once");
            let steps = run.scenario.steps().iter().take(3).filter_map(Step::file_point);
            // The first run only records.
            assert_eq!(run.scenario.args.keep_going, seed > 0);
            tried.extend(steps.filter(|_| seed > 0).cloned());
            points.note(&run.scenario, Some(&sample(&["log", "index", "snapshot"], 3)), &mut hunt);
        }
        assert!(!points.is_in_first_pass(drawer, &hunt));
        assert_eq!(tried.len(), 12);
        assert_eq!(BTreeSet::from_iter(tried.iter().map(name)), BTreeSet::from_iter(hunt.points.into_keys()));
        assert!(tried.is_sorted_by_key(|point| point.since == Since::Restart), "{tried:?}");
    });
}

#[test]
fn the_first_pass_ends_if_its_runs_try_nothing() {
    with_cluster(|drawer| {
        for files in [&[][..], &["log"]] {
            let mut points = Points::default();
            let mut hunt = Hunt::default();
            for seed in 0..10 {
                let Some(run) = points.draw_for_first_pass(seed, drawer, &hunt) else { break };
                points.note(&run.scenario, Some(&sample(files, 0)), &mut hunt);
            }
            assert!(!points.is_in_first_pass(drawer, &hunt), "{files:?}");
        }
    });
}

#[test]
fn a_name_that_differs_in_each_run_counts_as_one() {
    with_cluster(|drawer| {
        let mut points = Points::default();
        let mut hunt = Hunt::default();
        let run = points.draw_for_first_pass(1, drawer, &hunt).unwrap();
        for random in ["qwerty", "Zxcvbn", "plokmn", "HGFDSA", "mnbVcx", "uiopas", "Tyghbn"] {
            points.note(&run.scenario, Some(&sample(&["log", &format!("snap.{random}")], 0)), &mut hunt);
        }
        let files = hunt.points.keys().map(|name| name.parse::<disk::internal::FilePoint>().unwrap().files);
        assert_eq!(Vec::from_iter(BTreeSet::from_iter(files)), ["log", "snap.*"]);
    });
}
