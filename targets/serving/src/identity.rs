//! Who a server is, and where the others are.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// Longest node name, in bytes. Names are kept inline so that a [`NodeId`] is `Copy`.
pub const MAX_NODE_NAME: usize = 31;

/// Who a server is: 1 to [`MAX_NODE_NAME`] bytes.
///
/// Founders of a cluster go by their name alone, such as `n1`. Whoever joins later has a mark
/// behind it that no other server ever had, as in `n1#7f3a09c2`, because a server that has lost its
/// disk is another server: what the former one promised, it has forgotten.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct NodeId {
    // Zero-padded, so that the derived order is the order of the names.
    bytes: [u8; MAX_NODE_NAME],
    len: u8,
}

/// What parts a name from the mark of one who joined.
const SUFFIX_SEPARATOR: char = '#';

/// A node name that is empty or too long.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("node name {0:?} must have 1 to 31 bytes and no control character or '='")]
pub struct BadNodeName(String);

impl NodeId {
    /// Name and mark as text.
    pub fn as_str(&self) -> &str {
        // The bytes come from a `&str` (see `from_str`), so this never falls back.
        std::str::from_utf8(&self.bytes[..usize::from(self.len)]).unwrap_or("?")
    }

    /// The name without a mark: what people and command lines call the server.
    pub fn name(&self) -> &str {
        self.as_str().split(SUFFIX_SEPARATOR).next().unwrap_or_default()
    }

    /// Another server of the same name.
    ///
    /// # Errors
    /// The name is too long to bear a mark.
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

/// Servers, each with the address where its peers reach it.
pub type Members = BTreeMap<NodeId, String>;

/// What is decided when a server's data directory is made, and never again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// Who the server is.
    pub id: NodeId,
    /// The members of the cluster that it founded; none if it came to a running one.
    pub founders: Members,
}
