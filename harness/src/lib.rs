//! The Stormglass controller: deploys a system, injects faults, records the clients' operations, and
//! checks the resulting history.
//!
//! The program has five layers. Each imports only those above it in this table, and has a map of its own.
//!
//! | layer | place | purpose |
//! |---|---|---|
//! | machines | the crate `machines` | nodes, the sandbox, the agent, and the local, Docker and SSH backends |
//! | nemesis | [`recorder`], `faults` | writes `history.jsonl`; faults, schedules and the fault runner |
//! | engine | `engine` | one run: its flags, plan, backend, phases and check |
//! | drivers | `drivers` | suites, searches, `try`, Kubernetes and `serve` |
//! | commands | [`commands`] | the command line, and what each command prints |
//!
//! Start at `engine/perform`, which performs every run.
//!
//! All other modules listed below, such as [`nemesis`], [`plan`], [`backend`] and [`cli`], are the paths that releases
//! export. `compat` provides them. The layers only re-export some under their released names.

pub mod commands;
mod compat;
mod drivers;
mod engine;
mod faults;
pub mod recorder;

pub use crate::compat::paths::*;

#[doc(hidden)]
pub use crate::compat::nodes_and_backends::root::*;

#[doc(hidden)]
pub use crate::compat::commands::root::*;
