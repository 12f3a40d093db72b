//! What a fault decides, and the evidence of its effect.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use super::lock;

/// The two ends of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct Link {
    /// The client's thread.
    pub client: u32,
    /// The index of the server, or `None` for any other address, such as a Sentinel's.
    pub server: Option<usize>,
}

/// The direction of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Direction {
    /// From the client to the server.
    Request,
    /// From the server to the client.
    Reply,
}

/// The bytes of one write by a client or one read from a server.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Message {
    /// The ends of the message's connection.
    pub link: Link,
    /// Which end sent the message.
    pub direction: Direction,
    /// The length in bytes.
    pub length: usize,
    /// The number of other messages that the rule is delaying.
    pub others_delayed: usize,
}

impl Message {
    /// Returns how long it waits on a link of this rate that is busy until `free`, and moves that time.
    #[doc(hidden)]
    pub fn wait_at_rate(self, kbit: u32, free: &mut Instant) -> Duration {
        let now = Instant::now();
        *free = now.max(*free) + Duration::from_millis(8 * self.length as u64) / kbit.max(1);
        *free - now
    }
}

/// What happens to a message or a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Action {
    /// Nothing.
    Pass,
    /// The message arrives this much later. Later messages of its connection wait for it.
    Delay(Duration),
    /// The message arrives this long after the client has closed the connection.
    DelayPastClose(Duration),
    /// Both ends see a reset, and undelivered messages are lost.
    Reset,
    /// The server sees a reset. The client sees nothing until the rule is removed.
    HalfOpen,
}

/// A fault. The proxy consults it only for the links to which it applies.
pub trait Rule: Send + Sync {
    /// Returns whether the fault concerns a link. The answer must not change.
    fn applies_to(&self, link: Link) -> bool;

    /// Returns whether nothing passes in this direction. The answer must not change.
    fn cuts(&self, _link: Link, _direction: Direction) -> bool {
        false
    }

    /// Decides on a connection that is open at injection. Delays do not apply here.
    fn on_injection(&self) -> Action {
        Action::Pass
    }

    /// Decides on a message.
    fn on_message(&self, _message: Message) -> Action {
        Action::Pass
    }
}

/// What a rule did to the clients' traffic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Effects {
    /// How often each effect occurred, by names such as `requests_delayed`.
    pub counts: BTreeMap<&'static str, u64>,
    /// The links on which they occurred.
    pub links: BTreeSet<Link>,
}

pub(super) struct ActiveRule {
    pub(super) id: u64,
    pub(super) rule: Arc<dyn Rule>,
    /// The number of messages that the rule is delaying.
    pub(super) delayed: AtomicUsize,
    effects: Arc<Mutex<Effects>>,
}

impl ActiveRule {
    pub(super) fn new(id: u64, rule: Arc<dyn Rule>, replaced: Option<&ActiveRule>) -> Self {
        let effects = replaced.map(|replaced| Arc::clone(&replaced.effects)).unwrap_or_default();
        ActiveRule { id, rule, delayed: AtomicUsize::new(0), effects }
    }

    pub(super) fn count(&self, link: Link, effect: &'static str) {
        let mut effects = lock(&self.effects);
        *effects.counts.entry(effect).or_default() += 1;
        effects.links.insert(link);
    }

    pub(super) fn effects(&self) -> Effects {
        lock(&self.effects).clone()
    }
}
