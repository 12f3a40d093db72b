//! Follows the timers that servers set, so that a move can outlast one.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::simulator::heap::Micros;
use crate::simulator::stream::Stream;

/// A timer of more failovers would hardly fire before the run ends.
const MAX_FAILOVERS: u64 = 30;

#[derive(Clone, Copy)]
pub(super) struct Timer {
    length: Micros,
    due: Micros,
}

impl Timer {
    /// Returns the time until a moment after one of these firings, from 1, if the server keeps setting it again.
    pub(super) fn outlast(self, firings: Range<u64>, now: Micros, stream: &mut Stream) -> Micros {
        let until_first = self.due.checked_sub(now).unwrap_or(self.length);
        until_first + self.length * (stream.within(firings) - 1) + stream.within(1..self.length)
    }

    fn set_at(self) -> Micros {
        self.due.saturating_sub(self.length)
    }
}

pub(super) struct Timers {
    /// Stands in for the timers of servers that show none.
    failover: Timer,
    /// The latest timer of each order of magnitude. A rare timer is thus drawn as often as a heartbeat.
    by_size: BTreeMap<u32, Timer>,
    /// The timer that each server has set last.
    by_server: Vec<Option<Timer>>,
}

impl Timers {
    pub(super) fn new(failover_ms: u64, servers: usize) -> Self {
        let failover = Timer { length: failover_ms.saturating_mul(1000), due: 0 };
        Timers { failover, by_size: BTreeMap::new(), by_server: vec![None; servers] }
    }

    pub(super) fn note(&mut self, server: usize, length: Micros, due: Micros) {
        if length == 0 || length / MAX_FAILOVERS > self.failover.length {
            return;
        }
        let timer = Timer { length, due };
        self.by_size.insert(length.ilog(4), timer);
        if self.by_server[server].is_none_or(|last| last.set_at() < timer.set_at()) {
            self.by_server[server] = Some(timer);
        }
    }

    pub(super) fn any(&self, stream: &mut Stream) -> Timer {
        let all = Vec::from_iter(self.by_size.values().copied().chain([self.failover]));
        stream.pick(&all).unwrap_or(self.failover)
    }

    /// Returns the timer with which a server probably waits for the answer to its last message.
    pub(super) fn last_of(&self, server: usize) -> Option<Timer> {
        self.by_server[server]
    }

    /// Returns the longest timer. Servers that count ticks set only short ones, so it is at least a failover.
    pub(super) fn longest(&self) -> Timer {
        let longest = self.by_size.values().next_back().copied();
        longest.filter(|it| it.length > self.failover.length).unwrap_or(self.failover)
    }
}
