//! Nodes: the machines, real or sandboxed, that servers run on.
//!
//! | module | what lives there |
//! |---|---|
//! | [`node`] | what a node can be asked to do, wherever it is |
//! | [`local`] | a node on this machine |
//! | [`cluster`] | all nodes of a run, with the system that runs on them |
//! | [`process`] | a server process: started, signalled, looked at |
//! | `family` | all processes of a server, wherever it puts them |
//! | `census` | processes as `/proc` shows them |
//! | `throttle`, `limits` | one that runs slowly, or may have little |
//! | `clocks` | the wall clock of all its processes |
//! | `disk` | the disk of ours under a node's data |

pub(crate) mod census;
mod clocks;
pub mod cluster;
mod disk;
#[cfg(test)]
pub(crate) mod fake;
mod limits;
pub mod local;
pub mod node;
pub mod process;
pub(crate) mod process_tree;
mod throttle;

pub use cluster::{Cluster, ClusterError};
pub use disk::DiskOptions;
pub use local::{LocalNode, LocalNodeConfig, OnCrash};
pub use node::{Answer, Incoming, Limits, Node, NodeError, NodeLoss, ServerState, Task};
pub use process::{ProcessError, UnexpectedExit};

#[doc(hidden)]
pub use crate::compat::faults::nodes::*;
