//! A leaderless replicated key-value store that is put under test: every node takes requests, and
//! asks as many replicas of a key as it was told to.
//!
//! With the preset `strong` it is the atomic register of Attiya, Bar-Noy and Dolev; with the others
//! it is what Dynamo and Cassandra made of quorums, with everything that they trade for speed. With
//! `--bug NAME` it breaks a rule on purpose, so that a test harness can show that it notices.
//!
//! The map, from the inside out:
//!
//! - [`version`]: what is kept under a key, and which of two versions replaces the other.
//! - [`ring`]: which nodes have which keys.
//! - [`api`]: what clients ask and are answered, and which failures are definite.
//! - [`config`]: the knobs, and the presets that set them.
//! - [`core`]: **start here.** A node without I/O.
//! - [`bugs`]: the seeded bugs.
//! - [`server`]: the command line, and a node as a process.

pub mod api;
pub mod bugs;
mod compat;
pub mod config;
pub mod core;
pub mod ring;
pub mod server;
pub mod version;

pub use core::Node;
