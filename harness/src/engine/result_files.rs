//! Writes the result files of a run, for `run`, `check` and `report`.

use std::io::{self, Write};

use checkers::{History, jsonl};
use results::overview::Overview;
use results::run_results::RunResults;
use results::store::RunDir;
use results::summary::Summary;

use crate::engine::check::CheckOutput;

type AnyError = Box<dyn std::error::Error>;

/// Writes `results.json`, the counterexample, the report and the summary.
pub(crate) fn write_results(
    dir: &RunDir,
    checked: &CheckOutput,
    overview: &Overview,
    history: &History,
) -> Result<(), AnyError> {
    dir.write_file(results::store::file::RESULTS, &results_json(&checked.results, overview)?)?;
    let name = results::store::file::COUNTEREXAMPLE;
    match &checked.counterexample {
        Some(part) => dir.write_file(name, &lines(part)?)?,
        // A counterexample from an earlier check would contradict this result.
        None => match std::fs::remove_file(dir.join(name)) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(error.into()),
            _ => {}
        },
    }
    write_pages(dir, &checked.results, || overview, history)
}

/// Writes `report.html` and `summary.md`.
pub(crate) fn write_pages<'o>(
    dir: &RunDir,
    results: &RunResults,
    overview: impl Fn() -> &'o Overview,
    history: &History,
) -> Result<(), AnyError> {
    results::report::write_with(dir, results, &overview, history)?;
    let summary = Summary { results, report: Some(results::store::file::REPORT) }.with(overview());
    dir.write_file(results::store::file::SUMMARY, summary.markdown().as_bytes())?;
    Ok(())
}

/// Returns the contents of `results.json`.
pub(crate) fn results_json(results: &RunResults, overview: &Overview) -> serde_json::Result<Vec<u8>> {
    Ok((serde_json::to_string_pretty(&overview.with_results(results))? + "\n").into_bytes())
}

/// Encodes a history as JSON lines.
pub(crate) fn lines(history: &History) -> std::io::Result<Vec<u8>> {
    let mut lines = Vec::new();
    write_lines(&mut lines, history)?;
    Ok(lines)
}

/// Writes the history as JSON lines.
///
/// Timestamps in imported histories may decrease slightly, which this format forbids, so each is raised
/// to at least the previous one. Precedence depends only on the order of events.
pub(crate) fn write_lines(out: &mut impl Write, history: &History) -> io::Result<()> {
    let (mut line, mut latest) = (Vec::new(), 0);
    for (index, event) in history.events().enumerate() {
        let mut event = event.to_event();
        latest = event.time.max(latest);
        event.time = latest;
        line.clear();
        jsonl::write_event(&mut line, index as u64, &event)?;
        out.write_all(&line)?;
    }
    Ok(())
}
