//! A leaderless key-value store that serves as a system under test. Any node can coordinate a request,
//! using configurable read and write quorums: the numbers of replicas that must respond.
//!
//! The `strong` preset implements the atomic register of Attiya, Bar-Noy and Dolev. The other presets
//! trade consistency for speed as Dynamo and Cassandra do. `--bug NAME` enables a seeded bug that a test
//! harness should detect.
//!
//! The modules, from the bottom up:
//!
//! - [`version`]: versioned values and their order.
//! - [`ring`]: consistent hashing.
//! - [`api`]: requests, responses, and which failures guarantee that the request had no effect.
//! - [`config`]: settings and presets.
//! - [`core`]: **start here.** The server as a state machine without I/O.
//! - [`bugs`]: the seeded bugs.
//! - [`server`]: the command line and the server process.

pub mod api;
pub mod bugs;
mod compat;
pub mod config;
pub mod core;
pub mod ring;
pub mod server;
pub mod version;

pub use core::Node;
