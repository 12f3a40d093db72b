//! Moves the clients of a dead etcd member to the other members.
//!
//! A client otherwise stays at its home node, so that the history has the answers of every member. The
//! harness cannot restart an existing server, and the cluster must not be blamed for one that stays down.

use std::sync::Arc;

use async_trait::async_trait;
use checkers::Value;
use workloads::internal::{Outcome, Perform};
use workloads::{Client, Op};

use crate::clients::store_client::Directory;
use crate::existing_servers::discovery::System;

/// A client that uses one server at a time.
pub(super) struct Failover<F> {
    system: Arc<System>,
    /// Creates a client for the server with this index.
    open: F,
    client: Box<dyn Client>,
    home: usize,
    current: usize,
    /// Whether the last operation got no answer.
    unanswered: bool,
    /// The number of locks that `client` may hold. A new client could not release them.
    held: u32,
}

impl<F: Fn(usize) -> Box<dyn Client>> Failover<F> {
    pub(super) fn new(system: Arc<System>, home: usize, open: F) -> Self {
        // After an unknown outcome, a new client takes over, and it must not start at a dead server.
        let current = system.next_answering(home);
        Failover { client: open(current), system, open, home, current, unanswered: false, held: 0 }
    }
}

/// Returns whether an error may mean that the server is down.
fn is_unanswered(error: &str) -> bool {
    let error = error.to_lowercase();
    ["connect", "os error", "lookup", "no response", "timed out", "handshake", "transport"]
        .iter()
        .any(|text| error.contains(text))
}

#[async_trait]
impl<F: Fn(usize) -> Box<dyn Client> + Send> Perform for Failover<F> {
    async fn perform(&mut self, op: &Op) -> Outcome {
        if self.unanswered || (self.current != self.home && self.held == 0) {
            let next = self.system.next_answering(self.home);
            if next != self.current {
                (self.client, self.current, self.held) = ((self.open)(next), next, 0);
            }
        }
        let outcome = self.client.invoke_with_cause(op).await;
        match op.f.as_str() {
            "acquire" if matches!(outcome, Outcome::Ok(_)) => self.held += 1,
            "release" => self.held = self.held.saturating_sub(1),
            _ => {}
        }
        self.unanswered = outcome.error().and_then(Value::as_str).is_some_and(is_unanswered);
        if self.unanswered || self.current != self.home {
            self.system.refresh();
        }
        outcome
    }

    fn wrapped(&self) -> Option<&dyn Client> {
        Some(&*self.client)
    }
}
