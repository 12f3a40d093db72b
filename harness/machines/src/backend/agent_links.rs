//! Links between hosts that each run an agent. The receiving host applies the faults, and probes from
//! both ends verify them.

pub(super) mod changing;
mod conditions;
mod connections;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use network::{CLIENTS, Endpoint, Evidence, Finding, LinkEvidence, LinkState, Partition, client_number};
use serde_json::json;
use tokio::sync::{Mutex, OwnedMutexGuard};

use super::{LinkCheck, LinkConditions, LinkError, Links};
use crate::agent::prober::{Dropped, PORT, ProbeResult, Prober};
use crate::nodes::cluster::futures_all;
use crate::nodes::{Answer, Incoming, Node, Task};
use connections::{Admitted, Pair};

/// The maximum number of probe rounds per verification. With a cut link, each round lasts until its
/// probes time out.
const MAX_ROUNDS: u32 = 12;
/// Each round waits this much longer for a connection, because a delay may be in force too.
const HANDSHAKE_STEP: Duration = Duration::from_millis(250);

/// A host or container that runs an agent.
#[derive(Clone)]
pub struct AgentHost {
    /// The node's name.
    pub name: String,
    /// Performs tasks on the host; usually an [`AgentNode`](crate::agent::AgentNode).
    pub node: Arc<dyn Node>,
    /// The address that other nodes connect to.
    pub peer: IpAddr,
    /// The address that clients connect to.
    pub client: IpAddr,
}

/// The links of a cluster of agents.
pub struct AgentLinks {
    mesh: Arc<Mesh>,
    /// Locked while links are changed and verified.
    applied: Arc<Mutex<AppliedState>>,
}

/// The hosts, and the addresses by which they see each other and the controller.
struct Mesh {
    hosts: Vec<AgentHost>,
    prober: Arc<Prober>,
    clients: Vec<ClientLink>,
    /// The host that the controller itself runs on, if any. Its packets are indistinguishable from the
    /// clients'.
    controller_host: Option<usize>,
    /// The `(sender, receiver)` pairs that can also communicate over their client addresses.
    secondary_links: BTreeSet<(usize, usize)>,
    /// The `(sender, receiver)` pairs that share a network, if not all use their peer addresses with each other.
    paths: Option<BTreeMap<(usize, usize), Path>>,
    /// The pairs that are not in `paths` because a policy blocks their probes, but that can connect.
    connections: BTreeMap<Pair, Admitted>,
}

/// The addresses of a link's ends.
#[derive(Clone, Copy)]
struct Path {
    from: IpAddr,
    to: IpAddr,
}

/// A host's rules for incoming packets, by source address.
type Rules = BTreeMap<IpAddr, Incoming>;

/// The properties of the link between the clients and one node.
#[derive(Clone, Copy, Debug, Default)]
struct ClientLink {
    /// The controller's address as the node sees it, or `None` if probes do not reach the node.
    known_as: Option<IpAddr>,
    /// Whether the node's own probes reach the controller. Some networks only let replies through.
    probes_controller: bool,
}

/// The desired state of the links, and the rules that each host has confirmed.
#[derive(Default)]
struct AppliedState {
    partition: Partition,
    link_conditions: LinkConditions,
    /// An entry is `None` if the last update had an unknown outcome and must be sent again.
    rules: Vec<Option<Rules>>,
}

/// A snapshot of the probe counters of all hosts and the controller.
struct Counts {
    hosts: Vec<ProbeResult>,
    clients: ProbeResult,
}

impl AgentLinks {
    /// Discovers the addresses in use and verifies that all nodes can reach each other.
    ///
    /// # Errors
    /// Fails if probes do not pass on some link, because faults on it could not be verified.
    pub async fn open(hosts: Vec<AgentHost>) -> Result<Self, LinkError> {
        let failed = |error: std::io::Error| LinkError::Failed(format!("cannot send probes: {error}"));
        // Another run may hold the port. The nodes can then reply to the controller but cannot probe it.
        let prober = match Prober::open(PORT).await {
            Ok(prober) => prober,
            Err(_) => Prober::open(0).await.map_err(failed)?,
        };
        let clients = vec![ClientLink::default(); hosts.len()];
        let applied =
            AppliedState { rules: vec![Some(Rules::new()); hosts.len()], ..AppliedState::default() };
        let mut mesh = Mesh {
            hosts,
            prober: Arc::new(prober),
            clients,
            controller_host: None,
            secondary_links: BTreeSet::new(),
            paths: None,
            connections: BTreeMap::new(),
        };
        mesh.discover_addresses().await?;
        let evidence = mesh.verify(&Partition::default()).await?;
        if let Some(unreachable) = evidence.mismatches().next() {
            return Err(LinkError::Failed(format!(
                "{} receives no probes from {}; allow UDP port {PORT} between the peer addresses of all \
                 nodes",
                unreachable.destination, unreachable.source
            )));
        }
        Ok(AgentLinks { mesh: Arc::new(mesh), applied: Arc::new(Mutex::new(applied)) })
    }

    /// Updates the desired state and sends it to all hosts. The update completes even if the caller is
    /// cancelled, so that no host has rules that were not recorded.
    async fn change(
        &self,
        change: impl FnOnce(&mut Partition, &mut LinkConditions),
    ) -> Result<OwnedMutexGuard<AppliedState>, LinkError> {
        let mut applied = Arc::clone(&self.applied).lock_owned().await;
        let (mut partition, mut link_conditions) =
            (applied.partition.clone(), applied.link_conditions.clone());
        change(&mut partition, &mut link_conditions);
        let mesh = Arc::clone(&self.mesh);
        let changing = tokio::spawn(async move {
            let changed = mesh.change(&mut applied, partition, link_conditions).await;
            changed.map(|()| applied)
        });
        changing.await.map_err(|error| LinkError::Failed(error.to_string()))?
    }
}

impl Mesh {
    /// Returns `None` if one host cannot reach the other even without faults.
    fn path(&self, from: usize, to: usize) -> Option<Path> {
        match &self.paths {
            Some(paths) => paths.get(&(from, to)).copied(),
            None => (from != to).then(|| Path { from: self.hosts[from].peer, to: self.hosts[to].peer }),
        }
    }

    /// Discovers the addresses by which the hosts and the controller see each other.
    async fn discover_addresses(&mut self) -> Result<(), LinkError> {
        let addresses: Vec<IpAddr> = self.hosts.iter().map(|host| host.client).collect();
        let known_as = self.prober.probe(&addresses).await.known_as;
        let known_as: Vec<Option<IpAddr>> =
            addresses.iter().map(|address| known_as.get(address).copied()).collect();
        let heard = |result: &ProbeResult, host: &AgentHost| result.heard.get(&host.client).copied();
        let before = self.prober.probe(&[]).await;
        self.probe_all(|at| known_as[at].into_iter().collect()).await?;
        let after = self.prober.probe(&[]).await;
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

    /// Returns a host's client address if it is unique and differs from every peer address. Several
    /// hosts may share one behind NAT.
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
            "the clients run on the machine of {name} and share its address, so faults cannot treat \
             their links separately; run stormglass on a machine that is not a node"
        )
    }

    /// Makes every host probe the addresses that `targets` returns for its index.
    async fn probe_all(&self, targets: impl Fn(usize) -> Vec<IpAddr>) -> Result<Vec<ProbeResult>, LinkError> {
        let asked = self.hosts.iter().enumerate().map(|(at, host)| host.probe(targets(at)));
        futures_all(asked).await.into_iter().collect()
    }

    async fn counts(&self) -> Result<Counts, LinkError> {
        Ok(Counts { hosts: self.probe_all(|_| Vec::new()).await?, clients: self.prober.probe(&[]).await })
    }

    fn position(&self, name: &str) -> Result<usize, LinkError> {
        if client_number(name).is_some() {
            let reason = "only the local backend can partition a single client; on other backends all clients \
                 share one address";
            return Err(LinkError::Cannot(reason.to_owned()));
        }
        let at = self.hosts.iter().position(|host| host.name == name);
        at.ok_or_else(|| LinkError::Cannot(format!("unknown node `{name}`")))
    }

    /// Returns the clients' address as the node sees it.
    fn clients_at(&self, at: usize) -> Result<IpAddr, LinkError> {
        self.clients[at].known_as.ok_or_else(|| {
            LinkError::Cannot(format!(
                "cannot verify a partition between the clients and {}; allow UDP port {PORT} to {}",
                self.hosts[at].name, self.hosts[at].client
            ))
        })
    }

    /// Computes each host's rules for the given partition and link conditions.
    fn rules(
        &self,
        partition: &Partition,
        link_conditions: &LinkConditions,
    ) -> Result<Vec<Rules>, LinkError> {
        let mut rules = vec![Rules::new(); self.hosts.len()];
        for (from, to) in partition.blocked() {
            if to == CLIENTS {
                // Clients have no agent, so the node drops its own packets to them.
                let from = self.position(from)?;
                rules[from].entry(self.clients_at(from)?).or_default().unanswered = true;
                continue;
            }
            let to = self.position(to)?;
            for address in self.addresses_at(from, to)? {
                rules[to].entry(address).or_default().cut = true;
            }
        }
        for ((from, to), conditions) in
            link_conditions.iter().filter(|(_, conditions)| !conditions.is_normal())
        {
            if to == CLIENTS {
                return Err(LinkError::Cannot(
                    "link conditions cannot be applied to packets sent to clients, which have no agent"
                        .to_owned(),
                ));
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
            let bad = link_conditions.iter().filter(|(_, conditions)| !conditions.is_normal());
            let mut affected =
                partition.blocked().chain(bad.map(|((from, to), _)| (from.as_str(), to.as_str())));
            if affected.any(is_shared) {
                return Err(LinkError::Cannot(self.shared_host_error(controller_host)));
            }
        }
        Ok(rules)
    }

    /// Returns every source address that packets from `from` can have at node `to`. Servers may also use
    /// their client addresses with each other.
    fn addresses_at(&self, from: &str, to: usize) -> Result<Vec<IpAddr>, LinkError> {
        let first = self.address_at(from, to)?;
        let second = self.position(from).ok().and_then(|from| self.second_address(from));
        Ok([first].into_iter().chain(second).collect())
    }

    /// Returns the address of the endpoint `from` as node `to` sees it.
    fn address_at(&self, from: &str, to: usize) -> Result<IpAddr, LinkError> {
        if from == CLIENTS {
            return self.clients_at(to);
        }
        let from = self.position(from)?;
        Ok(self.path(from, to).map_or(self.hosts[from].peer, |path| path.from))
    }

    /// Applies the new state. If a host does not support it, rolls all hosts back.
    async fn change(
        &self,
        applied: &mut AppliedState,
        partition: Partition,
        link_conditions: LinkConditions,
    ) -> Result<(), LinkError> {
        let wanted = self.rules(&partition, &link_conditions)?;
        let done = self.send_rules(&mut applied.rules, &wanted).await;
        if let Err(LinkError::Cannot(_)) = done {
            let before = self.rules(&applied.partition, &applied.link_conditions)?;
            let undone = self.send_rules(&mut applied.rules, &before).await;
            undone.map_err(|error| LinkError::Failed(error.reason().to_owned()))?;
            return done;
        }
        (applied.partition, applied.link_conditions) = (partition, link_conditions);
        done
    }

    /// Sends the rules to every host whose current rules are different or unknown.
    async fn send_rules(&self, applied: &mut [Option<Rules>], wanted: &[Rules]) -> Result<(), LinkError> {
        let changed: Vec<usize> =
            (0..self.hosts.len()).filter(|&at| applied[at].as_ref() != Some(&wanted[at])).collect();
        let answers =
            futures_all(changed.iter().map(|&at| self.hosts[at].set_rules(wanted[at].clone()))).await;
        let mut worst = Ok(());
        for (at, answer) in changed.into_iter().zip(answers) {
            match &answer {
                Ok(()) => applied[at] = Some(wanted[at].clone()),
                // The host kept its previous rules.
                Err(LinkError::Cannot(_)) => {}
                Err(LinkError::Failed(_)) => applied[at] = None,
            }
            if !matches!(worst, Err(LinkError::Failed(_))) && answer.is_err() {
                worst = answer;
            }
        }
        worst
    }

    /// Probes all links until they match the partition, for at most [`MAX_ROUNDS`] rounds.
    async fn verify(&self, partition: &Partition) -> Result<Evidence, LinkError> {
        let began = Instant::now();
        let before = self.counts().await?;
        let mut answered = BTreeMap::new();
        let mut round = 1;
        loop {
            let asked = self.probe_all(|at| self.neighbours(at));
            let reachable = self.hosts.iter().zip(&self.clients).filter(|(_, link)| link.known_as.is_some());
            let addresses: Vec<IpAddr> = reachable.map(|(host, _)| host.client).collect();
            let unanswered = self.connections.keys().copied().filter(|pair| !answered.contains_key(pair));
            let connected = self.connect_all(Vec::from_iter(unanswered), 1, HANDSHAKE_STEP * round);
            let (asked, clients, connected) = tokio::join!(asked, self.prober.probe(&addresses), connected);
            answered.extend(connected?);
            let after = self.counts().await?;
            let round_trips = Counts { hosts: asked?, clients };
            let mut links = self.link_evidence(partition, &before, &round_trips, &after)?;
            links.extend(self.connection_evidence(partition, &before, &answered, &after));
            let evidence = Evidence::new(links, began.elapsed().as_micros() as u64);
            if evidence.holds() || round == MAX_ROUNDS {
                return Ok(evidence);
            }
            round += 1;
        }
    }

    /// Returns the addresses that a host probes: the other hosts, and the controller if it is reachable.
    fn neighbours(&self, at: usize) -> Vec<IpAddr> {
        let others = (0..self.hosts.len()).filter_map(|other| Some(self.path(at, other)?.to));
        let secondary = self.secondary_links.iter().filter(|(sender, _)| *sender == at);
        let others = others.chain(secondary.map(|&(_, asked)| self.hosts[asked].client));
        others.chain(self.clients[at].known_as.filter(|_| self.clients[at].probes_controller)).collect()
    }

    fn link_evidence(
        &self,
        partition: &Partition,
        before: &Counts,
        asked: &Counts,
        after: &Counts,
    ) -> Result<Vec<LinkEvidence>, LinkError> {
        let cut: BTreeSet<(&str, &str)> = partition.blocked().collect();
        let expected = |from: &str, to: &str| match cut.contains(&(from, to)) {
            true => LinkState::Cut,
            false => LinkState::Open,
        };
        let mut links = Vec::new();
        for (to, receiver) in self.hosts.iter().enumerate() {
            let (old, new) = (&before.hosts[to], &after.hosts[to]);
            for (from, sender) in self.hosts.iter().enumerate() {
                let Some(path) = self.path(from, to) else { continue };
                let expected = expected(&sender.name, &receiver.name);
                // A link is not cut if packets still arrive from the second address.
                let via_secondary = expected == LinkState::Cut
                    && self.second_address(from).is_some_and(|address| grew(&old.heard, &new.heard, address));
                let found = if let Some(error) = asked.hosts[from].not_sent.get(&path.to) {
                    Finding::NotSent { error: error.clone() }
                } else if via_secondary || grew(&old.heard, &new.heard, path.from) {
                    reached(&asked.hosts[from], path.to)
                } else {
                    Finding::NotArrived { seen_dropped: drops(old, new, |dropped| &dropped.from, path.from) }
                };
                let (source, destination) = (Endpoint::Node(from), Endpoint::Node(to));
                links.push(LinkEvidence::new(source, destination, expected, found));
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
            // If probes to the node are cut, it sends no replies. The return link is then observable
            // only through the node's own probes.
            let is_observable = probes_controller || expected_there == LinkState::Open;
            links.push(LinkEvidence::new(Endpoint::Clients, node, expected_there, there));
            if is_observable {
                let (expected, found) = (expected_back, back);
                links.push(LinkEvidence::new(node, Endpoint::Clients, expected, found));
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
    async fn probe(&self, targets: Vec<IpAddr>) -> Result<ProbeResult, LinkError> {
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

/// Returns the finding for a working link, with the round-trip time as an upper bound on its latency.
fn reached(sender: &ProbeResult, peer: IpAddr) -> Finding {
    Finding::Reached { latency_us: sender.answered.get(&peer).copied().unwrap_or(0) }
}

fn grew(before: &BTreeMap<IpAddr, u64>, after: &BTreeMap<IpAddr, u64>, peer: IpAddr) -> bool {
    after.get(&peer) > before.get(&peer)
}

/// Returns whether a host dropped packets of `peer` between two snapshots, or `None` if it has no
/// counters.
fn drops(
    before: &ProbeResult,
    after: &ProbeResult,
    side: fn(&Dropped) -> &BTreeMap<IpAddr, u64>,
    peer: IpAddr,
) -> Option<bool> {
    let after = after.dropped.as_ref()?;
    let before = before.dropped.as_ref()?;
    Some(grew(side(before), side(after), peer))
}

#[async_trait]
impl Links for AgentLinks {
    async fn impose(&self, partition: &Partition) -> Result<LinkCheck, LinkError> {
        let _guard = self.change(|now, _| now.clone_from(partition)).await?;
        let found = self.mesh.verify(partition).await?;
        let mut evidence = json!(found.summary());
        evidence["frames_dropped_so_far"] = json!(self.mesh.dropped_so_far().await?);
        Ok(LinkCheck { holds: found.holds(), evidence })
    }

    async fn change_weather(&self, link_conditions: &LinkConditions) -> Result<LinkCheck, LinkError> {
        let applied = self.change(|_, now| now.clone_from(link_conditions)).await?;
        self.mesh.verify_conditions(link_conditions, &applied.partition).await
    }
}
