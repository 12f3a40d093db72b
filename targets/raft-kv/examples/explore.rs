//! Prints how often and how quickly each fault pattern exposes each seeded bug to simulated clients.
//!
//! The rates in `BUGS.md` come from `cargo run --release -p raft-kv --example explore`.

// The simulator is shared with the tests, which use more of it.
#[allow(dead_code)]
#[path = "../tests/it/sim"]
mod sim {
    pub mod check;
    mod clients;
    mod disk;
    pub mod faults;
    mod members;
    pub mod simulation;
}

use std::collections::BTreeMap;
use std::time::Duration;

use clap::Parser;
use raft_kv::bugs::{Bug, Bugs};
use serving::bugs::Bug as _;

use sim::check::Invariant;
use sim::faults::{Pattern, inject_faults, ms};
use sim::simulation::{Scenario, Simulation};

#[derive(Parser)]
struct Args {
    /// Bug to explore (default: all)
    #[arg(long, value_parser = Bug::named)]
    bug: Option<Bug>,
    /// Number of seeds per pattern
    #[arg(long, default_value_t = 10)]
    runs: u64,
    /// Maximum pause between a client's operations
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..))]
    think_ms: u64,
}

fn main() {
    let args = Args::parse();
    for info in Bug::CATALOGUE.iter().filter(|info| args.bug.is_none_or(|bug| bug == info.bug)) {
        let scenario = Scenario {
            bugs: Bugs::from_iter([info.bug]),
            client_visible_only: true,
            clients: 10,
            snapshot_threshold: 10_000,
            loss: 0.0,
            duplication: 0.0,
            delay: ms(1),
            think_time: ms(args.think_ms),
            retry: info.bug == Bug::RetryExecutesTwice,
            ..Scenario::new(5)
        };
        for pattern in patterns() {
            println!("{:34} {pattern:?}: {}", info.name, detections(scenario, pattern, args.runs));
        }
    }
}

fn patterns() -> Vec<Pattern> {
    let down = ms(100);
    let mut patterns = vec![
        Pattern::RollLeaders { keep: 1, hold: ms(0) },
        Pattern::RollLeaders { keep: 2, hold: ms(0) },
        Pattern::RollPairs { hold: ms(0) },
        Pattern::RollPairs { hold: ms(100) },
        Pattern::RollPairs { hold: ms(400) },
        Pattern::KillAll { down, pause: ms(1500) },
        Pattern::PowerFailure { bad: ms(0), down, pause: ms(1500) },
        Pattern::PowerFailure { bad: ms(500), down, pause: ms(1500) },
        Pattern::Chaos,
    ];
    for (hold, pause) in [(400, 150), (700, 300), (1000, 500), (1000, 100), (3000, 1500)] {
        let (hold, pause) = (ms(hold), ms(pause));
        patterns.extend([
            Pattern::IsolateLeaders { hold, pause },
            Pattern::IsolatePairs { hold, pause },
            Pattern::Halves { hold, pause },
            Pattern::IsolateAndKillRest { down, hold, pause },
        ]);
    }
    patterns
}

/// Describes how many runs found a violation, at which virtual times, and of which invariants.
fn detections(scenario: Scenario, pattern: Pattern, runs: u64) -> String {
    let mut violated: BTreeMap<Invariant, u64> = BTreeMap::new();
    let mut times = Vec::new();
    for seed in 0..runs {
        let mut sim = Simulation::new(scenario, seed);
        let result = inject_faults(&mut sim, pattern, Duration::from_secs(60)).and_then(|()| sim.settle());
        if let Err(violation) = result {
            *violated.entry(violation.invariant).or_default() += 1;
            times.push(sim.now.as_secs());
        }
    }
    times.sort_unstable();
    format!("{}/{runs} at {times:?} s, {violated:?}", times.len())
}
