//! Applies link conditions with NFQUEUE, for hosts and containers that are not on the switch.
//!
//! A queued packet stays in the kernel until it gets a verdict, so delaying one only requires storing
//! its ID. Packets pass unchanged if this process stops listening.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::net::IpAddr;
use std::os::fd::AsFd;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::eventfd::{EfdFlags, EventFd};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use super::NetlinkError;
use super::queue::{Queue, Queued, READ_BUFFER_BYTES, failed, framed};
use crate::address::ETHERNET_HEADER;
use crate::conditions::Conditions;
use crate::switch::damage;
use crate::switch::outcome::{Arrival, Damage, FrameOutcome, LinkModel, Nanos};
use crate::switch::timer::{self, Timer};

/// An NFQUEUE and the thread that applies link conditions to its packets.
pub struct HostQueue {
    number: u16,
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

/// The counters of a [`HostQueue`] for one sender.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueCounts {
    /// The number of packets queued.
    pub packets: u64,
    /// The number of packets delayed.
    pub late: u64,
    /// The number of packets dropped.
    pub lost: u64,
    /// The number of packets modified.
    pub damaged: u64,
}

struct Shared {
    /// The conditions for each sender. Packets from other senders pass unchanged.
    conditions: Mutex<BTreeMap<IpAddr, Conditions>>,
    counts: Mutex<BTreeMap<IpAddr, QueueCounts>>,
    /// Signalled when the conditions change and on shutdown.
    wake: EventFd,
    ended: AtomicBool,
}

impl HostQueue {
    /// Opens a queue in the calling thread's network namespace. It receives no packets until a rule
    /// refers to it. `seed` determines all random choices.
    pub fn open(seed: u64) -> Result<Self, NetlinkError> {
        let queue = Queue::open(seed as u16 | 1)?;
        let number = queue.number;
        let wake = EventFd::from_flags(EfdFlags::EFD_CLOEXEC | EfdFlags::EFD_NONBLOCK).map_err(failed)?;
        let (conditions, counts, ended) = (Mutex::default(), Mutex::default(), AtomicBool::new(false));
        let shared = Arc::new(Shared { conditions, counts, wake, ended });
        let worker = Worker {
            queue,
            shared: Arc::clone(&shared),
            senders: BTreeMap::new(),
            held: BinaryHeap::new(),
            sequence: 0,
            timer: Timer::new().map_err(failed)?,
            rng: ChaCha8Rng::seed_from_u64(seed),
        };
        let thread = std::thread::Builder::new().name("queue".to_owned()).spawn(move || worker.run());
        let thread = thread.map_err(|error| failed(Errno::from_raw(error.raw_os_error().unwrap_or(0))))?;
        Ok(Self { number, shared, thread: Some(thread) })
    }

    /// Returns the queue number for use in filter rules.
    pub fn number(&self) -> u16 {
        self.number
    }

    /// Replaces the conditions. Delayed packets from senders that no longer have any are released.
    pub fn set(&self, conditions: BTreeMap<IpAddr, Conditions>) {
        *locked(&self.shared.conditions) = conditions;
        let _ = self.shared.wake.write(1);
    }

    /// Returns the counters for each sender.
    pub fn counts(&self) -> BTreeMap<IpAddr, QueueCounts> {
        locked(&self.shared.counts).clone()
    }
}

impl Drop for HostQueue {
    fn drop(&mut self) {
        self.shared.ended.store(true, Relaxed);
        let _ = self.shared.wake.write(1);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The state of the queue's thread.
struct Worker {
    queue: Queue,
    shared: Arc<Shared>,
    /// The state of each sender that has conditions.
    senders: BTreeMap<IpAddr, (Conditions, LinkModel)>,
    /// Delayed packets, ordered by due time and then by arrival.
    held: BinaryHeap<Reverse<(Nanos, u64, Held)>>,
    sequence: u64,
    timer: Timer,
    rng: ChaCha8Rng,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Held {
    packet: u32,
    sender: IpAddr,
    /// The replacement content, if the packet was modified.
    content: Option<Vec<u8>>,
}

impl Worker {
    fn run(mut self) {
        let mut buffer = vec![0; READ_BUFFER_BYTES];
        loop {
            self.timer.set(self.held.peek().map(|Reverse((due, _, _))| *due));
            let mut sources = [
                PollFd::new(self.queue.as_fd(), PollFlags::POLLIN),
                PollFd::new(self.shared.wake.as_fd(), PollFlags::POLLIN),
                PollFd::new(self.timer.as_fd(), PollFlags::POLLIN),
            ];
            // An interrupted poll only causes another iteration.
            let _ = poll(&mut sources, PollTimeout::NONE);
            let [_, woken, fires] = sources.map(|source| source.any().unwrap_or(false));
            if fires {
                self.timer.acknowledge();
            }
            if woken {
                let _ = self.shared.wake.read();
                if self.shared.ended.load(Relaxed) {
                    return;
                }
                self.take_conditions();
            }
            self.deliver_due();
            let Some(packets) = self.queue.receive(&mut buffer) else { return };
            packets.into_iter().for_each(|packet| self.handle_packet(&packet));
        }
    }

    fn take_conditions(&mut self) {
        let conditions = locked(&self.shared.conditions).clone();
        let stays = |sender: &IpAddr, old: &Conditions| conditions.get(sender) == Some(old);
        self.senders.retain(|sender, (old, _)| stays(sender, old));
        for (sender, conditions) in conditions {
            self.senders.entry(sender).or_insert_with(|| (conditions, LinkModel::default()));
        }
        // Healing takes effect immediately, even for packets that are already delayed.
        let mut staying = BinaryHeap::new();
        while let Some(Reverse((due, sequence, held))) = self.held.pop() {
            if self.senders.contains_key(&held.sender) {
                staying.push(Reverse((due, sequence, held)));
            } else {
                self.queue.accept(held.packet, held.content.as_deref());
            }
        }
        self.held = staying;
    }

    /// Releases the packets that are due.
    fn deliver_due(&mut self) {
        let now = timer::now();
        while self.held.peek().is_some_and(|Reverse((due, _, _))| *due <= now)
            && let Some(Reverse((_, _, held))) = self.held.pop()
        {
            self.queue.accept(held.packet, held.content.as_deref());
        }
    }

    fn handle_packet(&mut self, queued: &Queued<'_>) {
        let Queued { id: packet, content } = *queued;
        let Some(sender) = queued.sender() else { return self.queue.accept(packet, None) };
        let Some((conditions, model)) = self.senders.get_mut(&sender) else {
            return self.queue.accept(packet, None);
        };
        let now = timer::now();
        let outcome = model.decide(conditions, content.len() + ETHERNET_HEADER, now, &mut self.rng);
        let count = |what: fn(&mut QueueCounts) -> &mut u64| {
            *what(locked(&self.shared.counts).entry(sender).or_default()) += 1;
        };
        count(|counts| &mut counts.packets);
        match outcome {
            FrameOutcome::Lost | FrameOutcome::QueueFull => {
                count(|counts| &mut counts.lost);
                self.queue.discard(packet);
            }
            FrameOutcome::Arrives(Arrival { due, damage, .. }) => {
                let content = damage.and_then(|damage| damaged(content, damage));
                if content.is_some() {
                    count(|counts| &mut counts.damaged);
                }
                if due > now {
                    count(|counts| &mut counts.late);
                }
                if due <= now {
                    self.queue.accept(packet, content.as_deref());
                } else {
                    self.sequence += 1;
                    self.held.push(Reverse((due, self.sequence, Held { packet, sender, content })));
                }
            }
        }
    }
}

/// Returns a copy of the packet with one bit flipped, or `None` if it has no suitable bit.
fn damaged(packet: &[u8], damage: Damage) -> Option<Vec<u8>> {
    let mut frame = framed(packet);
    let done = match damage {
        Damage::Corrupt(draw) => damage::corrupt(&mut frame, draw),
        Damage::Tamper(draw) => damage::tamper(&mut frame, draw),
    };
    done.then(|| frame.split_off(ETHERNET_HEADER))
}

/// Returns why a [`HostQueue`] cannot apply these conditions, or `None` if it can.
pub fn unsupported_by_queue(sender: IpAddr, conditions: &Conditions) -> Option<&'static str> {
    if conditions.duplicate > 0.0 {
        return Some("packet duplication requires the local backend");
    }
    let damages = conditions.corrupt > 0.0 || conditions.tamper > 0.0;
    (damages && sender.is_ipv6()).then_some("IPv6 packets cannot be corrupted or tampered with")
}
