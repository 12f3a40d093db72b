//! Executes one attempt at a suite or at one of its shards.

use std::collections::{BTreeMap, HashMap};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use machines::output;
use results::catalog::control::is_stop_requested;
use results::compose::exit_code::{HARNESS_FAILURE, INTERRUPTED};
use results::context::{SuiteCase, Tally};
use results::store::file::LATEST;
use results::suite::campaign::{self, Campaign, CampaignResults, Journal, RunRecord};
use results::suite::{Expectation, Shard, Skipped, SuiteResults, SuiteRun};
use results::text::shorten;

use super::folder::{self, AttemptError, storage};
use super::order::Job;
use super::plan::Planned;
use super::process::POLL_INTERVAL;
use super::queue::Queue;
use super::run_files::{RUNS, RunFiles, link_latest};
use super::stored::{self, Finished, FinishedRuns, StoredError};
use super::{Case, Suite, child, known, recover, signals};
pub use crate::drivers::flags::Keep;
use crate::engine::run::context::{self, FromSuite, MAX_NAME_CHARS};

/// A progress event of a running suite.
pub enum SuiteEvent<'a> {
    /// The total number of runs, and the number completed before resuming.
    Planned(usize, usize),
    /// There is nothing to resume: the previous execution finished, or it had another plan.
    Anew,
    /// The worker with this index started a run.
    Began(usize, &'a Case, Job),
    /// The worker with this index finished a run.
    Ended(usize, &'a Case, Job, &'a SuiteRun),
}

/// A callback for progress events, called from several threads.
pub type Watcher<'w> = dyn Fn(SuiteEvent<'_>) + Sync + 'w;

/// Executes suites with these settings.
pub struct Runner<'a> {
    /// The program name to show in rerun commands.
    pub program: PathBuf,
    /// The directory for results and runs.
    pub out: PathBuf,
    /// The number of parallel runs.
    pub jobs: usize,
    /// When to keep the files of a run.
    pub keep: Keep,
    /// The number of retries after a harness failure. A run that found a violation is never retried.
    pub retry_harness: usize,
    /// The time budget for the whole suite.
    pub budget: Option<Duration>,
    /// Whether to continue an interrupted execution.
    pub resume: bool,
    /// The shard to record in the results.
    pub shard: Option<Shard>,
    /// Receives progress events.
    pub watcher: &'a Watcher<'a>,
}

/// The outcome of an attempt.
pub(crate) struct Attempted {
    /// The results of all attempts that count.
    pub(crate) results: CampaignResults,
    /// The exit code for the signal that stopped the attempt, if any.
    pub(crate) stopped: Option<u8>,
    /// Held while the caller writes the reports.
    _lock: Option<File>,
}

/// The arguments, seed and repetition of a control run. Several cases may share one.
type Control<'s> = (&'s [String], u64, usize);

/// The state shared by the workers.
struct Shared<'s> {
    planned: &'s Planned,
    queue: Mutex<Queue>,
    journal: Journal,
    finished: Mutex<FinishedRuns>,
    controls: Mutex<HashMap<Control<'s>, RunRecord>>,
    /// The anomalies that this attempt has found, by the index of the case and whether it was a control.
    tallies: Mutex<HashMap<(usize, bool), Tally>>,
    /// The unexpected results, in case the journal is lost.
    failures: Mutex<Vec<RunRecord>>,
    /// The first error in storing a result. No run starts after it.
    error: OnceLock<std::io::Error>,
}

impl Runner<'_> {
    /// Executes the suite and stores its results.
    ///
    /// # Errors
    /// Fails if the results cannot be written.
    pub fn run(&self, suite: &Suite) -> Result<SuiteResults, StoredError> {
        let fail = |reason: String| StoredError::new(&self.out, reason);
        let planned = Planned::of(suite.clone()).map_err(fail)?;
        let attempted = self.attempt(&planned, None).map_err(|error| fail(error.to_string()))?;
        let results = SuiteResults { shard: self.shard, ..attempted.results.suite };
        if self.shard.is_some() {
            // The caller has divided the suite, so the shards share no plan and merge without one.
            campaign::set_aside(&self.out).map_err(|error| fail(error.to_string()))?;
        }
        super::reports::write_results(&self.out, &results)?;
        Ok(results)
    }

    /// Executes the shard's runs and stores each result, but writes no reports.
    pub(crate) fn attempt(
        &self,
        planned: &Planned,
        previous: Option<&CampaignResults>,
    ) -> Result<Attempted, AttemptError> {
        let Planned { suite, plan, .. } = planned;
        let part = plan.shards.and(self.shard).map(|shard| shard.index);
        let shard = part.unwrap_or(1);
        let _lock = folder::lock(&self.out, plan)?;
        let own = self.budget.filter(|_| previous.is_none()).and_then(|_| folder::results(&self.out));
        let mut queue = Queue::new(planned, shard, self.budget, previous.or(own.as_ref()));
        let total = queue.len();
        let earlier = folder::earlier_attempts(&self.out, plan, &suite.cases, shard, self.resume)?;
        match &earlier {
            Some(earlier) if self.resume => queue.resume(earlier, shard),
            None if self.resume && plan.id.is_none() => (self.watcher)(SuiteEvent::Anew),
            _ => {}
        }
        (self.watcher)(SuiteEvent::Planned(total, total - queue.len()));

        let unavailable =
            suite.cases.iter().enumerate().filter_map(|(at, case)| Some((at, case.missing.clone()?)));
        let journal = Journal::begin_in(context::collect(), &self.out, plan, shard, unavailable.collect())
            .map_err(storage)?;
        let finished = stored::begin(&self.out, &blank(planned, part), earlier.is_some()).map_err(storage)?;
        let shared = Shared {
            planned,
            queue: Mutex::new(queue),
            journal,
            finished: Mutex::new(finished),
            controls: Mutex::default(),
            tallies: Mutex::default(),
            failures: Mutex::default(),
            error: OnceLock::new(),
        };
        self.supervise(&shared);

        let stopped = signals::stopped();
        if let Err(error) =
            shared.error.into_inner().map_or_else(|| shared.journal.end(stopped.is_none()), Err)
        {
            return Err(self.rescue(planned, shard, &lock(&shared.failures), &error));
        }
        let unchecked = recover::check_unfinished(&self.out, &suite.cases);
        let campaign = Campaign::read(&self.out).map_err(storage)?;
        let campaign = campaign.ok_or_else(|| storage("the results were deleted while the suite ran"))?;
        let mut results = campaign.judge(part);
        results.problems.extend(unchecked);
        Ok(Attempted { results, stopped, _lock })
    }

    /// Stores unexpected results in a new attempt after the journal has failed, or else names them in the
    /// error.
    fn rescue(
        &self,
        planned: &Planned,
        shard: usize,
        failures: &[RunRecord],
        error: &std::io::Error,
    ) -> AttemptError {
        let store = || {
            let journal = Journal::begin(&self.out, &planned.plan, shard, BTreeMap::new())?;
            failures.iter().try_for_each(|record| journal.add(record.clone()))
        };
        let mut message = format!("cannot store the results: {error}");
        if !failures.is_empty() && store().is_err() {
            for RunRecord { case, run, .. } in failures {
                message += &format!("\n{}, {}: {}", planned.suite.cases[*case].name, run.name(), run.reason);
            }
        }
        AttemptError::Storage(message)
    }

    /// Starts the workers and waits for them.
    fn supervise(&self, shared: &Shared<'_>) {
        std::thread::scope(|scope| {
            let workers: Vec<_> =
                (0..self.jobs.max(1)).map(|worker| scope.spawn(move || self.work(worker, shared))).collect();
            let mut is_stopping = false;
            while !workers.iter().all(|worker| worker.is_finished()) {
                if !is_stopping && signals::stopped().is_some() {
                    is_stopping = true;
                    output::err("stopping: checking the runs under way; --resume continues the suite");
                }
                signals::reap_orphans();
                std::thread::sleep(POLL_INTERVAL);
            }
        });
    }

    fn work(&self, worker: usize, shared: &Shared<'_>) {
        while signals::stopped().is_none() && shared.error.get().is_none() {
            let Some(job) = lock(&shared.queue).take(worker) else { return };
            let case = &shared.planned.suite.cases[job.case];
            (self.watcher)(SuiteEvent::Began(worker, case, job));
            let control = (case.control.as_slice(), job.seed, job.attempt);
            let known = lock(&shared.controls).get(&control).filter(|_| job.control).cloned();
            let known = known.map(|record| (record, None));
            let Some((mut record, files)) = known.or_else(|| self.run_job(case, job, shared)) else { return };
            record.case = job.case;
            lock(&shared.tallies).entry((job.case, job.control)).or_default().add(&record.run);
            if job.control && record.is_final() {
                lock(&shared.controls).insert(control, record.clone());
            }
            if !record.run.meets(expected(case, job)) {
                lock(&shared.failures).push(record.clone());
            }
            if let Err(error) = store(shared, &record, files) {
                let _ = shared.error.set(error);
            }
            // The watcher gets a stopped run's own exit code, which meets no expectation.
            if record.details.stopped {
                record.run.exit_code = INTERRUPTED;
            }
            if !record.run.anomalies.is_empty() {
                record.run.reason = record.line_with_later_failures();
            }
            (self.watcher)(SuiteEvent::Ended(worker, case, job, &record.run));
        }
    }

    /// Executes a run, with retries. Returns `None` if a signal stopped it before it had a result; its
    /// files then stay for `--resume` and `merge` to check.
    fn run_job(&self, case: &Case, job: Job, shared: &Shared<'_>) -> Option<(RunRecord, Option<RunFiles>)> {
        let (runs, root) = (self.out.join(RUNS), shared.journal.run_root(job.key()));
        let shared_runs = shared.planned.plan.id.is_none().then_some(runs.as_path());
        if let Some(runs) = shared_runs {
            link_latest(runs, &root.join(LATEST));
        }
        let mut words =
            [if job.control { &case.control[..] } else { &case.run }, &early_end(case, job)].concat();
        words.extend(shared.planned.consent_for(job.key()));
        let mut failures = Vec::new();
        let (mut record, dir) = loop {
            let (record, dir) = self.run_once(case, job, &words, &root, shared);
            if !record.is_final() && signals::stopped().is_some() {
                return None;
            }
            if record.is_final() || record.details.stopped || failures.len() >= self.retry_harness {
                break (record, dir);
            }
            failures.push(record.run.reason);
            if let Some(dir) = dir {
                RunFiles::new(dir, false, None).settle();
            }
        };
        let has_warning = record.details.excused_assertion.is_some() || !record.details.damage.is_empty();
        let is_notable = record.details.stopped || record.has_further_failure() || has_warning;
        let run = &mut record.run;
        run.harness_failures = failures;
        let keep = match self.keep {
            Keep::Always => true,
            Keep::OnFailure => is_notable || !run.meets(expected(case, job)),
            Keep::Never => false,
        };
        let files = dir.map(|dir| RunFiles::new(dir, keep, shared_runs));
        let folder =
            files.as_ref().and_then(|files| files.destination.as_ref()?.strip_prefix(&self.out).ok());
        run.folder = folder.map(|folder| folder.display().to_string());
        Some((record, files))
    }

    fn run_once(
        &self,
        case: &Case,
        job: Job,
        words: &[String],
        root: &Path,
        shared: &Shared<'_>,
    ) -> (RunRecord, Option<PathBuf>) {
        let began = Instant::now();
        let child::Ended { results, mut failure, dir } =
            child::run(&self.program, words, job.seed, root, case.longest, &from_suite(case, job, shared));
        let mut record = match &results {
            Some(results) => RunRecord::of(job.key(), results),
            None => RunRecord::new(job.key(), SuiteRun::failed(job.seed, failure.take().unwrap_or_default())),
        };
        if let Some(dir) = &dir {
            record.read_explanation(dir);
        }
        let may_be_known =
            !job.control && case.expected == Expectation::Valid && !record.run.meets(&case.expected);
        if may_be_known
            && let (Some(tables), Some(results), Some(dir)) = (&shared.planned.known, &results, &dir)
        {
            record.details.known = known::acceptance(tables, &case.name, results, dir).map(Box::new);
        }
        if let Some(cause) = failure {
            record.add_later_failure(cause);
        }
        record.run.took = began.elapsed().as_secs_f64();
        // A request that arrives during the check interrupts nothing, so the verdict stands.
        record.details.stopped = record.details.interrupted && dir.as_deref().is_some_and(is_stop_requested);
        // If only the run got a signal, the suite must not pass without it.
        if record.run.exit_code == INTERRUPTED {
            record.run.exit_code = HARNESS_FAILURE;
        }
        (record, dir)
    }
}

/// Returns the flags that keep a run from ending before the anomaly that decides its case.
fn early_end(case: &Case, job: Job) -> Vec<String> {
    match expected(case, job) {
        // A known issue must not hide another violation. No anomaly has an empty name.
        _ if !case.known.is_empty() => vec!["--stop-at=".to_owned()],
        results::suite::Expectation::Invalid(names) => {
            names.iter().map(|name| format!("--stop-at={name}")).collect()
        }
        _ => Vec::new(),
    }
}

fn from_suite(case: &Case, job: Job, shared: &Shared<'_>) -> FromSuite {
    let plan = &shared.planned.plan;
    let [title, name] = [&plan.title, &case.name].map(|name| shorten(name, MAX_NAME_CHARS));
    let mut case = SuiteCase::new(title, name, expected(case, job).clone());
    (case.campaign, case.control) = (plan.id.clone(), job.control);
    FromSuite {
        case,
        earlier: lock(&shared.tallies).get(&(job.case, job.control)).cloned().unwrap_or_default(),
    }
}

/// Stores a result. The run's files are touched only afterwards, since until then they are its only record.
fn store(shared: &Shared<'_>, record: &RunRecord, files: Option<RunFiles>) -> std::io::Result<()> {
    shared.journal.add(record.clone())?;
    if let Some(files) = files {
        files.settle();
    }
    let (case, control) = (&shared.planned.plan.cases[record.case], record.control);
    let command = if control { &case.control } else { &case.command }.clone();
    let mut finished = lock(&shared.finished);
    finished.add(&Finished { case: case.name.clone(), command, control, run: record.run.clone() });
    finished.settle()
}

/// Returns the contents of `suite.json`: the shard's cases without results.
fn blank(planned: &Planned, shard: Option<usize>) -> SuiteResults {
    let missing: HashMap<_, _> =
        planned.suite.cases.iter().filter_map(|case| Some((&case.name, case.missing.clone()?))).collect();
    let mut blank = Campaign::new(planned.plan.clone()).judge(shard).suite;
    blank.missing_shards.clear();
    for case in &mut blank.cases {
        case.skipped = missing.get(&case.name).cloned().map(Skipped::Missing);
    }
    blank
}

fn expected(case: &Case, job: Job) -> &Expectation {
    if job.control { &Expectation::Valid } else { &case.expected }
}

/// Ignores poisoning, because a panic in one worker does not affect the other results.
fn lock<T>(shared: &Mutex<T>) -> MutexGuard<'_, T> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}
