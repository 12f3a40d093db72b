//! Systems under test: how to start their servers and how to connect to them.
//!
//! Start at [`adapter`], which has an example. [`all`] returns the built-in targets, and [`file::load`] reads one from a file.
//!
//! | Module | Contents |
//! |---|---|
//! | [`adapter`] | what the author of a target implements: a small core, and optional capabilities |
//! | [`target`], `types` | how the harness calls any adapter, and the values that they exchange |
//! | [`formation`], [`membership`] | how started servers become a cluster, and how its members change |
//! | [`drill`], [`fault_command`] | what a system offers for drills and command faults |
//! | [`raft_kv`], [`quorum_kv`], [`primary_backup`] | the stores of this repository |
//! | [`in_repo`] | what the adapters of all servers in this binary share, and the adapter of the textbook systems |
//! | [`redis`] | Redis and Valkey: standalone, with replicas, with Sentinel, or as a cluster |
//! | [`redis_lock`], [`locks`] | locks on independent Redis servers, and the client for all locks |
//! | `maelstrom` | programs for Maelstrom's protocol, and the router between them |
//! | `reference` | the store that is broken or awkward on request, to test workloads |
//! | [`mod@file`] | targets defined in TOML, including those in `built-in/` |
//! | [`endpoints`] | the target for existing servers |
//! | `discovery`, `footprint` | finding existing servers, and the keys that a run writes to them |
//! | [`proxy`] | faults between clients and existing servers |
//! | [`election`] | a client that polls a node for its leader |
//! | [`clients`] | client protocols |
//! | `client_program` | client programs that users supply, exported as [`clients::external`] |
//! | `transport` | the TCP and Unix streams of the clients and the proxy |
//! | [`helpers`] | the files that implement the client protocol in other languages |
//! | [`user_file`] | reading user-supplied files with size limits |

pub mod adapter;
mod client_program;
pub mod clients;
mod compat;
mod discovery;
pub mod drill;
pub mod election;
pub mod endpoints;
pub mod fault_command;
pub mod file;
mod footprint;
pub mod formation;
pub mod helpers;
pub mod in_repo;
#[doc(hidden)]
pub mod internal;
pub mod locks;
mod maelstrom;
pub mod membership;
pub mod primary_backup;
pub mod proxy;
pub mod quorum_kv;
pub mod raft_kv;
pub mod redis;
pub mod redis_lock;
mod reference;
mod subprocess;
pub mod target;
mod transport;
mod types;
pub mod user_file;

use std::sync::{Arc, Mutex, PoisonError};

use in_repo::simple::SimpleTarget;
use serving::simple::System;

pub use membership::{JoiningOrder, Membership};
pub use target::{
    Bug, Failpoint, FileContent, NodeAddress, NodeFile, NodeStatus, OptionError, ProcessSpec, Program,
    RESERVED, ServerInfo, StopSignal, Target, TargetOption, TargetOptions,
};

#[doc(hidden)]
pub use crate::compat::root::*;

/// The systems of a program that is built on the `simulation` crate.
static ADDED: Mutex<Vec<System>> = Mutex::new(Vec::new());

/// Makes a system a target of this process. It replaces any other target of its name.
pub fn add(system: System) {
    let mut added = ADDED.lock().unwrap_or_else(PoisonError::into_inner);
    added.retain(|other| other.about.name != system.about.name);
    added.push(system);
}

/// Returns the targets that no file defines.
fn compiled() -> impl Iterator<Item = Arc<dyn Target>> {
    let added = ADDED.lock().unwrap_or_else(PoisonError::into_inner).clone();
    let others: [Arc<dyn Target>; 8] = [
        Arc::new(maelstrom::Maelstrom::default()),
        Arc::new(primary_backup::PrimaryBackup),
        Arc::new(quorum_kv::QuorumKv),
        Arc::new(raft_kv::RaftKv),
        Arc::new(redis::Redis::default()),
        Arc::new(redis::Redis::valkey()),
        Arc::new(redis_lock::RedisLock::default()),
        Arc::new(reference::Reference),
    ];
    added
        .into_iter()
        .chain(textbook::SYSTEMS)
        .map(|system| Arc::new(SimpleTarget(system)) as Arc<dyn Target>)
        .chain(others)
}

/// Returns all built-in targets, sorted by name.
pub fn all() -> Vec<Arc<dyn Target>> {
    let mut all: Vec<Arc<dyn Target>> = compiled().collect();
    all.extend(file::built_in().map(|target| Arc::new(target) as Arc<dyn Target>));
    all.sort_by(|one, other| one.name().cmp(other.name()));
    all.dedup_by(|one, other| one.name() == other.name());
    all
}

/// Returns the built-in target with this name. Unlike [`all`], it parses target files only if it must.
pub fn by_name(name: &str) -> Option<Arc<dyn Target>> {
    let is_named = |target: &Arc<dyn Target>| target.name() == name;
    compiled().find(is_named).or_else(|| all().into_iter().find(is_named))
}
