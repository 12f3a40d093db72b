//! A suite on disk: what was planned, each run as soon as it is over, and in the end what came of all.
//!
//! `suite.json` and `finished.jsonl` are enough to go on, or to know what there is, when a suite was killed.

use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use results::run_results::FORMAT;
use results::store::{read_file, write_whole};
use results::suite::{CaseResult, Skipped, SuiteResults, SuiteRun};
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};
use thiserror::Error;

const PLANNED: &str = "suite.json";
const FINISHED: &str = "finished.jsonl";
const RESULTS: &str = "results.json";
const JUNIT: &str = "junit.xml";
const SUMMARY: &str = "summary.md";
const PAGE: &str = "index.html";
const TIMES: &str = "times.jsonl";
/// How many of them are told.
const MAX_TIMES: usize = 200;

use super::limits::{MAX_CASES, within};

#[doc(hidden)]
pub use crate::compat::commands::stored::*;

/// Why stored results cannot be used.
#[derive(Debug, Error)]
#[error("{}: {reason}", .path.display())]
pub struct StoredError {
    path: PathBuf,
    reason: String,
}

impl StoredError {
    /// What the operating system said of a file or folder.
    pub(super) fn of(path: &Path, error: std::io::Error) -> Self {
        Self::new(path, error)
    }

    fn new(path: &Path, reason: impl ToString) -> Self {
        StoredError { path: path.to_owned(), reason: reason.to_string() }
    }
}

/// A run that is over.
#[derive(Serialize, Deserialize)]
pub struct Finished {
    /// The name of its case.
    pub case: String,
    /// What it ran, without the seed.
    pub command: String,
    /// Whether it was a control.
    pub control: bool,
    /// What came of it.
    pub run: SuiteRun,
}

/// The list of the runs that are over, as it grows.
pub struct FinishedRuns {
    file: File,
    /// What the disk said when it refused one.
    error: Option<std::io::Error>,
    /// What it did not take since.
    unwritten: Vec<String>,
    /// Those of them that broke a promise, in words.
    violations: Vec<String>,
}

impl FinishedRuns {
    /// Writes down that a run is over. `false` as soon as the disk has refused one: then nothing more should begin.
    pub fn add(&mut self, finished: &Finished) -> bool {
        let line = serde_json::to_string(finished).unwrap_or_default() + "\n";
        if self.error.is_none() {
            self.error = self.file.write_all(line.as_bytes()).err();
        }
        if self.error.is_none() {
            return true;
        }
        self.unwritten.push(line);
        let Finished { case, run, .. } = finished;
        if !run.anomalies.is_empty() {
            self.violations.push(format!("{case}, {}: {}", run.name(), run.reason));
        }
        false
    }

    /// Tries once more to write what was refused.
    ///
    /// # Errors
    /// What the disk said the first time. If violations would be lost without a word, they are named.
    pub fn settle(&mut self) -> std::io::Result<()> {
        let Some(error) = self.error.take() else { return Ok(()) };
        // The first may have been written in part.
        let text = format!("\n{}", self.unwritten.concat());
        if self.file.write_all(text.as_bytes()).is_ok() || self.violations.is_empty() {
            return Err(error);
        }
        let lost = self.violations.join("; ");
        Err(std::io::Error::new(error.kind(), format!("{error}; not kept, and a violation: {lost}")))
    }
}

/// Where the results of a suite are, by the name of its file.
pub fn result_dir(out: &Path, file: &Path) -> PathBuf {
    let stem = file.file_stem().unwrap_or_default().to_string_lossy();
    out.join(format!("suite-{stem}"))
}

/// Writes what is planned, and opens the list of finished runs; a new one unless the suite goes on.
pub fn begin(out: &Path, planned: &SuiteResults, resume: bool) -> Result<FinishedRuns, StoredError> {
    let fail = |error: std::io::Error| StoredError::new(out, error);
    std::fs::create_dir_all(out).map_err(fail)?;
    let json = serde_json::to_vec_pretty(planned).map_err(|error| StoredError::new(out, error))?;
    // Results of an earlier time are not those of this one.
    for name in [RESULTS, JUNIT, SUMMARY, PAGE] {
        match std::fs::remove_file(out.join(name)) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(fail(error)),
            _ => {}
        }
    }
    write_whole(out, PLANNED, &json).map_err(|error| StoredError::new(out, error))?;
    let mut options = OpenOptions::new();
    let options = if resume { options.append(true) } else { options.write(true).truncate(true) };
    let mut file = options.create(true).open(out.join(FINISHED)).map_err(fail)?;
    // The last line may be torn, and the next one must not be a part of it.
    if resume {
        file.write_all(b"\n").map_err(fail)?;
    }
    Ok(FinishedRuns { file, error: None, unwritten: Vec::new(), violations: Vec::new() })
}

/// The runs that are over, in the order in which they ended.
pub fn finished(out: &Path) -> Vec<Finished> {
    let text = read_file(&out.join(FINISHED)).unwrap_or_default();
    let lines = text.split(|byte| *byte == b'\n');
    lines.filter_map(|line| serde_json::from_slice(line).ok()).collect()
}

/// Writes what came of it, for everybody who reads.
pub fn write(out: &Path, results: &SuiteResults) -> Result<(), StoredError> {
    let fail = |error: &dyn std::fmt::Display| StoredError::new(out, error);
    let json = serde_json::to_vec_pretty(results).map_err(|error| fail(&error))?;
    let junit = results.junit().map_err(|error| fail(&error))?;
    append_time(out, results).map_err(|error| fail(&error))?;
    for (name, contents) in [
        (RESULTS, json),
        (JUNIT, junit.into_bytes()),
        (SUMMARY, results.markdown().into_bytes()),
        (PAGE, results.page().into_bytes()),
    ] {
        write_whole(out, name, &contents).map_err(|error| fail(&error))?;
    }
    Ok(())
}

/// What is remembered of each time that a suite ran.
fn append_time(out: &Path, results: &SuiteResults) -> std::io::Result<()> {
    let seconds: Vec<f64> = results.cases.iter().filter_map(CaseResult::median_seconds).collect();
    let line = json!({
        "at": SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_secs(),
        "line": results.in_a_line(),
        "exit_code": results.exit_code(),
        "runs": results.cases.iter().map(|case| case.runs.len()).sum::<usize>(),
        "met": results.cases.iter().map(CaseResult::met).sum::<usize>(),
        "seconds": (!seconds.is_empty()).then(|| seconds.iter().sum::<f64>() / seconds.len() as f64),
    });
    let mut times = OpenOptions::new().append(true).create(true).open(out.join(TIMES))?;
    writeln!(times, "{line}")
}

/// Each time that a suite ran, the oldest first.
pub fn times(out: &Path) -> Vec<Json> {
    let text = String::from_utf8(read_file(&out.join(TIMES)).unwrap_or_default()).unwrap_or_default();
    let times: Vec<Json> = text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect();
    times[times.len().saturating_sub(MAX_TIMES)..].to_vec()
}

/// What an earlier time has left that did not come to its end, if the same program ran the same; nothing else can be
/// gone on with.
pub fn resumable_runs(out: &Path, planned: &SuiteResults) -> Option<Vec<Finished>> {
    let before = parse(&out.join(PLANNED)).ok()?;
    let same = before.program == planned.program && !out.join(RESULTS).exists();
    same.then(|| finished(out))
}

/// Reads results: a file, or the folder of a suite, also of one that did not come to its end.
pub fn read(path: &Path) -> Result<SuiteResults, StoredError> {
    let file = if path.is_dir() { path.join(RESULTS) } else { path.to_owned() };
    if path.is_dir() && !file.exists() && path.join(PLANNED).exists() {
        let mut planned = parse(&path.join(PLANNED))?;
        fill(&mut planned, finished(path));
        for case in planned.cases.iter_mut().filter(|case| case.skipped.is_none()) {
            let whole = case.runs.len() >= case.planned && case.controls.len() >= case.planned_controls;
            case.skipped = (!whole).then_some(Skipped::CutOff);
        }
        return Ok(planned);
    }
    parse(&file)
}

fn parse(file: &Path) -> Result<SuiteResults, StoredError> {
    let text = read_file(file).map_err(|error| StoredError::new(file, error))?;
    let results: SuiteResults = serde_json::from_slice(&text)
        .map_err(|error| StoredError::new(file, format!("these are no results of a suite: {error}")))?;
    if results.format > FORMAT {
        let reason = format!("format {}, and this version reads up to {FORMAT}", results.format);
        return Err(StoredError::new(file, reason));
    }
    let shards = results.shards.max(results.shard.map(|shard| shard.count)).unwrap_or(0);
    within(shards, MAX_CASES, "shards").map_err(|reason| StoredError::new(file, reason))?;
    Ok(results)
}

/// Puts finished runs where they belong; those of other commands are left out.
fn fill(results: &mut SuiteResults, finished: Vec<Finished>) {
    let mut numbers = BTreeMap::new();
    for (number, case) in results.cases.iter().enumerate() {
        numbers.insert(case.name.clone(), number);
    }
    for Finished { case, command, control, run } in finished {
        let Some(case) = numbers.get(&case).map(|number| &mut results.cases[*number]) else { continue };
        let runs = match control {
            true if case.control == command => &mut case.controls,
            false if case.command == command => &mut case.runs,
            _ => continue,
        };
        // One that was done again takes the place of the first.
        runs.retain(|known| (known.seed, known.attempt) != (run.seed, run.attempt));
        runs.push(run);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_violation_that_the_disk_refuses_is_named() {
        let run = |anomalies: &[&str]| {
            let mut run = SuiteRun::failed(7, "element 3 was lost".to_owned());
            run.anomalies = anomalies.iter().map(|&name| name.to_owned()).collect();
            Finished { case: "redis/set".to_owned(), command: String::new(), control: false, run }
        };
        let file = OpenOptions::new().write(true).open("/dev/full").unwrap();
        let mut list = FinishedRuns { file, error: None, unwritten: Vec::new(), violations: Vec::new() };
        assert!(!list.add(&run(&[])) && !list.add(&run(&["lost"])));
        let error = list.settle().unwrap_err();
        assert_eq!(error.kind(), std::io::ErrorKind::StorageFull);
        assert!(error.to_string().ends_with("a violation: redis/set, seed 7: element 3 was lost"), "{error}");
    }
}
