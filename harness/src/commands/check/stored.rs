//! Decides whether a new check replaces the results stored in a run.

use std::path::PathBuf;

use checkers::{History, Verdict};
use machines::output;
use results::overview::Overview;
use results::run_results::RunResults;
use results::store::{RunDir, file};

use crate::engine::check::CheckOutput;
use crate::engine::result_files::write_results;

/// Stores the result of repeating the run's original check, unless a verdict or evidence would be lost.
/// Returns the path of the report if it was written. A write error does not change the verdict.
pub(super) fn refresh(
    run: &RunDir,
    stored: Option<&RunResults>,
    checked: &CheckOutput,
    overview: &Overview,
    history: &History,
) -> Option<PathBuf> {
    let loses_evidence = checked.counterexample.is_none() && run.join(file::COUNTEREXAMPLE).exists();
    let is_partial = stored.is_some() && crate::engine::workload_file::is_withheld(&checked.results);
    if loses_evidence || is_partial || stored.is_some_and(|stored| !may_replace(stored, &checked.results)) {
        note_unchanged(stored);
        return None;
    }
    match write_results(run, checked, overview, history) {
        Ok(()) => Some(run.join(file::REPORT)),
        Err(error) => {
            output::err(format_args!("note: this result is not stored: {error}"));
            None
        }
    }
}

/// Returns whether `new` has the same outcome, finds a violation, or replaces an `unknown`.
fn may_replace(stored: &RunResults, new: &RunResults) -> bool {
    new.exit_code == stored.exit_code
        || new.verdict == Verdict::Invalid
        || stored.exit_code == machines::exit::Exit::Unknown.code()
}

/// Prints a note that the stored results are unchanged, and how to store the new ones.
pub(super) fn note_unchanged(stored: Option<&RunResults>) {
    let verdict =
        stored.map(|stored| format!(" (its verdict is `{}`)", stored.outcome())).unwrap_or_default();
    output::err(format_args!(
        "note: the stored run is unchanged{verdict}; --save or --out DIR stores this result"
    ));
}
