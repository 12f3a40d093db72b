//! Explains a single part that has not recovered, and the tests that a run has made of its workers.

use checkers::Extra;

use super::faults::Faults;
use super::onset::failing_since;
use super::record::Record;
use super::{Explanation, Outcome};
use crate::account::log_step::LogStep;
use crate::evidence::answers::is_served;
use crate::evidence::claims::unseen::last_healing;
use crate::evidence::wording::{self, is_dropped_connection};
use crate::judgement::rules::recovery::{FAILING_LOGIN, Unrecovered, beside_clients};
use crate::record::experiments::{BurstsEvent, ControlEvent, SlowRecoveryEvent};
use crate::record::nemesis::Crash;
use crate::record::nemesis::events::{FromValue, phase};
use crate::record::parts::{StuckPart, StuckPartEvent, WorkerTestEvent};
use crate::record::recovery_wait::ClientsSeen;
use crate::text::words::{clean, counted, distinct, list, moment, sentence};

pub(super) const CORRECT_CLIENT: &str =
    "Correct the library or the client; nodes/*/client.log has the whole error";
const MORE_TIME: &str = "If it only needs more time, raise --recovery-limit";
const UNTESTED_LOCKOUT: &str = "The server dropped most connections, and the clients opened a new one each time. The \
                                run has not tested whether that alone kept them over a limit on connections; lower \
                                --rate to see that.";
const UNTESTED_PATIENCE: &str = "Most failed requests got no connection in time. The run has not tested whether the \
                                 servers are only slow to accept one; on a busy machine, raise --connect-timeout and \
                                 --op-timeout.";

/// Puts the part into an explanation of a system that has not recovered.
pub(super) fn name_stuck(record: &Record<'_>, event: &StuckPartEvent, general: Explanation) -> Explanation {
    let faults = Faults::latest(record, event.since);
    let after = faults.phrase_after(record).map(|phrase| format!(" {phrase}")).unwrap_or_default();
    let mut explanation = Explanation {
        sentence: sentence(&record.shown(&event.reason())),
        extent: None,
        time: Some(event.since),
        fault_sentence: faults.sentence(record, Some(event.since)),
        faults: faults.listed(record),
        ..general
    };
    match &event.part {
        StuckPart::Workers(nodes) => {
            let nodes: Vec<String> = nodes.iter().map(|node| record.shown(node)).collect();
            explanation.title = clean(&format!("The worker on {} did not recover{after}", list(&nodes)), 300);
            explanation.node = nodes.first().cloned();
            let then = Some(format!("check what the worker waits for, and that it reconnects. {MORE_TIME}"));
            explanation.advise_reading(LogStep { nodes, part: String::new(), then });
        }
        StuckPart::Clients { .. } => {
            explanation.title = clean(&format!("The client library did not recover{after}"), 300);
            explanation.advise(&format!(
                "Look at the errors, and check how the library reconnects. {MORE_TIME}. If the application must \
                 replace the object, do not declare `reconnects`."
            ));
        }
    }
    explanation
}

/// Puts an operation, an address, a call or the login into such an explanation, if the clients were served otherwise.
pub(super) fn name_unrecovered(record: &Record<'_>, general: Explanation) -> Explanation {
    if let Some(symptom) = beside_clients(record.log) {
        let symptom = if symptom == FAILING_LOGIN { "its login keeps failing" } else { symptom };
        return Explanation {
            title: format!("The system did not recover: {symptom}"),
            sentence: sentence(&record.results.recovery.reason),
            ..general
        };
    }
    let Some(unrecovered) = Unrecovered::of(record.log) else { return name_crashing_client(record, general) };
    let since = match &unrecovered {
        Unrecovered::Part(part) => {
            failing_since(record, Some(part)).unwrap_or_else(|| last_healing(record.log))
        }
        Unrecovered::Call(call) => call.span.0,
    };
    let faults = match unrecovered {
        Unrecovered::Part(_) => Faults::leading_to(record, since),
        Unrecovered::Call(_) => Faults::latest(record, since),
    };
    let recovery = &record.results.recovery;
    let waited = recovery.seconds.map(|it| format!("after a wait of {it:.1} s, ")).unwrap_or_default();
    let mut explanation = Explanation {
        sentence: sentence(&record.shown(&format!("{waited}{}", recovery.reason))),
        extent: None,
        time: Some(since),
        fault_sentence: faults.sentence(record, Some(since)),
        faults: faults.listed(record),
        ..general
    };
    match unrecovered {
        Unrecovered::Part(part) => {
            explanation.notes.extend(note_on_control(record));
            let part_of_log = format!(" from {} on", record.in_logs(since));
            if let Some(step) = explanation.log_step.take_if(|step| step.nodes.is_empty()) {
                explanation.advise_reading(LogStep { part: part_of_log, ..step });
            }
            explanation.title = clean(
                &record.shown(&format!("The system did not recover: {} keep failing", part.name())),
                300,
            );
            explanation.node = part.address.map(|node| record.shown(&node));
        }
        Unrecovered::Call(_) => {
            let after = faults.phrase_after(record).map(|phrase| format!(" {phrase}")).unwrap_or_default();
            explanation.title = clean(&format!("A call of the client library never returned{after}"), 300);
            explanation.advise(&format!(
                "Check that the library ends the calls that are under way when it loses a connection. {MORE_TIME}."
            ));
        }
    }
    explanation
}

/// Clients that still crash after healing say nothing about the servers, so a longer wait would not help.
fn name_crashing_client(record: &Record<'_>, general: Explanation) -> Explanation {
    let Some(healed) = record.log.start_of(phase::RECOVERY) else { return general };
    let is_late = |crash: &&Crash| crash.is_of_client() && crash.excuse.is_none() && crash.time >= healed;
    let keeps_crashing = record.log.crashes.iter().filter(is_late).count() > 1;
    // A server that did not restart may be why the client crashes.
    if general.node.is_some() || !keeps_crashing {
        return general;
    }
    let title = "The client program did not recover: it keeps crashing".to_owned();
    let mut explanation = Explanation { title, ..general };
    explanation.advise(CORRECT_CLIENT);
    explanation
}

/// Names the harmless causes that would leave the same failures of connections.
pub(super) fn notes_on_connections(record: &Record<'_>) -> impl Iterator<Item = String> {
    let seen = ClientsSeen::of(record.log).unwrap_or_default();
    let is_dropped = |fields: &Extra| is_dropped_connection(&wording::text(Some(fields)));
    let may_be_locked_out = seen.unserved > 0 && seen.down.error.is_none();
    let lockout = (may_be_locked_out && are_most_failures(record, &is_dropped)).then_some(UNTESTED_LOCKOUT);
    // A run that sends bursts has also tried a longer wait.
    let has_bursts = record.log.marks_of::<BurstsEvent>().next().is_some();
    let may_be_slow = !has_bursts && are_most_failures(record, &model::answer::is_connect_timeout);
    let patience = may_be_slow.then_some(UNTESTED_PATIENCE);
    [lockout, patience].into_iter().flatten().map(str::to_owned)
}

/// Returns whether most failures of the recovery phase are of this kind.
fn are_most_failures(record: &Record<'_>, is_of_kind: &dyn Fn(&Extra) -> bool) -> bool {
    let Some(healed) = record.log.start_of(phase::RECOVERY) else { return false };
    let completions = record.history.operations().filter_map(|it| it.completion_event());
    let failures = Vec::from_iter(completions.filter(|it| it.time >= healed && !is_served(it)));
    let of_kind = failures.iter().filter(|it| it.extra.is_some_and(is_of_kind));
    2 * of_kind.count() > failures.len()
}

fn note_on_control(record: &Record<'_>) -> Option<String> {
    let control = record.log.first::<ControlEvent>().filter(|control| control.reads > 0)?;
    let operations = counted(control.operations, "operation");
    Some(format!(
        "The list is not too long: without faults, a fresh system returned it after the same {operations}."
    ))
}

/// Begins the explanation with the time that the system needed, if that was more than the usual limit.
pub(super) fn lead_with_slow_recovery(record: &Record<'_>, explanation: &mut Explanation) {
    let events = record.log.marks_of::<SlowRecoveryEvent>();
    let times = events.filter_map(|mark| Some(SlowRecoveryEvent::from_value(&mark.value)?.seconds));
    let Some(seconds) =
        times.max_by(f64::total_cmp).filter(|_| record.results.recovery.recovered == Some(true))
    else {
        return;
    };
    let slowness = format!("the system needed {seconds:.0} s to recover");
    match explanation.outcome {
        Outcome::Valid => explanation.title = format!("{}, but {slowness}", explanation.title),
        Outcome::Unknown => {
            explanation.sentence = format!("{} {}", sentence(&slowness), explanation.sentence)
        }
        _ => return,
    }
    explanation.notes.push("If it must recover sooner, state that with --recovery-limit.".to_owned());
}

/// Says that the run has stopped workers, which the user has not asked for.
pub(super) fn note_on_tests(record: &Record<'_>) -> Option<String> {
    let marks = record.log.marks_of::<WorkerTestEvent>();
    let ends = marks.map(|mark| (mark.time, WorkerTestEvent::read(&mark.value)));
    let tests: Vec<_> = ends.filter(|(_, test)| !test.stopped.is_empty()).collect();
    let (first_end, _) = tests.first()?;
    let tested = distinct(tests.iter().flat_map(|(_, test)| test.tested.clone()));
    let stopped = distinct(tests.iter().flat_map(|(_, test)| test.stopped.clone()));
    let when = match tests.len() {
        1 => format!("until {}", moment(*first_end)),
        count => format!("in {count} tests"),
    };
    let note =
        format!("To see whether {} still worked, the run stopped {} {when}", list(&tested), list(&stopped));
    Some(record.shown(&note))
}
