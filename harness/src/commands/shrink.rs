//! `stormglass shrink`: reduces a failed run to a small suite case.

use std::path::Path;
use std::time::{Duration, Instant};

use machines::exit::Exit;
use machines::interrupt::Interrupt;
use machines::output::{self, display_path, print_error, print_json};
use results::compose::exit_code;
use results::run_results::RunResults;
use results::store::RunDir;
use results::store::file::SCHEDULE;
use results::suite::SuiteRun;
use results::text::visible;
use serde_json::json;

use crate::commands::cli::ShrinkArgs;
use crate::drivers::failure_search::pool;
use crate::drivers::failure_search::scenario::Scenario;
use crate::drivers::failure_search::shrink::{Shrinker, case};
use crate::engine::flags::Concurrency;
use crate::engine::flags::rerun::program;
use crate::engine::flags::shell::shell_words;
use crate::engine::run::ACTUAL_SCHEDULE;
use crate::faults::Schedule;

const SIMULATED_BUDGET: Duration = Duration::from_secs(8);
const REAL_BUDGET: Duration = Duration::from_secs(10 * 60);

/// Shrinks a stored run. Succeeds if it has written a case.
pub fn shrink(args: &ShrinkArgs) -> Exit {
    let (dir, anomaly, starts) = match load(args) {
        Ok(loaded) => loaded,
        Err(error) => return print_error(Exit::BadInput, &error),
    };
    let (first, interrupt) = (&starts[0], Interrupt::default());
    let jobs = match jobs(args.jobs, first) {
        Ok(jobs) => jobs,
        Err(error) => return print_error(Exit::BadInput, &error),
    };
    if let Err(error) = interrupt.listen(|| output::note("interrupted: keeping the smallest case so far")) {
        return print_error(Exit::HarnessFailure, &error);
    }
    let out = args.out.clone().unwrap_or_else(|| display_path(&dir.join("shrunk")).into());
    if let Err(error) = case::check_place(&out) {
        return print_error(Exit::BadInput, &error);
    }
    let budget = args.budget.unwrap_or(if first.repeats_exactly() { SIMULATED_BUDGET } else { REAL_BUDGET });
    output::note(&format!(
        "stormglass: shrinking {} for up to {}",
        visible(&anomaly),
        output::rough_time(budget.as_secs())
    ));
    let (say, began) = (|line: &str| output::note(&visible(line)), Instant::now());
    let best = match (Shrinker {
        anomaly: &anomaly,
        jobs,
        budget,
        out: &out,
        interrupt: &interrupt,
        say: &say,
        began,
    })
    .run(&starts)
    {
        Ok(best) => best,
        Err(_) if interrupt.is_raised() => return Exit::Interrupted,
        Err(error) => return print_error(Exit::Unknown, &error),
    };
    let (story, report) = match case::finish(&out, &best) {
        Ok(finished) => finished,
        Err(error) => return print_error(Exit::HarnessFailure, &error),
    };
    let (case, report) = (display_path(&out.join(case::CASE)), display_path(&report));
    if args.json {
        return print_json(&json!({
            "anomaly": anomaly, "faults": best.scenario.steps().len(), "operations": best.violation.operations,
            "failures": best.rate.failures, "runs": best.rate.runs, "story": story, "case": case, "report": report,
            "seconds": began.elapsed().as_secs_f64(),
        }));
    }
    output::out(format_args!("{} with {}", visible(&anomaly), best.size()));
    for (number, step) in story.iter().enumerate() {
        output::out(output::wrapped(&format!("  {}. ", number + 1), 5, &visible(step)));
    }
    let (exact, unit) = if first.repeats_exactly() {
        ("always with its seed, and with ", "other seeds")
    } else {
        ("in ", "runs")
    };
    if best.is_measured {
        output::out(format_args!("fails {exact}{} of {} {unit}", best.rate.failures, best.rate.runs));
    }
    output::out(format_args!("report: {}", visible(&report)));
    if !best.is_measured {
        output::out("The rate of the failure was not measured. `confirm` needs it; shrink again.");
        return Exit::Valid;
    }
    let confirm = shell_words(&[program(), "confirm".to_owned(), case]);
    output::out(output::wrapped_command("after a fix: ", 2, &visible(&confirm)));
    Exit::Valid
}

/// Returns the number of runs at once.
pub(super) fn jobs(asked: Option<u16>, scenario: &Scenario) -> Result<usize, String> {
    match asked {
        _ if !scenario.args.endpoint.is_empty() => {
            Err("this run used existing servers, which have other users; repeat it on servers that Stormglass starts".to_owned())
        }
        Some(2..) if !scenario.args.hosts.is_empty() => Err("SSH hosts take one run at a time; remove --jobs".to_owned()),
        None if !scenario.args.hosts.is_empty() => Ok(1),
        _ => Ok(asked.map_or_else(pool::cores, usize::from)),
    }
}

/// Returns the run, the anomaly, and the run's scenario with its planned or its actual schedule.
fn load(args: &ShrinkArgs) -> Result<(RunDir, String, Vec<Scenario>), Box<dyn std::error::Error>> {
    let dir = RunDir::open(&args.run)?;
    let shown = args.run.display();
    let results = dir.read_results()?.filter(|results| results.exit_code == exit_code::INVALID);
    let results =
        results.ok_or_else(|| format!("{shown} has no violation to shrink; choose a run that is invalid"))?;
    let anomaly = anomaly(args.anomaly.as_deref(), &results)?;
    let words =
        results.rerun().and_then(shlex::split).filter(|words| words.get(1).is_some_and(|word| word == "run"));
    let words = words
        .ok_or_else(|| format!("{shown} does not say how to repeat it; choose a run of `stormglass run`"))?;
    let mut base = Scenario::parse(&words[2..])?;
    jobs(None, &base)?;
    base.args.keep_going = false;
    let plan = base.with_steps(Vec::new()).plan()?;
    // A cut of the nodes must not cut the clients too.
    base.args.concurrency = Concurrency::Clients(plan.concurrency);
    base.args.nodes = base.args.hosts.is_empty().then_some(plan.nodes.len());
    let with =
        |file: &Path| Schedule::read(file, &plan.nodes).map(|schedule| base.with_steps(schedule.steps));
    let (planned, actual) = (with(&dir.join(SCHEDULE))?, with(&dir.join(ACTUAL_SCHEDULE)).ok());
    planned.plan()?;
    let starts = match actual {
        // The planned times repeat a simulation exactly, unless a profile has delayed its faults.
        Some(actual) if base.repeats_exactly() => vec![planned, actual],
        Some(actual) => vec![actual],
        None => vec![planned],
    };
    Ok((dir, anomaly, starts))
}

fn anomaly(asked: Option<&str>, results: &RunResults) -> Result<String, String> {
    let all = SuiteRun::from(results).anomalies;
    let leading =
        results.headline.as_ref().map(|headline| &headline.anomaly).filter(|name| all.contains(name));
    match asked {
        Some(name) if all.iter().any(|known| checkers::registry::anomaly_matches(name, known)) => {
            Ok(name.to_owned())
        }
        Some(name) => Err(format!("the run has no anomaly `{name}`; it has {}", all.join(", "))),
        None => {
            leading.or(all.first()).cloned().ok_or_else(|| "the violation has no name to look for".to_owned())
        }
    }
}
