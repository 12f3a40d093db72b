//! What a node can be asked to do, wherever it is.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Instant;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;
use targets::ProcessSpec;
use thiserror::Error;

use crate::clock::ClockFault;
use crate::disk::{Damage, DiskConditions, PowerFailure};
use crate::net::Conditions;

#[doc(hidden)]
pub use crate::compat::faults::node::*;

/// One node: a place where one server runs, and where things go wrong.
///
/// A sandboxed process, a container and a host behind SSH are all nodes; the last two are an agent
/// that has a node of the first kind and does there what it is told here.
#[async_trait]
pub trait Node: Send + Sync {
    /// Does one thing, and looks whether it worked.
    ///
    /// # Errors
    /// When it should have worked and did not: our trouble, or nobody knows.
    async fn perform(&self, task: Task) -> Result<Answer, NodeError>;

    /// Completes when the node's host or container is gone for good. A local node is never lost.
    async fn lost(&self) -> NodeLoss {
        std::future::pending().await
    }
}

/// How the host or container of a node was lost.
#[derive(Clone, Debug)]
pub struct NodeLoss {
    /// What was observed.
    pub reason: String,
    /// Its last sign of life.
    pub last_seen: Instant,
}

/// What a node can be asked to do. A value, so that it can be asked of another machine.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Task {
    /// Starts the server, with the clock that is in force.
    Start(ProcessSpec),
    /// SIGKILL to the server and its children.
    Kill,
    /// SIGTERM, and SIGKILL if it has not ended by then.
    Terminate {
        /// How long it may take.
        grace_ms: u64,
    },
    /// SIGSTOP.
    Pause,
    /// SIGCONT.
    Resume,
    /// Says how the server is: a [`ServerState`].
    Look,
    /// The last lines of the server's log, as text.
    LogTail,
    /// Reads the server's log from this byte on; `None` reads nothing and tells where it ends.
    ReadLog {
        /// Where to begin.
        from: Option<u64>,
    },
    /// Lets the server run for this share of the time only; 1 ends that.
    Throttle {
        /// Above 0, at most 1.
        share: f64,
    },
    /// Sets limits of the running server; the default takes ours away.
    Limit(Limits),
    /// Makes the server's wall clock go wrong, also of one started later; none mends it.
    Clock(Option<ClockFault>),
    /// Tells by how much the server's clock is wrong now, without touching the server.
    ClockOffset,
    /// Makes the disk under the data directory behave so.
    Disk(DiskConditions),
    /// Kills the server, if it runs, and takes from its disk what a power failure would.
    PowerFailure(PowerFailure),
    /// Kills the server, if it runs, and does this to its files.
    Damage(Damage),
    /// Empties the data directory. The server must be down.
    Wipe,
    /// Makes what arrives from these addresses pass so, and from all others as if nothing were. Only
    /// for nodes that are not on a switch of ours.
    Incoming(BTreeMap<IpAddr, Incoming>),
    /// Sends datagrams to these addresses and says which of them came back, and how soon. Only for
    /// nodes that are not on a switch of ours.
    Probe(Vec<IpAddr>),
}

impl Task {
    /// Whether the server is killed for it, if it runs.
    pub(super) fn kills(&self) -> bool {
        matches!(self, Task::Kill | Task::PowerFailure(_) | Task::Damage(_))
    }
}

/// What becomes of frames from one address.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Incoming {
    /// They vanish.
    pub cut: bool,
    /// What happens to them if they do not.
    pub conditions: Conditions,
    /// Answers to them vanish as well: for clients, who have no node that would refuse to listen.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unanswered: bool,
}

/// Limits of a server; an absent one is left alone.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub struct Limits {
    /// How much more address space it may take than it has now, megabytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub more_memory_mb: Option<u64>,
    /// How many more files it may open than it has open now.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub more_files: Option<u64>,
}

/// How a node's server is found.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerState {
    /// Its pid, or that of the last one; `None` if none was ever started.
    pub pid: Option<i32>,
    /// Whether it runs.
    pub running: bool,
    /// Whether every thread of it is stopped.
    pub stopped: bool,
    /// How it ended, in words, if it did.
    pub end: Option<String>,
    /// Whether it ended because we wanted it to.
    pub ended_by_us: bool,
}

/// What came of a task.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Answer {
    /// It was done, and this was seen.
    Done(Json),
    /// There was nothing to do it to: no server runs, or it is so already.
    Nothing(String),
    /// This node cannot do it: why, and what would help.
    Cannot(String),
}

/// What kept a node from doing what was asked, or nobody knows whether it did.
#[derive(Clone, Debug, PartialEq, Eq, Error, Serialize, Deserialize)]
#[error("node {node}: {reason}")]
pub struct NodeError {
    /// Which node.
    pub node: String,
    /// What went wrong.
    pub reason: String,
}
