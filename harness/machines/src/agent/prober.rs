//! UDP probes that test reachability between agents and the controller.
//!
//! One socket sends and answers probes. Each end counts the requests it receives, which reveals the
//! direction of a one-way cut even though no reply arrives.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use network::QueueCounts;
use serde::{Deserialize, Serialize};
use tokio::net::{TcpStream, UdpSocket};
use tokio::sync::Notify;
use tokio::task::JoinHandle;

/// The UDP port on which agents answer probes. It must be reachable between nodes.
pub const PORT: u16 = 27_077;
/// The key among an agent's facts that is true if its probe port was in use.
pub(crate) const PORT_TAKEN: &str = "probe_port_taken";
const REPLY_TIMEOUT: Duration = Duration::from_millis(250);
/// Probes are resent because a busy machine may lose one to a full queue.
const RESEND_INTERVAL: Duration = Duration::from_millis(60);

/// The prefix of every datagram. The kind, the ID and, in a reply, the requester's address follow.
const MAGIC: [u8; 7] = *b"sgsound";
const REQUEST: u8 = b'?';
const REPLY: u8 = b'!';
const DATAGRAM_BYTES: usize = 32;

/// The result of one round of probes, and the current counters.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub(crate) struct ProbeResult {
    /// The median round-trip time to each peer that replied, in microseconds.
    pub(crate) answered: BTreeMap<IpAddr, u64>,
    /// The send error for each peer that could not be probed.
    pub(crate) not_sent: BTreeMap<IpAddr, String>,
    /// This machine's address as seen by each peer that replied.
    pub(crate) known_as: BTreeMap<IpAddr, IpAddr>,
    /// The number of requests received so far from each sender.
    pub(crate) heard: BTreeMap<IpAddr, u64>,
    /// The packet filter's drop counters, if available.
    pub(crate) dropped: Option<Dropped>,
    /// The packet queue's counters for each sender.
    #[serde(rename = "suffered")]
    pub(crate) queue_counts: BTreeMap<IpAddr, QueueCounts>,
}

/// The number of packets that a machine has dropped.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Dropped {
    /// Incoming packets, by sender.
    pub(crate) from: BTreeMap<IpAddr, u64>,
    /// Outgoing packets, by receiver.
    pub(crate) to: BTreeMap<IpAddr, u64>,
}

/// How an attempt at a TCP connection has ended. It is the probe of links on which datagrams do not pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Handshake {
    Accepted {
        after_us: u64,
    },
    /// The server is down, or a firewall has answered for it.
    Refused {
        after_us: u64,
    },
    Unanswered,
}

impl Handshake {
    /// Connects to `address`, and closes the connection at once.
    pub(crate) async fn with(address: SocketAddr, limit: Duration) -> Self {
        let began = Instant::now();
        let connected = tokio::time::timeout(limit, TcpStream::connect(address)).await;
        let after_us = began.elapsed().as_micros() as u64;
        match connected {
            Ok(Ok(_)) => Handshake::Accepted { after_us },
            Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused => {
                Handshake::Refused { after_us }
            }
            Ok(Err(_)) | Err(_) => Handshake::Unanswered,
        }
    }

    /// Returns the time until the answer, in microseconds.
    pub(crate) fn round_trip_us(self) -> Option<u64> {
        match self {
            Handshake::Accepted { after_us } | Handshake::Refused { after_us } => Some(after_us),
            Handshake::Unanswered => None,
        }
    }
}

/// Sends and answers probes.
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
    /// The requests that await a reply.
    asked: BTreeMap<u64, (IpAddr, Instant)>,
    answers: BTreeMap<u64, (u64, IpAddr)>,
    heard: BTreeMap<IpAddr, u64>,
}

impl Prober {
    /// Opens the socket and starts answering. Agents use [`PORT`]; the controller may pass 0.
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

    /// Probes all peers concurrently, until all have replied or the timeout expires. Listing a peer
    /// several times takes several samples and disables resending.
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
        // A dual-stack socket needs IPv4-mapped addresses.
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
            // An error refers to an earlier send and does not affect later datagrams.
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
    fn datagram_round_trips_and_others_are_ignored() {
        let address: IpAddr = "10.0.0.9".parse().unwrap();
        assert_eq!(read(&write(REPLY, 7, address)), Some((REPLY, 7, address)));
        assert_eq!(read(b"hello"), None);
        assert_eq!(read(&[0; DATAGRAM_BYTES]), None);
    }
}
