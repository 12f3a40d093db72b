//! Clients of systems that are not ours, and what their errors mean.
//!
//! A protocol says how the requests of the workloads are made ([`store::Protocol`]); a
//! [`StoreClient`] does the rest for all of them: connections, time limits, the other nodes, and what
//! became of an operation.
//!
//! | module | what lives there |
//! |---|---|
//! | [`store`] | requests, and the traits that a protocol implements |
//! | [`definite`] | which error means that nothing happened: one table for each system |
//! | [`store_client`] | the client of a workload, over any protocol |
//! | [`redis`], [`etcd`], [`postgres`], [`zookeeper`] | a protocol each, with its locks |
//! | [`stream`], [`web`] | connections, plain or by TLS; HTTP over them |
//! | [`external`] | a client that is a program of the user's |

pub mod definite;
pub mod etcd;
pub mod external;
pub mod postgres;
pub mod redis;
pub(crate) mod resp;
pub mod store;
pub mod store_client;
pub mod stream;
pub mod web;
pub mod zookeeper;

pub use definite::{ClientError, ErrorClass};
pub use store::{Connection, Protocol, Request};
pub use store_client::{Route, StoreClient};

#[doc(hidden)]
pub use crate::compat::definite::*;
