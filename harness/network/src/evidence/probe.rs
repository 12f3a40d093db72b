//! Probes that ask whether links are cut.

use std::collections::HashMap;
use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::{AsFd, OwnedFd};
use std::time::{Duration, Instant};

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

use super::cuts::{Finding, LinkEvidence};
use super::post::{self, Post};
use crate::address;
use crate::clients::Lane;
use crate::endpoint::Endpoint;
use crate::fabric::Fabric;
use crate::partition::LinkState;

/// How long nothing may be found out before the rest is given up: how long a
/// probe may take, and a cut to show. On a busy machine a big round takes longer
/// as a whole.
const NEWS_LIMIT: Duration = Duration::from_millis(500);
/// How long a round may take, whatever the news.
const ROUND_LIMIT: Duration = Duration::from_secs(5);
/// A datagram may be lost to a full queue of a busy node, so it is sent again.
const SEND_AGAIN_AFTER: Duration = Duration::from_millis(100);
/// How long silence must last to count where nothing else can be seen.
const SILENCE: Duration = Duration::from_millis(100);
/// How often evidence of drops is looked for.
const LOOK_EVERY_MS: u8 = 1;

/// Sends probes and collects what arrives.
#[derive(Debug)]
pub(crate) struct Prober {
    /// By node: on the switch.
    peers: Vec<Post>,
    /// By node: its end of the link to the controller.
    controls: Vec<Post>,
    /// By node: our end of that link. They have no address of their own: the lane by which a probe is
    /// sent gives it one, as it does for clients.
    controllers: Vec<Post>,
    lanes: Vec<Lane>,
    next_nonce: u64,
}

/// The sockets of one node, not bound yet.
pub(crate) struct NodeSockets {
    pub(crate) peer: OwnedFd,
    pub(crate) control: OwnedFd,
    pub(crate) controller: OwnedFd,
}

/// One link under examination.
struct Trial {
    source: Endpoint,
    destination: Endpoint,
    expected: LinkState,
    nonce: u64,
    sent: Instant,
    ignored_before: Option<u64>,
    found: Option<Finding>,
}

impl Trial {
    fn to_or_from_clients(&self) -> bool {
        !self.source.is_node() || !self.destination.is_node()
    }
}

impl Prober {
    /// Binds the sockets, node by node, to the nodes' addresses.
    pub(crate) fn new(nodes: Vec<NodeSockets>, lanes: Vec<Lane>) -> std::io::Result<Self> {
        let (peers, controls, controllers) = (Vec::new(), Vec::new(), Vec::new());
        let mut prober = Self { peers, controls, controllers, lanes, next_nonce: 1 };
        for (node, sockets) in nodes.into_iter().enumerate() {
            prober.peers.push(Post::bind(sockets.peer, address::peer(node))?);
            prober.controls.push(Post::bind(sockets.control, address::control(node))?);
            prober.controllers.push(Post::bind(sockets.controller, Ipv4Addr::UNSPECIFIED)?);
        }
        Ok(prober)
    }

    /// Probes all `wanted` links at once and says what became of each probe.
    ///
    /// `ignored_frames` is the number of frames that the receiver of a client
    /// link has ignored so far.
    pub(crate) fn examine(
        &mut self,
        wanted: &[(Endpoint, Endpoint, LinkState)],
        fabric: &Fabric,
        mut ignored_frames: impl FnMut(Endpoint, Endpoint) -> Option<u64>,
    ) -> Vec<LinkEvidence> {
        let mut trials = Vec::with_capacity(wanted.len());
        let mut by_nonce = HashMap::with_capacity(wanted.len());
        for &(source, destination, expected) in wanted {
            let mut trial = Trial {
                source,
                destination,
                expected,
                nonce: self.next_nonce,
                sent: Instant::now(),
                ignored_before: None,
                found: None,
            };
            self.next_nonce += 1;
            if trial.to_or_from_clients() {
                trial.ignored_before = ignored_frames(source, destination);
                trial.sent = Instant::now();
            }
            self.send(&mut trial);
            by_nonce.insert(trial.nonce, trials.len());
            trials.push(trial);
        }

        let begun = Instant::now();
        let (mut sent, mut last_news, mut open_before) = (begun, begun, trials.len());
        loop {
            self.collect(&mut trials, &by_nonce);
            look_for_drops(&mut trials, fabric, &mut ignored_frames);
            let open = trials.iter().filter(|trial| trial.found.is_none()).count();
            if open < open_before {
                (last_news, open_before) = (Instant::now(), open);
            }
            if open == 0 || last_news.elapsed() > NEWS_LIMIT || begun.elapsed() > ROUND_LIMIT {
                break;
            }
            if sent.elapsed() > SEND_AGAIN_AFTER {
                for trial in trials.iter_mut().filter(|trial| trial.found.is_none()) {
                    self.send(trial);
                }
                sent = Instant::now();
            }
            self.wait();
        }
        // A probe that was thought gone may have come after all.
        self.collect(&mut trials, &by_nonce);
        trials.into_iter().map(conclude).collect()
    }

    fn send(&self, trial: &mut Trial) {
        let lane = |clients| self.lanes.iter().find(|lane| lane.users == clients);
        let (from, to) = match (trial.source, trial.destination) {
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
        match from.socket.send_to(&post::probe(trial.nonce), to) {
            Ok(_) => {}
            // A full queue; it will be sent again.
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            Err(error) => {
                trial.found = Some(Finding::NotSent { error: error.to_string() });
            }
        }
    }

    /// Reads everything that has arrived.
    fn collect(&self, trials: &mut [Trial], by_nonce: &HashMap<u64, usize>) {
        let mut bytes = [0; 32];
        for post in self.posts() {
            while let Some(length) = post.receive(&mut bytes) {
                let trial = post::read_probe(&bytes[..length])
                    .and_then(|nonce| by_nonce.get(&nonce))
                    .map(|&at| &mut trials[at]);
                if let Some(trial) = trial
                    && !matches!(trial.found, Some(Finding::Reached { .. }))
                {
                    let latency_us = trial.sent.elapsed().as_micros() as u64;
                    trial.found = Some(Finding::Reached { latency_us });
                }
            }
        }
    }

    /// Waits until something arrives or it is time to look for drops.
    fn wait(&self) {
        let mut sockets: Vec<_> =
            self.posts().map(|post| PollFd::new(post.socket.as_fd(), PollFlags::POLLIN)).collect();
        // Interrupted or not, everything is looked at afterwards.
        let _ = poll(&mut sockets, PollTimeout::from(LOOK_EVERY_MS));
    }

    fn posts(&self) -> impl Iterator<Item = &Post> {
        self.peers.iter().chain(&self.controls).chain(&self.controllers)
    }
}

/// Settles the trials whose probe was seen to vanish.
fn look_for_drops(
    trials: &mut [Trial],
    fabric: &Fabric,
    mut ignored_frames: impl FnMut(Endpoint, Endpoint) -> Option<u64>,
) {
    for trial in trials.iter_mut().filter(|trial| trial.found.is_none()) {
        let seen_dropped = match (trial.source, trial.destination) {
            (Endpoint::Node(source), Endpoint::Node(destination)) => {
                fabric.has_dropped(source, destination, trial.nonce).then_some(true)
            }
            // Frames that are ignored for another reason must not pass for a
            // cut where none should be, so only the silence counts there.
            _ if trial.expected == LinkState::Open => None,
            (source, destination) => match trial.ignored_before {
                Some(before) => {
                    let now = ignored_frames(source, destination);
                    now.is_some_and(|now| now > before).then_some(true)
                }
                None => {
                    if trial.sent.elapsed() > SILENCE {
                        trial.found = Some(Finding::NotArrived { seen_dropped: None });
                    }
                    None
                }
            },
        };
        if seen_dropped.is_some() {
            trial.found = Some(Finding::NotArrived { seen_dropped });
        }
    }
}

fn conclude(trial: Trial) -> LinkEvidence {
    let unseen = (!trial.to_or_from_clients() || trial.ignored_before.is_some()).then_some(false);
    LinkEvidence {
        source: trial.source,
        destination: trial.destination,
        expected: trial.expected,
        found: trial.found.unwrap_or(Finding::NotArrived { seen_dropped: unseen }),
    }
}
