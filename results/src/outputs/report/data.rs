//! Builds the JSON data that the report page displays.

use std::collections::HashSet;

use checkers::registry::anomaly_name;
use checkers::{Evidence, History, OpStatus, Operation};
use serde_json::{Value, json};

use super::errors::{self, Nodes};
use super::operations::{TimeScale, table};
use super::trim::{Limits, last_lines, trimmed, trimmed_text};
use super::{Log, ReportInput, sentences};
use crate::account::overview::Overview;
use crate::record::addresses::Addresses;
use crate::record::deployment::Deployment;
use crate::record::impact::while_active;
use crate::record::lanes::Clients;
use crate::record::mentions::Mentions;
use crate::record::nemesis::events::{
    BrokenRuleEvent, CommandEvent, OperationsEvent, PacingEvent, Payload, RestartEvent, ServerEvent,
    WallClockEvent, WarningEvent,
};
use crate::record::nemesis::{Attempt, LeadersEvent, NemesisLog};
use crate::record::room::RoomEvent;
use crate::record::run_results::RunResults;
use crate::record::server_events::ReachEvent;
use crate::record::stalls::StallEvent;
use crate::record::stats::Stats;
use crate::text::visible;

/// The maximum number of evidence items per checker. A checker keeps up to 16 of each anomaly.
const EVIDENCE_SHOWN: usize = 160;
/// A small window is padded with context up to this many operations.
const DRAWN_WITH_CONTEXT: usize = 9;
/// The maximum number of faults whose evidence is included.
const FAULTS_WITH_EVIDENCE: usize = 400;
/// The maximum number of nemesis events of each type.
const MARKS_SHOWN: usize = 5000;
/// Events that have their own section, or are too frequent for a line across the timeline.
const UNDRAWN_MARKS: [&str; 13] = [
    Deployment::NAME,
    ReachEvent::NAME,
    RestartEvent::NAME,
    BrokenRuleEvent::NAME,
    RoomEvent::NAME,
    StallEvent::NAME,
    OperationsEvent::NAME,
    WallClockEvent::NAME,
    ServerEvent::NAME,
    CommandEvent::NAME,
    WarningEvent::NAME,
    LeadersEvent::NAME,
    "client",
];
/// The parts of the data that contain node names. The sentences of the results already have addresses.
const WITH_NODES: [&str; 8] = [
    "/bands",
    "/primaries",
    "/nodes",
    "/errors",
    "/coverage/faults",
    "/stats/availability/nodes",
    "/operations/dictionaries/node",
    "/operations/dictionaries/error",
];

/// The maximum number of rows in a table of functions or nodes.
const ROWS_SHOWN: usize = 60;

const PROSE: Limits = Limits { characters: 2000, elements: 400 };
const SMALL: Limits = Limits { characters: 400, elements: 60 };

/// Replaces an anomaly alias in `field` with the name that `stormglass list anomalies` shows.
fn resolve_alias(mut object: Value, field: &str) -> Value {
    if let Some(Value::String(name)) = object.get_mut(field) {
        *name = anomaly_name(name).to_owned();
    }
    object
}

/// Calls `overview` and `logs` while another thread encodes the operations.
pub(super) fn value<'o>(
    input: &ReportInput<'_>,
    overview: impl FnOnce() -> &'o Overview,
    logs: impl FnOnce() -> Vec<Log>,
) -> Value {
    let ReportInput { results, history, .. } = input;
    let evidence: Vec<&Evidence> = results.evidence().map(|(_, evidence)| evidence).collect();
    let clients = Clients::of(results, history);
    let encode = || table(history, clients, &evidence, TimeScale::of(history));
    // Encoding the operations takes about as long as everything else.
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().spawn_scoped(scope, encode).ok();
        assemble(input, overview(), &logs(), clients, || {
            thread.and_then(|thread| thread.join().ok()).unwrap_or_else(encode)
        })
    })
}

fn assemble(
    input: &ReportInput<'_>,
    overview: &Overview,
    logs: &[Log],
    clients: Clients,
    operations: impl FnOnce() -> Value,
) -> Value {
    let ReportInput { results, history, .. } = input;
    let scale = TimeScale::of(history);
    let log = crate::judgement::exits::judged_log(history, &results.plan());
    let ticks = |position: usize| scale.ticks(history, position);
    let last = history.len().checked_sub(1).map_or(0, ticks);
    let first = if history.is_empty() { 0 } else { ticks(0) };
    // A command, a drill or a simulated election happens before its event is recorded.
    let began = |time: u64, position: usize| if scale.timed { time / scale.tick_ns } else { ticks(position) };
    let extent = |attempt: &Attempt, with_value: bool| {
        json!({
            "position": attempt.position,
            "nodes": trimmed(&json!(attempt.naming_client(clients).affected()), SMALL),
            "value": with_value.then(|| trimmed(&json!(attempt.value), SMALL)),
            "from": began(attempt.time, attempt.position),
            "to": attempt.heal.as_ref().map(|heal| ticks(heal.position)),
        })
    };
    let bands: Vec<Value> = log
        .attempts
        .iter()
        .take(MARKS_SHOWN)
        .enumerate()
        .map(|(n, attempt)| {
            let with_evidence = n < FAULTS_WITH_EVIDENCE;
            let shapes = log.shapes(attempt);
            let shapes = shapes.iter().take(MARKS_SHOWN).map(|shape| extent(shape, with_evidence));
            band(attempt, extent(attempt, with_evidence), shapes.collect(), with_evidence)
        })
        .collect();
    let mut data = json!({
        "title": visible(&results.title()),
        "verdict": results.verdict,
        "exit_code": results.exit_code,
        "reason": trimmed_text(&results.reason, PROSE.characters),
        "headline": trimmed(&resolve_alias(json!(results.headline), "anomaly"), PROSE),
        // JavaScript would round a number above 2^53.
        "seed": results.seed.map(|seed| seed.to_string()),
        "checkers": checkers(results, history, clients),
        "coverage": trimmed(&json!(results.coverage), SMALL),
        "recovery": trimmed(&json!(results.recovery), PROSE),
        "stats": statistics(&results.stats, history, &log),
        "plan": trimmed(&results.plan, PROSE),
        "schedule": input.schedule.map(|schedule| trimmed(schedule, PROSE)),
        "clock": {"tick_ns": scale.tick_ns, "timed": scale.timed, "first": first, "last": last},
        "events": history.len(),
        "clients": clients,
        "bands": bands,
    });
    data["phases"] = log
        .phases
        .iter()
        .take(MARKS_SHOWN)
        .map(|phase| json!({"at": ticks(phase.position), "name": trimmed_text(&phase.name, 60)}))
        .collect();
    data["crashes"] = log
        .crashes
        .iter()
        .take(MARKS_SHOWN)
        .map(|crash| {
            json!({
                "at": ticks(crash.position),
                "position": crash.position,
                "node": trimmed_text(&crash.node, 60),
                "status": trimmed_text(&crash.status, 400),
                "excuse": crash.excuse.as_ref().map(|excuse| trimmed_text(excuse, 400)),
                "log_tail": last_lines(&crash.log_tail, 16 << 10),
            })
        })
        .collect();
    data["primaries"] = log
        .leaders()
        .iter()
        .take(MARKS_SHOWN)
        .map(|primaries| {
            let claims = primaries.claims.iter().take(ROWS_SHOWN);
            let claims: serde_json::Map<String, Value> =
                claims.map(|(node, term)| (trimmed_text(node, 60), json!(term))).collect();
            json!({"at": began(primaries.time, primaries.position), "claims": claims})
        })
        .collect();
    data["clocks"] = log
        .clocks
        .iter()
        .take(MARKS_SHOWN)
        .map(|clocks| {
            let offsets = clocks.offset_ms.iter().take(ROWS_SHOWN);
            let offsets: serde_json::Map<String, Value> =
                offsets.map(|(node, offset)| (trimmed_text(node, 60), json!(offset))).collect();
            json!({"at": ticks(clocks.position), "offset_ms": offsets})
        })
        .collect();
    data["marks"] = log
        .marks
        .iter()
        .filter(|mark| !UNDRAWN_MARKS.contains(&mark.f.as_str()))
        .take(MARKS_SHOWN)
        .map(|mark| {
            json!({
                "at": ticks(mark.position),
                "name": trimmed_text(&mark.f, 60),
                "value": trimmed_text(&mark.value.to_string(), 200),
            })
        })
        .collect();
    let pacing = log.first::<PacingEvent>().map(|pacing| pacing.notes);
    data["scenarios"] = json!(crate::account::scenarios::lines_of_run(results));
    data["pacing"] = trimmed(&json!(pacing.unwrap_or_default()), SMALL);
    data["reach"] = json!(overview.reach.sentence());
    data["logs"] = logs.iter().map(|log| log.json(scale)).collect();
    data["context"] = trimmed(&json!(crate::record::context::Context::of_results(results)), PROSE);
    data["expected_failure"] = crate::account::frequency::is_expected_failure(results).into();
    data["start_failure"] = trimmed(&json!(crate::record::start_failure::StartFailure::of(results)), PROSE);
    data["has_log_error"] = json!(crate::judgement::failures::passes_with_log_error(results));
    data["low_service"] = json!(crate::judgement::low_service::LowService::of(results));
    data["files"] = input.files.iter().map(|file| json!(file)).collect();
    let plan = results.plan();
    let nodes = Nodes::of(&plan);
    data["nodes"] = data["plan"]["nodes"].clone();
    data["workers"] = super::workers::json(history, &log, &plan, scale);
    let tests = crate::record::user_tests::TestEvent::all(&log);
    let shown_test = tests.iter().find(|test| test.failure.is_some()).or(tests.last());
    data["test"] = json!(shown_test.map(|test| json!({"name": test.name, "calls": test.calls})));
    data["errors"] = errors::json(history, &nodes);
    data["overview"] = super::overview::json(results, overview, &nodes);
    data["explanation"] = json!(overview.explanation());
    let mut issue = overview.explanation().markdown(results);
    issue.extend(overview.deployment_markdown().map(|text| format!("\n### The deployment\n\n{text}\n")));
    data["explanation"]["markdown"] = issue.into();
    data["messages"] = overview
        .messages
        .as_deref()
        .map(|(journal, cause)| super::messages::json(journal, cause.as_ref()))
        .into();
    let addresses = Addresses::of(&log);
    super::scene::attach(&mut data, input, &log, &addresses, clients);
    data["operations"] = operations();
    for path in WITH_NODES {
        if let Some(part) = data.pointer_mut(path) {
            addresses.replace_in_json(part);
        }
    }
    data
}

/// Returns the statistics with long lists truncated. Per-second figures are omitted because the charts
/// compute them from the operations.
fn statistics(stats: &Stats, history: &History, log: &NemesisLog) -> Value {
    let Stats { operations, availability, traffic: _, effort: _, impacts } = stats;
    let functions: Vec<Value> = operations
        .by_f
        .iter()
        .take(ROWS_SHOWN)
        .map(|(f, outcomes)| json!({"f": trimmed_text(f, 100), "outcomes": outcomes}))
        .collect();
    let nodes = &availability.nodes[..availability.nodes.len().min(ROWS_SHOWN)];
    json!({
        "duration_ms": operations.duration_ms,
        "all": operations.all,
        "by_f": functions,
        "functions_omitted": operations.by_f.len() - functions.len(),
        "impacts": while_active(&impacts[..impacts.len().min(FAULTS_WITH_EVIDENCE)], history, log),
        "impacts_omitted": impacts.len().saturating_sub(FAULTS_WITH_EVIDENCE),
        "messages_per_operation": stats.messages_per_operation(),
        "availability": {
            "nodes": nodes.iter().map(|node| trimmed(&json!(node), SMALL)).collect::<Vec<_>>(),
            "nodes_omitted": availability.nodes.len() - nodes.len(),
            "served": availability.served,
            "longest_gap": availability.longest_gap,
            "unanswered": availability.unanswered,
        },
    })
}

/// Adds what is known of a fault to its `extent`.
fn band(attempt: &Attempt, mut extent: Value, shapes: Value, with_evidence: bool) -> Value {
    let shown = |evidence: &Option<Value>| {
        evidence.as_ref().filter(|_| with_evidence).map(|evidence| trimmed(evidence, SMALL))
    };
    let heal = attempt.heal.as_ref();
    extent["shapes"] = shapes;
    extent["class"] = json!(trimmed_text(&attempt.class, 60));
    extent["kind"] = json!(attempt.kind.as_ref().map(|kind| trimmed_text(kind, 60)));
    extent["outcome"] = json!(attempt.outcome);
    extent["reason"] = json!(attempt.reason.as_ref().map(|reason| trimmed_text(reason, 400)));
    extent["evidence"] = json!(shown(&attempt.evidence));
    extent["healed"] = json!(heal.map(|heal| heal.healed));
    extent["heal_reason"] = json!(heal.and_then(|heal| Some(trimmed_text(heal.reason.as_ref()?, 400))));
    extent["heal_evidence"] = json!(heal.and_then(|heal| shown(&heal.evidence)));
    extent
}

fn checkers(results: &RunResults, history: &History, clients: Clients) -> Value {
    let checkers = results.shown_checkers().map(|(name, result)| {
        let evidence: Vec<Value> = result
            .evidence
            .iter()
            .take(EVIDENCE_SHOWN)
            .map(|evidence| {
                let mentions = Mentions::of(Some(result), evidence, clients);
                shown_evidence(evidence, history, sentences::json(evidence, &mentions))
            })
            .collect();
        json!({
            "name": trimmed_text(name, 100),
            "verdict": result.verdict,
            "algorithm": trimmed_text(&result.algorithm, 100),
            "millis": result.millis,
            "reason": trimmed_text(&result.reason, PROSE.characters),
            "details": trimmed(&json!(result.details), SMALL),
            "evidence": evidence,
            "smallest": trimmed(&json!(result.smallest), PROSE),
            "evidence_total": result.evidence.len(),
        })
    });
    checkers.collect()
}

/// Prepares evidence for display. The linearized prefix can be as long as the history, so only the part
/// inside the window is kept. The smallest window is often a single read, which explains little, so the
/// last operations of the prefix are added as context.
fn shown_evidence(evidence: &Evidence, history: &History, parts: Value) -> Value {
    let mut shown = match evidence {
        Evidence::Linearizability(found) => {
            let window: HashSet<usize> = found.window.iter().map(|operation| operation.call).collect();
            let before: Vec<usize> =
                found.prefix.iter().copied().filter(|call| !window.contains(call)).collect();
            let budget = DRAWN_WITH_CONTEXT.saturating_sub(window.len());
            let context = &before[before.len().saturating_sub(budget)..];
            let mut short = found.clone();
            short.prefix.retain(|call| window.contains(call) || context.contains(call));
            let mut shown = json!(Evidence::Linearizability(short));
            if shown["prefix_length"].as_u64().is_none_or(|length| length == 0) {
                shown["prefix_length"] = found.prefix.len().into();
            }
            let keyed = found.key.is_some();
            shown["context"] = context.iter().filter_map(|call| quoted(history, *call, keyed)).collect();
            shown
        }
        other => resolve_alias(json!(other), "problem"),
    };
    shown["parts"] = parts;
    trimmed(&shown, Limits { elements: 300, ..PROSE })
}

/// Returns the operation invoked at `call` in the JSON form of a `QuotedOperation`.
fn quoted(history: &History, call: usize, keyed: bool) -> Option<Value> {
    let invocation = history.get(call)?;
    let completion = history.partner(call).map(|ret| (ret, history.event(ret)));
    let operation = Operation { call, invocation, completion };
    let unkeyed = |value: checkers::ValueRef<'_>| match value.as_pair() {
        Some((_, inner)) if keyed => inner.to_value(),
        _ => value.to_value(),
    };
    let status = operation.status();
    let input = unkeyed(invocation.value);
    let output = completion.filter(|_| status == OpStatus::Ok).map(|(_, event)| unkeyed(event.value));
    let shown = output.as_ref().unwrap_or(&input);
    let text = format!("process {}: {} {shown}", invocation.process, invocation.f);
    Some(json!({
        "call": call,
        "ret": operation.ret(),
        "process": invocation.process.number(),
        "f": invocation.f.as_str(),
        "text": text,
        "input": input,
        "output": output,
        "fate": status.as_str(),
        "call_time": invocation.time,
        "ret_time": operation.ret().map(|ret| history.event(ret).time),
    }))
}
