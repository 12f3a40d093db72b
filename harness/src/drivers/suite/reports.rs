//! Writes and prints the results of a suite, a shard or a merge.

use std::fs::{self, OpenOptions};
use std::io::{self, IsTerminal, Write};
use std::path::Path;
use std::process::ExitCode;
use std::time::SystemTime;

use machines::output::{self, print_json};
use results::internal::Handover;
use results::store::{write_atomic, write_json_atomic};
use results::suite::campaign::{CampaignError, CampaignResults};
use results::suite::{CaseResult, SuiteResults};
use serde_json::json;

use super::stored::{self, JUNIT, PAGE, RESULTS, SUMMARY, StoredError, TIMES};
use crate::drivers::suite::job_summary::JobSummary;

/// Writes the results as JSON, JUnit XML, Markdown and HTML.
pub(crate) fn write(out: &Path, results: &CampaignResults) -> Result<(), StoredError> {
    let store = |name, contents: &[u8]| write_atomic(out, name, contents).map_err(io::Error::other);
    // Each file is rendered only after the previous one is freed.
    let all = || {
        fs::create_dir_all(out)?;
        let reports = || {
            store(JUNIT, results.junit().map_err(io::Error::other)?.as_bytes())?;
            store(SUMMARY, results.markdown().as_bytes())?;
            store(PAGE, results.page().as_bytes())
        };
        let (json, reports) =
            in_parallel(|| write_json_atomic(out, RESULTS, results).map_err(io::Error::other), reports);
        json.and(reports)?;
        append_time(out, results)
    };
    all().map_err(|error| StoredError::new(out, error))
}

/// Appends a summary of this execution to `times.jsonl`.
fn append_time(out: &Path, results: &CampaignResults) -> io::Result<()> {
    let cases = &results.suite.cases;
    let seconds: Vec<f64> = cases.iter().filter_map(CaseResult::median_seconds).collect();
    let line = json!({
        "at": SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_secs(),
        "line": results.summary_line(),
        "exit_code": results.exit_code(),
        "runs": cases.iter().map(|case| case.runs.len()).sum::<usize>(),
        "met": cases.iter().map(CaseResult::met).sum::<usize>(),
        "seconds": (!seconds.is_empty()).then(|| seconds.iter().sum::<f64>() / seconds.len() as f64),
    });
    let mut times = OpenOptions::new().append(true).create(true).open(out.join(TIMES))?;
    times.write_all(format!("{line}\n").as_bytes())
}

/// Runs `other` on a thread while this one runs `own`. Large campaigns spend seconds on each.
pub(crate) fn in_parallel<A: Send, B>(other: impl FnOnce() -> A + Send, own: impl FnOnce() -> B) -> (A, B) {
    std::thread::scope(|scope| {
        let (other, own) = (scope.spawn(other), own());
        (other.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)), own)
    })
}

/// Continues the trend of the results in `previous`, which do not exist yet for the first campaign.
pub(crate) fn follow(results: &mut CampaignResults, previous: &Path, read: Result<Handover, CampaignError>) {
    match read {
        Ok(handover) => handover.pass_to(results),
        Err(_) if !previous.is_file() && !previous.join(RESULTS).exists() => {
            results
                .notes
                .push(format!("{} has no previous results, so a new trend begins", previous.display()));
        }
        Err(error) => results.notes.push(format!("a new trend begins: {error}")),
    }
}

/// Starts the `times.jsonl` of a new directory with the executions in `previous`.
pub(crate) fn inherit_trend(previous: &Path, out: &Path) {
    if !out.join(TIMES).exists() {
        let lines: String = stored::times(previous).iter().map(|line| line.to_string() + "\n").collect();
        // `write` reports a directory that cannot be written.
        let _ = fs::create_dir_all(out).and_then(|()| fs::write(out.join(TIMES), lines));
    }
}

/// A log gets whole lines, so that a sentence can be searched for and a command can be copied.
fn summary_width() -> usize {
    const LOG_WIDTH: usize = 2000;
    let stdout = io::stdout();
    let has_width = stdout.is_terminal() || std::env::var_os("COLUMNS").is_some();
    if has_width { output::width(&stdout) } else { LOG_WIDTH }
}

/// Prints the results and appends them to the GitHub job summary, if there is one.
pub(crate) fn print(results: &CampaignResults, out: &Path, json: bool) -> ExitCode {
    if json {
        print_json(results);
    } else {
        output::out(results.terminal(out, summary_width()).trim_end());
        output::out(format_args!("\nresults  {}", out.join(PAGE).display()));
    }
    JobSummary::open().append(|| results.job_summary());
    ExitCode::from(results.exit_code())
}

/// Writes the results as JSON, JUnit XML, Markdown and HTML.
pub fn write_results(out: &Path, results: &SuiteResults) -> Result<(), StoredError> {
    write(out, &results.clone().into())
}
