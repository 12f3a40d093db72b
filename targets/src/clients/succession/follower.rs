//! Gives a client that follows a primary its part in a handover.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use tokio::time::{sleep, timeout};
use workloads::internal::{ErrorCause, Outcome, Perform};
use workloads::{Client, Op};

use super::{Assignment, Claims, Part, Succession};

/// Prevents a tight loop of changes that are not sent.
const PAUSE_AFTER_UNSENT: Duration = Duration::from_millis(5);
/// A reader that gets this many changes in a row is a thread that hardly reads, so it becomes a seeker.
const MAX_UNSENT: u32 = 20;

/// A client that stays with a node for as long as that serves as the primary.
pub(crate) trait Steered: Client + 'static {
    /// Returns the index of the node that the client takes for the primary.
    fn position(&self) -> usize;

    /// Makes the next operation begin at this node.
    fn go_to(&mut self, node: usize);

    fn is_read(&self, op: &Op) -> bool;

    /// Returns the probe for the roles of the client's nodes.
    fn claims(&self) -> Arc<dyn Claims>;
}

/// `final-read` and `leader` compare nodes, and a lock belongs to the program that acquired it.
pub(crate) fn stays_home(op: &Op) -> bool {
    matches!(op.f.as_str(), "final-read" | "leader" | "acquire" | "renew" | "release")
        || op.value.get("token").is_some()
}

/// Makes `client` one of the clients that share their doubts about the primary.
pub(crate) fn follow(client: impl Steered, op_timeout: Duration) -> Box<dyn Client> {
    let claims = client.claims();
    if claims.nodes() < 2 {
        return Box::new(client);
    }
    Box::new(Follower {
        client,
        claims,
        op_timeout,
        succession: None,
        assignment: None,
        served_by: None,
        unsent: 0,
    })
}

struct Follower<C> {
    client: C,
    claims: Arc<dyn Claims>,
    op_timeout: Duration,
    /// It is joined with the first operation, on the runtime of the load.
    succession: Option<Arc<Succession>>,
    assignment: Option<Assignment>,
    served_by: Option<usize>,
    /// The changes that it has not sent since its last read.
    unsent: u32,
}

impl<C: Steered> Follower<C> {
    async fn change(&mut self, succession: &Succession, op: &Op) -> Outcome {
        let node = self.client.position();
        succession.note_change(node);
        let outcome = tokio::select! {
            biased;
            outcome = self.client.invoke_with_cause(op) => outcome,
            () = succession.release(node) => {
                return Outcome::info("gave up, because another node claims to be primary too");
            }
        };
        if matches!(outcome.cause(op), None | Some(ErrorCause::Contention)) {
            succession.note_served_change(self.client.position());
        }
        outcome
    }

    async fn read_at_old_primary(&mut self, succession: &Succession, op: &Op, part: Assignment) -> Outcome {
        self.client.go_to(part.old);
        if !self.client.is_read(op) {
            self.unsent += 1;
            if self.unsent >= MAX_UNSENT {
                self.assignment = Some(Assignment { part: Part::Seeker, ..part });
                self.client.go_to(part.new);
                return self.change(succession, op).await;
            }
            sleep(PAUSE_AFTER_UNSENT).await;
            return Outcome::fail("not sent, because this client only reads at the former primary");
        }
        self.unsent = 0;
        let outcome = self.client.invoke_with_cause(op).await;
        if !matches!(outcome, Outcome::Ok(_)) || self.client.position() != part.old {
            succession.end_handover(part);
            return outcome;
        }
        // Other clients learn of a demotion from their next write. A replica may be stale.
        let confirmation = timeout(succession.probe_limit, self.claims.is_primary(part.old));
        if confirmation.await != Ok(true) {
            succession.end_handover(part);
            self.client.go_to(part.new);
            return Outcome::fail("the node was no longer primary after the read");
        }
        outcome
    }
}

#[async_trait]
impl<C: Steered> Perform for Follower<C> {
    async fn perform(&mut self, op: &Op) -> Outcome {
        if stays_home(op) {
            return self.client.invoke_with_cause(op).await;
        }
        let join = || Succession::join(&self.claims, self.op_timeout);
        let succession = Arc::clone(self.succession.get_or_insert_with(join));
        let before = self.assignment;
        self.assignment = succession.assign(before, self.served_by);
        let has_new_part = before.map(|it| it.began) != self.assignment.map(|it| it.began);
        match (before, self.assignment) {
            (_, Some(now)) if has_new_part && now.part == Part::Seeker => self.client.go_to(now.new),
            // A reader has had no write that could tell it of a demotion.
            (Some(ended), None) if ended.part == Part::Reader => self.client.go_to(ended.new),
            _ => {}
        }
        let outcome = match self.assignment {
            Some(now) if now.part == Part::Reader => self.read_at_old_primary(&succession, op, now).await,
            _ if self.client.is_read(op) => {
                succession.note_read();
                self.client.invoke_with_cause(op).await
            }
            _ => self.change(&succession, op).await,
        };
        if matches!(outcome, Outcome::Ok(_)) {
            self.served_by = Some(self.client.position());
        }
        outcome
    }

    fn wrapped(&self) -> Option<&dyn Client> {
        Some(&self.client)
    }
}
