//! Fault patterns for the simulation. The nemesis can reproduce them on real processes.

use std::time::Duration;

use raft_kv::types::NodeId;
use rand::Rng;
use rand::seq::{IndexedRandom, SliceRandom};

use super::check::Violation;
use super::simulation::Simulation;

#[derive(Debug, Clone, Copy)]
pub enum Pattern {
    /// Partitions, kills and power cuts at random.
    Chaos,
    /// Isolates each new leader with its clients for `hold`, then heals the network for `pause`.
    IsolateLeaders { hold: Duration, pause: Duration },
    /// Isolates the leader together with one follower.
    IsolatePairs { hold: Duration, pause: Duration },
    /// Isolates each new leader. Only the last `keep` leaders stay isolated.
    RollLeaders { keep: usize, hold: Duration },
    /// Isolates the leader with one follower, and moves the partition as soon as the others elect a
    /// leader.
    RollPairs { hold: Duration },
    /// Isolates the leader, kills the others, restarts them after `down`, and heals after `hold`.
    IsolateAndKillRest { down: Duration, hold: Duration, pause: Duration },
    /// Kills and restarts all servers.
    KillAll { down: Duration, pause: Duration },
    /// Fails every fsync for `bad`, then cuts the power to all servers.
    PowerFailure { bad: Duration, down: Duration, pause: Duration },
    /// Partitions the servers into random halves.
    Halves { hold: Duration, pause: Duration },
}

pub fn ms(n: u64) -> Duration {
    Duration::from_millis(n)
}

/// Runs the simulation under `pattern` for `time`.
pub fn inject_faults(sim: &mut Simulation, pattern: Pattern, time: Duration) -> Result<(), Violation> {
    let end = sim.now + time;
    sim.run(ms(700))?;
    let mut isolated: Vec<NodeId> = Vec::new();
    while sim.now < end {
        match pattern {
            Pattern::Chaos => chaos(sim)?,
            Pattern::IsolateLeaders { hold, pause } => {
                let leader = await_leader(sim, end, &[])?;
                sim.isolate(&leader);
                sim.run(hold)?;
                sim.cut.clear();
                sim.run(pause)?;
            }
            Pattern::IsolatePairs { hold, pause } => {
                let mut side = await_leader(sim, end, &[])?;
                let others: Vec<_> = sim.ids().into_iter().filter(|id| !side.contains(id)).collect();
                side.extend(others.choose(&mut sim.rng));
                sim.isolate(&side);
                sim.run(hold)?;
                sim.cut.clear();
                sim.run(pause)?;
            }
            Pattern::RollLeaders { keep, hold } => {
                let leader = await_leader(sim, end, &isolated)?;
                isolated.extend(leader);
                if isolated.len() > keep {
                    isolated.remove(0);
                }
                sim.cut.clear();
                for id in isolated.clone() {
                    sim.isolate(&[id]);
                }
                sim.run(hold.max(ms(1)))?;
            }
            Pattern::RollPairs { hold } => {
                let mut side = await_leader(sim, end, &isolated)?;
                let others = sim.ids().into_iter().filter(|id| !side.contains(id));
                let others: Vec<_> = others.collect();
                side.extend(others.choose(&mut sim.rng));
                sim.cut.clear();
                sim.isolate(&side);
                isolated = side;
                sim.run(hold.max(ms(1)))?;
            }
            Pattern::IsolateAndKillRest { down, hold, pause } => {
                let leader = await_leader(sim, end, &[])?;
                sim.isolate(&leader);
                let rest: Vec<_> = sim.ids().into_iter().filter(|id| !leader.contains(id)).collect();
                rest.iter().for_each(|id| sim.kill(*id, false));
                sim.run(down)?;
                rest.iter().for_each(|id| sim.start(*id));
                sim.run(hold)?;
                sim.cut.clear();
                sim.run(pause)?;
            }
            Pattern::KillAll { down, pause } => {
                let ids = sim.ids();
                ids.iter().for_each(|id| sim.kill(*id, false));
                sim.run(down)?;
                ids.iter().for_each(|id| sim.start(*id));
                sim.run(pause)?;
            }
            Pattern::PowerFailure { bad, down, pause } => {
                let ids = sim.ids();
                if !bad.is_zero() {
                    ids.iter().for_each(|id| sim.fail_fsyncs(*id));
                    sim.run(bad)?;
                }
                ids.iter().for_each(|id| sim.kill(*id, true));
                sim.run(down)?;
                ids.iter().for_each(|id| sim.start(*id));
                sim.run(pause)?;
            }
            Pattern::Halves { hold, pause } => {
                let mut ids = sim.ids();
                ids.shuffle(&mut sim.rng);
                ids.truncate(ids.len() / 2);
                sim.isolate(&ids);
                sim.run(hold)?;
                sim.cut.clear();
                sim.run(pause)?;
            }
        }
    }
    Ok(())
}

/// Waits for a leader that is not in `except`.
fn await_leader(sim: &mut Simulation, end: Duration, except: &[NodeId]) -> Result<Vec<NodeId>, Violation> {
    while sim.now < end {
        let leader = sim.leaders().into_iter().find(|(_, id)| !except.contains(id));
        if let Some((_, id)) = leader {
            return Ok(vec![id]);
        }
        sim.run(ms(10))?;
    }
    Ok(Vec::new())
}

fn chaos(sim: &mut Simulation) -> Result<(), Violation> {
    let ids = sim.ids();
    let id = *ids.choose(&mut sim.rng).expect("a server");
    if sim.scenario.changing_members && sim.rng.random_bool(0.5) {
        sim.change_members()?;
    }
    if sim.scenario.changing_members && sim.rng.random_bool(0.2) {
        sim.lose_disk(id);
    }
    match sim.rng.random_range(0..10) {
        0 | 1 => {
            let side = ids.choose_multiple(&mut sim.rng, ids.len() / 2).copied();
            let side: Vec<_> = side.collect();
            sim.isolate(&side);
        }
        2 | 3 => {
            let leader = sim.leaders().first().map_or(id, |(_, id)| *id);
            sim.isolate(&[leader]);
        }
        4 => {
            let other = *ids.choose(&mut sim.rng).expect("a server");
            sim.cut.insert((id, other));
        }
        5 | 6 => sim.cut.clear(),
        7 if sim.is_up(id) && sim.rng.random_bool(0.3) => sim.fail_fsyncs(id),
        7 | 8 => {
            let power_cut = sim.rng.random_bool(0.5);
            if sim.is_up(id) {
                sim.kill(id, power_cut);
            }
        }
        _ => {
            for id in ids {
                if !sim.is_up(id) {
                    sim.start(id);
                }
            }
        }
    }
    let pause = sim.rng.random_range(20..500);
    sim.run(ms(pause))
}
