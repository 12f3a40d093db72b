//! Follows the primary with a separate probe, for protocols that cannot report a node's role.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use checkers::Name;
use tokio::time::{Instant, sleep, timeout};
use workloads::internal::{Outcome, Perform};
use workloads::{Client, Op};

use super::succession::{Claims, Steered, stays_home};

/// How long a node's claim to be primary is trusted before an operation.
const CLAIM_LIFETIME: Duration = Duration::from_millis(100);
/// The pause after a search that found no primary.
const SEARCH_PAUSE: Duration = Duration::from_millis(50);

/// A node that may be the primary.
pub(crate) struct Candidate {
    pub(crate) name: Name,
    /// The node's client, which connects or starts its program on first use.
    pub(crate) client: Box<dyn Client>,
}

/// Where a client sends its changes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Writes {
    #[default]
    Primary,
    /// Followers pass them on to the primary.
    Home,
}

/// How a client finds the primary, and which operations need it.
pub(crate) struct Routing {
    pub(crate) claims: Arc<dyn Claims>,
    pub(crate) is_read: Box<dyn Fn(&Op) -> bool + Send>,
    pub(crate) writes: Writes,
}

/// Sends operations to a node that claims to be primary. It stays with that node for as long as the
/// claim lasts, so that a deposed primary which keeps answering is still observed.
pub(crate) struct PrimaryClient {
    nodes: Vec<Candidate>,
    routing: Routing,
    home: usize,
    at: usize,
    /// The node of the last operation.
    used: usize,
    /// When `nodes[at]` last claimed to be primary.
    claimed: Option<Instant>,
    search_limit: Duration,
}

impl PrimaryClient {
    pub(crate) fn new(nodes: Vec<Candidate>, home: usize, routing: Routing, op_timeout: Duration) -> Self {
        PrimaryClient {
            nodes,
            routing,
            home,
            at: home,
            used: home,
            claimed: None,
            search_limit: op_timeout / 2,
        }
    }

    async fn confirm(&mut self) -> bool {
        self.used = self.at;
        self.claimed = self.routing.claims.is_primary(self.at).await.then(Instant::now);
        self.claimed.is_some()
    }

    /// A search that runs out of time continues at the next node with the next operation.
    async fn find(&mut self) -> bool {
        if self.claimed.is_some_and(|since| since.elapsed() < CLAIM_LIFETIME) {
            return true;
        }
        let began = Instant::now();
        for _ in 0..self.nodes.len() {
            if timeout(self.search_limit, self.confirm()).await == Ok(true) {
                return true;
            }
            self.at = (self.at + 1) % self.nodes.len();
            if began.elapsed() >= self.search_limit / 2 {
                break;
            }
        }
        sleep(SEARCH_PAUSE).await;
        false
    }

    async fn perform_at(&mut self, node: usize, op: &Op) -> Outcome {
        self.used = node;
        self.nodes[node].client.invoke_with_cause(op).await
    }
}

#[async_trait]
impl Perform for PrimaryClient {
    async fn perform(&mut self, op: &Op) -> Outcome {
        if stays_home(op) {
            self.go_to(self.home);
            return self.perform_at(self.home, op).await;
        }
        let is_read = self.is_read(op);
        if !is_read && self.routing.writes == Writes::Home {
            return self.perform_at(self.home, op).await;
        }
        if !self.find().await {
            return Outcome::fail("no node claims to be primary");
        }
        let outcome = self.perform_at(self.at, op).await;
        if is_read && matches!(outcome, Outcome::Ok(_)) && !self.confirm().await {
            return Outcome::fail("the node was no longer primary after the read");
        }
        outcome
    }

    fn wrapped(&self) -> Option<&dyn Client> {
        Some(&*self.nodes[self.used].client)
    }

    fn node(&self) -> Option<&Name> {
        let node = &self.nodes[self.used];
        node.client.last_node().or(Some(&node.name))
    }
}

impl Steered for PrimaryClient {
    fn position(&self) -> usize {
        self.at
    }

    fn go_to(&mut self, node: usize) {
        self.claimed.take_if(|_| node != self.at);
        self.at = node;
        self.used = node;
    }

    fn is_read(&self, op: &Op) -> bool {
        (self.routing.is_read)(op)
    }

    fn claims(&self) -> Arc<dyn Claims> {
        Arc::clone(&self.routing.claims)
    }
}
