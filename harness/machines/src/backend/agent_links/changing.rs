//! Links between containers, which come and go, change their addresses and may share only some networks.
//!
//! The rules in a container end with its network namespace. Its peers therefore take over its part while it has no
//! agent, and it gets its rules again afterwards. A partition that was open in between does not count.

mod policy;
mod rules;
mod watched;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::{Arc, OnceLock, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use calls::{Ends, Order, Report, Watch};
use model::names::NO_EFFECT;
use network::{CLIENTS, Partition};
use serde_json::json;
use targets::internal::attached::Activity;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};

use super::{Admitted, AgentHost, ClientLink, Mesh, Path, Rules};
use crate::agent::AgentNode;
use crate::agent::prober::Prober;
use crate::backend::{LinkCheck, LinkConditions, LinkError, Links};
use crate::nodes::cluster::futures_all;
use crate::nodes::inbox::Inbox;
use crate::nodes::links::ESCAPED;
use policy::Policy;
use watched::WatchedLinks;

/// How long a change waits for agents that are being attached.
const ATTACH_LIMIT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(25);
/// TCP may send nothing for a shorter time, although it has lost packets.
const MIN_SILENCE: Duration = Duration::from_secs(1);

/// A container at one moment.
#[derive(Clone, Default)]
pub(in crate::backend) struct Presence {
    pub(in crate::backend) name: String,
    /// Identifies its network namespace, if it has one now.
    pub(in crate::backend) namespace: Option<String>,
    pub(in crate::backend) agent: Option<Arc<AgentNode>>,
    /// Its latest addresses in each network.
    pub(in crate::backend) addresses: BTreeMap<String, Vec<IpAddr>>,
    /// The ports of its host that lead to it.
    pub(in crate::backend) published: Vec<u16>,
    /// The address at which the controller reaches it, and the controller's own address as it sees that.
    pub(in crate::backend) route: Option<(IpAddr, IpAddr)>,
}

impl Presence {
    fn all_addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.addresses.values().flatten().copied()
    }

    fn has_agent_of(&self, other: &Presence) -> bool {
        self.agent.as_ref().zip(other.agent.as_ref()).is_some_and(|(own, other)| Arc::ptr_eq(own, other))
    }

    fn host(&self) -> Option<AgentHost> {
        let node = Arc::clone(self.agent.as_ref().filter(|_| self.namespace.is_some())?);
        let peer = self.all_addresses().next()?;
        let client = self.route.map_or(peer, |(address, _)| address);
        Some(AgentHost { name: self.name.clone(), node, peer, client })
    }

    fn path_to(&self, other: &Presence) -> Option<Path> {
        let in_network = |(network, own): (&String, &Vec<IpAddr>)| {
            Some(Path { from: *own.first()?, to: *other.addresses.get(network)?.first()? })
        };
        self.addresses.iter().find_map(in_network).filter(|_| self.name != other.name)
    }
}

/// Knows the containers.
#[async_trait]
pub(in crate::backend) trait Census: Send + Sync {
    /// Returns all containers as they are now, always in the same order.
    fn now(&self) -> Vec<Presence>;

    /// Finds the controller's route to each container that has a new network namespace. Its agent counts from then on.
    async fn follow_moves(&self, prober: &Prober);
}

pub(in crate::backend) struct ChangingLinks {
    census: Arc<dyn Census>,
    prober: Arc<Prober>,
    /// Unset unless the run has network faults.
    policy: OnceLock<Policy>,
    state: Mutex<State>,
    inboxes: std::sync::Mutex<Vec<Inbox>>,
}

#[derive(Default)]
struct State {
    partition: Partition,
    conditions: LinkConditions,
    /// Each container at the last update, with the rules that it has confirmed.
    applied: Vec<(Presence, Option<Rules>)>,
    /// How traffic has escaped the current partition.
    escape: Option<String>,
    traffic: CutTraffic,
    watched: WatchedLinks,
}

/// What the current partition has dropped between the probes.
#[derive(Default)]
struct CutTraffic {
    packets: u64,
    watched: Duration,
    /// Whether counters were lost with their agent.
    is_incomplete: bool,
    /// When the last probes ended, with the count of each agent at that time.
    since: Option<(Instant, Vec<(Presence, u64)>)>,
}

impl ChangingLinks {
    pub(in crate::backend) fn new(census: Arc<dyn Census>, prober: Arc<Prober>, inboxes: Vec<Inbox>) -> Self {
        ChangingLinks {
            census,
            prober,
            policy: OnceLock::new(),
            state: Mutex::default(),
            inboxes: inboxes.into(),
        }
    }

    /// Finds out how faults on each link can be verified. Fails if there is no way.
    pub(in crate::backend) async fn check_probes(&self) -> Result<(), LinkError> {
        let Some((mesh, evidence)) = self.verified(&mut *self.state.lock().await).await.ok() else {
            return Ok(());
        };
        let _ = self.policy.set(Policy::discover(&mesh, &evidence).await?);
        Ok(())
    }

    /// Fails unless a new fault on these links would affect one on which it can be verified.
    fn require_link<'a>(
        &self,
        now: &[Presence],
        links: impl Iterator<Item = (&'a str, &'a str)>,
    ) -> Result<(), LinkError> {
        let existing = Vec::from_iter(links.filter(|(from, to)| rules::are_linked(now, from, to)));
        let can_verify =
            |(from, to): &(&str, &str)| self.policy.get().is_none_or(|it| it.can_verify(from, to));
        if existing.iter().any(can_verify) {
            return Ok(());
        }
        Err(LinkError::Cannot(if existing.is_empty() { NO_LINK } else { CLOSED_LINKS }.to_owned()))
    }

    /// Brings the rules up to date after a container or its agent has come or gone.
    pub(in crate::backend) async fn refresh(&self) {
        // An agent that fails is about to be replaced, which brings another call.
        let state = &mut *self.state.lock().await;
        let _ = self.apply(state).await;
        let _ = state.watched.update(&self.census.now()).await;
    }

    async fn apply(&self, state: &mut State) -> Result<Vec<Presence>, LinkError> {
        self.census.follow_moves(&self.prober).await;
        let now = self.census.now();
        if state.escape.is_none() {
            state.escape = rules::open_link(&state.partition, &state.applied, &now);
        }
        self.send_rules(state, now).await
    }

    async fn send_rules(&self, state: &mut State, now: Vec<Presence>) -> Result<Vec<Presence>, LinkError> {
        let wanted = rules::wanted(&state.partition, &state.conditions, &now)?;
        let applied = &state.applied;
        let sent = now.iter().zip(wanted).enumerate().map(async |(at, (member, rules))| {
            let Some(host) = member.host() else { return Ok(None) };
            let known = applied.get(at).filter(|(before, _)| before.has_agent_of(member));
            let current = known.map_or(Some(Rules::new()), |(_, rules)| rules.clone());
            if current.as_ref() != Some(&rules) {
                host.set_rules(rules.clone()).await?;
            }
            Ok(Some(rules))
        });
        let sent: Vec<Result<Option<Rules>, LinkError>> = futures_all(sent).await;
        let failure = sent.iter().find_map(|sent| sent.as_ref().err().cloned());
        state.applied = now.iter().cloned().zip(sent.into_iter().map(|sent| sent.ok().flatten())).collect();
        failure.map_or(Ok(now), Err)
    }

    /// Returns the containers that have an agent, as hosts with fixed addresses.
    fn mesh(&self, now: &[Presence]) -> Mesh {
        let (members, hosts): (Vec<&Presence>, Vec<AgentHost>) =
            now.iter().filter_map(|member| Some((member, member.host()?))).unzip();
        let open = Policy::default();
        let policy = self.policy.get().unwrap_or(&open);
        let mut paths = BTreeMap::new();
        let mut connections = BTreeMap::new();
        for (from, sender) in members.iter().enumerate() {
            for (to, receiver) in members.iter().enumerate() {
                let Some(path) = sender.path_to(receiver) else { continue };
                if policy.passes_probes(&sender.name, &receiver.name) {
                    paths.insert((from, to), path);
                } else if let Some(port) = policy.port(&sender.name, &receiver.name) {
                    connections.insert((from, to), Admitted { path, port });
                }
            }
        }
        let client_link = |member: &&Presence| ClientLink {
            known_as: member.route.map(|(_, known_as)| known_as),
            probes_controller: false,
        };
        Mesh {
            hosts,
            prober: Arc::clone(&self.prober),
            clients: members.iter().map(client_link).collect(),
            controller_host: None,
            secondary_links: BTreeSet::new(),
            paths: Some(paths),
            connections,
        }
    }

    /// Applies the rules and runs `probe`. Does both again if a container has come or gone meanwhile.
    async fn settled<T, F>(&self, state: &mut State, probe: impl Fn(Mesh) -> F) -> Result<T, LinkError>
    where
        F: Future<Output = Result<(T, bool), LinkError>>,
    {
        let deadline = Instant::now() + ATTACH_LIMIT;
        loop {
            let before = self.census.now();
            let probed = match self.apply(state).await {
                Ok(now) => probe(self.mesh(&now)).await,
                Err(error) => Err(error),
            };
            let is_same = |(before, now): (&Presence, Presence)| {
                before.namespace == now.namespace
                    && (before.has_agent_of(&now) || now.agent.is_none() && before.agent.is_none())
            };
            let has_changed = !before.iter().zip(self.census.now()).all(is_same);
            match probed {
                Ok((_, false)) | Err(LinkError::Failed(_)) if has_changed && Instant::now() < deadline => {
                    sleep(POLL_INTERVAL).await;
                }
                probed => return probed.map(|(found, _)| found),
            }
        }
    }

    async fn verified(&self, state: &mut State) -> Result<(Mesh, network::Evidence), LinkError> {
        let partition = &state.partition.clone();
        let probe = async |mesh: Mesh| {
            let evidence = mesh.verify(partition).await?;
            let holds = evidence.holds();
            Ok(((mesh, evidence), holds))
        };
        self.settled(state, probe).await
    }

    /// Waits until the running containers among `names` have their agents.
    async fn await_agents(&self, names: BTreeSet<&str>) {
        let deadline = Instant::now() + ATTACH_LIMIT;
        let lacks_agent = |member: &Presence| {
            names.contains(member.name.as_str()) && member.namespace.is_some() && member.agent.is_none()
        };
        while self.census.now().iter().any(lacks_agent) && Instant::now() < deadline {
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns the packets that each agent has dropped on the links that are cut.
    async fn cut_counts(state: &State) -> Vec<(Presence, u64)> {
        let counts = state.applied.iter().map(async |(member, rules)| {
            let cut =
                Vec::from_iter(rules.as_ref()?.iter().filter(|(_, rule)| rule.cut).map(|(peer, _)| peer));
            let host = member.host().filter(|_| !cut.is_empty())?;
            let dropped = host.probe(Vec::new()).await.ok()?.dropped?;
            Some((member.clone(), cut.into_iter().filter_map(|peer| dropped.from.get(peer)).sum()))
        });
        futures_all(counts).await.into_iter().flatten().collect()
    }

    /// Counts what the partition has dropped since the last probes. Call it before the next ones.
    async fn count_traffic(state: &mut State) {
        let Some((since, before)) = state.traffic.since.take() else { return };
        let now = Self::cut_counts(state).await;
        let traffic = &mut state.traffic;
        traffic.watched += since.elapsed();
        traffic.is_incomplete |= now.len() != before.len();
        for (member, earlier) in before {
            match now.iter().find(|(same, _)| same.has_agent_of(&member)) {
                Some((_, count)) => traffic.packets += count.saturating_sub(earlier),
                None => traffic.is_incomplete = true,
            }
        }
    }

    async fn watch_traffic(state: &mut State) {
        if !state.partition.is_empty() {
            state.traffic.since = Some((Instant::now(), Self::cut_counts(state).await));
        }
    }

    /// Notes if the ends of a cut link are connected through a port of their host.
    async fn look_for_detours(state: &mut State) {
        let members = Vec::from_iter(state.applied.iter().map(|(member, _)| member.clone()));
        let is_member = |ip: IpAddr| members.iter().any(|member| member.all_addresses().any(|own| own == ip));
        for sender in &members {
            let is_cut_off = |other: &&Presence| {
                let pair = [sender.name.as_str(), other.name.as_str()];
                state.partition.blocked().any(|(from, to)| pair.contains(&from) && pair.contains(&to))
            };
            let exposed =
                members.iter().filter(|other| other.name != sender.name && !other.published.is_empty());
            let exposed = Vec::from_iter(exposed.filter(is_cut_off));
            let Some(host) = sender.host().filter(|_| !exposed.is_empty() && state.escape.is_none()) else {
                continue;
            };
            let Activity { peers, .. } = host.activity().await;
            state.escape = peers.iter().filter(|peer| !is_member(peer.ip())).find_map(|peer| {
                let receiver = exposed.iter().find(|other| other.published.contains(&peer.port()))?;
                Some(format!(
                    "{} reaches {} through the published port {peer}, which passes the partition; let the servers \
                     use the names of their containers",
                    sender.name, receiver.name
                ))
            });
        }
    }
}

const NO_LINK: &str = "no two running containers have such a link";
const CLOSED_LINKS: &str = "a network policy admits neither probes nor connections on its links";

#[async_trait]
impl Links for ChangingLinks {
    async fn impose(&self, partition: &Partition) -> Result<LinkCheck, LinkError> {
        self.await_agents(partition.blocked().flat_map(|(from, to)| [from, to]).collect()).await;
        let state = &mut *self.state.lock().await;
        let _ = self.apply(state).await;
        Self::count_traffic(state).await;
        Self::look_for_detours(state).await;
        let now = self.census.now();
        let is_new = state.partition.is_empty() && !partition.is_empty();
        if is_new {
            self.require_link(&now, partition.blocked())?;
        }
        let before = std::mem::replace(&mut state.partition, partition.clone());
        if let Err(error @ LinkError::Cannot(_)) = self.send_rules(state, now).await {
            state.partition = before;
            let _ = self.send_rules(state, self.census.now()).await;
            return Err(error);
        }
        let (_, found) = self.verified(state).await?;
        let mut evidence = json!(found.summary());
        if let Some(policy) = self.policy.get() {
            policy.qualify(&mut evidence, partition.blocked().chain(before.blocked()).collect());
        }
        if before.blocked().any(|link| partition.blocked().all(|other| other != link)) {
            let CutTraffic { packets, watched, is_incomplete, .. } = state.traffic;
            if packets > 0 {
                evidence["counted_while_cut"] = json!({"frames": {"all links": packets}});
            } else if watched >= MIN_SILENCE && !is_incomplete {
                evidence["counted_while_cut"] = json!({"frames": {}});
            }
            if let Some(escape) = &state.escape {
                evidence[NO_EFFECT] = json!(escape);
                evidence[ESCAPED] = json!(true);
            }
        }
        if partition.is_empty() {
            state.escape = None;
            state.traffic = CutTraffic::default();
        }
        Self::watch_traffic(state).await;
        Ok(LinkCheck { holds: found.holds(), evidence })
    }

    async fn watch_calls(&self, _: &Watch, links: BTreeSet<Ends>) -> Result<(), LinkError> {
        self.await_agents(links.iter().map(|ends| ends.callee.as_str()).collect()).await;
        let watched = &mut self.state.lock().await.watched;
        watched.links = links;
        watched.update(&self.census.now()).await
    }

    fn take_inboxes(&self) -> Option<Vec<Inbox>> {
        Some(std::mem::take(&mut self.inboxes.lock().unwrap_or_else(PoisonError::into_inner)))
    }

    async fn order_calls(&self, order: &Order) -> Vec<Report> {
        watched::give(order, &self.census.now()).await
    }

    async fn change_weather(&self, conditions: &LinkConditions) -> Result<LinkCheck, LinkError> {
        self.await_agents(conditions.keys().flat_map(|(from, to)| [from.as_str(), to.as_str()]).collect())
            .await;
        let state = &mut *self.state.lock().await;
        let _ = self.apply(state).await;
        Self::count_traffic(state).await;
        let now = self.census.now();
        let links = conditions.keys().map(|(from, to)| (from.as_str(), to.as_str()));
        let required = self.require_link(&now, links);
        let before = std::mem::replace(&mut state.conditions, conditions.clone());
        let sent = match required.is_ok() || conditions.len() <= before.len() {
            true => self.send_rules(state, now).await.map(drop),
            false => required,
        };
        let checked = if let Err(error @ LinkError::Cannot(_)) = sent {
            state.conditions = before;
            let _ = self.send_rules(state, self.census.now()).await;
            Err(error)
        } else {
            let partition = &state.partition.clone();
            let probe = async |mesh: Mesh| {
                let mut existing = conditions.clone();
                existing.retain(|(from, to), _| match (mesh.position(from), mesh.position(to)) {
                    (Ok(from), Ok(to)) => {
                        mesh.path(from, to).is_some() || mesh.connection_between(from, to).is_some()
                    }
                    (_, to) => from == CLIENTS && to.is_ok(),
                });
                let check = mesh.verify_conditions(&existing, partition).await?;
                let holds = check.holds;
                Ok((check, holds))
            };
            self.settled(state, probe).await
        };
        Self::watch_traffic(state).await;
        checked
    }
}
