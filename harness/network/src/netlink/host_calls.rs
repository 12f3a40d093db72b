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
/// Callers get through again if an announced kill has not come within this time.
const KILL_LIMIT: Duration = Duration::from_secs(10);

type Callers = BTreeMap<IpAddr, Ends>;

/// A packet filter and a thread that show the calls from some addresses to a watch.
pub struct HostCalls {
    filter: HostFilter,
    carrier: Arc<Mutex<Carrier>>,
}

/// What the thread shares with its owner.
struct Carrier {
    queue: Queue,
    flows: Flows<u32>,
    callers: Callers,
    /// The packets of callers are dropped until then.
    closed_until: Option<Instant>,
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
            Carrier { queue, flows: Flows::new(watch), callers: Callers::new(), closed_until: None };
        let host = HostCalls { filter, carrier: Arc::new(Mutex::new(carrier)) };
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
        locked(&self.carrier).callers = callers;
        self.set_rules()
    }

    /// Lets the callers see their connections close when the container ends.
    ///
    /// The queue ends with the container and drops its packets, so the last ones must not enter it.
    ///
    /// # Errors
    /// Fails if the kernel rejects the rules.
    pub fn prepare_end(&mut self, is_kill: bool) -> Result<(), NetlinkError> {
        if is_kill {
            locked(&self.carrier).close_held_answers();
        }
        self.filter.spares_ends = true;
        self.set_rules()
    }

    fn set_rules(&mut self) -> Result<(), NetlinkError> {
        let carrier = locked(&self.carrier);
        let action = Action::Queue(carrier.queue.number);
        let both_ways = |&peer: &IpAddr| {
            [Direction::From, Direction::To].map(|direction| Rule { direction, peer, action })
        };
        let rules = Vec::from_iter(carrier.callers.keys().flat_map(both_ways));
        drop(carrier);
        self.filter.set(&rules)
    }
}

impl Carrier {
    /// Decides on the packets that have arrived. Returns `None` if the queue is broken.
    fn receive(&mut self, buffer: &mut [u8]) -> Option<()> {
        let is_closed = self.closed_until.is_some_and(|end| Instant::now() < end);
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

    /// A caller ignores a close that follows a lost answer, so it gets one in place of the answer. That comes before
    /// the kill, and its retry must not reach the server meanwhile.
    fn close_held_answers(&mut self) {
        if self.flows.close_held_answers() {
            self.closed_until = Some(Instant::now() + KILL_LIMIT);
            self.release();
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
        if locked(&carrier).receive(&mut buffer).is_none() {
            return;
        }
    }
}

fn ends_of(packet: &Queued<'_>, sender: Side, callers: &Callers) -> Option<Ends> {
    let caller = if sender == Side::Caller { packet.sender()? } else { packet.receiver()? };
    callers.get(&caller).cloned()
}
