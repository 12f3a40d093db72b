//! Members that come and go: the server's own single-server changes.

use std::collections::BTreeSet;
use std::path::Path;

use async_trait::async_trait;
use checkers::Name;
use raft_kv::api::{Request, Response};
use raft_kv::server::RaftServer;
use raft_kv::types::NodeId;

use super::RaftKv;
use crate::in_repo::members::{self, ChangesMembers, MembershipReply};
use crate::membership::Membership;
use crate::target::{NodeAddress, OptionError, ProcessSpec, Target, TargetOptions};

#[async_trait]
impl Membership for RaftKv {
    async fn members(&self, cluster: &[NodeAddress]) -> Result<BTreeSet<Name>, String> {
        members::members::<RaftServer>(cluster).await
    }

    async fn add(&self, cluster: &[NodeAddress], node: &NodeAddress) -> Result<(), String> {
        members::add::<RaftServer>(cluster, node).await
    }

    async fn remove(&self, cluster: &[NodeAddress], node: &NodeAddress) -> Result<(), String> {
        members::remove::<RaftServer>(cluster, node).await
    }

    async fn joining_process(
        &self,
        node: &NodeAddress,
        _cluster: &[NodeAddress],
        data_dir: &Path,
        options: &TargetOptions,
    ) -> Result<ProcessSpec, OptionError> {
        Ok(members::joining(self.process(node, &[], data_dir, options)?))
    }
}

impl ChangesMembers for RaftServer {
    fn members() -> Request {
        Request::Members
    }

    fn add(id: NodeId, address: String) -> Request {
        Request::AddServer { id, address }
    }

    fn remove(id: NodeId) -> Request {
        Request::RemoveServer { id }
    }

    fn status() -> Request {
        Request::Status
    }

    fn said(response: Response) -> MembershipReply {
        match response {
            Response::Members(members) => MembershipReply::Members(members),
            Response::Status(status) => MembershipReply::Identity(status.id),
            Response::Failed(failure) => MembershipReply::No(failure.to_string()),
            other => MembershipReply::No(format!("answered {other:?}")),
        }
    }
}
