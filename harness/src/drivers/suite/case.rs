//! A case of a suite, and the validation shared by the tables that define cases.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use results::internal::{FailureKind, is_built_in_anomaly};
use results::suite::{Expectation, KnownIssue};
use thiserror::Error;
use workloads::internal::{Field, FileError, Location, Parsed};

use super::limits::{MAX_RUNS, within};
use super::paths::Beside;
use super::{home, shrunk};
use crate::engine::flags::{RunArgs, rerun};
use crate::engine::load::rate::Rate;
use crate::engine::lookup::PlanError;
use crate::engine::plan::Plan;
use crate::engine::secrets::message_without_secrets;
use crate::engine::workload_file::Custom;

const DEFAULT_RUNS: usize = 1;
/// The typical duration of a run excluding its load phase, in seconds.
const OVERHEAD_SECONDS: f64 = 2.0;
/// The time allowed for the parts of a run that have no limit flag.
const MAX_OVERHEAD: Duration = Duration::from_secs(10 * 60);

/// A command that is run with several seeds, and its expected result.
#[derive(Clone, Debug)]
pub struct Case {
    /// The name, unique within the suite.
    pub name: String,
    /// A reference to a real incident or publication that the case reproduces.
    pub precedent: String,
    /// The arguments of `stormglass run`, without `--seed`.
    pub run: Vec<String>,
    /// The expected result of each run.
    pub expected: Expectation,
    /// The seeds to run with.
    pub seeds: Vec<u64>,
    /// The number of runs per seed.
    pub repeat: usize,
    /// The minimum number of runs that must have the expected result.
    pub least: usize,
    /// The arguments of the control, which lacks the cause of the violation and must be valid.
    pub control: Vec<String>,
    /// The number of control runs. They use the same seeds.
    pub controls: usize,
    /// The known issues that this case tolerates.
    pub known: Vec<KnownIssue>,
    /// The reason why the case cannot run on this machine, if any.
    pub missing: Option<String>,
    /// The estimated duration of one run, in seconds.
    pub seconds: f64,
    /// The timeout after which a run is killed.
    pub longest: Duration,
}

impl Case {
    /// Returns the number of runs, excluding controls.
    pub fn runs(&self) -> usize {
        self.seeds.len() * self.repeat
    }

    /// Replaces the seeds with `1..=runs` and scales `least` proportionally.
    pub fn with_runs(&mut self, runs: usize) {
        self.least = (self.least * runs).div_ceil(self.seeds.len().max(1));
        self.seeds = (1..=runs as u64).collect();
    }

    /// Runs each seed `times` times and scales `least` proportionally.
    pub fn repeated(&mut self, times: usize) {
        self.least = (self.least * times).div_ceil(self.repeat);
        self.repeat = times;
    }
}

/// An error in a suite file.
#[derive(Debug, Error)]
#[error("{}{}: {reason}", .file.display(), if *.line == 0 { String::new() } else { format!(":{}", .line) })]
pub struct SuiteError {
    /// The path of the suite file.
    pub file: PathBuf,
    /// The 1-based line number, or 0 if the error concerns the whole file.
    pub line: usize,
    /// The error message.
    pub reason: String,
}

impl SuiteError {
    pub(super) fn in_field(FileError { place, reason }: FileError) -> Self {
        let reason = if place.field.is_empty() { reason } else { format!("{}: {reason}", place.field) };
        SuiteError { file: place.file.to_path_buf(), line: place.line.max(1), reason }
    }
}

pub(super) struct Source<'a> {
    pub(super) file: &'a Path,
    pub(super) text: &'a str,
    /// Whether the file has `[fault.NAME]` tables.
    pub(super) defines_faults: bool,
    pub(super) fails_on_log_errors: bool,
}

impl Source<'_> {
    /// Resolves the paths among the arguments of a run.
    pub(super) fn with_paths(&self, words: Vec<String>) -> Vec<String> {
        let words = Beside::suite(self.file).words(words);
        match self.text.starts_with(shrunk::HEADER) {
            true => home::with_paths(&self.file.with_file_name(shrunk::RUN), words),
            false => words,
        }
    }

    /// Gives the suite's settings to a run, and its faults if it may use them. As flags, they are part of "run again".
    pub(super) fn with_settings(&self, mut words: Vec<String>) -> Vec<String> {
        let flag = "--fail-on-log-errors".to_owned();
        if self.fails_on_log_errors && !words.contains(&flag) {
            words.push(flag);
        }
        let may_use = |word: &String| word.contains("command:") || word.starts_with("--schedule");
        if self.defines_faults && words.iter().any(may_use) {
            words.push(format!("--fault-file={}", self.file.display()));
        }
        words
    }
}

/// Returns an error in the line of `field`, whose name it omits because the reason says what is wrong.
pub(super) fn error_at(field: &Field, reason: impl ToString) -> FileError {
    FileError { place: Location { field: String::new(), ..field.at.clone() }, reason: reason.to_string() }
}

/// Returns the field with this name or its former one.
pub(super) fn renamed<'f>(table: &'f Field, name: &str, former: &str) -> Parsed<Option<&'f Field>> {
    match (table.get(name), table.get(former)) {
        (Some(_), Some(field)) => {
            Err(field.at.error(format!("this is the former name of `{name}`; remove it")))
        }
        (current, former) => Ok(current.or(former)),
    }
}

pub(super) fn count(field: &Field) -> Parsed<usize> {
    field.integer().map_err(|_| field.expected("a whole number from 0"))
}

/// Reads `runs`, `seeds` and `at_least`, and returns the seeds and how many runs must have the expected result.
/// An error in their combination is reported at `subject`.
pub(super) fn read_seeds(table: &Field, subject: &Field) -> Parsed<(Vec<u64>, usize)> {
    let runs = table.optional("runs", count)?;
    let seeds = table.optional("seeds", |_| table.list_of("seeds", |seed| seed.within(0..=u64::MAX)))?;
    let least = renamed(table, "at_least", "least")?.map(count).transpose()?;
    seeds_and_minimum(runs, seeds.as_deref(), least).map_err(|reason| error_at(subject, reason))
}

/// Parses an expectation for the runs with these arguments. Only checker programs have anomalies that are
/// not built in.
pub(super) fn expectation<'a>(
    text: &str,
    runs: impl IntoIterator<Item = &'a Vec<String>>,
) -> Result<Expectation, String> {
    text.parse().or_else(|error| {
        let is_built_in = |name: &String| {
            let kind = FailureKind::of_name(name);
            is_built_in_anomaly(name)
                || matches!(
                    kind,
                    FailureKind::BrokenInvariant | FailureKind::Assertion | FailureKind::LogError
                )
        };
        if let Ok(Expectation::Invalid(names)) = Expectation::with_any_anomaly(text)
            && names.iter().all(is_built_in)
        {
            return Ok(Expectation::Invalid(names));
        }
        let mut workloads = runs.into_iter().filter_map(|words| Custom::of_words(words));
        let has_program = workloads.any(|custom| !custom.workload.checker_programs().is_empty());
        if has_program { Expectation::with_any_anomaly(text) } else { Err(error) }
    })
}

fn seeds_and_minimum(
    runs: Option<usize>,
    seeds: Option<&[u64]>,
    least: Option<usize>,
) -> Result<(Vec<u64>, usize), String> {
    within(runs.unwrap_or(DEFAULT_RUNS), MAX_RUNS, "runs")?;
    let seeds = match (seeds, runs) {
        (Some(_), Some(_)) => {
            return Err("`runs` and `seeds` cannot be combined; remove one of them".to_owned());
        }
        (Some(seeds), None) => seeds.to_vec(),
        (None, runs) => (1..=runs.unwrap_or(DEFAULT_RUNS) as u64).collect(),
    };
    if seeds.iter().collect::<BTreeSet<_>>().len() < seeds.len() {
        return Err("duplicate seed; use --repeat to run a seed several times".to_owned());
    }
    let (runs, least) = (seeds.len(), least.unwrap_or(seeds.len()));
    if runs == 0 || least > runs {
        return Err(format!("cannot require {least} of {runs} runs; increase `runs` or reduce `at_least`"));
    }
    Ok((seeds, least))
}

/// The availability and duration of a validated command.
#[derive(Default)]
pub(super) struct Estimate {
    /// The reason why it cannot run on this machine, if any.
    pub(super) missing: Option<String>,
    /// The estimated duration, in seconds.
    pub(super) seconds: f64,
    /// The timeout after which the run is killed.
    pub(super) longest: Duration,
}

/// Returns the typical duration of a run.
pub(super) fn expected_seconds(args: &RunArgs) -> f64 {
    args.time_limit.as_secs_f64() + OVERHEAD_SECONDS
}

/// Validates the arguments of a run by planning it. A missing program or fault is not an error.
pub(super) fn validate_run(words: &[String]) -> Result<Estimate, PlanError> {
    let args = rerun::parse(words.iter().map(String::as_str)).map_err(|error| {
        let text = message_without_secrets(&error.to_string(), words);
        let first = text.lines().next().unwrap_or_default();
        PlanError::Bad(first.trim_start_matches("error: ").to_owned())
    })?;
    let RunArgs { seed, json, quiet, verbose, out, .. } = &args;
    if seed.is_some() || *json || *quiet || *verbose || out != Path::new("runs") {
        let message = "--seed, --out, --json, --quiet and --verbose are set by the suite; remove them";
        return Err(PlanError::Bad(message.to_owned()));
    }
    if args.containers.dry_run {
        return Err(PlanError::Bad("a run with --dry-run has no result; remove it".to_owned()));
    }
    // Every phase has a time limit, so this timeout only catches a hung run.
    let longest = args.time_limit * 2 + args.recovery_limit * 3 + args.check_limit + MAX_OVERHEAD;
    let seconds = expected_seconds(&args);
    match Plan::without_contact(&args, "stormglass", 1) {
        Ok(plan) => {
            // A low rate extends the recovery, and the first and the last round of final reads.
            let extension = Rate::new(plan.rate, plan.concurrency, plan.serving_nodes()).max_extension;
            let longest = longest.saturating_add(extension.saturating_mul(3));
            let longest = longest.saturating_add(plan.longest_final_wait());
            let longest = longest.saturating_add(plan.time_for_slow_recoveries() + plan.slow_limit);
            Ok(Estimate { missing: plan.refusal, seconds, longest })
        }
        Err(PlanError::Missing(reason)) => Ok(Estimate { missing: Some(reason), seconds, longest }),
        Err(error) => Err(error),
    }
}
