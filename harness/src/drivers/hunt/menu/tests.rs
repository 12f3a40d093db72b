use std::collections::BTreeSet;

use super::*;
use crate::drivers::hunt::shuffles;
use crate::drivers::varieties::is_variety_or_class;

/// Stores with a leader, without one, with independent servers, and with one node.
pub(in crate::drivers::hunt) const TARGETS: [&str; 4] =
    ["raft-kv", "quorum-kv", "redis-lock", "raft-kv -n 1"];

/// Prepares a simulated hunt, which does not depend on this machine.
pub(in crate::drivers::hunt) fn prepared(flags: &str) -> (HuntArgs, Scenario, Menu) {
    prepared_as_given(&format!("{flags} --backend simulated"))
}

pub(in crate::drivers::hunt) fn prepared_as_given(line: &str) -> (HuntArgs, Scenario, Menu) {
    let args = HuntArgs::parse(&Vec::from_iter(line.split_whitespace().map(str::to_owned))).unwrap();
    let base = Scenario { args: args.run.clone() };
    let menu = Menu::of(&args, &base).unwrap();
    (args, base, menu)
}

#[test]
fn the_table_has_one_row_for_each_variety_that_can_be_drawn() {
    for target in TARGETS {
        let (_, _, menu) = prepared(target);
        let mut rows = BTreeSet::from_iter(menu.faults.iter().filter_map(Choice::row));
        rows.insert(NO_FAULTS.to_owned());
        rows.extend((!menu.deeds.is_empty()).then(|| FaultClass::Shuffle.to_string()));
        assert_eq!(rows.len(), menu.varieties.len(), "{target}");
        assert!(menu.varieties.iter().all(|row| rows.contains(row) && is_variety_or_class(row)), "{target}");
        assert!(menu.faults.iter().all(|choice| choice.is_promised), "{target}");
    }
}

#[test]
fn a_shuffle_makes_only_the_moves_that_are_promised_on_any_nodes() {
    let (_, _, mut menu) = prepared("raft-kv");
    assert_eq!(menu.deeds.len(), Deed::NAMED.len());
    menu.faults = Choice::expand("network:stall,pause,kill@minority,partition:one").unwrap();
    assert_eq!(menu.promised_deeds(), [Deed::Hold, Deed::Pause]);
    menu.faults = Choice::expand("network:stall,pause=100ms,partition/for=100ms").unwrap();
    assert_eq!(menu.promised_deeds(), [Deed::Hold]);
    for flags in ["-f pause", "--max-faults 1", "--fault-interval 1s"] {
        assert_eq!(prepared(&format!("raft-kv {flags}")).2.deeds, [], "{flags}");
    }
}

#[test]
fn a_fault_with_a_length_gets_its_runs_before_the_shuffles_of_a_program() {
    let target = concat!(env!("CARGO_MANIFEST_DIR"), "/../ci/mistakes/development/raft/target.toml");
    let (_, _, mut menu) = prepared(target);
    assert_eq!(shuffles::turn(&menu, 0, 2), (0, true));
    menu.faults = Choice::expand("network:stall,kill=100ms").unwrap();
    assert_eq!(shuffles::turn(&menu, 0, 2), (0, false));
}

#[test]
fn every_gap_of_a_simulation_is_closed_by_the_flag_unpromised() {
    for target in TARGETS {
        let (_, _, promised) = prepared(target);
        let (_, _, all) = prepared(&format!("{target} --unpromised"));
        assert!(all.left_out.is_empty(), "{target}: {:?}", all.left_out);
        for gap in promised.left_out.values().flatten() {
            assert!(all.varieties.contains(gap) && !promised.varieties.contains(gap), "{target}: {gap}");
        }
    }
}

#[test]
fn the_flag_unpromised_makes_no_promise() {
    let (_, _, menu) = prepared("raft-kv --unpromised");
    let wipe = menu.faults.iter().find(|choice| choice.class() == Some(FaultClass::Wipe)).unwrap();
    assert!(menu.promised(&wipe.spec).is_none());
}

#[test]
fn a_given_workload_and_given_faults_leave_no_choice() {
    let (_, _, menu) = prepared("raft-kv -w set -f pause");
    assert_eq!(Vec::from_iter(menu.workloads.iter().map(|(name, _)| name.as_str())), ["set"]);
    assert!(menu.has_fixed_faults && menu.faults.is_empty() && menu.left_out.is_empty());
    assert!(!menu.has_no_faults());
    assert!(prepared("raft-kv -f none").2.has_no_faults());
}

#[test]
fn a_drill_that_needs_more_nodes_is_neither_drawn_nor_a_gap() {
    let drill = "drill:resize".to_owned();
    for (flags, is_drawn) in [("", true), ("-n 4", true), ("-n 3", false), ("-n 1", false)] {
        let (_, _, menu) = prepared(&format!("raft-kv {flags}"));
        assert_eq!(menu.varieties.contains(&drill), is_drawn, "{flags}");
        assert!(menu.unavailable.is_empty() && !menu.left_out.values().any(|gaps| gaps.contains(&drill)));
    }
}
