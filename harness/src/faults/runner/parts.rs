//! Makes each part of a service work again after a fault, before a later fault can cure it unseen.
//!
//! | module | contents |
//! |---|---|
//! | `work` | **start here**: what each client and worker has done lately |
//! | `baseline`, `between_faults` | whether the first fault, and each next one, may begin |
//! | `connections` | asks for bursts of new connections before a restart of the user's code |
//! | `worker_test` | stops the workers that work, to tell a standby from a worker that is stuck |
//! | `upgrade` | waits until a new version has done real work |
//!
//! No later fault may repair a part unseen. A drawn step therefore waits until every part has worked
//! (`awaits_parts` of the pacer), and a silent worker is never restarted for a test.

mod baseline;
mod between_faults;
mod connections;
pub(super) mod upgrade;
mod work;
mod worker_test;

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use machines::nodes::cluster::LongerWait;
use results::internal::thresholds::workers::{GRACE_DIVISOR, MAX_GRACE};
use results::internal::{FailedUpgradeEvent, PartSeen, StuckPartEvent};

pub(crate) use baseline::Baseline;
pub(super) use between_faults::{BetweenFaults, Readiness};
use connections::ConnectionTest;
pub(crate) use work::{Delivery, Since, Work};

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// How a run checks its parts.
pub(crate) struct PartSettings {
    /// How the service delivers its work, if it does that later.
    pub(crate) delivery: Option<Delivery>,
    /// Whether each client must be served. Some systems serve only on one node.
    pub(crate) needs_every_client: bool,
    /// Whether a client or a role is the user's. The faults on a database alone should also meet its recovery.
    pub(crate) has_own_code: bool,
    pub(crate) baseline: Baseline,
    /// The time that a part has to work again.
    pub(crate) limit: Duration,
    /// A broken part is not accused until this long after healing, if that is later.
    pub(crate) slow_limit: Duration,
    /// For how long the harness holds each job.
    pub(crate) job_time: Duration,
    /// The nodes that a test may stop.
    pub(crate) stoppable: BTreeSet<String>,
    /// Asks a hunt for more time.
    pub(crate) longer_wait: LongerWait,
}

/// What the test of a worker needs from the load.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Demand {
    /// No test is running.
    #[default]
    Usual,
    /// No jobs, because a worker is stopped only while it is idle.
    Nothing,
    /// A few jobs, which leave no backlog.
    Trickle,
}

/// A failure that ends the faults of a run.
#[derive(Clone, Debug)]
pub(crate) enum PartFailure {
    Stuck(StuckPartEvent),
    Upgrade(FailedUpgradeEvent),
}

/// The parts at a time when one of them was broken under load, past its limit.
pub(crate) struct LateParts {
    pub(crate) at: u64,
    pub(crate) parts: Vec<PartSeen>,
}

/// What the load, the workers' reports and the nemesis share about the parts.
#[derive(Default)]
pub(crate) struct Parts {
    /// A simulation has none, so that its seeds keep their runs.
    pub(crate) settings: Option<PartSettings>,
    work: Mutex<Work>,
    demand: Mutex<Demand>,
    connections: Mutex<ConnectionTest>,
    late: Mutex<Option<LateParts>>,
    failure: OnceLock<PartFailure>,
}

impl Parts {
    pub(crate) fn new(settings: PartSettings) -> Self {
        Parts { work: Mutex::new(Work::of(settings.delivery)), settings: Some(settings), ..Parts::default() }
    }

    pub(crate) fn work(&self) -> MutexGuard<'_, Work> {
        self.work.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn connections(&self) -> MutexGuard<'_, ConnectionTest> {
        self.connections.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the latest such state.
    pub(crate) fn late(&self) -> MutexGuard<'_, Option<LateParts>> {
        self.late.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn delivery(&self) -> Option<Delivery> {
        self.settings.as_ref()?.delivery
    }

    pub(crate) fn demand(&self) -> Demand {
        *self.demand.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn set_demand(&self, demand: Demand) {
        *self.demand.lock().unwrap_or_else(PoisonError::into_inner) = demand;
    }

    pub(crate) fn failure(&self) -> Option<&PartFailure> {
        self.failure.get()
    }

    fn fail(&self, failure: PartFailure) {
        self.failure.get_or_init(|| failure);
    }

    /// Returns for how long the run only watches a worker. One that has just been restarted needs its time to start.
    fn grace(&self, settings: &PartSettings) -> Duration {
        let start = self.work().first_delivery_took().saturating_mul(2).min(settings.limit);
        (settings.limit / GRACE_DIVISOR).min(MAX_GRACE) + start + settings.job_time
    }
}

fn nanoseconds(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}
