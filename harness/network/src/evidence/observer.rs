//! Verifies link conditions from inside the nodes' namespaces.
//!
//! The observer sends small bursts of datagrams over a few links until it has seen every expected
//! condition or times out.

use std::collections::{BTreeMap, HashSet};
use std::os::fd::{AsFd, OwnedFd};
use std::time::{Duration, Instant};

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

use super::link_monitor::{LinkMonitor, longest_delay};
use super::symptoms::{ConditionEvidence, Symptom};
use crate::address;
use crate::conditions::Conditions;
use crate::datagram::{self, ProbeSocket, SAMPLE_BYTES, SAMPLE_FRAME_BYTES};
use crate::endpoint::Endpoint;
use crate::fabric::Fabric;
use crate::kernel_counters::KernelCounters;
use crate::partition::Partition;
use crate::switch::links::DropReason;

/// The time limit of an observation, in addition to the configured delay.
const TIME_LIMIT: Duration = Duration::from_secs(1);
/// The number of links sampled for each symptom.
const LINKS_PER_SYMPTOM: usize = 4;
/// The number of links without conditions to sample. This covers all links between five nodes.
const NORMAL_LINKS: usize = 20;
const POLL_INTERVAL_MS: u8 = 1;

/// Sends sample datagrams over links and examines what arrives.
#[derive(Debug)]
pub(crate) struct Observer {
    /// Indexed by node.
    sockets: Vec<ProbeSocket>,
    kernels: Vec<KernelCounters>,
    /// The number of the next sample.
    number: u32,
    /// The held links, each with the sample that waits on it.
    pub(super) held: BTreeMap<(usize, usize), Option<u32>>,
}

/// An observation in progress.
struct Observation<'a> {
    fabric: &'a Fabric,
    monitors: Vec<LinkMonitor>,
    /// The number of the first sample.
    first: u32,
    samples: Vec<Sample>,
    /// The samples already counted as dropped.
    dropped: HashSet<u64>,
}

/// A datagram that has been sent.
struct Sample {
    monitor: usize,
    sent: Instant,
    /// The number of bytes sent before it in the same burst.
    bytes_before: u64,
    burst_began: Instant,
    arrivals: u32,
}

impl Observer {
    /// Binds each socket to its node's address.
    pub(crate) fn new(nodes: Vec<(OwnedFd, KernelCounters)>) -> std::io::Result<Self> {
        let mut observer =
            Self { sockets: Vec::new(), kernels: Vec::new(), number: 0, held: BTreeMap::new() };
        for (node, (socket, kernel)) in nodes.into_iter().enumerate() {
            observer.sockets.push(ProbeSocket::bind(socket, address::peer(node))?);
            observer.kernels.push(kernel);
        }
        Ok(observer)
    }

    /// Samples links until every expected symptom has been seen or the time limit is reached.
    pub(crate) fn observe(
        &mut self,
        expected: &BTreeMap<(usize, usize), Conditions>,
        partition: &Partition,
        fabric: &Fabric,
    ) -> ConditionEvidence {
        let started = Instant::now();
        let limit = TIME_LIMIT + expected.values().map(longest_delay).max().unwrap_or_default();
        let rules_agree = fabric.has_conditions(expected);
        let monitors = self.choose(expected, partition, fabric);
        let mut observation = Observation {
            fabric,
            monitors,
            first: self.number,
            samples: Vec::new(),
            dropped: HashSet::new(),
        };
        while started.elapsed() < limit {
            let unsettled: Vec<_> =
                (0..observation.monitors.len()).filter(|&at| !observation.is_settled(at)).collect();
            if unsettled.is_empty() {
                break;
            }
            for at in unsettled {
                if observation.monitors[at].next_burst <= Instant::now() {
                    self.send_burst(&mut observation, at);
                }
            }
            self.collect(&mut observation);
        }
        let unheld = || expected.iter().filter(|(link, _)| !self.held.contains_key(link));
        let is_expected = |symptom: &Symptom| unheld().any(|(_, link)| symptom.is_caused_by(link));
        let monitors = observation.monitors.into_iter().filter(|monitor| !monitor.is_cut);
        ConditionEvidence {
            links: monitors
                .map(|monitor| {
                    let now = fabric.counts(monitor.source, monitor.destination);
                    monitor.conclude(now)
                })
                .collect(),
            expected: Symptom::ALL.into_iter().filter(is_expected).collect(),
            rules_agree,
            took_us: started.elapsed().as_micros() as u64,
        }
    }

    /// Chooses a few links for each symptom and some without conditions, spread over all nodes.
    fn choose(
        &self,
        expected: &BTreeMap<(usize, usize), Conditions>,
        partition: &Partition,
        fabric: &Fabric,
    ) -> Vec<LinkMonitor> {
        let nodes = self.sockets.len();
        let around = (1..nodes).flat_map(|step| (0..nodes).map(move |from| (from, (from + step) % nodes)));
        let mut chosen = BTreeMap::<Symptom, usize>::new();
        let mut normal = 0;
        let mut monitors = Vec::new();
        for link @ (source, destination) in around {
            if partition.cuts(Endpoint::Node(source), Endpoint::Node(destination))
                || self.held.contains_key(&link)
            {
                continue;
            }
            let expected = expected.get(&link).copied().unwrap_or_default();
            let is_wanted = if expected.is_normal() {
                normal += 1;
                normal <= NORMAL_LINKS
            } else {
                let symptoms = Symptom::ALL.into_iter().filter(|symptom| symptom.is_caused_by(&expected));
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
                monitors.push(LinkMonitor::begin(
                    link,
                    expected,
                    before,
                    self.kernels[destination].rejected(),
                ));
            }
        }
        monitors
    }

    fn send_burst(&mut self, observation: &mut Observation<'_>, at: usize) {
        let monitor = &mut observation.monitors[at];
        let (from, to) = (&self.sockets[monitor.source], self.sockets[monitor.destination].address);
        let (mut sent, burst_began) = (0, Instant::now());
        // A full send queue ends this burst early. More bursts will follow.
        while sent < monitor.burst() && from.socket.send_to(&datagram::sample(self.number), to).is_ok() {
            let bytes_before = (sent * SAMPLE_FRAME_BYTES) as u64;
            observation.samples.push(Sample {
                monitor: at,
                sent: Instant::now(),
                bytes_before,
                burst_began,
                arrivals: 0,
            });
            self.number = self.number.wrapping_add(1);
            sent += 1;
        }
        monitor.record_burst(sent);
    }

    /// Sends one sample and returns its number.
    pub(super) fn send_sample(&mut self, (from, to): (usize, usize)) -> u32 {
        let number = self.number;
        self.number = number.wrapping_add(1);
        // A sample that was not sent is never seen, which the caller reports.
        let _ = self.sockets[from].socket.send_to(&datagram::sample(number), self.sockets[to].address);
        number
    }

    /// Waits briefly, and passes on the number of each sample that has arrived and whether it is intact.
    pub(super) fn receive(&self, mut arrived: impl FnMut(u32, bool)) {
        let mut sockets: Vec<_> =
            self.sockets.iter().map(|socket| PollFd::new(socket.socket.as_fd(), PollFlags::POLLIN)).collect();
        // An interrupted poll is harmless, because all sockets are read below.
        let _ = poll(&mut sockets, PollTimeout::from(POLL_INTERVAL_MS));
        let mut datagram = [0; SAMPLE_BYTES + 1];
        for socket in &self.sockets {
            while let Some(length) = socket.receive(&mut datagram) {
                if let Some((number, is_intact)) = datagram::read_sample(&datagram[..length]) {
                    arrived(number, is_intact);
                }
            }
        }
    }

    fn collect(&self, observation: &mut Observation<'_>) {
        self.receive(|number, is_intact| observation.arrived(number, is_intact));
        for monitor in 0..observation.monitors.len() {
            observation.record_drops(monitor, &self.kernels);
        }
    }
}

impl Observation<'_> {
    /// Returns whether a link needs no more samples.
    fn is_settled(&self, at: usize) -> bool {
        let monitor = &self.monitors[at];
        // A probabilistic symptom only has to appear on one link.
        let is_seen = |symptom: Symptom| {
            monitor.has_seen(symptom)
                || !symptom.is_deterministic() && self.monitors.iter().any(|other| other.has_seen(symptom))
        };
        let mut expected = Symptom::ALL.into_iter().filter(|symptom| symptom.is_caused_by(&monitor.expected));
        let has_enough_samples = !monitor.expected.is_normal() || monitor.has_enough_samples();
        monitor.is_cut || has_enough_samples && expected.all(is_seen)
    }

    fn arrived(&mut self, number: u32, is_intact: bool) {
        // An unknown number belongs to an earlier observation.
        let Some(sample) = self.samples.get_mut(number.wrapping_sub(self.first) as usize) else { return };
        let monitor = &mut self.monitors[sample.monitor];
        sample.arrivals += 1;
        if sample.arrivals > 1 {
            monitor.record(Symptom::Duplicate);
            return;
        }
        if !is_intact {
            monitor.record(Symptom::Tamper);
        }
        let (latency, since_burst) = (sample.sent.elapsed(), sample.burst_began.elapsed());
        monitor.record_arrival(number, latency, since_burst, sample.bytes_before, self.fabric);
    }

    /// Records the samples most recently dropped on a link, by reason.
    fn record_drops(&mut self, at: usize, kernels: &[KernelCounters]) {
        let monitor = &mut self.monitors[at];
        for reason in DropReason::ALL {
            let nonce = self.fabric.last_dropped(monitor.source, monitor.destination, reason);
            let sample = self.samples.get((nonce as u32).wrapping_sub(self.first) as usize);
            let is_gone = datagram::is_sample(nonce) && sample.is_some_and(|sample| sample.arrivals == 0);
            if !is_gone || self.dropped.contains(&nonce) {
                continue;
            }
            match reason {
                DropReason::Cut => monitor.is_cut = true,
                DropReason::Lost => monitor.record(Symptom::Loss),
                DropReason::Overflowed => monitor.record(Symptom::Rate),
                DropReason::Corrupted => {
                    let rejected = kernels[monitor.destination].rejected();
                    if rejected.is_some() && rejected <= monitor.rejected_before {
                        // The corrupted sample has not reached the receiver yet.
                        continue;
                    }
                    monitor.record(Symptom::Corrupt);
                }
            }
            self.dropped.insert(nonce);
        }
    }
}
