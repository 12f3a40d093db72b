//! Systems under test: how to start their servers and how to connect to them.
//!
//! Start at [`adapter`], which has an example. [`all`] returns the built-in targets, and [`file::load`] reads one from a file.
//!
//! The crate has eight layers. Each imports only those above it in this table, and has a map of its own.
//!
//! | Layer | Contents |
//! |---|---|
//! | `types` | the plain values that adapters, clients and the harness exchange |
//! | `io` | users' files, child processes, sockets, and the proxy that injects faults into connections |
//! | [`clients`] | the built-in clients, one for each protocol |
//! | `existing_servers` | finding the servers that `--endpoint` names, and the keys that a run writes to them |
//! | [`adapter`] | what the author of a target implements: a small core, and optional capabilities |
//! | `client_program` | client programs that users supply, and the helpers for writing them |
//! | `systems` | the targets that are written in Rust |
//! | [`mod@file`] | targets defined in TOML, including those in `built-in/` |
//!
//! All other modules listed below, such as [`redis`], [`proxy`] and [`target`], are the paths that releases export.
//! `compat` provides them.

pub mod adapter;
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

use std::sync::{Arc, Mutex, PoisonError};

use serving::simple::System;
use systems::in_repo::simple::SimpleTarget;

pub use adapter::membership::{JoiningOrder, Membership};
pub use adapter::target::Target;
pub use types::{
    Bug, Failpoint, FileContent, NodeAddress, NodeFile, NodeStatus, OptionError, ProcessSpec, Program,
    RESERVED, ServerInfo, StopSignal, TargetOption, TargetOptions,
};

pub use crate::compat::paths::*;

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
        Arc::new(systems::maelstrom::Maelstrom::default()),
        Arc::new(systems::primary_backup::PrimaryBackup),
        Arc::new(systems::quorum_kv::QuorumKv),
        Arc::new(systems::raft_kv::RaftKv),
        Arc::new(systems::redis::Redis::default()),
        Arc::new(systems::redis::Redis::valkey()),
        Arc::new(systems::redis_lock::RedisLock::default()),
        Arc::new(systems::reference::Reference),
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
