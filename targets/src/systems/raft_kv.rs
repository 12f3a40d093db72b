//! The adapter for the in-repo Raft key-value store. Its clients follow leader hints.

mod client;
mod resize;

use std::path::Path;
use std::sync::LazyLock;

use async_trait::async_trait;
use checkers::Process;
use raft_kv::api::{Request, Response, RoleName};
use raft_kv::bugs::MembershipBug;
use raft_kv::failpoints;
use raft_kv::server::{Options, RaftServer, ServerError};
use serving::NodeId;
use serving::bugs::Bug as _;
use serving::failpoints::FailpointCommand;
use serving::simulator::World;
use workloads::{Capability, Client};

use crate::adapter::{About, Adapter, Capabilities, Drills, Embedded, HuntSettings, Hunting};
use crate::clients::locks::register::RegisterLock;
use crate::clients::locks::{LockClient, StoreAndLock};
use crate::systems::in_repo::members::{ChangesMembers, MembershipReply, Reconfigurable};
use crate::systems::in_repo::servers::{ControlApi, Servers};
use crate::systems::in_repo::{self, unexpected};
use crate::types::drill::{Drill, DrillOutcome, DrillRequest};
use crate::types::{
    Bug, Failpoint, NodeAddress, NodeStatus, OptionError, ProcessSpec, TargetOption, TargetOptions,
};

use client::RaftClient;

/// The target `raft-kv`.
pub struct RaftKv;

static WORKLOADS: LazyLock<Vec<&str>> = LazyLock::new(|| {
    workloads::supported_by(&[
        Capability::Registers,
        Capability::Set,
        Capability::Lock,
        Capability::NamedLocks,
        Capability::Election,
    ])
});

const OPTIONS: &[TargetOption] = &[
    TargetOption::new(
        "read-mode",
        "how reads are served: read-index (linearizable; default), leader-local or any-node (may be stale)",
    ),
    TargetOption::new("election-timeout", "election timeout (default: 300ms)"),
    TargetOption::new("snapshot-threshold", "number of log entries between snapshots (default: 10000)"),
    TargetOption::new("snapshot-chunk", "most bytes of a snapshot in one message (default: 262144)"),
];

/// The server has a flag of its own for the bugs in membership changes.
fn as_flags(options: &TargetOptions) -> TargetOptions {
    let mut options = options.clone();
    let bugs = options.bugs.extract_if(.., |bug| MembershipBug::named(bug).is_ok());
    options.options.extend(bugs.map(|bug| ("membership-bug".to_owned(), bug)));
    options
}

#[async_trait]
impl Adapter for RaftKv {
    fn about(&self) -> About<'_> {
        About::new("raft-kv", "built-in Raft key-value store; linearizable by default", &WORKLOADS)
    }

    fn process(
        &self,
        node: &NodeAddress,
        cluster: &[NodeAddress],
        data_dir: &Path,
        options: &TargetOptions,
    ) -> Result<ProcessSpec, OptionError> {
        Ok(in_repo::process(self.about().name, node, cluster, data_dir, &as_flags(options)))
    }

    async fn status(&self, node: &NodeAddress) -> Result<NodeStatus, String> {
        Servers::<RaftServer>::status(node).await
    }

    async fn open(
        &self,
        cluster: &[NodeAddress],
        home: usize,
        process: Process,
        options: &TargetOptions,
    ) -> Result<Box<dyn Client>, String> {
        if cluster.is_empty() {
            return Err("the cluster has no nodes".to_owned());
        }
        let any_node = options.options.iter().any(|(name, value)| name == "read-mode" && value == "any-node");
        // Give up before the runner does, so that a definite failure is recorded as `fail` rather than
        // `info`.
        let time_limit = options.op_timeout.mul_f64(0.75);
        let store = Box::new(RaftClient::new(cluster, home, any_node, time_limit));
        let (cluster, op_timeout) = (cluster.to_vec(), options.op_timeout);
        let make = move |name: &str| {
            // A lock operation takes up to two requests.
            let store = Box::new(RaftClient::new(&cluster, home, any_node, time_limit / 2));
            let lock = RegisterLock::new(store, name, process.to_string());
            Some(LockClient::with_service(Box::new(lock), op_timeout))
        };
        Ok(Box::new(StoreAndLock::new(store, Box::new(make))))
    }

    fn options(&self) -> Vec<TargetOption<'_>> {
        OPTIONS.to_vec()
    }

    fn bugs(&self) -> Vec<Bug> {
        [in_repo::bugs::<raft_kv::bugs::Bug>(), in_repo::bugs::<MembershipBug>()].concat()
    }

    fn validate(&self, options: &TargetOptions) -> Result<(), OptionError> {
        in_repo::validate::<Options>(self.about().name, &as_flags(options))
    }

    fn capabilities(&self) -> Capabilities<'_> {
        Capabilities {
            embedded: Some(self),
            drills: Some(self),
            hunting: Some(self),
            membership: Some(self),
            ..Servers::<RaftServer>::capabilities()
        }
    }
}

impl Hunting for RaftKv {
    fn hunt_settings(&self) -> HuntSettings {
        let vary: &[(&str, &[&str])] = &[
            ("election-timeout", &["150ms"]),
            ("snapshot-threshold", &["20", "200"]),
            ("snapshot-chunk", &["1024"]),
        ];
        HuntSettings::new(&["all", "drill:resize"], vary)
    }
}

impl Embedded for RaftKv {
    fn world(&self, options: &TargetOptions) -> World {
        Servers::<RaftServer>::ALL.world(options)
    }

    fn serve(&self, words: &[String]) -> Option<Result<(), ServerError>> {
        Some(in_repo::parse(words).map_err(ServerError::Setup).and_then(Options::run))
    }
}

#[async_trait]
impl Drills for RaftKv {
    fn drills(&self, _options: &TargetOptions) -> Vec<Drill> {
        vec![resize::DRILL]
    }

    async fn drill(
        &self,
        request: &DrillRequest,
        cluster: &[NodeAddress],
        _: &TargetOptions,
    ) -> DrillOutcome {
        if request.name != resize::DRILL.name {
            return request.unsupported();
        }
        resize::perform(cluster, request.choice).await
    }
}

impl ControlApi for RaftServer {
    const STATUS: Request = Request::Status;

    fn parse_status(response: Response) -> Result<NodeStatus, String> {
        let Response::Status(status) = response else { return Err(unexpected(&response)) };
        Ok(NodeStatus {
            primary: status.role == RoleName::Leader,
            term: Some(status.term),
            leader: status.leader.map(|leader| leader.name().to_owned()),
            applied: Some(status.applied),
        })
    }

    fn failpoint_request(command: FailpointCommand) -> Request {
        match command {
            FailpointCommand::Arm(failpoint) => Request::Arm { failpoint },
            FailpointCommand::Disarm => Request::Disarm,
        }
    }

    fn parse_failpoint_response(response: Response) -> Result<(), String> {
        match response {
            Response::Value(_) => Ok(()),
            Response::Failed(failure) => Err(failure.to_string()),
            other => Err(unexpected(&other)),
        }
    }

    fn failpoints() -> Vec<Failpoint> {
        let catalogue = failpoints::CATALOGUE.iter();
        catalogue.map(|info| Failpoint { name: info.name, summary: info.summary }).collect()
    }
}

impl Reconfigurable for RaftKv {
    type Server = RaftServer;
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
            other => MembershipReply::No(unexpected(&other)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(options: &[(&str, &str)]) -> TargetOptions {
        let pairs = options.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        TargetOptions { options: pairs.collect(), ..TargetOptions::default() }
    }

    #[test]
    fn validates_option_values() {
        assert_eq!(
            RaftKv.validate(&options(&[("read-mode", "any-node"), ("election-timeout", "150ms")])),
            Ok(())
        );
        let error = RaftKv.validate(&options(&[("read-mode", "psychic")])).unwrap_err().reason;
        assert!(error.contains("psychic") && error.contains("leader-local"), "{error}");
        // A value must not be parsed as a server flag.
        assert!(RaftKv.validate(&options(&[("snapshot-threshold", "--bug")])).is_err());
    }
}
