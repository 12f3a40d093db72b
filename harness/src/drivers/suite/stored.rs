//! Stores a suite on disk: first the plan, then each run as it finishes, and finally the results.
//!
//! If the suite is killed, `suite.json` and `finished.jsonl` suffice to resume it or to show partial
//! results.

use std::fs::{File, OpenOptions};
use std::io::Write;
use std::path::{Path, PathBuf};

use results::store::{read_file, write_atomic};
use results::suite::campaign::{CampaignError, CampaignResults};
use results::suite::{SuiteResults, SuiteRun};
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;
use thiserror::Error;

pub(crate) const PLANNED: &str = "suite.json";
pub(crate) const FINISHED: &str = "finished.jsonl";
pub(crate) const RESULTS: &str = "results.json";
pub(crate) const JUNIT: &str = "junit.xml";
pub(crate) const SUMMARY: &str = "summary.md";
pub(crate) const PAGE: &str = "index.html";
pub(super) const TIMES: &str = "times.jsonl";
/// The number of most recent executions that [`times`] returns.
const MAX_TIMES: usize = 200;

/// An error reading or writing the files of a suite.
#[derive(Debug, Error)]
#[error("{}: {reason}", .path.display())]
pub struct StoredError {
    path: PathBuf,
    reason: String,
}

impl StoredError {
    pub(super) fn new(path: &Path, reason: impl ToString) -> Self {
        StoredError { path: path.to_owned(), reason: reason.to_string() }
    }
}

/// A finished run: one line of `finished.jsonl`.
#[derive(Serialize, Deserialize)]
pub struct Finished {
    /// The name of the case.
    pub case: String,
    /// The command, without the seed.
    pub command: String,
    /// Whether this was a control run.
    pub control: bool,
    /// The result of the run.
    pub run: SuiteRun,
}

/// Appends to `finished.jsonl`.
pub struct FinishedRuns {
    file: File,
    /// The first write error.
    error: Option<std::io::Error>,
    /// The lines not written because of that error.
    unwritten: Vec<String>,
    /// Descriptions of the violations among the unwritten runs.
    violations: Vec<String>,
}

impl FinishedRuns {
    /// Appends a finished run. Returns `false` once any write has failed, after which no more runs
    /// should start.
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

    /// Retries the lines that could not be written.
    ///
    /// # Errors
    /// Returns the first write error. If the retry fails too, the message lists the violations that were
    /// not stored.
    pub fn settle(&mut self) -> std::io::Result<()> {
        let Some(error) = self.error.take() else { return Ok(()) };
        // The first line may have been partly written.
        let text = format!("\n{}", self.unwritten.concat());
        if self.file.write_all(text.as_bytes()).is_ok() || self.violations.is_empty() {
            return Err(error);
        }
        let lost = self.violations.join("; ");
        Err(std::io::Error::new(error.kind(), format!("{error}; these violations were not stored: {lost}")))
    }
}

/// Returns the result directory for a suite file.
pub fn result_dir(out: &Path, file: &Path) -> PathBuf {
    let stem = file.file_stem().unwrap_or_default().to_string_lossy();
    out.join(format!("suite-{stem}"))
}

/// Writes `suite.json` and opens `finished.jsonl`, truncating it unless `resume` is set.
pub fn begin(out: &Path, planned: &SuiteResults, resume: bool) -> Result<FinishedRuns, StoredError> {
    let fail = |error: std::io::Error| StoredError::new(out, error);
    std::fs::create_dir_all(out).map_err(fail)?;
    let json = serde_json::to_vec_pretty(planned).map_err(|error| StoredError::new(out, error))?;
    // Remove the results of the previous execution.
    for name in [RESULTS, JUNIT, SUMMARY, PAGE] {
        match std::fs::remove_file(out.join(name)) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(fail(error)),
            _ => {}
        }
    }
    write_atomic(out, PLANNED, &json).map_err(|error| StoredError::new(out, error))?;
    let mut options = OpenOptions::new();
    let options = if resume { options.append(true) } else { options.write(true).truncate(true) };
    let mut file = options.create(true).open(out.join(FINISHED)).map_err(fail)?;
    // The last line may be incomplete, so start a new one.
    if resume {
        file.write_all(b"\n").map_err(fail)?;
    }
    Ok(FinishedRuns { file, error: None, unwritten: Vec::new(), violations: Vec::new() })
}

/// Returns the summaries of the most recent executions, oldest first.
pub fn times(out: &Path) -> Vec<Json> {
    let text = String::from_utf8(read_file(&out.join(TIMES)).unwrap_or_default()).unwrap_or_default();
    let times: Vec<Json> = text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect();
    times[times.len().saturating_sub(MAX_TIMES)..].to_vec()
}

/// Reads results from a file or from a suite directory, which may be incomplete.
pub fn read(path: &Path) -> Result<SuiteResults, StoredError> {
    CampaignResults::read(path).map(|results| results.suite).map_err(|error| match error {
        CampaignError::Unreadable { path, reason } => StoredError { path, reason },
        error => StoredError::new(path, error),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn write_error_names_the_unstored_violations() {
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
        assert!(error.to_string().ends_with("not stored: redis/set, seed 7: element 3 was lost"), "{error}");
    }
}
