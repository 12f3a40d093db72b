//! Executes one run in a child process, because the sandbox requires that and because it isolates
//! failures.

use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use results::run_results::RunResults;
use results::store::file::LATEST;
use serde_json::Value as Json;

use super::process::{THIS_PROGRAM, printed_json};
use super::recover;
use crate::engine::run::context::{FromSuite, SUITE_VARIABLE};
use crate::engine::run::shared::journal::JOURNAL;

/// What a run's process left.
pub(super) struct Ended {
    /// What it printed, or else the violation that is in its directory.
    pub(super) results: Option<RunResults>,
    /// Why it printed no results.
    pub(super) failure: Option<String>,
    pub(super) dir: Option<PathBuf>,
}

/// Executes a run under `root`.
pub(super) fn run(
    program: &Path,
    words: &[String],
    seed: u64,
    root: &Path,
    limit: Duration,
    from_suite: &FromSuite,
) -> Ended {
    let mut command = Command::new(THIS_PROGRAM);
    command.arg0(program).arg("run").args(words);
    command.args(["--seed", &seed.to_string(), "--json", "--quiet", "--out"]).arg(root);
    command.env(SUITE_VARIABLE, serde_json::json!(from_suite).to_string());
    let printed = printed_json(&mut command, limit).map_err(|error| error.to_string());
    let dir = root.join(LATEST).read_link().ok().map(|run| root.join(run)).filter(|dir| dir.is_dir());
    // On existing servers, a run with the expected result can still endanger or leave data.
    if let (Ok(printed), Some(dir)) = (&printed, &dir)
        && dir.join(JOURNAL).exists()
    {
        for warning in printed["warnings"].as_array().into_iter().flatten().filter_map(Json::as_str) {
            machines::output::err(format_args!("warning: {}", results::text::visible(warning)));
        }
    }
    let results =
        printed.and_then(|printed| serde_json::from_value(printed).map_err(|error| error.to_string()));
    let failure = match results {
        Ok(results) => return Ended { results: Some(results), failure: None, dir },
        Err(failure) => Some(failure),
    };
    match dir.as_deref().map_or(Ok(None), |dir| recover::violation(dir, &[words])) {
        Ok(results) => Ended { results, failure, dir },
        // The caller must not remove or move a history that has yet to be checked.
        Err(_) => Ended { results: None, failure, dir: None },
    }
}
