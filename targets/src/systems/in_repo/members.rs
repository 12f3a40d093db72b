//! Membership changes for in-repo servers, which add or remove one member at a time.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use async_trait::async_trait;
use checkers::Name;
use serving::internal::CollectTree;
use serving::{Core, Members, NodeId};
use tokio::time::{sleep, timeout};

use super::{ask, peer_address};
use crate::adapter::Adapter;
use crate::adapter::membership::Membership;
use crate::types::{NodeAddress, OptionError, ProcessSpec, TargetOptions};

#[doc(hidden)]
pub use crate::compat::in_repo_members::*;

/// The timeout for one change. It allows for two elections and a data transfer to the new member.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause after every node has been tried once.
const PAUSE: Duration = Duration::from_millis(50);

/// The membership requests of a server. All of them are idempotent.
pub trait ChangesMembers: Core {
    /// Returns the request that lists the members.
    fn members() -> Self::Request;
    /// Returns the request that adds a member.
    fn add(id: NodeId, address: String) -> Self::Request;
    /// Returns the request that removes a member.
    fn remove(id: NodeId) -> Self::Request;
    /// Returns the request for the server's identity.
    fn status() -> Self::Request;
    /// Interprets the response to any of these requests.
    fn said(response: Self::Response) -> MembershipReply;
}

/// A server's response to a membership request.
#[derive(Debug)]
pub enum MembershipReply {
    /// The committed members.
    Members(Members),
    /// The server's own identity.
    Identity(NodeId),
    /// The reason why this server cannot serve the request now.
    No(String),
}

/// An in-repo target that supports membership changes.
pub(crate) trait Reconfigurable: Adapter {
    type Server: ChangesMembers;
}

#[async_trait]
impl<T: Reconfigurable> Membership for T {
    async fn members(&self, cluster: &[NodeAddress]) -> Result<BTreeSet<Name>, String> {
        members::<T::Server>(cluster).await
    }

    async fn add(&self, cluster: &[NodeAddress], node: &NodeAddress) -> Result<(), String> {
        add::<T::Server>(cluster, node).await
    }

    async fn remove(&self, cluster: &[NodeAddress], node: &NodeAddress) -> Result<(), String> {
        remove::<T::Server>(cluster, node).await
    }

    async fn joining_process(
        &self,
        node: &NodeAddress,
        _cluster: &[NodeAddress],
        data_dir: &Path,
        options: &TargetOptions,
    ) -> Result<ProcessSpec, OptionError> {
        Ok(joining(self.process(node, &[], data_dir, options)?))
    }
}

/// Returns the members in the system's committed configuration.
///
/// # Errors
/// Fails if no node returns the configuration in time.
pub async fn members<C: ChangesMembers>(cluster: &[NodeAddress]) -> Result<BTreeSet<Name>, String> {
    let members = request_until_done::<C>(cluster, C::members).await?;
    Ok(members.keys().map(|id| Name::from(id.name())).collect_set())
}

/// Adds a running node, replacing any earlier member with the same name.
///
/// # Errors
/// Fails if the node is down, or on timeout. After a timeout the change may still take effect.
pub async fn add<C: ChangesMembers>(cluster: &[NodeAddress], node: &NodeAddress) -> Result<(), String> {
    // A node gets a new identity whenever it loses its data, so the identity must come from the node.
    let id = match ask::<C>(node, C::status()).await.map(C::said) {
        Ok(MembershipReply::Identity(id)) => id,
        Ok(other) => {
            return Err(format!("{} must be running to be added: unexpected response: {other:?}", node.name));
        }
        Err(reason) => return Err(format!("{} must be running to be added: {reason}", node.name)),
    };
    remove_all::<C>(cluster, node, |member| *member != id).await?;
    request_until_done::<C>(cluster, || C::add(id, peer_address(node))).await.map(drop)
}

/// Removes every member with the node's name.
///
/// # Errors
/// Fails on timeout. The change may still take effect later.
pub async fn remove<C: ChangesMembers>(cluster: &[NodeAddress], node: &NodeAddress) -> Result<(), String> {
    remove_all::<C>(cluster, node, |_| true).await
}

/// Makes a process with an empty data directory wait to be added. The member that adds it connects to it
/// and sends the configuration.
pub fn joining(mut process: ProcessSpec) -> ProcessSpec {
    process.args.push("--join".to_owned());
    process
}

/// Removes the members with the node's name that satisfy `should_remove`.
async fn remove_all<C: ChangesMembers>(
    cluster: &[NodeAddress],
    node: &NodeAddress,
    should_remove: impl Fn(&NodeId) -> bool,
) -> Result<(), String> {
    let members = request_until_done::<C>(cluster, C::members).await?;
    for id in members.into_keys().filter(|id| id.name() == node.name.as_str() && should_remove(id)) {
        request_until_done::<C>(cluster, || C::remove(id)).await?;
    }
    Ok(())
}

/// Tries each node in turn until one completes the request, then returns the resulting members.
async fn request_until_done<C: ChangesMembers>(
    cluster: &[NodeAddress],
    request: impl Fn() -> C::Request,
) -> Result<Members, String> {
    let mut last_error = "no node responded".to_owned();
    let asking = async {
        loop {
            for node in cluster {
                match ask::<C>(node, request()).await.map(C::said) {
                    Ok(MembershipReply::Members(members)) => return members,
                    Ok(MembershipReply::No(reason)) => last_error = format!("{}: {reason}", node.name),
                    Ok(MembershipReply::Identity(id)) => {
                        last_error = format!("{}: unexpected status response from {id}", node.name)
                    }
                    // Keep the last rejection, which is more informative than a connection error.
                    Err(_) => {}
                }
            }
            sleep(PAUSE).await;
        }
    };
    let done = timeout(CHANGE_TIMEOUT, asking).await;
    done.map_err(|_| {
        format!("the membership request timed out after {} s: {last_error}", CHANGE_TIMEOUT.as_secs())
    })
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::net::{IpAddr, Ipv4Addr};
    use std::path::PathBuf;
    use std::sync::atomic::{AtomicU8, Ordering::Relaxed};

    use checkers::{Process, Value};
    use serving::server::ServerError;
    use tokio::sync::oneshot;
    use tokio::task::JoinHandle;
    use workloads::{Op, Outcome};

    use super::super::arguments;
    use super::*;

    use crate::systems::{quorum_kv::QuorumKv, raft_kv::RaftKv};

    /// A server that runs inside the test process.
    struct Running {
        stop: oneshot::Sender<()>,
        task: JoinHandle<Result<(), ServerError>>,
    }

    impl Running {
        fn start(spec: &ProcessSpec) -> Self {
            let (stop, stopped) = oneshot::channel::<()>();
            let stopped = async { drop(stopped.await) };
            let task = match spec.args[1].as_str() {
                "raft-kv" => tokio::spawn(::raft_kv::server::serve(arguments(spec).unwrap(), stopped)),
                _ => tokio::spawn(::quorum_kv::server::serve(arguments(spec).unwrap(), stopped)),
            };
            Running { stop, task }
        }

        async fn stop(self) {
            drop(self.stop);
            self.task.await.expect("no panic").expect("no error");
        }
    }

    /// Returns nodes with loopback addresses that no other test or process uses.
    fn nodes(count: u8) -> Vec<NodeAddress> {
        static FIRST: AtomicU8 = AtomicU8::new(80);
        let [.., a, b] = std::process::id().to_be_bytes();
        let first = FIRST.fetch_add(count, Relaxed);
        let node = |n: u8| {
            let address = IpAddr::from(Ipv4Addr::new(127, first + n, a, b));
            NodeAddress {
                name: Name::from(&*format!("n{}", n + 1)),
                peer: address,
                client: address,
                log: None,
            }
        };
        (0..count).map(node).collect()
    }

    fn names(names: &[&str]) -> Result<BTreeSet<Name>, String> {
        Ok(names.iter().map(|name| Name::from(*name)).collect())
    }

    async fn assert_node_rejoins_after_data_loss(target: impl Adapter) {
        let dir = tempfile::tempdir().expect("temp dir");
        let data = |node: &NodeAddress| -> PathBuf { dir.path().join(node.name.as_str()) };
        let options = TargetOptions { op_timeout: Duration::from_secs(10), ..TargetOptions::default() };
        let cluster = nodes(3);
        let membership = target.capabilities().membership.expect("membership support");
        let process = |node| target.process(node, &cluster, &data(node), &options).unwrap();
        let mut running: Vec<Running> = cluster.iter().map(|node| Running::start(&process(node))).collect();
        assert_eq!(membership.members(&cluster).await, names(&["n1", "n2", "n3"]));
        let client = Process::client(0).expect("a process");
        let mut client = target.open(&cluster, 1, client, &options).await.expect("a client");
        let added = client.invoke(&Op::new("add", Value::Int(1))).await;
        assert!(matches!(added, Outcome::Ok(_)), "{added:?}");

        let lost = &cluster[2];
        running.remove(2).stop().await;
        for _ in 0..2 {
            assert_eq!(membership.remove(&cluster, lost).await, Ok(()));
            assert_eq!(membership.members(&cluster).await, names(&["n1", "n2"]));
        }
        fs::remove_dir_all(data(lost)).expect("wipe");
        let spec = membership.joining_process(lost, &cluster, &data(lost), &options).await.unwrap();
        running.push(Running::start(&spec));
        let answers = async { while target.status(lost).await.is_err() {} };
        timeout(CHANGE_TIMEOUT, answers).await.expect("the server starts in time");
        for _ in 0..2 {
            assert_eq!(membership.add(&cluster, lost).await, Ok(()));
            assert_eq!(membership.members(&cluster).await, names(&["n1", "n2", "n3"]));
        }

        // Restart the new member normally, then stop another node so that the quorum needs it.
        running.remove(2).stop().await;
        running.push(Running::start(&process(lost)));
        running.remove(0).stop().await;
        let reads = async {
            loop {
                let read = client.invoke(&Op::new("read", Value::Nil)).await;
                match read {
                    Outcome::Ok(value) => return value,
                    // The server is starting or waiting for a leader.
                    _ => sleep(PAUSE).await,
                }
            }
        };
        assert_eq!(timeout(CHANGE_TIMEOUT, reads).await, Ok(Value::list([Value::Int(1)])));
    }

    #[tokio::test]
    async fn raft_node_rejoins_after_data_loss() {
        assert_node_rejoins_after_data_loss(RaftKv).await;
    }

    #[tokio::test]
    async fn quorum_node_rejoins_after_data_loss() {
        assert_node_rejoins_after_data_loss(QuorumKv).await;
    }

    #[tokio::test]
    async fn stopped_node_cannot_be_added() {
        let cluster = nodes(2);
        let error = add::<::raft_kv::server::RaftServer>(&cluster, &cluster[1]).await.unwrap_err();
        assert!(error.contains("n2") && error.contains("must be running"), "{error}");
    }
}
