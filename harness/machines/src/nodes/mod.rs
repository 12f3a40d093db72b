//! Nodes: the machines, real or sandboxed, that servers run on.
//!
//! | module | contents |
//! |---|---|
//! | [`node`] | the tasks that a node performs on any backend |
//! | [`links`] | the interface for changing the network between nodes |
//! | [`local`] | a node on this machine |
//! | `adopted`, `volume_disk` | the processes and the volumes of a container that a platform has started |
//! | [`cluster`] | all nodes of a run, with the system that runs on them |
//! | `kept`, `keep_task` | copies of new clusters, for later runs |
//! | [`process`] | starts, signals and inspects a server process |
//! | `host_names`, `user`, `log_relay` | the host name, the user and the log lines of a process |
//! | [`shelter`] | keeps the files of nodes from other users, and those with secrets out of the results |
//! | `inbox` | where workers report their jobs |
//! | `process_tree` | finds all processes of a server |
//! | `proc_scan`, `socket_table` | read processes and sockets from `/proc` |
//! | `shared_memory` | what the processes of a run without a sandbox would leave behind |
//! | `throttle`, `limits` | restrict a server's running time, memory and open files |
//! | `clocks` | skews the wall clock of all processes of a server |
//! | `disk` | the simulated disk under a node's data |

pub(crate) mod adopted;
mod clocks;
pub mod cluster;
mod disk;
#[cfg(test)]
pub(crate) mod fake;
pub mod host_names;
#[doc(hidden)]
pub mod inbox;
pub(crate) mod keep_task;
pub mod kept;
mod limits;
pub mod links;
pub mod local;
mod log_relay;
pub mod node;
pub mod proc_scan;
pub mod process;
pub mod process_tree;
pub(crate) mod shared_memory;
pub mod shelter;
pub(crate) mod socket_table;
mod throttle;
mod user;
pub(crate) mod volume_disk;

pub use cluster::{Cluster, ClusterError};
pub use disk::DiskOptions;
pub use local::{LocalNode, LocalNodeConfig, OnCrash};
pub use node::{Answer, Incoming, Limits, Node, NodeError, NodeLoss, ServerState, Task};
pub use process::{Crashed, ProcessError};

/// The reasons with which a node declines a power failure only because its server has written no file.
#[doc(hidden)]
pub const NEVER_WRITTEN: [&str; 2] = [disk::NEVER_WRITTEN, volume_disk::NEVER_WRITTEN];
