//! Executes a suite. Each run is a child process, because the sandbox requires that and because it
//! isolates failures.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::fs::File;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, UNIX_EPOCH};

use nix::sys::prctl::set_pdeathsig;
use nix::sys::signal::Signal;
use results::run_results::{FORMAT, RunResults};
use results::suite::{CaseResult, Expectation, Shard, Skipped, SuiteResults, SuiteRun};
use serde_json::Value as Json;

use super::order::{Job, by_case, by_priority};
use super::stored::{self, Finished, FinishedRuns, StoredError};
use super::{Case, Suite};
pub use crate::cli::args::Keep;
use crate::plan::{shell_words, without_secrets};
use crate::run::shared::journal::{JOURNAL, has_leftovers};

#[doc(hidden)]
pub use crate::compat::commands::suite::*;

/// How often a child process is polled for its exit.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A progress event of a running suite.
pub enum SuiteEvent<'a> {
    /// The total number of runs, and the number completed before resuming.
    Planned(usize, usize),
    /// There is nothing to resume: the previous execution finished, or a different build ran it.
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

/// The results of control runs, by arguments, seed and repetition.
type ControlCache = Mutex<HashMap<(Vec<String>, u64, usize), SuiteRun>>;

/// The state shared by the workers.
struct Shared<'s> {
    suite: &'s Suite,
    began: Instant,
    jobs: Mutex<VecDeque<Job>>,
    finished: Mutex<FinishedRuns>,
    results: Mutex<SuiteResults>,
    known: ControlCache,
    /// The longest run of each case in the previous execution, in seconds.
    previous_durations: HashMap<String, f64>,
}

impl Runner<'_> {
    /// Executes the suite and stores its results.
    ///
    /// # Errors
    /// Fails if the results cannot be written.
    pub fn run(&self, suite: &Suite) -> Result<SuiteResults, StoredError> {
        let blank = self.blank(suite);
        let mut results = blank.clone();
        let mut jobs = match self.budget {
            Some(_) => by_priority(suite, &previously_failed(&self.out)),
            None => by_case(suite),
        };
        let planned = jobs.len();
        let before = if self.resume { stored::resumable_runs(&self.out, &blank) } else { None };
        let resumes = before.is_some();
        if self.resume && !resumes {
            (self.watcher)(SuiteEvent::Anew);
        }
        restore_finished(&mut results, &mut jobs, before.unwrap_or_default());
        (self.watcher)(SuiteEvent::Planned(planned, planned - jobs.len()));
        let previous_durations = previous_durations(&self.out);
        let finished = stored::begin(&self.out, &blank, resumes)?;
        let shared = Shared {
            suite,
            began: Instant::now(),
            jobs: Mutex::new(jobs),
            finished: Mutex::new(finished),
            results: Mutex::new(results),
            known: ControlCache::default(),
            previous_durations,
        };
        std::thread::scope(|scope| {
            for worker in 0..self.jobs.max(1) {
                let shared = &shared;
                scope.spawn(move || self.work(worker, shared));
            }
        });
        let settled = lock(&shared.finished).settle();
        let mut results = shared.results.into_inner().unwrap_or_else(PoisonError::into_inner);
        for case in &mut results.cases {
            case.runs.sort_by_key(|run| (run.seed, run.attempt));
            case.controls.sort_by_key(|run| (run.seed, run.attempt));
            let whole = case.runs.len() >= case.planned && case.controls.len() >= case.planned_controls;
            if case.skipped.is_none() && !whole {
                case.skipped = Some(Skipped::Budget);
            }
        }
        // Return before writing results.json, so that the suite counts as unfinished and can be resumed.
        settled.map_err(|error| StoredError::of(&self.out, error))?;
        stored::write(&self.out, &results)?;
        Ok(results)
    }

    fn work(&self, worker: usize, shared: &Shared<'_>) {
        while let Some(job) = self.next(shared) {
            let case = &shared.suite.cases[job.case];
            (self.watcher)(SuiteEvent::Began(worker, case, job));
            let run = self.run_job(case, job, &shared.known);
            (self.watcher)(SuiteEvent::Ended(worker, case, job, &run));
            let command = command(if job.control { &case.control } else { &case.run });
            let line = Finished { case: case.name.clone(), command, control: job.control, run };
            if !lock(&shared.finished).add(&line) {
                // Further results could not be stored, so start no more runs.
                lock(&shared.jobs).clear();
            }
            let mut results = lock(&shared.results);
            let result = &mut results.cases[job.case];
            if job.control { result.controls.push(line.run) } else { result.runs.push(line.run) }
        }
    }

    /// Takes the next run that fits in the remaining budget.
    fn next(&self, shared: &Shared<'_>) -> Option<Job> {
        let mut jobs = lock(&shared.jobs);
        let left = self.budget.map(|budget| budget.saturating_sub(shared.began.elapsed()).as_secs_f64());
        let seconds =
            |case: &Case| case.seconds.max(shared.previous_durations.get(&case.name).copied().unwrap_or(0.0));
        let fits = |job: &Job| left.is_none_or(|left| seconds(&shared.suite.cases[job.case]) <= left);
        let at = jobs.iter().position(fits)?;
        jobs.remove(at)
    }

    fn run_job(&self, case: &Case, job: Job, known: &ControlCache) -> SuiteRun {
        let (words, expected) =
            if job.control { (&case.control, &Expectation::Valid) } else { (&case.run, &case.expected) };
        // Several bugs may share a control.
        let same = (words.clone(), job.seed, job.attempt);
        if let Some(run) = lock(known).get(&same).filter(|_| job.control) {
            return run.clone();
        }
        let mut failures = Vec::new();
        let (mut run, dir) = loop {
            let began = Instant::now();
            let (mut run, dir) = match self.start(words, job.seed, case.longest) {
                Ok((run, dir)) => (run, dir),
                Err(reason) => (SuiteRun::failed(job.seed, reason), None),
            };
            run.took = began.elapsed().as_secs_f64();
            if is_final(&run) || failures.len() >= self.retry_harness {
                break (run, dir);
            }
            failures.push(run.reason);
            dir.filter(|dir| !has_leftovers(dir)).map(std::fs::remove_dir_all);
        };
        (run.attempt, run.harness_failures) = (job.attempt, failures);
        let keeps = match self.keep {
            Keep::Always => true,
            Keep::OnFailure => !run.meets(expected),
            Keep::Never => false,
        };
        match dir {
            // `clean` may need the list of keys.
            Some(dir) if keeps || has_leftovers(&dir) => run.folder = Some(relative_run_dir(&dir)),
            // Leftover files are harmless.
            Some(dir) => drop(std::fs::remove_dir_all(dir)),
            None => {}
        }
        if job.control && run.exit_code <= 3 {
            lock(known).insert(same, run.clone());
        }
        run
    }

    /// Executes one run and returns its result and directory.
    fn start(
        &self,
        words: &[String],
        seed: u64,
        longest: Duration,
    ) -> Result<(SuiteRun, Option<PathBuf>), String> {
        let mut stdout = tempfile::tempfile().map_err(|error| error.to_string())?;
        let mut stderr = tempfile::tempfile().map_err(|error| error.to_string())?;
        let copy = |file: &File| file.try_clone().map(Stdio::from).map_err(|error| error.to_string());
        // The binary on disk may have been replaced since the suite started.
        let mut command = Command::new("/proc/self/exe");
        command.arg0(&self.program);
        command.arg("run").args(words).args(["--seed", &seed.to_string(), "--json", "--quiet", "--out"]);
        command.arg(self.out.join(RUNS));
        command.stdin(Stdio::null()).stdout(copy(&stdout)?).stderr(copy(&stderr)?);
        // If the suite is killed, its runs get SIGTERM and clean up.
        //
        // SAFETY: the closure makes one system call between fork and exec, and does not allocate.
        unsafe {
            command.pre_exec(|| set_pdeathsig(Signal::SIGTERM).map_err(std::io::Error::from));
        }
        let mut child = command.spawn().map_err(|error| error.to_string())?;
        let began = Instant::now();
        let status = loop {
            match child.try_wait().map_err(|error| error.to_string())? {
                Some(status) => break status,
                None if began.elapsed() >= longest => {
                    // Killing the child also destroys its sandbox.
                    let _ = child.kill();
                    let _ = child.wait();
                    return Err(format!("the run did not end within {} s", longest.as_secs()));
                }
                None => std::thread::sleep(POLL_INTERVAL),
            }
        };
        let read = |file: &mut File| {
            use std::io::{Read, Seek};
            let mut text = Vec::new();
            file.rewind().and_then(|()| file.read_to_end(&mut text)).map_err(|error| error.to_string())?;
            Ok::<_, String>(text)
        };
        let stdout: Json = serde_json::from_slice(&read(&mut stdout)?).unwrap_or_default();
        let dir = stdout["run"].as_str().map(PathBuf::from);
        // On existing servers, a run with the expected result can still endanger or leave data.
        if dir.as_ref().is_some_and(|dir| dir.join(JOURNAL).exists()) {
            for warning in stdout["warnings"].as_array().into_iter().flatten().filter_map(Json::as_str) {
                crate::output::err(format_args!("warning: {}", results::text::visible(warning)));
            }
        }
        match serde_json::from_value::<RunResults>(stdout).ok() {
            Some(results) => Ok((SuiteRun::from(&results), dir)),
            None => {
                let stderr = String::from_utf8_lossy(&read(&mut stderr)?).into_owned();
                let last = stderr.lines().rfind(|line| !line.trim().is_empty()).unwrap_or("no error output");
                Err(format!("{status}: {last}"))
            }
        }
    }
}

/// The subdirectory of a suite that holds its runs.
const RUNS: &str = "runs";

/// Returns the path of a run relative to the suite's directory.
fn relative_run_dir(dir: &Path) -> String {
    let parts: Vec<_> =
        dir.components().rev().take(2).map(|part| part.as_os_str().to_string_lossy()).collect();
    let named = parts.iter().rev().map(AsRef::as_ref);
    std::iter::once(RUNS).chain(named).collect::<Vec<&str>>().join("/")
}

/// Ignores poisoning, because a panic in one worker does not affect the other results.
fn lock<T>(shared: &Mutex<T>) -> MutexGuard<'_, T> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns whether a result is final. A violation is final even if the harness failed afterwards.
fn is_final(run: &SuiteRun) -> bool {
    run.exit_code <= 3 || !run.anomalies.is_empty()
}

/// Moves previously finished runs from `jobs` to `results`. Runs that ended in a harness failure are
/// repeated.
fn restore_finished(results: &mut SuiteResults, jobs: &mut VecDeque<Job>, finished: Vec<Finished>) {
    for Finished { case, command, control, run } in finished {
        let Some(number) = results.cases.iter().position(|known| known.name == case) else { continue };
        let known = &mut results.cases[number];
        let (same, runs) = match control {
            true => (known.control == command, &mut known.controls),
            false => (known.command == command, &mut known.runs),
        };
        let job = Job { case: number, control, seed: run.seed, attempt: run.attempt };
        if let Some(at) = jobs.iter().position(|planned| *planned == job).filter(|_| same && is_final(&run)) {
            jobs.remove(at);
            runs.push(run);
        }
    }
}

/// Returns the cases that had unexpected results in the previous execution.
fn previously_failed(out: &Path) -> BTreeSet<String> {
    let before = stored::read(out).unwrap_or_default();
    let previously_failed =
        before.cases.into_iter().filter(|case| !case.runs.is_empty() && case.exit_code() != 0);
    previously_failed.map(|case| case.name).collect()
}

/// Returns the longest run of each case in the previous execution, in seconds.
fn previous_durations(out: &Path) -> HashMap<String, f64> {
    let mut previous_durations = HashMap::new();
    for finished in stored::finished(out).into_iter().filter(|finished| !finished.control) {
        let longest: &mut f64 = previous_durations.entry(finished.case).or_default();
        *longest = longest.max(finished.run.took);
    }
    previous_durations
}

/// Identifies a build by the size and modification time of its binary.
fn build_id(program: &Path) -> String {
    let metadata = std::fs::metadata(program).ok();
    let changed =
        metadata.as_ref().and_then(|metadata| metadata.modified().ok()?.duration_since(UNIX_EPOCH).ok());
    metadata.map_or(String::new(), |metadata| {
        format!("{}-{}", metadata.len(), changed.unwrap_or_default().as_millis())
    })
}

impl Runner<'_> {
    fn blank(&self, suite: &Suite) -> SuiteResults {
        let case = |case: &Case| CaseResult {
            name: case.name.clone(),
            precedent: case.precedent.clone(),
            command: command(&case.run),
            expected: case.expected.clone(),
            planned: case.runs(),
            planned_controls: case.controls,
            least: case.least,
            runs: Vec::new(),
            control: command(&case.control),
            controls: Vec::new(),
            known: case.known.clone(),
            skipped: case.missing.clone().map(Skipped::Missing),
        };
        SuiteResults {
            format: FORMAT,
            title: suite.title.clone(),
            shard: self.shard,
            shards: None,
            program: build_id(Path::new("/proc/self/exe")),
            missing_shards: Vec::new(),
            cases: suite.cases.iter().map(case).collect(),
        }
    }
}

fn command(words: &[String]) -> String {
    match words {
        [] => String::new(),
        words => format!("stormglass run {}", shell_words(&without_secrets(words))),
    }
}
