//! `stormglass drive`: a run that a test library drives through standard input and output.

use std::fmt::Display;
use std::sync::Arc;

use machines::exit::{Exit, with_code};
use machines::output::print_error;
use results::explanation::Explanation;
use results::internal::Gap;
use serde_json::json;

use crate::commands::cli::DriveArgs;
use crate::engine::metrics::Exporter;
use crate::engine::perform::directory::{Role, Stored, perform_stored};
use crate::engine::perform::{exit_after, prepare};
use crate::engine::plan::Plan;
use crate::engine::plan::driven::Strict;
use crate::engine::test_link::TestLink;
use crate::engine::test_link::outcome::{Judged, Outcome};
use crate::engine::test_link::protocol::{Operation, Request};

/// Why a run has no results.
struct Stopped {
    exit: Exit,
    reason: String,
}

fn stopped(exit: Exit, reason: &dyn Display) -> Stopped {
    Stopped { exit, reason: reason.to_string() }
}

/// Must be called before the program has a second thread, because it enters the sandbox.
pub(super) fn command(args: &DriveArgs) -> Exit {
    let link = match TestLink::open() {
        Ok(link) => Arc::new(link),
        Err(error) => return print_error(Exit::BadInput, &error),
    };
    match perform(args, &link) {
        Ok(stored) => conclude(args, &link, &stored),
        Err(Stopped { exit, reason }) => {
            let mut outcome = Outcome::of_error(reason);
            if let Some(last) = await_last_request(&link, &mut outcome) {
                link.answer(last.id, &json!(outcome));
            }
            exit
        }
    }
}

fn perform(drive: &DriveArgs, link: &Arc<TestLink>) -> Result<Stored, Stopped> {
    let args = &drive.run;
    let bad_input = |error: &dyn Display| stopped(Exit::BadInput, error);
    let mut metrics = Exporter::new(args.metrics_file.as_deref()).map_err(|error| bad_input(&error))?;
    let seed = u64::from(rand::random::<u32>());
    let strict = match drive.strict {
        Some(false) => Strict::Off,
        None => Strict::Unset,
        Some(true) => Strict::On,
    };
    let mut plan = Plan::for_tests(args, link, seed, strict).map_err(|error| bad_input(&error))?;
    plan.log_rules.ignore.extend_from_slice(&drive.log_ignore);
    plan.ask_consent(args).map_err(|(exit, error)| stopped(exit, &error))?;
    let backend = prepare(&mut plan, args.faults.is_some()).map_err(|(exit, error)| stopped(exit, &error))?;
    plan.drop_schedule();
    let role = Role::Command { is_quiet: true, is_verbose: args.verbose };
    let stored = perform_stored(&plan, backend, role, &mut metrics);
    metrics.finish(stored.as_ref().map_or_else(exit_after, |stored| with_code(stored.results.exit_code)));
    stored.map_err(|error| stopped(exit_after(&error), &error))
}

/// Tells the tests the result, and keeps the run only if anything has failed.
fn conclude(args: &DriveArgs, link: &TestLink, stored: &Stored) -> Exit {
    let Stored { dir, results, overview, history } = stored;
    let judgement = overview.judgement();
    let judged =
        Judged { dir: dir.path(), results, judgement, explanation: &Explanation::of(results, history) };
    let faults = link.notes().last_faults.clone();
    let mut outcome = Outcome::of(&judged, faults, &link.notes().reported);
    let is_interrupted = judgement.gaps.contains(&Gap::Interrupted);
    let mut has_failed = !judgement.failures.is_empty() || !link.notes().reported.is_empty();
    has_failed |= !outcome.passed && !is_interrupted;

    // After a signal, the process must not wait for the tests.
    let last = if is_interrupted { None } else { await_last_request(link, &mut outcome) };
    has_failed |= matches!(last, Some(Request { operation: Operation::End { failure: Some(_), .. }, .. }));
    let tidied = if has_failed || args.keep {
        dir.link_as_latest().map_err(std::io::Error::other)
    } else {
        outcome = outcome.without_report();
        std::fs::remove_dir_all(dir.path())
    };
    if let Err(error) = tidied {
        machines::output::err(format_args!("warning: cannot tidy {}: {error}", dir.path().display()));
    }
    if let Some(last) = last {
        link.answer(last.id, &json!(outcome));
    }
    match (is_interrupted, has_failed) {
        (true, _) => print_error(Exit::Interrupted, &"the run was interrupted"),
        (false, true) if results.harness_failure().is_some() => Exit::HarnessFailure,
        (false, true) => Exit::Invalid,
        (false, false) => Exit::Valid,
    }
}

/// Answers the requests after the end of the run. Returns the one that stops the deployment, if that comes.
fn await_last_request(link: &TestLink, outcome: &mut Outcome) -> Option<Request> {
    let has_ended = format!("the run has ended\n{}", outcome.text);
    let verdict = json!(outcome);
    let mut waiting = link.notes().waiting.take();
    let unanswered = link.notes().unanswered.clone();
    for id in unanswered.into_iter().filter(|id| waiting.as_ref().is_none_or(|request| request.id != *id)) {
        link.refuse(id, &has_ended);
    }
    let runtime = tokio::runtime::Builder::new_current_thread().build().ok()?;
    loop {
        let request = waiting.take().or_else(|| runtime.block_on(link.next()))?;
        // After a verdict, the test has ended later than its run.
        link.take_unexpected(&request.operation).iter().for_each(|complaint| outcome.add_error(complaint));
        match request.operation {
            Operation::Start { .. } => {
                link.refuse(request.id, &outcome.text);
                return None;
            }
            Operation::Stop | Operation::End { stop: true, .. } => return Some(request),
            Operation::Verdict => {
                link.answer(request.id, &verdict);
                outcome.leave_anomalies_to_test();
            }
            Operation::End { .. } => {
                link.answer(request.id, &json!(outcome));
                outcome.passed = true;
            }
            // The end of the run has healed every fault.
            Operation::Heal { .. } => link.answer(request.id, &json!({})),
            _ => link.refuse(request.id, &has_ended),
        }
    }
}
