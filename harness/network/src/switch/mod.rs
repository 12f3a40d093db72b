//! The user-space Ethernet switch. One thread forwards all frames between nodes.
//!
//! The switch neither learns nor floods. The last byte of the destination address identifies the
//! receiver ([`Mac::peer`]), and nodes have static neighbour entries. Broadcast and multicast frames go
//! to all other nodes.
//!
//! * `links`: the rules and counters of each directed link
//! * `shaper`: applies link conditions and holds, using `outcome`, `damage`, `delay_queue`, `timer` and
//!   `scheduling`
//! * `connections`: faults on single TCP connections
//! * `watched`, `flows`: the links whose calls are watched, and their connections
//! * `packet`, `segment`: the headers of a frame
//! * `port_set`, `port`: the TAP devices or AF_PACKET sockets that lead to the nodes
//! * `capture`, `pcapng`: packet capture

pub(super) mod capture;
pub(super) mod connections;
pub(super) mod damage;
mod delay_queue;
pub(super) mod flows;
pub(super) mod links;
pub(super) mod outcome;
mod packet;
mod pcapng;
pub(super) mod port;
mod port_set;
mod scheduling;
mod segment;
mod shaper;
pub(crate) mod timer;
mod watched;

use std::io;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::thread::JoinHandle;

use nix::errno::Errno;
use nix::sys::epoll::{Epoll, EpollCreateFlags, EpollEvent, EpollFlags, EpollTimeout};
use nix::sys::eventfd::{EfdFlags, EventFd};

use crate::address::{ETHERNET_HEADER, Mac};
use capture::Capture;
use links::{Decision, Decisions, Link, Links};
use port_set::PortSet;
use scheduling::spin_then_wait;
use shaper::Shaper;

pub use self::links::{LinkCounts, Traffic};
pub use self::port::{PortBackend, PortError};

/// The maximum number of frames read from one port before serving the others.
const FRAMES_PER_TURN: usize = 64;
/// Longer than any frame: the MTU of a node may be raised up to 65535.
const FRAME_BUFFER_BYTES: usize = 65_536 + 64;

/// How often the switch looks for the frames that a connection fault releases, in milliseconds.
const CONNECTION_POLL_MS: u8 = 2;

/// The epoll token for wakeups. Ports use their node number as the token.
const WAKE: u64 = u64::MAX;
/// The epoll token for the timer of delayed frames.
const TIMER: u64 = u64::MAX - 1;

/// A running switch. Dropping it stops the thread and closes the ports.
#[derive(Debug)]
pub(super) struct Switch {
    signal: Arc<Signal>,
    thread: Option<JoinHandle<()>>,
}

#[derive(Debug)]
struct Signal {
    wake: EventFd,
    stop: AtomicBool,
}

/// The state of the switch's thread.
struct Forwarder {
    ports: PortSet,
    shaper: Shaper,
    links: Arc<Links>,
    epoll: Epoll,
    signal: Arc<Signal>,
}

impl Switch {
    /// Starts forwarding frames between `ports`, one per node. `seed` determines all random choices.
    pub(super) fn start(
        ports: Vec<OwnedFd>,
        links: Arc<Links>,
        seed: u64,
        capture: Option<Arc<Capture>>,
    ) -> io::Result<Self> {
        assert_eq!(ports.len(), links.nodes(), "one port for each node");
        let epoll = Epoll::new(EpollCreateFlags::EPOLL_CLOEXEC)?;
        for (node, port) in ports.iter().enumerate() {
            epoll.add(port, EpollEvent::new(EpollFlags::EPOLLIN, node as u64))?;
        }
        let signal = Arc::new(Signal {
            wake: EventFd::from_flags(EfdFlags::EFD_CLOEXEC | EfdFlags::EFD_NONBLOCK)?,
            stop: AtomicBool::new(false),
        });
        epoll.add(&signal.wake, EpollEvent::new(EpollFlags::EPOLLIN, WAKE))?;
        let shaper = Shaper::new(ports.len() * ports.len(), seed)?;
        epoll.add(&shaper, EpollEvent::new(EpollFlags::EPOLLIN, TIMER))?;
        let ports = PortSet::new(ports, capture);
        let forwarder = Forwarder { ports, shaper, links, epoll, signal: Arc::clone(&signal) };
        let thread = std::thread::Builder::new().name("switch".to_owned()).spawn(move || forwarder.run())?;
        Ok(Self { signal, thread: Some(thread) })
    }

    /// Makes the switch notice new conditions now, not at the next frame.
    pub(super) fn wake(&self) {
        // The write fails only if the counter is saturated, in which case a wakeup is already pending.
        let _ = self.signal.wake.write(1);
    }
}

impl Drop for Switch {
    fn drop(&mut self) {
        self.signal.stop.store(true, SeqCst);
        self.wake();
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

impl Forwarder {
    fn run(mut self) {
        let links = Arc::clone(&self.links);
        let mut events = [EpollEvent::empty(); 32];
        let mut buffer = vec![0; FRAME_BUFFER_BYTES];
        let mut is_normal = true;
        loop {
            // With link conditions the thread has real-time priority, so spinning would starve other
            // threads.
            let ready = match is_normal {
                _ if links.connections.is_busy() || links.watched.is_holding() => {
                    self.epoll.wait(&mut events, CONNECTION_POLL_MS)
                }
                true => spin_then_wait(&self.epoll, &mut events),
                false => self.epoll.wait(&mut events, EpollTimeout::NONE),
            };
            let ready = match ready {
                Ok(ready) => &events[..ready],
                Err(Errno::EINTR) => continue,
                Err(error) => {
                    tracing::error!(%error, "the switch cannot wait for frames; the network is down");
                    return;
                }
            };
            // One set of rules for the whole batch: see `Links::set`.
            let decisions = links.decisions();
            is_normal = decisions.all_normal();
            // Deliver delayed frames first, so that new frames do not overtake them.
            self.shaper.change(&decisions, &mut self.ports);
            self.shaper.deliver_due(&decisions, &mut self.ports);
            for event in ready {
                match event.data() {
                    WAKE => {
                        // Read before checking the flag. The read consumes all pending wakeups, which
                        // may include the one for shutdown.
                        let _ = self.signal.wake.read();
                        if self.signal.stop.load(SeqCst) {
                            return;
                        }
                    }
                    TIMER => self.shaper.acknowledge_timer(),
                    node => {
                        self.serve(node as usize, &decisions, &mut buffer);
                        self.shaper.deliver_due(&decisions, &mut self.ports);
                    }
                }
            }
            for due in links.connections.take_due().into_iter().chain(links.watched.take_due()) {
                self.send_on(links.link(due.source, due.destination), &due.frame, &decisions);
            }
            self.shaper.arm_timer();
        }
    }

    /// Forwards the frames that `source` has sent.
    fn serve(&mut self, source: usize, decisions: &Decisions<'_>, buffer: &mut [u8]) {
        for _ in 0..FRAMES_PER_TURN {
            match self.ports.take(source, buffer) {
                Ok(length) => self.forward_frame(source, &buffer[..length], decisions),
                // The node took its interface down; it may come up again.
                Err(Errno::EAGAIN | Errno::ENETDOWN) => return,
                Err(Errno::EINTR) => {}
                Err(error) => {
                    // The interface was deleted. Stop polling it, or epoll would report it forever.
                    tracing::warn!(node = source + 1, %error, "a node's interface has disappeared from the switch");
                    let _ = self.epoll.delete(self.ports.port(source));
                    return;
                }
            }
        }
    }

    fn forward_frame(&mut self, source: usize, frame: &[u8], decisions: &Decisions<'_>) {
        if frame.len() < ETHERNET_HEADER {
            return;
        }
        let sent_at = self.ports.time_for_capture();
        let mut address = [0; 6];
        address.copy_from_slice(&frame[..6]);
        let address = Mac(address);
        if address.is_group() {
            for destination in 0..self.links.nodes() {
                self.send(source, destination, frame, decisions);
            }
        } else if let Some(destination) = address.peer_node() {
            self.send(source, destination, frame, decisions);
        }
        self.ports.capture_sent(source, sent_at, frame);
    }

    fn send(&mut self, source: usize, destination: usize, frame: &[u8], decisions: &Decisions<'_>) {
        if destination == source || destination >= self.links.nodes() {
            return;
        }
        let link = self.links.link(source, destination);
        let hop = connections::Hop { source: link.source, destination: link.destination };
        // A watch also needs the bytes that a partition drops, or the stream would have a gap.
        if self.links.watched.intercept(hop, frame) {
            return self.ports.comment(link, "held at a call");
        }
        if decisions.is_open(link) && self.links.connections.intercept(hop, frame) {
            return self.ports.comment(link, "taken by a connection fault");
        }
        self.send_on(link, frame, decisions);
    }

    fn send_on(&mut self, link: Link, frame: &[u8], decisions: &Decisions<'_>) {
        match decisions.decide(link, frame) {
            Decision::Pass => self.ports.deliver(link, frame, decisions),
            Decision::Drop => self.ports.comment(link, "cut off"),
            Decision::Hold => self.shaper.hold(link, frame, decisions, &mut self.ports),
            Decision::Shape(conditions) => {
                self.shaper.send(link, frame, conditions, decisions, &mut self.ports);
            }
        }
    }
}
