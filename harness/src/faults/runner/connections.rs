//! Injects partitions and `network` faults into the proxy between clients and existing servers.
//!
//! There are no probes here: the evidence is what a fault did to the clients' own traffic.

mod rules;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use machines::nodes::links::LinkCheck;
use network::{Conditions, Partition, client_name};
use serde_json::{Value as Json, json};
use targets::proxy::{Effects, Proxy, Rule};
use tokio::sync::watch;
use tokio::time::Instant;

use super::outcome::{Healing, Injection};
use crate::faults::schedule::Step;
use rules::{Cut, Degradation};

const POLL_INTERVAL: Duration = Duration::from_millis(1);
/// A fault waits at least this long for traffic, because clients pause after the errors of earlier faults.
const MIN_WAIT: Duration = Duration::from_secs(2);
const NO_TRAFFIC: &str =
    "it affected no client traffic; select servers that clients use, or raise --rate or --fault-interval";

pub(super) struct ConnectionFaults {
    proxy: Arc<Proxy>,
    names: Vec<String>,
}

impl ConnectionFaults {
    pub(super) fn new(proxy: &Arc<Proxy>, names: &[String]) -> Self {
        ConnectionFaults { proxy: Arc::clone(proxy), names: names.to_vec() }
    }

    pub(super) async fn cut(
        &self,
        step: &Step,
        partition: &Partition,
        stop: &watch::Receiver<bool>,
    ) -> Injection {
        self.begin(step, Arc::new(Cut::new(partition, &self.names)), stop).await
    }

    /// `ends` names the selected servers and clients.
    pub(super) async fn degrade(
        &self,
        step: &Step,
        ends: &[String],
        conditions: Conditions,
        stop: &watch::Receiver<bool>,
    ) -> Injection {
        let rule = Degradation::new(&step.fault.kind(), conditions, ends, &self.names, step.seed());
        self.begin(step, Arc::new(rule), stop).await
    }

    /// Replaces a step's partition without healing in between.
    pub(super) fn shift(&self, id: u64, partition: &Partition) -> LinkCheck {
        self.proxy.inject(id, Arc::new(Cut::new(partition, &self.names)));
        LinkCheck { holds: true, evidence: self.evidence(&self.proxy.effects(id)) }
    }

    async fn begin(&self, step: &Step, rule: Arc<dyn Rule>, stop: &watch::Receiver<bool>) -> Injection {
        let deadline = Instant::now() + MIN_WAIT.max(Duration::from_millis(step.for_ms / 2));
        self.proxy.inject(step.id, rule);
        loop {
            let is_over = *stop.borrow() || Instant::now() >= deadline;
            // Traffic can arrive until the rule is gone, so only healing gives the final count.
            let effects = if is_over { self.proxy.heal(step.id).await } else { self.proxy.effects(step.id) };
            if !effects.counts.is_empty() {
                return Injection::Installed(self.evidence(&effects));
            }
            if is_over {
                return Injection::Skipped(NO_TRAFFIC.to_owned());
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    pub(super) async fn end(&self, id: u64) -> Healing {
        Healing::done(self.evidence(&self.proxy.heal(id).await))
    }

    pub(super) async fn end_all(&self) {
        self.proxy.heal_all().await;
    }

    fn evidence(&self, effects: &Effects) -> Json {
        let name =
            |server: Option<usize>| server.and_then(|at| self.names.get(at)).map_or("other", String::as_str);
        let (servers, clients): (BTreeSet<_>, BTreeSet<_>) =
            effects.links.iter().map(|link| (name(link.server), link.client)).unzip();
        let mut evidence = json!(effects.counts);
        evidence["servers"] = json!(servers);
        evidence["clients"] = clients.into_iter().map(client_name).collect();
        evidence
    }
}
