//! Parses suite files. Every case is validated as `stormglass run` would validate it, before anything
//! runs.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::SystemTime;

use glob::Pattern;
use results::suite::{Expectation, KnownIssue};
use serde::Deserialize;
use targets::Bug;
use targets::file::FileError;
use targets::user_file::{self, CONFIG_MIB};
use toml::Spanned;
use workloads::internal::syntax_reason;

pub use super::case::{Case, SuiteError};
use super::case::{Estimate, Source, expectation, seeds_and_minimum, validate_run};
use super::limits::{MAX_CASES, MAX_PATTERNS, Size, within};
use super::matrix::MatrixTable;
use super::numbers;
use crate::drivers::suite::rate::Rate;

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
    #[serde(default)]
    fail_on_log_errors: bool,
    #[serde(default, rename = "case")]
    cases: Vec<CaseTable>,
    #[serde(default)]
    bugs: Vec<BugsTable>,
    #[serde(default)]
    matrix: Vec<MatrixTable>,
    #[serde(default)]
    known: Vec<KnownTable>,
    /// Each run reads these tables itself.
    fault: Option<serde::de::IgnoredAny>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct CaseTable {
    name: Spanned<String>,
    #[serde(default)]
    precedent: String,
    run: Spanned<String>,
    expect: Spanned<String>,
    #[serde(default, deserialize_with = "numbers::count")]
    runs: Option<usize>,
    #[serde(default, deserialize_with = "numbers::list")]
    seeds: Option<Vec<u64>>,
    #[serde(default, deserialize_with = "numbers::count", rename = "at_least", alias = "least")]
    least: Option<usize>,
    control: Option<Spanned<String>>,
    #[serde(default, deserialize_with = "numbers::count")]
    controls: Option<usize>,
    /// How often the case failed when it was shrunk.
    rate: Option<Spanned<String>>,
    /// The fingerprint of a shrunk failure that is no anomaly.
    failure: Option<String>,
}

/// A `[[bugs]]` table. The bug catalogue supplies the commands.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct BugsTable {
    names: Vec<Spanned<String>>,
    #[serde(default, deserialize_with = "numbers::count")]
    runs: Option<usize>,
    #[serde(default, deserialize_with = "numbers::count", rename = "at_least", alias = "least")]
    least: Option<usize>,
    #[serde(default, deserialize_with = "numbers::count")]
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

fn read_text(file: &Path) -> Result<String, SuiteError> {
    let unreadable =
        |error| SuiteError { file: file.to_owned(), line: 0, reason: format!("cannot be read: {error}") };
    user_file::read_text(file, CONFIG_MIB).map_err(unreadable)
}

impl Suite {
    /// Reads a suite file. `now` determines which known issues have expired.
    ///
    /// # Errors
    /// Returns the first error, with its line number.
    pub fn read(file: &Path, now: SystemTime) -> Result<Self, SuiteError> {
        Ok(Self::read_with_listed_seeds(file, now)?.0)
    }

    /// Returns the cases that have a `rate`, each with its `failure`.
    pub(crate) fn read_rated(
        file: &Path,
        now: SystemTime,
    ) -> Result<Vec<(Case, Rate, Option<String>)>, SuiteError> {
        let text = read_text(file)?;
        let cases = Self::parse(file, &text, now)?.0.cases;
        let tables = toml::from_str::<SuiteFile>(&text).map(|file| file.cases).unwrap_or_default();
        let rate = |case: &Case| {
            let table = tables.iter().find(|table| *table.name.get_ref() == case.name)?;
            let written = table.rate.as_ref()?;
            let mut rate: Rate = written.get_ref().parse().ok()?;
            rate.is_estimate |=
                text.get(..=written.span().start).is_some_and(|it| it.ends_with(super::shrunk::ESTIMATE));
            Some((rate, table.failure.clone()))
        };
        Ok(cases
            .into_iter()
            .filter_map(|case| rate(&case).map(|(rate, failure)| (case, rate, failure)))
            .collect())
    }

    /// Also returns the names of the cases that have a `seeds` list.
    pub(super) fn read_with_listed_seeds(
        file: &Path,
        now: SystemTime,
    ) -> Result<(Self, BTreeSet<String>), SuiteError> {
        Self::parse(file, &read_text(file)?, now)
    }

    fn parse(file: &Path, text: &str, now: SystemTime) -> Result<(Self, BTreeSet<String>), SuiteError> {
        let mut source = Source { file, text, defines_faults: false, fails_on_log_errors: false };
        let table: SuiteFile = toml::from_str(text).map_err(|error| {
            let place = source.error(error.span().map_or(0, |span| span.start), "");
            SuiteError { reason: syntax_reason(text, place.line, error.message()).to_owned(), ..place }
        })?;
        source.fails_on_log_errors = table.fail_on_log_errors;
        if table.fault.is_some() {
            source.defines_faults = true;
            targets::file::load_faults(file).map_err(|FileError { place, reason }| SuiteError {
                file: file.to_owned(),
                line: place.line,
                reason: format!("{}: {reason}", place.field),
            })?;
        }
        within(table.known.len(), MAX_PATTERNS, "known issues").map_err(|reason| source.error(0, reason))?;
        within(table.cases.len(), MAX_CASES, "cases").map_err(|reason| source.error(0, reason))?;
        for rate in table.cases.iter().filter_map(|case| case.rate.as_ref()) {
            rate.get_ref().parse::<Rate>().map_err(|reason| source.error(rate.span().start, reason))?;
        }
        let (mut cases, mut size) = (Vec::new(), Size::default());
        for bugs in &table.bugs {
            cases.extend(bug_cases(&source, bugs, &mut size)?);
        }
        let listed = table.cases.iter().filter(|case| case.seeds.is_some());
        let mut listed: BTreeSet<String> = listed.map(|case| case.name.get_ref().clone()).collect();
        for matrix in &table.matrix {
            let cells = matrix.cases(&source, &mut size)?;
            listed.extend(cells.iter().filter(|_| matrix.seeds.is_some()).map(|case| case.name.clone()));
            cases.extend(cells);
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
        Ok((Suite { title: table.title, cases }, listed))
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
    let runs = cases.iter().filter(|known| pattern.matches(&known.name)).map(|known| &known.run);
    if let Err(reason) = expectation(&format!("invalid:{}", anomaly.get_ref()), runs) {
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
    let (run, Estimate { missing, seconds, longest }) = words(source, &table.run)?;
    let expected = expectation(table.expect.get_ref(), [&run])
        .map_err(|error| source.error(table.expect.span().start, error))?;
    let control = table.control.as_ref().map(|control| words(source, control)).transpose()?;
    let longest = control.as_ref().map_or(longest, |(_, estimate)| estimate.longest.max(longest));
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

/// Splits a command into arguments and validates it.
fn words(source: &Source<'_>, text: &Spanned<String>) -> Result<(Vec<String>, Estimate), SuiteError> {
    let at = text.span().start;
    let words = shlex::split(text.get_ref()).ok_or_else(|| source.error(at, "unclosed quote"))?;
    let words = source.with_settings(source.with_paths(words));
    let estimate = validate_run(&words).map_err(|error| source.error(at, error))?;
    Ok((words, estimate))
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
            let flags = shlex::split(bug.run).ok_or_else(|| source.error(at, "unclosed quote"))?;
            let control = source.with_settings(std::iter::once(target.clone()).chain(flags).collect());
            let run = [&control[..], &["--bug".to_owned(), bug.name.to_owned()]].concat();
            let Estimate { missing, seconds, longest } =
                validate_run(&run).map_err(|reason| source.error(at, reason))?;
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
