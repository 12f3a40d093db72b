//! The files that `check` writes on request: `--report`, `--counterexample`, `--save` and `--out`.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use checkers::{History, Verdict};
use machines::output;
use results::internal::StoredPlan;
use results::overview::Overview;
use results::report::{self, ReportInput};
use results::store::{RunDir, file, write_atomic};
use results::summary::Summary;

use super::AnyError;
use crate::commands::cli::CheckArgs;
use crate::engine::check::CheckOutput;
use crate::engine::result_files::{lines, results_json};

/// The files that a check produces.
const RESULT_FILES: [&str; 4] = [file::RESULTS, file::REPORT, file::SUMMARY, file::COUNTEREXAMPLE];
/// The files that identify a directory as a run or a suite.
const RUN_FILES: [&str; 4] = [file::HISTORY, file::PLAN, file::SCHEDULE, "suite.json"];

/// The output files requested on the command line.
pub(super) struct Outputs<'a> {
    pub(super) args: &'a CheckArgs,
    pub(super) run: Option<&'a RunDir>,
}

fn unwritable(path: &Path, error: &std::io::Error) -> AnyError {
    format!("cannot write {}: {error}", path.display()).into()
}

fn same_file(one: &Path, other: &Path) -> bool {
    let identity = |path: &Path| fs::metadata(path).ok().map(|file| (file.dev(), file.ino()));
    identity(one).is_some_and(|one| Some(one) == identity(other))
}

impl Outputs<'_> {
    /// Returns whether the results go to a separate directory.
    pub(super) fn has_dir(&self) -> bool {
        self.args.save || self.args.out.is_some()
    }

    /// Returns whether any file was requested.
    pub(super) fn any(&self) -> bool {
        self.has_dir() || self.args.report.is_some() || self.args.counterexample.is_some()
    }

    /// Rejects outputs that would overwrite `input` or the files of a run or suite.
    pub(super) fn validate(&self, input: &Path) -> Result<(), AnyError> {
        if self.args.save && self.run.is_none() {
            return Err(
                "--save stores the result in a run's directory; for a history file use --out DIR".into()
            );
        }
        let mut written: Vec<PathBuf> =
            self.args.report.iter().chain(&self.args.counterexample).cloned().collect();
        if let Some(out) = &self.args.out {
            if let Some(name) = RUN_FILES.iter().find(|name| out.join(name).exists()) {
                let out = out.display();
                return Err(format!(
                    "--out {out}: this directory contains {name}, so it holds a run or suite; choose \
                     another directory"
                )
                .into());
            }
            let earlier = fs::read(out.join(file::RESULTS))
                .ok()
                .map(|text| serde_json::from_slice::<serde_json::Value>(&text));
            if earlier.is_some_and(|results| {
                !results.is_ok_and(|results| StoredPlan::read(&results["plan"]).check.is_some())
            }) {
                let out = out.display();
                return Err(format!(
                    "--out {out}: its results.json was not written by `check`; choose another directory"
                )
                .into());
            }
            written.extend(RESULT_FILES.map(|name| out.join(name)));
        }
        let of_run =
            self.run.iter().flat_map(|run| RESULT_FILES.iter().chain(&RUN_FILES).map(|name| run.join(name)));
        for kept in of_run.chain([input.to_owned()]) {
            if let Some(path) = written.iter().find(|path| same_file(path, &kept)) {
                return Err(
                    format!("{} is part of the input; choose another output path", path.display()).into()
                );
            }
        }
        if let Some(page) = &self.args.report {
            // Fail early, because the check may take minutes.
            fs::OpenOptions::new()
                .create(true)
                .append(true)
                .open(page)
                .map_err(|error| unwritable(page, &error))?;
        }
        Ok(())
    }

    /// Writes the requested files and returns the path of the report, if any.
    pub(super) fn write(
        &self,
        checked: &CheckOutput,
        overview: &Overview,
        history: &History,
    ) -> Result<Option<PathBuf>, AnyError> {
        let page = |files| match self.run {
            Some(run) => report::render_run(run, &checked.results, || overview, history, files),
            None => {
                report::render(&ReportInput { files, ..ReportInput::of_history(&checked.results, history) })
            }
        };
        match (&self.args.counterexample, &checked.counterexample) {
            (Some(path), Some(part)) => {
                fs::write(path, lines(part)?).map_err(|error| unwritable(path, &error))?
            }
            (Some(path), None) if checked.results.verdict == Verdict::Invalid || path.exists() => {
                output::err(format_args!(
                    "warning: {} was not written: --counterexample needs a violation of linearizability that is reduced \
                 within --check-limit; --json and --report have all other evidence",
                    path.display()
                ))
            }
            _ => {}
        }
        if let Some(path) = &self.args.report {
            fs::write(path, page(Vec::new())).map_err(|error| unwritable(path, &error))?;
        }
        let dir = match self.run.filter(|_| self.args.save) {
            Some(run) => Some(run.create_check(SystemTime::now())?),
            None => self.args.out.clone(),
        };
        if let Some(dir) = &dir {
            let counterexample = checked.counterexample.as_ref().map(|_| file::COUNTEREXAMPLE);
            let files = counterexample.into_iter().chain([file::RESULTS, file::SUMMARY]).map(str::to_owned);
            write_dir(dir, checked, overview, &page(files.collect()))?;
        }
        Ok(dir.map(|dir| dir.join(file::REPORT)).or_else(|| self.args.report.clone()))
    }
}

/// Writes the result files. The plan and history are omitted so that `serve` does not list the directory
/// as a run.
fn write_dir(dir: &Path, checked: &CheckOutput, overview: &Overview, page: &str) -> Result<(), AnyError> {
    fs::create_dir_all(dir).map_err(|error| unwritable(dir, &error))?;
    let earlier = dir.join(file::COUNTEREXAMPLE);
    match &checked.counterexample {
        Some(part) => write_atomic(dir, file::COUNTEREXAMPLE, &lines(part)?)?,
        // Remove the counterexample of the result that is being replaced.
        None if earlier.exists() && dir.join(file::RESULTS).exists() => {
            fs::remove_file(&earlier).map_err(|error| unwritable(&earlier, &error))?;
        }
        None => {}
    }
    let results = &checked.results;
    write_atomic(dir, file::RESULTS, &results_json(results, overview)?)?;
    write_atomic(dir, file::REPORT, page.as_bytes())?;
    Ok(write_atomic(
        dir,
        file::SUMMARY,
        Summary { results, report: Some(file::REPORT) }.with(overview).markdown().as_bytes(),
    )?)
}
