//! Links between machines that have an agent each: the receiver of a link cuts it, and both ends are
//! asked what they saw.

mod conditions;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

use async_trait::async_trait;
use serde_json::json;
use tokio::sync::{Mutex, OwnedMutexGuard};

use super::{LinkCheck, LinkConditions, LinkError, Links};
use crate::agent::sounder::{Dropped, PORT, Sounder, Sounding};
use crate::nemesis::grudge::{CLIENTS, Grudge, client_number};
use crate::net::{Endpoint, Evidence, Finding, LinkEvidence, LinkState};
use crate::nodes::cluster::futures_all;
use crate::nodes::{Answer, Incoming, Node, Task};

#[doc(hidden)]
pub use crate::compat::faults::agent_links::*;

/// How often links are sounded until they are found as they should be. A round takes as long as a cut
/// link keeps its askers waiting.
const MAX_ROUNDS: usize = 12;

/// A machine with an agent.
#[derive(Clone)]
pub struct AgentHost {
    /// The node's name.
    pub name: String,
    /// What carries out tasks there: an [`AgentNode`](crate::agent::AgentNode).
    pub node: Arc<dyn Node>,
    /// Its address for other nodes.
    pub peer: IpAddr,
    /// Its address for clients.
    pub client: IpAddr,
}

/// The links of a cluster of agents.
pub struct AgentLinks {
    mesh: Arc<Mesh>,
    /// What is in force. Locked while links are changed and looked at.
    applied: Arc<Mutex<AppliedState>>,
}

/// The sites, and how they know each other and us.
struct Mesh {
    hosts: Vec<AgentHost>,
    prober: Sounder,
    clients: Vec<ClientLink>,
    /// The site on whose machine we are ourselves: its packets and those of clients look the same.
    controller_host: Option<usize>,
    /// Pairs that hear each other also on their addresses for clients, as asker and asked.
    secondary_links: BTreeSet<(usize, usize)>,
}

/// What a site does about what arrives, by sender.
type Rules = BTreeMap<IpAddr, Incoming>;

/// What is known of the links between clients and one node.
#[derive(Clone, Copy, Debug, Default)]
struct ClientLink {
    /// The address by which the node knows us; `None` if our datagrams do not reach it.
    known_as: Option<IpAddr>,
    /// Whether its questions reach us, too. A network may let only answers through.
    probes_controller: bool,
}

/// What links should be like, and what each site was told of that.
#[derive(Default)]
struct AppliedState {
    grudge: Grudge,
    link_conditions: LinkConditions,
    /// `None` if nobody knows whether a site has heard its last orders: it is told again.
    rules: Vec<Option<Rules>>,
}

/// What all sides counted, at one moment.
struct Counts {
    hosts: Vec<Sounding>,
    clients: Sounding,
}

impl AgentLinks {
    /// Finds out how the nodes know us, and whether they hear each other at all.
    ///
    /// # Errors
    /// When some do not: nothing could be told of links between them.
    pub async fn open(hosts: Vec<AgentHost>) -> Result<Self, LinkError> {
        let failed = |error: std::io::Error| LinkError::Failed(format!("cannot send probes: {error}"));
        // Where a second run is under way its nodes cannot ask us, only answer.
        let prober = match Sounder::open(PORT).await {
            Ok(prober) => prober,
            Err(_) => Sounder::open(0).await.map_err(failed)?,
        };
        let clients = vec![ClientLink::default(); hosts.len()];
        let applied =
            AppliedState { rules: vec![Some(Rules::new()); hosts.len()], ..AppliedState::default() };
        let mut mesh =
            Mesh { hosts, prober, clients, controller_host: None, secondary_links: BTreeSet::new() };
        mesh.discover_addresses().await?;
        let evidence = mesh.verify(&Grudge::default()).await?;
        if let Some(unreachable) = evidence.mismatches().next() {
            return Err(LinkError::Failed(format!(
                "{} does not hear {}; let UDP port {PORT} pass between all nodes, on their addresses for each other",
                unreachable.destination, unreachable.source
            )));
        }
        Ok(AgentLinks { mesh: Arc::new(mesh), applied: Arc::new(Mutex::new(applied)) })
    }

    /// Changes what should be in force, and tells all sites. That goes on if whoever asked stops waiting:
    /// sites must not have been told what nobody has noted.
    async fn change(
        &self,
        change: impl FnOnce(&mut Grudge, &mut LinkConditions),
    ) -> Result<OwnedMutexGuard<AppliedState>, LinkError> {
        let mut applied = Arc::clone(&self.applied).lock_owned().await;
        let (mut grudge, mut link_conditions) = (applied.grudge.clone(), applied.link_conditions.clone());
        change(&mut grudge, &mut link_conditions);
        let mesh = Arc::clone(&self.mesh);
        let changing = tokio::spawn(async move {
            let changed = mesh.change(&mut applied, grudge, link_conditions).await;
            changed.map(|()| applied)
        });
        changing.await.map_err(|error| LinkError::Failed(error.to_string()))?
    }
}

impl Mesh {
    /// Finds out who knows whom by which address.
    async fn discover_addresses(&mut self) -> Result<(), LinkError> {
        let addresses: Vec<IpAddr> = self.hosts.iter().map(|host| host.client).collect();
        let known_as = self.prober.sound(&addresses).await.known_as;
        let known_as: Vec<Option<IpAddr>> =
            addresses.iter().map(|address| known_as.get(address).copied()).collect();
        let heard = |result: &Sounding, host: &AgentHost| result.heard.get(&host.client).copied();
        let before = self.prober.sound(&[]).await;
        self.probe_all(|at| known_as[at].into_iter().collect()).await?;
        let after = self.prober.sound(&[]).await;
        self.clients = self
            .hosts
            .iter()
            .zip(known_as)
            .map(|(host, known_as)| ClientLink {
                known_as,
                probes_controller: heard(&after, host) > heard(&before, host),
            })
            .collect();
        self.controller_host = self.hosts.iter().position(|host| {
            let mut addresses_seen = self.clients.iter().filter_map(|client| client.known_as);
            addresses_seen.any(|address| address == host.peer || address == host.client)
        });
        if let Some(controller_host) = self.controller_host {
            tracing::warn!("{}", self.shared_host_error(controller_host));
        }

        let mesh = &*self;
        let others = |at: usize| {
            let others = (0..mesh.hosts.len()).filter(move |&other| other != at);
            others.filter_map(move |other| Some((other, mesh.second_address(other)?)))
        };
        let found = mesh.probe_all(|at| others(at).map(|(_, address)| address).collect()).await?;
        let mut secondary = BTreeSet::new();
        for (at, result) in found.iter().enumerate() {
            let answered = others(at).filter(|(_, address)| result.answered.contains_key(address));
            secondary.extend(answered.map(|(other, _)| (at, other)));
        }
        self.secondary_links = secondary;
        Ok(())
    }

    /// A site's address for clients, if that is another one than that for nodes, and its alone: some hosts
    /// are all behind one.
    fn second_address(&self, at: usize) -> Option<IpAddr> {
        let address = self.hosts[at].client;
        let is_shared = self
            .hosts
            .iter()
            .enumerate()
            .any(|(other, host)| host.peer == address || other != at && host.client == address);
        (!is_shared).then_some(address)
    }

    fn shared_host_error(&self, controller_host: usize) -> String {
        let name = &self.hosts[controller_host].name;
        format!(
            "clients run on the machine of {name} and come from its address: nothing can happen to links of \
             {name} that does not happen to those of clients; run stormglass on a machine that is no node"
        )
    }

    /// Has every node ask those whom `targets` names for it.
    async fn probe_all(&self, targets: impl Fn(usize) -> Vec<IpAddr>) -> Result<Vec<Sounding>, LinkError> {
        let asked = self.hosts.iter().enumerate().map(|(at, host)| host.probe(targets(at)));
        futures_all(asked).await.into_iter().collect()
    }

    async fn counts(&self) -> Result<Counts, LinkError> {
        Ok(Counts { hosts: self.probe_all(|_| Vec::new()).await?, clients: self.prober.sound(&[]).await })
    }

    fn position(&self, name: &str) -> Result<usize, LinkError> {
        if client_number(name).is_some() {
            let reason = "one client alone can be cut off only on local nodes: to others all are one address";
            return Err(LinkError::Cannot(reason.to_owned()));
        }
        let at = self.hosts.iter().position(|host| host.name == name);
        at.ok_or_else(|| LinkError::Cannot(format!("there is no node `{name}`")))
    }

    /// The address by which the node knows clients.
    fn clients_at(&self, at: usize) -> Result<IpAddr, LinkError> {
        self.clients[at].known_as.ok_or_else(|| {
            LinkError::Cannot(format!(
                "clients and {} cannot be cut apart, since nobody could tell: let UDP port {PORT} pass to {}",
                self.hosts[at].name, self.hosts[at].client
            ))
        })
    }

    /// What each node must do about what arrives, for this grudge in this weather.
    fn rules(&self, grudge: &Grudge, link_conditions: &LinkConditions) -> Result<Vec<Rules>, LinkError> {
        let mut rules = vec![Rules::new(); self.hosts.len()];
        for (from, to) in grudge.blocked() {
            if to == CLIENTS {
                // Clients have no agent, so the node itself sees to it that they do not hear it.
                let from = self.position(from)?;
                rules[from].entry(self.clients_at(from)?).or_default().unanswered = true;
                continue;
            }
            let to = self.position(to)?;
            for address in self.addresses_at(from, to)? {
                rules[to].entry(address).or_default().cut = true;
            }
        }
        for ((from, to), conditions) in link_conditions.iter().filter(|(_, conditions)| !conditions.is_calm())
        {
            if to == CLIENTS {
                return Err(LinkError::Cannot("clients have no agent that could make weather".to_owned()));
            }
            let to = self.position(to)?;
            for address in self.addresses_at(from, to)? {
                rules[to].entry(address).or_default().conditions = *conditions;
            }
        }
        if let Some(controller_host) = self.controller_host {
            let name = self.hosts[controller_host].name.as_str();
            let is_shared =
                |(from, to): (&str, &str)| [from, to].iter().any(|end| [name, CLIENTS].contains(end));
            let bad = link_conditions.iter().filter(|(_, conditions)| !conditions.is_calm());
            let mut affected =
                grudge.blocked().chain(bad.map(|((from, to), _)| (from.as_str(), to.as_str())));
            if affected.any(is_shared) {
                return Err(LinkError::Cannot(self.shared_host_error(controller_host)));
            }
        }
        Ok(rules)
    }

    /// All addresses from which what `from` sends may come to the node `to`: servers may speak with each
    /// other over those for clients.
    fn addresses_at(&self, from: &str, to: usize) -> Result<Vec<IpAddr>, LinkError> {
        let first = self.address_at(from, to)?;
        let second = self.position(from).ok().and_then(|from| self.second_address(from));
        Ok([first].into_iter().chain(second).collect())
    }

    /// The address by which the node `to` knows the endpoint `from`.
    fn address_at(&self, from: &str, to: usize) -> Result<IpAddr, LinkError> {
        if from == CLIENTS { self.clients_at(to) } else { Ok(self.hosts[self.position(from)?].peer) }
    }

    /// Has links be so. If a node cannot do it, all are as before.
    async fn change(
        &self,
        applied: &mut AppliedState,
        grudge: Grudge,
        link_conditions: LinkConditions,
    ) -> Result<(), LinkError> {
        let wanted = self.rules(&grudge, &link_conditions)?;
        let done = self.send_rules(&mut applied.rules, &wanted).await;
        if let Err(LinkError::Cannot(_)) = done {
            let before = self.rules(&applied.grudge, &applied.link_conditions)?;
            let undone = self.send_rules(&mut applied.rules, &before).await;
            undone.map_err(|error| LinkError::Failed(error.reason().to_owned()))?;
            return done;
        }
        (applied.grudge, applied.link_conditions) = (grudge, link_conditions);
        done
    }

    /// Tells every node that was told something else last, or of which nobody knows.
    async fn send_rules(&self, applied: &mut [Option<Rules>], wanted: &[Rules]) -> Result<(), LinkError> {
        let changed: Vec<usize> =
            (0..self.hosts.len()).filter(|&at| applied[at].as_ref() != Some(&wanted[at])).collect();
        let answers =
            futures_all(changed.iter().map(|&at| self.hosts[at].set_rules(wanted[at].clone()))).await;
        let mut worst = Ok(());
        for (at, answer) in changed.into_iter().zip(answers) {
            match &answer {
                Ok(()) => applied[at] = Some(wanted[at].clone()),
                // Nothing has changed there.
                Err(LinkError::Cannot(_)) => {}
                Err(LinkError::Failed(_)) => applied[at] = None,
            }
            if !matches!(worst, Err(LinkError::Failed(_))) && answer.is_err() {
                worst = answer;
            }
        }
        worst
    }

    /// Sounds all links until each is found as it should be, or was looked at often enough.
    async fn verify(&self, grudge: &Grudge) -> Result<Evidence, LinkError> {
        let began = Instant::now();
        let before = self.counts().await?;
        let mut round = 1;
        loop {
            let asked = self.probe_all(|at| self.neighbours(at));
            let addresses: Vec<IpAddr> = self.hosts.iter().map(|host| host.client).collect();
            let (asked, clients) = tokio::join!(asked, self.prober.sound(&addresses));
            let after = self.counts().await?;
            let round_trips = Counts { hosts: asked?, clients };
            let links = self.link_evidence(grudge, &before, &round_trips, &after)?;
            let evidence = Evidence { links, took_us: began.elapsed().as_micros() as u64 };
            if evidence.holds() || round == MAX_ROUNDS {
                return Ok(evidence);
            }
            round += 1;
        }
    }

    /// Whom a node asks: the others, and clients where that can arrive.
    fn neighbours(&self, at: usize) -> Vec<IpAddr> {
        let others =
            self.hosts.iter().enumerate().filter(|(other, _)| *other != at).map(|(_, host)| host.peer);
        let secondary = self.secondary_links.iter().filter(|(sender, _)| *sender == at);
        let others = others.chain(secondary.map(|&(_, asked)| self.hosts[asked].client));
        others.chain(self.clients[at].known_as.filter(|_| self.clients[at].probes_controller)).collect()
    }

    fn link_evidence(
        &self,
        grudge: &Grudge,
        before: &Counts,
        asked: &Counts,
        after: &Counts,
    ) -> Result<Vec<LinkEvidence>, LinkError> {
        let cut: BTreeSet<(&str, &str)> = grudge.blocked().collect();
        let expected = |from: &str, to: &str| match cut.contains(&(from, to)) {
            true => LinkState::Cut,
            false => LinkState::Open,
        };
        let mut links = Vec::new();
        for (to, receiver) in self.hosts.iter().enumerate() {
            let (old, new) = (&before.hosts[to], &after.hosts[to]);
            for (from, sender) in self.hosts.iter().enumerate().filter(|(from, _)| *from != to) {
                let expected = expected(&sender.name, &receiver.name);
                // A cut that leaves a side door open is none.
                let via_secondary = expected == LinkState::Cut
                    && self.second_address(from).is_some_and(|address| grew(&old.heard, &new.heard, address));
                let found = if let Some(error) = asked.hosts[from].not_sent.get(&receiver.peer) {
                    Finding::NotSent { error: error.clone() }
                } else if via_secondary || grew(&old.heard, &new.heard, sender.peer) {
                    reached(&asked.hosts[from], receiver.peer)
                } else {
                    Finding::NotArrived {
                        seen_dropped: drops(old, new, |dropped| &dropped.from, sender.peer),
                    }
                };
                let (source, destination) = (Endpoint::Node(from), Endpoint::Node(to));
                links.push(LinkEvidence { source, destination, expected, found });
            }

            let ClientLink { known_as: Some(clients), probes_controller } = self.clients[to] else {
                continue;
            };
            let there = if grew(&old.heard, &new.heard, clients) {
                reached(&asked.clients, receiver.client)
            } else {
                Finding::NotArrived { seen_dropped: drops(old, new, |dropped| &dropped.from, clients) }
            };
            let heard = grew(&before.clients.heard, &after.clients.heard, receiver.client);
            let back = if heard || asked.clients.answered.contains_key(&receiver.client) {
                reached(&asked.clients, receiver.client)
            } else {
                Finding::NotArrived { seen_dropped: drops(old, new, |dropped| &dropped.to, clients) }
            };
            let (node, name) = (Endpoint::Node(to), receiver.name.as_str());
            let (expected_there, expected_back) = (expected(CLIENTS, name), expected(name, CLIENTS));
            // A node that does not hear us does not answer, and where it cannot ask, nobody can tell.
            let is_observable = probes_controller || expected_there == LinkState::Open;
            links.push(LinkEvidence {
                source: Endpoint::Clients,
                destination: node,
                expected: expected_there,
                found: there,
            });
            if is_observable {
                let (expected, found) = (expected_back, back);
                links.push(LinkEvidence { source: node, destination: Endpoint::Clients, expected, found });
            }
        }
        Ok(links)
    }

    async fn dropped_so_far(&self) -> Result<Option<u64>, LinkError> {
        let sum = |dropped: &Dropped| dropped.from.values().chain(dropped.to.values()).sum::<u64>();
        let counts = self.probe_all(|_| Vec::new()).await?;
        Ok(counts.iter().map(|result| result.dropped.as_ref().map(sum)).sum())
    }
}

impl AgentHost {
    async fn probe(&self, targets: Vec<IpAddr>) -> Result<Sounding, LinkError> {
        let done = self.perform(Task::Probe(targets)).await?;
        serde_json::from_value(done).map_err(|error| LinkError::Failed(format!("{}: {error}", self.name)))
    }

    async fn set_rules(&self, incoming: Rules) -> Result<(), LinkError> {
        self.perform(Task::Incoming(incoming)).await.map(drop)
    }

    async fn perform(&self, task: Task) -> Result<serde_json::Value, LinkError> {
        match self.node.perform(task).await {
            Ok(Answer::Done(seen)) => Ok(seen),
            Ok(Answer::Nothing(reason) | Answer::Cannot(reason)) => {
                Err(LinkError::Cannot(format!("node {}: {reason}", self.name)))
            }
            Err(error) => Err(LinkError::Failed(error.to_string())),
        }
    }
}

/// A link that was heard over, and how long that took at most: there and back.
fn reached(sender: &Sounding, peer: IpAddr) -> Finding {
    Finding::Reached { latency_us: sender.answered.get(&peer).copied().unwrap_or(0) }
}

fn grew(before: &BTreeMap<IpAddr, u64>, after: &BTreeMap<IpAddr, u64>, peer: IpAddr) -> bool {
    after.get(&peer) > before.get(&peer)
}

/// Whether a machine has dropped something of `peer` meanwhile; `None` if it does not count.
fn drops(
    before: &Sounding,
    after: &Sounding,
    side: fn(&Dropped) -> &BTreeMap<IpAddr, u64>,
    peer: IpAddr,
) -> Option<bool> {
    let after = after.dropped.as_ref()?;
    let before = before.dropped.as_ref()?;
    Some(grew(side(before), side(after), peer))
}

#[async_trait]
impl Links for AgentLinks {
    async fn impose(&self, grudge: &Grudge) -> Result<LinkCheck, LinkError> {
        let _guard = self.change(|now, _| now.clone_from(grudge)).await?;
        let found = self.mesh.verify(grudge).await?;
        let mut evidence = json!(found.summary());
        evidence["frames_dropped_so_far"] = json!(self.mesh.dropped_so_far().await?);
        Ok(LinkCheck { holds: found.holds(), evidence })
    }

    async fn change_weather(&self, link_conditions: &LinkConditions) -> Result<LinkCheck, LinkError> {
        let applied = self.change(|_, now| now.clone_from(link_conditions)).await?;
        self.mesh.verify_conditions(link_conditions, &applied.grudge).await
    }
}
