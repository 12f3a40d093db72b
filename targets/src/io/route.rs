//! The way to nodes whose addresses change, or that this machine cannot reach: containers and pods.
//!
//! Clients dial a node by its name, or by the address that it had at the start. The backend's [`Router`] knows where
//! the node is now. It holds for the whole process, as a resolver does, because drivers connect from tasks of their own.

use std::io;
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};

use async_trait::async_trait;
use tokio::net::{TcpStream, UnixStream};

static ROUTER: OnceLock<Arc<dyn Router>> = OnceLock::new();

/// A connection to a node.
pub enum Routed {
    /// This machine reaches the node.
    Direct(TcpStream),
    /// The node's agent relays the bytes.
    Relayed(UnixStream),
}

/// Knows the nodes of a run. It connects to no other host.
#[async_trait]
pub trait Router: Send + Sync {
    /// Connects to a port of the node that `host` stands for.
    ///
    /// # Errors
    /// Fails if there is no such node, or the connection fails. Nothing was sent then.
    async fn connect(&self, host: &str, port: u16) -> io::Result<Routed>;

    /// Returns the name and the port of the node that a server means by an address.
    fn locate(&self, host: &str, port: u16) -> Option<(String, u16)>;

    /// Returns the address that the node with this name had at the start.
    fn first_address(&self, node: &str) -> Option<IpAddr>;

    /// Returns the names and addresses that the certificate of the node which `host` stands for may have.
    fn names(&self, host: &str) -> Vec<String>;
}

/// Sends every later connection of a client through `router`. A process performs one such run.
pub fn install(router: Arc<dyn Router>) {
    let _ = ROUTER.set(router);
}

pub(crate) fn installed() -> Option<&'static dyn Router> {
    ROUTER.get().map(AsRef::as_ref)
}

pub(crate) fn split(address: &str) -> Option<(&str, u16)> {
    let (host, port) = address.rsplit_once(':')?;
    Some((host.trim_matches(['[', ']']), port.parse().ok()?))
}
