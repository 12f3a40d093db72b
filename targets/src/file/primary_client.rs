//! Implements `reads = "primary"` with the `[primary]` probe, for protocols that cannot report a node's
//! role.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use checkers::Name;
use tokio::time::{Instant, sleep, timeout};
use workloads::internal::{Outcome, Perform};
use workloads::{Client, Op};

use super::probes::Primary;
use super::template::{Scope, Templates};
use crate::client_program::Programs;

/// How long a node's claim to be primary is trusted before an operation.
const CLAIM_LIFETIME: Duration = Duration::from_millis(100);
/// The pause after a search that found no primary.
const SEARCH_PAUSE: Duration = Duration::from_millis(50);

/// A node that may be the primary.
pub(super) struct Candidate {
    pub(super) name: Name,
    /// The variables for the templates in `[primary]`.
    pub(super) scope: Scope,
    /// The node's client, which connects or starts its program on first use.
    pub(super) client: Box<dyn Client>,
}

/// The `[primary]` probe with the context for running it.
pub(super) struct RoleProbe {
    pub(super) primary: Arc<Primary>,
    pub(super) templates: Arc<Templates>,
    pub(super) dir: PathBuf,
}

/// Sends operations to a node that claims to be primary. It stays with that node for as long as the
/// claim lasts, so that a deposed primary which keeps answering is still observed.
pub(super) struct PrimaryClient {
    nodes: Vec<Candidate>,
    probe: RoleProbe,
    home: usize,
    at: usize,
    /// When `nodes[at]` last claimed to be primary.
    claimed: Option<Instant>,
    search_limit: Duration,
    programs: Arc<Programs>,
}

impl PrimaryClient {
    pub(super) fn new(nodes: Vec<Candidate>, home: usize, probe: RoleProbe, op_timeout: Duration) -> Self {
        PrimaryClient {
            nodes,
            probe,
            home,
            at: home,
            claimed: None,
            search_limit: op_timeout / 2,
            programs: Programs::current(),
        }
    }

    async fn confirm(&mut self) -> bool {
        let RoleProbe { primary, templates, dir } = &self.probe;
        let scope = self.nodes[self.at].scope.clone();
        self.claimed = (primary.ask(templates, &scope, dir).await == Ok(true)).then(Instant::now);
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
}

#[async_trait]
impl Perform for PrimaryClient {
    async fn perform(&mut self, op: &Op) -> Outcome {
        // `final-read` and `leader` compare nodes, and a lock belongs to the program that acquired it.
        let stays_home = matches!(op.f.as_str(), "final-read" | "leader" | "acquire" | "renew" | "release")
            || op.value.get("token").is_some();
        if stays_home {
            (self.at, self.claimed) = (self.home, None);
        } else if !self.find().await {
            return Outcome::fail("no node claims to be primary");
        }
        let outcome = self.nodes[self.at].client.invoke_with_cause(op).await;
        let has_read =
            matches!(outcome, Outcome::Ok(_)) && !stays_home && self.programs.rules.is_read_only(op);
        if has_read && !self.confirm().await {
            return Outcome::fail("the node was no longer primary after the read");
        }
        outcome
    }

    fn wrapped(&self) -> Option<&dyn Client> {
        Some(&*self.nodes[self.at].client)
    }

    fn node(&self) -> Option<&Name> {
        let node = &self.nodes[self.at];
        node.client.last_node().or(Some(&node.name))
    }
}
