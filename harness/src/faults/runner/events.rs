//! Writes nemesis events to the history.

use checkers::{Event, EventType, Extra, Process, Value};
use results::nemesis::events::{Action, FaultEvent, Payload};
use serde_json::{Value as Json, json};

use crate::faults::fault::Fault;
use crate::faults::schedule::Step;
use crate::recorder::Recorder;

/// The key in a fault's evidence for the point at which it struck.
pub(crate) const POINT: &str = "trigger";
/// The name of the kill that `@restart` begins with. It must not count as the requested fault.
pub(super) const RESTART: &str = "restart";

/// Records an event that has no outcome or evidence.
pub(crate) fn record_event<T: Payload>(recorder: &Recorder, event: &T) {
    record(recorder, T::NAME, json!(event), None, None);
}

/// Records a nemesis event with an arbitrary value. [`results::nemesis::events`] has the known ones.
pub fn record(recorder: &Recorder, f: &str, value: Json, outcome: Option<&str>, evidence: Option<Json>) {
    let value: Value = serde_json::from_value(value).unwrap_or_default();
    let mut event = Event::new(0, Process::NEMESIS, EventType::Info, f, value);
    if outcome.is_some() || evidence.is_some() {
        let outcome = outcome.map(str::to_owned);
        event.extra = Some(Box::new(Extra {
            outcome,
            evidence: evidence.as_ref().map(checkers::value::to_value),
            ..Extra::default()
        }));
    }
    recorder.record(event);
}

/// Returns the event for an action on a step's fault.
pub(super) fn describe(id: u64, action: Action, fault: &Fault) -> FaultEvent {
    let mut event = FaultEvent {
        id: Some(id as i64),
        action: Some(action),
        kind: Some(fault.kind()),
        nodes: fault.nodes().map(|nodes| Some(nodes.to_vec())).or(fault.selector().map(|_| None)),
        ..FaultEvent::default()
    };
    match fault {
        Fault::Partition { grudge, .. } => event.grudge = Some(json!(grudge)),
        Fault::Network { conditions, .. } => event.conditions = Some(json!(conditions)),
        Fault::Slow { share, .. } => event.share = Some(*share),
        Fault::CrashLoop { up_ms, .. } => event.up_ms = Some(*up_ms),
        Fault::Limit { limits, .. } => event.limits = Some(json!(limits)),
        Fault::Clock { clock, .. } => event.clock = Some(json!(clock)),
        Fault::Disk { disk, .. } => event.disk = Some(json!(disk)),
        Fault::Process(fault) => event.process = Some(fault.process.clone()),
        _ => {}
    }
    event
}

/// Describes what a step does to bring its point about.
pub(super) fn prelude_event(step: &Step, action: Action, nodes: &[String]) -> FaultEvent {
    FaultEvent {
        id: Some(step.id as i64),
        action: Some(action),
        nodes: Some(Some(nodes.to_vec())),
        ..FaultEvent::default()
    }
}

/// Restricts `nodes` to those in the evidence. The others were already down or affected by an earlier fault.
pub(super) fn narrow_to_affected(event: &mut FaultEvent, evidence: &Json) {
    let Some(Some(selected)) = &mut event.nodes else { return };
    let seen = evidence["nodes"].as_array().into_iter().flatten().chain([evidence]);
    let affected: Vec<String> = seen.filter_map(|seen| seen["node"].as_str().map(str::to_owned)).collect();
    let unaffected: Vec<String> = selected.iter().filter(|node| !affected.contains(node)).cloned().collect();
    if !affected.is_empty() && !unaffected.is_empty() {
        *selected = affected;
        event.passed_over = unaffected;
    }
}
