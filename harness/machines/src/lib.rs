//! The machines that servers run on, and the control of their processes, clocks, disks and links.
//!
//! This is the lowest layer of `harness`. It knows nothing of faults, workloads or plans. The crate is not offered
//! to users: its paths may change in any release, and `harness` exports the items that are promised.
//!
//! | module | purpose |
//! |---|---|
//! | [`nodes`] | **start here**: the tasks that a node performs, server processes, and the cluster |
//! | [`backend`] | creates nodes and links: locally, in Docker, over SSH, or for existing servers |
//! | [`sandbox`] | namespaces that keep anything from outliving a local run |
//! | [`agent`] | manages a node in a container or on another machine |
//! | [`host_info`] | kernel and Git details for `plan.json` |
//! | [`interrupt`] | Ctrl-C handling |
//! | [`exit`] | exit codes |
//! | [`output`] | prints to the terminal |
//! | [`temporary`] | temporary files and directories |

// For `nodes::fake`.
#[cfg(test)]
extern crate self as machines;

pub mod agent;
pub mod backend;
#[doc(hidden)]
pub mod compat;
pub mod exit;
pub mod host_info;
pub mod interrupt;
pub mod nodes;
pub mod output;
pub mod sandbox;
pub mod temporary;
