//! What the servers under test have in common: sockets, disk and clock around a core without I/O.
//!
//! A server is a [`Core`]: it is told what happened and says what is to be done, and has neither
//! sockets nor threads nor a clock. This crate runs one as a process, and many of them in virtual
//! time, where a seed decides everything.
//!
//! | module | what lives there |
//! |---|---|
//! | [`core`] | **start here**: what goes into a core and what comes out of it |
//! | [`identity`] | who a server is, and where the others are |
//! | [`server`] | a core as a process: `driver` owns it, `clients` and `peers` own the sockets, `disk` the thread that writes |
//! | [`store`] | keys and values on disk |
//! | [`bugs`] | how a server can be told to be wrong |
//! | [`failpoints`] | where a server can be told to die |
//! | [`named!`] | choices that are made by name |
//! | [`connection`] | a client's connection to one server |
//! | [`wire`] | how all of it travels |
//! | [`sim`] | a cluster, its network and its disks in virtual time; clients and faults for it in [`sim::scenario`] |

pub mod bugs;
mod compat;
pub mod connection;
pub mod core;
pub mod failpoints;
pub mod identity;
mod named;
pub mod server;
pub mod sim;
pub mod store;
pub mod wire;

pub use connection::Connection;
pub use core::{Core, Envelope, Input, Now, Outputs, Token};
pub use identity::{Identity, Members, NodeId};
pub use store::{Stored, Write};
