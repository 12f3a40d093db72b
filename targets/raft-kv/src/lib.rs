//! A Raft key-value store that serves as a system under test.
//!
//! It stores strings, numbers and lists under string keys, and stays linearizable under crashes,
//! partitions and restarts. `--bug NAME` enables a seeded bug that breaks one rule of Raft, which a test
//! harness should detect.
//!
//! The modules, from the bottom up:
//!
//! - `codec`: the byte encoding of basic values, which [`wire::codec`] exports.
//! - [`types`]: terms, entries, snapshots and members.
//! - [`machine`]: the state machine, with its commands and client sessions.
//! - [`api`]: requests, responses, and which failures guarantee that the request had no effect.
//! - [`core`]: **start here.** The Raft algorithm without I/O.
//! - [`bugs`]: the seeded bugs.
//! - [`failpoints`]: points at which a server can be made to crash.
//! - [`wire`]: the binary encoding, specified in `PROTOCOL.md`.
//! - [`storage`]: the log and snapshot files.
//! - [`server`]: the command line and the server process.

pub mod api;
pub mod bugs;
mod codec;
mod compat;
pub mod core;
pub mod failpoints;
pub mod machine;
pub mod server;
pub mod storage;
pub mod types;
pub mod wire;

/// A connection to one server.
pub type Connection = serving::Connection<server::RaftServer>;
