//! The parts that some of an application's requests cannot do without: each shard, and new connections.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use checkers::internal::cold;

use super::{Kind, Part, Place, Request, ServiceRecord};
use crate::evidence::thresholds::{DELAYED, NOTICEABLE};
use crate::record::topology::{ConnectionsEvent, ShardsEvent};
use crate::text::words::clean;

/// Bounds the passes over the requests if every key is a part.
const MAX_SHARDS: usize = 16;
const MAX_NAME_BYTES: usize = 150;

#[derive(Default)]
struct Trouble {
    since: Option<u64>,
    longest: u64,
}

pub(super) fn mark_failing_keys(requests: &mut [Request<'_>]) {
    let failures = requests.iter().filter(|it| !it.is_served() || it.is_timed && it.latency() >= DELAYED);
    let keys: BTreeSet<&str> = failures.filter_map(|request| request.shard).collect();
    for request in requests {
        request.has_failing_key = request.shard.is_some_and(|key| keys.contains(key));
    }
}

impl<'h> ServiceRecord<'h> {
    /// Returns those that may have had an outage, each with all requests and with its changes.
    pub(crate) fn places(&self) -> Vec<Part<'h>> {
        let shards = self
            .troubled_shards()
            .into_iter()
            .map(|it| Part { place: Some(Place::Shard(it)), ..Part::default() });
        let places = self.failing_keys().into_iter().chain(shards).chain(self.new_connections());
        // A proxy has its own connections to the shards.
        let is_cluster =
            ShardsEvent::at(self.log, u64::MAX).is_some_and(|it| !it.layout.primaries.is_empty());
        let dialled =
            self.new_connections().filter(|_| is_cluster).map(|_| self.troubled_shards()).unwrap_or_default();
        let places = places.chain(
            dialled
                .into_iter()
                .map(|it| Part { place: Some(Place::NewConnectionsTo(it)), ..Part::default() }),
        );
        places.flat_map(|place| [place, Part { kind: Kind::Change, ..place }]).collect()
    }

    pub(crate) fn failing_keys(&self) -> Option<Part<'h>> {
        let has = |is_failing| self.requests().iter().any(|request| request.has_failing_key == is_failing);
        (has(true) && has(false)).then(|| Part { place: Some(Place::FailingKeys), ..Part::default() })
    }

    /// Returns them as a part, if they reach every server and no fault singles any of them out.
    pub(crate) fn new_connections(&self) -> Option<Part<'h>> {
        let ConnectionsEvent { renewing, renewing_reach_all, .. } = ConnectionsEvent::of(self.log);
        let hits_clients =
            self.log.attempts.iter().any(|it| !["drill", "command"].contains(&it.class.as_str()));
        (renewing_reach_all && !renewing.is_empty() && !hits_clients)
            .then(|| Part { place: Some(Place::NewConnections), ..Part::default() })
    }

    /// Returns the shards whose requests have failed or waited for the longest time in a row, the worst first.
    pub(crate) fn troubled_shards(&self) -> Vec<&'h str> {
        let is_trouble = |request: &Request<'_>| !request.is_served() || request.latency() >= NOTICEABLE;
        let mut all = BTreeMap::<&str, Trouble>::new();
        for (request, shard) in self.requests().iter().filter_map(|it| Some((it, it.shard?))) {
            if is_trouble(request) {
                let trouble = all.entry(shard).or_default();
                let since = *trouble.since.get_or_insert(request.from);
                trouble.longest = trouble.longest.max(request.to - since);
            } else if let Some(trouble) = all.get_mut(shard).filter(|_| request.kind == Some(Kind::Change)) {
                trouble.since = None;
            }
        }
        let mut shards = Vec::from_iter(all.keys().copied());
        cold::sort_by_key(&mut shards, |shard| Reverse(all[shard].longest));
        shards.truncate(MAX_SHARDS);
        shards
    }

    /// Returns a phrase such as `the shard of n2`, as it was at this time.
    pub(crate) fn name_of_place(&self, part: Part<'_>, time: u64) -> Option<String> {
        Some(match part.place? {
            Place::Shard(shard) => clean(&ShardsEvent::at(self.log, time)?.describe(shard), MAX_NAME_BYTES),
            Place::FailingKeys => "a part of the keys".to_owned(),
            Place::NewConnectionsTo(shard) => {
                let whole = Part { place: Some(Place::Shard(shard)), ..part };
                format!("new connections to {}", self.name_of_place(whole, time)?)
            }
            Place::NewConnections => "new connections".to_owned(),
        })
    }
}
