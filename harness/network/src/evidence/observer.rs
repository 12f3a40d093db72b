//! A look at the conditions of links from inside the nodes.
//!
//! Datagrams go over a few links in small bursts until every condition that was
//! asked for has shown, or time is up.

use std::collections::{BTreeMap, HashSet};
use std::os::fd::{AsFd, OwnedFd};
use std::time::{Duration, Instant};

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

use super::kernel::KernelCounters;
use super::link_monitor::{LinkMonitor, longest_delay};
use super::symptoms::{ConditionEvidence, Symptom};
use crate::address;
use crate::conditions::Conditions;
use crate::datagram::{self, ProbeSocket, SAMPLE_BYTES, SAMPLE_FRAME_BYTES};
use crate::endpoint::Endpoint;
use crate::fabric::Fabric;
use crate::partition::Partition;
use crate::switch::links::DropReason;

/// How long a look may take beside what the links themselves delay.
const TIME_LIMIT: Duration = Duration::from_secs(1);
/// Links that are looked at for each symptom.
const LINKS_PER_SYMPTOM: usize = 4;
/// Links without conditions that are looked at: all of those between five nodes.
const NORMAL_LINKS: usize = 20;
/// How often it is looked what has arrived.
const POLL_INTERVAL_MS: u8 = 1;

/// Sends samples over links and looks at what arrives.
#[derive(Debug)]
pub(crate) struct Observer {
    /// By node.
    sockets: Vec<ProbeSocket>,
    kernels: Vec<KernelCounters>,
    /// Of the next sample.
    number: u32,
}

/// One look.
struct Observation<'a> {
    fabric: &'a Fabric,
    monitors: Vec<LinkMonitor>,
    /// The number of the first sample.
    first: u32,
    samples: Vec<Sample>,
    /// Samples that were seen to vanish, lest they count again.
    dropped: HashSet<u64>,
}

/// A datagram on its way.
struct Sample {
    monitor: usize,
    sent: Instant,
    /// Bytes that its burst has put on the link before it.
    bytes_before: u64,
    arrivals: u32,
}

impl Observer {
    /// Binds the sockets, node by node, to the nodes' addresses.
    pub(crate) fn new(nodes: Vec<(OwnedFd, KernelCounters)>) -> std::io::Result<Self> {
        let mut observer = Self { sockets: Vec::new(), kernels: Vec::new(), number: 0 };
        for (node, (socket, kernel)) in nodes.into_iter().enumerate() {
            observer.sockets.push(ProbeSocket::bind(socket, address::peer(node))?);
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
        let is_expected = |symptom: &Symptom| expected.values().any(|link| symptom.is_caused_by(link));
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

    /// A few links for each symptom, and some that are to be calm, around all nodes.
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
            if partition.cuts(Endpoint::Node(source), Endpoint::Node(destination)) {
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
        let mut sent = 0;
        // What a full queue does not take is not sent; there will be more.
        while sent < monitor.burst() && from.socket.send_to(&datagram::sample(self.number), to).is_ok() {
            let bytes_before = (sent * SAMPLE_FRAME_BYTES) as u64;
            observation.samples.push(Sample { monitor: at, sent: Instant::now(), bytes_before, arrivals: 0 });
            self.number = self.number.wrapping_add(1);
            sent += 1;
        }
        monitor.record_burst(sent);
    }

    /// Waits a little, and takes what has arrived.
    fn collect(&self, observation: &mut Observation<'_>) {
        let mut sockets: Vec<_> =
            self.sockets.iter().map(|socket| PollFd::new(socket.socket.as_fd(), PollFlags::POLLIN)).collect();
        // Interrupted or not, everything is looked at afterwards.
        let _ = poll(&mut sockets, PollTimeout::from(POLL_INTERVAL_MS));
        let mut datagram = [0; SAMPLE_BYTES + 1];
        for socket in &self.sockets {
            while let Some(length) = socket.receive(&mut datagram) {
                if let Some((number, is_intact)) = datagram::read_sample(&datagram[..length]) {
                    observation.arrived(number, is_intact);
                }
            }
        }
        for monitor in 0..observation.monitors.len() {
            observation.record_drops(monitor, &self.kernels);
        }
    }
}

impl Observation<'_> {
    /// Whether a link has shown all that it can be asked for.
    fn is_settled(&self, at: usize) -> bool {
        let monitor = &self.monitors[at];
        // Of what is luck, it is enough that somebody had it.
        let is_seen = |symptom: Symptom| {
            monitor.has_seen(symptom)
                || !symptom.is_deterministic() && self.monitors.iter().any(|other| other.has_seen(symptom))
        };
        let mut expected = Symptom::ALL.into_iter().filter(|symptom| symptom.is_caused_by(&monitor.expected));
        let has_enough_samples = !monitor.expected.is_normal() || monitor.has_enough_samples();
        monitor.is_cut || has_enough_samples && expected.all(is_seen)
    }

    fn arrived(&mut self, number: u32, is_intact: bool) {
        // Of an earlier look, if it is not there.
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
        monitor.record_arrival(number, sample.sent.elapsed(), sample.bytes_before, self.fabric);
    }

    /// Looks which samples have vanished last on a link, and why.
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
                        // It is still on its way.
                        continue;
                    }
                    monitor.record(Symptom::Corrupt);
                }
            }
            self.dropped.insert(nonce);
        }
    }
}
