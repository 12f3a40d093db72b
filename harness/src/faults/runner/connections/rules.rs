//! What partitions and `network` faults do to the connections in the proxy.
//!
//! A fault on all servers also applies to the other addresses that clients use: Sentinels, and servers
//! that joined during the run.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use network::{CLIENTS, Conditions, ConnectionEffect, ConnectionFault, Partition, client_number};
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;
use targets::proxy::{Action, Direction, Link, Message, Rule};

use crate::faults::kinds::network::{CUT, HALF_OPEN, LATE, RESET};
use crate::faults::schedule::Step;

/// How long `reorder` holds a message, so that those of other connections overtake it.
const REORDER_MS: RangeInclusive<u64> = 2..=50;
/// How long after its client gave up a `late` request arrives.
const PAST_CLOSE_MS: RangeInclusive<u64> = 10..=200;

/// The links of a partition that have a client at one end.
pub(super) struct Cut {
    /// The direction, the client (`None` for all) and the server of each link.
    links: BTreeSet<(Direction, Option<u32>, usize)>,
    servers: usize,
}

impl Cut {
    pub(super) fn new(partition: &Partition, names: &[String]) -> Self {
        let link = |direction, client: &str, server: &str| {
            let client = if client == CLIENTS { None } else { Some(client_number(client)?) };
            Some((direction, client, names.iter().position(|name| name == server)?))
        };
        let links = partition
            .blocked()
            .filter_map(|(from, to)| link(Direction::Request, from, to).or(link(Direction::Reply, to, from)));
        Cut { links: links.collect(), servers: names.len() }
    }
}

impl Rule for Cut {
    fn applies_to(&self, link: Link) -> bool {
        self.cuts(link, Direction::Request) || self.cuts(link, Direction::Reply)
    }

    fn cuts(&self, link: Link, direction: Direction) -> bool {
        let is_cut = |server| {
            [None, Some(link.client)].iter().any(|client| self.links.contains(&(direction, *client, server)))
        };
        link.server.map_or_else(|| (0..self.servers).all(is_cut), is_cut)
    }
}

/// A `network` fault.
pub(super) struct Degradation {
    variety: String,
    conditions: Conditions,
    /// The selected servers. An empty set stands for all, as it does for `clients`.
    servers: BTreeSet<usize>,
    clients: BTreeSet<u32>,
    /// Whether it is only for the connections between nodes.
    spares_clients: bool,
    late_share: Option<f64>,
    state: Mutex<State>,
}

struct State {
    rng: ChaCha8Rng,
    is_first: bool,
    /// When each direction of each server's link has sent its backlog.
    busy_until: BTreeMap<(Option<usize>, Direction), Instant>,
}

impl State {
    /// Always picks the first candidate, so that a small share has an effect at a low rate too.
    fn picks(&mut self, share: f64) -> bool {
        share > 0.0 && (std::mem::take(&mut self.is_first) || self.rng.random::<f64>() < share)
    }

    fn duration(&mut self, ms: RangeInclusive<u64>) -> Duration {
        Duration::from_millis(self.rng.random_range(ms))
    }
}

impl Degradation {
    pub(super) fn new(step: &Step, conditions: Conditions, ends: &[String], names: &[String]) -> Self {
        let mut servers: BTreeSet<usize> = (0..names.len()).filter(|at| ends.contains(&names[*at])).collect();
        if servers.len() == names.len() {
            servers.clear();
        }
        let clients = ends.iter().filter_map(|name| client_number(name)).collect();
        let state = State {
            rng: ChaCha8Rng::seed_from_u64(step.seed()),
            is_first: true,
            busy_until: BTreeMap::new(),
        };
        Degradation {
            variety: step.fault.kind(),
            conditions,
            servers,
            clients,
            spares_clients: step.is_between_places(),
            late_share: step.share,
            state: Mutex::new(state),
        }
    }

    /// Returns the same fault for these links of the switch. One that names clients affects only those.
    pub(super) fn in_switch(&self, links: BTreeSet<(usize, usize)>, seed: u64) -> Option<ConnectionFault> {
        let delay = self.conditions.delay.map(|delay| Duration::from_micros(delay.mean_us));
        let (effect, share) = match self.variety.as_str() {
            _ if links.is_empty() || !self.clients.is_empty() => return None,
            CUT => (ConnectionEffect::Cut, 1.0),
            RESET => (ConnectionEffect::Reset, self.loss()),
            HALF_OPEN => (ConnectionEffect::HalfOpen, self.loss()),
            LATE if let Some(share) = self.late_share => (ConnectionEffect::ManyLate(delay), share),
            LATE => (ConnectionEffect::Late(delay), self.conditions.reorder),
            _ => return None,
        };
        Some(ConnectionFault { effect, share, links, seed })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn loss(&self) -> f64 {
        self.conditions.loss.map_or(0.0, |loss| loss.share)
    }

    /// Without a share, holds one request at a time. Otherwise every client would soon wait, and none would overtake.
    fn make_late(&self, message: Message, state: &mut State) -> Action {
        let has_room = message.others_delayed == 0 || self.late_share.is_some();
        let is_candidate = message.direction == Direction::Request && has_room;
        let share = self.late_share.unwrap_or(self.conditions.reorder);
        match (is_candidate && state.picks(share), self.conditions.delay) {
            (false, _) => Action::Pass,
            (true, Some(delay)) => Action::Delay(delay.draw(&mut state.rng)),
            (true, None) => Action::DelayPastClose(state.duration(PAST_CLOSE_MS)),
        }
    }

    fn slow_down(&self, message: Message, state: &mut State) -> Action {
        let Conditions { delay, reorder, rate_kbit, .. } = self.conditions;
        let mut total = delay.map_or(Duration::ZERO, |delay| delay.draw(&mut state.rng));
        if state.picks(reorder) {
            total += state.duration(REORDER_MS);
        }
        if let Some(kbit) = rate_kbit {
            let now = Instant::now();
            let free = state.busy_until.entry((message.link.server, message.direction)).or_insert(now);
            *free = now.max(*free) + Duration::from_millis(8 * message.length as u64) / kbit.max(1);
            total += *free - now;
        }
        if total.is_zero() { Action::Pass } else { Action::Delay(total) }
    }
}

impl Rule for Degradation {
    fn applies_to(&self, link: Link) -> bool {
        !self.spares_clients
            && (self.servers.is_empty() || link.server.is_some_and(|server| self.servers.contains(&server)))
            && (self.clients.is_empty() || self.clients.contains(&link.client))
    }

    fn cuts(&self, _link: Link, _direction: Direction) -> bool {
        self.variety == CUT
    }

    fn on_injection(&self) -> Action {
        match self.variety.as_str() {
            RESET => {
                self.state().is_first = false;
                Action::Reset
            }
            HALF_OPEN if self.state().picks(self.loss()) => Action::HalfOpen,
            _ => Action::Pass,
        }
    }

    fn on_message(&self, message: Message) -> Action {
        let state = &mut *self.state();
        match self.variety.as_str() {
            RESET if state.picks(self.loss()) => Action::Reset,
            // No connection was open at injection.
            HALF_OPEN if state.is_first && state.picks(self.loss()) => Action::HalfOpen,
            RESET | HALF_OPEN => Action::Pass,
            LATE => self.make_late(message, state),
            _ => self.slow_down(message, state),
        }
    }
}
