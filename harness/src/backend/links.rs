//! What the nemesis asks of a network, whatever it is made of.

use std::collections::BTreeMap;

use async_trait::async_trait;
use serde_json::Value as Json;
use targets::NodeAddress;

use crate::nemesis::grudge::Grudge;
use crate::net::Conditions;

#[doc(hidden)]
pub use crate::compat::faults::links::*;

/// Conditions by directed link, as (from, to). Links that are not named are calm.
pub type LinkConditions = BTreeMap<(String, String), Conditions>;

/// What changes the links between nodes, and looks at them from inside.
#[async_trait]
pub trait Links: Send + Sync {
    /// Puts exactly this grudge into force, and probes every link.
    ///
    /// # Errors
    /// When it cannot be done here, or went wrong.
    async fn impose(&self, grudge: &Grudge) -> Result<LinkCheck, LinkError>;

    /// Makes exactly this weather, and looks whether it is felt. Cuts are not touched.
    ///
    /// # Errors
    /// When it cannot be done here, or went wrong.
    async fn change_weather(&self, link_conditions: &LinkConditions) -> Result<LinkCheck, LinkError>;

    /// The nodes as the client of this thread is to address them: one that can be cut off by itself has
    /// a way of its own to each.
    fn nodes_for(&self, _client: u32, nodes: &[NodeAddress]) -> Vec<NodeAddress> {
        nodes.to_vec()
    }

    /// What nodes have sent each other so far, where that is counted: `frames` and `bytes`.
    fn traffic(&self) -> Option<Json> {
        None
    }
}

/// What was found after links were changed.
#[derive(Clone, Debug)]
pub struct LinkCheck {
    /// Whether every link was found as it should be.
    pub holds: bool,
    /// What was found.
    pub evidence: Json,
}

/// Why links are not as they should be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LinkError {
    /// This network cannot do it: why, and what would help. Nothing has changed.
    Cannot(String),
    /// It went wrong, and nobody knows how the links are.
    Failed(String),
}

impl LinkError {
    /// The same in words.
    pub fn reason(&self) -> &str {
        match self {
            LinkError::Cannot(reason) | LinkError::Failed(reason) => reason,
        }
    }
}
