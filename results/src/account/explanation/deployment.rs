//! Advises the owner of a deployment, who can change its volumes and settings but not its servers.

use checkers::Evidence;
use checkers::registry::anomaly_name;

use super::blame::{Threat, is_loss};
use super::record::Record;
use crate::record::deployment::{Concern, Container, Deployment};
use crate::record::evidence::{anomaly, quoted};
use crate::record::nemesis::Attempt;
use crate::text::words::{clean, list};

/// A server that comes back without its data shows these too, because later writes hide the loss.
const OLD_ANSWERS: [&str; 4] = ["stale-read", "stale", "non-monotonic-read", "below-lower-bound"];

/// A violation in containers or pods, with the fault that its title names.
pub(super) struct Incident<'a> {
    record: &'a Record<'a>,
    deployment: &'a Deployment,
    evidence: &'a Evidence,
    fault: Option<&'a Attempt>,
}

impl<'a> Incident<'a> {
    pub(super) fn of(
        record: &'a Record<'a>,
        evidence: &'a Evidence,
        fault: Option<&'a Attempt>,
    ) -> Option<Self> {
        Some(Incident { record, deployment: record.deployment.as_ref()?, evidence, fault })
    }

    fn threat(&self) -> Option<Threat> {
        Threat::of(self.fault?)
    }

    fn is_old_answer(&self) -> bool {
        OLD_ANSWERS.contains(&anomaly_name(anomaly(self.evidence)))
    }

    fn lacks_write(&self) -> bool {
        is_loss(self.evidence) || self.is_old_answer()
    }

    /// Returns the container to look at: one that the fault has hit, and a server if there is one among them.
    fn container(&self) -> Option<&'a Container> {
        let all = &self.deployment.containers;
        let nodes = self.fault.map_or(&[][..], |fault| &fault.nodes);
        let mut hit = all.iter().filter(|container| nodes.contains(&container.node));
        let is_server = |container: &&Container| container.server.is_some() || !self.is_own(container);
        let hit_server = hit.clone().find(is_server);
        match self.threat() {
            Some(Threat::Separation) | None => hit_server.or_else(|| all.iter().find(is_server)),
            Some(_) => hit_server.or_else(|| hit.next()),
        }
    }

    fn is_own(&self, container: &Container) -> bool {
        self.record.plan.roles.iter().any(|role| role.is_own && role.nodes.contains(&container.node))
    }

    fn is_replicated(&self, container: &Container) -> bool {
        let has_image = |other: &&Container| other.image == container.image;
        self.deployment.has_peer_of(container)
            || self.deployment.containers.iter().filter(has_image).count() > 1
    }

    /// Returns the words that follow "check", if the deployment can be the cause.
    pub(super) fn advice(&self) -> Option<String> {
        let container = self.container().filter(|_| self.lacks_write())?;
        let node = self.record.shown(&container.node);
        let is_replicated = self.is_replicated(container);
        let and_replicas =
            if is_replicated { ", and that a replica has a write before it is acknowledged" } else { "" };
        Some(match self.threat()? {
            Threat::Replacement => format!("that {node} keeps its data on a volume; {}", volumes(container)),
            // The advice about services fits the user's own code.
            _ if self.is_own(container) => return None,
            Threat::PowerFailure => {
                format!("that {node} is set to sync each write to disk before it answers{and_replicas}")
            }
            Threat::Restart => {
                format!("that {node} is set to save each write before it answers{and_replicas}")
            }
            Threat::Separation if !is_replicated => return None,
            Threat::Separation if self.is_old_answer() => {
                "which servers the clients may read from, and whether one that is cut off still answers"
                    .to_owned()
            }
            Threat::Separation => {
                "whether a primary that is cut off from its replicas still acknowledges writes".to_owned()
            }
        })
    }

    fn concerns(&self, container: &Container) -> Vec<Concern> {
        if !self.lacks_write() {
            // Clients that choose their level do not depend on the server's default.
            let is_default_level = self.record.plan.client_isolation.is_none();
            let has_transactions = quoted(self.evidence).iter().any(|it| it.f == "txn");
            return Vec::from_iter((has_transactions && is_default_level).then_some(Concern::Isolation));
        }
        let mut concerns = match self.threat() {
            Some(Threat::Replacement) => vec![Concern::Directory, Concern::Persistence],
            Some(Threat::PowerFailure) => vec![Concern::Persistence, Concern::Syncing],
            Some(Threat::Restart) => vec![Concern::Persistence],
            Some(Threat::Separation) | None if self.is_old_answer() => vec![Concern::Freshness],
            Some(Threat::Separation) => Vec::new(),
            None => vec![Concern::Eviction],
        };
        concerns.extend(self.is_replicated(container).then_some(Concern::Replication));
        concerns
    }

    /// Returns a sentence with the settings that bear on this anomaly and this fault.
    pub(super) fn settings(&self) -> Option<String> {
        let container = self.container()?;
        let concerns = self.concerns(container);
        let settings = container.settings(|concern| concerns.contains(&concern));
        let node = self.record.shown(&container.node);
        (!settings.is_empty())
            .then(|| format!("The server on {node} runs with {}.", clean(&list(&settings), 400)))
    }
}

fn volumes(container: &Container) -> String {
    let lasting = container.volumes.iter().filter(|volume| volume.outlasts_replacement());
    let paths = Vec::from_iter(lasting.map(|volume| volume.path.clone()));
    match paths.len() {
        0 => "it has none that outlasts a replacement".to_owned(),
        1 => format!("only {} outlasts a replacement", clean(&paths[0], 120)),
        _ => format!("only {} outlast a replacement", clean(&list(&paths), 120)),
    }
}
