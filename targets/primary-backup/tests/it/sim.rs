//! Tests the default guarantees, the effect of each option, and each seeded bug.

use checkers::Verdict;
use primary_backup::bugs::{Bug, Bugs};
use primary_backup::config::{Config, Failover, Reads, Replication};
use serving::sim::scenario::{Fault, Scenario};

use super::simulation::{Configure, has_converged, scenario, simulate};

use Fault::{Bridge, Clock, Kill, Partition, Pause, PowerFailure, Rolling};

/// The number of seeds per test. `PRIMARY_BACKUP_SIM_SEEDS` overrides it.
const SEEDS: u64 = 25;

fn seeds() -> u64 {
    let configured = std::env::var("PRIMARY_BACKUP_SIM_SEEDS").ok();
    configured.and_then(|n| n.parse().ok()).unwrap_or(SEEDS)
}

fn always_linearizable(scenario: Scenario, config: Configure) {
    let faults = scenario.faults;
    let mut done = 0;
    for seed in 0..seeds() {
        let (sim, verdict) = simulate(scenario.clone(), config, seed);
        assert_eq!(verdict, Verdict::Valid, "seed {seed} under {faults:?}");
        assert!(has_converged(&sim), "seed {seed} under {faults:?}: the servers did not converge");
        done += sim.done;
    }
    println!("{faults:?}: {done} operations");
    assert!(done > 300 * seeds() as usize, "only {done} operations under {faults:?}");
}

/// Returns the first seed whose history is not linearizable.
fn first_invalid(scenario: &Scenario, config: Configure) -> Option<u64> {
    (0..100).find(|seed| simulate(scenario.clone(), config, *seed).1 == Verdict::Invalid)
}

#[test]
fn default_config_is_linearizable_under_all_faults() {
    always_linearizable(
        scenario(&[Partition, Rolling, Bridge, Kill, PowerFailure, Pause, Clock]),
        Config::new,
    );
    always_linearizable(scenario(&[Rolling, Bridge]), Config::new);
}

#[test]
fn backup_behind_the_backlog_gets_a_full_copy() {
    let short = |id| Config { backlog: 3, ..Config::new(id) };
    always_linearizable(scenario(&[Partition, Kill, PowerFailure, Pause]), short);
}

#[test]
fn two_servers_with_data_and_a_witness_fail_over_safely() {
    let witnessed = |id| Config { witness: "n3".parse().ok(), ..Config::new(id) };
    let three = |faults| Scenario { servers: 3, ..scenario(faults) };
    always_linearizable(three(&[Partition, Bridge, Kill, PowerFailure, Pause]), witnessed);
    always_linearizable(three(&[Kill]), witnessed);
}

#[test]
fn semi_sync_is_safe_with_three_servers_but_not_five() {
    let semi_sync = |id| Config { replication: Replication::SemiSync, ..Config::new(id) };
    always_linearizable(Scenario { servers: 3, ..scenario(&[Partition, Kill, Pause]) }, semi_sync);
    assert!(first_invalid(&scenario(&[Partition]), semi_sync).is_some());
}

/// Each unsafe option is linearizable until the fault that it ignores occurs.
#[test]
fn faults_expose_unsafe_options() {
    let wrong: [(&str, Configure, &[Fault]); 3] = [
        ("async", |id| Config { replication: Replication::Async, ..Config::new(id) }, &[Partition]),
        ("timeout", |id| Config { failover: Failover::Timeout, ..Config::new(id) }, &[Pause]),
        ("no fencing", |id| Config { is_fenced: false, ..Config::new(id) }, &[Rolling]),
    ];
    for (name, config, faults) in wrong {
        always_linearizable(scenario(&[Clock]), config);
        let seed = first_invalid(&scenario(faults), config);
        println!("{name} under {faults:?}: {seed:?}");
        assert!(seed.is_some(), "{name} was not detected under {faults:?}");
    }
}

#[test]
fn reads_from_backups_are_stale() {
    let any = |id| Config { reads: Reads::Any, ..Config::new(id) };
    assert!(first_invalid(&scenario(&[]), any).is_some());
}

/// Proves that the simulation can fail: it detects each bug in a scenario that passes without the bug.
#[test]
fn every_seeded_bug_is_caught() {
    macro_rules! buggy {
        ($bug:ident, $faults:expr) => {{
            let config = |id| Config { bugs: Bugs::from_iter([Bug::$bug]), ..Config::new(id) };
            let seed = first_invalid(&scenario($faults), config);
            println!("{:?}: {seed:?}", Bug::$bug);
            assert!(seed.is_some(), "{:?} was not detected", Bug::$bug);
            for seed in 0..=seed.unwrap_or_default() {
                assert_eq!(simulate(scenario($faults), Config::new, seed).1, Verdict::Valid);
            }
        }};
    }
    buggy!(AsyncFailover, &[Partition]);
    buggy!(NoFencing, &[Rolling]);
    buggy!(StalePrimaryReads, &[Partition]);
    buggy!(PromotesLaggard, &[Partition]);
    buggy!(ForgetsEpoch, &[Rolling, PowerFailure]);
    buggy!(ReplyBeforeFsync, &[PowerFailure]);
    buggy!(TimeoutIsFailure, &[Partition]);
}
