//! The user-space ethernet switch: one thread that carries every frame between
//! nodes.
//!
//! There is no learning and no flooding: the receiver is written in the last
//! byte of the destination address ([`Mac::peer`]), and nodes know each other's
//! addresses from the start. Frames for a group go to everyone.
//!
//! * `links`: what each directed link does to frames, and its counters
//! * `weather`: frames on links with conditions, decided about in `fate`, changed in
//!   `damage`, held back in `flight` until an `alarm`, for which `promptness` helps
//! * `outlets`, `port`: where frames leave: a TAP, or AF_PACKET on a veth pair
//! * `capture`, `pcapng`: frames written to files

pub(crate) mod alarm;
pub(super) mod capture;
pub(super) mod damage;
pub(super) mod fate;
mod flight;
pub(super) mod links;
mod outlets;
mod pcapng;
pub(super) mod port;
mod promptness;
mod weather;

use std::io;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::thread::JoinHandle;

use nix::errno::Errno;
use nix::sys::epoll::{Epoll, EpollCreateFlags, EpollEvent, EpollFlags, EpollTimeout};
use nix::sys::eventfd::{EfdFlags, EventFd};

use crate::address::Mac;
use capture::Capture;
use damage::ETHERNET_HEADER;
use links::{Decision, Decisions, Links};
use outlets::Outlets;
use promptness::wait_awake;
use weather::Weather;

pub use self::links::{LinkCounts, Traffic};
pub use self::port::{PortBackend, PortError};

/// Frames read from one port before the others have their turn.
const FRAMES_PER_TURN: usize = 64;
/// Longer than any frame: the MTU of a node may be raised up to 65535.
const FRAME_ROOM: usize = 65_536 + 64;

/// Wakes the switch to look around; ports are known by their node's number.
const WAKE: u64 = u64::MAX;
/// Frames in flight are due.
const ALARM: u64 = u64::MAX - 1;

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

/// What the thread works with.
struct Carrier {
    outlets: Outlets,
    weather: Weather,
    links: Arc<Links>,
    epoll: Epoll,
    signal: Arc<Signal>,
}

impl Switch {
    /// Starts carrying frames between `ports`, node by node. What happens by
    /// chance follows from `seed`.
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
        let weather = Weather::new(ports.len() * ports.len(), seed)?;
        epoll.add(&weather, EpollEvent::new(EpollFlags::EPOLLIN, ALARM))?;
        let outlets = Outlets::new(ports, capture);
        let carrier = Carrier { outlets, weather, links, epoll, signal: Arc::clone(&signal) };
        let thread = std::thread::Builder::new().name("switch".to_owned()).spawn(move || carrier.carry())?;
        Ok(Self { signal, thread: Some(thread) })
    }

    /// Makes the switch notice new conditions now, not at the next frame.
    pub(super) fn wake(&self) {
        // Writing can fail only if the count is at its end, and then it is awake.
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

impl Carrier {
    fn carry(mut self) {
        let links = Arc::clone(&self.links);
        let mut events = [EpollEvent::empty(); 32];
        let mut room = vec![0; FRAME_ROOM];
        let mut is_calm = true;
        loop {
            // With conditions on links it runs before all others, and nobody could have the processor.
            let ready = match is_calm {
                true => wait_awake(&self.epoll, &mut events),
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
            is_calm = decisions.are_calm();
            // Before new frames, so that none overtakes those that are let go.
            self.weather.change(&decisions, &mut self.outlets);
            self.weather.land(&decisions, &mut self.outlets);
            for event in ready {
                match event.data() {
                    WAKE => {
                        // In this order: one reading takes notice of all wakes
                        // before it, and the last may be the one to stop.
                        let _ = self.signal.wake.read();
                        if self.signal.stop.load(SeqCst) {
                            return;
                        }
                    }
                    ALARM => self.weather.silence_alarm(),
                    node => {
                        self.serve(node as usize, &decisions, &mut room);
                        self.weather.land(&decisions, &mut self.outlets);
                    }
                }
            }
            self.weather.set_alarm();
        }
    }

    /// Carries what `source` has sent.
    fn serve(&mut self, source: usize, decisions: &Decisions<'_>, room: &mut [u8]) {
        for _ in 0..FRAMES_PER_TURN {
            match self.outlets.take(source, room) {
                Ok(length) => self.carry_frame(source, &room[..length], decisions),
                // The node took its interface down; it may come up again.
                Err(Errno::EAGAIN | Errno::ENETDOWN) => return,
                Err(Errno::EINTR) => {}
                Err(error) => {
                    // Its interface is gone. Asked again, the kernel would only
                    // say so again, without end.
                    tracing::warn!(node = source + 1, %error, "a node's interface is gone from the switch");
                    let _ = self.epoll.delete(self.outlets.port(source));
                    return;
                }
            }
        }
    }

    fn carry_frame(&mut self, source: usize, frame: &[u8], decisions: &Decisions<'_>) {
        if frame.len() < ETHERNET_HEADER {
            return;
        }
        let sent_at = self.outlets.time_for_capture();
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
        self.outlets.note_sent(source, sent_at, frame);
    }

    fn send(&mut self, source: usize, destination: usize, frame: &[u8], decisions: &Decisions<'_>) {
        if destination == source || destination >= self.links.nodes() {
            return;
        }
        let link = self.links.link(source, destination);
        match decisions.decide(link, frame) {
            Decision::Pass => self.outlets.deliver(link, frame, decisions),
            Decision::Drop => self.outlets.remark(link, "cut off"),
            Decision::Subject(conditions) => {
                self.weather.send(link, frame, conditions, decisions, &mut self.outlets);
            }
        }
    }
}
