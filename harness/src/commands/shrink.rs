//! `stormglass shrink`: reduces a failed run to a small suite case.

use std::time::{Duration, Instant};

use machines::exit::Exit;
use machines::interrupt::Interrupt;
use machines::output::{self, display_path, print_error, print_json};
use results::text::visible;
use serde_json::json;

use crate::commands::cli::ShrinkArgs;
use crate::drivers::failure_search::shrink::case::{self, CaseRun};
use crate::drivers::failure_search::shrink::start::Start;
use crate::drivers::failure_search::shrink::{CrashLoops, Shrinker};
use crate::engine::flags::rerun::program;
use crate::engine::flags::shell::shell_words;

const SIMULATED_BUDGET: Duration = Duration::from_secs(8);
const REAL_BUDGET: Duration = Duration::from_secs(10 * 60);

/// Shrinks a stored run. Succeeds if it has written a case.
pub fn shrink(args: &ShrinkArgs) -> Exit {
    let run = match case::run_meant_by(&args.run) {
        Ok(run) => run,
        Err(error) => return print_error(Exit::BadInput, &error),
    };
    let start = match Start::read(&run, args.anomaly.as_deref(), None) {
        Ok(start) => start,
        Err(error) => return print_error(Exit::BadInput, &error),
    };
    let (first, anomaly, interrupt) = (&start.drawn, &start.wanted, Interrupt::default());
    let jobs = match first.jobs(args.jobs) {
        Ok(jobs) => jobs,
        Err(error) => return print_error(Exit::BadInput, &error),
    };
    if let Err(error) = interrupt.listen(|| output::note("interrupted: keeping the smallest case so far")) {
        return print_error(Exit::HarnessFailure, &error);
    }
    let dir = run.canonicalize().unwrap_or(run);
    let out = args.out.clone().unwrap_or_else(|| display_path(&dir.join("shrunk")).into());
    if let Err(error) = case::check_place(&out) {
        return print_error(Exit::BadInput, &error);
    }
    let budget = args.budget.unwrap_or(if first.repeats_exactly() { SIMULATED_BUDGET } else { REAL_BUDGET });
    output::note(&format!(
        "stormglass: shrinking {} for up to {}",
        visible(anomaly),
        output::rough_time(budget.as_secs())
    ));
    let (say, began) = (|line: &str| output::note(&visible(line)), Instant::now());
    let (limit, interrupt) = (Duration::MAX, &interrupt);
    let shrinker = Shrinker {
        start: &start,
        jobs,
        budget,
        limit,
        assumed_rate: None,
        crash_loops: CrashLoops::Unknown,
        out: &out,
        scratch: None,
        interrupt,
        say: &say,
        began,
    };
    let best = match shrinker.run() {
        Ok(best) => best,
        Err(_) if interrupt.is_raised() => return Exit::Interrupted,
        Err(error) => return print_error(Exit::Unknown, &error),
    };
    let CaseRun { story, report, .. } = match case::finish(&out, anomaly, &best) {
        Ok(finished) => finished,
        Err(error) => return print_error(Exit::HarnessFailure, &error),
    };
    let (case, report) = (display_path(&out.join(case::CASE)), display_path(&report));
    if args.json {
        return print_json(&json!({
            "anomaly": anomaly, "faults": best.scenario.steps().len(), "operations": best.moment.operations,
            "failures": best.rate.failures, "runs": best.rate.runs, "story": story, "case": case, "report": report,
            "advice": best.advice, "seconds": began.elapsed().as_secs_f64(),
        }));
    }
    output::out(format_args!("{} with {}", visible(anomaly), best.size()));
    for (number, step) in story.iter().enumerate() {
        output::out(output::wrapped(&format!("  {}. ", number + 1), 5, &visible(step)));
    }
    for line in best.frequency().iter().chain(&best.advice) {
        output::out(output::wrapped("", 2, line));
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
