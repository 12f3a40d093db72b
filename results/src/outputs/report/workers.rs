//! Lists the attempts of each worker at jobs, for its lane in the timeline.

use std::collections::{BTreeMap, HashMap};

use checkers::History;
use checkers::internal::{JobEvent, JobState};
use serde_json::{Value, json};

use super::operations::TimeScale;
use super::trim::trimmed_text;
use crate::record::nemesis::NemesisLog;
use crate::record::parts::WorkerTestEvent;
use crate::record::stored_plan::StoredPlan;

const MAX_WORKERS: usize = 64;
/// The page has about this many attempts that went well, and as many others.
const MAX_ATTEMPTS: usize = 10_000;

/// Times are in ticks.
struct Attempt<'h> {
    node: &'h str,
    job: i64,
    from: u64,
    to: Option<u64>,
    state: JobState,
}

impl Attempt<'_> {
    fn went_well(&self) -> bool {
        matches!(self.state, JobState::Done | JobState::Skipped)
    }
}

pub(super) fn json(history: &History, log: &NemesisLog, plan: &StoredPlan, scale: TimeScale) -> Value {
    let attempts = attempts(history, scale);
    let mut lanes: BTreeMap<&str, Vec<Value>> = attempts.iter().map(|it| (it.node, Vec::new())).collect();
    // A worker that took no job must be seen to have taken none.
    for role in &plan.roles {
        if role.nodes.iter().any(|node| lanes.contains_key(node.as_str())) {
            lanes.extend(role.nodes.iter().map(|node| (node.as_str(), Vec::new())));
        }
    }
    let mut is_sampled = false;
    for went_well in [true, false] {
        let alike = || attempts.iter().filter(|attempt| attempt.went_well() == went_well);
        let step = alike().count().div_ceil(MAX_ATTEMPTS).max(1);
        is_sampled |= step > 1;
        let mut seen: HashMap<&str, usize> = HashMap::new();
        for Attempt { node, job, from, to, state } in alike() {
            // Each worker counts for itself, because workers may take turns with the period of the sample.
            let count = seen.entry(node).or_default();
            if count.is_multiple_of(step) {
                lanes.entry(node).or_default().push(json!([from, to, job, state]));
            }
            *count += 1;
        }
    }
    let lanes = lanes.into_iter().take(MAX_WORKERS);
    let lanes = lanes.map(|(node, attempts)| {
        let tests =
            WorkerTestEvent::finished(log).filter(|(_, _, test)| test.stopped.iter().any(|it| it == node));
        let stops = tests.map(|(start, end, _)| [start, end].map(|mark| scale.ticks(history, mark.position)));
        json!({"node": trimmed_text(node, 60), "attempts": attempts, "stops": Vec::from_iter(stops)})
    });
    json!({"lanes": lanes.collect::<Value>(), "sampled": is_sampled})
}

fn attempts(history: &History, scale: TimeScale) -> Vec<Attempt<'_>> {
    let mut all: Vec<Attempt<'_>> = Vec::new();
    let mut open = HashMap::new();
    for (position, event) in history.nemesis() {
        let Some(JobEvent { job, attempt, node, state }) = JobEvent::read(&event) else { continue };
        let time = scale.ticks(history, position);
        if state == JobState::Started {
            open.insert(attempt, all.len());
            all.push(Attempt { node, job, from: time, to: None, state });
        } else if let Some(index) = open.remove(&attempt) {
            all[index].to = Some(time);
            all[index].state = state;
        }
    }
    all
}
