//! The runs that an attempt has yet to start, within its time budget.

use std::collections::{BTreeSet, HashMap, HashSet, VecDeque};
use std::time::{Duration, Instant};

use results::suite::campaign::{Campaign, CampaignResults};

use super::order::{Job, by_case, by_priority};
use super::plan::Planned;

pub(super) struct Queue {
    /// Each run with its expected duration in seconds.
    jobs: VecDeque<(Job, f64)>,
    /// The seconds that were left of the budget at `began`.
    budget: f64,
    began: Instant,
}

impl Queue {
    /// Queues the runs of a shard that this machine can execute. With a budget, `previous` supplies the
    /// cases to run first and the durations.
    pub(super) fn new(
        planned: &Planned,
        shard: usize,
        budget: Option<Duration>,
        previous: Option<&CampaignResults>,
    ) -> Self {
        let (mut failed, mut longest) = (BTreeSet::new(), HashMap::new());
        for (case, verdict) in
            previous.iter().flat_map(|previous| previous.suite.cases.iter().zip(&previous.cases))
        {
            let is_unexpected = case.met() < case.runs.len() || case.valid_controls() < case.controls.len();
            if is_unexpected && verdict.exit_code != 0 {
                failed.insert(case.name.clone());
            }
            longest.insert(&case.name, case.runs.iter().map(|run| run.took).fold(0.0, f64::max));
        }
        let suite = &planned.suite;
        let own: HashSet<_> = planned.runs_of(shard).collect();
        let ordered = if budget.is_some() { by_priority(suite, &failed) } else { by_case(suite) };
        let jobs = ordered.into_iter().filter(|job| own.contains(&job.key())).map(|job| {
            let measured = longest.get(&suite.cases[job.case].name).copied().unwrap_or(0.0);
            (job, planned.seconds(job.key()).max(measured))
        });
        let budget = budget.map_or(f64::INFINITY, |budget| budget.as_secs_f64());
        Queue { jobs: jobs.collect(), budget, began: Instant::now() }
    }

    /// Deducts the runs that earlier attempts finished and the time that they spent.
    pub(super) fn resume(&mut self, earlier: &Campaign, shard: usize) {
        self.jobs.retain(|(job, _)| !earlier.is_done(job.key()));
        self.budget -= earlier.seconds(shard);
    }

    pub(super) fn len(&self) -> usize {
        self.jobs.len()
    }

    /// Takes the next run that fits in the budget. The runs before it are dropped, since they cannot fit
    /// later either.
    pub(super) fn take(&mut self) -> Option<Job> {
        let left = self.budget - self.began.elapsed().as_secs_f64();
        std::iter::from_fn(|| self.jobs.pop_front()).find(|(_, seconds)| *seconds <= left).map(|(job, _)| job)
    }
}
