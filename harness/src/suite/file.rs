//! Parses suite files. Every case is validated as `stormglass run` would validate it, before anything
//! runs.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use clap::Parser;
use glob::Pattern;
use results::suite::{Expectation, KnownIssue};
use serde::Deserialize;
use targets::Bug;
use targets::user_file::{self, CONFIG_MIB};
use thiserror::Error;
use toml::Spanned;

use super::limits::{MAX_CASES, MAX_PATTERNS, MAX_RUNS, Size, within};
use super::matrix::MatrixTable;
use crate::cli::CommandLine;
use crate::cli::args::{Command, RunArgs};
use crate::plan::{Plan, PlanError};

const DEFAULT_RUNS: usize = 1;
/// The typical duration of a run excluding its load phase, in seconds.
const OVERHEAD_SECONDS: f64 = 2.0;
/// The time allowed for the parts of a run that have no limit flag.
const MAX_OVERHEAD: Duration = Duration::from_secs(10 * 60);

/// An error in a suite file.
#[derive(Debug, Error)]
#[error("{}:{line}: {reason}", .file.display())]
pub struct SuiteError {
    /// The path of the suite file.
    pub file: PathBuf,
    /// The 1-based line number, or 0 if the error concerns the whole file.
    pub line: usize,
    /// The error message.
    pub reason: String,
}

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

/// A parsed and validated suite file.
#[derive(Clone, Debug)]
pub struct Suite {
    /// The heading of the summary.
    pub title: String,
    /// The cases, with matrices and bug patterns expanded.
    pub cases: Vec<Case>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct SuiteFile {
    title: String,
    #[serde(default, rename = "case")]
    cases: Vec<CaseTable>,
    #[serde(default)]
    bugs: Vec<BugsTable>,
    #[serde(default)]
    matrix: Vec<MatrixTable>,
    #[serde(default)]
    known: Vec<KnownTable>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct CaseTable {
    name: Spanned<String>,
    #[serde(default)]
    precedent: String,
    run: Spanned<String>,
    expect: Spanned<String>,
    runs: Option<usize>,
    seeds: Option<Vec<u64>>,
    least: Option<usize>,
    control: Option<Spanned<String>>,
    controls: Option<usize>,
}

/// Returns the seeds of a case and the minimum number of runs that must have the expected result.
pub(super) fn seeds_and_minimum(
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
        return Err(format!(
            "cannot require {least} of {runs} runs; `runs` must be at least 1 and at least `least`"
        ));
    }
    Ok((seeds, least))
}

/// A `[[bugs]]` table. The bug catalogue supplies the commands.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct BugsTable {
    names: Vec<Spanned<String>>,
    runs: Option<usize>,
    least: Option<usize>,
    controls: Option<usize>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct KnownTable {
    case: Spanned<String>,
    anomaly: Spanned<String>,
    link: String,
    until: Spanned<String>,
    #[serde(default)]
    always: bool,
}

pub(super) struct Source<'a> {
    file: &'a Path,
    text: &'a str,
}

impl Source<'_> {
    pub(super) fn error(&self, at: usize, reason: impl ToString) -> SuiteError {
        let before = self.text.get(..at).unwrap_or(self.text);
        let line = before.matches('\n').count() + 1;
        SuiteError { file: self.file.to_owned(), line, reason: reason.to_string() }
    }
}

impl Suite {
    /// Reads a suite file. `now` determines which known issues have expired.
    ///
    /// # Errors
    /// Returns the first error, with its line number.
    pub fn read(file: &Path, now: SystemTime) -> Result<Self, SuiteError> {
        let text = user_file::read_text(file, CONFIG_MIB).map_err(|error| SuiteError {
            file: file.to_owned(),
            line: 0,
            reason: format!("cannot be read: {error}"),
        })?;
        Self::parse(file, &text, now)
    }

    fn parse(file: &Path, text: &str, now: SystemTime) -> Result<Self, SuiteError> {
        let source = Source { file, text };
        let table: SuiteFile = toml::from_str(text)
            .map_err(|error| source.error(error.span().map_or(0, |span| span.start), error.message()))?;
        within(table.known.len(), MAX_PATTERNS, "known issues").map_err(|reason| source.error(0, reason))?;
        within(table.cases.len(), MAX_CASES, "cases").map_err(|reason| source.error(0, reason))?;
        let (mut cases, mut size) = (Vec::new(), Size::default());
        for bugs in &table.bugs {
            cases.extend(bug_cases(&source, bugs, &mut size)?);
        }
        for matrix in &table.matrix {
            cases.extend(matrix.cases(&source, &mut size)?);
        }
        for case in &table.cases {
            let at = case.name.span().start;
            let case = parse_case(&source, case)?;
            size.add(1, case.runs(), case.controls).map_err(|reason| source.error(at, reason))?;
            cases.push(case);
        }
        let mut names = BTreeSet::new();
        if let Some(twice) = cases.iter().find(|case| !names.insert(case.name.as_str())) {
            let at = table.cases.iter().rfind(|case| case.name.get_ref() == &twice.name);
            let at = at.map_or(0, |case| case.name.span().start);
            return Err(
                source.error(at, format!("duplicate case name `{}`; rename one of the cases", twice.name))
            );
        }
        if cases.is_empty() {
            return Err(
                source.error(0, "the suite has no cases; add a [[case]], [[matrix]] or [[bugs]] table")
            );
        }
        for known in &table.known {
            add_known_issue(&source, known, &mut cases, &mut size, now)?;
        }
        Ok(Suite { title: table.title, cases })
    }
}

/// Attaches a known issue to the cases that match its pattern.
fn add_known_issue(
    source: &Source<'_>,
    table: &KnownTable,
    cases: &mut [Case],
    size: &mut Size,
    now: SystemTime,
) -> Result<(), SuiteError> {
    let (case, anomaly, until) = (&table.case, &table.anomaly, &table.until);
    let error = |at: &Spanned<String>, reason: String| source.error(at.span().start, reason);
    let pattern = Pattern::new(case.get_ref()).map_err(|reason| error(case, reason.to_string()))?;
    if let Err(reason) = format!("invalid:{}", anomaly.get_ref()).parse::<Expectation>() {
        return Err(error(anomaly, reason));
    }
    let issue = KnownIssue {
        anomaly: anomaly.get_ref().clone(),
        link: table.link.clone(),
        until: until.get_ref().clone(),
        always: table.always,
        expired: false,
    };
    let issue = issue.at(now).map_err(|reason| error(until, reason))?;
    let mut found = false;
    for known in cases.iter_mut().filter(|known| pattern.matches(&known.name)) {
        if known.expected != Expectation::Valid {
            let reason = format!(
                "`{}` is expected to be {}; known issues apply only to cases that expect `valid`",
                known.name, known.expected
            );
            return Err(error(case, reason));
        }
        size.add_text(size_of::<KnownIssue>() + issue.anomaly.len() + issue.link.len())
            .map_err(|reason| error(case, reason))?;
        found = true;
        known.known.push(issue.clone());
    }
    if found { Ok(()) } else { Err(error(case, format!("no case matches `{}`", case.get_ref()))) }
}

fn parse_case(source: &Source<'_>, table: &CaseTable) -> Result<Case, SuiteError> {
    let expect = &table.expect;
    let expected = expect.get_ref().parse();
    let expected: Expectation = expected.map_err(|error: String| source.error(expect.span().start, error))?;
    let (run, Estimate { missing, seconds, longest }) = words(source, &table.run)?;
    let control = table.control.as_ref().map(|control| words(source, control)).transpose()?;
    let (control, lacks) = control.map(|(words, estimate)| (words, estimate.missing)).unwrap_or_default();
    let (seeds, least) = seeds_and_minimum(table.runs, table.seeds.as_deref(), table.least)
        .map_err(|reason| source.error(table.name.span().start, reason))?;
    Ok(Case {
        name: table.name.get_ref().clone(),
        precedent: table.precedent.clone(),
        expected,
        controls: if control.is_empty() { 0 } else { table.controls.unwrap_or(seeds.len()) },
        seeds,
        repeat: 1,
        least,
        run,
        control,
        known: Vec::new(),
        missing: missing.or(lacks),
        seconds,
        longest,
    })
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

/// Splits a command into arguments and validates it.
fn words(source: &Source<'_>, text: &Spanned<String>) -> Result<(Vec<String>, Estimate), SuiteError> {
    let at = text.span().start;
    let words = shlex::split(text.get_ref()).ok_or_else(|| source.error(at, "unclosed quote"))?;
    let estimate = check(&words).map_err(|error| source.error(at, error))?;
    Ok((words, estimate))
}

/// Validates the arguments of a run by planning it. A missing program is not an error.
pub(super) fn check(words: &[String]) -> Result<Estimate, PlanError> {
    let typed = ["stormglass", "run"].into_iter().chain(words.iter().map(String::as_str));
    let (args, options) = match CommandLine::try_parse_from(typed) {
        Ok(CommandLine { command: Command::Run(args), run, .. }) => (args, run),
        Ok(_) => return Err(PlanError::Bad("not a `run` command".to_owned())),
        Err(error) => {
            let text = error.to_string();
            let first = text.lines().next().unwrap_or_default();
            return Err(PlanError::Bad(first.trim_start_matches("error: ").to_owned()));
        }
    };
    let RunArgs { seed, json, quiet, verbose, out, .. } = &*args;
    if seed.is_some() || *json || *quiet || *verbose || out != Path::new("runs") {
        let message = "--seed, --out, --json, --quiet and --verbose are set by the suite; remove them";
        return Err(PlanError::Bad(message.to_owned()));
    }
    // Every phase has a time limit, so this timeout only catches a hung run.
    let longest = args.time_limit * 2 + args.recovery_limit + args.check_limit + MAX_OVERHEAD;
    let seconds = args.time_limit.as_secs_f64() + OVERHEAD_SECONDS;
    match Plan::new(&args, "stormglass", 1).and_then(|plan| plan.with_options(&args, &options)) {
        Ok(_) => Ok(Estimate { missing: None, seconds, longest }),
        Err(PlanError::Missing(reason)) => Ok(Estimate { missing: Some(reason), seconds, longest }),
        Err(error) => Err(error),
    }
}

fn bug_cases(source: &Source<'_>, table: &BugsTable, size: &mut Size) -> Result<Vec<Case>, SuiteError> {
    let catalogue: Vec<(String, Bug)> = targets::all()
        .iter()
        .flat_map(|target| target.bugs().into_iter().map(|bug| (target.name().to_owned(), bug)))
        .collect();
    let mut cases = Vec::new();
    for name in &table.names {
        let at = name.span().start;
        let pattern = Pattern::new(name.get_ref()).map_err(|error| source.error(at, error))?;
        let found = catalogue.iter().filter(|(_, bug)| pattern.matches(bug.name));
        let before = cases.len();
        for (target, bug) in found {
            let control: Vec<String> = std::iter::once(target.as_str())
                .chain(bug.run.split_whitespace())
                .map(str::to_owned)
                .collect();
            let run = [&control[..], &["--bug".to_owned(), bug.name.to_owned()]].concat();
            let Estimate { missing, seconds, longest } =
                check(&run).map_err(|reason| source.error(at, reason))?;
            let (seeds, least) = seeds_and_minimum(table.runs, None, table.least)
                .map_err(|reason| source.error(at, reason))?;
            let controls = table.controls.unwrap_or(seeds.len());
            size.add(1, seeds.len(), controls).map_err(|reason| source.error(at, reason))?;
            cases.push(Case {
                name: bug.name.to_owned(),
                precedent: bug.precedent.to_owned(),
                run,
                expected: Expectation::Invalid(bug.anomalies().map(str::to_owned).collect()),
                controls,
                seeds,
                repeat: 1,
                least,
                control,
                known: Vec::new(),
                missing,
                seconds,
                longest,
            });
        }
        if cases.len() == before {
            return Err(
                source.error(at, format!("no bug matches `{}`; see `stormglass list bugs`", name.get_ref()))
            );
        }
    }
    Ok(cases)
}

#[cfg(test)]
mod tests;
