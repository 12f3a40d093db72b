//! Probes that test whether links are cut.

use std::collections::HashMap;
use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::{AsFd, OwnedFd};
use std::time::{Duration, Instant};

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

use super::cuts::{Finding, LinkEvidence};
use crate::address;
use crate::clients::Lane;
use crate::datagram::{self, ProbeSocket};
use crate::endpoint::Endpoint;
use crate::fabric::Fabric;
use crate::partition::LinkState;

/// The remaining probes are abandoned after this long without a new result. A large round on a busy
/// machine may take longer in total.
const IDLE_TIMEOUT: Duration = Duration::from_millis(500);
/// The time limit of a whole round.
const ROUND_LIMIT: Duration = Duration::from_secs(5);
/// Probes are resent because a busy node may lose one to a full queue.
const RESEND_INTERVAL: Duration = Duration::from_millis(100);
/// If drops cannot be observed, a probe counts as dropped after this long.
const ASSUME_DROPPED_AFTER: Duration = Duration::from_millis(100);
const POLL_INTERVAL_MS: u8 = 1;

/// Sends probes and collects what arrives.
#[derive(Debug)]
pub(crate) struct Prober {
    /// The socket on each node's `eth0`.
    peers: Vec<ProbeSocket>,
    /// The socket on each node's `ctl0`.
    controls: Vec<ProbeSocket>,
    /// The controller's socket for each node. It is bound to the wildcard address, so the lane
    /// determines the source address, as it does for clients.
    controllers: Vec<ProbeSocket>,
    lanes: Vec<Lane>,
    next_nonce: u64,
}

/// The sockets of one node, not bound yet.
pub(crate) struct NodeSockets {
    pub(crate) peer: OwnedFd,
    pub(crate) control: OwnedFd,
    pub(crate) controller: OwnedFd,
}

/// A probe on one link and its result so far.
struct LinkProbe {
    source: Endpoint,
    destination: Endpoint,
    expected: LinkState,
    nonce: u64,
    sent: Instant,
    ignored_before: Option<u64>,
    found: Option<Finding>,
}

impl LinkProbe {
    fn to_or_from_clients(&self) -> bool {
        !self.source.is_node() || !self.destination.is_node()
    }
}

impl Prober {
    /// Binds each socket to its node's address.
    pub(crate) fn new(nodes: Vec<NodeSockets>, lanes: Vec<Lane>) -> std::io::Result<Self> {
        let (peers, controls, controllers) = (Vec::new(), Vec::new(), Vec::new());
        let mut prober = Self { peers, controls, controllers, lanes, next_nonce: 1 };
        for (node, sockets) in nodes.into_iter().enumerate() {
            prober.peers.push(ProbeSocket::bind(sockets.peer, address::peer(node))?);
            prober.controls.push(ProbeSocket::bind(sockets.control, address::control(node))?);
            prober.controllers.push(ProbeSocket::bind(sockets.controller, Ipv4Addr::UNSPECIFIED)?);
        }
        Ok(prober)
    }

    /// Probes all `wanted` links concurrently and returns the outcome of each probe.
    ///
    /// `ignored_frames` is the number of frames that the receiver of a client
    /// link has ignored so far.
    pub(crate) fn examine(
        &mut self,
        wanted: &[(Endpoint, Endpoint, LinkState)],
        fabric: &Fabric,
        mut ignored_frames: impl FnMut(Endpoint, Endpoint) -> Option<u64>,
    ) -> Vec<LinkEvidence> {
        let mut probes = Vec::with_capacity(wanted.len());
        let mut by_nonce = HashMap::with_capacity(wanted.len());
        for &(source, destination, expected) in wanted {
            let mut probe = LinkProbe {
                source,
                destination,
                expected,
                nonce: self.next_nonce,
                sent: Instant::now(),
                ignored_before: None,
                found: None,
            };
            self.next_nonce += 1;
            if probe.to_or_from_clients() {
                probe.ignored_before = ignored_frames(source, destination);
                probe.sent = Instant::now();
            }
            self.send(&mut probe);
            by_nonce.insert(probe.nonce, probes.len());
            probes.push(probe);
        }

        let begun = Instant::now();
        let (mut sent, mut last_progress, mut open_before) = (begun, begun, probes.len());
        loop {
            self.collect(&mut probes, &by_nonce);
            record_drops(&mut probes, fabric, &mut ignored_frames);
            let open = probes.iter().filter(|probe| probe.found.is_none()).count();
            if open < open_before {
                (last_progress, open_before) = (Instant::now(), open);
            }
            if open == 0 || last_progress.elapsed() > IDLE_TIMEOUT || begun.elapsed() > ROUND_LIMIT {
                break;
            }
            if sent.elapsed() > RESEND_INTERVAL {
                for probe in probes.iter_mut().filter(|probe| probe.found.is_none()) {
                    self.send(probe);
                }
                sent = Instant::now();
            }
            self.wait();
        }
        // A probe that was counted as dropped may have arrived after all.
        self.collect(&mut probes, &by_nonce);
        probes.into_iter().map(conclude).collect()
    }

    fn send(&self, probe: &mut LinkProbe) {
        let lane = |clients| self.lanes.iter().find(|lane| lane.users == clients);
        let (from, to) = match (probe.source, probe.destination) {
            (Endpoint::Node(source), Endpoint::Node(destination)) => {
                (&self.peers[source], self.peers[destination].address)
            }
            (Endpoint::Node(node), clients) => {
                let Some(lane) = lane(clients) else { return };
                let port = self.controllers[node].address.port();
                (&self.controls[node], SocketAddr::from((lane.clients(node), port)))
            }
            (clients, Endpoint::Node(node)) => {
                let Some(lane) = lane(clients) else { return };
                let port = self.controls[node].address.port();
                (&self.controllers[node], SocketAddr::from((lane.node(node), port)))
            }
            _ => return,
        };
        match from.socket.send_to(&datagram::probe(probe.nonce), to) {
            Ok(_) => {}
            // The queue is full. The probe will be resent.
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            Err(error) => {
                probe.found = Some(Finding::NotSent { error: error.to_string() });
            }
        }
    }

    /// Reads everything that has arrived.
    fn collect(&self, probes: &mut [LinkProbe], by_nonce: &HashMap<u64, usize>) {
        let mut bytes = [0; 32];
        for socket in self.sockets() {
            while let Some(length) = socket.receive(&mut bytes) {
                let probe = datagram::read_probe(&bytes[..length])
                    .and_then(|nonce| by_nonce.get(&nonce))
                    .map(|&at| &mut probes[at]);
                if let Some(probe) = probe
                    && !matches!(probe.found, Some(Finding::Reached { .. }))
                {
                    let latency_us = probe.sent.elapsed().as_micros() as u64;
                    probe.found = Some(Finding::Reached { latency_us });
                }
            }
        }
    }

    /// Waits until a datagram arrives or the poll interval ends.
    fn wait(&self) {
        let mut sockets: Vec<_> =
            self.sockets().map(|socket| PollFd::new(socket.socket.as_fd(), PollFlags::POLLIN)).collect();
        // An interrupted poll is harmless, because the caller reads all sockets.
        let _ = poll(&mut sockets, PollTimeout::from(POLL_INTERVAL_MS));
    }

    fn sockets(&self) -> impl Iterator<Item = &ProbeSocket> {
        self.peers.iter().chain(&self.controls).chain(&self.controllers)
    }
}

/// Completes the probes whose drop was observed.
fn record_drops(
    probes: &mut [LinkProbe],
    fabric: &Fabric,
    mut ignored_frames: impl FnMut(Endpoint, Endpoint) -> Option<u64>,
) {
    for probe in probes.iter_mut().filter(|probe| probe.found.is_none()) {
        let seen_dropped = match (probe.source, probe.destination) {
            (Endpoint::Node(source), Endpoint::Node(destination)) => {
                fabric.has_dropped(source, destination, probe.nonce).then_some(true)
            }
            // The counter also includes unrelated frames. It must not make an open link look cut, so
            // only the timeout applies here.
            _ if probe.expected == LinkState::Open => None,
            (source, destination) => match probe.ignored_before {
                Some(before) => {
                    let now = ignored_frames(source, destination);
                    now.is_some_and(|now| now > before).then_some(true)
                }
                None => {
                    if probe.sent.elapsed() > ASSUME_DROPPED_AFTER {
                        probe.found = Some(Finding::NotArrived { seen_dropped: None });
                    }
                    None
                }
            },
        };
        if seen_dropped.is_some() {
            probe.found = Some(Finding::NotArrived { seen_dropped });
        }
    }
}

fn conclude(probe: LinkProbe) -> LinkEvidence {
    let unseen = (!probe.to_or_from_clients() || probe.ignored_before.is_some()).then_some(false);
    LinkEvidence {
        source: probe.source,
        destination: probe.destination,
        expected: probe.expected,
        found: probe.found.unwrap_or(Finding::NotArrived { seen_dropped: unseen }),
    }
}
