//! Watches the calls that a container gets, through a packet queue.
//!
//! The callee's side sees the first calls of a caller that has just started, and has no agent yet.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::os::fd::{AsFd, OwnedFd};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};

use calls::{Ends, Side, Watch};
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, poll};

use super::NetlinkError;
use super::host_filter::{Action, Direction, HostFilter, Rule};
use super::queue::{Queue, Queued, READ_BUFFER_BYTES, framed};
use crate::address::ETHERNET_HEADER;
use crate::switch::flows::{Flows, Release};

/// In milliseconds: how often the thread looks for a decision on held packets, and for the end of its owner.
const HOLDING_POLL_MS: u8 = 2;
const IDLE_POLL_MS: u8 = 200;
/// Queue numbers are tried from here.
const FIRST_QUEUE: u16 = 27_077;
/// Callers may send more packets than a thread can decide on.
const MAX_DRAINED_PACKETS: usize = 10_000;
/// Calls are watched as usual again if an announced kill has not come within this time.
const KILL_LIMIT: Duration = Duration::from_secs(10);

type Callers = BTreeMap<IpAddr, Ends>;

/// A packet filter and a thread that show the calls from some addresses to a watch.
pub struct HostCalls {
    carrier: Arc<Mutex<Carrier>>,
}

/// What the thread shares with its owner.
struct Carrier {
    filter: HostFilter,
    queue: Queue,
    flows: Flows<u32>,
    callers: Callers,
    kill: Option<AnnouncedKill>,
}

/// What happens to packets until the container is killed.
#[derive(Clone, Copy)]
struct AnnouncedKill {
    due_by: Instant,
    packets: Packets,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Packets {
    /// They do not enter the queue.
    Bypass,
    /// Those of callers are dropped.
    DropRequests,
}

impl HostCalls {
    /// Creates the nftables `table` in the calling thread's network namespace. Packets pass once this is dropped.
    ///
    /// # Errors
    /// Fails without the permission, nftables or NFQUEUE.
    pub fn open(table: &str, watch: Watch) -> Result<Self, NetlinkError> {
        let cannot_start = |_| NetlinkError::new("start the thread of a packet queue", Errno::EAGAIN);
        let queue = Queue::open(FIRST_QUEUE)?;
        let socket = queue.as_fd().try_clone_to_owned().map_err(cannot_start)?;
        let filter = HostFilter::install(table, None)?;
        let carrier =
            Carrier { filter, queue, flows: Flows::new(watch), callers: Callers::new(), kill: None };
        let host = HostCalls { carrier: Arc::new(Mutex::new(carrier)) };
        let carrier = Arc::downgrade(&host.carrier);
        let thread = std::thread::Builder::new().name("calls".to_owned());
        thread.spawn(move || serve(&socket, &carrier)).map_err(cannot_start)?;
        Ok(host)
    }

    /// Replaces the addresses whose calls are watched.
    ///
    /// # Errors
    /// Fails if the kernel rejects the rules.
    pub fn follow(&mut self, callers: BTreeMap<IpAddr, Ends>) -> Result<(), NetlinkError> {
        let mut carrier = locked(&self.carrier);
        carrier.callers = callers;
        carrier.set_rules()
    }

    /// Lets the callers see their connections close when the container ends.
    ///
    /// The queue ends with the container and drops its packets, so the last ones must not enter it. That includes
    /// answers and acknowledgements: a caller ignores a close that follows a lost answer, and a close is not sent while
    /// lost acknowledgements keep the congestion window full.
    ///
    /// # Errors
    /// Fails if the kernel rejects the rules.
    pub fn prepare_end(&mut self, is_kill: bool) -> Result<(), NetlinkError> {
        let mut carrier = locked(&self.carrier);
        if is_kill {
            carrier.drain();
            carrier.announce_kill();
        }
        carrier.filter.spares_ends = true;
        carrier.set_rules()?;
        carrier.drain();
        Ok(())
    }
}

impl Carrier {
    fn set_rules(&mut self) -> Result<(), NetlinkError> {
        if self.packets() == Some(Packets::Bypass) {
            return self.filter.set(&[]);
        }
        let action = Action::Queue(self.queue.number);
        let both_ways = |&peer: &IpAddr| {
            [Direction::From, Direction::To].map(|direction| Rule { direction, peer, action })
        };
        let rules = Vec::from_iter(self.callers.keys().flat_map(both_ways));
        self.filter.set(&rules)
    }

    fn packets(&self) -> Option<Packets> {
        self.kill.map(|kill| kill.packets)
    }

    /// Decides on the packets that wait, which the thread may not get to on a busy machine.
    fn drain(&mut self) {
        let mut buffer = vec![0; READ_BUFFER_BYTES];
        for _ in 0..MAX_DRAINED_PACKETS {
            let waiting = poll(&mut [PollFd::new(self.queue.as_fd(), PollFlags::POLLIN)], 0_u8);
            if waiting == Ok(0) || self.receive(&mut buffer).is_none() {
                return;
            }
        }
    }

    /// Decides on the packets that have arrived. Returns `None` if the queue is broken.
    fn receive(&mut self, buffer: &mut [u8]) -> Option<()> {
        let is_closed = self.packets() == Some(Packets::DropRequests);
        for packet in self.queue.receive(buffer)? {
            let ends = |sender| ends_of(&packet, sender, &self.callers);
            let is_ipv4 = packet.sender().is_some_and(|address| address.is_ipv4());
            if is_closed && ends(Side::Caller).is_some() {
                self.queue.discard(packet.id);
            } else if !is_ipv4 || !self.flows.intercept(packet.id, &framed(packet.content), ends) {
                self.queue.accept(packet.id, None);
            }
        }
        self.release();
        Some(())
    }

    fn release(&mut self) {
        for Release { packet, onward, .. } in self.flows.take_due() {
            match onward {
                Some(frame) => self.queue.accept(packet, frame.get(ETHERNET_HEADER..)),
                None => self.queue.discard(packet),
            }
        }
    }

    /// A caller gets a close in place of an answer that is held. That comes before the kill, and its retry must not
    /// reach the server meanwhile. Neither must a request that is held, so it keeps the queue as it is.
    fn announce_kill(&mut self) {
        let packets = if self.flows.close_held_answers() {
            Packets::DropRequests
        } else if self.flows.is_holding() || self.kill.is_some() {
            return;
        } else {
            Packets::Bypass
        };
        self.kill = Some(AnnouncedKill { due_by: Instant::now() + KILL_LIMIT, packets });
        self.release();
    }

    fn forget_overdue_kill(&mut self) {
        if self.kill.take_if(|kill| Instant::now() >= kill.due_by).is_some()
            && let Err(error) = self.set_rules()
        {
            tracing::warn!(%error, "cannot watch the calls again after a kill that did not come");
        }
    }
}

fn locked(carrier: &Mutex<Carrier>) -> MutexGuard<'_, Carrier> {
    carrier.lock().unwrap_or_else(PoisonError::into_inner)
}

fn serve(socket: &OwnedFd, carrier: &Weak<Mutex<Carrier>>) {
    let mut buffer = vec![0; READ_BUFFER_BYTES];
    while let Some(carrier) = carrier.upgrade() {
        let limit = if locked(&carrier).flows.is_holding() { HOLDING_POLL_MS } else { IDLE_POLL_MS };
        // An interrupted poll only causes another iteration.
        let _ = poll(&mut [PollFd::new(socket.as_fd(), PollFlags::POLLIN)], limit);
        let mut carrier = locked(&carrier);
        carrier.forget_overdue_kill();
        if carrier.receive(&mut buffer).is_none() {
            return;
        }
    }
}

fn ends_of(packet: &Queued<'_>, sender: Side, callers: &Callers) -> Option<Ends> {
    let caller = if sender == Side::Caller { packet.sender()? } else { packet.receiver()? };
    callers.get(&caller).cloned()
}
