//! Keeps one client free to find a new leader while all others wait at a node that has stopped answering.
//!
//! No client can tell an isolated node from a busy one before some time has passed. So every request is sent, and the last
//! client leaves only after the node has been silent for much longer than answers take. A node that answers gets the
//! same requests as without this module.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddrV4;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use serving::stepped::Reply;
use tokio::time::{Instant, sleep_until};

use crate::clients::error::ClientError;

/// How many of the latest answers say how long one may take. A slow answer after a fault is thus soon forgotten.
const RECENT_ANSWERS: usize = 32;
/// A node has stopped answering if it is silent for this many times the slowest of them.
const PATIENCE_FACTOR: u32 = 3;
const MIN_PATIENCE: Duration = Duration::from_millis(100);
/// Two requests must always be able to wait at one node, so that they can race.
const MIN_WAITING: usize = 2;

thread_local! {
    /// A thread performs one simulation at a time, whereas a target serves many.
    static CURRENT: RefCell<Weak<Mutex<Cluster>>> = const { RefCell::new(Weak::new()) };
}

/// What the clients of a simulation have seen of its nodes.
#[derive(Default)]
struct Cluster {
    queues: BTreeMap<u8, Queue>,
    latencies: VecDeque<Duration>,
}

/// The requests at one node.
#[derive(Default)]
struct Queue {
    waiting: usize,
    /// Since when the node has owed an answer and given none. A client's timeout does not end that.
    silent_since: Option<Instant>,
}

impl Cluster {
    /// Returns when a node counts as having stopped, if at least `clients` wait at it.
    fn stall_time(&self, node: u8, clients: usize) -> Option<Instant> {
        let queue = self.queues.get(&node).filter(|queue| queue.waiting >= clients)?;
        let slowest = *self.latencies.iter().max()?;
        Some(queue.silent_since? + (slowest * PATIENCE_FACTOR).max(MIN_PATIENCE))
    }

    fn is_stalled(&self, node: u8, clients: usize) -> bool {
        self.stall_time(node, clients).is_some_and(|time| time <= Instant::now())
    }
}

/// One client's view of the clients of its simulation.
pub(crate) struct Crowd(Arc<Mutex<Cluster>>);

/// Counts a client as waiting until it is dropped.
struct Waiting<'a> {
    crowd: &'a Crowd,
    node: u8,
    since: Instant,
}

impl<'a> Waiting<'a> {
    fn begin(crowd: &'a Crowd, node: u8) -> Self {
        let since = Instant::now();
        let mut cluster = crowd.cluster();
        let queue = cluster.queues.entry(node).or_default();
        queue.waiting += 1;
        queue.silent_since.get_or_insert(since);
        Waiting { crowd, node, since }
    }

    fn end_with(self, reply: &Reply) {
        let mut cluster = self.crowd.cluster();
        let queue = cluster.queues.entry(self.node).or_default();
        queue.silent_since = (queue.waiting > 1).then(Instant::now);
        // A redirection says nothing about how long the work takes.
        if !matches!(reply, Reply::Redirect(_)) {
            cluster.latencies.truncate(RECENT_ANSWERS - 1);
            cluster.latencies.push_front(self.since.elapsed());
        }
    }

    /// Ends if all clients wait at the node, and it stops answering. The client that arrives last watches for that.
    async fn stall(&self) {
        let all = self.crowd.others() + 1;
        let time = self.crowd.cluster().stall_time(self.node, all);
        if let Some(time) = time {
            sleep_until(time).await;
            if self.crowd.cluster().is_stalled(self.node, all) {
                return;
            }
        }
        std::future::pending().await
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.crowd.cluster().queues.entry(self.node).or_default().waiting -= 1;
    }
}

/// Each client has an address of its own for a simulated node. They share the last byte.
pub(super) fn node_at(address: &str) -> u8 {
    address.parse::<SocketAddrV4>().map_or(0, |address| address.ip().octets()[3])
}

impl Crowd {
    pub(crate) fn join() -> Self {
        let cluster = CURRENT.with_borrow(Weak::upgrade).unwrap_or_default();
        CURRENT.set(Arc::downgrade(&cluster));
        Crowd(cluster)
    }

    fn cluster(&self) -> MutexGuard<'_, Cluster> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns how many clients must wait at a node before this one avoids it.
    fn others(&self) -> usize {
        (Arc::strong_count(&self.0) - 1).max(MIN_WAITING)
    }

    /// Returns whether all other clients wait at one node, which has stopped answering.
    pub(super) fn avoids_a_node(&self) -> bool {
        let cluster = self.cluster();
        cluster.queues.keys().any(|node| cluster.is_stalled(*node, self.others()))
    }

    /// Performs `request` at a node, unless that would leave no client for the other nodes.
    pub(super) async fn ask(
        &self,
        node: u8,
        request: impl Future<Output = Result<Reply, ClientError>>,
    ) -> Result<Reply, ClientError> {
        if self.cluster().is_stalled(node, self.others()) {
            return Err(ClientError::unsent(
                "not sent, because the node has stopped answering and all other clients wait for it",
            ));
        }
        let waiting = Waiting::begin(self, node);
        let reply = tokio::select! {
            biased;
            reply = request => reply?,
            () = waiting.stall() => return Err(ClientError::unanswered(
                "gave up, because the node has stopped answering and all other clients wait for it",
            )),
        };
        waiting.end_with(&reply);
        Ok(reply)
    }
}
