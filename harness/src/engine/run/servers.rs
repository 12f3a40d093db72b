//! Records the address, product, version and role of each server, and their changes.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use machines::nodes::Cluster;
use machines::nodes::cluster::futures_all;
use results::nemesis::events::ServerEvent;
use results::text::shorten;
use targets::{NodeAddress, ServerInfo};
use tokio::time::{sleep, timeout};

use crate::faults::runner::record_event;
use crate::recorder::Recorder;

const POLL_INTERVAL: Duration = Duration::from_secs(3);
const TIMEOUT: Duration = Duration::from_secs(2);
const MAX_CHARS: usize = 60;
const MAX_NODES: usize = 1000;

/// What the history says about each server so far.
pub(super) struct ServerLog {
    cluster: Arc<Cluster>,
    recorder: Arc<Recorder>,
    known: Mutex<BTreeMap<String, ServerEvent>>,
}

impl ServerLog {
    /// Records the addresses of existing servers at once, so that every message can use them.
    pub(super) fn new(cluster: &Arc<Cluster>, recorder: &Arc<Recorder>) -> Arc<Self> {
        let log = ServerLog {
            cluster: Arc::clone(cluster),
            recorder: Arc::clone(recorder),
            known: Mutex::default(),
        };
        log.note_addresses();
        Arc::new(log)
    }

    /// Asks the servers periodically until the future is dropped.
    pub(super) async fn watch(self: Arc<Self>) {
        loop {
            sleep(POLL_INTERVAL).await;
            self.refresh().await;
        }
    }

    /// Asks every server once.
    pub(super) async fn refresh(&self) {
        let asks: Vec<_> = self.note_addresses().into_iter().map(|node| self.ask(node)).collect();
        futures_all(asks).await;
    }

    async fn ask(&self, node: NodeAddress) {
        let answer = timeout(TIMEOUT, self.cluster.target().describe(&node, self.cluster.options())).await;
        let Ok(Some(ServerInfo { product, version, role, .. })) = answer else { return };
        let short = |text: String| shorten(&text, MAX_CHARS);
        self.note(&node, |server| {
            server.product = Some(short(product));
            server.version = version.map(short).or(server.version.take());
            server.role = role.map(short);
        });
    }

    /// Returns all nodes, including servers that clients discovered during the run. Those have the next
    /// free names.
    pub(super) fn note_addresses(&self) -> Vec<NodeAddress> {
        let (target, planned) = (self.cluster.target(), self.cluster.addresses());
        let discovered = (planned.len() + 1..=MAX_NODES).map_while(|number| {
            let node = NodeAddress { name: format!("n{number}").as_str().into(), ..planned.first()?.clone() };
            target.endpoint(&node).map(|_| node)
        });
        let nodes: Vec<_> = planned.iter().cloned().chain(discovered).collect();
        for node in &nodes {
            self.note(node, |server| server.address = target.endpoint(node));
        }
        nodes
    }

    fn note(&self, node: &NodeAddress, change: impl FnOnce(&mut ServerEvent)) {
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        let server = known.entry(node.name.to_string()).or_default();
        server.node = node.name.to_string();
        let before = server.clone();
        change(server);
        if *server != before {
            record_event(&self.recorder, &*server);
        }
    }
}
