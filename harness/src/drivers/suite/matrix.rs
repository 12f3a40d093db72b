//! Expands a `[[matrix]]` into one case per combination of target, workload, faults and options.

use glob::Pattern;
use results::suite::Expectation;
use workloads::internal::{Field, Parsed};

use super::case::{Case, Estimate, Source, error_at, read_seeds, renamed, validate_run};
use super::limits::{MAX_PATTERNS, Size, within};
use crate::engine::lookup::PlanError;
use crate::engine::secrets::mask_command;
use crate::engine::workload_file::Custom;

/// The `what` of the plan error for a workload that the target does not support.
const UNSUPPORTED_WORKLOAD: &str = "workload for this target";

const FIELDS: &[&str] = &[
    "name",
    "targets",
    "workloads",
    "faults",
    "options",
    "run",
    "expect",
    "except",
    "but",
    "runs",
    "seeds",
    "at_least",
    "least",
];

pub(super) struct Matrix<'f> {
    table: &'f Field,
    /// A prefix for the case names.
    name: &'f str,
    targets: Vec<&'f str>,
    workloads: Vec<&'f str>,
    faults: Vec<&'f str>,
    /// Alternative sets of extra arguments, such as `--opt reads=any`.
    options: Vec<&'f str>,
    /// The arguments shared by all cases.
    run: &'f str,
    /// Exceptions for individual cases.
    exceptions: &'f [Field],
}

/// The values of one dimension, and a function that turns a value into arguments.
type Axis<'a> = (&'a [&'a str], &'a dyn Fn(&str) -> Result<Vec<String>, String>);

/// The name and arguments of one case.
type Cell = (String, Vec<String>);

impl<'f> Matrix<'f> {
    pub(super) fn read(table: &'f Field) -> Parsed<Self> {
        table.table(FIELDS)?;
        Ok(Matrix {
            table,
            name: table.optional("name", Field::string)?.unwrap_or_default(),
            targets: table.list_of("targets", Field::string)?,
            workloads: table.list_of("workloads", Field::string)?,
            faults: table.list_of("faults", Field::string)?,
            options: table.list_of("options", Field::string)?,
            run: table.optional("run", Field::string)?.unwrap_or_default(),
            exceptions: renamed(table, "except", "but")?.map(Field::list).transpose()?.unwrap_or_default(),
        })
    }

    pub(super) fn lists_seeds(&self) -> bool {
        self.table.get("seeds").is_some()
    }

    /// Returns the cases, omitting combinations in which the target does not support the workload.
    pub(super) fn cases(&self, source: &Source<'_>, size: &mut Size) -> Parsed<Vec<Case>> {
        let targets = self.table.required_like("targets", "[\"redis\"]")?;
        let fail = |reason: String| error_at(targets, reason);
        let (seeds, least) = read_seeds(self.table, targets)?;
        self.count(seeds.len(), size).map_err(fail)?;
        let cells = self.cells().map_err(fail)?.into_iter();
        let cells: Vec<Cell> = cells.map(|(name, words)| (name, source.with_paths(words))).collect();
        let expected = expectation(self.table, &cells)?;
        let exceptions = self.exceptions.iter().map(|table| Exception::read(table, &cells));
        let exceptions = exceptions.collect::<Parsed<Vec<_>>>()?;
        let (mut cases, mut unsupported) = (Vec::new(), Vec::new());
        for (name, words) in cells {
            let mut matching = exceptions.iter().filter(|exception| exception.pattern.matches(&name));
            if matching.clone().any(|exception| exception.skips) {
                continue;
            }
            let expected = matching.next_back().map_or(&expected, |exception| &exception.expected).clone();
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
        for &name in self.targets.iter().chain(&self.workloads) {
            let found = source.with_paths(vec![name.to_owned()]);
            let has =
                |words: &Vec<String>| words.iter().any(|word| word == name) || words.starts_with(&found);
            if unsupported.iter().any(has) && !cases.iter().any(|case| has(&case.run)) {
                return Err(fail(format!(
                    "`{name}` has no supported combination in this matrix; see `stormglass list targets`"
                )));
            }
        }
        Ok(cases)
    }

    /// Returns whether one of the targets has a `[workload.NAME]` table of this name.
    fn defines(&self, source: &Source<'_>, workload: &str) -> bool {
        let words =
            |target: &str| source.with_paths(vec![target.to_owned(), format!("--workload={workload}")]);
        self.targets.iter().any(|target| Custom::of_words(&words(target)).is_some())
    }

    /// Adds the combinations to `size` without building them.
    fn count(&self, runs_each: usize, size: &mut Size) -> Result<(), String> {
        within(self.exceptions.len(), MAX_PATTERNS, "`except` entries")?;
        let axes = [&self.targets, &self.workloads, &self.faults, &self.options];
        let cases = axes.iter().map(|values| values.len().max(1)).fold(1, usize::saturating_mul);
        size.add(cases, runs_each, 0)?;
        let values: usize =
            axes.iter().filter_map(|values| values.iter().map(|value| value.len()).max()).sum();
        let expectations =
            self.exceptions.iter().chain([self.table]).filter_map(|table| table.get("expect")?.as_text());
        let expectation = expectations.map(str::len).max().unwrap_or(0);
        size.add_text(cases.saturating_mul(self.name.len() + self.run.len() + values + expectation))
    }

    /// Returns every combination.
    fn cells(&self) -> Result<Vec<Cell>, String> {
        let split = |text: &str| {
            shlex::split(text).ok_or_else(|| format!("unclosed quote in `{}`", mask_command(text)))
        };
        let common = split(self.run)?;
        let flagged = |flag: &str, value: &str| vec![flag.to_owned(), value.to_owned()];
        let axes: [Axis<'_>; 4] = [
            (&self.targets, &|target| Ok(vec![target.to_owned()])),
            (&self.workloads, &|workload| Ok(flagged("--workload", workload))),
            (&self.faults, &|faults| Ok(flagged("--faults", faults))),
            (&self.options, &|options| split(options)),
        ];
        let mut cells: Vec<Cell> = vec![(self.name.to_owned(), Vec::new())];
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

/// An entry of `except`.
struct Exception {
    pattern: Pattern,
    expected: Expectation,
    skips: bool,
}

impl Exception {
    fn read(table: &Field, cells: &[Cell]) -> Parsed<Self> {
        let case = table.table(&["case", "expect", "skip"])?.required_like("case", "\"redis/*\"")?;
        let pattern = Pattern::new(case.string()?).map_err(|error| error_at(case, error))?;
        if !cells.iter().any(|(name, _)| pattern.matches(name)) {
            return Err(error_at(case, format!("no case matches `{pattern}`")));
        }
        Ok(Exception {
            pattern,
            expected: expectation(table, cells)?,
            skips: table.text_of("skip")?.is_some(),
        })
    }
}

fn expectation(table: &Field, cells: &[Cell]) -> Parsed<Expectation> {
    let Some(field) = table.get("expect") else { return Ok(Expectation::Valid) };
    super::case::expectation(field.string()?, cells.iter().map(|(_, words)| words))
        .map_err(|error| error_at(field, error))
}
