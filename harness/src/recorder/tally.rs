//! Counts the events of a run as they happen.

use std::collections::BTreeMap;

use checkers::{Event, EventType};
use results::nemesis::events::{
    Action, EventOutcome, FaultEvent, FromValue, Payload, PhaseEvent, ServerEvent, TeardownFailureEvent,
    WallClockEvent, WarningEvent,
};
use results::overview::Addresses;
use serde::{Deserialize, Serialize};

/// The upper bounds of the latency buckets, in µs.
pub(crate) const BUCKETS: [u64; 12] =
    [250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 100_000, 250_000, 1_000_000, 2_500_000, 10_000_000];
pub(crate) const OUTCOMES: [&str; 3] = ["ok", "fail", "info"];
pub(crate) const FAULT_OUTCOMES: [EventOutcome; 3] =
    [EventOutcome::Installed, EventOutcome::Skipped, EventOutcome::Indeterminate];

/// The contents of `metrics.json`. Timestamps are Unix times in seconds.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Snapshot {
    pub(crate) format: u32,
    pub(crate) target: String,
    pub(crate) workload: String,
    pub(crate) started: f64,
    pub(crate) updated: f64,
    pub(crate) phase: String,
    pub(crate) warnings: u64,
    pub(crate) operations: BTreeMap<String, Operations>,
    pub(crate) servers: BTreeMap<String, Server>,
    pub(crate) faults: BTreeMap<String, Faults>,
    /// Present once the run has ended.
    pub(crate) result: Option<LastRun>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Operations {
    pub(crate) outcomes: [u64; 3],
    /// The number of successes in each of [`BUCKETS`], not cumulative.
    pub(crate) buckets: [u64; BUCKETS.len()],
    pub(crate) seconds: f64,
    pub(crate) last_success: Option<f64>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Server {
    pub(crate) outcomes: [u64; 3],
    pub(crate) address: Option<String>,
    pub(crate) product: Option<String>,
    pub(crate) version: Option<String>,
    pub(crate) role: Option<String>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Faults {
    pub(crate) outcomes: [u64; 3],
    /// The IDs of the steps that are in force.
    pub(crate) active: Vec<Option<i64>>,
}

/// The result of a finished run.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct LastRun {
    pub(crate) exit_code: Option<f64>,
    pub(crate) ended: Option<f64>,
    pub(crate) outages: Option<f64>,
    pub(crate) longest_outage: Option<f64>,
}

#[derive(Default)]
pub(crate) struct Tally {
    snapshot: Snapshot,
    /// The invocation time of each process's open operation.
    invoked: BTreeMap<u32, u64>,
}

/// Updates an entry. Unlike `BTreeMap::entry`, this allocates only for a new name.
fn update<T: Default>(map: &mut BTreeMap<String, T>, name: &str, change: impl FnOnce(&mut T)) {
    match map.get_mut(name) {
        Some(known) => change(known),
        None => change(map.entry(name.to_owned()).or_default()),
    }
}

impl Tally {
    pub(crate) fn add(&mut self, event: &Event) {
        let Some(process) = event.process.number() else { return self.add_nemesis(event) };
        let outcome = match event.event_type {
            EventType::Invoke => {
                self.invoked.insert(process, event.time);
                return;
            }
            EventType::Ok => 0,
            EventType::Fail => 1,
            EventType::Info => 2,
        };
        let latency = event.time.saturating_sub(self.invoked.remove(&process).unwrap_or(event.time));
        let Snapshot { operations, servers, started, .. } = &mut self.snapshot;
        update(operations, event.f.as_str(), |operations| {
            operations.outcomes[outcome] += 1;
            if event.event_type == EventType::Ok {
                operations.seconds += latency as f64 / 1e9;
                operations.last_success = Some(*started + event.time as f64 / 1e9);
                if let Some(bucket) = BUCKETS.iter().position(|bound| latency <= bound * 1000) {
                    operations.buckets[bucket] += 1;
                }
            }
        });
        if let Some(node) = &event.node {
            update(servers, node.as_str(), |server| server.outcomes[outcome] += 1);
        }
    }

    fn add_nemesis(&mut self, event: &Event) {
        let (snapshot, value) = (&mut self.snapshot, &event.value);
        let FaultEvent { id, action, .. } = FaultEvent::read(value);
        let outcome = event.extra.as_ref().and_then(|extra| extra.outcome.as_deref());
        let is = |expected: EventOutcome| outcome == Some(expected.name());
        match (event.f.as_str(), action) {
            (WallClockEvent::NAME, _) => {
                snapshot.started = WallClockEvent::read(value).unix_ms.unwrap_or(0) as f64 / 1e3
            }
            (PhaseEvent::NAME, _) => snapshot.phase = PhaseEvent::read(value).phase.unwrap_or_default(),
            (WarningEvent::NAME | TeardownFailureEvent::NAME, _) => snapshot.warnings += 1,
            (ServerEvent::NAME, _) => {
                let ServerEvent { node, address, product, version, role, .. } = ServerEvent::read(value);
                let server = snapshot.servers.entry(node).or_default();
                *server = Server { outcomes: server.outcomes, address, product, version, role };
            }
            (class, Some(Action::Install)) => update(&mut snapshot.faults, class, |faults| {
                faults.outcomes[FAULT_OUTCOMES.into_iter().position(is).unwrap_or(2)] += 1;
                faults.active.extend(is(EventOutcome::Installed).then_some(id));
            }),
            // The final healing has no ID and ends all faults.
            (_, Some(Action::Heal)) if is(EventOutcome::Healed) => {
                for faults in snapshot.faults.values_mut() {
                    faults.active.retain(|active| id.is_some() && *active != id);
                }
            }
            _ => {}
        }
    }

    pub(crate) fn snapshot(&self) -> Snapshot {
        self.snapshot.clone()
    }

    pub(crate) fn addresses(&self) -> Addresses {
        let servers = self.snapshot.servers.iter();
        servers.filter_map(|(node, server)| Some((node.clone(), server.address.clone()?))).collect()
    }
}
