//! Server IDs and cluster membership.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// The maximum length of a node ID in bytes. IDs are stored inline so that [`NodeId`] is `Copy`.
pub const MAX_NODE_NAME: usize = 31;

/// The ID of a server, 1 to [`MAX_NODE_NAME`] bytes long.
///
/// An initial member uses its plain name, such as `n1`. A server that joins later adds a unique suffix,
/// as in `n1#7f3a09c2`. A server that has lost its disk has forgotten its votes and acknowledgements, so
/// it must not reuse its old ID.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct NodeId {
    // Zero-padded, so that the order of the bytes is the order of the names.
    bytes: [u8; MAX_NODE_NAME],
    len: u8,
}

impl Ord for NodeId {
    /// A server looks up a peer for every message, and two numbers compare faster than a call of `memcmp`.
    #[inline]
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        let halves = |id: &NodeId| {
            let (first, last) = (id.bytes.first_chunk(), id.bytes.last_chunk());
            (first.copied().map(u128::from_be_bytes), last.copied().map(u128::from_be_bytes))
        };
        halves(self).cmp(&halves(other))
    }
}

impl PartialOrd for NodeId {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

/// Separates the name from the suffix.
const SUFFIX_SEPARATOR: char = '#';

/// The error for a node name that is empty, too long or contains an invalid character.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("node name {0:?} must have 1 to 31 bytes and no control character or '='")]
pub struct BadNodeName(String);

impl NodeId {
    /// Returns the full ID, including any suffix.
    pub fn as_str(&self) -> &str {
        // The bytes come from a `&str` (see `from_str`), so this never falls back.
        std::str::from_utf8(&self.bytes[..usize::from(self.len)]).unwrap_or("?")
    }

    /// Returns the name without the suffix, as used on the command line.
    pub fn name(&self) -> &str {
        self.as_str().split(SUFFIX_SEPARATOR).next().unwrap_or_default()
    }

    /// Returns an ID with the same name and the given suffix.
    ///
    /// # Errors
    /// Fails if the name is too long to add a suffix.
    pub fn with_suffix(&self, suffix: u32) -> Result<NodeId, BadNodeName> {
        format!("{}{SUFFIX_SEPARATOR}{suffix:08x}", self.name()).parse()
    }
}

impl FromStr for NodeId {
    type Err = BadNodeName;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        let bad = name.is_empty()
            || name.len() > MAX_NODE_NAME
            || name.starts_with(SUFFIX_SEPARATOR)
            || name.chars().any(|c| c.is_control() || c == '=');
        if bad {
            return Err(BadNodeName(name.chars().take(64).collect()));
        }
        let mut bytes = [0; MAX_NODE_NAME];
        bytes[..name.len()].copy_from_slice(name.as_bytes());
        Ok(NodeId { bytes, len: name.len() as u8 })
    }
}

impl TryFrom<String> for NodeId {
    type Error = BadNodeName;

    fn try_from(name: String) -> Result<Self, Self::Error> {
        name.parse()
    }
}

impl From<NodeId> for String {
    fn from(id: NodeId) -> Self {
        id.as_str().to_owned()
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

impl fmt::Debug for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// Maps each server to its peer address.
pub type Members = BTreeMap<NodeId, String>;

/// The identity of a server, fixed when its data directory is created.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// The ID of this server.
    pub id: NodeId,
    /// The initial members of the cluster. Empty if the server joined a running cluster.
    pub founders: Members,
}
