//! Applies link conditions with NFQUEUE, for hosts and containers that are not on the switch.
//!
//! A queued packet stays in the kernel until it gets a verdict, so delaying one only requires storing
//! its ID. Packets pass unchanged if this process stops listening.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::net::IpAddr;
use std::os::fd::{AsFd, AsRawFd};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::eventfd::{EfdFlags, EventFd};
use nix::sys::socket::{MsgFlags, recv, setsockopt, sockopt};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use super::message::{HEADER_BYTES, Message, attribute, u32_at};
use super::{Netlink, NetlinkError};
use crate::address::ETHERNET_HEADER;
use crate::conditions::Conditions;
use crate::switch::damage;
use crate::switch::outcome::{Arrival, Damage, FrameOutcome, LinkModel, Nanos};
use crate::switch::timer::{self, Timer};

// From linux/netfilter/nfnetlink_queue.h.
const QUEUE_PACKET: u16 = 3 << 8;
const QUEUE_VERDICT: u16 = 3 << 8 | 1;
const QUEUE_CONFIG: u16 = 3 << 8 | 2;
const BIND: u8 = 1;
const COPY_PACKET: u8 = 2;
const FAIL_OPEN: u32 = 1;
const DROP: u32 = 0;
const ACCEPT: u32 = 1;
/// The queue length, more than a fast link carries in a second.
const MAX_PACKETS: u32 = 65_536;
/// The size of the buffer for one read. A packet is at most 64 KiB.
const READ_BUFFER_BYTES: usize = 128 << 10;
const SOCKET_BUFFER_BYTES: usize = 8 << 20;
/// How many queue numbers to try, since other programs may be using some.
const TRIES: u16 = 32;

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
        let failed = |source| NetlinkError::new("open a packet queue (NFQUEUE)", source);
        let mut netlink = Netlink::open_netfilter()?;
        let first = seed as u16 | 1;
        let mut taken = Errno::EBUSY;
        let number = (0..TRIES).find_map(|at| {
            let number = first.wrapping_add(at.wrapping_mul(2));
            match configure(&mut netlink, number) {
                // The kernel answers EPERM if another socket has the number.
                Err(errno @ (Errno::EBUSY | Errno::EPERM)) => {
                    taken = errno;
                    None
                }
                configured => Some(configured.map(|()| number)),
            }
        });
        let number = number.unwrap_or(Err(taken)).map_err(failed)?;
        // A smaller buffer still works, but may lose a burst of packets.
        let _ = setsockopt(&netlink, sockopt::RcvBufForce, &SOCKET_BUFFER_BYTES);
        let wake = EventFd::from_flags(EfdFlags::EFD_CLOEXEC | EfdFlags::EFD_NONBLOCK).map_err(failed)?;
        let (conditions, counts, ended) = (Mutex::default(), Mutex::default(), AtomicBool::new(false));
        let shared = Arc::new(Shared { conditions, counts, wake, ended });
        let worker = Worker {
            netlink,
            number,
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

fn configure(netlink: &mut Netlink, number: u16) -> Result<(), Errno> {
    let config = |kind, value: &[u8]| {
        let mut message = queue_message(QUEUE_CONFIG, number);
        message.attribute(kind, value);
        message.request_ack();
        message
    };
    // struct nfqnl_msg_config_cmd: command, padding, protocol family.
    netlink.exchange([config(1, &[BIND, 0, 0, 0])])?;
    // struct nfqnl_msg_config_params: copy range, copy mode.
    let mut copy = u32::from(u16::MAX).to_be_bytes().to_vec();
    copy.push(COPY_PACKET);
    netlink.exchange([config(2, &copy)])?;
    netlink.exchange([config(3, &MAX_PACKETS.to_be_bytes())])?;
    let mut flags = queue_message(QUEUE_CONFIG, number);
    flags.attribute(4, &FAIL_OPEN.to_be_bytes());
    flags.attribute(5, &FAIL_OPEN.to_be_bytes());
    flags.request_ack();
    netlink.exchange([flags]).map(drop)
}

/// Starts a message about a queue. The queue number goes in the resource ID of struct nfgenmsg.
fn queue_message(kind: u16, number: u16) -> Message {
    let mut message = Message::new(kind, libc::NLM_F_REQUEST as u16);
    message.body(&[0, 0]);
    message.body(&number.to_be_bytes());
    message
}

/// The state of the queue's thread.
struct Worker {
    netlink: Netlink,
    number: u16,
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
                PollFd::new(self.netlink.as_fd(), PollFlags::POLLIN),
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
            match recv(self.netlink.as_fd().as_raw_fd(), &mut buffer, MsgFlags::MSG_DONTWAIT) {
                Ok(length) => self.handle_messages(&buffer[..length]),
                // ENOBUFS means that the socket overflowed and the kernel let those packets pass.
                Err(Errno::EAGAIN | Errno::EINTR | Errno::ENOBUFS) => {}
                Err(error) => {
                    tracing::error!(%error, "cannot read the packet queue; packets now pass unchanged");
                    return;
                }
            }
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
                self.send_verdict(held.packet, ACCEPT, held.content.as_deref());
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
            self.send_verdict(held.packet, ACCEPT, held.content.as_deref());
        }
    }

    fn handle_messages(&mut self, mut messages: &[u8]) {
        while let Some(length) = u32_at(messages, 0).map(|length| length as usize) {
            let Some(message) = messages.get(..length).filter(|message| message.len() > HEADER_BYTES + 4)
            else {
                return;
            };
            if message[4..6] == QUEUE_PACKET.to_ne_bytes() {
                self.handle_packet(&message[HEADER_BYTES + 4..]);
            }
            messages = messages.get(length.next_multiple_of(4)..).unwrap_or_default();
        }
    }

    /// Handles one packet, given its netlink attributes. The packet ID in the header is big-endian.
    fn handle_packet(&mut self, attributes: &[u8]) {
        let number = attribute(attributes, 1).and_then(|header| header.first_chunk()).copied();
        let Some(packet) = number.map(u32::from_be_bytes) else { return };
        let content = attribute(attributes, 10).unwrap_or_default();
        let Some(sender) = sender(content) else { return self.send_verdict(packet, ACCEPT, None) };
        let Some((conditions, model)) = self.senders.get_mut(&sender) else {
            return self.send_verdict(packet, ACCEPT, None);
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
                self.send_verdict(packet, DROP, None);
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
                    self.send_verdict(packet, ACCEPT, content.as_deref());
                } else {
                    self.sequence += 1;
                    self.held.push(Reverse((due, self.sequence, Held { packet, sender, content })));
                }
            }
        }
    }

    fn send_verdict(&mut self, packet: u32, verdict: u32, content: Option<&[u8]>) {
        let mut message = queue_message(QUEUE_VERDICT, self.number);
        message.attribute(2, &[verdict.to_be_bytes(), packet.to_be_bytes()].concat());
        if let Some(content) = content {
            message.attribute(10, content);
        }
        // If the interface was deleted, the packet no longer exists.
        let _ = self.netlink.send(message);
    }
}

/// Returns the source address of an IP packet.
fn sender(packet: &[u8]) -> Option<IpAddr> {
    match packet.first()? >> 4 {
        4 => Some(IpAddr::from(*packet.get(12..)?.first_chunk::<4>()?)),
        6 => Some(IpAddr::from(*packet.get(8..)?.first_chunk::<16>()?)),
        _ => None,
    }
}

/// Returns a copy of the packet with one bit flipped, or `None` if it has no suitable bit.
fn damaged(packet: &[u8], damage: Damage) -> Option<Vec<u8>> {
    // The `damage` functions expect an Ethernet frame. Only the EtherType matters.
    let mut frame = vec![0; ETHERNET_HEADER];
    frame[12..].copy_from_slice(&(libc::ETH_P_IP as u16).to_be_bytes());
    frame.extend(packet);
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
