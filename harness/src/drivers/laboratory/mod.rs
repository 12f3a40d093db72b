//! Tests the rules on recovery and limits in virtual time, with the loop of a real run, against an oracle.
//!
//! | module | contents |
//! |---|---|
//! | `case` | **start here**: what a seed draws |
//! | `api`, `servers`, `messages` | the service: API nodes in front of the reference store |
//! | `target` | its adapter |
//! | `log`, `oracle` | what really happened, and what harm that was |
//! | `trial`, `score` | the grade of one run, and of many |
//!
//! `ci/truth/README.md` says how to measure a change of the rules.

mod api;
mod case;
mod log;
mod messages;
mod oracle;
mod score;
mod servers;
mod target;
mod trial;

use std::ops::RangeInclusive;
use std::sync::Mutex;

use score::Score;
use trial::{Grade, Trial};

/// Passes the trial of each seed to `take`, in any order.
fn simulate(seeds: RangeInclusive<u64>, take: impl FnMut(Trial) + Send) {
    let left = Mutex::new(seeds);
    let take = Mutex::new(take);
    let next = || left.lock().unwrap().next();
    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(2, usize::from) {
            scope.spawn(|| {
                std::iter::from_fn(next).map(Trial::of).for_each(|trial| take.lock().unwrap()(trial))
            });
        }
    });
}

#[test]
#[ignore = "a measurement: set STORMGLASS_SEEDS, such as to 1..10000"]
fn measure() {
    let text = std::env::var("STORMGLASS_SEEDS").expect("set STORMGLASS_SEEDS, such as to 1..10000");
    let (first, last) = text.split_once("..").unwrap_or((&text, &text));
    let mut score = Score::default();
    simulate(first.parse().unwrap()..=last.parse().unwrap(), |trial| {
        score.add(&trial);
        println!(
            "TRACE {} {:x} {} {}",
            trial.case.seed, trial.trace, trial.results.exit_code, trial.results.reason
        );
        if trial.grade() != Grade::Right || first == last {
            println!("{trial}");
        }
        if first == last {
            let path = std::env::temp_dir().join(format!("laboratory-{first}.jsonl"));
            std::fs::write(&path, trial.history_text()).unwrap();
            println!("  history: {}", path.display());
        }
    });
    println!("{score}");
}
