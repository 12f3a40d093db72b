//! The targets that are written in Rust. `compiled` in `lib.rs` lists those that have a name.
//!
//! | Module | Contents |
//! |---|---|
//! | `in_repo` | what the adapters of all servers in this binary share, and the adapter of the textbook systems |
//! | `raft_kv`, `quorum_kv`, `primary_backup` | the stores of this repository |
//! | `reference` | the store that is broken or awkward on request, to test workloads |
//! | `redis` | Redis and Valkey: standalone, with replicas, with Sentinel, or as a cluster |
//! | `redis_lock` | locks on independent Redis servers |
//! | `endpoints` | existing Redis or etcd servers |
//! | `maelstrom` | programs for Maelstrom's protocol, and the router between them |

pub mod endpoints;
pub mod in_repo;
pub(crate) mod maelstrom;
pub mod primary_backup;
pub mod quorum_kv;
pub mod raft_kv;
pub mod redis;
pub mod redis_lock;
pub(crate) mod reference;
