//! Chooses the outages of the record of service that a reader should see, and describes them.
//!
//! The parts go from the whole system down to one operation name. A narrower outage is listed only if the wider ones
//! do not explain its failures.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::errors::{self, ErrorCount};
use super::{WallClock, events};
use crate::evidence::service::outages::Outage as Found;
use crate::evidence::service::{Kind, Part, Place, Request, ServiceRecord, success_times};
use crate::evidence::thresholds::DELAYED;
use crate::judgement::disturbances::Disturbances;
use crate::judgement::observation::{Excuse, ExcuseRule};
use crate::judgement::outside_events::OutsideEvent;
use crate::judgement::rules::outages;
use crate::record::addresses::Addresses;
use crate::record::nemesis::NemesisLog;
use crate::record::nemesis::active::active_faults;
use crate::record::run_results::RunResults;
use crate::text::words::distinct;

const MS: u64 = 1_000_000;
/// An outage needs one of these pairs of a number of problems and a length.
const THRESHOLDS: [(usize, u64); 3] = [(3, 100 * MS), (2, 500 * MS), (1, DELAYED)];
/// The number of failures that an outage of a single operation name needs.
const MIN_OF_ONE_NAME: usize = 5;
/// Clients notice the start and the end of an outage at slightly different times.
const MARGIN: u64 = 500 * MS;
/// Clients have moved to other nodes if so many of their operations succeed there.
const SERVED_ELSEWHERE: usize = 50;
/// Bounds the number of passes over the history.
const MAX_NODES_OR_NAMES: usize = 100;
const MAX_EVENTS: usize = 10;

#[derive(Clone, Debug, Serialize)]
pub(crate) struct Outage {
    pub(crate) from: u64,
    pub(crate) to: u64,
    started_at: Option<String>,
    ended_at: Option<String>,
    pub(crate) seconds: f64,
    /// Whether the outage lasted until the end of the run.
    pub(crate) ongoing: bool,
    /// `all`, `writes`, `reads` or the name of an operation.
    operations: String,
    /// The only affected server, by address if it has one.
    server: Option<String>,
    /// The only affected shard, or `new connections`.
    #[serde(skip_serializing_if = "Option::is_none")]
    place: Option<String>,
    failed: usize,
    delayed: usize,
    /// The number of other operations that were served meanwhile.
    served: usize,
    pub(crate) errors: Vec<ErrorCount>,
    pub(crate) faults: Vec<String>,
    /// What happened to the servers meanwhile, without a fault of the run.
    pub(crate) server_events: Vec<String>,
    /// Without one, the system did not recover.
    pub(crate) excuse: Option<Excuse>,
}

impl Outage {
    pub(super) fn judge(
        &mut self,
        disturbances: &Disturbances,
        events: &[OutsideEvent],
        results: &RunResults,
    ) {
        let is_lasting = self.ongoing && results.stayed_down();
        self.excuse =
            outages::excuse(self.from, self.to.saturating_add(MARGIN), is_lasting, disturbances, events);
    }

    pub(super) fn name_events(&mut self, all: &[OutsideEvent], addresses: &Addresses) {
        let related = all.iter().filter(|event| event.overlaps(self.from, self.to.saturating_add(MARGIN)));
        self.server_events = distinct(related.map(|event| events::text(&event.observed, addresses)));
        self.server_events.truncate(MAX_EVENTS);
    }

    /// Returns whether it is excused, although no fault explains it.
    pub(super) fn is_without_fault(&self) -> bool {
        self.excuse.as_ref().is_some_and(|excuse| excuse.rule == ExcuseRule::Recovered)
    }

    /// Returns a phrase such as `writes on db1:6379`.
    pub(crate) fn affected(&self) -> String {
        let operations = if self.operations == "all" { "all operations" } else { &self.operations };
        self.place
            .as_ref()
            .or(self.server.as_ref())
            .map_or(operations.to_owned(), |server| format!("{operations} on {server}"))
    }

    pub(crate) fn length(&self) -> String {
        format!("{:.1} s{}", self.seconds, if self.ongoing { ", until the end" } else { "" })
    }

    /// Returns the most telling error. It has its count if most operations failed with others.
    pub(crate) fn main_error(&self) -> Option<String> {
        let ErrorCount { error, count, .. } = self.errors.first()?;
        Some(if 2 * count < self.failed { format!("{count}× {error}") } else { error.clone() })
    }

    /// Returns a phrase such as `12 failed, 40 others served`.
    pub(crate) fn counts(&self) -> String {
        if self.failed + self.delayed == 0 {
            return "slow answers".to_owned();
        }
        let served = if self.served == 1 { "other served" } else { "others served" };
        let counts = [(self.failed, "failed"), (self.delayed, "delayed"), (self.served, served)];
        let counts = counts.iter().filter(|(count, _)| *count > 0);
        counts.map(|(count, what)| format!("{count} {what}")).collect::<Vec<_>>().join(", ")
    }
}

/// Returns the parts that may have outages, the widest first.
fn parts<'h>(record: &ServiceRecord<'h>) -> Vec<Part<'h>> {
    let problems = || record.requests().iter().filter(|it| !it.is_served() || it.latency() >= DELAYED);
    if problems().next().is_none() {
        return Vec::new();
    }
    let nodes: BTreeSet<_> = problems().filter_map(Request::node).collect();
    let names: BTreeSet<_> = problems().map(|it| it.f.as_str()).collect();
    let nodes = [None].into_iter().chain(nodes.into_iter().take(MAX_NODES_OR_NAMES).map(Some));
    let by_node = nodes.flat_map(|node| {
        [Kind::Any, Kind::Change, Kind::Read].map(|kind| Part { node, kind, ..Part::default() })
    });
    let by_name = names.into_iter().take(MAX_NODES_OR_NAMES).map(|f| Part { f: Some(f), ..Part::default() });
    let (whole, at_nodes): (Vec<_>, Vec<_>) = by_node.partition(|part| part.node.is_none());
    // A shard outlives its node. New connections fail with the only node that they have.
    let (shards, connections): (Vec<_>, Vec<_>) = record
        .places()
        .into_iter()
        .partition(|it| !matches!(it.place, Some(Place::NewConnections | Place::NewConnectionsTo(_))));
    [whole, shards, at_nodes, connections, by_name.collect()].concat()
}

/// Returns whether these requests of an outage are enough to list it.
fn is_enough(part: Part<'_>, found: &Found<'_>, requests: &[&Request<'_>]) -> bool {
    let from = requests.iter().map(|it| it.from).min().unwrap_or(u64::MAX).max(found.from);
    let to = requests.iter().map(|it| it.to).max().unwrap_or(0).min(found.to);
    let reaches =
        |(count, length): &(usize, u64)| requests.len() >= *count && to.saturating_sub(from) >= *length;
    THRESHOLDS.iter().any(reaches) && (part.f.is_none() || requests.len() >= MIN_OF_ONE_NAME)
}

/// Returns whether a narrower part describes the outage better. When all clients wait for one dead shard, nothing
/// succeeds, but the other shards are available.
fn is_too_wide(part: Part<'_>, found: &Found<'_>) -> bool {
    let has_nodes = found.requests[0].node().is_some();
    let is_of_some_nodes = is_uniform(found, Request::node) || spares_neighbors(found, Request::node);
    let is_one_name = is_uniform(found, |it| it.f) && spares_neighbors(found, |it| it.f);
    part.f.is_none()
        && (part.node.is_none() && !part.is_place() && has_nodes && is_of_some_nodes
            || part.kind == Kind::Any && is_of_one_kind(found)
            || is_one_name && found.requests.iter().all(|it| it.latency() < MARGIN))
}

/// One failed read at the start does not show that reads were unavailable a minute later.
fn is_of_one_kind(found: &Found<'_>) -> bool {
    let length = |kind: Kind| {
        let requests = || found.requests.iter().filter(|it| it.kind == Some(kind));
        Some(requests().map(|it| it.to).max()? - requests().map(|it| it.from).min()?)
    };
    match (length(Kind::Change), length(Kind::Read)) {
        (Some(a), Some(b)) => a.max(b) / 4 > a.min(b).max(DELAYED),
        // The operations of locks and elections have no kinds.
        (a, b) => a.is_some() || b.is_some(),
    }
}

fn is_uniform<'h, T: PartialEq>(found: &Found<'h>, property: impl Fn(&Request<'h>) -> T) -> bool {
    found.requests.windows(2).all(|pair| property(pair[0]) == property(pair[1]))
}

/// Returns whether none of its requests shares the property with the surrounding successes.
fn spares_neighbors<'h, T: PartialEq>(found: &Found<'h>, property: impl Fn(&Request<'h>) -> T) -> bool {
    let neighbors: Vec<T> = found.before.into_iter().chain(found.after).map(&property).collect();
    !neighbors.is_empty() && found.requests.iter().all(|it| !neighbors.contains(&property(it)))
}

/// Returns the outages to list, in no particular order. `log` has the faults as the reader knows them.
pub(super) fn find<'h>(
    record: &'h ServiceRecord<'h>,
    log: &NemesisLog,
    addresses: &Addresses,
    clock: WallClock,
) -> Vec<Outage> {
    let successes = success_times(&record.of_part(Part::default()));
    let mut outages = Vec::new();
    // For each finished part, the end of each outage by its start.
    let mut listed: Vec<(Part<'_>, BTreeMap<u64, u64>)> = Vec::new();
    for part in parts(record) {
        let is_explained = |request: &Request<'_>| {
            listed.iter().filter(|(wider, _)| wider.contains(request)).any(|(_, intervals)| {
                let latest = intervals.range(..=request.to.saturating_add(MARGIN)).next_back();
                latest.is_some_and(|(_, to)| request.from <= to.saturating_add(MARGIN))
            })
        };
        let mut intervals = BTreeMap::new();
        let all = record.outages(part);
        for (position, found) in all.iter().enumerate() {
            if !is_enough(part, found, &found.requests) || is_too_wide(part, found) {
                continue;
            }
            let unexplained = Vec::from_iter(found.requests.iter().copied().filter(|it| !is_explained(it)));
            // Refusals can divide one long outage of the changes into many short ones of the whole service.
            let wider = listed.iter().flat_map(|(_, intervals)| intervals.range(..=found.to));
            let overlapping = wider.filter(|(_, to)| **to >= found.from).map(|(from, to)| to - from);
            let outlasts = |longest: u64| found.to - found.from > longest + DELAYED;
            let is_longest = part.node.is_none() && overlapping.max().is_some_and(outlasts);
            if is_longest || is_enough(part, found, &unexplained) {
                intervals.insert(found.from, found.to);
                let mut outage = describe(part, found, &successes, log, addresses, clock);
                if let Some(place) = record.name_of_place(part, found.from) {
                    outage.place = Some(addresses.replace(&place));
                    outage.server = found.before.and_then(Request::node).map(|node| addresses.replace(node));
                }
                outage.ongoing &= position + 1 == all.len();
                outages.push(outage);
            }
        }
        listed.push((part, intervals));
    }
    outages
}

fn describe(
    part: Part<'_>,
    found: &Found<'_>,
    successes: &[u64],
    log: &NemesisLog,
    addresses: &Addresses,
    clock: WallClock,
) -> Outage {
    let Found { from, until: to, ref requests, after, .. } = *found;
    let served_between = |from: u64, to: u64| {
        successes.partition_point(|it| *it < to).saturating_sub(successes.partition_point(|it| *it <= from))
    };
    let failed = requests.iter().filter(|request| !request.is_served()).count();
    let operations = match part.kind {
        Kind::Change => "writes",
        Kind::Read => "reads",
        Kind::Any => part.f.unwrap_or("all"),
    };
    let served = served_between(from, to);
    let served_later = served_between(to, u64::MAX);
    // After a failover, the old primary serves nothing again, but the outage is over.
    let has_moved = part.node.is_some() && (served_later >= SERVED_ELSEWHERE || served_later > served);
    Outage {
        from,
        to,
        started_at: clock.timestamp(from),
        ended_at: clock.timestamp(to),
        seconds: ((to - from) / MS) as f64 / 1e3,
        ongoing: after.is_none() && !has_moved,
        operations: operations.to_owned(),
        server: part.node.map(|node| addresses.replace(node)),
        place: None,
        failed,
        delayed: requests.iter().filter(|it| it.is_served() && it.latency() >= DELAYED).count(),
        served,
        errors: errors::count(requests.iter().copied(), addresses),
        faults: active_faults(log, from, to, MARGIN).iter().map(|label| addresses.replace(label)).collect(),
        server_events: Vec::new(),
        excuse: None,
    }
}
