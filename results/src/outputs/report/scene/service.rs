//! Finds when each node served each kind of request, for a run that did not recover, served almost nothing or
//! lacked a fault.

use std::collections::BTreeMap;

use checkers::EventType;
use serde_json::{Value as Json, json};

use super::source::{Source, brief};
use crate::evidence::answers::is_answered;
use crate::judgement::rules::recovery::{FAILING_LOGIN, Unrecovered, beside_clients};
use crate::record::nemesis::NemesisLog;
use crate::record::nemesis::events::phase;
use crate::record::parts::{StuckPart, StuckPartEvent};
use crate::text::words::{clean, list};

const MAX_NODES: usize = 60;
const MAX_NAMES: usize = 10;
/// Answers that are closer than this fraction of the run are drawn as one span.
const RESOLUTION: u64 = 200;
/// An operation gets a row of its own if it has failed this often since the healing, and has never succeeded.
const MIN_FAILURES: u64 = 3;
/// The two groups of a node's operations.
const STUCK: &str = "stuck";
const OTHERS: &str = "others";

/// The answers to a group of requests at one node.
#[derive(Default)]
struct Tally {
    /// The first time, the last time and the number of answers: successes, refusals and failures.
    spans: [Vec<[u64; 3]>; 3],
    last_success: Option<u64>,
    failures_since: u64,
    /// The numbers of those answers since all faults were healed.
    since_healing: [u64; 3],
}

/// By node and by group.
type Tallies<'h> = BTreeMap<(Option<&'h str>, &'h str), Tally>;

impl Tally {
    fn works_after_healing(&self) -> bool {
        self.since_healing[0] > 0
    }

    fn is_stuck(&self) -> bool {
        !self.works_after_healing() && self.since_healing[2] >= MIN_FAILURES
    }

    fn json(&self, operations: &[String]) -> Json {
        json!({
            "operations": operations,
            "served": self.spans[0],
            "refused": self.spans[1],
            "failed": self.spans[2],
            "last_success": self.last_success,
            "failures_since": self.failures_since,
            "since_healing": self.since_healing,
        })
    }
}

pub(super) fn scene(source: &Source<'_>, log: &NemesisLog) -> Option<Json> {
    let history = source.history;
    let from = source.at(history.operations().next()?.call);
    let to = source.at(history.len());
    // The clients' successes say nothing about a part that is stuck while the rest works.
    let nodes = match log.first::<StuckPartEvent>() {
        Some(_) => Vec::new(),
        None => nodes(source, log, to.saturating_sub(from) / RESOLUTION),
    };
    let part = failing_part(log).map(|words| clean(&source.addresses.replace(&words), 200));
    let shown = &nodes[..nodes.len().min(MAX_NODES)];
    Some(json!({"from": from, "to": to, "total": nodes.len(), "nodes": shown, "part": part}))
}

fn nodes<'h>(source: &Source<'h>, log: &NemesisLog, step: u64) -> Vec<Json> {
    let by_name = tally(source, log, step, &|_, f| f);
    let working = by_name.iter().filter(|(_, it)| it.works_after_healing());
    let mut working: Vec<Option<&str>> = working.map(|((node, _), _)| *node).collect();
    working.dedup();
    // A node that serves nothing has one row.
    let group_of = |node: Option<&'h str>, f: &'h str| -> &'h str {
        let is_stuck = by_name.get(&(node, f)).is_some_and(Tally::is_stuck);
        if is_stuck && working.contains(&node) { STUCK } else { OTHERS }
    };
    let names = |node: Option<&'h str>, group: &str| -> Vec<String> {
        let own = by_name.keys().filter(|(other, f)| *other == node && group_of(node, f) == group);
        own.take(MAX_NAMES).map(|(_, f)| brief(f)).collect()
    };
    let groups = tally(source, log, step, &group_of);
    let mut nodes = Vec::new();
    for (&(node, group), others) in &groups {
        if group == OTHERS {
            let mut shown = others.json(&names(node, OTHERS));
            shown["node"] = node.map(|name| source.node(name)).into();
            shown["stuck"] = groups.get(&(node, STUCK)).map(|it| it.json(&names(node, STUCK))).into();
            nodes.push(shown);
        }
    }
    nodes
}

/// `group_of` gets a node and the name of an operation. Answers within `step` ticks form one span.
fn tally<'h>(
    source: &Source<'h>,
    log: &NemesisLog,
    step: u64,
    group_of: &dyn Fn(Option<&'h str>, &'h str) -> &'h str,
) -> Tallies<'h> {
    let history = source.history;
    let healed = log.start_of(phase::RECOVERY).unwrap_or(u64::MAX);
    let mut tallies = Tallies::new();
    for (position, event) in history.events().enumerate() {
        let partner = history.partner(position);
        // A request that was never answered counts at its invocation.
        if event.process.is_nemesis() || event.is_invoke() && partner.is_some() {
            continue;
        }
        let node = event.node.or_else(|| history.event(partner?).node).filter(|_| source.has_nodes);
        let node = node.map(|name| name.as_str());
        let tally = tallies.entry((node, group_of(node, event.f.as_str()))).or_default();
        let time = source.at(position);
        let is_ok = event.event_type == EventType::Ok;
        // The lock workload crashes a holder on purpose.
        let is_failure = !is_answered(&event) && event.f != "crash";
        let class = usize::from(!is_ok) + usize::from(is_failure);
        let spans = &mut tally.spans[class];
        match spans.last_mut().filter(|span| time.saturating_sub(span[1]) <= step) {
            Some(span) => *span = [span[0], time, span[2] + 1],
            None => spans.push([time, time, 1]),
        }
        let sent = partner.map_or(event.time, |call| history.event(call).time);
        tally.since_healing[class] += u64::from(sent >= healed);
        tally.failures_since += 1;
        if is_ok {
            tally.last_success = Some(time);
            tally.failures_since = 0;
        }
    }
    tallies
}

/// Says what has not recovered, if the rest of the service has.
fn failing_part(log: &NemesisLog) -> Option<String> {
    if let Some(event) = log.first::<StuckPartEvent>() {
        return Some(match event.part {
            StuckPart::Workers(nodes) => format!("{} finished no job", list(&nodes)),
            StuckPart::Clients { stuck, all } => format!("{stuck} of {all} clients were not served"),
        });
    }
    if let Some(symptom) = beside_clients(log) {
        return Some(if symptom == FAILING_LOGIN { "the login keeps failing" } else { symptom }.to_owned());
    }
    Some(match Unrecovered::of(log)? {
        Unrecovered::Part(part) => format!("{} keep failing", part.name()),
        Unrecovered::Call(call) => format!("a call of `{}` never returned", call.f),
    })
}
