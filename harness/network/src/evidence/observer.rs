//! A look at the conditions of links from inside the nodes.
//!
//! Datagrams go over a few links in small bursts until every condition that was
//! asked for has shown, or time is up.

use std::collections::{BTreeMap, HashSet};
use std::os::fd::{AsFd, OwnedFd};
use std::time::{Duration, Instant};

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

use super::kernel::Kernel;
use super::post::{self, Post, SAMPLE_BYTES, SAMPLE_FRAME_BYTES};
use super::symptoms::{ConditionEvidence, Symptom};
use super::watch::{Watch, longest_delay};
use crate::address;
use crate::conditions::Conditions;
use crate::endpoint::Endpoint;
use crate::fabric::Fabric;
use crate::partition::Partition;
use crate::switch::links::Vanished;

/// How long a look may take beside what the links themselves delay.
const TIME_LIMIT: Duration = Duration::from_secs(1);
/// Links that are looked at for each symptom.
const LINKS_PER_SYMPTOM: usize = 4;
/// Links without conditions that are looked at: all of those between five nodes.
const CALM_LINKS: usize = 20;
/// How often it is looked what has arrived.
const LOOK_EVERY_MS: u8 = 1;

/// Sends samples over links and looks at what arrives.
#[derive(Debug)]
pub(crate) struct Observer {
    /// By node.
    posts: Vec<Post>,
    kernels: Vec<Kernel>,
    /// Of the next sample.
    number: u32,
}

/// One look.
struct Look<'a> {
    fabric: &'a Fabric,
    watches: Vec<Watch>,
    /// The number of the first sample.
    first: u32,
    samples: Vec<Sample>,
    /// Samples that were seen to vanish, lest they count again.
    vanished: HashSet<u64>,
}

/// A datagram on its way.
struct Sample {
    watch: usize,
    sent: Instant,
    /// Bytes that its burst has put on the link before it.
    bytes_before: u64,
    arrivals: u32,
}

impl Observer {
    /// Binds the sockets, node by node, to the nodes' addresses.
    pub(crate) fn new(nodes: Vec<(OwnedFd, Kernel)>) -> std::io::Result<Self> {
        let mut observer = Self { posts: Vec::new(), kernels: Vec::new(), number: 0 };
        for (node, (socket, kernel)) in nodes.into_iter().enumerate() {
            observer.posts.push(Post::bind(socket, address::peer(node))?);
            observer.kernels.push(kernel);
        }
        Ok(observer)
    }

    /// Looks until everything that was expected has been seen, or time is up.
    pub(crate) fn observe(
        &mut self,
        expected: &BTreeMap<(usize, usize), Conditions>,
        partition: &Partition,
        fabric: &Fabric,
    ) -> ConditionEvidence {
        let started = Instant::now();
        let limit = TIME_LIMIT + expected.values().map(longest_delay).max().unwrap_or_default();
        let rules_agree = fabric.has_conditions(expected);
        let watches = self.choose(expected, partition, fabric);
        let mut look =
            Look { fabric, watches, first: self.number, samples: Vec::new(), vanished: HashSet::new() };
        while started.elapsed() < limit {
            let unsettled: Vec<_> = (0..look.watches.len()).filter(|&at| !look.is_settled(at)).collect();
            if unsettled.is_empty() {
                break;
            }
            for at in unsettled {
                if look.watches[at].next_burst <= Instant::now() {
                    self.send_burst(&mut look, at);
                }
            }
            self.collect(&mut look);
        }
        let is_expected = |symptom: &Symptom| expected.values().any(|link| symptom.is_of(link));
        let watches = look.watches.into_iter().filter(|watch| !watch.is_cut);
        ConditionEvidence {
            links: watches
                .map(|watch| {
                    let now = fabric.counts(watch.source, watch.destination);
                    watch.conclude(now)
                })
                .collect(),
            expected: Symptom::ALL.into_iter().filter(is_expected).collect(),
            rules_agree,
            took_us: started.elapsed().as_micros() as u64,
        }
    }

    /// A few links for each symptom, and some that are to be calm, around all nodes.
    fn choose(
        &self,
        expected: &BTreeMap<(usize, usize), Conditions>,
        partition: &Partition,
        fabric: &Fabric,
    ) -> Vec<Watch> {
        let nodes = self.posts.len();
        let around = (1..nodes).flat_map(|step| (0..nodes).map(move |from| (from, (from + step) % nodes)));
        let mut chosen = BTreeMap::<Symptom, usize>::new();
        let mut calm = 0;
        let mut watches = Vec::new();
        for link @ (source, destination) in around {
            if partition.cuts(Endpoint::Node(source), Endpoint::Node(destination)) {
                continue;
            }
            let expected = expected.get(&link).copied().unwrap_or_default();
            let is_wanted = if expected.is_calm() {
                calm += 1;
                calm <= CALM_LINKS
            } else {
                let symptoms = Symptom::ALL.into_iter().filter(|symptom| symptom.is_of(&expected));
                let mut is_wanted = false;
                for symptom in symptoms {
                    let links = chosen.entry(symptom).or_default();
                    is_wanted |= *links < LINKS_PER_SYMPTOM;
                    *links += 1;
                }
                is_wanted
            };
            if is_wanted {
                let before = fabric.counts(source, destination);
                watches.push(Watch::begin(link, expected, before, self.kernels[destination].rejected()));
            }
        }
        watches
    }

    fn send_burst(&mut self, look: &mut Look<'_>, at: usize) {
        let watch = &mut look.watches[at];
        let (from, to) = (&self.posts[watch.source], self.posts[watch.destination].address);
        let mut sent = 0;
        // What a full queue does not take is not sent; there will be more.
        while sent < watch.burst() && from.socket.send_to(&post::sample(self.number), to).is_ok() {
            let bytes_before = (sent * SAMPLE_FRAME_BYTES) as u64;
            look.samples.push(Sample { watch: at, sent: Instant::now(), bytes_before, arrivals: 0 });
            self.number = self.number.wrapping_add(1);
            sent += 1;
        }
        watch.has_sent(sent);
    }

    /// Waits a little, and takes what has arrived.
    fn collect(&self, look: &mut Look<'_>) {
        let mut sockets: Vec<_> =
            self.posts.iter().map(|post| PollFd::new(post.socket.as_fd(), PollFlags::POLLIN)).collect();
        // Interrupted or not, everything is looked at afterwards.
        let _ = poll(&mut sockets, PollTimeout::from(LOOK_EVERY_MS));
        let mut datagram = [0; SAMPLE_BYTES + 1];
        for post in &self.posts {
            while let Some(length) = post.receive(&mut datagram) {
                if let Some((number, is_whole)) = post::read_sample(&datagram[..length]) {
                    look.arrived(number, is_whole);
                }
            }
        }
        for watch in 0..look.watches.len() {
            look.look_for_vanished(watch, &self.kernels);
        }
    }
}

impl Look<'_> {
    /// Whether a link has shown all that it can be asked for.
    fn is_settled(&self, at: usize) -> bool {
        let watch = &self.watches[at];
        // Of what is luck, it is enough that somebody had it.
        let is_seen = |symptom: Symptom| {
            watch.has_seen(symptom)
                || !symptom.is_certain() && self.watches.iter().any(|other| other.has_seen(symptom))
        };
        let mut expected = Symptom::ALL.into_iter().filter(|symptom| symptom.is_of(&watch.expected));
        let has_answered = !watch.expected.is_calm() || watch.has_answered();
        watch.is_cut || has_answered && expected.all(is_seen)
    }

    fn arrived(&mut self, number: u32, is_whole: bool) {
        // Of an earlier look, if it is not there.
        let Some(sample) = self.samples.get_mut(number.wrapping_sub(self.first) as usize) else { return };
        let watch = &mut self.watches[sample.watch];
        sample.arrivals += 1;
        if sample.arrivals > 1 {
            watch.saw(Symptom::Duplicate);
            return;
        }
        if !is_whole {
            watch.saw(Symptom::Tamper);
        }
        watch.has_arrived(number, sample.sent.elapsed(), sample.bytes_before, self.fabric);
    }

    /// Looks which samples have vanished last on a link, and why.
    fn look_for_vanished(&mut self, at: usize, kernels: &[Kernel]) {
        let watch = &mut self.watches[at];
        for why in Vanished::ALL {
            let nonce = self.fabric.last_vanished(watch.source, watch.destination, why);
            let sample = self.samples.get((nonce as u32).wrapping_sub(self.first) as usize);
            let is_gone = post::is_sample(nonce) && sample.is_some_and(|sample| sample.arrivals == 0);
            if !is_gone || self.vanished.contains(&nonce) {
                continue;
            }
            match why {
                Vanished::Cut => watch.is_cut = true,
                Vanished::Lost => watch.saw(Symptom::Loss),
                Vanished::Overflowed => watch.saw(Symptom::Rate),
                Vanished::Corrupted => {
                    let rejected = kernels[watch.destination].rejected();
                    if rejected.is_some() && rejected <= watch.rejected_before {
                        // It is still on its way.
                        continue;
                    }
                    watch.saw(Symptom::Corrupt);
                }
            }
            self.vanished.insert(nonce);
        }
    }
}
