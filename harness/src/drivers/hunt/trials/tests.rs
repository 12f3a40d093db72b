//! What must hold for any way of laying out trials.

use std::collections::{BTreeMap, BTreeSet};

use results::internal::Measured;

use super::*;
use crate::drivers::flags::hunt::HuntArgs;
use crate::drivers::hunt::appeal::Appeal;
use crate::drivers::hunt::draw::Drawn;
use crate::drivers::hunt::menu::tests::prepared_as_given;

/// Returns the runs that a hunt performs before it draws any.
fn first_runs(words: &str, start_seconds: f64) -> Vec<Drawn> {
    first_runs_of(&prepared_as_given(words), start_seconds)
}

fn first_runs_of((args, base, menu): &(HuntArgs, Scenario, Menu), start_seconds: f64) -> Vec<Drawn> {
    let measured = Measured { start_seconds, operations_per_second: 500.0, ..Measured::default() };
    let drawer = Drawer { args, base, menu, measured, speeds: BTreeMap::new(), longest: 100.0, room: 600.0 };
    (1..).zip(drawer.classics()).map(|(seed, it)| drawer.draw(seed, Some(&it), &Appeal::default())).collect()
}

#[test]
fn the_first_runs_give_every_workload_every_main_class() {
    let (_, _, menu) = prepared_as_given("raft-kv");
    let runs = first_runs("raft-kv", 1.0);
    let promised = BTreeSet::from_iter(menu.faults.iter().filter_map(Choice::class));
    for (workload, _) in &menu.workloads {
        let steps = runs.iter().filter(|run| run.workload() == workload).flat_map(|run| run.scenario.steps());
        let classes = BTreeSet::from_iter(steps.map(|step| step.fault.class()));
        for class in MAIN_CLASSES.iter().filter(|class| promised.contains(class)) {
            assert!(classes.contains(class), "{workload} lacks {class}");
        }
    }
}

#[test]
fn each_workload_of_a_server_comes_before_the_connections_of_its_client_program() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("store.toml");
    let text = "workloads = ['register', 'counter', 'queue']
        node = { command = 'true' }
        client = { protocol = 'json-lines', address = '{{ node.client_ip }}:1', command = ['true'] }";
    std::fs::write(&file, text).unwrap();
    let hunt = prepared_as_given(&file.display().to_string());
    assert!(hunt.2.faults.iter().any(Choice::acts_on_connections));
    let runs = first_runs_of(&hunt, 5.0);
    assert_eq!(Vec::from_iter(runs.iter().take(3).map(Drawn::workload)), ["register", "counter", "queue"]);
    for run in runs {
        let steps = run.scenario.plan().unwrap().schedule.steps;
        assert!(!steps.iter().any(|step| step.fault.acts_on_connections()), "{steps:?}");
    }
}

#[test]
fn a_limit_of_one_fault_keeps_the_trials_and_lets_none_overlap() {
    let mut hunt = prepared_as_given("raft-kv -w set");
    hunt.2.settings.max_faults = Some(1);
    let runs = first_runs_of(&hunt, 1.0);
    let steps = runs[0].scenario.steps();
    assert!(steps.iter().any(|step| step.fault.class() == FaultClass::Kill));
    assert!(steps.windows(2).all(|pair| pair[0].at_ms + pair[0].for_ms < pair[1].at_ms));
}

#[test]
fn faults_come_first_if_a_start_is_slow() {
    let are_calm =
        |start| Vec::from_iter(first_runs("raft-kv", start).iter().map(|run| run.classes == ["none"]));
    assert!(are_calm(20.0).is_sorted());
    assert!(!are_calm(0.5).is_sorted());
}

#[test]
fn flags_that_time_the_faults_rule_trials_out() {
    for (flags, has_first_round) in [
        ("-t 5s", true),
        ("--max-faults 1", true),
        ("--fault-interval 1s", false),
        ("-f kill", false),
        ("--backend simulated", false),
    ] {
        let runs = first_runs(&format!("raft-kv {flags}"), 1.0);
        assert_eq!(runs[0].scenario.steps().is_empty(), !has_first_round, "{flags}");
        assert!(runs[1..].iter().all(|run| run.scenario.steps().is_empty()), "{flags}");
    }
}
