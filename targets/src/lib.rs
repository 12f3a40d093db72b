//! Systems under test: how to run each, and how to talk to it.
//!
//! Start at [`Target`]; [`all`] is the register of them, and [`file::load`] makes one of a file.
//!
//! | module | what lives there |
//! |---|---|
//! | [`target`] | what a system is to the harness |
//! | [`raft_kv`], [`quorum_kv`], [`primary_backup`] | our own stores; [`in_repo`] has what they share |
//! | [`redis`] | real Redis: alone, with replicas, under Sentinel, as a cluster |
//! | [`redis_lock`] | locks on independent Redis servers; [`locks`] has what all locks share |
//! | [`mod@file`] | any other program, as a file describes it; etcd, PostgreSQL and ZooKeeper have theirs here |
//! | [`endpoints`] | servers that are there already, and not ours |
//! | [`election`] | clients that ask who leads |
//! | [`clients`] | how to speak to Redis, etcd, PostgreSQL, and through programs of the user's |
//! | [`user_file`] | reads files that users name, within size limits |

pub mod clients;
mod compat;
pub mod election;
pub mod endpoints;
pub mod file;
pub mod in_repo;
pub mod locks;
pub mod membership;
pub mod primary_backup;
pub mod quorum_kv;
pub mod raft_kv;
pub mod redis;
pub mod redis_lock;
mod subprocess;
pub mod target;
pub mod user_file;

use std::sync::Arc;

pub use membership::{JoiningOrder, Membership};
pub use target::{
    Bug, Failpoint, FileContent, NodeAddress, NodeFile, NodeStatus, OptionError, ProcessSpec, Program,
    RESERVED, StopSignal, Target, TargetOption, TargetOptions,
};

#[doc(hidden)]
pub use crate::compat::root::*;

/// Every target there is, in the order of the alphabet.
pub fn all() -> Vec<Arc<dyn Target>> {
    let mut all: Vec<Arc<dyn Target>> = vec![
        Arc::new(primary_backup::PrimaryBackup),
        Arc::new(quorum_kv::QuorumKv),
        Arc::new(raft_kv::RaftKv),
        Arc::new(redis::Redis::default()),
        Arc::new(redis_lock::RedisLock::default()),
    ];
    all.extend(file::built_in().map(|target| Arc::new(target) as Arc<dyn Target>));
    all.sort_by(|one, other| one.name().cmp(other.name()));
    all
}
