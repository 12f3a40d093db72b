//! `stormglass explore`: simulates a run with many seeds.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use checkers::registry::anomaly_name;
use machines::exit::Exit;
use machines::interrupt::Interrupt;
use machines::output::{self, display_path, print_error, print_json};
use results::compose::exit_code;
use results::internal::{Account, FailureKind};
use results::store::file::REPORT;
use results::text::visible;

use crate::commands::cli::{self, Command, ExploreArgs};
use crate::commands::run;
pub use crate::compat::cli::functions::explore;
use crate::drivers::failure_search::explore::{self, Exploration, Failure, RECENT_SEEDS, Settings};
use crate::drivers::failure_search::sample::store_simulated;
use crate::drivers::failure_search::scenario::Scenario;
use crate::drivers::failure_search::sighting::is_failure_name;
use crate::drivers::failure_search::{pool, repeat};
use crate::engine::flags::RunArgs;
use crate::engine::flags::shell::shell_words;
use crate::engine::perform::directory::Stored;
use crate::engine::plan::Plan;

const DEFAULT_SEEDS: u64 = 1000;
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// Explores, prints the result, and returns the worst exit code.
pub(crate) fn command(args: &ExploreArgs) -> ExitCode {
    if let Some(seed) = args.replay {
        return run::command(&RunArgs { seed: Some(seed), ..args.run.clone() });
    }
    let interrupt = Interrupt::default();
    if let Err(error) = interrupt.listen(|| output::note("interrupted: storing the failures so far")) {
        return print_error(Exit::HarnessFailure, &error).into();
    }
    match search(args, &interrupt) {
        Ok(found) => {
            let code = found.exit_code();
            if args.run.json {
                print_json(&found);
            } else {
                output::out(summary(&found, args.run.quiet));
            }
            let is_cut_short = interrupt.is_raised() && found.failures.is_empty();
            if is_cut_short { Exit::Interrupted.into() } else { code.into() }
        }
        Err((exit, error)) => print_error(exit, &error).into(),
    }
}

/// Explores as `stormglass explore` does with these arguments, for a test. Returns the exit code and the summary.
pub fn explore_quietly(words: &[String]) -> (u8, String) {
    let line =
        ["stormglass", "explore", "--quiet"].map(str::to_owned).into_iter().chain(words.iter().cloned());
    let found = match cli::parse(line) {
        Ok(Command::Explore(mut args)) => {
            if let Some(seed) = args.replay {
                (args.run.seed, args.seeds) = (Some(seed), Some(1));
            }
            search(&args, &Interrupt::default())
        }
        other => Err((Exit::BadInput, other.err().map(|error| error.to_string()).unwrap_or_default())),
    };
    found.map_or_else(
        |(exit, error)| (exit.code(), error),
        |found| (found.exit_code(), summary(&found, false)),
    )
}

fn search(args: &ExploreArgs, interrupt: &Interrupt) -> Result<Exploration, (Exit, String)> {
    let base = Scenario { args: args.run.clone() };
    let plan = base.plan().map_err(|error| (Exit::BadInput, error.to_string()))?;
    if let Some(reason) = &plan.refusal {
        return Err((Exit::BadInput, reason.clone()));
    }
    if let Some(name) = args.first.iter().flatten().find(|name| !explore::is_failure(name)) {
        let message =
            format!("--first: unknown anomaly `{}`; see `stormglass list anomalies`", visible(name));
        return Err((Exit::BadInput, message));
    }
    let settings = Settings {
        seeds: args.seeds.unwrap_or(if args.budget.is_some() { u64::MAX } else { DEFAULT_SEEDS }),
        budget: args.budget.unwrap_or(Duration::MAX),
        jobs: args.jobs.map_or_else(pool::cores, usize::from),
        is_guided: args.guided,
        stop_at: args.first.clone(),
        repeats_all: args.twice,
    };
    let say = |line: &str| (!args.run.quiet).then(|| output::note(line));
    say(&format!(
        "stormglass: {} · {} · simulated from seed {}",
        plan.target.name(),
        plan.workload.name(),
        base.seed()
    ));
    plan.impossible.iter().for_each(|message| _ = say(message));
    let mut printed = Instant::now();
    let mut found = explore::explore(&base, &settings, interrupt, &mut |found| {
        if printed.elapsed() >= PROGRESS_INTERVAL {
            printed = Instant::now();
            let Exploration { seconds, seeds, failed, states, .. } = found;
            say(&format!("{seconds:6.1}s  {seeds} seeds, {failed} failed, {states} states"));
        }
    });
    found.left_out = left_out(&base, &plan);
    let differing = store(&mut found)
        .map_err(|error| (Exit::HarnessFailure, format!("cannot store a failure: {error}")))?;
    for failure in differing {
        if plan.target.about().is_stepped && !interrupt.is_raised() {
            found.add_difference(&failure, || repeat::explain(&failure.scenario, interrupt));
        } else {
            output::note(&format!("warning: the stored run of seed {} differs from the first", failure.seed));
        }
    }
    Ok(found)
}

/// Returns the other workloads, and the classes that `--faults all` would add.
fn left_out(base: &Scenario, plan: &Plan) -> Vec<String> {
    let workloads = plan.target.about().workloads.iter().filter(|name| **name != plan.workload.name());
    let mut all = base.with_steps(Vec::new());
    (all.args.replayed, all.args.faults) = (None, Some("all".to_owned()));
    let mut classes = all.plan().map(|all| all.class_names()).unwrap_or_default();
    classes.retain(|class| !plan.class_names().contains(class));
    workloads.chain(&classes).map(|name| (*name).to_owned()).collect()
}

/// Repeats the first run of each failure as a normal run. `runs/latest` becomes the earliest violation.
/// Returns the failures whose run then had another trace.
fn store(found: &mut Exploration) -> Result<Vec<Failure>, Box<dyn std::error::Error>> {
    // A program that hangs would take as long again.
    let mut failures: Vec<_> = found.failures.iter_mut().filter(|(_, it)| !it.is_defect).collect();
    failures.sort_by_key(|(_, it)| (it.exit_code == exit_code::INVALID, std::cmp::Reverse(it.position)));
    let (mut stored, mut differing) = (BTreeMap::new(), Vec::new());
    for (name, failure) in failures {
        if let Entry::Vacant(place) = stored.entry(failure.seed) {
            let name = format!("{}-guided-{}.json", failure.trace, failure.seed);
            let scenario =
                failure.scenario.spelled_out(&failure.scenario.args.out.join("schedules").join(name))?;
            // A seed whose plan is invalid has no run.
            let Ok(_) = scenario.plan() else { continue };
            let Stored { dir, results, overview, history } = store_simulated(&scenario)?;
            if results.plan().simulation.is_none_or(|it| it.trace != failure.trace) {
                differing.push(failure.clone());
            }
            let mut lines = Vec::new();
            for listed in &overview.judgement().failures {
                lines.push((
                    listed.name.clone(),
                    Account::of(listed, overview.explanation(), &results, &history).line,
                ));
            }
            place.insert((display_path(dir.path()), lines));
        }
        if let Some((run, lines)) = stored.get(&failure.seed) {
            failure.run = Some(run.clone());
            if let Some(at) = lines.iter().position(|(listed, _)| anomaly_name(listed) == anomaly_name(name))
            {
                failure.reason = lines[at].1.clone();
                failure.is_in_title = at == 0;
            }
        }
    }
    Ok(differing)
}

fn summary(found: &Exploration, is_brief: bool) -> String {
    let Exploration { seeds, valid, unknown, failed, seconds, simulated_seconds, states, .. } = found;
    let verdict = match found.exit_code() {
        exit_code::VALID => "valid",
        exit_code::INVALID => "invalid",
        exit_code::NOT_RECOVERED => "not recovered",
        exit_code::UNKNOWN => "unknown",
        _ => "harness failure",
    };
    let mut lines =
        vec![format!("{verdict}: {failed} of {seeds} seeds failed, {valid} valid, {unknown} unknown")];
    if is_brief {
        return lines.concat();
    }
    let row = |label: &str, text: &str| output::wrapped(&format!("  {label:<11}"), 13, &visible(text));
    let (per_minute, ratio) =
        (*seeds as f64 * 60.0 / seconds.max(1e-9), simulated_seconds / seconds.max(1e-9));
    lines.push(row("speed", &format!("{per_minute:.0} seeds a minute, for {seconds:.1} s")));
    lines.push(row(
        "simulated",
        &format!("{}, {ratio:.0} times the real time", output::rough_time(*simulated_seconds as u64)),
    ));
    let Exploration { faults, operations, operations_under_faults: under_faults, .. } = found;
    lines.push(row(
        "tested",
        &format!("{faults} faults; {operations} operations succeeded, {under_faults} under faults"),
    ));
    if !found.left_out.is_empty() {
        lines.push(row(
            "left out",
            &format!("{}; `stormglass hunt --unpromised` tries these too", found.left_out.join(", ")),
        ));
    }
    let recent = format!(
        "{} of them new in the last {} seeds",
        found.recent_states,
        (RECENT_SEEDS as u64).min(*seeds)
    );
    lines.push(row("states", &format!("{states} distinct, {recent}")));
    let differing = found.failures.get("not-repeatable").map_or(0, |failure| failure.count);
    lines.push(row(
        "repeated",
        &format!("{} of {} seeds had the same trace", found.repeated - differing, found.repeated),
    ));
    lines.extend(found.first_unknown.iter().map(|reason| row("unknown", reason)));
    // A run that is the first with several failures is shown once, under the failure that its report begins with.
    let mut failures: Vec<_> = found.failures.iter().collect();
    failures.sort_by_key(|(_, it)| (it.position, !it.is_in_title));
    for of_run in failures.chunk_by(|(_, one), (_, other)| one.position == other.position) {
        let (name, failure) = of_run[0];
        lines.push(format!(
            "\n{}: {} of {seeds} seeds, first seed {}",
            visible(name),
            failure.count,
            failure.seed
        ));
        lines.push(output::wrapped("  ", 2, &visible(&failure.reason)));
        for (name, other) in &of_run[1..] {
            let mut text = format!("{} ({} of {seeds} seeds)", visible(name), other.count);
            // Further anomalies are usually consequences of the first. The other kinds add a fact.
            if (other.exit_code != exit_code::INVALID || FailureKind::of_name(name) != FailureKind::Anomaly)
                && other.reason != failure.reason
            {
                text += &format!(": {}", visible(&other.reason));
            }
            lines.push(output::wrapped("  also: ", 4, &text));
        }
        let Some(run) = &failure.run else { continue };
        lines.push(format!("  report: {}/{REPORT}", visible(run)));
        if failure.exit_code == exit_code::INVALID
            || is_failure_name(name) && FailureKind::of_name(name).can_shrink()
        {
            let mut words = vec![crate::engine::flags::rerun::program(), "shrink".to_owned(), run.clone()];
            if !failure.is_in_title && name != "invalid" {
                words.extend(["--anomaly".to_owned(), name.clone()]);
            }
            lines.push(output::wrapped_command("  shrink: ", 4, &visible(&shell_words(&words))));
        }
    }
    lines.join("\n")
}
