//! Tests the guarantees of each preset and the detection of each seeded bug.

use checkers::Verdict;
use quorum_kv::bugs::{Bug, Bugs};
use quorum_kv::config::{Config, Preset, Stamps};
use serving::sim::scenario::{Fault, Scenario};

use super::simulation::{Configure, divergent_keys, scenario, simulate, simulate_with_quorum};

use Fault::{Clock, Kill, Membership, Partition, Pause, PowerFailure};

/// The number of seeds per test. `QUORUM_KV_SIM_SEEDS` overrides it.
const SEEDS: u64 = 25;

fn seeds() -> u64 {
    let configured = std::env::var("QUORUM_KV_SIM_SEEDS").ok();
    configured.and_then(|n| n.parse().ok()).unwrap_or(SEEDS)
}

fn always_linearizable(config: Configure, faults: &'static [Fault]) {
    let (mut done, mut changes) = (0, 0);
    for seed in 0..seeds() {
        let (sim, verdict) = simulate(scenario(faults), config, seed);
        assert_eq!(verdict, Verdict::Valid, "seed {seed} under {faults:?}");
        assert_eq!(
            divergent_keys(&sim, config),
            Vec::<String>::new(),
            "seed {seed} under {faults:?}: replicas differ"
        );
        done += sim.done;
        changes += sim.changes;
    }
    println!("{faults:?}: {done} operations, {changes} membership changes");
    assert!(done > 300 * seeds() as usize, "only {done} operations");
    assert_eq!(changes > 0, faults.contains(&Membership));
}

/// Returns the first seed whose history is not linearizable.
fn first_invalid(scenario: Scenario, config: Configure) -> Option<u64> {
    (0..100).find(|seed| simulate(scenario.clone(), config, *seed).1 == Verdict::Invalid)
}

#[test]
fn strong_is_linearizable_under_all_faults() {
    let strong = |id| Config::new(id, Preset::Strong);
    always_linearizable(strong, &[Partition, Kill, PowerFailure, Pause, Clock]);
    always_linearizable(strong, &[Partition]);
}

#[test]
fn strong_is_linearizable_during_membership_changes() {
    let strong = |id| Config::new(id, Preset::Strong);
    always_linearizable(strong, &[Membership]);
    always_linearizable(strong, &[Membership, Membership, Partition, Kill, Pause]);
}

#[test]
fn wall_clock_quorums_are_linearizable_only_without_skew() {
    let quorum = |id| Config::new(id, Preset::Quorum);
    always_linearizable(quorum, &[Partition, Kill]);
    assert!(first_invalid(scenario(&[Clock]), quorum).is_some());
}

#[test]
fn eventual_and_sloppy_are_not_linearizable() {
    for config in
        [(|id| Config::new(id, Preset::Eventual)) as Configure, |id| Config::new(id, Preset::Sloppy)]
    {
        let seed = first_invalid(scenario(&[Partition]), config);
        println!("{} at {seed:?}", config("n1".parse().expect("a name")).is_sloppy);
        assert!(seed.is_some());
    }
}

#[test]
fn replicas_converge_with_weak_presets() {
    for config in [
        (|id| Config::new(id, Preset::Eventual)) as Configure,
        |id| Config::new(id, Preset::Sloppy),
        |id| Config::new(id, Preset::WriteOptimised),
        |id| Config::new(id, Preset::ReadOptimised),
        |id| Config { stamps: Stamps::Causal, ..Config::new(id, Preset::Eventual) },
    ] {
        for seed in 0..seeds() / 5 {
            let (sim, _) = simulate(scenario(&[Partition, Kill, Pause]), config, seed);
            assert_eq!(divergent_keys(&sim, config), Vec::<String>::new(), "seed {seed}");
        }
    }
}

#[test]
fn per_request_quorum_determines_consistency() {
    let strong = |id| Config::new(id, Preset::Strong);
    assert!((0..20).any(|seed| simulate_with_quorum::<1>(scenario(&[Partition]), strong, seed).1 == Verdict::Invalid));
    assert_eq!(simulate_with_quorum::<2>(scenario(&[Partition]), strong, 0).1, Verdict::Valid);
    // A quorum above the replication factor is rejected.
    assert_eq!(simulate_with_quorum::<4>(scenario(&[Partition]), strong, 0).0.done, 0);
}

/// Proves that the simulation can fail: it detects each bug in a scenario that passes without the bug.
#[test]
fn every_seeded_bug_is_caught() {
    macro_rules! buggy {
        ($preset:ident, $bug:ident, $faults:expr) => {{
            let config =
                |id| Config { bugs: Bugs::from_iter([Bug::$bug]), ..Config::new(id, Preset::$preset) };
            let cas_one_in = if Bug::$bug == Bug::CasByReadThenWrite { 2 } else { 0 };
            let seed = first_invalid(Scenario { cas_one_in, ..scenario($faults) }, config);
            println!("{:?}: {seed:?}", Bug::$bug);
            assert!(seed.is_some(), "{:?} was not detected", Bug::$bug);
        }};
    }
    buggy!(Strong, OneReplicaShort, &[Partition]);
    buggy!(Strong, HintsCount, &[Partition]);
    buggy!(Strong, NoWriteBack, &[Partition, Kill, Pause]);
    buggy!(Strong, StampsFromWallClock, &[Clock]);
    buggy!(Strong, TiesByArrival, &[]);
    buggy!(Strong, CasByReadThenWrite, &[]);
    buggy!(Strong, TimeoutIsFailure, &[Partition]);
    buggy!(Strong, ReplyBeforeFsync, &[PowerFailure]);
    buggy!(Strong, NoHandOver, &[Membership, Partition]);
}
