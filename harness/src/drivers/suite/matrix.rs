//! Expands a `[[matrix]]` into one case per combination of target, workload, faults and options.

use glob::Pattern;
use results::suite::Expectation;
use serde::Deserialize;
use toml::Spanned;

use super::case::{Case, Estimate, Source, SuiteError, seeds_and_minimum, validate_run};
use super::limits::{MAX_PATTERNS, Size, within};
use super::numbers;
use crate::engine::lookup::PlanError;
use crate::engine::secrets::mask_command;
use crate::engine::workload_file::Custom;

/// The `what` of the plan error for a workload that the target does not support.
const UNSUPPORTED_WORKLOAD: &str = "workload for this target";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct MatrixTable {
    /// A prefix for the case names.
    #[serde(default)]
    name: String,
    targets: Spanned<Vec<String>>,
    #[serde(default)]
    workloads: Vec<String>,
    #[serde(default)]
    faults: Vec<String>,
    /// Alternative sets of extra arguments, such as `--opt reads=any`.
    #[serde(default)]
    options: Vec<String>,
    /// The arguments shared by all cases.
    #[serde(default)]
    run: String,
    expect: Option<Spanned<String>>,
    /// Exceptions for individual cases.
    #[serde(default, rename = "except", alias = "but")]
    exceptions: Vec<Exception>,
    #[serde(default, deserialize_with = "numbers::count")]
    runs: Option<usize>,
    #[serde(default, deserialize_with = "numbers::list")]
    pub(super) seeds: Option<Vec<u64>>,
    #[serde(default, deserialize_with = "numbers::count", rename = "at_least", alias = "least")]
    least: Option<usize>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Exception {
    case: Spanned<String>,
    expect: Option<Spanned<String>>,
    /// The reason for omitting the matching cases.
    skip: Option<String>,
}

/// The values of one dimension, and a function that turns a value into arguments.
type Axis<'a> = (&'a [String], &'a dyn Fn(&str) -> Result<Vec<String>, String>);

/// The name and arguments of one case.
type Cell = (String, Vec<String>);

impl MatrixTable {
    /// Returns the cases, omitting combinations in which the target does not support the workload.
    pub(super) fn cases(&self, source: &Source<'_>, size: &mut Size) -> Result<Vec<Case>, SuiteError> {
        let at = self.targets.span().start;
        let fail = |reason: String| source.error(at, reason);
        let (seeds, least) = seeds_and_minimum(self.runs, self.seeds.as_deref(), self.least).map_err(fail)?;
        self.count(seeds.len(), size).map_err(fail)?;
        let cells = self.cells().map_err(fail)?.into_iter();
        let cells: Vec<Cell> = cells.map(|(name, words)| (name, source.with_paths(words))).collect();
        let expected = expectation(source, self.expect.as_ref(), &cells)?;
        let mut exceptions = Vec::new();
        for exception in &self.exceptions {
            let pattern = Pattern::new(exception.case.get_ref());
            let pattern = pattern.map_err(|error| source.error(exception.case.span().start, error))?;
            exceptions.push((
                pattern,
                expectation(source, exception.expect.as_ref(), &cells)?,
                exception,
                false,
            ));
        }
        let (mut cases, mut unsupported) = (Vec::new(), Vec::new());
        for (name, words) in cells {
            let mut expected = expected.clone();
            let mut skipped = false;
            for (pattern, instead, exception, met) in &mut exceptions {
                if pattern.matches(&name) {
                    *met = true;
                    expected = instead.clone();
                    skipped |= exception.skip.is_some();
                }
            }
            if skipped {
                continue;
            }
            let words = source.with_settings(words);
            let Estimate { missing, seconds, longest } = match validate_run(&words) {
                Ok(estimate) => estimate,
                Err(PlanError::Unknown { what: UNSUPPORTED_WORKLOAD, .. }) => {
                    unsupported.push(words);
                    continue;
                }
                Err(PlanError::Unknown { what: "workload", given, .. }) if self.defines(source, &given) => {
                    unsupported.push(words);
                    continue;
                }
                Err(error) => return Err(fail(format!("`{name}`: {error}"))),
            };
            cases.push(Case {
                name,
                precedent: String::new(),
                run: words,
                expected,
                seeds: seeds.clone(),
                repeat: 1,
                least,
                control: Vec::new(),
                controls: 0,
                known: Vec::new(),
                missing,
                seconds,
                longest,
            });
        }
        // A target or workload that ends up without any case is probably a mistake.
        for name in self.targets.get_ref().iter().chain(&self.workloads) {
            let found = source.with_paths(vec![name.clone()]);
            let has = |words: &Vec<String>| words.contains(name) || words.starts_with(&found);
            if unsupported.iter().any(has) && !cases.iter().any(|case| has(&case.run)) {
                return Err(fail(format!(
                    "`{name}` has no supported combination in this matrix; see `stormglass list targets`"
                )));
            }
        }
        if let Some((.., exception, _)) = exceptions.iter().find(|(.., met)| !met) {
            let name = exception.case.get_ref();
            return Err(source.error(exception.case.span().start, format!("no case matches `{name}`")));
        }
        Ok(cases)
    }

    /// Returns whether one of the targets has a `[workload.NAME]` table of this name.
    fn defines(&self, source: &Source<'_>, workload: &str) -> bool {
        let words =
            |target: &String| source.with_paths(vec![target.clone(), format!("--workload={workload}")]);
        self.targets.get_ref().iter().any(|target| Custom::of_words(&words(target)).is_some())
    }

    /// Adds the combinations to `size` without building them.
    fn count(&self, runs_each: usize, size: &mut Size) -> Result<(), String> {
        within(self.exceptions.len(), MAX_PATTERNS, "`except` entries")?;
        let axes = [self.targets.get_ref(), &self.workloads, &self.faults, &self.options];
        let cases = axes.iter().map(|values| values.len().max(1)).fold(1, usize::saturating_mul);
        size.add(cases, runs_each, 0)?;
        let values: usize = axes.iter().filter_map(|values| values.iter().map(String::len).max()).sum();
        let expectations =
            self.exceptions.iter().map(|exception| &exception.expect).chain([&self.expect]).flatten();
        let expectation = expectations.map(|text| text.get_ref().len()).max().unwrap_or(0);
        size.add_text(cases.saturating_mul(self.name.len() + self.run.len() + values + expectation))
    }

    /// Returns every combination.
    fn cells(&self) -> Result<Vec<Cell>, String> {
        let split = |text: &str| {
            shlex::split(text).ok_or_else(|| format!("unclosed quote in `{}`", mask_command(text)))
        };
        let common = split(&self.run)?;
        let flagged = |flag: &str, value: &str| vec![flag.to_owned(), value.to_owned()];
        let axes: [Axis<'_>; 4] = [
            (self.targets.get_ref(), &|target| Ok(vec![target.to_owned()])),
            (&self.workloads, &|workload| Ok(flagged("--workload", workload))),
            (&self.faults, &|faults| Ok(flagged("--faults", faults))),
            (&self.options, &|options| split(options)),
        ];
        let mut cells: Vec<Cell> = vec![(self.name.clone(), Vec::new())];
        for (values, words) in axes {
            if values.is_empty() {
                continue;
            }
            let mut next = Vec::new();
            for (name, known) in &cells {
                for value in values {
                    let part = if value.is_empty() {
                        "plain".to_owned()
                    } else {
                        mask_command(value).replace("--opt ", "")
                    };
                    let name = if name.is_empty() { part } else { format!("{name}/{part}") };
                    next.push((name, [known.clone(), words(value)?].concat()));
                }
            }
            cells = next;
        }
        cells.iter_mut().for_each(|(_, words)| words.extend(common.iter().cloned()));
        Ok(cells)
    }
}

fn expectation(
    source: &Source<'_>,
    table: Option<&Spanned<String>>,
    cells: &[Cell],
) -> Result<Expectation, SuiteError> {
    let Some(table) = table else { return Ok(Expectation::Valid) };
    super::case::expectation(table.get_ref(), cells.iter().map(|(_, words)| words))
        .map_err(|error| source.error(table.span().start, error))
}
