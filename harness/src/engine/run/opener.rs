//! Opens the target's clients for the load loop.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use checkers::Process;
use machines::backend::Links;
use targets::adapter::Adapter;
use targets::clients::connect_limit;
use targets::election::ElectionClient;
use targets::{NodeAddress, TargetOptions};
use workloads::Client;

use super::load::OpenClient;

/// Sets the time limit for the connections of all clients that an opener creates.
pub(super) struct WithConnectLimit(pub(super) Duration, pub(super) Arc<dyn OpenClient>);

#[async_trait]
impl OpenClient for WithConnectLimit {
    async fn open(&self, home: usize, process: Process) -> Result<Box<dyn Client>, String> {
        let opening = async { self.1.open(home, process).await.map(connect_limit::inherit) };
        connect_limit::scope(self.0, opening).await
    }
}

/// Opens the target's clients on a cluster.
pub(crate) struct OwnClients {
    /// The system under test.
    pub(crate) target: Arc<dyn Adapter>,
    /// The addresses of the nodes.
    pub(crate) cluster: Vec<NodeAddress>,
    /// The target's options.
    pub(crate) options: TargetOptions,
    /// Determines the addresses by which each client reaches the nodes.
    pub(crate) links: Arc<dyn Links>,
    /// The number of client threads. Process *p* runs on thread *p* mod `concurrency`.
    pub(crate) concurrency: u32,
    /// Whether clients only query the current leader.
    pub(crate) ask_for_leaders: bool,
}

#[async_trait]
impl OpenClient for OwnClients {
    async fn open(&self, home: usize, process: Process) -> Result<Box<dyn Client>, String> {
        let thread = process.number().map_or(0, |number| number % self.concurrency.max(1));
        let cluster = self.links.nodes_for(thread, &self.cluster);
        if let Some(node) = cluster.get(home).filter(|_| self.ask_for_leaders) {
            return Ok(Box::new(ElectionClient::of_adapter(Arc::clone(&self.target), node.clone())));
        }
        self.target.open(&cluster, home, process, &self.options).await
    }
}
