//! Clients for third-party systems.
//!
//! A [`Protocol`] translates requests for one kind of server. [`StoreClient`] adds what all protocols
//! share: connection reuse, timeouts, failover to other nodes, and mapping errors to outcomes.
//!
//! | Module | Contents |
//! |---|---|
//! | [`store`] | requests, and the traits that a user's protocol implements |
//! | `protocol`, `error` | the same traits for the built-in protocols, and their errors, which have a cause |
//! | [`definite`] | which errors prove that a request had no effect |
//! | [`backoff`], `brief_retries` | the limits on requests to a server that refuses them |
//! | `census` | the count of a server's connections |
//! | `standing` | the first contact with a server that a platform has started |
//! | `product` | what a product declares about its images, logins and URLs, and **how to add a database** |
//! | `driver` | what a protocol declares about itself |
//! | `lock_service`, `locks` | the trait that a lock implements, and the client for all locks |
//! | [`store_client`] | a workload client on top of any protocol |
//! | `primary_client`, `succession` | following a primary by a probe, and what clients do while two nodes claim that role |
//! | [`redis`], [`etcd`], [`postgres`], [`zookeeper`], `consul`, `mongodb`, `mysql`, `nats`, `rabbitmq` | one product each: its client, its errors and its descriptor |
//! | `interactive`, `sql` | transactions that run step by step, and their SQL |
//! | `socket`, [`stream`], [`web`] | TCP, Unix, TLS and HTTP connections |
//! | `address`, [`connect_limit`] | the form of addresses, and the time limit for connecting |
//! | [`external`] | the public path of `client_program`, which builds on this module |

pub(crate) mod address;
pub mod backoff;
pub(crate) mod brief_retries;
pub(crate) mod census;
pub mod connect_limit;
mod consul;
pub mod definite;
pub(crate) mod driver;
pub(crate) mod error;
pub mod etcd;
mod interactive;
pub(crate) mod key_group;
pub(crate) mod lock_service;
pub(crate) mod locks;
mod mongodb;
mod mysql;
pub(crate) mod nats;
pub mod postgres;
pub(crate) mod primary_client;
pub(crate) mod product;
pub(crate) mod protocol;
mod rabbitmq;
pub mod redis;
pub mod request_number;
pub(crate) mod resp;
pub(crate) mod socket;
pub(crate) mod sql;
pub(crate) mod standing;
pub mod store;
pub mod store_client;
pub mod stream;
pub(crate) mod succession;
pub mod web;
pub mod zookeeper;

/// Client programs that users supply. They exchange JSON lines with the harness over standard input and output,
/// as `targets/helpers/README.md` specifies.
pub mod external {
    pub use crate::client_program::{
        ExternalClient, Hello, Hit, PROTOCOL, Program, ProgramFault, ProgramHandle, Programs, STILL_STARTING,
        Server,
    };
}

pub use definite::{ClientError, ErrorClass};
pub use store::{Connection, Protocol, Request};
pub use store_client::{Route, StoreClient};

#[doc(hidden)]
pub use crate::compat::definite::*;

/// Every product with a built-in client. A target file can name its protocol.
static PRODUCTS: &[&product::Product] = &[
    &redis::product::PRODUCT,
    &etcd::product::PRODUCT,
    &postgres::product::PRODUCT,
    &zookeeper::product::PRODUCT,
    &mysql::product::PRODUCT,
    &mongodb::product::PRODUCT,
    &nats::product::PRODUCT,
    &rabbitmq::product::PRODUCT,
    &consul::product::PRODUCT,
];
