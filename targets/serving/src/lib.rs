//! The shared runtime of the built-in servers: networking, storage and simulation.
//!
//! Each server implements [`Core`], a state machine without sockets, threads or a clock. This crate runs
//! one core as a process, or many cores in a deterministic simulation with virtual time.
//!
//! | module | contents |
//! |---|---|
//! | [`core`] | **start here**: the trait with its inputs and outputs |
//! | [`identity`] | server IDs and cluster membership |
//! | [`server`] | runs a core as a process |
//! | [`store`] | durable key-value storage |
//! | [`bugs`] | seeded bugs |
//! | [`failpoints`] | points at which a server can be made to crash |
//! | [`named!`] | parses and formats enum options |
//! | [`connection`] | a client's connection to one server |
//! | [`wire`] | framing and encoding |
//! | [`simulator`] | runs cores in virtual time, with simulated links and disks |
//! | `describe` | words for the messages, logs and states of the built-in servers |
//! | `child` | runs a user's program that speaks JSON lines |
//! | `stepped` | a program in any language as a simulated server |
//! | `this_thread` | tells failpoints and connections that they are in a simulation |
//! | [`simple`] | a smaller trait than [`Core`], for servers with a fixed membership |

pub mod bugs;
mod child;
mod compat;
pub mod connection;
pub mod core;
mod describe;
pub mod failpoints;
pub mod identity;
#[doc(hidden)]
pub mod internal;
mod named;
pub mod server;
pub mod simple;
pub mod simulator;
#[doc(hidden)]
pub mod stepped;
pub mod store;
mod this_thread;
pub mod wire;

#[doc(hidden)]
pub use compat::sim;
pub use connection::Connection;
pub use core::{Core, Envelope, Input, Now, Outputs, Token};
pub use identity::{Identity, Members, NodeId};
pub use store::{Stored, Write};
