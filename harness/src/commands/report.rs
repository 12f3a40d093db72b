//! `stormglass report`: regenerates the report of a stored run, even an incomplete one.

use std::path::Path;
use std::time::Duration;

use checkers::Verdict;
use machines::exit::Exit;
use machines::output::{self, print_error};
use results::overview::Overview;
use results::run_results::RunResults;
use results::store::RunDir;
use results::store::file::{HISTORY, PLAN};
use serde_json::Value as Json;

use crate::commands::cli::{ReportArgs, ReportFlags};
use crate::drivers::failure_search::shrink::case::run_meant_by;
use crate::engine::check::{CheckInput, check_history};
use crate::engine::result_files::write_pages;

type AnyError = Box<dyn std::error::Error>;

/// Writes `report.html` and `summary.md` from the stored files.
pub fn report(args: &ReportArgs) -> Exit {
    command(&ReportFlags { run: args.run.clone(), open: false })
}

pub(crate) fn command(args: &ReportFlags) -> Exit {
    let written = write_report(args).inspect(|path| output::out(path));
    match written.and_then(|path| if args.open { open(&path) } else { Ok(()) }) {
        Ok(()) => Exit::Valid,
        Err(error) => print_error(Exit::BadInput, &error),
    }
}

fn open(report: &str) -> Result<(), AnyError> {
    let words = std::env::var("BROWSER").ok().and_then(|text| shlex::split(&text)).unwrap_or_default();
    let program = words.first().map_or("xdg-open", String::as_str);
    let mut browser = std::process::Command::new(program);
    let problem = match browser.args(words.iter().skip(1)).arg(std::path::absolute(report)?).status() {
        Ok(status) if status.success() => return Ok(()),
        Ok(status) => status.to_string(),
        Err(error) => error.to_string(),
    };
    Err(format!("`{program}` cannot open the report ({problem}); set BROWSER, or use `stormglass serve`")
        .into())
}

fn write_report(args: &ReportFlags) -> Result<String, AnyError> {
    let run = run_meant_by(&args.run)?;
    let dir = RunDir::open(&run)?;
    let Loaded { history, results, damage } = load(&dir, &run)?;
    if history.is_none() && results.plan().check.is_some() {
        return Err("this is a result stored by `check`, without its history; run that check again".into());
    }
    if let Some(damage) = damage.filter(|_| dir.join(results::store::file::REPORT).exists()) {
        return Err(format!("{damage}; the existing report is unchanged").into());
    }
    let history = history.unwrap_or_default();
    let overview = std::cell::OnceCell::new();
    write_pages(
        &dir,
        &results,
        || overview.get_or_init(|| Overview::of_stored(dir.path(), &results, &history)),
        &history,
    )?;
    Ok(dir.join(results::store::file::REPORT).display().to_string())
}

/// The readable parts of a stored run.
pub(super) struct Loaded {
    pub(super) history: Option<checkers::History>,
    pub(super) results: RunResults,
    /// Why `results.json` is unreadable, if it is.
    damage: Option<String>,
}

/// Loads a run, and prints a note for each missing part. `path` is `dir` as the user gave it.
pub(super) fn load(dir: &RunDir, path: &Path) -> Result<Loaded, AnyError> {
    let is_run = [PLAN, HISTORY].iter().any(|name| dir.join(name).exists());
    if !is_run && crate::drivers::suite::stored::read(dir.path()).is_ok() {
        let path = path.display();
        return Err(format!(
            "{path} holds the results of a suite; name the directory of one of its runs, or write its \
             reports again with `stormglass merge {path} --out DIR`"
        )
        .into());
    }
    let (mut notes, mut damaged) = (Vec::new(), false);
    let history = match dir.read_history() {
        Ok(Some((history, 0))) => Some(history),
        Ok(Some((history, _))) => {
            notes.push("the last line of history.jsonl is incomplete and was ignored".to_owned());
            Some(history)
        }
        Ok(None) => {
            notes.push("history.jsonl is missing".to_owned());
            None
        }
        Err(error) => {
            notes.push(error.to_string());
            None
        }
    };
    let results = match dir.read_results() {
        Ok(Some(results)) => Some(results),
        Ok(None) => {
            notes.push("the run was not checked".to_owned());
            None
        }
        Err(error) => {
            notes.push(error.to_string());
            damaged = true;
            None
        }
    };
    for note in &notes {
        output::err(format_args!("note: {note}"));
    }
    let mut results = match (&history, results) {
        (None, None) => return Err(format!("cannot read this run: {}", notes.join("; ")).into()),
        (_, Some(results)) => results,
        (Some(history), None) => unchecked_results(dir, history, &notes, path),
    };
    crate::engine::flags::rerun::modernize(&mut results);
    Ok(Loaded { history, results, damage: damaged.then(|| notes.join("; ")) })
}

/// Builds results with statistics but no verdict, for a run that was never checked.
fn unchecked_results(dir: &RunDir, history: &checkers::History, notes: &[String], path: &Path) -> RunResults {
    let plan = std::fs::read(dir.join(PLAN));
    let plan: Json = plan.ok().and_then(|text| serde_json::from_slice(&text).ok()).unwrap_or_default();
    let mut results =
        check_history(CheckInput::of_history(history, Vec::new(), Duration::ZERO).with_plan(plan)).results;
    // No checker ran, so the verdict must be `unknown`.
    (results.verdict, results.exit_code) = (Verdict::Unknown, Exit::Unknown.code());
    results.headline = None;
    results.reason = format!(
        "There is no verdict: {}. Run `stormglass check {}` to check the recorded history.",
        notes.join("; "),
        path.display()
    );
    results
}
