//! The interface through which the nemesis changes the network on any backend.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use network::{Conditions, Partition};
use serde_json::Value as Json;
use targets::NodeAddress;
use targets::proxy::Proxy;

/// The conditions of each directed link, keyed by `(from, to)`. Links without an entry are healthy.
pub type LinkConditions = BTreeMap<(String, String), Conditions>;

/// Changes the links between nodes and verifies the result with probes.
#[async_trait]
pub trait Links: Send + Sync {
    /// Replaces the current partition and probes every link.
    ///
    /// # Errors
    /// Fails if the backend does not support the partition or cannot apply it.
    async fn impose(&self, partition: &Partition) -> Result<LinkCheck, LinkError>;

    /// Replaces the current link conditions and verifies their effect. Partitions are not changed.
    ///
    /// # Errors
    /// Fails if the backend does not support the conditions or cannot apply them.
    async fn change_weather(&self, link_conditions: &LinkConditions) -> Result<LinkCheck, LinkError>;

    /// Returns the node addresses for one client thread. A client that can be partitioned individually
    /// has its own address for each node.
    fn nodes_for(&self, _client: u32, nodes: &[NodeAddress]) -> Vec<NodeAddress> {
        nodes.to_vec()
    }

    /// Returns the proxy through which clients connect, if any. Partitions and link conditions then go
    /// there instead.
    fn proxy(&self) -> Option<&Arc<Proxy>> {
        None
    }

    /// Returns the `frames` and `bytes` that nodes have sent each other so far, if the backend counts
    /// them.
    fn traffic(&self) -> Option<Json> {
        None
    }
}

/// The result of probing the links after a change.
#[derive(Clone, Debug)]
pub struct LinkCheck {
    /// Whether every link behaved as requested.
    pub holds: bool,
    /// The probe results, for the history.
    pub evidence: Json,
}

/// An error in changing the links.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LinkError {
    /// The backend does not support the change, and the links are unchanged. The message gives the cause
    /// and a remedy.
    Cannot(String),
    /// The change failed, and the state of the links is unknown.
    Failed(String),
}

impl LinkError {
    /// Returns the error message.
    pub fn reason(&self) -> &str {
        match self {
            LinkError::Cannot(reason) | LinkError::Failed(reason) => reason,
        }
    }
}
