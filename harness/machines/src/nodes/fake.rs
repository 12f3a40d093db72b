//! A fake target that runs an arbitrary command, for testing process handling.
//!
//! The tests of the nemesis include this file too, so it names its crate.

use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use checkers::Process;
use machines::nodes::cluster::{Cluster, NodeHandle};
use machines::nodes::local::{DATA, LOG, LocalNode, LocalNodeConfig, OnCrash};
use machines::nodes::node::{Answer, Node, Task};
use serde_json::Value as Json;
use targets::adapter::{About, Adapter};
use targets::{NodeAddress, NodeStatus, OptionError, ProcessSpec, Program, TargetOptions};
use workloads::Client;

/// A server command that does nothing.
pub(crate) const IDLE: &[&str] = &["sleep", "600"];

/// A target that runs `command` and reports a fixed status.
pub(crate) struct FakeTarget {
    /// The program and its arguments.
    pub command: &'static [&'static str],
    /// Whether status requests succeed.
    pub answers: bool,
    /// The node that reports being primary.
    pub primary: Option<&'static str>,
}

impl Default for FakeTarget {
    fn default() -> Self {
        FakeTarget { command: IDLE, answers: true, primary: Some("n1") }
    }
}

#[async_trait]
impl Adapter for FakeTarget {
    fn about(&self) -> About<'_> {
        About::new("fake", "any program", &["register"])
    }

    fn process(
        &self,
        _: &NodeAddress,
        _: &[NodeAddress],
        _: &Path,
        _: &TargetOptions,
    ) -> Result<ProcessSpec, OptionError> {
        let (program, args) = self.command.split_first().expect("a program");
        let args = args.iter().map(|&arg| arg.to_owned()).collect();
        Ok(ProcessSpec::new(Program::Path(program.into()), args))
    }

    async fn status(&self, node: &NodeAddress) -> Result<NodeStatus, String> {
        if !self.answers {
            return Err("no answer".to_owned());
        }
        let primary = self.primary == Some(node.name.as_str());
        Ok(NodeStatus { primary, term: None, leader: None, applied: None })
    }

    async fn open(
        &self,
        _: &[NodeAddress],
        _: usize,
        _: Process,
        _: &TargetOptions,
    ) -> Result<Box<dyn Client>, String> {
        Err("the fake target has no client".to_owned())
    }
}

/// The recorded crashes, as `(node, exit status, log tail)`.
pub(crate) type Crashes = Arc<Mutex<Vec<(String, String, String)>>>;

/// Creates a cluster in the current network namespace, with node directories under `dir`.
pub(crate) fn cluster(target: FakeTarget, nodes: usize, dir: &Path) -> (Arc<Cluster>, Crashes) {
    cluster_of(target, nodes, dir, |node| Arc::new(node))
}

/// Like [`cluster`], but wraps each node with `make`.
pub(crate) fn cluster_of(
    target: FakeTarget,
    nodes: usize,
    dir: &Path,
    make: impl Fn(LocalNode) -> Arc<dyn Node>,
) -> (Arc<Cluster>, Crashes) {
    let crashes = Crashes::default();
    let on_crash: OnCrash = {
        let crashes = Arc::clone(&crashes);
        Arc::new(move |node, end, tail| {
            crashes.lock().unwrap().push((node.to_owned(), end.status(), tail.to_owned()));
        })
    };
    let handle = |number: usize| {
        let name = format!("n{number}");
        let (peer, client) = (Ipv4Addr::LOCALHOST.into(), Ipv4Addr::LOCALHOST.into());
        let address = NodeAddress { name: name.as_str().into(), peer, client, log: None };
        let dir = dir.join(&name);
        let (data_dir, log) = (dir.join(DATA), dir.join(LOG));
        let node = LocalNode::reporting_to(LocalNodeConfig { name, dir, netns: None }, Arc::clone(&on_crash));
        NodeHandle { bound: address.clone(), address, data_dir, log, node: make(node) }
    };
    let nodes = (1..=nodes).map(handle).collect();
    (Arc::new(Cluster::of_adapter(Arc::new(target), TargetOptions::default(), nodes)), crashes)
}

/// Performs a task and returns its evidence, or `None` if there was nothing to do.
pub(crate) async fn done(cluster: &Cluster, node: &str, task: Task) -> Option<Json> {
    match cluster.perform(node, task).await.expect("a node that answers") {
        Answer::Done(evidence) => Some(evidence),
        Answer::Nothing(_) => None,
        Answer::Cannot(reason) => panic!("unsupported on a local node: {reason}"),
    }
}
