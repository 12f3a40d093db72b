//! Packets that the kernel hands to us before it delivers them (NFQUEUE): what
//! makes links slow, lossy or deceitful on a machine that is not on our switch.
//!
//! A packet stays in the kernel and waits for our verdict, so holding one back
//! costs no more than its number. When nobody listens any more, packets pass.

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
use crate::conditions::Conditions;
use crate::switch::damage::{self, ETHERNET_HEADER};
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
/// Packets that may wait: more than a fast link has on its way in a second.
const MAX_PACKETS: u32 = 65_536;
/// The kernel says so much at once; a packet is never longer than 64 KiB.
const READ_BUFFER_BYTES: usize = 128 << 10;
/// What it may say before we have listened.
const SOCKET_BUFFER_BYTES: usize = 8 << 20;
/// Queues of others are theirs; so many numbers are tried.
const TRIES: u16 = 32;

/// A queue, and the thread that gives verdicts.
pub struct HostQueue {
    number: u16,
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

/// What packets of one sender have suffered.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueCounts {
    /// How many there were.
    pub packets: u64,
    /// How many had to wait.
    pub late: u64,
    /// How many vanished.
    pub lost: u64,
    /// How many have another content.
    pub damaged: u64,
}

struct Shared {
    /// By sender; what comes from others passes.
    conditions: Mutex<BTreeMap<IpAddr, Conditions>>,
    counts: Mutex<BTreeMap<IpAddr, QueueCounts>>,
    /// Raised after a change, and at the end.
    wake: EventFd,
    ended: AtomicBool,
}

impl HostQueue {
    /// Opens a queue in the network namespace of the calling thread. No packet comes there before a
    /// rule sends it. What happens by chance follows from `seed`.
    pub fn open(seed: u64) -> Result<Self, NetlinkError> {
        let failed = |source| NetlinkError::new("open a queue for packets (NFQUEUE)", source);
        let mut netlink = Netlink::open_netfilter()?;
        let first = seed as u16 | 1;
        let number = (0..TRIES).find_map(|at| {
            let number = first.wrapping_add(at.wrapping_mul(2));
            match configure(&mut netlink, number) {
                Err(Errno::EBUSY) => None,
                configured => Some(configured.map(|()| number)),
            }
        });
        let number = number.unwrap_or(Err(Errno::EBUSY)).map_err(failed)?;
        // Less room would do; then a burst may be lost that nobody asked to lose.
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

    /// What rules must say to send packets here.
    pub fn number(&self) -> u16 {
        self.number
    }

    /// Has exactly these conditions hold. What former ones hold back is let go.
    pub fn set(&self, conditions: BTreeMap<IpAddr, Conditions>) {
        *locked(&self.shared.conditions) = conditions;
        let _ = self.shared.wake.write(1);
    }

    /// What packets have suffered so far, by sender.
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
    // struct nfqnl_msg_config_params: how much of a packet is copied, and that it is.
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

/// A message about a queue: struct nfgenmsg has its number where others have a resource.
fn queue_message(kind: u16, number: u16) -> Message {
    let mut message = Message::new(kind, libc::NLM_F_REQUEST as u16);
    message.body(&[0, 0]);
    message.body(&number.to_be_bytes());
    message
}

/// What the thread works with.
struct Worker {
    netlink: Netlink,
    number: u16,
    shared: Arc<Shared>,
    /// What is remembered of senders with conditions.
    senders: BTreeMap<IpAddr, (Conditions, LinkModel)>,
    /// Packets that wait: when they are due, in which order they came, and what they are.
    held: BinaryHeap<Reverse<(Nanos, u64, Held)>>,
    sequence: u64,
    timer: Timer,
    rng: ChaCha8Rng,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Held {
    packet: u32,
    sender: IpAddr,
    /// Its new content, if it was changed.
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
            // Interrupted or not, everything is looked at afterwards.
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
                // Said too much at once: the kernel let those packets pass.
                Err(Errno::EAGAIN | Errno::EINTR | Errno::ENOBUFS) => {}
                Err(error) => {
                    tracing::error!(%error, "the queue for packets is gone; they pass");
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
        // When a link is healed, it is.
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

    /// Lets those pass that are due.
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

    /// `attributes` are those of a packet: its header has the number, in big-endian.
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
        // A packet whose interface has gone is gone too.
        let _ = self.netlink.send(message);
    }
}

/// Who sent an IP packet.
fn sender(packet: &[u8]) -> Option<IpAddr> {
    match packet.first()? >> 4 {
        4 => Some(IpAddr::from(*packet.get(12..)?.first_chunk::<4>()?)),
        6 => Some(IpAddr::from(*packet.get(8..)?.first_chunk::<16>()?)),
        _ => None,
    }
}

/// The packet with a bit flipped; `None` if there is none that could be.
fn damaged(packet: &[u8], damage: Damage) -> Option<Vec<u8>> {
    // What damages frames wants one; only the type in its header matters.
    let mut frame = vec![0; ETHERNET_HEADER];
    frame[12..].copy_from_slice(&(libc::ETH_P_IP as u16).to_be_bytes());
    frame.extend(packet);
    let done = match damage {
        Damage::Corrupt(draw) => damage::corrupt(&mut frame, draw),
        Damage::Tamper(draw) => damage::tamper(&mut frame, draw),
    };
    done.then(|| frame.split_off(ETHERNET_HEADER))
}

/// Why a queue cannot make these conditions, if it cannot.
pub fn unsupported_by_queue(sender: IpAddr, conditions: &Conditions) -> Option<&'static str> {
    if conditions.duplicate > 0.0 {
        return Some("packets cannot be doubled on a node that is not on a switch of ours");
    }
    let damages = conditions.corrupt > 0.0 || conditions.tamper > 0.0;
    (damages && sender.is_ipv6()).then_some("packets of IPv6 cannot be damaged")
}
