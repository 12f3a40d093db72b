//! Measures how the check of scenarios grows with the number of trials.
//! Run it with `cargo bench -p checkers --bench scenarios`.

use checkers::internal::scenarios::Scenarios;
use checkers::{Budget, Checker};

mod measure;
#[path = "../tests/suite/scenario_history.rs"]
mod scenario_history;

use measure::Bench;
use scenario_history::{history, rows};

fn main() {
    let bench = Bench::from_args();
    let right: fn(u64, u64) -> _ = |trial, _| rows(trial, 2);
    for (name, raced) in [("all right", right), ("all wrong", |trial, _| rows(trial, 1))] {
        for trials in [1_000, 10_000, 100_000] {
            bench.row(&format!("{name}, {trials} trials"), 4 * trials as usize, || {
                let history = history(trials, rows, raced);
                move || Scenarios.check(&history, &Budget::default()).verdict.to_string()
            });
        }
    }
}
