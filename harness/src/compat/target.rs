//! The released items that hold or return a [`Target`].

use std::sync::Arc;

use async_trait::async_trait;
use checkers::Process;
use machines::backend::Links;
use targets::{NodeAddress, Target, TargetOptions};
use workloads::Client;

use crate::engine::load::OpenClient;
use crate::engine::lookup::{self, PlanError};
use crate::engine::run::opener::OwnClients;

/// Returns the built-in target `name`, or loads a target file if `name` is a path.
///
/// # Errors
/// Fails if the name is unknown or the file is invalid.
pub fn target_by_name(name: &str) -> Result<Arc<dyn Target>, PlanError> {
    lookup::target_by_name(name).map(<dyn Target>::of_adapter)
}

/// Opens the target's clients on a cluster.
pub struct TargetClients {
    /// The system under test.
    pub target: Arc<dyn Target>,
    /// The addresses of the nodes.
    pub cluster: Vec<NodeAddress>,
    /// The target's options.
    pub options: TargetOptions,
    /// Determines the addresses by which each client reaches the nodes.
    pub links: Arc<dyn Links>,
    /// The number of client threads. Process *p* runs on thread *p* mod `concurrency`.
    pub concurrency: u32,
    /// Whether clients only query the current leader.
    pub ask_for_leaders: bool,
}

#[async_trait]
impl OpenClient for TargetClients {
    async fn open(&self, home: usize, process: Process) -> Result<Box<dyn Client>, String> {
        let current = OwnClients {
            target: Arc::clone(&self.target).to_adapter(),
            cluster: self.cluster.clone(),
            options: self.options.clone(),
            links: Arc::clone(&self.links),
            concurrency: self.concurrency,
            ask_for_leaders: self.ask_for_leaders,
        };
        current.open(home, process).await
    }
}
