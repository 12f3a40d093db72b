//! When a check replaces the judgement that a run has stored.

use std::path::PathBuf;

use checkers::{History, Verdict};
use results::run_results::RunResults;
use results::store::{RunDir, file};

use crate::check::CheckOutput;
use crate::commands::run::write_results;
use crate::output;

/// Stores the answer to the run's own question, unless a verdict or evidence would be lost. Returns the path of the
/// report if it was written. A folder that cannot be written does not change the verdict.
pub(super) fn refresh(
    run: &RunDir,
    stored: Option<&RunResults>,
    checked: &CheckOutput,
    history: &History,
) -> Option<PathBuf> {
    let loses_evidence = checked.counterexample.is_none() && run.join(file::COUNTEREXAMPLE).exists();
    if loses_evidence || stored.is_some_and(|stored| !may_replace(stored, &checked.results)) {
        note_unchanged(stored);
        return None;
    }
    match write_results(run, checked, history) {
        Ok(()) => Some(run.join(file::REPORT)),
        Err(error) => {
            output::err(format_args!("note: this judgement is not stored: {error}"));
            None
        }
    }
}

/// The same outcome, a violation that was missed, or a decision where the checkers had none.
fn may_replace(stored: &RunResults, new: &RunResults) -> bool {
    new.exit_code == stored.exit_code
        || new.verdict == Verdict::Invalid
        || stored.exit_code == crate::exit::Exit::Unknown.code()
}

/// Says that the run keeps its judgement, and how to store the new one.
pub(super) fn note_unchanged(stored: Option<&RunResults>) {
    let verdict = stored.map(|stored| format!(" (its verdict is `{}`)", stored.verdict)).unwrap_or_default();
    output::err(format_args!(
        "note: the stored run is unchanged{verdict}; --save or --out DIR stores this judgement"
    ));
}
