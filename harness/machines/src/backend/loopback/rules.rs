//! What the relays do to one direction of one link.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use network::Conditions;
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use targets::proxy::{Action, Direction, Link, Message, Rule};

use super::callers::{CLIENTS, HARNESS, UNKNOWN};

/// A direction between two callers, either of which may have opened the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Way {
    pub(super) from: u32,
    pub(super) to: u32,
}

impl Way {
    fn carries(self, link: Link, direction: Direction) -> bool {
        let Way { from: caller, to: server } =
            if direction == Direction::Request { self } else { Way { from: self.to, to: self.from } };
        let is_caller = match link.client {
            // It may be on the other side, so its last words wait like those of that side.
            UNKNOWN => caller < HARNESS,
            client => client == caller || caller == CLIENTS && client > CLIENTS,
        };
        is_caller && link.server == Some(server as usize)
    }

    pub(super) fn has(self, link: Link) -> bool {
        self.carries(link, Direction::Request) || self.carries(link, Direction::Reply)
    }
}

/// What happens to the bytes on a way.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Treatment {
    /// They wait until the fault ends. For TCP, that is also what a partition does.
    Hold,
    Slow(Conditions),
}

pub(super) struct WayRule {
    way: Way,
    treatment: Treatment,
    /// With the time at which the way has sent its backlog.
    state: Mutex<(ChaCha8Rng, Instant)>,
}

impl WayRule {
    pub(super) fn new(way: Way, treatment: Treatment, seed: u64) -> Self {
        WayRule { way, treatment, state: Mutex::new((ChaCha8Rng::seed_from_u64(seed), Instant::now())) }
    }
}

impl Rule for WayRule {
    fn applies_to(&self, link: Link) -> bool {
        self.way.has(link)
    }

    fn cuts(&self, link: Link, direction: Direction) -> bool {
        self.treatment == Treatment::Hold && self.way.carries(link, direction)
    }

    fn on_message(&self, message: Message) -> Action {
        let conditions = match self.treatment {
            Treatment::Slow(conditions) if self.way.carries(message.link, message.direction) => conditions,
            _ => return Action::Pass,
        };
        let (rng, free) = &mut *self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let delay = conditions.delay.map_or(Duration::ZERO, |delay| delay.draw(rng));
        Action::Delay(
            delay + conditions.rate_kbit.map_or(Duration::ZERO, |kbit| message.wait_at_rate(kbit, free)),
        )
    }
}
