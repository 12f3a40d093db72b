//! The interface through which the nemesis changes the network on any backend.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use async_trait::async_trait;
use calls::{Ends, Order, Report, Watch};
use network::{Conditions, ConnectionCounts, ConnectionFault, Partition};
use serde_json::Value as Json;
use targets::NodeAddress;
use targets::proxy::Proxy;

use super::inbox::Inbox;

/// The conditions of each directed link, keyed by `(from, to)`. Links without an entry are healthy.
pub type LinkConditions = BTreeMap<(String, String), Conditions>;

/// What each directed link holds back, keyed by `(from, to)`.
pub type LinkHolds = BTreeMap<(String, String), Hold>;

/// What a link holds back. Only a simulation sees single messages.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Hold {
    /// Whether everything waits until the link is released.
    pub is_total: bool,
    /// The share of messages that are held together with those behind them.
    pub stalled: f64,
    /// The share of messages that are held while later ones pass.
    pub overtaken: f64,
    /// The share of messages that arrive again later.
    pub replayed: f64,
    /// The longest time by which a single message is late, in microseconds.
    pub longest_us: u64,
}

impl Hold {
    /// Combines two holds, taking the worse value of each kind.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        Hold {
            is_total: self.is_total || other.is_total,
            stalled: self.stalled.max(other.stalled),
            overtaken: self.overtaken.max(other.overtaken),
            replayed: self.replayed.max(other.replayed),
            longest_us: self.longest_us.max(other.longest_us),
        }
    }
}

/// The key in the evidence of a healed partition that is true if traffic got past it.
#[doc(hidden)]
pub const ESCAPED: &str = "escaped";

/// Why a backend holds no links.
pub const NO_HOLDS: &str = "it needs local nodes or a simulation";
/// Why relays lack a fault.
#[doc(hidden)]
pub const NO_PACKETS: &str =
    "it changes packets, which relays do not see; use network:delay, lag, rate, hold or reset";
/// Why real nodes hold no single messages.
pub const NO_MESSAGES: &str =
    "only a simulation sees single messages; use --backend simulated, or `network:hold` on local nodes";

/// What the nodes have delivered to each other, counted from any time before the first reading.
#[derive(Clone, Debug, Default)]
pub struct LinkActivity {
    /// The number of connections.
    pub connections: u64,
    /// The bytes of payload on each directed link, always in the same order.
    pub bytes: Vec<u64>,
}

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

    /// Like [`Links::change_weather`], and also replaces the holds. What a link no longer holds arrives at once.
    ///
    /// # Errors
    /// Fails if the backend does not support the conditions or the holds, or cannot apply them.
    #[doc(hidden)]
    async fn degrade(&self, conditions: &LinkConditions, holds: &LinkHolds) -> Result<LinkCheck, LinkError> {
        if !holds.is_empty() {
            return Err(LinkError::Cannot(NO_HOLDS.to_owned()));
        }
        self.change_weather(conditions).await
    }

    /// Applies a fault to the TCP connections between nodes. Returns whether the backend can.
    #[doc(hidden)]
    fn break_connections(&self, _id: u64, _fault: ConnectionFault) -> bool {
        false
    }

    /// Returns what that fault has done so far.
    #[doc(hidden)]
    fn broken_connections(&self, _id: u64) -> ConnectionCounts {
        ConnectionCounts::new()
    }

    /// Ends that fault, and returns what it has done.
    #[doc(hidden)]
    fn heal_connections(&self, _id: u64) -> ConnectionCounts {
        ConnectionCounts::new()
    }

    /// Shows the calls on these links to `watch`, or to watches of the backend's own.
    ///
    /// # Errors
    /// Fails if the backend cannot see them.
    #[doc(hidden)]
    async fn watch_calls(&self, _watch: &Watch, _links: BTreeSet<Ends>) -> Result<(), LinkError> {
        Err(LinkError::Cannot("that needs local nodes or --compose".to_owned()))
    }

    /// Gives an order to the backend's own watches.
    #[doc(hidden)]
    async fn order_calls(&self, _order: &Order) -> Vec<Report> {
        Vec::new()
    }

    /// Hands over the ports for the reports of workers, if the nodes had to know them before they were created.
    #[doc(hidden)]
    fn take_inboxes(&self) -> Option<Vec<Inbox>> {
        None
    }

    /// Returns what performs a shuffle, if the backend sees whole messages.
    #[doc(hidden)]
    fn shuffling(&self) -> Option<&dyn targets::internal::Shuffling> {
        None
    }

    /// Returns what triggers watch, if the backend sees it.
    #[doc(hidden)]
    fn activity(&self) -> Option<LinkActivity> {
        None
    }

    /// Completes when a server has made the rest of the run pointless, with a message for the user.
    #[doc(hidden)]
    async fn halted(&self) -> String {
        std::future::pending().await
    }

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

    /// Returns the proxy through which nodes reach each other, if any. The index of a node is its number as a client.
    #[doc(hidden)]
    fn relays(&self) -> Option<&Arc<Proxy>> {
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
