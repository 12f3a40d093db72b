//! A failure detector in which each node probes its peers in turn and gossips the results.
//!
//! Based on "SWIM: Scalable Weakly-consistent Infection-style Process Group Membership Protocol" (Das,
//! Gupta and Motivala, 2002). A node that misses a ping is probed indirectly and then suspected. A
//! suspected node refutes all suspicions by incrementing its incarnation number. One suspicion is not
//! enough, because a node with a bad link would otherwise declare all others dead.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rand::seq::{IndexedRandom, SliceRandom};
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};
use serving::{Members, NodeId};

use super::{Message, Node};

/// Indirect probing starts after half of this time.
const PROBE_TIMEOUT: Duration = Duration::from_millis(200);
/// The number of peers that probe indirectly.
const INDIRECT_PROBES: usize = 2;
/// The number of nodes that must suspect a node before it is considered down.
const MIN_SUSPICIONS: usize = 2;

/// A probe message with the sender's suspicions piggybacked.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Gossip {
    kind: ProbeKind,
    suspicions: BTreeMap<NodeId, Suspicion>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
enum ProbeKind {
    /// A probe, possibly on behalf of another node.
    Ping { on_behalf_of: Option<NodeId> },
    /// Asks the receiver to probe the given node.
    PingRequest(NodeId),
    /// A direct or relayed reply to a probe.
    Ack { of: NodeId, on_behalf_of: Option<NodeId> },
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Suspicion {
    incarnation: u64,
    suspected_by: BTreeSet<NodeId>,
}

#[derive(Debug)]
pub(super) struct Detector {
    me: NodeId,
    members: BTreeSet<NodeId>,
    suspicions: BTreeMap<NodeId, Suspicion>,
    /// The members left to probe in this round.
    to_probe: Vec<NodeId>,
    pending: Option<PendingProbe>,
    rng: ChaCha8Rng,
}

#[derive(Debug)]
struct PendingProbe {
    target: NodeId,
    since: Duration,
    is_indirect: bool,
}

impl Detector {
    pub(super) fn new(me: NodeId, rng: &mut ChaCha8Rng) -> Self {
        use rand::SeedableRng;
        Detector {
            me,
            members: BTreeSet::new(),
            suspicions: BTreeMap::from([(me, Suspicion::default())]),
            to_probe: Vec::new(),
            pending: None,
            rng: ChaCha8Rng::from_rng(rng),
        }
    }

    pub(super) fn watch(&mut self, members: &Members) {
        self.members = members.keys().copied().collect();
        self.suspicions.retain(|id, _| members.contains_key(id) || *id == self.me);
        self.to_probe.clear();
        self.pending = None;
    }

    pub(super) fn is_down(&self, id: NodeId) -> bool {
        let others = self.members.iter().filter(|other| **other != id).count();
        let count = self.suspicions.get(&id).map_or(0, |suspicion| suspicion.suspected_by.len());
        count >= MIN_SUSPICIONS.min(others).max(1)
    }

    /// Advances the probe timer and returns the messages to send.
    fn tick(&mut self, now: Duration) -> Vec<(NodeId, ProbeKind)> {
        match &mut self.pending {
            Some(pending) if now >= pending.since + PROBE_TIMEOUT => {
                let target = pending.target;
                self.suspicions.entry(target).or_default().suspected_by.insert(self.me);
                self.pending = None;
            }
            Some(pending) if now >= pending.since + PROBE_TIMEOUT / 2 && !pending.is_indirect => {
                pending.is_indirect = true;
                let target = pending.target;
                let others = self.members.iter().filter(|id| **id != target && **id != self.me);
                let others: Vec<NodeId> = others.copied().collect();
                let some = others.choose_multiple(&mut self.rng, INDIRECT_PROBES);
                return some.map(|id| (*id, ProbeKind::PingRequest(target))).collect();
            }
            Some(_) => return Vec::new(),
            None => {}
        }
        if self.to_probe.is_empty() {
            self.to_probe = self.members.iter().copied().filter(|id| *id != self.me).collect();
            self.to_probe.shuffle(&mut self.rng);
        }
        let Some(target) = self.to_probe.pop() else { return Vec::new() };
        self.pending = Some(PendingProbe { target, since: now, is_indirect: false });
        vec![(target, ProbeKind::Ping { on_behalf_of: None })]
    }

    /// Merges the suspicions of another node.
    fn merge(&mut self, suspicions: BTreeMap<NodeId, Suspicion>) {
        for (id, received) in suspicions {
            if !self.members.contains(&id) && id != self.me {
                continue;
            }
            let known = self.suspicions.entry(id).or_default();
            if received.incarnation > known.incarnation {
                known.incarnation = received.incarnation;
                known.suspected_by = received.suspected_by;
            } else if received.incarnation == known.incarnation {
                known.suspected_by.extend(received.suspected_by);
            }
        }
        // Refute any suspicion of this node.
        let own = self.suspicions.entry(self.me).or_default();
        if !own.suspected_by.is_empty() {
            own.incarnation += 1;
            own.suspected_by.clear();
        }
    }

    fn on_ack(&mut self, id: NodeId) {
        if self.pending.as_ref().is_some_and(|pending| pending.target == id) {
            self.pending = None;
        }
    }
}

impl Node {
    /// Sends the probes that are due.
    pub(super) fn probe(&mut self) {
        for (to, kind) in self.detector.tick(self.now.monotonic) {
            self.send_gossip(to, kind);
        }
    }

    pub(super) fn on_gossip(&mut self, from: NodeId, gossip: Gossip) {
        self.detector.merge(gossip.suspicions);
        let me = self.config.id;
        match gossip.kind {
            ProbeKind::Ping { on_behalf_of } => {
                self.send_gossip(from, ProbeKind::Ack { of: me, on_behalf_of })
            }
            ProbeKind::PingRequest(target) => {
                self.send_gossip(target, ProbeKind::Ping { on_behalf_of: Some(from) })
            }
            ProbeKind::Ack { of, on_behalf_of: Some(requester) } if requester != me => {
                self.send_gossip(requester, ProbeKind::Ack { of, on_behalf_of: Some(requester) });
            }
            ProbeKind::Ack { of, .. } => self.detector.on_ack(of),
        }
    }

    fn send_gossip(&mut self, to: NodeId, kind: ProbeKind) {
        let suspicions = self.detector.suspicions.clone();
        self.send(to, Message::Rumours(Gossip { kind, suspicions }));
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    fn node(name: &str) -> NodeId {
        name.parse().expect("a name")
    }

    fn detector(me: &str, members: &[&str]) -> Detector {
        let mut detector = Detector::new(node(me), &mut ChaCha8Rng::seed_from_u64(1));
        detector.watch(&members.iter().map(|name| (node(name), String::new())).collect());
        detector
    }

    /// Runs probes without replies until the detector suspects all peers.
    fn probe_without_replies(detector: &mut Detector) {
        for tick in 0..100 {
            detector.tick(PROBE_TIMEOUT / 2 * tick);
        }
    }

    #[test]
    fn down_needs_two_suspicions_and_can_be_refuted() {
        let members = ["a", "b", "c"];
        let (mut a, mut b, mut c) =
            (detector("a", &members), detector("b", &members), detector("c", &members));
        probe_without_replies(&mut a);
        assert!(!a.is_down(node("c")));
        probe_without_replies(&mut b);
        a.merge(b.suspicions.clone());
        assert!(a.is_down(node("c")));
        c.merge(a.suspicions.clone());
        a.merge(c.suspicions.clone());
        assert!(!a.is_down(node("c")));
        // Suspicions of an earlier incarnation do not count.
        a.merge(b.suspicions.clone());
        assert!(!a.is_down(node("c")));
    }

    #[test]
    fn one_suspicion_suffices_with_two_nodes() {
        let mut a = detector("a", &["a", "b"]);
        probe_without_replies(&mut a);
        assert!(a.is_down(node("b")) && !a.is_down(node("a")));
    }
}
