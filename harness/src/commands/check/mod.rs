//! `stormglass check`: judges a stored run, or somebody else's history, again.

use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;

use checkers::History;
use results::compose::{Trouble, trouble_told};
use results::coverage::Demands;
use results::report::ReportInput;
use results::run_results::RunResults;
use results::store::RunDir;
use serde_json::{Value as Json, json};

use crate::cli::args::CheckArgs;
use crate::commands::complain;
use crate::commands::run::{lines, say_results, write_results};
use crate::exit::Exit;
use crate::judge::{Case, Detail, Judged, Options, judge_with};
use crate::{memory, say};

mod choice;
mod decided;
pub(super) mod file;

use choice::choose;
use file::Found;

type AnyError = Box<dyn std::error::Error>;

/// Judges.
pub fn check(args: &CheckArgs) -> ExitCode {
    memory::guard(args.json);
    let judged = match file::find(&args.path) {
        Ok(Found::Run) => check_run(args),
        Ok(Found::File(path)) => check_file(args, &path),
        Err(error) => Err(error),
    };
    match judged {
        Ok((results, report)) => {
            say_results(&results, report.as_deref(), Some(&args.path.display().to_string()), args.json);
            memory::finish(results.exit_code);
            ExitCode::from(results.exit_code)
        }
        Err(error) => complain(Exit::BadInput, &error).into(),
    }
}

/// A run of ours: its own workload, its own demands; the results are written again.
fn check_run(args: &CheckArgs) -> Result<(RunResults, Option<String>), AnyError> {
    let dir = RunDir::open(&args.path)?;
    let stored = dir.load()?;
    if let Some(sentence) = stored.incomplete() {
        say::err(format_args!("note: {sentence}"));
    }
    let history = stored.history.ok_or("there is no history.jsonl in this run, so nothing can be judged")?;
    let plan = stored.plan.unwrap_or(Json::Null);
    let checkers = choose(&history, args, Some(&plan))?;
    let classes = plan["faults"].as_array().into_iter().flatten().filter_map(Json::as_str);
    let history = Arc::new(history);
    let options = Options { shared: Some(history.clone()), detail: Detail::Full };
    let judged = judge_with(
        &options,
        Case {
            history: &history,
            checkers,
            demands: Demands::of_run(classes),
            is_run: true,
            // What went wrong with us then is not in the history. An interrupted or killed run is a
            // prefix of a run, and judged for what it shows.
            trouble: match &stored.results {
                Some(results) if results.exit_code == Exit::HarnessFailure.code() => {
                    Trouble::Failed(trouble_told(&results.reason).to_owned())
                }
                _ => Trouble::None,
            },
            limit: args.check_limit,
            seed: plan["seed"].as_u64(),
            plan,
        },
    );
    write_results(&dir, &judged, &history)?;
    let report = dir.join(results::store::file::REPORT).display().to_string();
    Ok((judged.results, Some(report)))
}

/// A file: whatever checkers the user names.
fn check_file(args: &CheckArgs, path: &Path) -> Result<(RunResults, Option<String>), AnyError> {
    let history = file::fit_keys(file::read(path, args.format)?, args)?;
    let checkers = choose(&history, args, None)?;
    if let Some(page) = args.report.as_deref() {
        // Asked before the verdict, which may take minutes and would be lost.
        let opened = std::fs::OpenOptions::new().create(true).append(true).open(page);
        opened.map_err(|error| format!("cannot write {}: {error}", page.display()))?;
    }
    let history = Arc::new(history);
    let shows_detail = args.json || args.report.is_some() || args.counterexample.is_some();
    let detail = if shows_detail { Detail::Full } else { Detail::Summary };
    let options = Options { shared: Some(history.clone()), detail };
    let Judged { results, counterexample } = judge_with(
        &options,
        Case {
            history: &history,
            checkers,
            demands: Demands::of_file(),
            is_run: false,
            trouble: Trouble::None,
            limit: args.check_limit,
            plan: path.file_name().map_or(Json::Null, |name| json!({"file": name.to_string_lossy()})),
            seed: None,
        },
    );
    if let Some((file, part)) = args.counterexample.as_deref().zip(counterexample.as_ref()) {
        let written = lines(part).and_then(|lines| std::fs::write(file, lines));
        written.map_err(|error| format!("cannot write {}: {error}", file.display()))?;
    }
    let report = args.report.as_deref().map(|page| write_report(page, &results, &history)).transpose()?;
    Ok((results, report))
}

fn write_report(page: &Path, results: &RunResults, history: &History) -> Result<String, AnyError> {
    let text = results::report::render(&ReportInput::of_history(results, history));
    std::fs::write(page, text).map_err(|error| format!("cannot write {}: {error}", page.display()))?;
    Ok(page.display().to_string())
}
