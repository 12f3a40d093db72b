//! Injects partitions and `network` faults into the proxy between clients and servers. The switch does the same to the
//! connections between the roles of a service.
//!
//! There are no probes here: the evidence is what a fault did to the traffic.
//!
//! # Adding a connection fault
//!
//! Add its row to `harness/src/faults/kinds/network.rs`, and its meaning to `harness/src/faults/kinds/network_fault.rs`.
//! The compiler then asks for each carrier. A new effect on bytes is in `targets/src/io/proxy/{rule,connection}.rs`, and
//! one on segments in `harness/network/src/switch/connections.rs`. Hunts choose in `harness/src/drivers/hunt/choice.rs`.

mod rules;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use calls::{Ends, Fate, Order};
use machines::nodes::Cluster;
use machines::nodes::links::{LinkCheck, Links};
use network::{Conditions, ConnectionCounts, Partition, client_name};
use serde_json::{Value as Json, json};
use targets::internal::Role;
use targets::proxy::{Effects, Proxy, Rule};
use tokio::sync::watch;
use tokio::time::Instant;

use super::outcome::{Healing, Injection};
use super::watchers::Watchers;
use crate::faults::kinds::network::RESET;
use crate::faults::{Fault, Step};
use rules::{Cut, Degradation};

const POLL_INTERVAL: Duration = Duration::from_millis(1);
/// A fault waits at least this long for traffic, because clients pause after the errors of earlier faults.
const MIN_WAIT: Duration = Duration::from_secs(2);

/// What applies a step's fault to the connections between nodes.
#[derive(Clone)]
enum Between {
    Switch,
    Relays(Arc<Proxy>),
    /// Those that watch the calls of containers, with their order.
    Agents(Order),
}

pub(super) struct ConnectionFaults {
    proxy: Arc<Proxy>,
    links: Arc<dyn Links>,
    names: Vec<String>,
    roles: Vec<Role>,
    between_roles: Mutex<BTreeMap<u64, Between>>,
}

impl ConnectionFaults {
    pub(super) fn new(proxy: &Arc<Proxy>, links: &Arc<dyn Links>, cluster: &Cluster) -> Self {
        ConnectionFaults {
            proxy: Arc::clone(proxy),
            links: Arc::clone(links),
            names: cluster.names().to_vec(),
            roles: cluster.adapter().roles().to_vec(),
            between_roles: Mutex::default(),
        }
    }

    pub(super) async fn cut(
        &self,
        step: &Step,
        partition: &Partition,
        stop: &watch::Receiver<bool>,
        watchers: &Watchers,
    ) -> Injection {
        self.begin(step, Arc::new(Cut::new(partition, &self.names)), stop, watchers).await
    }

    /// `ends` names the selected servers and clients.
    pub(super) async fn degrade(
        &self,
        step: &Step,
        ends: &[String],
        conditions: Conditions,
        stop: &watch::Receiver<bool>,
        watchers: &Watchers,
    ) -> Injection {
        let rule = Degradation::new(step, conditions, ends, &self.names);
        if let Some(fault) = rule.in_switch(self.links_between_roles(step, ends), step.seed()) {
            let named = |&(caller, callee): &(usize, usize)| Ends {
                caller: self.names[caller].clone(),
                callee: self.names[callee].clone(),
            };
            let order = Order::Reset(step.id, fault.links.iter().map(named).collect(), fault.share);
            if let Some(relays) = self.links.relays() {
                let rule = Degradation::new(step, conditions, ends, &self.names);
                relays.inject(step.id, Arc::new(rule.in_relays(fault.links)));
                self.between_roles().insert(step.id, Between::Relays(Arc::clone(relays)));
            } else if self.links.break_connections(step.id, fault) {
                self.between_roles().insert(step.id, Between::Switch);
            } else if step.resets_between_places() || watchers.has(step.id) && step.fault.kind() == RESET {
                self.between_roles().insert(step.id, Between::Agents(order.clone()));
                self.links.order_calls(&order).await;
            }
        }
        self.begin(step, Arc::new(rule), stop, watchers).await
    }

    /// Applies a fault on the links of `nodes` to the connections of one client too, as far as the proxy can.
    pub(super) fn extend_to(&self, client: u32, step: &Step, mut nodes: Vec<String>) {
        let rule: Arc<dyn Rule> = if let Fault::Network { conditions, .. } = &step.fault {
            nodes.push(client_name(client));
            Arc::new(Degradation::new(step, *conditions, &nodes, &self.names))
        } else {
            let servers = Vec::from_iter(nodes.iter().map(String::as_str));
            Arc::new(Cut::new(&Partition::between(&[&client_name(client)], &servers), &self.names))
        };
        self.proxy.inject(step.id, rule);
    }

    /// Ends what [`Self::extend_to`] has begun, and adds its effect to the evidence. Returns whether it had one.
    pub(super) async fn end_extension(&self, id: u64, healing: &mut Healing) -> bool {
        let counts = self.proxy.heal(id).await.counts;
        if let Some(evidence) = healing.evidence.as_object_mut().filter(|_| !counts.is_empty()) {
            evidence.remove(results::nemesis::NO_EFFECT);
            evidence.insert("on_connections_of_test".to_owned(), json!(counts));
        }
        !counts.is_empty()
    }

    /// Lets the proxy refuse connections to the nodes that `stopping` brings down.
    pub(super) async fn while_stopping(
        &self,
        nodes: &[String],
        is_sudden: bool,
        stopping: impl Future<Output = Injection>,
    ) -> Injection {
        let servers = Vec::from_iter((0..self.names.len()).filter(|at| nodes.contains(&self.names[*at])));
        if is_sudden {
            self.proxy.expect_kill(&servers);
        }
        let injection = stopping.await;
        self.proxy.probe(&servers).await;
        injection
    }

    /// Accepts connections again for the servers that have come back.
    pub(super) async fn reopen(&self) {
        self.proxy.probe(&[]).await;
    }

    /// Returns the links between different roles that have one of `ends` on either side, or those between the step's places.
    fn links_between_roles(&self, step: &Step, ends: &[String]) -> BTreeSet<(usize, usize)> {
        let role = |node: usize| self.roles.iter().position(|role| role.has(&self.names[node]));
        let is_selected = |node: usize| ends.contains(&self.names[node]);
        let nodes = 0..self.names.len();
        let all = nodes.clone().flat_map(|from| nodes.clone().map(move |to| (from, to)));
        let is_affected = |&(from, to): &(usize, usize)| match step.is_between_places() {
            true => step.has_link(&self.names[from], &self.names[to]),
            false => role(from) != role(to) && (is_selected(from) || is_selected(to)),
        };
        all.filter(is_affected).collect()
    }

    /// Replaces a step's partition without healing in between.
    pub(super) fn shift(&self, id: u64, partition: &Partition) -> LinkCheck {
        self.proxy.inject(id, Arc::new(Cut::new(partition, &self.names)));
        LinkCheck { holds: true, evidence: self.evidence(&self.proxy.effects(id), &ConnectionCounts::new()) }
    }

    async fn begin(
        &self,
        step: &Step,
        rule: Arc<dyn Rule>,
        stop: &watch::Receiver<bool>,
        watchers: &Watchers,
    ) -> Injection {
        let deadline = Instant::now() + MIN_WAIT.max(Duration::from_millis(step.for_ms / 2));
        self.proxy.inject(step.id, rule);
        watchers.note_armed(step.id);
        loop {
            let is_over = *stop.borrow() || Instant::now() >= deadline && !watchers.has(step.id);
            // Traffic can arrive until the rule is gone, so only healing gives the final count.
            let (effects, between_roles) = match is_over {
                true => self.heal(step.id).await,
                false => (self.proxy.effects(step.id), self.broken_between_roles(step.id).await),
            };
            if !effects.counts.is_empty() || !between_roles.is_empty() {
                return Injection::Installed(self.evidence(&effects, &between_roles));
            }
            if is_over {
                return Injection::MetNoTraffic;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    pub(super) async fn end(&self, id: u64) -> Healing {
        let (effects, between_roles) = self.heal(id).await;
        Healing::done(self.evidence(&effects, &between_roles))
    }

    fn between_roles(&self) -> MutexGuard<'_, BTreeMap<u64, Between>> {
        self.between_roles.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn ask_agents(&self, order: &Order) -> ConnectionCounts {
        let resets: u64 = self.links.order_calls(order).await.iter().map(|report| report.resets).sum();
        ConnectionCounts::from_iter((resets > 0).then_some(("connections_reset", resets)))
    }

    async fn broken_between_roles(&self, id: u64) -> ConnectionCounts {
        let carrier = self.between_roles().get(&id).cloned();
        match carrier {
            Some(Between::Agents(order)) => self.ask_agents(&order).await,
            Some(Between::Relays(relays)) => relays.effects(id).counts,
            _ => self.links.broken_connections(id),
        }
    }

    async fn heal(&self, id: u64) -> (Effects, ConnectionCounts) {
        let carrier = self.between_roles().remove(&id);
        let between_roles = match carrier {
            Some(Between::Agents(_)) => self.ask_agents(&Order::Resolve(id, Fate::Pass)).await,
            Some(Between::Relays(relays)) => relays.heal(id).await.counts,
            _ => self.links.heal_connections(id),
        };
        (self.proxy.heal(id).await, between_roles)
    }

    pub(super) async fn end_all(&self) {
        let steps = Vec::from_iter(self.between_roles().keys().copied());
        for id in steps {
            self.heal(id).await;
        }
        self.proxy.heal_all().await;
    }

    fn evidence(&self, effects: &Effects, between_roles: &ConnectionCounts) -> Json {
        let name =
            |server: Option<usize>| server.and_then(|at| self.names.get(at)).map_or("other", String::as_str);
        let (servers, clients): (BTreeSet<_>, BTreeSet<_>) =
            effects.links.iter().map(|link| (name(link.server), link.client)).unzip();
        let mut evidence = json!(effects.counts);
        evidence["servers"] = json!(servers);
        evidence["clients"] = clients.into_iter().map(client_name).collect();
        if !between_roles.is_empty() {
            evidence["between_roles"] = json!(between_roles);
        }
        evidence
    }
}
