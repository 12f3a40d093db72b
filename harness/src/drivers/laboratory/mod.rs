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

use serde_json::{Value as Json, json};

use oracle::{INVALID, NOT_RECOVERED, VALID};
use score::Score;
use trial::{Grade, Trial};

/// Those of `ci/test`.
const SEEDS: RangeInclusive<u64> = 1..=200;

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
fn every_drawn_case_gets_its_true_verdict_also_from_check() {
    let mut score = Score::default();
    let mut right_codes = Vec::new();
    simulate(SEEDS, |trial| {
        score.add(&trial);
        right_codes.extend((trial.grade() == Grade::Right).then_some(trial.results.exit_code));
        if trial.is_defect() {
            println!("{trial}");
        }
        if trial.results.recovery.recovered != Some(true) {
            assert_eq!(trial.check(&trial.history_text()).reason, trial.results.reason, "{trial}");
        }
    });
    assert!(score.defects.is_empty(), "{score}");
    assert!([VALID, INVALID, NOT_RECOVERED].iter().all(|code| right_codes.contains(code)), "{score}");
    assert!(100 * right_codes.len() >= 85 * SEEDS.count(), "{score}");
}

/// In each of these, a part that has few requests fails at least half of them.
#[test]
fn a_rare_part_that_fails_often_does_not_pass() {
    for seed in [2_002_793, 2_004_257, 2_006_716, 2_008_898, 2_001_388, 2_003_643, 2_005_175, 2_007_702] {
        let trial = Trial::of(seed);
        assert_ne!(trial.results.exit_code, VALID, "{trial}");
    }
}

#[test]
fn a_part_that_comes_back_just_before_the_limit_is_not_accused() {
    let trial = Trial::of(2_009_606);
    assert!(trial.grade() == Grade::Right, "{trial}");
}

#[test]
fn the_outage_of_a_part_that_comes_back_late_does_not_add_to_its_steady_errors() {
    for seed in [4_000_857, 4_002_514] {
        let trial = Trial::of(seed);
        assert_ne!(trial.results.exit_code, NOT_RECOVERED, "{trial}");
    }
}

#[test]
fn a_standby_that_served_only_between_two_faults_is_not_accused() {
    for seed in [5_004_190, 5_009_898] {
        let trial = Trial::of(seed);
        assert_ne!(trial.results.exit_code, NOT_RECOVERED, "{trial}");
    }
}

#[test]
fn an_operation_that_was_not_tried_between_two_outages_does_not_join_them() {
    let trial = Trial::of(5_006_555);
    assert_ne!(trial.results.exit_code, INVALID, "{trial}");
}

#[test]
fn a_rare_part_with_three_steady_errors_is_asked_for_longer() {
    let trial = Trial::of(5_009_864);
    assert_ne!(trial.results.exit_code, NOT_RECOVERED, "{trial}");
}

/// Returns a run in which only the counts of a part show that the system has not recovered.
fn with_broken_part() -> Trial {
    let is_partly_broken = |seed: &u64| {
        case::Case::draw(*seed).flaw.is_some_and(|flaw| flaw.breaks_part() && flaw.percent == 50)
    };
    let mut trials = SEEDS.filter(is_partly_broken).map(Trial::of);
    trials.find(|trial| trial.results.exit_code == NOT_RECOVERED).expect("a broken part is found")
}

#[test]
fn a_seed_has_the_same_run_twice() {
    let trial = with_broken_part();
    assert_eq!(Trial::of(trial.case.seed).trace, trial.trace);
}

#[test]
fn check_counts_the_parts_again_unless_the_run_is_of_an_earlier_version() {
    let trial = with_broken_part();
    let with_seen = |change: &dyn Fn(&mut Json)| {
        let mut events: Vec<Json> = trial.history_text().lines().map(|line| line.parse().unwrap()).collect();
        let wait = events.iter_mut().find(|event| event["f"] == "recovery").unwrap();
        change(&mut wait["value"]["seen"]["clients"]);
        trial.check(&events.iter().map(|event| format!("{event}\n")).collect::<String>())
    };
    let miscounted = with_seen(&|seen| seen["parts"] = json!([]));
    assert_eq!(miscounted.exit_code, NOT_RECOVERED);
    assert_eq!(miscounted.reason, trial.results.reason);
    let earlier = with_seen(&|seen| {
        seen["parts"] = json!([]);
        seen["counted"] = Json::Null;
    });
    assert_eq!(earlier.recovery.recovered, Some(true));
}

#[test]
#[ignore = "a measurement: set STORMGLASS_SEEDS, such as to 1..10000"]
fn measure() {
    let text = std::env::var("STORMGLASS_SEEDS").expect("set STORMGLASS_SEEDS, such as to 1..10000");
    let (first, last) = text.split_once("..").unwrap_or((&text, &text));
    let mut score = Score::default();
    simulate(first.parse().unwrap()..=last.parse().unwrap(), |trial| {
        score.add(&trial);
        if std::env::var_os("STORMGLASS_TRACES").is_some() {
            println!(
                "trace {} {:x} {} {}",
                trial.case.seed, trial.trace, trial.results.exit_code, trial.results.reason
            );
        }
        if std::env::var_os("STORMGLASS_MEASUREMENTS").is_some() {
            trial.disagreements().iter().for_each(|line| println!("{line}"));
        }
        if trial.is_defect() || first == last {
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
