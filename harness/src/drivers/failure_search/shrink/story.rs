//! Tells a shrunk run in a few steps.

use checkers::History;
use disk::internal::Since;
use results::internal::Account;
use results::nemesis::Attempt;
use results::run_results::RunResults;

use crate::drivers::failure_search::scenario::Scenario;
use crate::faults::JobPoint;
use crate::faults::Trigger;
use crate::faults::runner::CALL;

/// Returns the steps up to the failure, which is the last.
pub(super) fn tell(
    scenario: &Scenario,
    results: &RunResults,
    history: &History,
    account: &Account,
) -> Vec<String> {
    account.steps(results, history, &|attempt| trigger(scenario, attempt))
}

/// Says what a fault has waited for.
fn trigger(scenario: &Scenario, attempt: &Attempt) -> Option<String> {
    let step = scenario.steps().iter().find(|step| attempt.id == Some(step.id as i64))?;
    let event = match step.after.as_ref()? {
        Trigger::NewPrimary => "an election".to_owned(),
        Trigger::Recovery => "a restart".to_owned(),
        Trigger::Logged(text) => format!("a server logs `{text}`"),
        // The kill that `@restart` begins with has the same step.
        Trigger::File(point) => {
            let call = attempt.evidence.as_ref()?[CALL].as_str()?;
            let when = if point.since == Since::FirstStart { " at its first start," } else { "" };
            return Some(format!("with a server stopped{when} {call}"));
        }
        // The label of the fault names the call.
        Trigger::Call(_) | Trigger::Request | Trigger::Write => return None,
        Trigger::Lock => return Some("while a client holds the lock".to_owned()),
        Trigger::Connection => "a new connection".to_owned(),
        Trigger::Job(JobPoint::Start) => "the start of a job".to_owned(),
        Trigger::Job(JobPoint::End) => "the end of a job".to_owned(),
        Trigger::Transfer(bytes) => format!("a transfer of {bytes} bytes"),
    };
    Some(format!("{} ms after {event}", step.delay_ms))
}
