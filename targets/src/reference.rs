//! The target `reference`: the store of [`workloads::reference`] on real or simulated nodes.
//!
//! The server on `n1` holds the state of all replicas, and the others forward their requests to it. What a node
//! knows is thus decided by `--opt behavior` alone, and not by the timing of messages.

mod client;
mod server;

use std::ops::RangeInclusive;
use std::path::Path;

use async_trait::async_trait;
use checkers::Process;
use serving::server::ServerError;
use serving::simple::{Server, System};
use serving::simulator::World;
use workloads::Client;

use crate::in_repo::client_address;
use crate::in_repo::simple::SimpleTarget;
use crate::target::{
    Access, Bug, NodeAddress, NodeStatus, OptionError, ProcessSpec, Target, TargetOption, TargetOptions,
};
use server::ReferenceServer;

static SERVERS: SimpleTarget = SimpleTarget(System::of::<ReferenceServer>());

/// Differs from other simple servers in its client, which sends each operation as it is.
pub(crate) struct Reference;

#[async_trait]
impl Target for Reference {
    fn name(&self) -> &str {
        SERVERS.name()
    }

    fn summary(&self) -> &str {
        SERVERS.summary()
    }

    fn workloads(&self) -> &[&'static str] {
        SERVERS.workloads()
    }

    fn bugs(&self) -> Vec<Bug> {
        Vec::new()
    }

    fn options(&self) -> Vec<TargetOption<'_>> {
        SERVERS.options()
    }

    fn validate(&self, options: &TargetOptions) -> Result<(), OptionError> {
        SERVERS.validate(options)
    }

    fn nodes(&self) -> RangeInclusive<usize> {
        ReferenceServer::ABOUT.nodes
    }

    fn default_nodes(&self) -> Option<usize> {
        Some(3)
    }

    fn elects_primary(&self) -> bool {
        false
    }

    /// The store answers `leader` like any other operation.
    fn tells_leaders(&self) -> bool {
        false
    }

    fn process(
        &self,
        node: &NodeAddress,
        cluster: &[NodeAddress],
        data_dir: &Path,
        options: &TargetOptions,
    ) -> Result<ProcessSpec, OptionError> {
        SERVERS.process(node, cluster, data_dir, options)
    }

    fn serve(&self, words: &[String]) -> Option<Result<(), ServerError>> {
        SERVERS.serve(words)
    }

    fn world(&self, options: &TargetOptions) -> Option<World> {
        SERVERS.world(options)
    }

    async fn status(&self, node: &NodeAddress) -> Result<NodeStatus, String> {
        SERVERS.status(node).await
    }

    fn access(&self, cluster: &[NodeAddress], _options: &TargetOptions) -> Result<Access, String> {
        Ok(Access::new(cluster.iter().map(client_address)))
    }

    async fn open(
        &self,
        cluster: &[NodeAddress],
        home: usize,
        process: Process,
        options: &TargetOptions,
    ) -> Result<Box<dyn Client>, String> {
        let node = cluster.get(home).ok_or("the cluster has no such node")?;
        Ok(Box::new(client::ReferenceClient::new(client_address(node), process, options.op_timeout)))
    }
}
