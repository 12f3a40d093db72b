//! The simulated network. A healthy link delivers every message, in order, after 50 to 500 µs.

use std::collections::BTreeSet;
use std::ops::Range;

use super::heap::Micros;
use super::stream::Stream;

const LATENCY: Range<Micros> = 50..500;
/// How long a reordered message is held back.
const HOLD: Range<Micros> = 1_000..10_000;
/// How much later than the original a duplicate arrives.
const ECHO: Range<Micros> = 0..200_000;
/// A link with a rate limit drops messages that would wait longer.
const MAX_QUEUE: Micros = 1_000_000;
/// A held or replayed message is late by the longest time, halved fewer than this many times.
const HALVINGS: u64 = 8;
/// The size of the Ethernet, IP and TCP headers.
const HEADER_BYTES: u64 = 66;

/// One end of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Party {
    /// The server with this index.
    Server(usize),
    /// The client thread with this number.
    Client(u32),
    /// Every client.
    Clients,
    /// The harness, which no fault affects.
    Harness,
}

/// The distribution of delays around their mean.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Jitter {
    /// Uniform within the mean plus or minus the spread.
    #[default]
    Uniform,
    /// Close to normal, with the spread as its standard deviation.
    Normal,
    /// Heavy-tailed, with the spread as its standard deviation.
    Pareto,
}

/// The conditions of a link between servers. They affect whole messages. The default is a healthy link.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct LinkFault {
    /// The mean of the added delay, in microseconds.
    pub delay_us: u64,
    /// The spread of the added delay, in microseconds.
    pub spread_us: u64,
    /// The distribution of the added delay.
    pub jitter: Jitter,
    /// The share of messages that are lost.
    pub loss: f64,
    /// The mean number of consecutive losses.
    pub burst: f64,
    /// The probability that a message arrives twice.
    pub duplicate: f64,
    /// The probability that later messages overtake a message.
    pub reorder: f64,
    /// The rate limit in kilobits per second.
    pub rate_kbit: Option<u32>,
    /// What the link holds back.
    #[doc(hidden)]
    pub hold: Hold,
}

/// What a link holds back. It all arrives when the link's fault ends.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Hold {
    /// Whether every message waits.
    pub is_total: bool,
    /// The share of messages that are held together with those behind them, as in a TCP stream.
    pub stalled: f64,
    /// The share of messages that are held while later ones pass.
    pub overtaken: f64,
    /// The share of messages that arrive again later.
    pub replayed: f64,
    /// The longest time by which a single message is late, in microseconds.
    pub longest_us: u64,
}

pub(super) struct Link {
    stream: Stream,
    pub(super) fault: LinkFault,
    pub(super) is_cut: bool,
    /// The messages that a cut has dropped, and those sent under a fault, since each was last read.
    pub(super) dropped: u64,
    pub(super) affected: u64,
    /// Whether a message has arrived since either server started and since a cut last dropped one.
    pub(super) is_connected: bool,
    /// The bytes that have arrived while [`Links::counts_bytes`] was set.
    pub(super) bytes: u64,
    is_in_burst: bool,
    last_arrival: Micros,
    free_at: Micros,
}

impl Link {
    /// Returns when a message and its duplicate arrive. `size` is called only under a rate limit.
    pub(super) fn send(&mut self, now: Micros, size: impl FnOnce() -> usize) -> [Option<Micros>; 2] {
        // This draw comes first and always, so that a cut does not shift the stream.
        let mut at = now + self.stream.within(LATENCY);
        if self.is_cut {
            self.drop_message();
            return [None; 2];
        }
        let mut duplicate = None;
        if (LinkFault { hold: Hold::default(), ..self.fault }) != LinkFault::default() {
            self.affected += 1;
            if self.loses() {
                return [None; 2];
            }
            if let Some(rate) = self.fault.rate_kbit {
                if self.free_at > now + MAX_QUEUE {
                    return [None; 2];
                }
                let bits = (size() as u64 + HEADER_BYTES) * 8;
                self.free_at = self.free_at.max(now) + bits * 1000 / u64::from(rate.max(1));
                at += self.free_at - now;
            }
            at = at.saturating_add(self.delay());
            if self.stream.chance(self.fault.duplicate) {
                duplicate = Some(at.saturating_add(self.stream.within(ECHO)));
            }
            if self.stream.chance(self.fault.reorder) {
                return [Some(at.saturating_add(self.stream.within(HOLD))), duplicate];
            }
        }
        let Hold { stalled, overtaken, replayed, .. } = self.fault.hold;
        if self.stream.chance(replayed) {
            duplicate = Some(self.much_later(at.max(self.last_arrival)));
        }
        if self.stream.chance(overtaken) {
            return [Some(self.much_later(at)), duplicate];
        }
        // The messages behind a stalled one do not prolong the stall, or a busy link would never deliver.
        if self.last_arrival < now + LATENCY.end && self.stream.chance(stalled) {
            at = self.much_later(at);
        }
        if self.fault.reorder == 0.0 {
            at = at.max(self.last_arrival);
        }
        self.last_arrival = at;
        [Some(at), duplicate]
    }

    /// Counts a message that a cut has dropped. Real servers would then connect again.
    pub(super) fn drop_message(&mut self) {
        (self.dropped, self.is_connected) = (self.dropped + 1, false);
    }

    /// Makes every order of magnitude equally likely, since a race may need a round trip or a timeout.
    fn much_later(&mut self, at: Micros) -> Micros {
        self.affected += 1;
        let longest = self.fault.hold.longest_us >> self.stream.within(0..HALVINGS);
        at.saturating_add(self.stream.within(longest / 2..longest))
    }

    /// Follows the Gilbert-Elliott model, as the switch for real nodes does.
    fn loses(&mut self) -> bool {
        let LinkFault { loss, burst, .. } = self.fault;
        if burst <= 1.0 || loss >= 1.0 {
            return self.stream.chance(loss);
        }
        let change = if self.is_in_burst { 1.0 / burst } else { loss / (burst * (1.0 - loss)) };
        self.is_in_burst ^= self.stream.chance(change);
        self.is_in_burst
    }

    /// Uses only operations that IEEE 754 rounds exactly, so that every machine draws the same delay.
    fn delay(&mut self) -> Micros {
        let LinkFault { delay_us, spread_us, jitter, .. } = self.fault;
        let mut draw = || self.stream.fraction();
        let deviation = match jitter {
            _ if spread_us == 0 => 0.0,
            Jitter::Uniform => 2.0 * draw() - 1.0,
            Jitter::Normal => (draw() + draw() + draw() - 1.5) * 2.0,
            // Shape 4 has the mean 4/3 and the variance 2/9.
            Jitter::Pareto => (1.0 / draw().sqrt().sqrt() - 4.0 / 3.0) / (2.0f64 / 9.0).sqrt(),
        };
        (delay_us as f64 + deviation * spread_us as f64).max(0.0) as Micros
    }
}

/// The links between all servers. The router of Maelstrom programs also uses them, in real time.
pub struct Links {
    servers: usize,
    between_servers: Vec<Link>,
    /// The cut links of clients, as `(from, to)`.
    client_cuts: BTreeSet<(Party, Party)>,
    /// How often a link between servers has become connected.
    pub(super) connections: u64,
    /// Counting bytes means encoding every message, so it begins only when a trigger asks.
    pub(super) counts_bytes: bool,
}

impl Links {
    /// Creates healthy links.
    pub fn new(seed: u64, servers: usize) -> Self {
        let link = |number| Link {
            stream: Stream::new(seed, ("link", number / servers, number % servers)),
            fault: LinkFault::default(),
            is_cut: false,
            dropped: 0,
            affected: 0,
            is_connected: false,
            bytes: 0,
            is_in_burst: false,
            last_arrival: 0,
            free_at: 0,
        };
        Links {
            servers,
            between_servers: (0..servers * servers).map(link).collect(),
            client_cuts: BTreeSet::new(),
            connections: 0,
            counts_bytes: false,
        }
    }

    pub(super) fn link(&mut self, from: usize, to: usize) -> &mut Link {
        &mut self.between_servers[from * self.servers + to]
    }

    /// Returns when a message and its duplicate arrive, or why it is lost. A healthy link adds no delay.
    ///
    /// # Errors
    /// Fails if a fault drops the message.
    pub fn route(
        &mut self,
        from: usize,
        to: usize,
        now: u64,
        size: usize,
    ) -> Result<[Option<u64>; 2], &'static str> {
        let link = self.link(from, to);
        if !link.is_cut && link.fault == LinkFault::default() {
            return Ok([Some(now), None]);
        }
        let arrivals = link.send(now, || size);
        arrivals[0].map(|_| arrivals).ok_or(if link.is_cut { "partition" } else { "loss" })
    }

    /// Counts a message that reaches the end of a link. Returns `false` if the link holds it.
    ///
    /// # Errors
    /// Fails if the link has been cut meanwhile.
    pub fn arrive(&mut self, from: usize, to: usize, size: usize) -> Result<bool, &'static str> {
        let link = self.link(from, to);
        if link.is_cut {
            link.drop_message();
            return Err("partition");
        }
        if link.fault.hold.is_total {
            link.affected += 1;
            return Ok(false);
        }
        link.bytes += size as u64;
        self.connections += u64::from(!std::mem::replace(&mut link.is_connected, true));
        Ok(true)
    }

    /// Returns whether a link between servers is cut or degraded.
    pub fn has_faults(&self) -> bool {
        self.between_servers.iter().any(|link| link.is_cut || link.fault != LinkFault::default())
    }

    /// Returns those of the links that are healthy, with the number of messages that their faults have affected.
    pub fn restored(&mut self, links: &[(usize, usize)]) -> Vec<(usize, usize, u64)> {
        let restored = links.iter().filter_map(|&(from, to)| {
            let link = self.link(from, to);
            (link.fault == LinkFault::default()).then(|| (from, to, std::mem::take(&mut link.affected)))
        });
        restored.collect()
    }

    /// Ends the connections of a server.
    pub fn disconnect(&mut self, server: usize) {
        for other in 0..self.servers {
            self.link(server, other).is_connected = false;
            self.link(other, server).is_connected = false;
        }
    }

    /// Returns the number of connections, and the bytes on each link since the first call.
    pub fn activity(&mut self) -> (u64, Vec<u64>) {
        self.counts_bytes = true;
        (self.connections, self.between_servers.iter().map(|link| link.bytes).collect())
    }

    /// Replaces the partition. Returns the links that it opens, with the messages that each has dropped.
    pub fn cut(&mut self, mut cuts: BTreeSet<(Party, Party)>) -> Vec<(usize, usize, u64)> {
        let mut opened = Vec::new();
        for (number, link) in self.between_servers.iter_mut().enumerate() {
            let (from, to) = (number / self.servers, number % self.servers);
            let is_cut = cuts.remove(&(Party::Server(from), Party::Server(to)));
            if std::mem::replace(&mut link.is_cut, is_cut) && !is_cut {
                opened.push((from, to, std::mem::take(&mut link.dropped)));
            }
        }
        self.client_cuts = cuts;
        opened
    }

    /// Replaces all conditions. Returns the links whose fault has ended or changed.
    pub fn degrade(&mut self, fault: impl Fn(usize, usize) -> LinkFault) -> Vec<(usize, usize)> {
        let mut ended = Vec::new();
        for (number, link) in self.between_servers.iter_mut().enumerate() {
            let (from, to) = (number / self.servers, number % self.servers);
            let old = std::mem::replace(&mut link.fault, fault(from, to));
            if old != LinkFault::default() && old != link.fault {
                (link.last_arrival, link.free_at) = (0, 0);
                ended.push((from, to));
            }
        }
        ended
    }

    /// Returns whether the link between a client and a server is cut in this direction.
    pub fn is_cut(&self, from: Party, to: Party) -> bool {
        let all = |party| if let Party::Client(_) = party { Party::Clients } else { party };
        !self.client_cuts.is_empty()
            && (self.client_cuts.contains(&(from, to)) || self.client_cuts.contains(&(all(from), all(to))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn arrivals(fault: LinkFault) -> Vec<Option<Micros>> {
        let mut links = Links::new(1, 2);
        links.degrade(|_, _| fault);
        (0..20_000)
            .map(|n| links.link(0, 1).send(n * 1_000_000, || 0)[0].map(|at| at - n * 1_000_000))
            .collect()
    }

    #[test]
    fn loss_and_delay_have_the_requested_mean() {
        for burst in [0.0, 5.0] {
            let lost = arrivals(LinkFault { loss: 0.2, burst, ..LinkFault::default() });
            assert!((3_600..4_400).contains(&lost.iter().filter(|at| at.is_none()).count()), "{burst}");
        }
        for jitter in [Jitter::Uniform, Jitter::Normal, Jitter::Pareto] {
            let all =
                arrivals(LinkFault { delay_us: 50_000, spread_us: 10_000, jitter, ..LinkFault::default() });
            assert!((50_000..50_600).contains(&(all.iter().flatten().sum::<u64>() / 20_000)), "{jitter:?}");
        }
    }

    #[test]
    fn only_a_stall_keeps_the_order_and_a_replay_adds_a_copy() {
        let send = |hold: Hold| -> Vec<[Option<Micros>; 2]> {
            let mut links = Links::new(1, 2);
            links.degrade(|_, _| LinkFault {
                hold: Hold { longest_us: 1_000_000, ..hold },
                ..LinkFault::default()
            });
            (0..1000).map(|n| links.link(0, 1).send(n * 10_000, || 0)).collect()
        };
        let none = Hold::default();
        for (hold, is_ordered, is_late, has_copies) in [
            (Hold { stalled: 0.1, ..none }, true, true, false),
            (Hold { overtaken: 0.1, ..none }, false, true, false),
            (Hold { replayed: 0.1, ..none }, true, false, true),
        ] {
            let sent = send(hold);
            let latest = (0..).zip(&sent).map(|(n, [at, _])| at.unwrap() - n * 10_000).max().unwrap();
            assert_eq!(sent.is_sorted_by_key(|[at, _]| *at), is_ordered, "{hold:?}");
            assert_eq!((500_000..1_001_000).contains(&latest), is_late, "{hold:?}");
            assert_eq!(sent.iter().any(|[at, again]| again > at), has_copies, "{hold:?}");
        }
    }

    #[test]
    fn a_cut_changes_neither_other_links_nor_later_messages() {
        let (mut healthy, mut cut) = (Links::new(1, 3), Links::new(1, 3));
        cut.cut([(Party::Server(0), Party::Server(1))].into());
        assert_eq!(cut.link(0, 1).send(0, || 0), [None; 2]);
        assert!(healthy.link(0, 1).send(0, || 0)[0].is_some());
        assert_eq!(cut.cut(BTreeSet::new()), [(0, 1, 1)]);
        for to in [1, 2] {
            assert_eq!(cut.link(0, to).send(1000, || 0), healthy.link(0, to).send(1000, || 0));
        }
    }
}
