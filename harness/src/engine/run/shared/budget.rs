//! Decides from the readings of one server how much a run may still write to it.

use std::time::Duration;

use checkers::Value;
use targets::internal::{Reading, StoreState};

const KIB: u64 = 1 << 10;
const MIB: u64 = 1 << 20;
/// A run needs this much besides its overhead.
const MIN_ROOM: u64 = 512 * KIB;
/// etcd keeps what each run adds. A series of runs leaves it 5 % of its quota, or this much.
const MAX_ETCD_RESERVE: u64 = 16 * MIB;
/// Redis allocates a histogram for each command that it sees first, and buffers for each connection.
const REDIS_OVERHEAD: u64 = 512 * KIB;
const REDIS_CONNECTION: u64 = 48 * KIB;
/// With this much room, a server is in no immediate danger.
pub(super) const AMPLE: u64 = 64 * MIB;
/// The bytes of an operation, unless the server grows faster.
const REDIS_OPERATION: u64 = 64;
const ETCD_OPERATION: u64 = 256;
/// Values can be large, so the first operations count as this much more until the server has shown their size.
const UNSEEN: u64 = 64 * KIB;
/// The rest of the budget lasts at least this long, which spans several readings.
const HORIZON: Duration = Duration::from_secs(2);
/// A run adds about 1 % to a full cache, or this much.
const MIN_CACHE_DATA: u64 = 256 * KIB;
/// The slowest load can add more than that. It ends at this many times as much.
const MAX_CACHE_EXCESS: u64 = 4;

/// What a server's room allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Allowed {
    /// One operation in this time.
    Pace(Duration),
    /// The load must end. Recovery and final reads still fit.
    NoLoad,
    Nothing,
}

/// How far a run is.
#[derive(Clone, Copy)]
pub(super) struct Advance {
    pub(super) operations: u64,
    pub(super) time_left: Duration,
}

/// An estimate of what the operations so far have added to a Redis.
#[derive(Clone, Copy, Default)]
pub(super) struct Sent {
    operations: u64,
    bytes: u64,
}

impl Sent {
    pub(super) fn add(&mut self, argument: &Value) {
        self.operations += 1;
        self.bytes = self.bytes.saturating_add(bytes_of(argument).max(REDIS_OPERATION));
    }
}

/// A step of a transaction has a function, a key and a value, and so counts about as much as an operation.
fn bytes_of(value: &Value) -> u64 {
    const ITEM: u64 = REDIS_OPERATION / 4;
    match value {
        Value::Str(text) => ITEM + text.len() as u64,
        Value::List(items) => items.iter().map(bytes_of).sum(),
        Value::Map(entries) => entries.iter().map(|(key, value)| bytes_of(key) + bytes_of(value)).sum(),
        _ => ITEM,
    }
}

/// The share of a server's room that a run may take.
pub(super) struct Budget {
    /// The free bytes without which no run starts.
    pub(super) needed: u64,
    overhead: u64,
    operation: u64,
    limit: u64,
    first_free: u64,
    first: Advance,
}

impl Budget {
    /// Returns `None` if the server has no known limit.
    pub(super) fn new(reading: &Reading, clients: u32, first: Advance) -> Option<Self> {
        let limit = reading.limit.filter(|limit| *limit > 0)?;
        let (overhead, reserve, operation) = match reading.store {
            StoreState::Redis(_) => {
                (REDIS_OVERHEAD + REDIS_CONNECTION * u64::from(clients), MIN_ROOM, REDIS_OPERATION)
            }
            StoreState::Etcd { .. } => (0, (limit / 20).clamp(MIN_ROOM, MAX_ETCD_RESERVE), ETCD_OPERATION),
        };
        let first_free = limit.saturating_sub(reading.used);
        Some(Budget { needed: overhead + reserve, overhead, operation, limit, first_free, first })
    }

    pub(super) fn is_too_small(&self) -> bool {
        self.first_free < self.needed
    }

    fn usable(&self) -> u64 {
        self.first_free.saturating_sub(self.overhead)
    }

    /// The load takes a third. The deletion of its keys adds nearly as much to etcd, and Redis buffers large replies.
    fn share(&self) -> u64 {
        self.usable() / 3
    }

    pub(super) fn allows(&self, free: u64, now: Advance) -> Allowed {
        if self.is_too_small() || free < AMPLE.min(self.usable() / 2) {
            return Allowed::Nothing;
        }
        let taken = self.usable().saturating_sub(free);
        let left = self.share().saturating_sub(taken);
        if left == 0 {
            return Allowed::NoLoad;
        }
        let operations = now.operations.saturating_sub(self.first.operations);
        let cost = self.operation.max((taken + UNSEEN) / (operations + 1));
        // A run that needs less than half of its share keeps its rate.
        let time = if taken > left { now.time_left + HORIZON } else { HORIZON };
        Allowed::Pace(time.div_f64((left / cost).max(1) as f64))
    }

    /// A full cache does not grow, so the size of the run's data is an estimate. `displaced` is what the cache has
    /// evicted or gained, which includes the data of all other clients.
    pub(super) fn allows_in_cache(&self, sent: Sent, displaced: u64) -> Allowed {
        let bytes = self.share().max(self.limit / 100).max(MIN_CACHE_DATA);
        if sent.bytes.min(displaced) > bytes.saturating_mul(MAX_CACHE_EXCESS) {
            return Allowed::NoLoad;
        }
        let cost = sent.bytes.checked_div(sent.operations).unwrap_or(self.operation);
        Allowed::Pace(self.first.time_left.div_f64((bytes / cost).max(1) as f64))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: Advance = Advance { operations: 0, time_left: Duration::from_secs(30) };
    const ETCD: StoreState = StoreState::Etcd { revision: None, has_alarm: false };

    fn budget(store: StoreState, limit: u64, free: u64, clients: u32) -> Budget {
        Budget::new(&Reading { used: limit - free, limit: Some(limit), store }, clients, START).unwrap()
    }

    /// Returns the operations of a load at up to 1,000 per second, with ten readings per second.
    fn load(free: u64, cost: u64) -> u64 {
        let budget = budget(ETCD, free, free, 2);
        let mut sent = 0.0;
        for tick in (1..=300).rev() {
            let now = Advance { operations: sent as u64, time_left: Duration::from_millis(100 * tick) };
            let Allowed::Pace(pace) = budget.allows(free - now.operations * cost, now) else {
                panic!("stopped with {:?} left", now.time_left)
            };
            sent += (0.1 / pace.as_secs_f64()).min(100.0);
        }
        sent as u64
    }

    #[test]
    fn a_load_lasts_its_whole_time_within_a_third_of_the_room() {
        assert_eq!(load(2048 * MIB, 300), 30_000);
        for (free, cost) in [(MIB, 100), (4 * MIB, 2000), (100 * MIB, 50_000)] {
            let taken = load(free, cost) * cost;
            assert!((free / 6..free / 3).contains(&taken), "{taken} of {free}");
        }
    }

    #[test]
    fn the_load_ends_first_and_then_the_run() {
        let budget = budget(ETCD, 20 * MIB, 12 * MIB, 2);
        assert_eq!(budget.allows(8 * MIB, START), Allowed::NoLoad);
        assert_eq!(budget.allows(5 * MIB, START), Allowed::Nothing);
    }

    #[test]
    fn large_operations_slow_the_load_on_a_cache_and_end_it_once_they_displace_much() {
        let budget = budget(StoreState::Redis(Default::default()), 10 * MIB, 0, 2);
        let sent = |count, bytes| {
            let mut sent = Sent::default();
            let argument = Value::from("x".repeat(bytes).as_str());
            (0..count).for_each(|_| sent.add(&argument));
            sent
        };
        let pace = |operations| Allowed::Pace(START.time_left.div_f64(operations));
        assert_eq!(budget.allows_in_cache(sent(9, 1), 9 * MIB), pace(4096.0));
        assert_eq!(budget.allows_in_cache(sent(9, 1008), 9 * MIB), pace(256.0));
        // Operations that overwrite each other's values displace nothing.
        assert_eq!(budget.allows_in_cache(sent(2000, 1008), 0), pace(256.0));
        assert_eq!(budget.allows_in_cache(sent(2000, 1008), 2 * MIB), Allowed::NoLoad);
    }

    #[test]
    fn connections_and_the_reserve_of_etcd_need_room() {
        let redis = || StoreState::Redis(Default::default());
        assert!(!budget(redis(), 100 * MIB, 4 * MIB, 10).is_too_small());
        assert!(budget(redis(), 100 * MIB, 4 * MIB, 100).is_too_small());
        assert!(budget(ETCD, 100 * MIB, 4 * MIB, 10).is_too_small());
        assert!(!budget(ETCD, 8192 * MIB, 20 * MIB, 10).is_too_small());
    }
}
