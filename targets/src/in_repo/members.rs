//! Members that come and go, for servers that change them one at a time.

use std::collections::BTreeSet;
use std::time::Duration;

use checkers::Name;
use serving::{Core, Members, NodeId};
use tokio::time::{sleep, timeout};

use super::{ask, peer_address};
use crate::target::{NodeAddress, ProcessSpec};

#[doc(hidden)]
pub use crate::compat::in_repo_members::*;

/// How long a cluster may take for one change: an election or two, and the data for a newcomer.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long to wait before all are asked again.
const PAUSE: Duration = Duration::from_millis(50);

/// A server's requests about members. All of them may be repeated.
pub trait ChangesMembers: Core {
    /// "Who is it?"
    fn members() -> Self::Request;
    /// "Let this one in."
    fn add(id: NodeId, address: String) -> Self::Request;
    /// "Let this one go."
    fn remove(id: NodeId) -> Self::Request;
    /// "Who are you?"
    fn status() -> Self::Request;
    /// What an answer to one of these says.
    fn said(response: Self::Response) -> MembershipReply;
}

/// What a server answers to a request about members.
#[derive(Debug)]
pub enum MembershipReply {
    /// These are the members, and that is final.
    Members(Members),
    /// This is who it is.
    Identity(NodeId),
    /// Not by it, or not now: why.
    No(String),
}

/// The members, as the system's own committed state says.
///
/// # Errors
/// In words, when nobody can answer for that state in time.
pub async fn members<C: ChangesMembers>(cluster: &[NodeAddress]) -> Result<BTreeSet<Name>, String> {
    let members = request_until_done::<C>(cluster, C::members).await?;
    Ok(members.keys().map(|id| Name::from(id.name())).collect())
}

/// Makes a node that runs a member, in the place of any former one of its name.
///
/// # Errors
/// In words, when that did not happen in time. It may still.
pub async fn add<C: ChangesMembers>(cluster: &[NodeAddress], node: &NodeAddress) -> Result<(), String> {
    // Its name says where it is; who it is since it last lost its data, only itself knows.
    let id = match ask::<C>(node, C::status()).await.map(C::said) {
        Ok(MembershipReply::Identity(id)) => id,
        Ok(other) => return Err(format!("{} must run to be added: it answered {other:?}", node.name)),
        Err(reason) => return Err(format!("{} must run to be added: {reason}", node.name)),
    };
    remove_all::<C>(cluster, node, |member| *member != id).await?;
    request_until_done::<C>(cluster, || C::add(id, peer_address(node))).await.map(drop)
}

/// Makes a node a member no more, whoever it was.
///
/// # Errors
/// In words, when that did not happen in time. It may still.
pub async fn remove<C: ChangesMembers>(cluster: &[NodeAddress], node: &NodeAddress) -> Result<(), String> {
    remove_all::<C>(cluster, node, |_| true).await
}

/// The process of a node with an empty data directory that waits to be added. Whoever adds it will call it,
/// and tell it of the others.
pub fn joining(mut process: ProcessSpec) -> ProcessSpec {
    process.args.push("--join".to_owned());
    process
}

/// Removes those members of the node's name that `should_remove`.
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

/// Asks one node after the other until somebody has done it, and gives the members as of then.
async fn request_until_done<C: ChangesMembers>(
    cluster: &[NodeAddress],
    request: impl Fn() -> C::Request,
) -> Result<Members, String> {
    let mut last_error = "no node answers".to_owned();
    let asking = async {
        loop {
            for node in cluster {
                match ask::<C>(node, request()).await.map(C::said) {
                    Ok(MembershipReply::Members(members)) => return members,
                    Ok(MembershipReply::No(reason)) => last_error = format!("{}: {reason}", node.name),
                    Ok(MembershipReply::Identity(id)) => {
                        last_error = format!("{}: answered that it is {id}", node.name)
                    }
                    // Those that are down say nothing about the cluster.
                    Err(_) => {}
                }
            }
            sleep(PAUSE).await;
        }
    };
    let done = timeout(CHANGE_TIMEOUT, asking).await;
    done.map_err(|_| format!("not done within {} s: {last_error}", CHANGE_TIMEOUT.as_secs()))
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
    use crate::target::{Target, TargetOptions};
    use crate::{quorum_kv::QuorumKv, raft_kv::RaftKv};

    /// A server in this process, as its process specification says.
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

    /// Nodes with addresses that no other test or process of this machine uses.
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

    async fn a_node_leaves_loses_its_data_and_joins_again(target: impl Target) {
        let dir = tempfile::tempdir().expect("temp dir");
        let data = |node: &NodeAddress| -> PathBuf { dir.path().join(node.name.as_str()) };
        let options = TargetOptions { op_timeout: Duration::from_secs(10), ..TargetOptions::default() };
        let cluster = nodes(3);
        let membership = target.membership().expect("its members can change");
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
        timeout(CHANGE_TIMEOUT, answers).await.expect("it starts in time");
        for _ in 0..2 {
            assert_eq!(membership.add(&cluster, lost).await, Ok(()));
            assert_eq!(membership.members(&cluster).await, names(&["n1", "n2", "n3"]));
        }

        // It is started like any other from now on, and one of two that are needed.
        running.remove(2).stop().await;
        running.push(Running::start(&process(lost)));
        running.remove(0).stop().await;
        let reads = async {
            loop {
                let read = client.invoke(&Op::new("read", Value::Nil)).await;
                match read {
                    Outcome::Ok(value) => return value,
                    // It starts, or waits for a leader.
                    _ => sleep(PAUSE).await,
                }
            }
        };
        assert_eq!(timeout(CHANGE_TIMEOUT, reads).await, Ok(Value::list([Value::Int(1)])));
    }

    #[tokio::test]
    async fn a_node_of_raft_leaves_loses_its_data_and_joins_again() {
        a_node_leaves_loses_its_data_and_joins_again(RaftKv).await;
    }

    #[tokio::test]
    async fn a_node_of_quorums_leaves_loses_its_data_and_joins_again() {
        a_node_leaves_loses_its_data_and_joins_again(QuorumKv).await;
    }

    #[tokio::test]
    async fn who_does_not_run_cannot_be_added() {
        let cluster = nodes(2);
        let error = add::<::raft_kv::server::RaftServer>(&cluster, &cluster[1]).await.unwrap_err();
        assert!(error.contains("n2") && error.contains("must run"), "{error}");
    }
}
