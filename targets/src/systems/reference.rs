//! The target `reference`: the store of [`workloads::internal::reference`] on real or simulated nodes.
//!
//! The server on `n1` holds the state of all replicas, and the others forward their requests to it. What a node
//! knows is thus decided by `--opt behavior` alone, and not by the timing of messages.

mod client;
mod failover;
mod following;
mod server;

use std::path::Path;

use async_trait::async_trait;
use checkers::Process;
use serving::simple::System;
use workloads::Client;
use workloads::internal::reference::Behavior;

use crate::adapter::{About, Adapter, Capabilities};
use crate::systems::in_repo::client_address;
use crate::systems::in_repo::servers::ClientPorts;
use crate::systems::in_repo::simple::SimpleTarget;
use crate::types::{NodeAddress, NodeStatus, OptionError, ProcessSpec, TargetOption, TargetOptions};
use server::ReferenceServer;

static SERVERS: SimpleTarget = SimpleTarget(System::of::<ReferenceServer>());

/// Differs from other simple servers in its client, which sends each operation as it is.
pub(crate) struct Reference;

#[async_trait]
impl Adapter for Reference {
    fn about(&self) -> About<'_> {
        About {
            default_nodes: Some(3),
            elects_primary: false,
            // The store answers `leader` like any other operation.
            tells_leaders: false,
            forwards_operations: true,
            ..SERVERS.about()
        }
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

    async fn status(&self, node: &NodeAddress) -> Result<NodeStatus, String> {
        SERVERS.status(node).await
    }

    async fn open(
        &self,
        cluster: &[NodeAddress],
        home: usize,
        process: Process,
        options: &TargetOptions,
    ) -> Result<Box<dyn Client>, String> {
        let node = cluster.get(home).ok_or("the cluster has no such node")?;
        if options.get("behavior") == Some(Behavior::DeposedPrimary.name()) {
            return Ok(following::open(cluster, home, process, options.op_timeout));
        }
        Ok(Box::new(client::ReferenceClient::new(client_address(node), process, options.op_timeout)))
    }

    fn options(&self) -> Vec<TargetOption<'_>> {
        SERVERS.options()
    }

    fn validate(&self, options: &TargetOptions) -> Result<(), OptionError> {
        SERVERS.validate(options)
    }

    fn capabilities(&self) -> Capabilities<'_> {
        Capabilities {
            embedded: Some(&SERVERS),
            user_programs: Some(&ClientPorts),
            ..Capabilities::default()
        }
    }
}
