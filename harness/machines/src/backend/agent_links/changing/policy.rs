//! What a network policy leaves of the links between containers. The run learns that once, before its first fault.

use std::collections::{BTreeMap, BTreeSet};

use network::{CLIENTS, Endpoint, Evidence};
use serde_json::{Value as Json, json};

use crate::agent::prober::PORT;
use crate::backend::LinkError;
use crate::backend::agent_links::Mesh;
use crate::nodes::cluster::futures_all;

/// The senders and receivers between which probes do not pass, each with a port to which the sender can connect.
#[derive(Default)]
pub(super) struct Policy(BTreeMap<(String, String), Option<u16>>);

impl Policy {
    /// `evidence` is that of a network without faults. Fails if a fault could be verified on no link.
    pub(super) async fn discover(mesh: &Mesh, evidence: &Evidence) -> Result<Self, LinkError> {
        let name = |end| match end {
            Endpoint::Node(at) => mesh.hosts[at].name.clone(),
            _ => CLIENTS.to_owned(),
        };
        let explore = async |(source, destination): (Endpoint, Endpoint)| {
            let link = (name(source), name(destination));
            let (Endpoint::Node(from), Endpoint::Node(to)) = (source, destination) else {
                return Err(unverifiable(&link, ""));
            };
            Ok((link, mesh.admitted_port((from, to)).await?))
        };
        let blocked = Vec::from_iter(evidence.mismatches().map(|link| (link.source, link.destination)));
        let found = futures_all(blocked.into_iter().map(explore)).await;
        let policy = Policy(found.into_iter().collect::<Result<_, _>>()?);
        let is_between_nodes = |ends| matches!(ends, (Endpoint::Node(_), Endpoint::Node(_)));
        let mut passed = evidence.links.iter().filter(|link| link.holds());
        let has_probes = passed.any(|link| is_between_nodes((link.source, link.destination)));
        let has_connections = policy.0.values().any(Option::is_some);
        match policy.0.keys().next() {
            Some(link) if !has_probes && !has_connections => {
                Err(unverifiable(link, ", or a TCP port on which a server listens"))
            }
            _ => Ok(policy),
        }
    }

    fn rule(&self, from: &str, to: &str) -> Option<Option<u16>> {
        self.0.get(&(from.to_owned(), to.to_owned())).copied()
    }

    pub(super) fn passes_probes(&self, from: &str, to: &str) -> bool {
        self.rule(from, to).is_none()
    }

    /// Returns the port to connect to, if probes do not pass.
    pub(super) fn port(&self, from: &str, to: &str) -> Option<u16> {
        self.rule(from, to).flatten()
    }

    /// Returns whether a probe, a connection or its answers take this link.
    pub(super) fn can_verify(&self, from: &str, to: &str) -> bool {
        self.passes_probes(from, to) || self.port(from, to).or(self.port(to, from)).is_some()
    }

    /// Adds to the evidence of a fault on these links how it was obtained.
    pub(super) fn qualify(&self, evidence: &mut Json, links: BTreeSet<(&str, &str)>) {
        if self.0.is_empty() {
            return;
        }
        let without_probes = links.into_iter().filter(|(from, to)| !self.passes_probes(from, to));
        let (connected, closed): (Vec<_>, Vec<_>) =
            without_probes.partition(|(from, to)| self.can_verify(from, to));
        evidence["network_policy"] = json!({"verified_by_connections": connected, "not_verified": closed});
    }
}

fn unverifiable((from, to): &(String, String), other_remedy: &str) -> LinkError {
    LinkError::Failed(format!(
        "{to} receives no probes from {from}, so a network fault could not be verified; allow UDP port {PORT} \
         between them{other_remedy}"
    ))
}
