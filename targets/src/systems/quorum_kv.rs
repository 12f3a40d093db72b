//! The adapter for the in-repo quorum store. Each client uses only its home node.

use std::path::Path;
use std::sync::LazyLock;

use async_trait::async_trait;
use checkers::{Process, Value};
use quorum_kv::Node;
use quorum_kv::api::{Failure, Request, Response};
use quorum_kv::bugs::Bug as SeededBug;
use quorum_kv::server::Args;
use serving::NodeId;
use serving::failpoints::FailpointCommand;
use workloads::{Capability, Client};

use crate::adapter::{
    About, Adapter, Basis, Capabilities, Guarantees, HuntSettings, Hunting, WorkloadDefault,
};
use crate::clients::error::ClientError;
use crate::clients::store::from_text;
use crate::clients::store_client::Route;
use crate::systems::in_repo::kv::{self, KvApi};
use crate::systems::in_repo::members::{ChangesMembers, MembershipReply, Reconfigurable};
use crate::systems::in_repo::servers::{ControlApi, Servers};
use crate::systems::in_repo::{self, unexpected};
use crate::types::{Bug, NodeAddress, NodeStatus, OptionError, ProcessSpec, TargetOption, TargetOptions};

/// The target `quorum-kv`.
pub struct QuorumKv;

static WORKLOADS: LazyLock<Vec<&str>> = LazyLock::new(|| {
    workloads::supported_by(&[Capability::Registers, Capability::Set, Capability::ReplicaReads])
});

const OPTIONS: &[TargetOption] = &[
    TargetOption::new(
        "preset",
        "defaults for all other options: strong (linearizable; default), quorum (correct while clocks \
         agree), eventual, write-optimised, read-optimised or sloppy",
    ),
    TargetOption::new("copies", "number of replicas per key (N), such as 3"),
    TargetOption::new("reads", "number of replicas that must answer a read (R)"),
    TargetOption::new("writes", "number of replicas that must acknowledge a write (W)"),
    TargetOption::new("stamps", "how conflicting writes are ordered: logical, wall-clock or causal"),
    TargetOption::new("read-repair", "how reads repair stale replicas: blocking, background or off"),
    TargetOption::new("sloppy", "whether fallback nodes count towards a quorum: true or false"),
    TargetOption::new("request-timeout", "how long a node waits for its replicas, such as 1s"),
    TargetOption::new("tombstone-grace", "how long tombstones of deleted keys are kept, such as 3600s"),
];

#[async_trait]
impl Adapter for QuorumKv {
    fn about(&self) -> About<'_> {
        let summary = "built-in leaderless quorum store; linearizable by default";
        About { elects_primary: false, ..About::new("quorum-kv", summary, &WORKLOADS) }
    }

    fn process(
        &self,
        node: &NodeAddress,
        cluster: &[NodeAddress],
        data_dir: &Path,
        options: &TargetOptions,
    ) -> Result<ProcessSpec, OptionError> {
        Ok(in_repo::process(self.about().name, node, cluster, data_dir, options))
    }

    async fn status(&self, node: &NodeAddress) -> Result<NodeStatus, String> {
        Servers::<Node>::status(node).await
    }

    async fn open(
        &self,
        cluster: &[NodeAddress],
        home: usize,
        _process: Process,
        options: &TargetOptions,
    ) -> Result<Box<dyn Client>, String> {
        Ok(kv::client::<Node>(cluster, home, Route::Home, options))
    }

    fn options(&self) -> Vec<TargetOption<'_>> {
        OPTIONS.to_vec()
    }

    fn bugs(&self) -> Vec<Bug> {
        in_repo::bugs::<SeededBug>()
    }

    fn validate(&self, options: &TargetOptions) -> Result<(), OptionError> {
        in_repo::validate::<Args>(self.about().name, options)
    }

    fn capabilities(&self) -> Capabilities<'_> {
        Capabilities {
            guarantees: Some(self),
            hunting: Some(self),
            membership: Some(self),
            ..Servers::<Node>::capabilities()
        }
    }
}

impl Hunting for QuorumKv {
    fn hunt_settings(&self) -> HuntSettings {
        HuntSettings::new(&["all"], &[("request-timeout", &["200ms"])])
    }
}

impl Guarantees for QuorumKv {
    /// Each set element is a separate key, and a read does not fetch the keys atomically.
    fn workload_defaults(&self, workload: &str, _options: &TargetOptions) -> Vec<WorkloadDefault> {
        match workload {
            "set" => vec![WorkloadDefault::new("promise", "per-element", Basis::Design)],
            _ => Vec::new(),
        }
    }

    /// Quorums alone cannot implement compare-and-set, so only a seeded bug offers it.
    fn compares_and_sets(&self, options: &TargetOptions) -> bool {
        options.bugs.iter().any(|bug| bug == "quorum.cas-by-read-then-write")
    }
}

impl Reconfigurable for QuorumKv {
    type Server = Node;
}

impl ChangesMembers for Node {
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

impl ControlApi for Node {
    const STATUS: Request = Request::Status;

    fn parse_status(response: Response) -> Result<NodeStatus, String> {
        let Response::Status(status) = response else { return Err(unexpected(&response)) };
        Ok(NodeStatus { primary: false, term: Some(status.epoch), leader: None, applied: None })
    }

    fn failpoint_request(command: FailpointCommand) -> Request {
        Request::Order(command)
    }
}

impl KvApi for Node {
    fn read_request(key: String) -> Request {
        Request::Read { key, quorum: None }
    }

    fn write_request(key: String, value: String) -> Request {
        Request::Write { key, value: Some(value), seen: None, quorum: None }
    }

    fn cas_request(key: String, from: String, to: String) -> Request {
        Request::CompareAndSet { key, from, to }
    }

    fn scan_request(prefix: String) -> Request {
        Request::Scan { prefix }
    }

    fn parse_result(response: Response) -> Result<Value, ClientError> {
        match response {
            Response::Written => Ok(Value::Nil),
            // A register can return only one of several concurrent values.
            Response::Found { values, .. } => {
                Ok(values.last().map(|text| from_text(text)).unwrap_or_default())
            }
            Response::Scanned(found) => {
                Ok(Value::list(found.iter().filter_map(|(_, values)| Some(from_text(values.last()?)))))
            }
            Response::Failed(failure @ Failure::Unavailable(_)) => Err(kv::unavailable(&failure)),
            Response::Failed(failure) if failure == Failure::mismatch() => Err(kv::mismatch(&failure)),
            Response::Failed(failure) => Err(kv::failed(&failure, failure.is_definite())),
            other => Err(ClientError::unanswered(unexpected(&other))),
        }
    }
}

#[cfg(test)]
mod tests {
    use quorum_kv::config::Preset;

    use super::*;

    #[test]
    fn accepts_only_known_presets() {
        let options = |value: &str| TargetOptions {
            options: vec![("preset".to_owned(), value.to_owned())],
            ..TargetOptions::default()
        };
        for (name, _) in Preset::ALL {
            assert_eq!(QuorumKv.validate(&options(name)), Ok(()));
            assert!(OPTIONS[0].summary.contains(name), "{name}");
        }
        let error = QuorumKv.validate(&options("perfect")).unwrap_err().reason;
        assert!(error.contains("perfect") && error.contains("write-optimised"), "{error}");
    }
}
