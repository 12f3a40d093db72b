//! Orders the runs of a suite and assigns cases to shards.

use std::collections::{BTreeSet, VecDeque};

use results::suite::Shard;

use super::{Case, Suite};

#[doc(hidden)]
pub use crate::compat::commands::order::*;

/// A pending run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Job {
    /// The index of the case in the suite.
    pub case: usize,
    /// Whether this is a control run.
    pub control: bool,
    /// The seed to run with.
    pub seed: u64,
    /// The 1-based repetition of this seed.
    pub attempt: usize,
}

/// Returns all runs grouped by case, so that an interrupted suite has complete cases.
pub fn by_case(suite: &Suite) -> VecDeque<Job> {
    let cases = suite.cases.iter().enumerate().filter(|(_, case)| case.missing.is_none());
    cases.flat_map(|(number, case)| of_case(number, case)).collect()
}

/// Returns all runs with the most informative first, for a suite with a time budget.
///
/// Each round has one run of every case. Within a round, the cases in `previously_failed` come first, then shorter
/// cases before longer ones.
pub fn by_priority(suite: &Suite, previously_failed: &BTreeSet<String>) -> VecDeque<Job> {
    let mut jobs: Vec<((usize, bool, u64, usize), Job)> = Vec::new();
    for (number, case) in suite.cases.iter().enumerate().filter(|(_, case)| case.missing.is_none()) {
        let was_fine = !previously_failed.contains(&case.name);
        let (controls, runs): (Vec<Job>, Vec<Job>) = of_case(number, case).partition(|job| job.control);
        for (round, job) in runs.into_iter().enumerate().chain(controls.into_iter().enumerate()) {
            jobs.push(((round, was_fine, case.seconds as u64, number), job));
        }
    }
    jobs.sort_unstable();
    jobs.into_iter().map(|(_, job)| job).collect()
}

fn of_case(number: usize, case: &Case) -> impl Iterator<Item = Job> + '_ {
    let job = move |control, seed, attempt| Job { case: number, control, seed, attempt };
    let runs = (1..=case.repeat)
        .flat_map(move |attempt| case.seeds.iter().map(move |seed| job(false, *seed, attempt)));
    runs.chain(
        case.seeds
            .iter()
            .cycle()
            .take(case.controls)
            .enumerate()
            .map(move |(at, seed)| job(true, *seed, at / case.seeds.len() + 1)),
    )
}

/// Keeps only the cases of one shard. Shards are balanced by estimated duration, and a case is never
/// split.
pub fn keep_shard(suite: &mut Suite, shard: Shard) {
    let cost = |case: &Case| case.seconds * (case.runs() + case.controls) as f64;
    let mut order: Vec<usize> = (0..suite.cases.len()).collect();
    order.sort_by(|a, b| cost(&suite.cases[*b]).total_cmp(&cost(&suite.cases[*a])).then(a.cmp(b)));
    let mut loads = vec![0.0; shard.count];
    let mut selected = BTreeSet::new();
    for case in order {
        let lightest = (0..loads.len()).min_by(|a, b| f64::total_cmp(&loads[*a], &loads[*b])).unwrap_or(0);
        // The minimum cost spreads zero-cost cases too.
        loads[lightest] += cost(&suite.cases[case]).max(0.001);
        if lightest + 1 == shard.index {
            selected.insert(case);
        }
    }
    let mut number = 0;
    suite.cases.retain(|_| {
        number += 1;
        selected.contains(&(number - 1))
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    fn suite(seconds: &[f64]) -> Suite {
        let case = |(number, seconds): (usize, &f64)| Case {
            name: number.to_string(),
            precedent: String::new(),
            run: Vec::new(),
            expected: results::suite::Expectation::Valid,
            seeds: vec![1, 2],
            repeat: 1,
            least: 2,
            control: Vec::new(),
            controls: 1,
            known: Vec::new(),
            missing: None,
            seconds: *seconds,
            longest: std::time::Duration::from_secs(60),
        };
        Suite { title: String::new(), cases: seconds.iter().enumerate().map(case).collect() }
    }

    #[test]
    fn shards_are_disjoint_complete_and_balanced() {
        let seconds: Vec<f64> = (1..=20).map(f64::from).collect();
        let mut seen = Vec::new();
        for index in 1..=4 {
            let mut part = suite(&seconds);
            keep_shard(&mut part, Shard { index, count: 4 });
            let load: f64 = part.cases.iter().map(|case| case.seconds).sum();
            assert!((50.0..=55.0).contains(&load), "{load}");
            seen.extend(part.cases.into_iter().map(|case| case.name.parse::<usize>().unwrap()));
        }
        seen.sort_unstable();
        assert_eq!(seen, (0..20).collect::<Vec<_>>());
    }

    #[test]
    fn failed_and_short_cases_come_first() {
        let suite = suite(&[9.0, 1.0, 5.0]);
        let order = by_priority(&suite, &BTreeSet::from(["2".to_owned()]));
        let actual: Vec<(usize, bool, u64)> =
            order.iter().map(|job| (job.case, job.control, job.seed)).collect();
        assert_eq!(
            actual,
            [
                (2, false, 1),
                (2, true, 1),
                (1, false, 1),
                (1, true, 1),
                (0, false, 1),
                (0, true, 1),
                (2, false, 2),
                (1, false, 2),
                (0, false, 2)
            ]
        );
        assert_eq!(by_case(&suite).len(), order.len());
    }
}
