//! Watches the calls that a container gets, through a packet queue.
//!
//! The callee's side sees the first calls of a caller that has just started, and has no agent yet.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::os::fd::AsFd;
use std::sync::{Arc, Mutex, PoisonError, Weak};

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

type Callers = Mutex<BTreeMap<IpAddr, Ends>>;

/// A packet filter and a thread that show the calls from some addresses to a watch.
pub struct HostCalls {
    filter: HostFilter,
    queue: u16,
    callers: Arc<Callers>,
}

impl HostCalls {
    /// Creates the nftables `table` in the calling thread's network namespace. Packets pass once this is dropped.
    ///
    /// # Errors
    /// Fails without the permission, nftables or NFQUEUE.
    pub fn open(table: &str, watch: Watch) -> Result<Self, NetlinkError> {
        let queue = Queue::open(FIRST_QUEUE)?;
        let filter = HostFilter::install(table, None)?;
        let host = HostCalls { filter, queue: queue.number, callers: Arc::default() };
        let callers = Arc::downgrade(&host.callers);
        let thread = std::thread::Builder::new().name("calls".to_owned());
        let started = thread.spawn(move || serve(queue, Flows::new(watch), &callers));
        started.map_err(|_| NetlinkError::new("start the thread of a packet queue", Errno::EAGAIN))?;
        Ok(host)
    }

    /// Replaces the addresses whose calls are watched.
    ///
    /// # Errors
    /// Fails if the kernel rejects the rules.
    pub fn follow(&mut self, callers: BTreeMap<IpAddr, Ends>) -> Result<(), NetlinkError> {
        let action = Action::Queue(self.queue);
        let both_ways = |&peer: &IpAddr| {
            [Direction::From, Direction::To].map(|direction| Rule { direction, peer, action })
        };
        let rules = Vec::from_iter(callers.keys().flat_map(both_ways));
        *self.callers.lock().unwrap_or_else(PoisonError::into_inner) = callers;
        self.filter.set(&rules)
    }
}

fn serve(mut queue: Queue, mut flows: Flows<u32>, callers: &Weak<Callers>) {
    let mut buffer = vec![0; READ_BUFFER_BYTES];
    while let Some(callers) = callers.upgrade() {
        let limit = if flows.is_holding() { HOLDING_POLL_MS } else { IDLE_POLL_MS };
        // An interrupted poll only causes another iteration.
        let _ = poll(&mut [PollFd::new(queue.as_fd(), PollFlags::POLLIN)], limit);
        let Some(packets) = queue.receive(&mut buffer) else { return };
        for packet in packets {
            let ends = |sender| ends_of(&packet, sender, &callers);
            let is_ipv4 = packet.sender().is_some_and(|address| address.is_ipv4());
            if !is_ipv4 || !flows.intercept(packet.id, &framed(packet.content), ends) {
                queue.accept(packet.id, None);
            }
        }
        for Release { packet, onward, .. } in flows.take_due() {
            match onward {
                Some(frame) => queue.accept(packet, frame.get(ETHERNET_HEADER..)),
                None => queue.discard(packet),
            }
        }
    }
}

fn ends_of(packet: &Queued<'_>, sender: Side, callers: &Callers) -> Option<Ends> {
    let caller = if sender == Side::Caller { packet.sender()? } else { packet.receiver()? };
    callers.lock().unwrap_or_else(PoisonError::into_inner).get(&caller).cloned()
}
