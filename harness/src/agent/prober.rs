//! Soundings: datagrams that ask who hears whom, and an answer wherever there is a sounder.
//!
//! One socket asks and answers. Each end counts whom it has heard, so that a link that is cut one way
//! can be told from one that is cut the other way, although no answer comes in either case.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use tokio::net::UdpSocket;
use tokio::sync::Notify;
use tokio::task::JoinHandle;

use crate::net::QueueCounts;

/// Where agents answer. Nodes must reach each other there, by UDP.
pub const PORT: u16 = 27_077;
/// How long an answer is waited for.
const REPLY_TIMEOUT: Duration = Duration::from_millis(250);
/// A datagram may be lost to a full queue of a busy machine, so it is sent again.
const RESEND_INTERVAL: Duration = Duration::from_millis(60);

/// What every datagram begins with; the kind, the number and, in an answer, the asker's address follow.
const MAGIC: [u8; 7] = *b"sgsound";
const REQUEST: u8 = b'?';
const REPLY: u8 = b'!';
const DATAGRAM_BYTES: usize = 32;

/// What a sounding found, and what was counted so far.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub(crate) struct ProbeResult {
    /// Who answered, and after how many microseconds; the median, if several were asked for.
    pub(crate) answered: BTreeMap<IpAddr, u64>,
    /// What could not even be sent, with the kernel's answer.
    pub(crate) not_sent: BTreeMap<IpAddr, String>,
    /// By which address each of those who answered knows us.
    pub(crate) known_as: BTreeMap<IpAddr, IpAddr>,
    /// How many questions have arrived here so far, by sender.
    pub(crate) heard: BTreeMap<IpAddr, u64>,
    /// What this machine has dropped so far; `None` if it does not count.
    pub(crate) dropped: Option<Dropped>,
    /// What packets that had to queue have suffered here so far, by sender.
    #[serde(rename = "suffered")]
    pub(crate) queue_counts: BTreeMap<IpAddr, QueueCounts>,
}

/// How many packets a machine has dropped.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Dropped {
    /// By sender.
    pub(crate) from: BTreeMap<IpAddr, u64>,
    /// By receiver.
    pub(crate) to: BTreeMap<IpAddr, u64>,
}

/// A socket that asks and answers.
pub(crate) struct Prober {
    socket: Arc<UdpSocket>,
    shared: Arc<Shared>,
    answering: JoinHandle<()>,
}

#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    reply_received: Notify,
}

#[derive(Default)]
struct State {
    next: u64,
    /// Questions that wait for an answer.
    asked: BTreeMap<u64, (IpAddr, Instant)>,
    answers: BTreeMap<u64, (u64, IpAddr)>,
    heard: BTreeMap<IpAddr, u64>,
}

impl Prober {
    /// Opens the socket, and answers from now on. Agents use [`PORT`], others any port (0).
    pub(crate) async fn open(port: u16) -> io::Result<Self> {
        let both = UdpSocket::bind((Ipv6Addr::UNSPECIFIED, port)).await;
        // Some machines have no IPv6 at all.
        let socket = match both {
            Ok(socket) => socket,
            Err(_) => UdpSocket::bind((Ipv4Addr::UNSPECIFIED, port)).await?,
        };
        let (socket, shared) = (Arc::new(socket), Arc::new(Shared::default()));
        let answering = tokio::spawn({
            let (socket, shared) = (Arc::clone(&socket), Arc::clone(&shared));
            async move { shared.answer_all(&socket).await }
        });
        Ok(Prober { socket, shared, answering })
    }

    /// Asks all of these at once, and says who answered. Ends as soon as all have. Whoever is named
    /// several times is asked as often, and each question is sent only once: a sample.
    pub(crate) async fn probe(&self, peers: &[IpAddr]) -> ProbeResult {
        let is_sample = peers.iter().collect::<BTreeSet<_>>().len() < peers.len();
        let numbers: Vec<(u64, IpAddr)> = {
            let mut state = self.shared.state();
            peers.iter().map(|&peer| (state.ask(peer), peer)).collect()
        };
        let mut result = ProbeResult::default();
        let deadline = tokio::time::Instant::now() + REPLY_TIMEOUT;
        loop {
            for &(number, peer) in &numbers {
                if !self.shared.state().answers.contains_key(&number)
                    && let Err(error) = self.ask(number, peer).await
                {
                    result.not_sent.insert(peer, error.to_string());
                }
            }
            let again = tokio::time::Instant::now() + RESEND_INTERVAL;
            let again = if is_sample { deadline } else { again.min(deadline) };
            while !self.shared.state().all_answered(&numbers) {
                if tokio::time::timeout_at(again, self.shared.reply_received.notified()).await.is_err() {
                    break;
                }
            }
            if self.shared.state().all_answered(&numbers) || tokio::time::Instant::now() >= deadline {
                break;
            }
        }
        let mut state = self.shared.state();
        let mut latencies = BTreeMap::<IpAddr, Vec<u64>>::new();
        for (number, peer) in numbers {
            state.asked.remove(&number);
            if let Some((after_us, known_as)) = state.answers.remove(&number) {
                latencies.entry(peer).or_default().push(after_us);
                result.known_as.insert(peer, known_as);
                result.not_sent.remove(&peer);
            }
        }
        for (peer, mut latencies) in latencies {
            latencies.sort_unstable();
            result.answered.insert(peer, latencies[latencies.len() / 2]);
        }
        result.heard = state.heard.clone();
        result
    }

    async fn ask(&self, number: u64, peer: IpAddr) -> io::Result<()> {
        // A socket for both kinds wants IPv4 addresses in the clothes of IPv6.
        let peer = match peer {
            IpAddr::V4(address) if self.socket.local_addr()?.is_ipv6() => address.to_ipv6_mapped().into(),
            peer => peer,
        };
        let request = write(REQUEST, number, Ipv6Addr::UNSPECIFIED.into());
        self.socket.send_to(&request, SocketAddr::new(peer, PORT)).await.map(drop)
    }
}

impl Drop for Prober {
    fn drop(&mut self) {
        self.answering.abort();
    }
}

impl Shared {
    async fn answer_all(&self, socket: &UdpSocket) {
        let mut buffer = [0; 2 * DATAGRAM_BYTES];
        loop {
            // An error is the network's answer to something sent earlier; it says nothing of what follows.
            let Ok((length, from)) = socket.recv_from(&mut buffer).await else {
                tokio::task::yield_now().await;
                continue;
            };
            let peer = from.ip().to_canonical();
            match read(&buffer[..length]) {
                Some((REQUEST, number, _)) => {
                    *self.state().heard.entry(peer).or_default() += 1;
                    let _ = socket.send_to(&write(REPLY, number, peer), from).await;
                }
                Some((REPLY, number, known_as)) => {
                    self.state().answered(number, known_as);
                    self.reply_received.notify_one();
                }
                _ => {}
            }
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn ask(&mut self, peer: IpAddr) -> u64 {
        self.next += 1;
        self.asked.insert(self.next, (peer, Instant::now()));
        self.next
    }

    fn answered(&mut self, number: u64, known_as: IpAddr) {
        if let Some((_, asked)) = self.asked.get(&number) {
            let after_us = asked.elapsed().as_micros() as u64;
            self.answers.entry(number).or_insert((after_us, known_as));
        }
    }

    fn all_answered(&self, numbers: &[(u64, IpAddr)]) -> bool {
        numbers.iter().all(|(number, _)| self.answers.contains_key(number))
    }
}

fn write(kind: u8, number: u64, address: IpAddr) -> [u8; DATAGRAM_BYTES] {
    let address = match address {
        IpAddr::V4(address) => address.to_ipv6_mapped(),
        IpAddr::V6(address) => address,
    };
    let mut bytes = [0; DATAGRAM_BYTES];
    bytes[..7].copy_from_slice(&MAGIC);
    bytes[7] = kind;
    bytes[8..16].copy_from_slice(&number.to_be_bytes());
    bytes[16..].copy_from_slice(&address.octets());
    bytes
}

fn read(datagram: &[u8]) -> Option<(u8, u64, IpAddr)> {
    let datagram: &[u8; DATAGRAM_BYTES] = datagram.try_into().ok()?;
    let rest = datagram.strip_prefix(&MAGIC)?;
    let (number, address) = (rest.get(1..9)?.try_into().ok()?, rest.get(9..)?.try_into().ok()?);
    let address: [u8; 16] = address;
    Some((rest[0], u64::from_be_bytes(number), IpAddr::from(address).to_canonical()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_datagram_says_what_was_written_and_strangers_say_nothing() {
        let address: IpAddr = "10.0.0.9".parse().unwrap();
        assert_eq!(read(&write(REPLY, 7, address)), Some((REPLY, 7, address)));
        assert_eq!(read(b"hello"), None);
        assert_eq!(read(&[0; DATAGRAM_BYTES]), None);
    }
}
