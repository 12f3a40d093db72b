//! The adapter for the in-repo quorum store. Each client uses only its home node.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use async_trait::async_trait;
use checkers::{Name, Process, Value};
use quorum_kv::Node;
use quorum_kv::api::{Failure, Request, Response};
use quorum_kv::bugs::Bug as SeededBug;
use quorum_kv::server::Args;
use serving::NodeId;
use serving::failpoints::Order;
use workloads::Client;

use crate::clients::definite::{ClientError, ErrorClass};
use crate::clients::store::{self, Connection, Protocol, from_text, to_text};
use crate::clients::store_client::{Route, StoreClient};
use crate::in_repo::members::{self, ChangesMembers, MembershipReply};
use crate::in_repo::{self, CONNECT_LIMIT};
use crate::membership::Membership;
use crate::target::{
    Bug, Failpoint, NodeAddress, NodeStatus, OptionError, ProcessSpec, Target, TargetOption, TargetOptions,
};

/// The keys of the set's elements begin so.
const SET_PREFIX: &str = "set/";

/// The target `quorum-kv`.
pub struct QuorumKv;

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
impl Target for QuorumKv {
    fn name(&self) -> &'static str {
        "quorum-kv"
    }

    fn summary(&self) -> &'static str {
        "built-in leaderless quorum store; linearizable with the preset `strong`"
    }

    fn workloads(&self) -> &'static [&'static str] {
        &["register", "set", "convergence"]
    }

    fn bugs(&self) -> Vec<Bug> {
        in_repo::bugs::<SeededBug>()
    }

    fn options(&self) -> Vec<TargetOption<'_>> {
        OPTIONS.to_vec()
    }

    fn validate(&self, options: &TargetOptions) -> Result<(), OptionError> {
        in_repo::validate::<Args>(self.name(), options)
    }

    fn elects_primary(&self) -> bool {
        false
    }

    /// Each set element is a separate key, and a read does not fetch the keys atomically.
    fn settings(&self, workload: &str) -> &'static [(&'static str, &'static str)] {
        if workload == "set" { &[("promise", "per-element")] } else { &[] }
    }

    /// Quorums alone cannot implement compare-and-set, so only a seeded bug offers it.
    fn compares_and_sets(&self, options: &TargetOptions) -> bool {
        options.bugs.iter().any(|bug| bug == "quorum.cas-by-read-then-write")
    }

    fn process(
        &self,
        node: &NodeAddress,
        cluster: &[NodeAddress],
        data_dir: &Path,
        options: &TargetOptions,
    ) -> Result<ProcessSpec, OptionError> {
        Ok(in_repo::process(self.name(), node, cluster, data_dir, options))
    }

    async fn status(&self, node: &NodeAddress) -> Result<NodeStatus, String> {
        status_of(in_repo::ask_status::<Node>(node, Request::Status).await?)
    }

    async fn open(
        &self,
        cluster: &[NodeAddress],
        home: usize,
        _process: Process,
        options: &TargetOptions,
    ) -> Result<Box<dyn Client>, String> {
        let nodes = cluster.iter().map(|node| (node.name.clone(), in_repo::client_address(node)));
        Ok(Box::new(StoreClient::new(Arc::new(QuorumStore), nodes, home, Route::Home, options.op_timeout)))
    }

    fn failpoints(&self) -> Vec<Failpoint> {
        in_repo::failpoints()
    }

    async fn arm(&self, node: &NodeAddress, failpoint: &str) -> Result<(), String> {
        in_repo::send_control::<Node>(node, Request::Order(Order::Arm(failpoint.to_owned()))).await
    }

    async fn disarm(&self, node: &NodeAddress) -> Result<(), String> {
        in_repo::send_control::<Node>(node, Request::Order(Order::Disarm)).await
    }

    fn membership(&self) -> Option<&dyn Membership> {
        Some(self)
    }
}

#[async_trait]
impl Membership for QuorumKv {
    async fn members(&self, cluster: &[NodeAddress]) -> Result<BTreeSet<Name>, String> {
        members::members::<Node>(cluster).await
    }

    async fn add(&self, cluster: &[NodeAddress], node: &NodeAddress) -> Result<(), String> {
        members::add::<Node>(cluster, node).await
    }

    async fn remove(&self, cluster: &[NodeAddress], node: &NodeAddress) -> Result<(), String> {
        members::remove::<Node>(cluster, node).await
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
            other => MembershipReply::No(format!("answered {other:?}")),
        }
    }
}

/// How to speak to a node: registers are keys, and so is each element of the set.
struct QuorumStore;

struct QuorumConnection(serving::Connection<Node>);

#[async_trait]
impl Protocol for QuorumStore {
    async fn connect(&self, address: &str) -> Result<Box<dyn Connection>, ClientError> {
        let connected = serving::Connection::connect(address, CONNECT_LIMIT).await;
        Ok(Box::new(QuorumConnection(connected.map_err(ClientError::unsent)?)))
    }

    async fn status(&self, address: &str) -> Result<NodeStatus, ClientError> {
        let connected = serving::Connection::<Node>::connect(address, CONNECT_LIMIT).await;
        let answer = connected.map_err(ClientError::unsent)?.request(Request::Status).await;
        status_of(answer.map_err(ClientError::unanswered)?).map_err(ClientError::unanswered)
    }
}

#[async_trait]
impl Connection for QuorumConnection {
    async fn perform(&mut self, request: store::Request<'_>) -> Result<Value, ClientError> {
        let write = |key: String, value: &Value| Request::Write {
            key,
            value: Some(to_text(value)),
            seen: None,
            quorum: None,
        };
        let request = match request {
            store::Request::Read { key } => Request::Read { key: key.to_owned(), quorum: None },
            store::Request::Write { key, value } => write(key.to_owned(), value),
            store::Request::CompareAndSet { key, from, to } => {
                Request::CompareAndSet { key: key.to_owned(), from: to_text(from), to: to_text(to) }
            }
            store::Request::Add { element } => write(format!("{SET_PREFIX}{}", to_text(element)), element),
            store::Request::Elements => Request::Scan { prefix: SET_PREFIX.to_owned() },
            other => return Err(other.unsupported()),
        };
        match self.0.request(request).await {
            Ok(Response::Written) => Ok(Value::Nil),
            // A register can return only one of several concurrent values.
            Ok(Response::Found { values, .. }) => {
                Ok(values.last().map(|text| from_text(text)).unwrap_or_default())
            }
            Ok(Response::Scanned(found)) => {
                Ok(Value::list(found.iter().filter_map(|(_, values)| Some(from_text(values.last()?)))))
            }
            Ok(Response::Failed(failure)) => Err(client_error(&failure)),
            Ok(other) => Err(ClientError::unanswered(format!("answered {other:?}"))),
            Err(error) if error.is_definite() => Err(ClientError::unsent(error)),
            Err(error) => Err(ClientError::unanswered(error)),
        }
    }

    fn is_open(&self) -> bool {
        self.0.is_open()
    }
}

fn status_of(response: Response) -> Result<NodeStatus, String> {
    match response {
        Response::Status(status) => {
            Ok(NodeStatus { primary: false, term: Some(status.epoch), leader: None, applied: None })
        }
        other => Err(format!("answered {other:?}")),
    }
}

fn client_error(failure: &Failure) -> ClientError {
    let meaning = match failure {
        Failure::Unavailable(_) => ErrorClass::NotHere,
        _ if failure.is_definite() => ErrorClass::Refused,
        _ => ErrorClass::Doubtful,
    };
    ClientError { meaning, reason: failure.to_string() }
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
