//! The files of a shrunk failure: a suite with the small and the original case, their schedules, and a run.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use results::overview::Overview;
use results::store::{RunDir, file, write_atomic};
use serde_json::json;

use super::{Best, story};
use crate::drivers::failure_search::sample::store_simulated;
use crate::drivers::failure_search::scenario::Scenario;
use crate::drivers::suite::rate::Rate;
use crate::drivers::suite::shrunk::{ORIGINAL_SCHEDULE, SCHEDULE};
use crate::engine::flags::rerun::program;
use crate::engine::flags::shell::shell_words;
use crate::engine::result_files::{results_json, write_pages};

pub(crate) const CASE: &str = "case.toml";
/// How the name of the case with the scenario before shrinking ends.
pub(crate) const ORIGINAL: &str = "-before-shrinking";
const HEADER: &str = "# Written by `stormglass shrink`.\n";
const RUN: &str = "run";
/// A real case has enough runs to miss its failure at most this often.
const MISS: f64 = 0.01;
const MAX_RUNS: u32 = 100;

type AnyError = Box<dyn std::error::Error>;

fn failed(out: &Path) -> impl Fn(AnyError) -> String {
    move |error| format!("cannot write to {}: {error}", out.display())
}

/// Refuses a directory in which the result would replace other files than an earlier result.
pub(crate) fn check_place(out: &Path) -> Result<(), String> {
    let is_result = std::fs::read_to_string(out.join(CASE)).is_ok_and(|text| text.starts_with(HEADER));
    let is_replaceable = |name: &str| is_result && (name != RUN || out.join(RUN).join(file::PLAN).is_file());
    let taken = [CASE, RUN, SCHEDULE, ORIGINAL_SCHEDULE]
        .into_iter()
        .find(|name| out.join(name).exists() && !is_replaceable(name));
    taken.map_or(Ok(()), |name| {
        Err(format!("{} exists and is not from `shrink`; choose another --out", out.join(name).display()))
    })
}

/// Replaces the case and its schedule.
pub(super) fn write(out: &Path, anomaly: &str, best: &Best) -> Result<(), String> {
    let write = || -> Result<(), AnyError> {
        std::fs::create_dir_all(out)?;
        // A JSON string is also a TOML string.
        let mut text = format!("{HEADER}title = {}\n", json!(format!("{anomaly} with {}", best.size())));
        text += &table(&out.join(SCHEDULE), anomaly, anomaly, &best.scenario, best.rate)?;
        // The runs that accepted a cut overstate its rate.
        if best.is_measured {
            text += &rate_line(best.rate);
        }
        if let Some((scenario, rate)) = &best.original {
            text += &table(
                &out.join(ORIGINAL_SCHEDULE),
                &format!("{anomaly}{ORIGINAL}"),
                anomaly,
                scenario,
                *rate,
            )?;
            if best.is_measured {
                text += &rate_line(*rate);
            }
        }
        Ok(write_atomic(out, CASE, text.as_bytes())?)
    };
    write().map_err(failed(out))
}

fn rate_line(rate: Rate) -> String {
    format!("# How often any seed fails, for `stormglass confirm`.\nrate = \"{rate}\"\n")
}

/// Writes the schedule of a case, and returns its table.
fn table(
    schedule: &Path,
    name: &str,
    anomaly: &str,
    scenario: &Scenario,
    rate: Rate,
) -> Result<String, AnyError> {
    let mut scenario = scenario.spelled_out(schedule)?;
    match &mut scenario.args.schedule {
        // A suite finds a schedule beside itself, so the directory can move.
        Some(path) => *path = schedule.file_name().unwrap_or_default().into(),
        None => drop(std::fs::remove_file(schedule)),
    }
    let (run, expect) = (json!(shell_words(&scenario.words())), json!(format!("invalid:{anomaly}")));
    let mut text = format!("\n[[case]]\nname = {}\nrun = {run}\nexpect = {expect}\n", json!(name));
    // TOML's integers have 63 bits.
    match i64::try_from(scenario.seed()) {
        Ok(seed) if scenario.repeats_exactly() => writeln!(text, "seeds = [{seed}]")?,
        _ => writeln!(text, "runs = {}\nat_least = 1", rate.clean_runs_for(MISS).min(MAX_RUNS))?,
    }
    Ok(text)
}

/// Makes the run in `files` the one that shows the case.
pub(super) fn keep_run(out: &Path, files: &Path) -> Result<(), String> {
    let _ = std::fs::remove_dir_all(out.join(RUN));
    std::fs::rename(files, out.join(RUN)).map_err(|error| failed(out)(error.into()))
}

/// Adds the story to the run's report. Returns the story and the path of the report.
pub(crate) fn finish(out: &Path, best: &Best) -> Result<(Vec<String>, PathBuf), AnyError> {
    let scenario = best.scenario.spelled_out(&out.join(SCHEDULE))?;
    if scenario.repeats_exactly() {
        let scratch = tempfile::Builder::new().prefix("attempt-").tempdir_in(out)?;
        let args = crate::engine::flags::RunArgs { out: scratch.path().to_owned(), ..scenario.args.clone() };
        let dir = store_simulated(&Scenario { args })?.dir;
        keep_run(out, dir.path())?;
    }
    let dir = RunDir::open(&out.join(RUN))?;
    let mut results = dir.read_results()?.ok_or("the smallest run has no results")?;
    let (history, _) = dir.read_history()?.unwrap_or_default();
    let steps = story::tell(&best.scenario, &results, &history);
    let seed = ["--seed".to_owned(), scenario.seed().to_string()];
    results.plan["rerun"] =
        json!(shell_words(&[&[program(), "run".to_owned()], &scenario.words()[..], &seed].concat()));
    let Rate { failures, runs } = if best.is_measured { best.rate } else { Rate::default() };
    results.plan["shrunk"] = json!({"story": steps, "size": best.size(), "failures": failures, "runs": runs});
    let overview = Overview::of(&results, &history);
    dir.write_plan(&results.plan)?;
    dir.write_file(file::RESULTS, &results_json(&results, &overview)?)?;
    write_pages(&dir, &results, || &overview, &history)?;
    Ok((steps, dir.join(file::REPORT)))
}
