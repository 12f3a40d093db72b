//! The targets that a name selects.

use std::sync::{Arc, Mutex, PoisonError};

use serving::simple::System;

use crate::adapter::Adapter;
use crate::systems::in_repo::simple::SimpleTarget;
use crate::{file, systems};

/// The systems of a program that is built on the `simulation` crate.
static ADDED: Mutex<Vec<System>> = Mutex::new(Vec::new());

/// Makes a system a target of this process. It replaces any other target of its name.
pub fn add(system: System) {
    let mut added = ADDED.lock().unwrap_or_else(PoisonError::into_inner);
    added.retain(|other| other.about.name != system.about.name);
    added.push(system);
}

/// Returns the targets that no file defines.
fn compiled() -> impl Iterator<Item = Arc<dyn Adapter>> {
    let added = ADDED.lock().unwrap_or_else(PoisonError::into_inner).clone();
    let others: [Arc<dyn Adapter>; 8] = [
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
        .map(|system| Arc::new(SimpleTarget(system)) as Arc<dyn Adapter>)
        .chain(others)
}

/// Returns all built-in targets, sorted by name.
pub fn built_in_targets() -> Vec<Arc<dyn Adapter>> {
    let mut all: Vec<Arc<dyn Adapter>> = compiled().collect();
    all.extend(file::built_in().map(|target| Arc::new(target) as Arc<dyn Adapter>));
    all.sort_by(|one, other| one.name().cmp(other.name()));
    all.dedup_by(|one, other| one.name() == other.name());
    all
}

/// Returns the built-in target with this name. It parses target files only if it must.
pub fn built_in_target(name: &str) -> Option<Arc<dyn Adapter>> {
    let is_named = |target: &Arc<dyn Adapter>| target.name() == name;
    compiled().find(is_named).or_else(|| built_in_targets().into_iter().find(is_named))
}

/// Returns whether the servers of the target with this name need a router.
pub fn is_routed(name: &str) -> bool {
    compiled().find(|target| target.name() == name).is_some_and(|it| it.capabilities().routed.is_some())
}
