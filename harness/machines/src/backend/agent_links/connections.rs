//! Verifies the links on which a network policy blocks the probes, with TCP connections to a port that it admits.
//!
//! A connection needs both directions. It shows that both are open, or it fails while an agent counts dropped packets.
//! The open direction of a one-way cut cannot be shown, and is left out of the evidence.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use network::{Endpoint, Finding, LinkEvidence, LinkState, Partition};
use targets::internal::attached::Activity;

use super::{AgentHost, Counts, Mesh, Path, drops};
use crate::agent::prober::Handshake;
use crate::backend::LinkError;
use crate::nodes::Task;
use crate::nodes::cluster::futures_all;
use crate::nodes::node::MemberTask;

/// How long the first connection to a port may take. TCP repeats a lost request after a second.
const DISCOVERY_LIMIT: Duration = Duration::from_secs(2);
/// The most ports of one host that are tried.
const MAX_PORTS: usize = 32;

/// The positions of the host that connects, and of the one that listens.
pub(super) type Pair = (usize, usize);

/// A connection that a policy admits.
#[derive(Clone, Copy)]
pub(super) struct Admitted {
    pub(super) path: Path,
    pub(super) port: u16,
}

impl AgentHost {
    pub(super) async fn activity(&self) -> Activity {
        let activity = self.perform(Task::Member(MemberTask::Activity)).await.unwrap_or_default();
        serde_json::from_value(activity).unwrap_or_default()
    }

    async fn connect(
        &self,
        addresses: Vec<SocketAddr>,
        limit: Duration,
    ) -> Result<Vec<Handshake>, LinkError> {
        let task = Task::Connect { addresses, within_ms: limit.as_millis() as u64 };
        let done = self.perform(task).await?;
        serde_json::from_value(done).map_err(|error| LinkError::Failed(format!("{}: {error}", self.name)))
    }
}

impl Mesh {
    /// Returns the lowest port of a host that accepts a connection from another. Call it while there is no fault.
    pub(super) async fn admitted_port(&self, (from, to): Pair) -> Result<Option<u16>, LinkError> {
        let Some(path) = self.path(from, to) else { return Ok(None) };
        let mut ports = self.hosts[to].activity().await.listening;
        ports.truncate(MAX_PORTS);
        let addresses = ports.iter().map(|port| SocketAddr::new(path.to, *port)).collect();
        let handshakes = self.hosts[from].connect(addresses, DISCOVERY_LIMIT).await?;
        // A policy may refuse a connection in the server's place.
        let accepted = handshakes.iter().position(|it| matches!(it, Handshake::Accepted { .. }));
        Ok(accepted.and_then(|at| ports.get(at).copied()))
    }

    /// Returns the pair whose connection has packets from one host to another.
    pub(super) fn connection_between(&self, from: usize, to: usize) -> Option<Pair> {
        [(from, to), (to, from)].into_iter().find(|pair| self.connections.contains_key(pair))
    }

    /// Opens `count` connections for each pair. Returns a round-trip time of the pairs that got an answer.
    pub(super) async fn connect_all(
        &self,
        pairs: Vec<Pair>,
        count: usize,
        limit: Duration,
    ) -> Result<BTreeMap<Pair, u64>, LinkError> {
        let connect = async |pair: Pair| {
            let Admitted { path, port } = self.connections[&pair];
            let addresses = vec![SocketAddr::new(path.to, port); count];
            let handshakes = self.hosts[pair.0].connect(addresses, limit).await?;
            Ok(handshakes.into_iter().find_map(Handshake::round_trip_us).map(|time| (pair, time)))
        };
        futures_all(pairs.into_iter().map(connect)).await.into_iter().filter_map(Result::transpose).collect()
    }

    pub(super) fn connection_evidence(
        &self,
        partition: &Partition,
        before: &Counts,
        answered: &BTreeMap<Pair, u64>,
        after: &Counts,
    ) -> Vec<LinkEvidence> {
        let cut: BTreeSet<(&str, &str)> = partition.blocked().collect();
        let is_cut = |from: usize, to: usize| cut.contains(&(&self.hosts[from].name, &self.hosts[to].name));
        let evidence = |(&(client, server), Admitted { path, .. }): (&Pair, &Admitted)| {
            // If the request passes, the connection tests the way back.
            let (from, to, address) = match !is_cut(client, server) && is_cut(server, client) {
                true => (server, client, path.to),
                false => (client, server, path.from),
            };
            let found = match answered.get(&(client, server)) {
                Some(&latency_us) => Finding::Reached { latency_us },
                None => {
                    let seen = drops(&before.hosts[to], &after.hosts[to], |dropped| &dropped.from, address);
                    // Without a counter, the policy may be what has blocked it.
                    Finding::NotArrived { seen_dropped: Some(seen == Some(true)) }
                }
            };
            let expected = if is_cut(from, to) { LinkState::Cut } else { LinkState::Open };
            LinkEvidence::new(Endpoint::Node(from), Endpoint::Node(to), expected, found)
        };
        self.connections.iter().map(evidence).collect()
    }
}
