//! Tells a shrunk run in a few steps.

use checkers::History;
use results::nemesis::events::phase;
use results::nemesis::{NemesisLog, Outcome};
use results::run_results::RunResults;

use crate::drivers::failure_search::scenario::Scenario;
use crate::drivers::failure_search::sighting::Sighting;
use crate::faults::Trigger;
use crate::faults::runner::CALL;

/// The later elections are left out.
const MAX_ELECTIONS: usize = 6;

pub(super) fn count(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

/// Returns the steps up to the failure, which is the last.
pub(super) fn tell(
    scenario: &Scenario,
    results: &RunResults,
    history: &History,
    failure: &Sighting,
) -> Vec<String> {
    let (log, mut events) = (NemesisLog::of(history), Vec::new());
    let plan = results.plan();
    let nodes = count(plan.nodes.len(), "node");
    let clients = count(plan.concurrency.unwrap_or(0) as usize, "client");
    if let Some(load) = log.phases.iter().find(|it| it.name == phase::LOAD) {
        events.push((load.time, format!("The load begins, with {clients} on {nodes}.")));
    }
    for pair in log.primaries.windows(2).take(2 * MAX_ELECTIONS) {
        let elected = pair[1].claims.iter().filter(|claim| !pair[0].claims.contains(claim));
        events.extend(elected.map(|(node, _)| (pair[1].time, format!("{node} reports that it leads."))));
    }
    for attempt in log.attempts.iter().filter(|attempt| attempt.outcome != Outcome::Skipped) {
        let step = scenario.steps().iter().find(|step| attempt.id == Some(step.id as i64));
        let when = step.and_then(|step| {
            let event = match step.after.as_ref()? {
                Trigger::NewPrimary => "an election".to_owned(),
                Trigger::Recovery => "a restart".to_owned(),
                Trigger::Logged(text) => format!("a server logs `{text}`"),
                // The kill that `@restart` begins with has the same step.
                Trigger::File(_) => {
                    return Some(format!(
                        ", with a server stopped {}",
                        attempt.evidence.as_ref()?[CALL].as_str()?
                    ));
                }
                Trigger::Connection => "a new connection".to_owned(),
                Trigger::Transfer(bytes) => format!("a transfer of {bytes} bytes"),
            };
            Some(format!(", {} ms after {event}", step.delay_ms))
        });
        events.push((attempt.time, format!("Fault{}: {}.", when.unwrap_or_default(), attempt.label())));
        events.extend(
            attempt.heal.as_ref().map(|heal| (heal.time, format!("The {} fault is healed.", attempt.class))),
        );
    }
    let time = failure.moment.time.unwrap_or(u64::MAX);
    events.retain(|(at, _)| *at <= time);
    events.sort_by_key(|(at, _)| *at);
    let at = |time: u64| {
        if time == u64::MAX { "At the end".to_owned() } else { format!("{:.2} s", time as f64 / 1e9) }
    };
    let mut letters = failure.sentence.trim_end_matches('.').chars();
    let last = letters.next().into_iter().flat_map(char::to_uppercase).chain(letters).chain(['.']).collect();
    events.into_iter().chain([(time, last)]).map(|(time, text)| format!("{}: {text}", at(time))).collect()
}
