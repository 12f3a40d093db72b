//! Finds the violations of runs that were killed before they checked their history.

use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use checkers::Verdict;
use results::internal::StoredPlan;
use results::run_results::RunResults;
use results::store::{file, read_file, write_atomic};

use super::case::Case;
use super::process::{THIS_PROGRAM, printed_json};
use super::run_files::RUNS;
use super::signals;
use crate::engine::workload_file::{Custom, is_withheld};

/// `check` has its own time limit, so this one only catches a hung process.
const CHECK_TIMEOUT: Duration = Duration::from_secs(15 * 60);
/// A file in an unfinished run with the size of the history in which a check found no violation. Without
/// it, every retry would check the runs of all earlier attempts again.
const CHECKED: &str = "checked-bytes";

/// Checks the unfinished runs of all attempts in a suite's directory. A run with a violation gets its
/// result files, so that reading the campaign finds it. Returns a problem for each run that may have
/// a violation and did not get them. Only the checker programs of `cases` may run.
pub(crate) fn check_unfinished(dir: &Path, cases: &[Case]) -> Vec<String> {
    let trusted: Vec<&[String]> = cases.iter().flat_map(|case| [&case.run[..], &case.control]).collect();
    let roots = subdirectories(&dir.join(RUNS)).filter(|root| {
        let name = root.file_name().unwrap_or_default().to_string_lossy();
        name.split_once('.').is_some_and(|(attempt, _)| dir.join("attempts").join(attempt).exists())
    });
    // Version 0.1.0 has no attempts, and one root for all runs.
    let roots = roots.chain((!dir.join("attempts").exists()).then(|| dir.join(RUNS)));
    let runs = roots.flat_map(|root| subdirectories(&root)).flat_map(|kind| subdirectories(&kind));
    let lacks_results = |run: &PathBuf| !run.join(file::RESULTS).exists();
    let problems = runs.filter(lacks_results).filter_map(|run| {
        let problem = match violation(&run, &trusted).transpose()? {
            Ok(found) => format!("has a violation that cannot be stored; make it writable: {}", found.reason),
            Err(error) => {
                format!("cannot be checked ({error}); remove the cause, or delete the run to ignore it")
            }
        };
        // An attempt that is still running may have finished the run in the meantime.
        (run.exists() && lacks_results(&run))
            .then(|| format!("the unfinished run {} {problem}", run.display()))
    });
    problems.collect()
}

fn subdirectories(dir: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir())).map(|entry| entry.path())
}

/// Returns the results of a run that reported none, if what it recorded contains a violation. `trusted`
/// has the arguments of the runs whose checker programs may run.
pub(super) fn violation(run: &Path, trusted: &[&[String]]) -> io::Result<Option<RunResults>> {
    let stored: Option<RunResults> =
        read_file(&run.join(file::RESULTS)).ok().and_then(|text| serde_json::from_slice(&text).ok());
    let results = if stored.is_some() { stored } else { check_once(run, trusted)? };
    Ok(results.filter(|results| results.verdict == Verdict::Invalid))
}

fn check_once(run: &Path, trusted: &[&[String]]) -> io::Result<Option<RunResults>> {
    // Both files are written before the first operation.
    if !run.join(file::PLAN).try_exists()? || !run.join(file::HISTORY).try_exists()? {
        return Ok(None);
    }
    let size = run.join(file::HISTORY).metadata()?.len().to_string();
    if read_file(&run.join(CHECKED)).is_ok_and(|checked| checked == size.as_bytes()) {
        return Ok(None);
    }
    if signals::stopped().is_some() {
        return Err(io::Error::other("a signal stopped this process"));
    }
    let results = check(run, trusted_workload(run, trusted))?;
    if results.verdict != Verdict::Invalid {
        if is_withheld(&results) {
            return Err(io::Error::other("its checker program runs only when its suite is resumed"));
        }
        let _ = write_atomic(run, CHECKED, size.as_bytes());
    }
    Ok(Some(results))
}

/// Returns the `--workload` of a run, if one of the `trusted` runs has the same.
fn trusted_workload(run: &Path, trusted: &[&[String]]) -> Option<String> {
    let plan = StoredPlan::read(&serde_json::from_slice(&read_file(&run.join(file::PLAN)).ok()?).ok()?);
    let source = plan.workload_source?;
    let definition = plan.workload_definition?;
    let mut workloads = trusted.iter().filter_map(|words| Custom::of_words(words));
    Some(workloads.find(|custom| custom.source == source && custom.to_json() == definition)?.source)
}

fn check(run: &Path, workload: Option<String>) -> io::Result<RunResults> {
    let run = std::path::absolute(run)?;
    let mut command = Command::new(THIS_PROGRAM);
    command.args(["check", "--json"]).arg(&run).args(workload.map(|source| format!("--workload={source}")));
    // Only a violation is stored in the run. Any other verdict on part of a history would pass for the
    // result of the whole run, which another attempt may even be executing still.
    let scratch = machines::temporary::directory()?;
    let printed = printed_json(command.arg("--out").arg(scratch.path()), CHECK_TIMEOUT)?;
    let results: RunResults = serde_json::from_value(printed)?;
    if results.verdict == Verdict::Invalid {
        for name in [file::RESULTS, file::REPORT, file::SUMMARY, file::COUNTEREXAMPLE] {
            if let Ok(contents) = std::fs::read(scratch.path().join(name)) {
                let _ = write_atomic(&run, name, &contents);
            }
        }
    }
    Ok(results)
}
