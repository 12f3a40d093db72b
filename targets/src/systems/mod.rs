//! The targets that are written in Rust. `compiled` in `built_in.rs` lists those that have a name.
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
//!
//! # How to add
//!
//! - **Target in Rust.** An `Adapter` in `NAME.rs`, as in the example of `targets/src/adapter/mod.rs`, and
//!   `compiled` in `targets/src/built_in.rs`. Four methods are required; each optional part is a trait in
//!   `Capabilities`.
//! - **Capability of targets.** A trait and a field in `targets/src/adapter/capabilities.rs`. If several callers
//!   need the answer for a target without it, add that to `queries.rs` beside it. `Target` gains no methods.
//! - **Small system, simulated and real.** A `serving::simple::Server` in `targets/textbook/src/`, and `SYSTEMS` in
//!   its `lib.rs`. For a new kind of request, `targets/serving/src/simple/api.rs` and
//!   `in_repo/simple/translate.rs`.
//! - **Simulation of a `Core`.** Implement `Simulated` of `targets/serving/src/simulator/model.rs`.
//!   `Servers::capabilities` of `in_repo/servers.rs` then offers it.
//! - **Words of a simulated server in the diagram.** `describe` and `state` of `serving::simple::Server`, and its
//!   log. Name the key in each, and log a discarded or repeated write with `log_undo`.

pub mod endpoints;
pub(crate) mod given_servers;
pub mod in_repo;
pub(crate) mod maelstrom;
pub mod primary_backup;
pub mod quorum_kv;
pub mod raft_kv;
pub mod redis;
pub mod redis_lock;
pub(crate) mod reference;
