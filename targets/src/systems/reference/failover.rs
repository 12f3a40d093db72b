//! The failover of `blocked-primary`: the primary and its successor exchange heartbeats, so a cut between them
//! deposes it. That happens once.

use std::time::Duration;

use workloads::internal::reference::{ELECTION, OVERLAP};

/// A node has lost the other after this long without a heartbeat.
const SILENCE: Duration = Duration::from_millis(100);

pub(super) struct Failover {
    /// The index of the other node.
    pub(super) partner: usize,
    is_successor: bool,
    heard_at: Option<Duration>,
    lost_at: Option<Duration>,
    pub(super) leads: bool,
}

impl Failover {
    /// Returns `None` unless the node `me` is the first primary or its successor.
    pub(super) fn of(me: usize, primary: usize, nodes: usize) -> Option<Self> {
        let primary = primary % nodes;
        let successor = (primary + 1) % nodes;
        let is_successor = me == successor;
        let partner = if is_successor { primary } else { successor };
        let failover =
            Failover { partner, is_successor, heard_at: None, lost_at: None, leads: !is_successor };
        (nodes > 1 && (is_successor || me == primary)).then_some(failover)
    }

    pub(super) fn hear(&mut self, now: Duration) {
        self.heard_at = Some(now);
    }

    /// Returns whether this node begins the election now.
    pub(super) fn tick(&mut self, now: Duration) -> bool {
        let is_news = self.lost_at.is_none() && self.heard_at.is_some_and(|heard| now > heard + SILENCE);
        if is_news {
            self.lost_at = Some(now);
        }
        if let Some(elected_at) = self.lost_at.map(|lost| lost + ELECTION) {
            self.leads = if self.is_successor { now >= elected_at } else { now < elected_at + OVERLAP };
        }
        is_news && self.is_successor
    }
}
