//! What really happens to the service. Its servers write this, and only the oracle reads it.
//!
//! A simulation runs on one thread, and its servers cannot be given anything. So they find their surroundings there.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;
use workloads::internal::reference::{Behavior, Store};

use super::case::Case;

/// The independent client sends one read and one change at each multiple of this, to the API nodes in turn.
pub(super) const PACE: Duration = Duration::from_millis(50);

/// A request of the independent client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Probe {
    /// It is due at this multiple of the pace.
    pub(super) turn: u32,
    pub(super) is_change: bool,
}

/// The time for which a process had a part that only its restart could repair.
#[derive(Clone, Copy, Debug)]
pub(super) struct Spell {
    pub(super) node: usize,
    pub(super) from: Duration,
    pub(super) to: Option<Duration>,
}

/// Times are those of the history.
#[derive(Default)]
pub(super) struct Log {
    /// When each probe was answered, and whether it was served. A node that is down refuses its probes unseen.
    pub(super) answers: BTreeMap<Probe, (Duration, bool)>,
    pub(super) spells: Vec<Spell>,
}

/// What outlives the processes of the service.
pub(super) struct Surroundings {
    pub(super) case: Case,
    pub(super) log: Log,
    /// The data, which the database syncs at every change.
    pub(super) store: Store,
    /// How often the database has started, while it runs. Its port refuses connections otherwise.
    pub(super) database: Option<u32>,
    pub(super) starts: BTreeMap<usize, u32>,
    /// The start of the history, on the runtime's clock and on that of the servers.
    pub(super) began: Option<Instant>,
    pub(super) origin: Option<Duration>,
    /// The latest time that a server has seen.
    pub(super) now: Duration,
}

thread_local! {
    static SURROUNDINGS: RefCell<Option<Surroundings>> = const { RefCell::new(None) };
}

/// Calls `run`, which simulates this case, and returns the log too.
pub(super) fn recorded<T>(case: &Case, run: impl FnOnce() -> T) -> (T, Log) {
    SURROUNDINGS.set(Some(Surroundings {
        case: case.clone(),
        log: Log::default(),
        store: Store::new(Behavior::Correct, 1, 0).serving(case.workload),
        database: None,
        starts: BTreeMap::new(),
        began: None,
        origin: None,
        now: Duration::ZERO,
    }));
    let result = run();
    (result, SURROUNDINGS.take().expect("set above").log)
}

pub(super) fn with<T>(action: impl FnOnce(&mut Surroundings) -> T) -> T {
    SURROUNDINGS.with_borrow_mut(|it| action(it.as_mut().expect("a case is being simulated")))
}
