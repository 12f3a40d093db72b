//! The error type of [`Network`](crate::Network).

use std::io;
use std::path::PathBuf;

use nix::errno::Errno;
use thiserror::Error;

use super::address::{MAX_NODES, MIN_NODES};
use super::conditions::ConditionsError;
use super::endpoint::{Endpoint, EndpointError};
use super::netlink::NetlinkError;
use super::options::{MAX_MTU, MIN_MTU};
use super::switch::PortError;

/// An error from creating or changing a network.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum NetworkError {
    /// The number of nodes is out of range.
    #[error("cannot create a local network of {0} nodes; use {MIN_NODES} to {MAX_NODES}")]
    NodeCount(usize),
    /// A partition names a node that does not exist.
    #[error("there is no {0} in a network of {1} nodes; use n1 to n{1}, or clients")]
    NoSuchNode(Endpoint, usize),
    /// A partition names a client that shares its addresses with other clients.
    #[error("{client} cannot be partitioned on its own: {reason}")]
    NoLane {
        /// The client that the partition names.
        client: Endpoint,
        /// Why the client has no dedicated lane.
        reason: String,
    },
    /// The two numbers do not identify a link between nodes.
    #[error("there is no link from n{} to n{} in a network of {nodes} nodes", .from + 1, .to + 1)]
    NoSuchLink {
        /// The source node, numbered from 0.
        from: usize,
        /// The destination node.
        to: usize,
        /// The number of nodes in the network.
        nodes: usize,
    },
    /// The conditions of a link are invalid.
    #[error("n{} to n{}: {source}", .from + 1, .to + 1)]
    Conditions {
        /// The source node, numbered from 0.
        from: usize,
        /// The destination node.
        to: usize,
        /// The validation error.
        source: ConditionsError,
    },
    /// A feature requires the user-space switch, but the network uses a bridge.
    #[error(
        "this network does not support {wanted}: it is a {backend}; use the user-space switch with TAP \
         or AF_PACKET ports (`stormglass doctor` lists their requirements)"
    )]
    NoSwitch {
        /// The requested feature.
        wanted: &'static str,
        /// The backend in use and why it was chosen.
        backend: String,
    },
    /// The MTU is out of range.
    #[error("an MTU of {0} bytes is out of range; use {MIN_MTU} to {MAX_MTU}")]
    Mtu(u32),
    /// The packet capture files could not be created.
    #[error("cannot write packet captures to {}: {source}; choose a writable directory", .folder.display())]
    Capture {
        /// The capture directory.
        folder: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// A network namespace could not be created.
    #[error("cannot create a network namespace for n{}: {source}; run inside the sandbox", .node + 1)]
    Namespace {
        /// The node, numbered from 0.
        node: usize,
        /// The underlying error.
        source: io::Error,
    },
    /// The kernel rejected a netlink request.
    #[error(transparent)]
    Netlink(#[from] NetlinkError),
    /// A port of the switch could not be opened.
    #[error(transparent)]
    Port(#[from] PortError),
    /// The switch could not be started.
    #[error("cannot start the switch: {0}; free some memory and try again")]
    Switch(#[source] io::Error),
    /// A probe socket could not be opened.
    #[error("cannot open a probe socket: {0}; free some memory and try again")]
    Probe(#[source] io::Error),
    /// A partition contains an invalid name.
    #[error(transparent)]
    Endpoint(#[from] EndpointError),
}

pub(super) fn probe_error(source: Errno) -> NetworkError {
    NetworkError::Probe(source.into())
}
