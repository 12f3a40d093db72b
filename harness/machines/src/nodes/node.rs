//! The [`Node`] trait and the tasks that a node performs.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::time::Instant;

use async_trait::async_trait;
use clock::ClockFault;
use disk::internal::{Fate, FilePoint};
use disk::{Damage, DiskConditions, PowerFailure};
use model::crash_cause::CrashCause;
use network::Conditions;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;
use targets::ProcessSpec;
use targets::target::Launch;
use thiserror::Error;

use super::keep_task::KeepTask;

/// The name of the data directory within a node's directory.
pub const DATA: &str = "data";
/// The name of the server's log file within a node's directory.
pub const LOG: &str = "server.log";

/// A machine that runs one server and injects faults into it.
///
/// A node is a sandboxed process, a container or an SSH host. The last two run an agent, which forwards
/// tasks to a local node there.
#[async_trait]
pub trait Node: Send + Sync {
    /// Performs a task and verifies its effect.
    ///
    /// # Errors
    /// Fails if the task failed or its outcome is unknown. An unsupported task is not an error.
    async fn perform(&self, task: Task) -> Result<Answer, NodeError>;

    /// Completes when the node's host or container is permanently lost. A local node is never lost.
    async fn lost(&self) -> NodeLoss {
        std::future::pending().await
    }

    /// Ends the server after the run.
    ///
    /// # Errors
    /// Fails like [`perform`](Self::perform).
    #[doc(hidden)]
    async fn tear_down(&self) -> Result<(), NodeError> {
        self.perform(Task::Kill).await.map(drop)
    }
}

/// Describes the loss of a node's host or container.
#[derive(Clone, Debug)]
pub struct NodeLoss {
    /// How the loss was detected.
    pub reason: String,
    /// The time of the last message from the node.
    pub last_seen: Instant,
}

/// An action for a node. It is serializable so that it can be sent to an agent.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Task {
    /// Starts the server, with the active clock fault if there is one.
    Start(ProcessSpec),
    /// Starts one of several processes. The tasks below that mention the server apply to all of them.
    Launch(Box<LaunchTask>),
    /// Injects or heals a fault on one process.
    Process {
        /// The name of the process.
        name: String,
        /// The id of the fault's step.
        step: u64,
        /// What to do.
        action: ProcessAction,
    },
    /// Returns the state of each process.
    Survey,
    /// Sends SIGKILL to the server and its children.
    Kill,
    /// Sends the server's stop signal, usually SIGTERM, and SIGKILL after a grace period.
    Terminate {
        /// The time that the server has to exit.
        grace_ms: u64,
    },
    /// Sends SIGSTOP to the server and its children.
    Pause,
    /// Sends SIGCONT to the server and its children.
    Resume,
    /// Returns the [`ServerState`].
    Look,
    /// Returns the last lines of the server's log as text.
    LogTail,
    /// Reads part of the server's log and returns it with the next offset.
    ReadLog {
        /// The byte offset to read from. `None` reads nothing and returns the offset of the end.
        from: Option<u64>,
    },
    /// Lets the server run for only a fraction of the time.
    Throttle {
        /// The fraction, above 0 and at most 1. A value of 1 ends the throttling.
        share: f64,
    },
    /// Sets resource limits on the running server. The default value restores the original limits.
    Limit(Limits),
    /// Injects a clock fault, which persists across restarts. `None` heals it.
    Clock(Option<ClockFault>),
    /// Returns the current offset of the server's clock without disturbing the server.
    ClockOffset,
    /// Applies conditions to the disk under the data directory.
    Disk(DiskConditions),
    /// Kills the server if it is running, and discards the data that a power failure would lose.
    PowerFailure(PowerFailure),
    /// Kills the server if it is running, and damages its files.
    Damage(Damage),
    /// Watches the file operations of the server.
    #[doc(hidden)]
    Files(FileTask),
    /// Empties the data directory. The server must be down.
    Wipe,
    /// Answers [`Answer::Nothing`] if a wipe would delete none of the server's data.
    #[doc(hidden)]
    FindData,
    /// Stores or restores the data of a kept cluster.
    Keep(KeepTask),
    /// Replaces the rules for incoming packets, by source address. Other sources are unaffected. Only
    /// agents support this.
    Incoming(BTreeMap<IpAddr, Incoming>),
    /// Sends probes to these addresses and returns the round-trip times of the answered ones. Only
    /// agents support this.
    Probe(Vec<IpAddr>),
    /// Opens and closes a TCP connection to each address, and returns how each attempt has ended. Only agents
    /// support this.
    #[doc(hidden)]
    Connect { addresses: Vec<SocketAddr>, within_ms: u64 },
    /// Replaces the addresses whose calls to this node are watched. Only agents support this.
    #[doc(hidden)]
    WatchCalls(BTreeMap<IpAddr, calls::Ends>),
    /// Gives an order to that watch, and returns its report.
    #[doc(hidden)]
    Calls(Box<calls::Order>),
    /// Acts on a container or a pod that a platform has started.
    #[doc(hidden)]
    Member(MemberTask),
    /// Returns a small text file of a container. Only an agent beside one supports this.
    #[doc(hidden)]
    ReadFile(String),
}

/// What only a container or a pod of a platform can do.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MemberTask {
    /// Returns its ports and programs, or [`Answer::Nothing`] if its work is done.
    Activity,
    /// Returns the variables and the commands with which it runs.
    Invocation,
    /// Returns a `Deployment` with its container alone. The command in it can have secrets.
    Describe,
    /// Returns the bytes of memory that its container may use, or null.
    MemoryLimit,
    /// Waits until the platform calls it ready, and otherwise answers [`Answer::Nothing`] with the problem. The
    /// platform's own delays extend a limit above zero.
    AwaitReady { within_ms: u64 },
    /// Waits while the platform delays its restart. Answers [`Answer::Done`] if it has done so within this time.
    AwaitDelayedStart { since_ms: u64 },
    /// Notes that its start is over, so that an exit is an event of the run.
    BeginTest,
    /// Answers [`Answer::Done`] if it was a step that runs once, and has finished since its test began.
    FinishedLate,
    /// Tells its agent that it is about to end, so that its callers see their connections close.
    PrepareEnd { is_kill: bool },
    /// Ends it for good. A successor with its volumes comes by itself, or at the next start.
    Replace,
}

/// Why other nodes refuse a [`MemberTask`].
#[doc(hidden)]
pub const NO_PLATFORM: &str = "it needs --compose or --pods";

impl Task {
    /// Returns whether the task kills a running server.
    pub(crate) fn kills(&self) -> bool {
        matches!(self, Task::Kill | Task::PowerFailure(_) | Task::Damage(_))
    }
}

/// The work that a node's disk does for faults at file operations. A number is the id of a step.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FileTask {
    /// Sets a trap unless the step has one, and returns the call that it has caught.
    Arm(u64, FilePoint),
    /// Decides on the caught call. `None` stands for any step.
    Resolve(Option<u64>, Fate),
    /// Notes that a restarted server is ready.
    Ready,
    /// Returns the counts of calls since the last such task.
    TakeCounts,
}

/// The parameters of [`Task::Launch`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct LaunchTask {
    pub(crate) launch: Launch,
    /// The process does not start if the node has been stopped since a survey returned this count.
    pub(crate) stops: u64,
    pub(crate) in_container: bool,
}

/// What [`Task::Process`] does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum ProcessAction {
    /// Kills the process and keeps it from starting.
    Kill,
    /// Shuts the process down and keeps it from starting.
    Terminate {
        /// The time that the process has to exit.
        grace_ms: u64,
    },
    /// Stops the process.
    Pause,
    /// Resumes the process or allows it to start, unless another fault prevents that.
    Release,
}

/// The answer to [`Task::Survey`].
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Survey {
    /// How often the whole node was stopped.
    pub(crate) stops: u64,
    /// The processes of the node.
    pub processes: Vec<ProcessState>,
}

impl Survey {
    pub(super) fn running(&self, name: &str) -> Option<&ProcessState> {
        self.processes.iter().find(|it| it.name == name && it.seen.running)
    }
}

/// One process in a [`Survey`].
#[derive(Debug, Serialize, Deserialize)]
pub struct ProcessState {
    /// The name of the process.
    pub name: String,
    /// Whether it runs, and how it ended.
    pub seen: ServerState,
    /// Whether a fault has paused the process.
    pub paused: bool,
    /// Whether a fault on this process keeps it from starting.
    pub held: bool,
    /// The size of the log when the process started.
    pub(crate) log_from: u64,
}

impl ProcessState {
    /// Returns whether this is an `init` command that has succeeded. One that is shut down may also exit
    /// with 0.
    pub(super) fn has_initialized(&self) -> bool {
        self.name == Launch::INIT && self.has_succeeded()
    }

    /// Returns whether the process has exited by itself with code 0.
    #[doc(hidden)]
    pub fn has_succeeded(&self) -> bool {
        let success = CrashCause::Exit { code: 0 };
        !self.seen.ended_by_us && self.seen.end == Some(success.to_string())
    }
}

/// Adds the name of a process to its exit status, unless it is the server.
pub(super) fn exit_of(name: &str, status: &str) -> String {
    if name == Launch::SERVER { status.to_owned() } else { format!("process `{name}`: {status}") }
}

/// The rule for packets from one address.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Incoming {
    /// Whether to drop all packets from the address.
    pub cut: bool,
    /// The conditions for packets that are not dropped.
    pub conditions: Conditions,
    /// Whether to drop packets to the address. This is for clients, which have no agent to drop them on
    /// arrival.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unanswered: bool,
}

/// Resource limits for a server, relative to its current usage. `None` leaves a limit unchanged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub struct Limits {
    /// The additional address space that the server may use, in megabytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub more_memory_mb: Option<u64>,
    /// The number of additional files that the server may open.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub more_files: Option<u64>,
}

/// The state of a node's server process.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerState {
    /// The pid of the current or last server, or `None` if none was ever started.
    pub pid: Option<i32>,
    /// Whether the process is alive, even if paused.
    pub running: bool,
    /// Whether all of its threads are stopped.
    pub stopped: bool,
    /// A description of the exit status, if the process has exited.
    pub end: Option<String>,
    /// Whether the harness requested the exit.
    pub ended_by_us: bool,
}

/// The outcome of a task.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Answer {
    /// The task was performed, with this evidence.
    Done(Json),
    /// There was nothing to do, because no server is running or it is already in the requested state.
    Nothing(String),
    /// The node does not support the task, or cannot run the program. The message gives the cause and a remedy.
    Cannot(String),
}

/// An error from a task that failed or whose outcome is unknown.
#[derive(Clone, Debug, PartialEq, Eq, Error, Serialize, Deserialize)]
#[error("node {node}: {reason}")]
pub struct NodeError {
    /// The name of the node.
    pub node: String,
    /// A description of the failure.
    pub reason: String,
}
