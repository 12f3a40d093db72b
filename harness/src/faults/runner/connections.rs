//! Injects partitions and `network` faults into the proxy between clients and servers. The switch does the same to the
//! connections between the roles of a service.
//!
//! There are no probes here: the evidence is what a fault did to the traffic.
//!
//! # Adding a connection fault
//!
//! These faults are matched by name, so the compiler does not report a place that is missing.
//!
//! | part | place |
//! |---|---|
//! | Its name and its row | `harness/src/faults/kinds/network.rs` |
//! | Its rule for each carrier | `rules.rs` |
//! | The proxy of the clients | `targets/src/io/proxy/{rule,connection}.rs` |
//! | The switch between roles | `harness/network/src/switch/connections.rs` |
//! | Refusing it where no carrier has it | `harness/src/engine/plan/faults/{connections,call_points}.rs` |
//! | Its effect on a held call | `targets/calls/src/gate.rs`, `harness/network/src/switch/flows.rs`, `harness/src/faults/runner/call_points.rs` |
//! | Hunts | `harness/src/drivers/hunt/choice.rs`, `harness/src/drivers/hunt/own_code/` |
//! | The advice after a violation | `results/src/account/explanation/next_step.rs` |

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
enum Carrier {
    Switch,
    /// Those that watch the calls of containers, with their order.
    Agents(Order),
}

pub(super) struct ConnectionFaults {
    proxy: Arc<Proxy>,
    links: Arc<dyn Links>,
    names: Vec<String>,
    roles: Vec<Role>,
    between_roles: Mutex<BTreeMap<u64, Carrier>>,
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
            let ends = |&(caller, callee): &(usize, usize)| Ends {
                caller: self.names[caller].clone(),
                callee: self.names[callee].clone(),
            };
            let order = Order::Reset(step.id, fault.links.iter().map(ends).collect(), fault.share);
            if self.links.break_connections(step.id, fault) {
                self.between_roles().insert(step.id, Carrier::Switch);
            } else if step.resets_between_places() || watchers.has(step.id) && step.fault.kind() == RESET {
                self.between_roles().insert(step.id, Carrier::Agents(order.clone()));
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

    /// Ends what [`Self::extend_to`] has begun, and adds its effect to the evidence.
    pub(super) async fn end_extension(&self, id: u64, healing: &mut Healing) {
        let counts = self.proxy.heal(id).await.counts;
        if let Some(evidence) = healing.evidence.as_object_mut().filter(|_| !counts.is_empty()) {
            evidence.remove(results::nemesis::NO_EFFECT);
            evidence.insert("on_connections_of_test".to_owned(), json!(counts));
        }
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

    fn between_roles(&self) -> MutexGuard<'_, BTreeMap<u64, Carrier>> {
        self.between_roles.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn ask_agents(&self, order: &Order) -> ConnectionCounts {
        let resets: u64 = self.links.order_calls(order).await.iter().map(|report| report.resets).sum();
        ConnectionCounts::from_iter((resets > 0).then_some(("connections_reset", resets)))
    }

    async fn broken_between_roles(&self, id: u64) -> ConnectionCounts {
        let carrier = self.between_roles().get(&id).cloned();
        match carrier {
            Some(Carrier::Agents(order)) => self.ask_agents(&order).await,
            _ => self.links.broken_connections(id),
        }
    }

    async fn heal(&self, id: u64) -> (Effects, ConnectionCounts) {
        let carrier = self.between_roles().remove(&id);
        let between_roles = match carrier {
            Some(Carrier::Agents(_)) => self.ask_agents(&Order::Resolve(id, Fate::Pass)).await,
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
