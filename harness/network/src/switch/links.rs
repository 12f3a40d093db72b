//! The directed links between nodes: the one place that decides what becomes of
//! a frame, and what it counted.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{PoisonError, RwLock, RwLockReadGuard};

use serde::Serialize;

use crate::conditions::Conditions;
use crate::datagram;
use crate::endpoint::Endpoint;
use crate::partition::{LinkState, Partition};

/// What is to become of one frame on one link.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Decision<'a> {
    Pass,
    Drop,
    /// It depends on the conditions, and on chance.
    Shape(&'a Conditions),
}

/// What a link has carried since the network was made.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct LinkCounts {
    /// Frames handed to the receiver.
    pub passed_frames: u64,
    /// Bytes of those, with their ethernet headers.
    pub passed_bytes: u64,
    /// Frames that vanished because the link was cut.
    pub dropped_frames: u64,
    /// Of those, probes of ours. A bridge does not tell them apart.
    pub dropped_probes: u64,
    /// Frames that the receiver's kernel would not take: its interface was
    /// down, or its queue was full.
    pub refused_frames: u64,
    /// Frames that had to wait, for a delay, a rate or those before them.
    pub delayed_frames: u64,
    /// Frames that vanished by chance.
    pub lost_frames: u64,
    /// Frames that were sent twice.
    pub duplicated_frames: u64,
    /// Frames that were held back so that others overtook them.
    pub reordered_frames: u64,
    /// Frames with a flipped bit that checksums tell.
    pub corrupted_frames: u64,
    /// Frames whose payload was changed without a trace.
    pub tampered_frames: u64,
    /// Frames that vanished because too many waited before them.
    pub overflowed_frames: u64,
}

/// Frames and their bytes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct Traffic {
    /// How many frames.
    pub frames: u64,
    /// Their bytes, with their ethernet headers.
    pub bytes: u64,
}

/// What is counted of each link.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Count {
    Passed,
    PassedBytes,
    /// Of those that passed, probes of ours.
    Probes,
    ProbeBytes,
    Dropped,
    /// Of those that were dropped, probes of ours.
    ProbesDropped,
    Refused,
    Delayed,
    Lost,
    Duplicated,
    Reordered,
    Corrupted,
    Tampered,
    Overflowed,
}

/// A directed link between two nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Link {
    pub(crate) source: usize,
    pub(crate) destination: usize,
    /// Where it stands in a table of all links.
    pub(crate) at: usize,
}

/// All directed links between `nodes` nodes.
#[derive(Debug)]
pub(crate) struct Links {
    nodes: usize,
    rules: RwLock<Rules>,
    counters: Vec<Counters>,
}

/// How all links treat frames.
#[derive(Debug)]
struct Rules {
    links: Vec<Rule>,
    /// How often conditions have changed.
    generation: u64,
}

/// How one link treats frames.
#[derive(Debug, Default)]
struct Rule {
    state: LinkState,
    conditions: Option<Box<Conditions>>,
    /// Which edition its conditions are of.
    generation: u64,
}

#[derive(Debug, Default)]
struct Counters {
    counts: [AtomicU64; Count::Overflowed as usize + 1],
    /// The nonce of the last probe that vanished on it, by why it did.
    dropped: [AtomicU64; DropReason::ALL.len()],
}

/// Why a probe did not arrive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DropReason {
    /// The link was cut.
    Cut,
    /// Chance would have it.
    Lost,
    /// Too many waited before it.
    Overflowed,
    /// It was sent with a flipped bit, which the receiver must notice.
    Corrupted,
}

impl DropReason {
    pub(crate) const ALL: [Self; 4] = [Self::Cut, Self::Lost, Self::Overflowed, Self::Corrupted];
}

/// The rules of all links, unchanging for as long as this is held.
pub(super) struct Decisions<'a> {
    links: &'a Links,
    rules: RwLockReadGuard<'a, Rules>,
}

impl Links {
    /// Links that are all open and calm.
    pub(crate) fn new(nodes: usize) -> Self {
        Self {
            nodes,
            rules: RwLock::new(Rules {
                links: std::iter::repeat_with(Rule::default).take(nodes * nodes).collect(),
                generation: 0,
            }),
            counters: std::iter::repeat_with(Counters::default).take(nodes * nodes).collect(),
        }
    }

    pub(crate) fn nodes(&self) -> usize {
        self.nodes
    }

    /// Cuts exactly the links between nodes that `partition` cuts, all at once.
    ///
    /// The switch holds [`Decisions`] while it handles a batch of frames, so
    /// once this has returned no frame is judged by the former states.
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

    /// Gives exactly these links conditions, all at once, as [`Links::set`] cuts them.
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

    /// Whether exactly these links have conditions.
    pub(crate) fn has_conditions(&self, expected: &BTreeMap<(usize, usize), Conditions>) -> bool {
        let rules = self.rules.read().unwrap_or_else(PoisonError::into_inner);
        let mut rules = rules.links.iter().enumerate();
        rules.all(|(at, rule)| rule.conditions.as_deref() == self.wanted(expected, at))
    }

    /// What the link at this place is to have.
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
        }
    }

    /// What all of them have carried, but for probes of ours.
    pub(crate) fn traffic(&self) -> Traffic {
        let sum = |count: Count| -> u64 {
            self.counters.iter().map(|counters| counters.counts[count as usize].load(Relaxed)).sum()
        };
        // Ours first: one that passes meanwhile must not make the difference negative.
        let (probes, probe_bytes) = (sum(Count::Probes), sum(Count::ProbeBytes));
        Traffic { frames: sum(Count::Passed) - probes, bytes: sum(Count::PassedBytes) - probe_bytes }
    }

    /// The nonce of the last probe that vanished on the link for this reason, 0
    /// before any.
    pub(crate) fn last_dropped(&self, source: usize, destination: usize, reason: DropReason) -> u64 {
        self.counters[self.link(source, destination).at].dropped[reason as usize].load(Relaxed)
    }

    /// The link from one node to another.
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
    /// Decides about one frame, and counts it if it is to vanish.
    pub(super) fn decide(&self, link: Link, frame: &[u8]) -> Decision<'_> {
        match &self.rules.links[link.at] {
            Rule { state: LinkState::Open, conditions: None, .. } => Decision::Pass,
            Rule { state: LinkState::Cut, .. } => {
                self.count(link, Count::Dropped);
                if datagram::is_probe_traffic(frame) {
                    self.count(link, Count::ProbesDropped);
                    self.record_drop(link, DropReason::Cut, frame);
                }
                Decision::Drop
            }
            // Probes for cuts ask who reaches whom, and must be answered on slow
            // and lossy links too.
            Rule { conditions: Some(_), .. } if datagram::is_reachability_probe(frame) => Decision::Pass,
            Rule { conditions: Some(conditions), .. } => Decision::Shape(conditions),
        }
    }

    /// Whether no link has conditions.
    pub(super) fn all_normal(&self) -> bool {
        self.rules.links.iter().all(|rule| rule.conditions.is_none())
    }

    /// How often conditions have changed, on whatever link.
    pub(super) fn generation(&self) -> u64 {
        self.rules.generation
    }

    /// Which edition the conditions of a link are of. Frames that former ones hold
    /// back are let go.
    pub(super) fn generation_of(&self, link: Link) -> u64 {
        self.rules.links[link.at].generation
    }

    /// Counts something that happened to a frame.
    pub(crate) fn count(&self, link: Link, what: Count) {
        self.add(link, what, 1);
    }

    /// Counts a frame that the receiver has, or would not take.
    pub(super) fn count_delivery(&self, link: Link, frame: &[u8], taken: bool) {
        if taken {
            self.add(link, Count::Passed, 1);
            self.add(link, Count::PassedBytes, frame.len() as u64);
            if datagram::is_probe_traffic(frame) {
                self.add(link, Count::Probes, 1);
                self.add(link, Count::ProbeBytes, frame.len() as u64);
            }
        } else {
            self.add(link, Count::Refused, 1);
        }
    }

    /// Remembers that a frame has vanished, if it was a probe.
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
    fn setting_a_grudge_replaces_the_one_before() {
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
    fn only_what_a_cut_link_is_given_counts_as_dropped() {
        let links = Links::new(2);
        assert_eq!(links.decisions().decide(links.link(0, 1), &[0; 60]), Decision::Pass);
        links.set(&[(Endpoint::Node(0), Endpoint::Node(1))].into_iter().collect());
        assert_eq!(links.decisions().decide(links.link(0, 1), &[0; 60]), Decision::Drop);
        assert_eq!(links.decisions().decide(links.link(1, 0), &[0; 60]), Decision::Pass);
        assert_eq!(links.counts(0, 1).dropped_frames, 1);
        assert_eq!(links.counts(1, 0).dropped_frames, 0);
    }

    #[test]
    fn exactly_the_links_named_have_conditions_and_a_cut_comes_first() {
        let links = Links::new(3);
        let lossy = Conditions { corrupt: 0.5, ..Conditions::default() };
        links.set_conditions(&BTreeMap::from([((0, 1), lossy), ((1, 0), Conditions::default())]));
        links.set_conditions(&BTreeMap::from([((0, 1), lossy), ((0, 2), lossy)]));
        links.set(&[(Endpoint::Node(0), Endpoint::Node(2))].into_iter().collect());
        let decisions = links.decisions();
        assert_eq!(decisions.decide(links.link(0, 1), &[0; 60]), Decision::Shape(&lossy));
        assert_eq!(decisions.decide(links.link(0, 2), &[0; 60]), Decision::Drop);
        assert_eq!(decisions.decide(links.link(1, 0), &[0; 60]), Decision::Pass);
        // What was said again has not changed.
        let generations =
            [(0, 1), (0, 2), (1, 0)].map(|(from, to)| decisions.generation_of(links.link(from, to)));
        assert_eq!(generations, [1, 2, 0]);
    }
}
