//! A member of a deployment, and what the backend asks of Docker and Kubernetes.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use targets::internal::attached::Invocation;
use tokio::sync::watch;

use super::AttachError;
use super::member_log::MemberLog;
use crate::agent::{AgentNode, Pipe};

/// How many lines of an earlier log a run copies from a member that was running already.
pub(super) const EARLIER_LINES: &str = "100";

/// A container or a pod, as its platform last described it.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Member {
    /// The id of the container, or the name of the pod.
    pub(super) id: String,
    /// The id that the runtime has for the container with the server.
    pub(super) container: String,
    /// Differs after each start of that container. It is empty before the first.
    pub(super) life: String,
    pub(super) is_running: bool,
    /// The exit code of its last end.
    pub(super) last_exit: Option<i32>,
    /// Why the platform does not call it ready. It completes "the server …".
    pub(super) unready: Option<String>,
    /// Whether the platform delays its restart on purpose.
    pub(super) is_backing_off: bool,
    /// How long its health check may take to notice that it is ready.
    pub(super) check_delay: Duration,
    /// How long it may take to end before its platform kills it.
    pub(super) grace: Duration,
    /// Identifies its network namespace, while it has one of its own.
    pub(super) namespace: Option<String>,
    /// Its addresses in each network.
    pub(super) addresses: BTreeMap<String, Vec<IpAddr>>,
    /// The host names and the addresses of Services by which others may call it.
    pub(super) aliases: Vec<String>,
    /// The ports that it declares.
    pub(super) ports: Vec<u16>,
    /// Maps ports of its host to its own.
    pub(super) published: BTreeMap<u16, u16>,
    /// Whether its container or pod has a seccomp or AppArmor profile that its owner has written.
    pub(super) has_custom_profile: bool,
    /// The bytes of memory at which the kernel kills its server.
    pub(super) memory_limit: Option<u64>,
    /// Whether its container was named, and may be another one than the server's.
    pub(super) is_named: bool,
}

/// What one agent does for a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Duty {
    pub(super) network: bool,
    /// Such an agent ends with the container.
    pub(super) processes: bool,
}

/// Which security settings of its container an agent takes. The kernel lets it trace only what is confined alike.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Profiles {
    All,
    /// All but the custom profiles, which were written for the server and can keep an agent from working.
    Standard,
}

/// What a platform knows about a member.
pub(super) struct Inspected {
    /// It has one container, whose command still has its secrets.
    pub(super) deployment: model::deployment::Deployment,
    /// The names and values of its variables. They must never be stored.
    pub(super) environment: Vec<(String, String)>,
}

/// Looks at the members, and changes nothing.
#[async_trait]
pub(super) trait Inventory: Send + Sync {
    async fn inspect(&self, node: &str, member: &Member) -> Option<Inspected>;

    /// Runs a program in the container with the server, and returns its output if it succeeds. Only Docker can pass
    /// a `variable`, as `NAME=VALUE`.
    async fn execute(
        &self,
        node: &str,
        member: &Member,
        words: &[String],
        variable: Option<&str>,
    ) -> Option<String>;
}

/// Acts on the members. Each method that changes one returns when the platform has accepted the request.
#[async_trait]
pub(super) trait Platform: Inventory {
    /// Returns the agents that a node gets.
    fn duties(&self, node: &str) -> Vec<Duty>;

    /// Starts an agent beside a member. Its error output goes to the file `errors`.
    async fn open_agent(
        &self,
        node: &str,
        member: &Member,
        duty: Duty,
        profiles: Profiles,
        errors: &Path,
    ) -> Result<Pipe, AttachError>;

    /// Stops a member until [`start`](Self::start). Without a grace period, it is killed.
    async fn stop(&self, member: &Member, grace: Option<Duration>) -> Result<(), AttachError>;

    /// Called before an agent kills a member's main process. Refuses if the member could not start again.
    fn prepare_crash(&self, _member: &Member) -> Result<(), AttachError> {
        Ok(())
    }

    /// Starts a member, unless the platform does that by itself.
    async fn start(&self, node: &str) -> Result<(), AttachError>;

    /// Ends a member, and provides a successor with its volumes.
    async fn replace(&self, node: &str, member: &Member) -> Result<(), AttachError>;

    /// Appends the output of a node's containers to `log`, until the future is dropped.
    async fn copy_logs(&self, node: &str, member: watch::Receiver<Member>, log: &MemberLog);

    /// Returns the variables and the command of a member, with those of its image, if the platform knows them.
    async fn invocation(&self, _member: &Member) -> Option<Invocation> {
        None
    }

    /// Returns the agent that serves the disk under a node's volumes.
    fn disk(&self, _node: &str) -> Option<&AgentNode> {
        None
    }

    /// Removes what the run has created. Returns a message if something may remain.
    async fn close(&self) -> Option<String> {
        None
    }
}

/// A platform whose members exist.
pub(super) struct Started {
    pub(super) platform: Arc<dyn Platform>,
    /// In the order of the nodes.
    pub(super) members: Vec<watch::Receiver<Member>>,
    /// For the stored run.
    pub(super) description: String,
}
