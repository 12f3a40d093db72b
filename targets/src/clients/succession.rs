//! Divides the clients that follow a primary between a deposed primary and its successor.
//!
//! A read is stale only if one client writes at the new primary while another reads at the old one. Left alone, all
//! clients would soon wait for a write at the old one. So the clients of a run share what they see:
//!
//! 1. A primary is *in doubt* when it has served no change for a moment. A task then asks every node for its role.
//! 2. If it and another node both claim to be primary, a *handover* begins. Nothing changes for the clients before that.
//! 3. During the handover, each client has a [`Part`]. If too few clients are free, two stop waiting for their changes.
//!
//! `follower` has the client's side.

mod follower;
mod statuses;
#[cfg(test)]
mod tests;

use std::cell::RefCell;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use async_trait::async_trait;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::runtime::{self, Handle};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

use super::connect_limit;
pub(crate) use follower::{Steered, follow, stays_home};
pub(crate) use statuses::Statuses;

/// A primary is in doubt after this long without a served change. A wrong doubt costs only the questions.
const PATIENCE: Duration = Duration::from_millis(100);
const TICK: Duration = Duration::from_millis(25);
const SEARCH_PAUSE: Duration = Duration::from_millis(100);
/// Ends the questions after the last change of a run. The next change that is not served raises the doubt again.
const DOUBT_LIMIT: Duration = Duration::from_secs(10);
/// Readers send no changes, so they must not stay for ever with a node that never gives up its claim.
const HANDOVER_LIMIT: Duration = Duration::from_secs(3);
/// All clients can be replaced at the same moment, and their successors need what they knew.
const KEPT_WITHOUT_CLIENTS: Duration = Duration::from_secs(10);
/// A conflict takes a seeker and a reader.
const NEEDED_CLIENTS: u32 = 2;

thread_local! {
    /// The clients of a run share a thread and a runtime, whereas a target can serve many runs.
    static CURRENT: RefCell<Weak<Succession>> = const { RefCell::new(Weak::new()) };
}

/// Asks nodes for their role.
#[async_trait]
pub(crate) trait Claims: Send + Sync {
    fn nodes(&self) -> usize;

    /// Returns whether the node with this index answers that it is the primary.
    async fn is_primary(&self, node: usize) -> bool;
}

/// What a client does during a handover.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Part {
    /// It moves to the new primary.
    Seeker,
    /// It reads at the old primary, and sends no changes.
    Reader,
    /// It goes on as before, which shows whether the old primary acknowledges changes.
    Usual,
}

/// A client's part in one handover.
#[derive(Clone, Copy)]
struct Assignment {
    began: Instant,
    part: Part,
    old: usize,
    new: usize,
}

struct Handover {
    began: Instant,
    old: usize,
    new: usize,
    /// The number of clients with each [`Part`].
    clients: [u32; 3],
    /// The number of clients that have stopped waiting for a change.
    released: u32,
}

#[derive(Clone, Copy)]
struct Doubt {
    node: usize,
    since: Instant,
}

#[derive(Default)]
struct State {
    /// The node that served the latest change.
    primary: Option<usize>,
    /// The primary before it, for as long as that claims the role. It is no successor if the new one is slow.
    deposed: Option<usize>,
    doubt: Option<Doubt>,
    handover: Option<Handover>,
    /// Without reads, no client has a reason to stay at an old primary.
    has_reads: bool,
    /// The primary beside which the first survey found another.
    first_of_many: Option<usize>,
    /// Whether that one went on serving changes. Then, as in Galera, no primary is the successor of another.
    has_many_primaries: bool,
}

impl State {
    fn move_primary(&mut self, node: usize) {
        match self.primary.replace(node) {
            Some(before) if before != node => self.deposed = Some(before),
            _ => self.deposed = self.deposed.filter(|deposed| *deposed != node),
        }
    }
}

/// What the clients of a run know about the primary.
struct Succession {
    runtime: runtime::Id,
    claims: Arc<dyn Claims>,
    probe_limit: Duration,
    state: Mutex<State>,
    handover_began: Notify,
}

impl Succession {
    fn join(claims: &Arc<dyn Claims>, op_timeout: Duration) -> Arc<Self> {
        let runtime = Handle::current().id();
        let is_same_run =
            |known: &Arc<Self>| known.runtime == runtime && known.claims.nodes() == claims.nodes();
        if let Some(known) = CURRENT.with_borrow(Weak::upgrade).filter(is_same_run) {
            return known;
        }
        let succession = Arc::new(Succession {
            runtime,
            claims: Arc::clone(claims),
            probe_limit: connect_limit::for_nodes(op_timeout),
            state: Mutex::default(),
            handover_began: Notify::new(),
        });
        CURRENT.set(Arc::downgrade(&succession));
        tokio::spawn(Arc::clone(&succession).watch());
        succession
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn watch(self: Arc<Self>) {
        let mut has_surveyed = false;
        let mut used_at = Instant::now();
        while used_at.elapsed() < KEPT_WITHOUT_CLIENTS {
            sleep(TICK).await;
            if Arc::strong_count(&self) > 1 {
                used_at = Instant::now();
            }
            if !self.is_needed() {
                continue;
            }
            let primary = self.state().primary;
            if !has_surveyed && primary.is_some() {
                has_surveyed = true;
                if self.claimants([None; 2]).count().await > 1 {
                    self.state().first_of_many = primary;
                }
            }
            let deposed = self.state().deposed;
            if let Some(node) = deposed
                && !self.is_primary(node).await
            {
                self.note_resignation(node);
            }
            let doubted = self.doubted_node();
            if let Some(old) = doubted {
                self.seek_successor(old).await;
            }
            if deposed.or(doubted).is_some() {
                sleep(SEARCH_PAUSE).await;
            }
        }
    }

    fn is_needed(&self) -> bool {
        let state = self.state();
        state.has_reads && !state.has_many_primaries
    }

    async fn is_primary(&self, node: usize) -> bool {
        timeout(self.probe_limit, self.claims.is_primary(node)).await == Ok(true)
    }

    /// Asks all nodes at once, so that a silent one delays no other.
    fn claimants(&self, except: [Option<usize>; 2]) -> impl futures_util::Stream<Item = usize> + Unpin + '_ {
        let nodes = (0..self.claims.nodes()).filter(|node| !except.contains(&Some(*node)));
        let answers = nodes.map(|node| async move { self.is_primary(node).await.then_some(node) });
        FuturesUnordered::from_iter(answers).filter_map(std::future::ready)
    }

    fn doubted_node(&self) -> Option<usize> {
        let mut state = self.state();
        state.doubt.take_if(|doubt| doubt.since.elapsed() >= DOUBT_LIMIT);
        state.doubt.filter(|doubt| doubt.since.elapsed() >= PATIENCE).map(|doubt| doubt.node)
    }

    async fn seek_successor(&self, old: usize) {
        let deposed = self.state().deposed;
        let successor = self.claimants([Some(old), deposed]).next().await;
        let still_claims = self.is_primary(old).await;
        let mut state = self.state();
        if state.doubt.is_none_or(|doubt| doubt.node != old) {
            return;
        }
        if !still_claims {
            // Each client leaves such a node by itself.
            state.doubt = None;
            state.primary.take_if(|primary| *primary == old);
        } else if let Some(new) = successor {
            state.doubt = None;
            state.primary = Some(new);
            state.deposed = Some(old);
            state.first_of_many = None;
            state.handover = Some(Handover { began: Instant::now(), old, new, clients: [0; 3], released: 0 });
            self.handover_began.notify_waiters();
        }
    }

    fn note_resignation(&self, node: usize) {
        let mut state = self.state();
        state.deposed.take_if(|deposed| *deposed == node);
        // A reader that gets only changes would not notice.
        state.handover.take_if(|handover| handover.old == node);
    }

    fn note_read(&self) {
        self.state().has_reads = true;
    }

    fn note_change(&self, node: usize) {
        let mut state = self.state();
        if state.primary == Some(node) {
            state.doubt.get_or_insert_with(|| Doubt { node, since: Instant::now() });
        }
    }

    fn note_served_change(&self, node: usize) {
        let mut state = self.state();
        state.move_primary(node);
        state.has_many_primaries |= state.first_of_many == Some(node);
        state.doubt.take_if(|doubt| doubt.node == node);
        state.handover.take_if(|handover| handover.old == node);
    }

    fn end_handover(&self, assignment: Assignment) {
        self.state().handover.take_if(|handover| handover.began == assignment.began);
    }

    /// Returns the part of a client in the current handover, given its part so far and the node that served it last.
    fn assign(&self, known: Option<Assignment>, served_by: Option<usize>) -> Option<Assignment> {
        let mut state = self.state();
        state.handover.take_if(|handover| handover.began.elapsed() >= HANDOVER_LIMIT);
        let Handover { began, old, new, clients, .. } = state.handover.as_mut()?;
        if known.is_some_and(|known| known.began == *began) {
            return known;
        }
        let part = if served_by == Some(*new) {
            // A driver does not return to an old primary, and a promise for sessions may rely on that.
            Part::Seeker
        } else {
            [Part::Seeker, Part::Reader, Part::Usual]
                .into_iter()
                .min_by_key(|part| clients[*part as usize])?
        };
        clients[part as usize] += 1;
        Some(Assignment { began: *began, part, old: *old, new: *new })
    }

    /// Ends when a client that waits for a change at `node` is needed for a handover.
    async fn release(&self, node: usize) {
        loop {
            self.handover_began.notified().await;
            if let Some(handover) = self.state().handover.as_mut()
                && handover.old == node
                && handover.released < NEEDED_CLIENTS
            {
                handover.released += 1;
                return;
            }
        }
    }
}
