//! Parses suite files. Every case is validated as `stormglass run` would validate it, before anything
//! runs.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::SystemTime;

use checkers::internal::scenarios::SerialOutcomes;
use glob::Pattern;
use results::internal::{FailureKind, Known, KnownName};
use results::suite::{Expectation, KnownIssue};
use targets::Bug;
use targets::user_file::{self, CONFIG_MIB};
use workloads::internal::{Field, Location, Parsed};

pub use super::case::{Case, SuiteError};
use super::case::{Estimate, Source, count, error_at, expectation, read_seeds, validate_run};
use super::known::{self, KnownTable};
use super::limits::{MAX_CASES, Size, within};
use super::matrix::Matrix;
use super::shrunk::ESTIMATE;
use crate::drivers::suite::rate::Rate;
use crate::engine::file_kind::FileKind;

/// A parsed and validated suite file.
#[derive(Clone, Debug)]
pub struct Suite {
    /// The heading of the summary.
    pub title: String,
    /// The cases, with matrices and bug patterns expanded.
    pub cases: Vec<Case>,
}

pub(crate) const SUITE_FIELDS: &[&str] =
    &["title", "fail_on_log_errors", "case", "bugs", "matrix", "known", "fault"];
const CASE_FIELDS: &[&str] = &[
    "name",
    "precedent",
    "run",
    "expect",
    "runs",
    "seeds",
    "at_least",
    "least",
    "control",
    "controls",
    "rate",
    "failure",
    "serial",
];
const BUGS_FIELDS: &[&str] = &["names", "runs", "at_least", "least", "controls"];

/// A case of a shrunk failure, and how often it failed.
pub(crate) struct Rated {
    pub(crate) case: Case,
    pub(crate) rate: Rate,
    /// The fingerprint of a failure that is no anomaly.
    pub(crate) failure: Option<String>,
    pub(crate) serial: SerialOutcomes,
}

/// A suite, and what only some commands need to know about its file.
pub(super) struct SuiteFile {
    pub(super) suite: Suite,
    /// The names of the cases that have a `seeds` list.
    pub(super) listed_seeds: BTreeSet<String>,
    /// The released [`Case::known`] has no room for most of their fields.
    pub(super) known: Vec<Known>,
    rated: Vec<Rated>,
}

fn read_text(file: &Path) -> Result<String, SuiteError> {
    let unreadable = |error| {
        let name = file.to_string_lossy();
        let reason = match targets::internal::built_in_target(&name) {
            Some(_) => format!("this is a target, not a suite file; use `stormglass run {name}`"),
            None => format!("cannot be read: {error}"),
        };
        SuiteError { file: file.to_owned(), line: 0, reason }
    };
    user_file::read_text(file, CONFIG_MIB).map_err(unreadable)
}

impl Suite {
    /// Reads a suite file. `now` determines which known issues have expired.
    ///
    /// # Errors
    /// Returns the first error, with its line number.
    pub fn read(file: &Path, now: SystemTime) -> Result<Self, SuiteError> {
        Ok(SuiteFile::read(file, now)?.suite)
    }

    /// Returns the cases that have a `rate`.
    pub(crate) fn read_rated(file: &Path, now: SystemTime) -> Result<Vec<Rated>, SuiteError> {
        Ok(SuiteFile::read(file, now)?.rated)
    }
}

impl SuiteFile {
    pub(super) fn read(file: &Path, now: SystemTime) -> Result<Self, SuiteError> {
        Self::parse(file, &read_text(file)?, now).map_err(SuiteError::in_field)
    }

    fn parse(file: &Path, text: &str, now: SystemTime) -> Parsed<Self> {
        let top = Field::from_toml(file, text)?;
        if let Some(kind @ FileKind::Target) = FileKind::of(&top) {
            return Err(Location::of_file(file).error(kind.advice(file)));
        }
        let title = top.table(SUITE_FIELDS)?.required_like("title", "\"Nightly\"")?.string()?.to_owned();
        let source = Source {
            file,
            text,
            defines_faults: top.get("fault").is_some(),
            fails_on_log_errors: top.flag_or("fail_on_log_errors", false)?,
        };
        if source.defines_faults {
            // Each run reads these tables itself.
            targets::file::load_faults(file)?;
        }
        let known_tables = known::read_all(&top, now)?;
        let tables = top.list_of("case", |table| table.table(CASE_FIELDS))?;
        within(tables.len(), MAX_CASES, "cases").map_err(|reason| top.at.error(reason))?;

        let mut cases = Vec::new();
        let mut size = Size::default();
        let mut listed_seeds = BTreeSet::new();
        let mut rates = Vec::new();
        for bugs in top.list_of("bugs", |table| table.table(BUGS_FIELDS))? {
            cases.extend(bug_cases(&source, bugs, &mut size)?);
        }
        for matrix in top.list_of("matrix", Matrix::read)? {
            let cells = matrix.cases(&source, &mut size)?;
            listed_seeds.extend(cells.iter().filter(|_| matrix.lists_seeds()).map(|case| case.name.clone()));
            cases.extend(cells);
        }
        for table in &tables {
            let case = parse_case(&source, table, &mut size)?;
            listed_seeds.extend(table.get("seeds").map(|_| case.name.clone()));
            let failure = table.optional("failure", Field::string)?.map(str::to_owned);
            if let Some(rate) = table.optional("rate", |field| rate(field, text))? {
                rates.push((cases.len(), rate, failure, serial_outcomes(table)?));
            }
            cases.push(case);
        }
        let mut names = BTreeSet::new();
        if let Some(Case { name, .. }) = cases.iter().find(|case| !names.insert(case.name.as_str())) {
            let last = tables
                .iter()
                .filter_map(|table| table.get("name"))
                .rfind(|it| it.as_text() == Some(name.as_str()));
            return Err(error_at(
                last.unwrap_or(&top),
                format!("duplicate case name `{name}`; rename one of the cases"),
            ));
        }
        if cases.is_empty() {
            return Err(top.at.error("the suite has no cases; add a [[case]], [[matrix]] or [[bugs]] table"));
        }
        let known =
            known_tables.iter().map(|(field, table)| add_known_issue(field, table, &mut cases, &mut size));
        let known = known.collect::<Parsed<_>>()?;
        let rated = rates
            .into_iter()
            .map(|(index, rate, failure, serial)| Rated { case: cases[index].clone(), rate, failure, serial })
            .collect();
        Ok(SuiteFile { suite: Suite { title, cases }, listed_seeds, known, rated })
    }
}

fn serial_outcomes(case: &Field) -> Parsed<SerialOutcomes> {
    let mut outcomes = SerialOutcomes::new();
    for (order, fields) in case.optional("serial", Field::entries)?.unwrap_or_default() {
        let outcome = outcomes.entry(order.clone()).or_default();
        for (name, value) in fields.entries()? {
            outcome.insert(name.clone(), value.string()?.to_owned());
        }
    }
    Ok(outcomes)
}

fn rate(field: &Field, text: &str) -> Parsed<Rate> {
    let mut rate: Rate = field.string()?.parse().map_err(|reason| error_at(field, reason))?;
    let key_end = field.offset + "rate = \"".len();
    rate.is_estimate |= text.get(..key_end).is_some_and(|it| it.ends_with(ESTIMATE));
    Ok(rate)
}

/// Attaches a known issue to the cases that match its pattern, or without one to all that expect `valid`.
fn add_known_issue(table: &Field, read: &KnownTable, cases: &mut [Case], size: &mut Size) -> Parsed<Known> {
    let place = table.get("case").unwrap_or(table);
    let known = read.among(cases.iter().map(|case| &case.name));
    let is_meant = |case: &Case| match read.case {
        Some(_) => known.applies_in(&case.name),
        None => case.expected == Expectation::Valid,
    };
    let name = &known.issue.anomaly;
    if known.name == KnownName::Anomaly && FailureKind::of_name(name) == FailureKind::Anomaly {
        let runs = cases.iter().filter(|case| is_meant(case)).map(|case| &case.run);
        expectation(&format!("invalid:{name}"), runs)
            .map_err(|reason| error_at(table.get("anomaly").unwrap_or(table), reason))?;
    }
    let issue = known.listed();
    let mut found = false;
    for case in cases.iter_mut().filter(|case| is_meant(case)) {
        if case.expected != Expectation::Valid {
            let reason = format!(
                "`{}` is expected to be {}; known issues apply only to cases that expect `valid`",
                case.name, case.expected
            );
            return Err(error_at(place, reason));
        }
        size.add_text(size_of::<KnownIssue>() + issue.anomaly.len() + issue.link.len() + case.name.len())
            .map_err(|reason| error_at(place, reason))?;
        found = true;
        case.known.push(issue.clone());
    }
    match &read.case {
        _ if found => Ok(known),
        Some(pattern) => Err(error_at(place, format!("no case matches `{pattern}`"))),
        None => Err(error_at(place, "no case expects `valid`, and known issues apply only to those")),
    }
}

fn parse_case(source: &Source<'_>, table: &Field, size: &mut Size) -> Parsed<Case> {
    let name = table.required_like("name", "\"partitions\"")?;
    let (run, Estimate { missing, seconds, longest }) =
        words(source, table.required("run", "set it to the arguments of `stormglass run`")?)?;
    let expect = table.required_like("expect", "\"valid\"")?;
    let expected = expectation(expect.string()?, [&run]).map_err(|error| error_at(expect, error))?;
    let control = table.optional("control", |control| words(source, control))?;
    let longest = control.as_ref().map_or(longest, |(_, estimate)| estimate.longest.max(longest));
    let (control, lacks) = control.map(|(words, estimate)| (words, estimate.missing)).unwrap_or_default();
    let (seeds, least) = read_seeds(table, name)?;
    let controls = table.optional("controls", count)?.unwrap_or(seeds.len());
    let controls = if control.is_empty() { 0 } else { controls };
    size.add(1, seeds.len(), controls).map_err(|reason| error_at(name, reason))?;
    Ok(Case {
        name: name.string()?.to_owned(),
        precedent: table.optional("precedent", Field::string)?.unwrap_or_default().to_owned(),
        expected,
        controls,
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
fn words(source: &Source<'_>, field: &Field) -> Parsed<(Vec<String>, Estimate)> {
    let words = shlex::split(field.string()?).ok_or_else(|| error_at(field, "unclosed quote"))?;
    let words = source.with_settings(source.with_paths(words));
    let estimate = validate_run(&words).map_err(|error| error_at(field, error))?;
    Ok((words, estimate))
}

/// Expands a `[[bugs]]` table. The bug catalogue supplies the commands.
fn bug_cases(source: &Source<'_>, table: &Field, size: &mut Size) -> Parsed<Vec<Case>> {
    let catalogue: Vec<(String, Bug)> = targets::internal::built_in_targets()
        .iter()
        .flat_map(|target| target.bugs().into_iter().map(|bug| (target.name().to_owned(), bug)))
        .collect();
    let mut cases = Vec::new();
    for name in table.required_like("names", "[\"raft.*\"]")?.list()? {
        let pattern = Pattern::new(name.string()?).map_err(|error| error_at(name, error))?;
        let found = catalogue.iter().filter(|(_, bug)| pattern.matches(bug.name));
        let before = cases.len();
        for (target, bug) in found {
            let flags = shlex::split(bug.run).ok_or_else(|| error_at(name, "unclosed quote"))?;
            let control = source.with_settings(std::iter::once(target.clone()).chain(flags).collect());
            let run = [&control[..], &["--bug".to_owned(), bug.name.to_owned()]].concat();
            let Estimate { missing, seconds, longest } =
                validate_run(&run).map_err(|reason| error_at(name, reason))?;
            let (seeds, least) = read_seeds(table, name)?;
            let controls = table.optional("controls", count)?.unwrap_or(seeds.len());
            size.add(1, seeds.len(), controls).map_err(|reason| error_at(name, reason))?;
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
            return Err(error_at(name, format!("no bug matches `{pattern}`; see `stormglass list bugs`")));
        }
    }
    Ok(cases)
}

#[cfg(test)]
mod tests;
