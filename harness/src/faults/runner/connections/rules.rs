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

use crate::faults::kinds::network_fault::NetworkFault as Network;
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
    fault: Network,
    /// The selected servers. An empty set stands for all, as it does for `clients`.
    servers: BTreeSet<usize>,
    clients: BTreeSet<u32>,
    /// Whether it is only for the connections between nodes.
    spares_clients: bool,
    /// Takes the place of the three above in the relays between nodes.
    between_nodes: Option<BTreeSet<(usize, usize)>>,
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
            fault: Network::of(&step.fault.kind(), &conditions, step.share),
            servers,
            clients,
            spares_clients: step.is_between_places(),
            between_nodes: None,
            state: Mutex::new(state),
        }
    }

    /// Makes it a fault for these links of the relays.
    pub(super) fn in_relays(self, links: BTreeSet<(usize, usize)>) -> Self {
        Degradation { between_nodes: Some(links), ..self }
    }

    /// Returns the same fault for these links of the switch. One that names clients affects only those.
    pub(super) fn in_switch(&self, links: BTreeSet<(usize, usize)>, seed: u64) -> Option<ConnectionFault> {
        if links.is_empty() || !self.clients.is_empty() {
            return None;
        }
        let (effect, share) = match self.fault {
            Network::Cut => (ConnectionEffect::Cut, 1.0),
            Network::Reset { share } => (ConnectionEffect::Reset, share),
            Network::HalfOpen { share } => (ConnectionEffect::HalfOpen, share),
            Network::Late { share, delay, is_one_at_a_time } => {
                let effect =
                    if is_one_at_a_time { ConnectionEffect::Late } else { ConnectionEffect::ManyLate };
                (effect(delay.map(|delay| Duration::from_micros(delay.mean_us))), share)
            }
            // It has these as conditions of a link, or at a call.
            Network::Slow(_)
            | Network::Reorder(_)
            | Network::Damage
            | Network::Duplicate(_)
            | Network::HoldLink
            | Network::HoldMessages
            | Network::Close
            | Network::Status => return None,
        };
        Some(ConnectionFault { effect, share, links, seed })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn slow_down(conditions: Conditions, message: Message, state: &mut State) -> Action {
    let Conditions { delay, reorder, rate_kbit, .. } = conditions;
    let mut total = delay.map_or(Duration::ZERO, |delay| delay.draw(&mut state.rng));
    if state.picks(reorder) {
        total += state.duration(REORDER_MS);
    }
    if let Some(kbit) = rate_kbit {
        let free =
            state.busy_until.entry((message.link.server, message.direction)).or_insert_with(Instant::now);
        total += message.wait_at_rate(kbit, free);
    }
    if total.is_zero() { Action::Pass } else { Action::Delay(total) }
}

impl Rule for Degradation {
    fn applies_to(&self, link: Link) -> bool {
        if let Some(links) = &self.between_nodes {
            return link.server.is_some_and(|server| links.contains(&(link.client as usize, server)));
        }
        !self.spares_clients
            && (self.servers.is_empty() || link.server.is_some_and(|server| self.servers.contains(&server)))
            && (self.clients.is_empty() || self.clients.contains(&link.client))
    }

    fn cuts(&self, _link: Link, _direction: Direction) -> bool {
        self.fault == Network::Cut
    }

    fn on_injection(&self) -> Action {
        if let Network::Reset { .. } = self.fault {
            self.state().is_first = false;
            return Action::Reset;
        }
        let is_picked = matches!(self.fault, Network::HalfOpen { share } if self.state().picks(share));
        if is_picked { Action::HalfOpen } else { Action::Pass }
    }

    fn on_message(&self, message: Message) -> Action {
        let state = &mut *self.state();
        match self.fault {
            Network::Slow(conditions) | Network::Reorder(conditions) => slow_down(conditions, message, state),
            Network::Reset { share } if state.picks(share) => Action::Reset,
            // No connection was open at injection, or it is for every one.
            Network::HalfOpen { share } if (state.is_first || share >= 1.0) && state.picks(share) => {
                Action::HalfOpen
            }
            Network::Reset { .. } | Network::HalfOpen { .. } => Action::Pass,
            Network::Late { share, delay, is_one_at_a_time } => {
                // If every client waited, none would overtake.
                let has_room = message.others_delayed == 0 || !is_one_at_a_time;
                match (message.direction == Direction::Request && has_room && state.picks(share), delay) {
                    (false, _) => Action::Pass,
                    (true, Some(delay)) => Action::Delay(delay.draw(&mut state.rng)),
                    (true, None) => Action::DelayPastClose(state.duration(PAST_CLOSE_MS)),
                }
            }
            // `mixed` on the links of a role also delays the test that calls it.
            Network::Duplicate(conditions) => slow_down(conditions, message, state),
            // `cuts` and held calls have the first three, and the plan refuses the others.
            Network::Cut
            | Network::Close
            | Network::Status
            | Network::Damage
            | Network::HoldLink
            | Network::HoldMessages => Action::Pass,
        }
    }
}
