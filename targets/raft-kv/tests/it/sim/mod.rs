//! Deterministic simulation of Raft cores in virtual time. A seed reproduces any failure.
//!
//! Start at `simulation`. `clients`, `disk`, `members` and `faults` model the environment, and `check`
//! holds the invariants.

mod check;
mod clients;
mod disk;
mod faults;
mod members;
mod simulation;

use std::time::Duration;

use check::{Invariant, Violation};
use faults::{Pattern, inject_faults, ms};
use raft_kv::api::Request;
use raft_kv::bugs::{Bug, Bugs};
use serving::bugs::Bug as _;
use simulation::{Scenario, Simulation};

/// The number of seeds per test. `RAFT_KV_SIM_SEEDS` overrides it.
const SEEDS: u64 = 1000;

fn seeds() -> u64 {
    let configured = std::env::var("RAFT_KV_SIM_SEEDS").ok();
    configured.and_then(|n| n.parse().ok()).unwrap_or(SEEDS)
}

/// Runs one simulation: injects faults, then heals them.
fn simulate(
    scenario: Scenario,
    pattern: Pattern,
    time: Duration,
    seed: u64,
) -> Result<Simulation, Violation> {
    let mut sim = Simulation::new(scenario, seed);
    inject_faults(&mut sim, pattern, time)?;
    sim.settle()?;
    Ok(sim)
}

fn assert_correct(scenario: Scenario, pattern: Pattern, time: Duration, seeds: u64) {
    let (mut finished, mut installs, mut changes) = (0, 0, 0);
    for seed in 0..seeds {
        match simulate(scenario, pattern, time, seed) {
            Ok(sim) => {
                finished += sim.finished;
                installs += sim.installs;
                changes += sim.changes;
            }
            Err(Violation { invariant, message }) => {
                panic!("seed {seed} of {pattern:?}: {invariant:?}: {message}")
            }
        }
    }
    // A simulation without progress proves nothing.
    println!("{pattern:?}: {finished} operations, {installs} snapshots, {changes} changes");
    assert!(installs > 0 || !matches!(pattern, Pattern::Chaos));
    assert_eq!(changes > 0, scenario.changing_members);
    assert!(finished > 20 * seeds, "only {finished} operations in {seeds} simulations");
}

#[test]
fn three_servers_are_correct_under_random_faults() {
    assert_correct(Scenario::new(3), Pattern::Chaos, ms(4000), seeds());
}

#[test]
fn five_servers_are_correct_under_random_faults() {
    assert_correct(Scenario::new(5), Pattern::Chaos, ms(4000), seeds());
}

#[test]
fn membership_changes_are_correct_under_random_faults() {
    let mut scenario = Scenario::new(5);
    scenario.changing_members = true;
    assert_correct(scenario, Pattern::Chaos, ms(6000), seeds() / 2);
}

/// Shows why a server that has lost its disk needs a new identity.
#[test]
fn reusing_an_identity_after_disk_loss_is_unsafe() {
    let mut scenario = Scenario::new(3);
    scenario.changing_members = true;
    scenario.reuses_identity = true;
    let invariant = (0..300).find_map(|seed| simulate(scenario, Pattern::Chaos, ms(6000), seed).err());
    let Violation { invariant, message } = invariant.expect("a violation");
    println!("{invariant:?}: {message}");
    assert!(invariant != Invariant::Liveness);
}

#[test]
fn removed_server_does_not_disrupt_the_cluster() {
    for seed in 0..seeds() / 50 {
        let mut scenario = Scenario::new(4);
        scenario.loss = 0.0;
        let mut sim = Simulation::new(scenario, seed);
        let run = |sim: &mut Simulation, time| sim.run(ms(time)).unwrap_or_else(|v| panic!("{}", v.message));
        run(&mut sim, 1000);
        let before = sim.leaders();
        let [(_, leader)] = before[..] else { panic!("seed {seed}: {before:?}") };
        let id = sim.ids().into_iter().find(|id| *id != leader).expect("a follower");
        sim.request_change(leader, Request::RemoveServer { id }).unwrap_or_else(|v| panic!("{}", v.message));
        run(&mut sim, 20_000);
        assert_eq!(sim.leaders(), before, "seed {seed}: another leader or term");
        // The removed server must not win even when there is no leader.
        sim.kill(leader, false);
        run(&mut sim, 2000);
        let after = sim.leaders();
        assert!(matches!(after[..], [(_, next)] if next != id), "seed {seed}: {after:?}");
    }
}

#[test]
fn cluster_is_correct_under_each_fault_pattern() {
    let (hold, pause, down) = (ms(600), ms(300), ms(100));
    let patterns = [
        Pattern::IsolateLeaders { hold, pause },
        Pattern::IsolatePairs { hold, pause },
        Pattern::RollLeaders { keep: 1, hold: ms(20) },
        Pattern::RollLeaders { keep: 2, hold: ms(20) },
        Pattern::RollPairs { hold: ms(50) },
        Pattern::IsolateAndKillRest { down, hold, pause },
        Pattern::KillAll { down, pause: ms(800) },
        Pattern::PowerFailure { bad: ms(0), down, pause: ms(800) },
        Pattern::PowerFailure { bad: ms(200), down, pause: ms(800) },
        Pattern::Halves { hold, pause },
    ];
    for pattern in patterns {
        assert_correct(Scenario::new(5), pattern, ms(6000), seeds() / 20);
    }
}

/// Proves that the simulation can fail: it detects each bug in a scenario that passes without the bug.
#[test]
fn every_seeded_bug_is_caught() {
    let (hold, pause, down) = (ms(800), ms(400), ms(100));
    let isolate = Pattern::IsolateLeaders { hold, pause };
    let pairs = Pattern::IsolatePairs { hold, pause };
    let kill = Pattern::IsolateAndKillRest { down, hold, pause };
    for info in Bug::CATALOGUE {
        let pattern = match info.bug {
            Bug::VoteNotPersisted => kill,
            Bug::CommitOldTermByCounting | Bug::MinorityCommits => pairs,
            Bug::ReplyBeforeFsync => Pattern::PowerFailure { bad: ms(0), down, pause: ms(1500) },
            Bug::IgnoresFsyncError => Pattern::PowerFailure { bad: ms(500), down, pause: ms(1500) },
            // A write must succeed on the new leader while the old one still serves reads.
            Bug::LeaderReadsLocally => Pattern::IsolateLeaders { hold: ms(2500), pause },
            _ => isolate,
        };
        let mut scenario = Scenario::new(5);
        scenario.bugs = Bugs::from_iter([info.bug]);
        scenario.clients = 8;
        let first = (0..100).find_map(|seed| {
            let violation = simulate(scenario, pattern, ms(8000), seed).err()?;
            // A bug may also stall the cluster, but only safety violations count here.
            (violation.invariant != Invariant::Liveness).then_some((seed, violation))
        });
        let Some((seed, Violation { invariant, message })) = first else {
            panic!("{} was not detected", info.name);
        };
        println!("{}: seed {seed}: {invariant:?}: {message}", info.name);
    }
}
