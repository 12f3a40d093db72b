//! The parts of an adapter that are the same for every server that implements [`Core`].

use std::marker::PhantomData;

use async_trait::async_trait;
use serving::Core;
use serving::failpoints::FailpointCommand;
use serving::simulator::{Simulated, World};

use super::{ask, ask_status, client_address, expect_obeyed};
use crate::adapter::{Capabilities, Embedded, Failpoints, UserPrograms};
use crate::types::{Access, Failpoint, NodeAddress, NodeStatus, TargetOptions};

/// The requests with which the harness queries a server and arms its failpoints.
pub(crate) trait ControlApi: Core<Response: PartialEq> {
    const STATUS: Self::Request;

    fn parse_status(response: Self::Response) -> Result<NodeStatus, String>;

    fn failpoint_request(command: FailpointCommand) -> Self::Request;

    fn parse_failpoint_response(response: Self::Response) -> Result<(), String> {
        expect_obeyed::<Self>(&response)
    }

    fn failpoints() -> Vec<Failpoint> {
        super::failpoints()
    }
}

/// The servers whose core is `C`.
pub(crate) struct Servers<C>(PhantomData<fn() -> C>);

impl<C: ControlApi + Simulated> Servers<C> {
    pub(crate) const ALL: &'static Self = &Servers(PhantomData);

    /// Returns the capabilities that need nothing but the core: failpoints, simulation and client programs.
    pub(crate) fn capabilities() -> Capabilities<'static> {
        Capabilities {
            failpoints: Some(Self::ALL),
            embedded: Some(Self::ALL),
            user_programs: Some(&ClientPorts),
            ..Capabilities::default()
        }
    }

    pub(crate) async fn status(node: &NodeAddress) -> Result<NodeStatus, String> {
        C::parse_status(ask_status::<C>(node, C::STATUS).await?)
    }
}

async fn command<C: ControlApi>(node: &NodeAddress, command: FailpointCommand) -> Result<(), String> {
    C::parse_failpoint_response(ask::<C>(node, C::failpoint_request(command)).await?)
}

#[async_trait]
impl<C: ControlApi> Failpoints for Servers<C> {
    fn failpoints(&self) -> Vec<Failpoint> {
        C::failpoints()
    }

    async fn arm(&self, node: &NodeAddress, failpoint: &str) -> Result<(), String> {
        command::<C>(node, FailpointCommand::Arm(failpoint.to_owned())).await
    }

    async fn disarm(&self, node: &NodeAddress) -> Result<(), String> {
        command::<C>(node, FailpointCommand::Disarm).await
    }
}

impl<C: Simulated> Embedded for Servers<C> {
    fn world(&self, options: &TargetOptions) -> World {
        World::new::<C>(options.seed, options.nodes)
    }
}

/// Gives client programs the client port of each node.
pub(crate) struct ClientPorts;

impl UserPrograms for ClientPorts {
    fn access(&self, cluster: &[NodeAddress], _options: &TargetOptions) -> Result<Access, String> {
        Ok(Access::new(cluster.iter().map(client_address)))
    }
}
