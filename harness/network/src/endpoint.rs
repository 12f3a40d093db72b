//! The ends of links, and their names.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::address::MAX_NODES;

/// The name that refers to all clients in a partition.
pub const CLIENTS: &str = "clients";
const CLIENT_PREFIX: &str = "client-";

/// Returns the name of the client on a thread, such as `client-3`. The name does not depend on the
/// client's current process.
pub fn client_name(thread: u32) -> String {
    format!("{CLIENT_PREFIX}{thread}")
}

/// Parses a name such as `client-3` and returns the thread number.
pub fn client_number(name: &str) -> Option<u32> {
    name.strip_prefix(CLIENT_PREFIX)?.parse().ok()
}

/// One end of a link: a node, one client, or all clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub enum Endpoint {
    /// A node, numbered from 0 and written `n1`, `n2` and so on.
    Node(usize),
    /// All clients, written `clients`.
    Clients,
    /// The client on one thread, written `client-0`, `client-1` and so on.
    Client(u32),
}

/// The error for an invalid endpoint name.
#[derive(Debug, Error)]
#[error("{0:?} is neither a node nor a client; use n1 to n{MAX_NODES}, clients, or client-0")]
pub struct EndpointError(String);

impl Endpoint {
    /// Returns whether this is a node rather than one or all clients.
    pub const fn is_node(self) -> bool {
        matches!(self, Self::Node(_))
    }

    /// Parses `clients` or a name such as `client-3`.
    pub fn client(name: &str) -> Option<Self> {
        if name == CLIENTS { Some(Self::Clients) } else { client_number(name).map(Self::Client) }
    }

    /// Parses a name without limiting the node number.
    pub(crate) fn from_name(name: &str) -> Result<Self, EndpointError> {
        let node = || name.strip_prefix('n')?.parse::<usize>().ok()?.checked_sub(1).map(Self::Node);
        Self::client(name).or_else(node).ok_or_else(|| EndpointError(name.to_owned()))
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(node) => write!(f, "n{}", node + 1),
            Self::Clients => f.write_str(CLIENTS),
            Self::Client(thread) => f.write_str(&client_name(*thread)),
        }
    }
}

impl FromStr for Endpoint {
    type Err = EndpointError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match Self::from_name(text)? {
            Self::Node(MAX_NODES..) => Err(EndpointError(text.to_owned())),
            endpoint => Ok(endpoint),
        }
    }
}

impl From<Endpoint> for String {
    fn from(endpoint: Endpoint) -> Self {
        endpoint.to_string()
    }
}

impl TryFrom<String> for Endpoint {
    type Error = EndpointError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_nodes_and_clients() {
        let parsed = ["n1", "n64", "clients", "client-3"].map(|name| name.parse::<Endpoint>().unwrap());
        assert_eq!(parsed, [Endpoint::Node(0), Endpoint::Node(63), Endpoint::Clients, Endpoint::Client(3)]);
    }

    #[test]
    fn error_quotes_the_invalid_name() {
        for name in ["n0", "n65", "node1", "client-x", ""] {
            let error = name.parse::<Endpoint>().unwrap_err().to_string();
            assert!(error.starts_with(&format!("{name:?} is neither")), "{error}");
        }
    }
}
