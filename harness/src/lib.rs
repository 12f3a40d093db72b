//! The Stormglass controller: deploys a system, injects faults, records the clients' operations, and
//! checks the resulting history.
//!
//! Start at [`commands::run`]. It builds a [`plan::Plan`], enters the [`sandbox`], runs the phases with
//! [`run::execute()`], and passes the history to [`check`].
//!
//! | module | purpose |
//! |---|---|
//! | [`cli`] | command-line parsing and help |
//! | [`plan`] | the validated settings of a run; `plan.json` |
//! | [`commands`] | one command per file |
//! | [`run`] | the phases of a run: load, recovery, final reads |
//! | `workload` | workloads from files, and their generator and checker programs |
//! | [`recorder`] | writes `history.jsonl` during the run |
//! | [`check`] | runs the checkers and computes the verdict |
//! | [`memory`] | memory limits, and the verdict when memory runs out |
//! | [`nemesis`] | faults, schedules and the fault runner |
//! | [`backend`] | the backends, which provide nodes and links |
//! | [`nodes`] | server processes |
//! | [`agent`] | manages a node on another machine |
//! | [`net`] | namespaces, the switch, probes |
//! | [`clock`] | clock faults for a single process |
//! | [`disk`] | disk faults for a single node |
//! | [`sandbox`] | namespaces that keep anything from outliving the run |
//! | `search` | explores seeds, and shrinks and confirms failures |
//! | `reference_table` | tests every workload against broken and awkward stores |
//! | [`suite`] | executes suite files |
//! | `kubernetes` | runs a suite as a Kubernetes Job |
//! | [`serve`] | the web interface for stored runs |
//! | `metrics` | metrics for Prometheus |
//! | [`doctor`] | probes the machine's capabilities |
//! | [`host_info`] | kernel and Git details for `plan.json` |
//! | [`interrupt`] | Ctrl-C handling |
//! | [`nearest`] | "did you mean" suggestions |
//! | [`exit`] | exit codes |
//! | [`output`] | prints to the terminal |

pub use {clock, disk, network as net};

pub mod agent;
pub mod backend;
pub mod check;
pub mod cli;
pub mod commands;
mod compat;
pub mod doctor;
pub mod exit;
pub mod host_info;
pub mod interrupt;
mod kubernetes;
pub mod memory;
mod metrics;
pub mod nearest;
pub mod nemesis;
pub mod nodes;
pub mod output;
pub mod plan;
pub mod recorder;
#[cfg(test)]
mod reference_table;
pub mod run;
pub mod sandbox;
mod search;
pub mod serve;
pub mod suite;
mod trial;
mod workload;

#[doc(hidden)]
pub use crate::compat::faults::root::*;

#[doc(hidden)]
pub use crate::compat::commands::root::*;
