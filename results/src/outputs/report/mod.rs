//! Renders `report.html`, a single file that works offline.
//!
//! Start at [`render`]. The scripts of the page are in `results/report/`.
//!
//! The timeline, the charts and the logs share one time range, and a fault class has one colour. Text from servers
//! and users is never parsed as HTML.
//!
//! # How to add
//!
//! - **Section of the report.** A module in `results/report/sections/`, and `results/report/main.js`.
//!   `results/src/outputs/page/bundle.rs` describes the module syntax.
//! - **Column in the results and the report.** A `#[serde(default)]` field in the table's struct, such as in
//!   `results/src/record/impact.rs`, and its module in `results/report/sections/`. This extends a released type, so
//!   first move that to `compat` and give the product a `#[non_exhaustive]` one.
//! - **Rule of the lock, set or queue checker.** Also its picture, in `scene/{locks,losses}.rs`.

mod columns;
mod data;
mod errors;
mod logs;
mod messages;
mod operations;
mod overview;
mod scene;
mod sentences;
mod trim;
mod workers;

use std::fs;
use std::path::Path;

use checkers::History;
use checkers::internal::cold;

use crate::account::overview::Overview;
use crate::outputs::page::{Page, script_json};
use crate::record::deployment::STEP_LOG_PREFIX;
use crate::record::run_results::RunResults;
use crate::record::store::{RunDir, StoreError, file};
use crate::text::natural_key;

pub use logs::Log;

#[doc(hidden)]
pub use crate::compat::report::*;

const MAX_LINKED_FILES: usize = 200;

/// The input of a report. Sections without data are omitted.
#[derive(Clone, Debug)]
pub struct ReportInput<'a> {
    /// The verdict, check results and statistics.
    pub results: &'a RunResults,
    /// The history that was checked.
    pub history: &'a History,
    /// The contents of `schedule.json`.
    pub schedule: Option<&'a serde_json::Value>,
    /// Excerpts from the server logs.
    pub logs: Vec<Log>,
    /// Files to link to, relative to the report.
    pub files: Vec<String>,
}

impl<'a> ReportInput<'a> {
    /// Creates the input for a history that has no run directory.
    pub fn of_history(results: &'a RunResults, history: &'a History) -> Self {
        ReportInput { results, history, schedule: None, logs: Vec::new(), files: Vec::new() }
    }
}

/// Renders the report as an HTML document.
pub fn render(input: &ReportInput<'_>) -> String {
    let overview = Overview::of(input.results, input.history);
    page(input, || &overview, || input.logs.clone(), None)
}

/// `run_name` is the name of the run's directory, which is the only date that a run of version 0.1 has.
fn page<'o>(
    input: &ReportInput<'_>,
    overview: impl FnOnce() -> &'o Overview,
    logs: impl FnOnce() -> Vec<Log>,
    run_name: Option<&str>,
) -> String {
    let results = input.results;
    let mut data = data::value(input, overview, logs);
    data["run_name"] = run_name.into();
    let explained = |part: &str| data["explanation"][part].as_str().unwrap_or_default();
    Page {
        title: &format!("{} · {} · {}", results.outcome(), explained("title"), results.title()),
        summary: explained("sentence"),
        data: &script_json(&data),
        module: "main.js",
        allows_fetch: false,
    }
    .render()
}

/// Writes `report.html` to the run directory, including the schedule, logs and links to the run's files.
/// `overview` is called while another thread encodes the operations.
///
/// # Errors
/// Returns [`StoreError::Io`] if the file cannot be written.
pub fn write_with<'o>(
    run: &RunDir,
    results: &RunResults,
    overview: impl FnOnce() -> &'o Overview,
    history: &History,
) -> Result<(), StoreError> {
    let mut files = Vec::new();
    for name in [
        file::HISTORY,
        file::COUNTEREXAMPLE,
        crate::record::messages::MESSAGES,
        file::RESULTS,
        file::PLAN,
        file::SCHEDULE,
        file::SUMMARY,
        file::LOG,
    ] {
        // The summary does not exist yet; it is written after the report.
        if name == file::SUMMARY || run.join(name).exists() {
            files.push(name.to_owned());
        }
    }
    let budget = MAX_LINKED_FILES.saturating_sub(files.len());
    files.extend(step_logs(run).into_iter().chain(node_files(run)).take(budget));
    run.write_file(file::REPORT, render_run(run, results, overview, history, files).as_bytes())
}

/// Renders the report of a run with links to `files`, whose paths are relative to the report.
pub fn render_run<'o>(
    run: &RunDir,
    results: &RunResults,
    overview: impl FnOnce() -> &'o Overview,
    history: &History,
    files: Vec<String>,
) -> String {
    let schedule =
        fs::read(run.join(file::SCHEDULE)).ok().and_then(|text| serde_json::from_slice(&text).ok());
    let mut logs: Vec<String> = node_files(run).into_iter().filter(|path| path.ends_with(".log")).collect();
    logs.extend(step_logs(run));
    let violation = results.headline.as_ref().and_then(|headline| headline.time);
    let read_logs = || logs::read(run, history, &logs, violation);
    let dir = fs::canonicalize(run.path()).unwrap_or_default();
    let input = ReportInput { results, history, schedule: schedule.as_ref(), logs: Vec::new(), files };
    page(&input, overview, read_logs, dir.file_name().and_then(|name| name.to_str()))
}

fn sorted_names(dir: &Path) -> Vec<String> {
    let entries = fs::read_dir(dir).into_iter().flatten();
    let mut names: Vec<String> =
        entries.filter_map(|entry| entry.ok()?.file_name().into_string().ok()).collect();
    cold::sort_by(&mut names, |a, b| natural_key(a).cmp(&natural_key(b)));
    names
}

/// Returns the logs of the Compose services that have run once.
fn step_logs(run: &RunDir) -> Vec<String> {
    let mut names = sorted_names(run.path());
    names.retain(|name| name.starts_with(STEP_LOG_PREFIX) && name.ends_with(".log"));
    names
}

/// Returns the sorted paths of the files directly in each `nodes/<name>/`, relative to the run
/// directory.
fn node_files(run: &RunDir) -> Vec<String> {
    let nodes = run.join(file::NODES);
    let mut files = Vec::new();
    for node in sorted_names(&nodes) {
        for name in sorted_names(&nodes.join(&node)) {
            if nodes.join(&node).join(&name).is_file() {
                files.push(format!("{}/{node}/{name}", file::NODES));
            }
        }
    }
    files
}

#[cfg(test)]
mod tests;
