//! The Stormglass controller: deploys a system, breaks its world, records what its clients saw,
//! and has it judged.
//!
//! Start at [`commands::run`]: it makes a [`plan::Plan`], enters the [`sandbox`], lets
//! [`run::execute()`] go through the phases, and hands the history to [`check`].
//!
//! | module | what lives there |
//! |---|---|
//! | [`cli`] | what was typed |
//! | [`plan`] | the same, validated; `plan.json` |
//! | [`commands`] | one command per file |
//! | [`run`] | the phases of a run: load, recovery, final reads |
//! | [`recorder`] | `history.jsonl`, as it happens |
//! | [`check`] | from a history to a verdict |
//! | [`memory`] | limits of memory, and the verdict when it runs out |
//! | [`nemesis`] | faults, schedules, and what carries them out |
//! | [`world`] | where a run takes place: nodes and links of whatever kind |
//! | [`nodes`] | server processes |
//! | [`agent`] | this program on another machine, as the node there |
//! | [`net`] | namespaces, the switch, probes |
//! | [`clock`] | the wall clock of one process, set apart from the machine's |
//! | [`disk`] | the disk of one node, which forgets, tears, fails and fills |
//! | [`sandbox`] | namespaces around the controller: nothing outlives it |
//! | [`suite`] | many runs from a file, with what is expected of each |
//! | [`serve`] | a web page over a folder of runs |
//! | [`doctor`] | what this machine allows |
//! | [`host_info`] | facts of the machine for the record |
//! | [`exit`] | exit codes |
//! | [`output`] | words for people |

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
pub mod memory;
pub mod nearest;
pub mod nemesis;
pub mod nodes;
pub mod output;
pub mod plan;
pub mod recorder;
pub mod run;
pub mod sandbox;
pub mod serve;
pub mod suite;

#[doc(hidden)]
pub use crate::compat::faults::root::*;

#[doc(hidden)]
pub use crate::compat::commands::root::*;
