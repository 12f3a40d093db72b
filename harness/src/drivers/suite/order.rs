//! Orders the runs of a suite and assigns them to shards.

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap, VecDeque};

use results::suite::campaign::RunKey;

use super::{Case, Suite};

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

impl Job {
    pub(super) fn key(self) -> RunKey {
        RunKey::new(self.case, self.control, self.seed, self.attempt)
    }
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

/// Returns the 1-based shard of each run, for groups given as a number of runs and the seconds of each.
///
/// The longest remaining run goes to the shard with the least work (Graham's LPT rule), so two shards
/// differ by at most the duration of one run.
pub(crate) fn assign_shards(groups: &[(usize, f64)], count: usize) -> Vec<Vec<usize>> {
    // The minimum spreads runs without a duration too.
    let millis = |group: usize| ((groups[group].1 * 1000.0) as u64).max(1);
    let mut order: Vec<usize> = (0..groups.len()).collect();
    order.sort_by_key(|group| Reverse(millis(*group)));
    let mut loads: BinaryHeap<_> = (1..=count).map(|shard| Reverse((0_u64, shard))).collect();
    let mut shards = vec![Vec::new(); groups.len()];
    for group in order.into_iter().flat_map(|group| std::iter::repeat_n(group, groups[group].0)) {
        let Some(Reverse((load, shard))) = loads.pop() else { break };
        shards[group].push(shard);
        loads.push(Reverse((load.saturating_add(millis(group)), shard)));
    }
    shards
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) fn suite(seconds: &[f64]) -> Suite {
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
    fn a_thousand_runs_give_twenty_shards_fifty_each() {
        let owners = assign_shards(&[(1000, 32.0)], 20).concat();
        assert!((1..=20).all(|shard| owners.iter().filter(|owner| **owner == shard).count() == 50));
    }

    #[test]
    fn shards_differ_by_at_most_one_run() {
        use rand::{Rng, SeedableRng};
        let mut random = rand_chacha::ChaCha8Rng::seed_from_u64(1);
        for _ in 0..200 {
            let mut loads = vec![0.0; random.random_range(1..40)];
            let groups: Vec<(usize, f64)> = (0..8)
                .map(|_| (random.random_range(0..50), f64::from(random.random_range(1..=60_u8))))
                .collect();
            for (shards, (runs, seconds)) in assign_shards(&groups, loads.len()).iter().zip(&groups) {
                assert_eq!(shards.len(), *runs);
                shards.iter().for_each(|shard| loads[shard - 1] += seconds);
            }
            loads.sort_by(f64::total_cmp);
            assert!(loads[loads.len() - 1] - loads[0] <= 60.0, "{groups:?}: {loads:?}");
        }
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
