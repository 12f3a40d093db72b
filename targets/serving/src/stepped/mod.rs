//! A program in any language as a simulated server. `targets/helpers/simulated/README.md` specifies the protocol.
//!
//! One child process holds all nodes. Each node is a [`Core`](crate::Core) here, which sends the node's events as one
//! line and waits for the line with their effects. Timers, the disk and the status are kept on this side, so that
//! only events that the program must see cost a round trip.
//!
//! | module | contents |
//! |---|---|
//! | `node` | **start here**: events from the simulator, and effects for it |
//! | `effect` | the syntax of the program's answer |
//! | `session` | the greeting, the reuse of the process, and what to say if it misbehaves |
//! | `recording` | the events of a stored run, for a replay under a debugger |
//! | `shared_core` | keeps the simulation and the program on one core |
//! | `transcript` | finds the event at which two runs of a seed part |
//!
//! A new event or effect belongs in `node.rs` and `effect.rs`, and in each helper in `targets/helpers/simulated/`.

mod effect;
mod node;
mod recording;
mod session;
mod shared_core;
mod transcript;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::identity::{Members, NodeId};
use crate::simple::{RequestId, Status};
use crate::simulator::World;
pub use node::Node;
pub use recording::{EVENTS, take_events};
pub use session::end_idle_process;
pub use transcript::{first_difference, transcribe};

/// How to run a program.
#[derive(Clone, Debug, PartialEq)]
pub struct Program {
    /// The program and its arguments.
    pub command: Vec<String>,
    /// Its working directory.
    pub dir: PathBuf,
    /// Whether it asks for each fsync itself. Otherwise its messages and responses wait until its writes are durable.
    pub has_explicit_fsync: bool,
    /// The role of each node. The last one is also that of all later nodes.
    pub roles: Vec<String>,
    /// The real time that it may take to answer.
    pub timeout: Duration,
    /// The KiB that it may write for each answer, on average.
    pub output_kib: u64,
}

impl Program {
    /// Creates a simulated cluster, whose nodes get `options`, an object in JSON. See [`World::new`].
    pub fn world(self: &Arc<Self>, seed: u64, servers: usize, options: String) -> World {
        let session = Arc::new(session::Session::new(Arc::clone(self), seed));
        let run = Arc::new(node::Run { session, options, servers });
        World::completing::<Node>(seed, servers, move |args| args.run = Some(Arc::clone(&run)))
    }
}

/// What a connection carries to a [`Node`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Call {
    /// Asks for the node's id and status.
    Status,
    /// An operation, as a JSON object with the field `f`.
    Operation(RequestId, String),
    /// The same for a request about the members, whose result is their list.
    Membership(String),
}

/// The answer to a [`Call`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Reply {
    /// The answer to [`Call::Status`].
    Status(NodeId, Status),
    /// The members after a [`Call::Membership`].
    Members(Members),
    /// The operation took effect, with this result in JSON if it has one.
    Ok(Option<String>),
    /// It had no effect and never will, for this reason.
    Fail(String),
    /// It had no effect here, and another node may serve it.
    Redirect(String),
    /// It may have taken effect or may still do so.
    Info(String),
    /// Like `Fail`, but it has lost against another client.
    Contention(String),
}
