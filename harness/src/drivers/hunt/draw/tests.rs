//! What must hold for any way of drawing runs. No test here depends on a weight or a share.

use std::collections::{BTreeMap, BTreeSet};

use results::internal::Hunt;

use super::*;
use crate::drivers::hunt::menu::tests::{TARGETS, prepared, prepared_as_given};
use crate::drivers::hunt::points::Points;

const SEEDS: u64 = 30;
const LONGEST: Duration = Duration::from_secs(20);
const FAST: Measured = Measured {
    overhead_seconds: 0.0,
    start_seconds: 0.0,
    cores_per_run: 1.0,
    operations_per_second: 5000.0,
    could_be_faster: false,
    latency_seconds: 0.002,
    failover_seconds: Some(0.5),
};
const SLOW: Measured = Measured {
    overhead_seconds: 60.0,
    start_seconds: 50.0,
    cores_per_run: 1.0,
    operations_per_second: 0.5,
    could_be_faster: false,
    latency_seconds: 3.0,
    failover_seconds: Some(30.0),
};

fn drawer((args, base, menu): &(HuntArgs, Scenario, Menu), measured: Measured) -> Drawer<'_> {
    let seconds = LONGEST.as_secs_f64();
    Drawer { args, base, menu, measured, speeds: BTreeMap::new(), longest: seconds, room: seconds }
}

fn runs(drawer: &Drawer<'_>) -> Vec<Drawn> {
    (0..SEEDS).map(|seed| drawer.draw(seed, None, &Appeal::default())).collect()
}

#[test]
fn a_seed_determines_its_run_and_other_seeds_give_other_runs() {
    let hunt = prepared("raft-kv");
    let outline = |run: Drawn| format!("{:?} {:?}", run.scenario.words(), run.scenario.steps());
    let outlines = || Vec::from_iter(runs(&drawer(&hunt, FAST)).into_iter().map(outline));
    let first = outlines();
    assert_eq!(first, outlines());
    assert!(BTreeSet::from_iter(&first).len() > first.len() / 2, "{first:#?}");
}

#[test]
fn every_run_is_possible_promised_and_short_enough_at_any_speed() {
    for target in TARGETS {
        let hunt = prepared(target);
        for measured in [FAST, SLOW, Measured::default()] {
            for run in runs(&drawer(&hunt, measured)) {
                let command = run.scenario.words().join(" ");
                let plan = run.scenario.plan().expect(&command);
                assert!(plan.refusal.is_none() && plan.impossible.is_empty(), "{command}");
                assert!(run.is_promised && run.scenario.args.time_limit <= LONGEST, "{command}");
            }
        }
    }
}

#[test]
fn a_spared_node_rules_out_points_at_files() {
    for (words, has_points) in [("raft-kv", true), ("raft-kv --spare n1", false)] {
        let hunt = prepared_as_given(words);
        let drawer = drawer(&hunt, Measured { operations_per_second: 500.0, ..Measured::default() });
        let mut points = Points::default();
        let is_drawn = (0..50).any(|seed| points.draw(seed, &drawer, &Hunt::default()).is_some());
        assert_eq!(is_drawn, has_points, "{words}");
    }
}

#[test]
fn given_flags_stay_in_every_run() {
    let hunt = prepared("raft-kv -w register -n 4 -c 7 -r 33 -t 9s --op-timeout 700ms --opt keys=3");
    for run in runs(&drawer(&hunt, FAST)) {
        let args = &run.scenario.args;
        assert_eq!(run.workload(), "register");
        assert_eq!(args.nodes, Some(4));
        assert_eq!(args.concurrency, Concurrency::Clients(7));
        assert_eq!(args.rate, 33.0);
        assert_eq!(args.time_limit, Duration::from_secs(9));
        assert_eq!(args.op_timeout, Duration::from_millis(700));
        assert_eq!(Vec::from_iter(args.opt.iter().filter(|it| it.starts_with("keys="))), ["keys=3"]);
    }
    let hunt = prepared("raft-kv -f pause");
    assert!(
        runs(&drawer(&hunt, FAST)).iter().all(|run| run.scenario.args.faults.as_deref() == Some("pause"))
    );
}

#[test]
fn every_variety_of_the_menu_is_drawn_and_no_other() {
    let hunt = prepared("raft-kv");
    let drawer = drawer(&hunt, FAST);
    let mut random = ChaCha8Rng::seed_from_u64(1);
    let drawn = (0..1000).flat_map(|_| drawer.faults(&mut random));
    let rows = BTreeSet::from_iter(drawn.filter_map(|choice| choice.row()));
    assert_eq!(rows, BTreeSet::from_iter(drawer.menu.faults.iter().filter_map(Choice::row)));
}

#[test]
fn rounding_keeps_a_number_close_and_positive() {
    let mut random = ChaCha8Rng::seed_from_u64(1);
    for _ in 0..1000 {
        let number = log_uniform(&mut random, 10.0, 1e7);
        assert!((round(number) / number - 1.0).abs() <= 0.05, "{number}");
    }
    assert!(time(0.0) > Duration::ZERO);
}

#[test]
fn runs_with_a_limit_on_latency_can_exceed_it_and_do_not_saturate_the_system() {
    let hunt = prepared("raft-kv --max-latency p99=1400ms");
    for run in runs(&drawer(&hunt, FAST)) {
        assert!(run.scenario.args.op_timeout >= Duration::from_millis(2800));
        assert!(run.scenario.args.rate > 0.0);
    }
}
