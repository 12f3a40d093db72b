//! Histories of a simulated store with revisions, with the traffic of etcd's robustness tests.

use checkers::{Event, EventType, History, Process};
use serde_json::{Value as Json, json};

use crate::simulate::Random;

#[derive(Clone, Copy, Debug)]
pub struct Traffic {
    pub operations: usize,
    pub clients: u64,
    pub keys: u64,
    /// The percentage of operations that are indeterminate.
    pub unanswered: u64,
    /// The percentage of indeterminate operations that take effect.
    pub applied: u64,
    /// Happens once, in the last quarter of the history.
    pub bug: Option<Bug>,
    pub seed: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// A get returns the first version of its key.
    StaleRead,
    /// A transaction succeeds although its comparison fails.
    IgnoredComparison,
    /// A transaction fails although its comparison holds.
    RefusedComparison,
    RepeatedRevision,
    SkippedRevisions,
}

impl Traffic {
    pub fn of(operations: usize) -> Self {
        Traffic { operations, clients: 12, keys: 5, unanswered: 3, applied: 50, bug: None, seed: 1 }
    }
}

struct Request {
    f: &'static str,
    key: usize,
    expected: u64,
    value: usize,
    answered: bool,
    answer: Option<Json>,
}

struct Store {
    revision: u64,
    /// For each key its values with their revisions.
    versions: Vec<Vec<(usize, u64)>>,
}

impl Store {
    fn modified(&self, key: usize) -> u64 {
        self.versions[key].last().map_or(0, |(_, revision)| *revision)
    }

    fn apply(&mut self, request: &Request, mut has: impl FnMut(Bug) -> bool) -> Json {
        let Request { f, key, expected, value, .. } = *request;
        let versions = &self.versions[key];
        let read = if f == "get" && has(Bug::StaleRead) { versions.first() } else { versions.last() };
        let read = read.map(|(value, revision)| json!({"value": value, "mod-revision": revision}));
        if f == "get" {
            return json!([key, read]);
        }
        let holds = self.modified(key) == expected;
        if f == "txn" && holds == has(if holds { Bug::RefusedComparison } else { Bug::IgnoredComparison }) {
            return json!({"succeeded": false, "revision": self.revision, "results": [read]});
        }
        self.revision += u64::from(!has(Bug::RepeatedRevision));
        self.revision += if has(Bug::SkippedRevisions) { 100_000 } else { 0 };
        self.versions[key].push((value, self.revision));
        json!({"succeeded": true, "revision": self.revision})
    }
}

pub fn simulate_etcd(traffic: Traffic) -> History {
    let mut random = Random(traffic.seed);
    let mut store = Store { revision: 1, versions: vec![Vec::new(); traffic.keys as usize] };
    let mut clients: Vec<(u64, Option<Request>)> = (0..traffic.clients).map(|id| (id, None)).collect();
    let (mut events, mut begun, mut bug) = (Vec::new(), 0, traffic.bug);
    while events.len() < 2 * traffic.operations {
        let (process, running) = &mut clients[random.below(traffic.clients) as usize];
        let mut record = |kind, f: &'static str, value: Json| {
            let value: checkers::Value = serde_json::from_value(value).unwrap();
            events.push(Event::new(events.len() as u64, Process::client(*process).unwrap(), kind, f, value));
        };
        match running.take() {
            None if begun == traffic.operations => {}
            None => {
                begun += 1;
                let key = random.below(traffic.keys) as usize;
                let expected = store.modified(key);
                let (f, argument) = match random.below(10) {
                    0..3 => ("get", json!(key)),
                    3..5 => ("put", json!([key, begun])),
                    _ => {
                        let compare = json!([["mod-revision", key, "=", expected]]);
                        (
                            "txn",
                            json!({"compare": compare, "then": [["put", key, begun]], "else": [["get", key]]}),
                        )
                    }
                };
                record(EventType::Invoke, f, argument);
                let answered = !random.percent(traffic.unanswered);
                let answer = (!answered && !random.percent(traffic.applied)).then_some(Json::Null);
                *running = Some(Request { f, key, expected, value: begun, answered, answer });
            }
            Some(Request { f, answer: Some(answer), answered: true, .. }) => record(EventType::Ok, f, answer),
            Some(Request { f, answer: Some(_), .. }) => {
                record(EventType::Info, f, Json::Null);
                *process += traffic.clients;
            }
            Some(request) => {
                let is_due = request.answered && begun * 4 > traffic.operations * 3;
                let answer =
                    store.apply(&request, |kind| bug.take_if(|bug| is_due && *bug == kind).is_some());
                *running = Some(Request { answer: Some(answer), ..request });
            }
        }
    }
    History::new(events).unwrap()
}
