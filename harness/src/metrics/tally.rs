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
pub(super) const BUCKETS: [u64; 12] =
    [250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 100_000, 250_000, 1_000_000, 2_500_000, 10_000_000];
pub(super) const OUTCOMES: [&str; 3] = ["ok", "fail", "info"];
pub(super) const FAULT_OUTCOMES: [EventOutcome; 3] =
    [EventOutcome::Installed, EventOutcome::Skipped, EventOutcome::Indeterminate];

/// The contents of `metrics.json`. Timestamps are Unix times in seconds.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Snapshot {
    pub(super) format: u32,
    pub(super) target: String,
    pub(super) workload: String,
    pub(super) started: f64,
    pub(crate) updated: f64,
    pub(super) phase: String,
    pub(super) warnings: u64,
    pub(super) operations: BTreeMap<String, Operations>,
    pub(super) servers: BTreeMap<String, Server>,
    pub(super) faults: BTreeMap<String, Faults>,
    /// Present once the run has ended.
    pub(crate) result: Option<LastRun>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Operations {
    pub(super) outcomes: [u64; 3],
    /// The number of successes in each of [`BUCKETS`], not cumulative.
    pub(super) buckets: [u64; BUCKETS.len()],
    pub(super) seconds: f64,
    pub(super) last_success: Option<f64>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Server {
    pub(super) outcomes: [u64; 3],
    pub(super) address: Option<String>,
    pub(super) product: Option<String>,
    pub(super) version: Option<String>,
    pub(super) role: Option<String>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Faults {
    pub(super) outcomes: [u64; 3],
    /// The IDs of the steps that are in force.
    pub(super) active: Vec<Option<i64>>,
}

/// The result of a finished run.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct LastRun {
    pub(crate) exit_code: Option<f64>,
    pub(super) ended: Option<f64>,
    pub(super) outages: Option<f64>,
    pub(super) longest_outage: Option<f64>,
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
