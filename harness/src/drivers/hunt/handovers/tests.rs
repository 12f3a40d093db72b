//! What must hold for any way of laying out handovers.

use std::collections::BTreeMap;

use results::internal::Measured;

use super::*;
use crate::drivers::failure_search::scenario::Scenario;
use crate::drivers::flags::hunt::HuntArgs;
use crate::drivers::hunt::menu::Menu;
use crate::drivers::hunt::menu::tests::prepared_as_given;

fn runs((args, base, menu): &(HuntArgs, Scenario, Menu)) -> Vec<Drawn> {
    let measured = Measured { operations_per_second: 500.0, ..Measured::default() };
    let drawer = Drawer { args, base, menu, measured, speeds: BTreeMap::new(), longest: 20.0, room: 20.0 };
    (0..10).filter_map(|seed| drawer.with_handovers(seed, &Appeal::default())).collect()
}

fn steps(runs: &[Drawn]) -> impl Iterator<Item = &Step> {
    runs.iter().flat_map(|run| run.scenario.steps())
}

#[test]
fn every_crash_begins_during_a_partition_and_given_flags_stay() {
    let runs = runs(&prepared_as_given("raft-kv -n 3 -c 7 --op-timeout 3s"));
    assert_eq!(runs.len(), 10);
    assert!(steps(&runs).any(|step| step.fault.brings_down()));
    for run in &runs {
        for pair in run.scenario.steps().windows(2).filter(|pair| pair[1].fault.brings_down()) {
            assert_eq!(pair[0].fault.class(), FaultClass::Partition);
            assert!(pair[1].at_ms < pair[0].at_ms + pair[0].for_ms, "{pair:?}");
        }
        let args = &run.scenario.args;
        assert_eq!((args.nodes, args.op_timeout.as_secs()), (Some(3), 3));
        assert_eq!(args.concurrency, Concurrency::Clients(7));
    }
}

#[test]
fn a_target_gets_only_what_it_promises() {
    let mut one_at_a_time = prepared_as_given("raft-kv");
    one_at_a_time.2.settings.max_faults = Some(1);
    let mut only_minorities = prepared_as_given("raft-kv");
    only_minorities.2.faults = Choice::expand("partition,kill@minority").unwrap();
    for hunt in [one_at_a_time, only_minorities] {
        let runs = runs(&hunt);
        assert!(!runs.is_empty());
        assert!(steps(&runs).all(|step| step.fault.class() == FaultClass::Partition));
    }
    for promises in ["kill", "partition/for=100ms,pause"] {
        let mut hunt = prepared_as_given("raft-kv");
        hunt.2.faults = Choice::expand(promises).unwrap();
        assert!(runs(&hunt).is_empty(), "{promises}");
    }
}

#[test]
fn they_need_real_nodes_that_elect_a_primary_and_free_faults() {
    for words in
        ["quorum-kv", "raft-kv -n 2", "raft-kv --backend simulated", "raft-kv -f kill", "raft-kv -t 5s"]
    {
        assert!(runs(&prepared_as_given(words)).is_empty(), "{words}");
    }
}
