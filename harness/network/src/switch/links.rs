//! The rules and counters of the directed links between nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{PoisonError, RwLock, RwLockReadGuard};

use serde::Serialize;

use super::connections::ConnectionFaults;
use super::packet::Packet;
use super::watched::WatchedLinks;
use crate::conditions::Conditions;
use crate::datagram;
use crate::endpoint::Endpoint;
use crate::partition::{LinkState, Partition};

/// How to handle one frame on one link.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Decision<'a> {
    Pass,
    Drop,
    /// The frame waits until the link is released.
    Hold,
    /// The link's conditions determine the outcome.
    Shape(&'a Conditions),
}

/// The counters of a link since the network was created.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct LinkCounts {
    /// Frames delivered to the receiver.
    pub passed_frames: u64,
    /// Bytes delivered, including Ethernet headers.
    pub passed_bytes: u64,
    /// Frames dropped because the link was cut.
    pub dropped_frames: u64,
    /// The probes among the dropped frames. A bridge does not count these separately.
    pub dropped_probes: u64,
    /// Frames rejected by the receiver's kernel because the interface was down or its queue was full.
    pub refused_frames: u64,
    /// Frames held by a delay, a rate limit or earlier frames.
    pub delayed_frames: u64,
    /// Frames dropped by random loss.
    pub lost_frames: u64,
    /// Frames that were sent twice.
    pub duplicated_frames: u64,
    /// Frames that were held back so that others overtook them.
    pub reordered_frames: u64,
    /// Frames with a bit flip that checksums detect.
    pub corrupted_frames: u64,
    /// Frames with a modified payload and valid checksums.
    pub tampered_frames: u64,
    /// Frames dropped because a queue was full.
    pub overflowed_frames: u64,
    /// Frames queued on a held link, without probes.
    #[doc(hidden)]
    pub held_frames: u64,
    /// Probes queued on a held link.
    #[doc(hidden)]
    pub held_probes: u64,
    /// TCP and UDP payload delivered, without probes.
    #[doc(hidden)]
    pub payload_bytes: u64,
    /// TCP connections that the sender has accepted.
    #[doc(hidden)]
    pub connections: u64,
}

/// An amount of network traffic.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct Traffic {
    /// The number of frames.
    pub frames: u64,
    /// The number of bytes, including Ethernet headers.
    pub bytes: u64,
}

/// Identifies a per-link counter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Count {
    Passed,
    PassedBytes,
    /// The probes among the delivered frames.
    Probes,
    ProbeBytes,
    Dropped,
    /// The probes among the dropped frames.
    ProbesDropped,
    Refused,
    Delayed,
    Lost,
    Duplicated,
    Reordered,
    Corrupted,
    Tampered,
    Held,
    ProbesHeld,
    PayloadBytes,
    Connections,
    Overflowed,
}

/// A directed link between two nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Link {
    pub(crate) source: usize,
    pub(crate) destination: usize,
    /// The link's index in per-link tables.
    pub(crate) at: usize,
}

/// All directed links between `nodes` nodes.
#[derive(Debug)]
pub(crate) struct Links {
    nodes: usize,
    rules: RwLock<Rules>,
    counters: Vec<Counters>,
    pub(crate) connections: ConnectionFaults,
    pub(crate) watched: WatchedLinks,
}

#[derive(Debug)]
struct Rules {
    links: Vec<Rule>,
    /// Incremented whenever conditions or holds are set.
    generation: u64,
}

/// The configuration of one link.
#[derive(Debug, Default)]
struct Rule {
    state: LinkState,
    is_held: bool,
    conditions: Option<Box<Conditions>>,
    /// The generation in which this link's conditions last changed.
    generation: u64,
}

#[derive(Debug, Default)]
struct Counters {
    counts: [AtomicU64; Count::Overflowed as usize + 1],
    /// The nonce of the last dropped probe, indexed by `DropReason`.
    dropped: [AtomicU64; DropReason::ALL.len()],
}

/// Why a probe did not arrive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DropReason {
    /// The link was cut.
    Cut,
    /// Random loss.
    Lost,
    /// The queue was full.
    Overflowed,
    /// A bit was flipped, so the receiver should reject it.
    Corrupted,
}

impl DropReason {
    pub(crate) const ALL: [Self; 4] = [Self::Cut, Self::Lost, Self::Overflowed, Self::Corrupted];
}

/// A read lock on the rules of all links.
pub(super) struct Decisions<'a> {
    links: &'a Links,
    rules: RwLockReadGuard<'a, Rules>,
}

impl Links {
    /// Creates links that are open and have no conditions.
    pub(crate) fn new(nodes: usize) -> Self {
        Self {
            nodes,
            rules: RwLock::new(Rules {
                links: std::iter::repeat_with(Rule::default).take(nodes * nodes).collect(),
                generation: 0,
            }),
            counters: std::iter::repeat_with(Counters::default).take(nodes * nodes).collect(),
            connections: ConnectionFaults::default(),
            watched: WatchedLinks::default(),
        }
    }

    pub(crate) fn nodes(&self) -> usize {
        self.nodes
    }

    /// Atomically replaces the set of cut links between nodes.
    ///
    /// The switch holds [`Decisions`] while it handles a batch of frames, so no frame is subject to the
    /// previous partition after this returns.
    pub(crate) fn set(&self, partition: &Partition) {
        let mut rules = self.rules.write().unwrap_or_else(PoisonError::into_inner);
        for rule in &mut rules.links {
            rule.state = LinkState::Open;
        }
        for link in partition.links() {
            if let (Endpoint::Node(source), Endpoint::Node(destination)) = link {
                rules.links[self.link(source, destination).at].state = LinkState::Cut;
            }
        }
    }

    /// Atomically replaces the conditions of all links.
    pub(crate) fn set_conditions(&self, conditions: &BTreeMap<(usize, usize), Conditions>) {
        let mut rules = self.rules.write().unwrap_or_else(PoisonError::into_inner);
        rules.generation += 1;
        let generation = rules.generation;
        for (at, rule) in rules.links.iter_mut().enumerate() {
            let wanted = self.wanted(conditions, at);
            if rule.conditions.as_deref() != wanted {
                rule.conditions = wanted.copied().map(Box::new);
                rule.generation = generation;
            }
        }
    }

    /// Atomically replaces the set of held links.
    pub(crate) fn set_held(&self, held: &BTreeSet<(usize, usize)>) {
        let mut rules = self.rules.write().unwrap_or_else(PoisonError::into_inner);
        rules.generation += 1;
        for (at, rule) in rules.links.iter_mut().enumerate() {
            rule.is_held = held.contains(&(at / self.nodes, at % self.nodes));
        }
    }

    /// Returns whether exactly these conditions are configured.
    pub(crate) fn has_conditions(&self, expected: &BTreeMap<(usize, usize), Conditions>) -> bool {
        let rules = self.rules.read().unwrap_or_else(PoisonError::into_inner);
        let mut rules = rules.links.iter().enumerate();
        rules.all(|(at, rule)| rule.conditions.as_deref() == self.wanted(expected, at))
    }

    /// Looks up the conditions for the link with index `at`.
    fn wanted<'a>(
        &self,
        conditions: &'a BTreeMap<(usize, usize), Conditions>,
        at: usize,
    ) -> Option<&'a Conditions> {
        conditions.get(&(at / self.nodes, at % self.nodes)).filter(|wanted| !wanted.is_normal())
    }

    pub(super) fn decisions(&self) -> Decisions<'_> {
        Decisions { links: self, rules: self.rules.read().unwrap_or_else(PoisonError::into_inner) }
    }

    pub(crate) fn counts(&self, source: usize, destination: usize) -> LinkCounts {
        let counters = &self.counters[self.link(source, destination).at];
        let count = |count: Count| counters.counts[count as usize].load(Relaxed);
        LinkCounts {
            passed_frames: count(Count::Passed),
            passed_bytes: count(Count::PassedBytes),
            dropped_frames: count(Count::Dropped),
            dropped_probes: count(Count::ProbesDropped),
            refused_frames: count(Count::Refused),
            delayed_frames: count(Count::Delayed),
            lost_frames: count(Count::Lost),
            duplicated_frames: count(Count::Duplicated),
            reordered_frames: count(Count::Reordered),
            corrupted_frames: count(Count::Corrupted),
            tampered_frames: count(Count::Tampered),
            overflowed_frames: count(Count::Overflowed),
            held_frames: count(Count::Held),
            held_probes: count(Count::ProbesHeld),
            payload_bytes: count(Count::PayloadBytes),
            connections: count(Count::Connections),
        }
    }

    /// Returns the total traffic of all links, excluding probes.
    pub(crate) fn traffic(&self) -> Traffic {
        let sum = |count: Count| -> u64 {
            self.counters.iter().map(|counters| counters.counts[count as usize].load(Relaxed)).sum()
        };
        // Read the probe counters first, so that a concurrent probe cannot make the difference negative.
        let (probes, probe_bytes) = (sum(Count::Probes), sum(Count::ProbeBytes));
        Traffic { frames: sum(Count::Passed) - probes, bytes: sum(Count::PassedBytes) - probe_bytes }
    }

    /// Returns the nonce of the last probe or sample dropped on the link for this reason, or 0.
    pub(crate) fn last_dropped(&self, source: usize, destination: usize, reason: DropReason) -> u64 {
        self.counters[self.link(source, destination).at].dropped[reason as usize].load(Relaxed)
    }

    pub(crate) fn link(&self, source: usize, destination: usize) -> Link {
        assert!(
            source < self.nodes && destination < self.nodes,
            "link {source} to {destination} of {} nodes",
            self.nodes
        );
        Link { source, destination, at: source * self.nodes + destination }
    }
}

impl Decisions<'_> {
    /// Decides how to handle a frame, and counts it if it is dropped.
    pub(super) fn decide(&self, link: Link, frame: &[u8]) -> Decision<'_> {
        match &self.rules.links[link.at] {
            Rule { state: LinkState::Open, is_held: false, conditions: None, .. } => Decision::Pass,
            Rule { state: LinkState::Cut, .. } => {
                self.count(link, Count::Dropped);
                if datagram::is_probe_traffic(frame) {
                    self.count(link, Count::ProbesDropped);
                    self.record_drop(link, DropReason::Cut, frame);
                }
                Decision::Drop
            }
            // Reachability probes bypass link conditions, so that partitions can be verified on slow, lossy or
            // held links.
            _ if datagram::is_reachability_probe(frame) => Decision::Pass,
            Rule { is_held: true, .. } => Decision::Hold,
            Rule { conditions: Some(conditions), .. } => Decision::Shape(conditions),
        }
    }

    pub(super) fn is_open(&self, link: Link) -> bool {
        self.rules.links[link.at].state == LinkState::Open
    }

    pub(super) fn is_held(&self, link: Link) -> bool {
        self.rules.links[link.at].is_held
    }

    /// Returns whether no link has conditions.
    pub(super) fn all_normal(&self) -> bool {
        self.rules.links.iter().all(|rule| rule.conditions.is_none())
    }

    /// Returns how many times conditions or holds have been set.
    pub(super) fn generation(&self) -> u64 {
        self.rules.generation
    }

    /// Returns the generation of a link's conditions. Frames delayed under an older one are released.
    pub(super) fn generation_of(&self, link: Link) -> u64 {
        self.rules.links[link.at].generation
    }

    pub(crate) fn count(&self, link: Link, what: Count) {
        self.add(link, what, 1);
    }

    /// Counts a frame as delivered, or as rejected by the receiver.
    pub(super) fn count_delivery(&self, link: Link, frame: &[u8], taken: bool) {
        if taken {
            self.add(link, Count::Passed, 1);
            self.add(link, Count::PassedBytes, frame.len() as u64);
            if datagram::is_probe_traffic(frame) {
                self.add(link, Count::Probes, 1);
                self.add(link, Count::ProbeBytes, frame.len() as u64);
            } else if let Some(packet) = Packet::parse(frame) {
                self.add(link, Count::PayloadBytes, packet.payload_bytes(frame) as u64);
                if packet.accepts_connection(frame) {
                    self.count(link, Count::Connections);
                }
            }
        } else {
            self.add(link, Count::Refused, 1);
        }
    }

    /// Records the nonce of a dropped frame if it is a probe or sample.
    pub(super) fn record_drop(&self, link: Link, reason: DropReason, frame: &[u8]) {
        if let Some(nonce) = datagram::nonce_in_frame(frame) {
            self.links.counters[link.at].dropped[reason as usize].store(nonce, Relaxed);
        }
    }

    fn add(&self, link: Link, what: Count, amount: u64) {
        self.links.counters[link.at].counts[what as usize].fetch_add(amount, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_partition_replaces_the_previous_one() {
        let links = Links::new(3);
        let cut = |source, destination| -> Partition {
            [(Endpoint::Node(source), Endpoint::Node(destination))].into_iter().collect()
        };
        links.set(&cut(0, 1));
        links.set(&cut(1, 2));
        let decisions = links.decisions();
        assert_eq!(decisions.decide(links.link(0, 1), &[0; 60]), Decision::Pass);
        assert_eq!(decisions.decide(links.link(1, 2), &[0; 60]), Decision::Drop);
        assert_eq!(decisions.decide(links.link(2, 1), &[0; 60]), Decision::Pass);
    }

    #[test]
    fn only_cut_links_count_dropped_frames() {
        let links = Links::new(2);
        assert_eq!(links.decisions().decide(links.link(0, 1), &[0; 60]), Decision::Pass);
        links.set(&[(Endpoint::Node(0), Endpoint::Node(1))].into_iter().collect());
        assert_eq!(links.decisions().decide(links.link(0, 1), &[0; 60]), Decision::Drop);
        assert_eq!(links.decisions().decide(links.link(1, 0), &[0; 60]), Decision::Pass);
        assert_eq!(links.counts(0, 1).dropped_frames, 1);
        assert_eq!(links.counts(1, 0).dropped_frames, 0);
    }

    #[test]
    fn conditions_apply_to_listed_links_unless_cut() {
        let links = Links::new(3);
        let lossy = Conditions { corrupt: 0.5, ..Conditions::default() };
        links.set_conditions(&BTreeMap::from([((0, 1), lossy), ((1, 0), Conditions::default())]));
        links.set_conditions(&BTreeMap::from([((0, 1), lossy), ((0, 2), lossy)]));
        links.set(&[(Endpoint::Node(0), Endpoint::Node(2))].into_iter().collect());
        let decisions = links.decisions();
        assert_eq!(decisions.decide(links.link(0, 1), &[0; 60]), Decision::Shape(&lossy));
        assert_eq!(decisions.decide(links.link(0, 2), &[0; 60]), Decision::Drop);
        assert_eq!(decisions.decide(links.link(1, 0), &[0; 60]), Decision::Pass);
        // Setting the same conditions again keeps the generation.
        let generations =
            [(0, 1), (0, 2), (1, 0)].map(|(from, to)| decisions.generation_of(links.link(from, to)));
        assert_eq!(generations, [1, 2, 0]);
    }
}
