//! Systems under test: how to start their servers and how to connect to them.
//!
//! Start at [`adapter`], which has an example. [`all`] returns the built-in targets, and [`file::load`] reads one from a file.
//!
//! The crate has nine layers. Each imports only those above it in this table, and has a map of its own.
//!
//! | Layer | Contents |
//! |---|---|
//! | `types` | the plain values that adapters, clients and the harness exchange |
//! | `io` | users' files, child processes, sockets, and the proxy that injects faults into connections |
//! | [`clients`] | a folder for each product, with its built-in client and its descriptor |
//! | `existing_servers` | finding the servers that `--endpoint` names, and the keys that a run writes to them |
//! | [`adapter`] | what the author of a target implements: a small core, and optional capabilities |
//! | `client_program` | client programs that users supply, and the helpers for writing them |
//! | `systems` | the targets that are written in Rust |
//! | [`mod@file`] | targets defined in TOML, including those in `built-in/` |
//! | `built_in` | the list of all targets that have a name |
//!
//! All other modules listed below, such as [`redis`], [`proxy`] and [`target`], are the paths that releases export.
//! `compat` provides them.

pub mod adapter;
mod built_in;
mod client_program;
pub mod clients;
mod compat;
mod existing_servers;
pub mod file;
#[doc(hidden)]
pub mod internal;
mod io;
mod systems;
mod types;

pub use adapter::membership::{JoiningOrder, Membership};
pub use built_in::add;
pub use types::{
    Bug, Failpoint, FileContent, NodeAddress, NodeFile, NodeStatus, OptionError, ProcessSpec, Program,
    RESERVED, ServerInfo, StopSignal, TargetOption, TargetOptions,
};

pub use crate::compat::functions::{all, by_name};
pub use crate::compat::paths::*;
pub use crate::compat::released_trait::Target;

#[doc(hidden)]
pub use crate::compat::root::*;
