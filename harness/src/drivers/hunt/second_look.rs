//! Repeats a run whose failure rests on a wait, because the hunt itself may have overloaded the system.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError, RwLock, RwLockReadGuard};
use std::time::Duration;

use results::internal::Failure;

use super::Hunter;
use crate::drivers::failure_search::sample::{Sample, Sampler};
use crate::drivers::failure_search::scenario::Scenario;
use crate::drivers::failure_search::sighting::Sighting;

/// Many systems reconnect or elect only after 30 s.
const PATIENT_RECOVERY: Duration = Duration::from_secs(45);

/// What became of the repetition of a run.
pub(super) enum Repetition {
    NotNeeded,
    NotTried,
    Done(Box<Repeated>),
}

pub(super) struct Repeated {
    pub(super) scenario: Scenario,
    pub(super) sample: Sample,
}

impl Repeated {
    /// Returns whether it has a failure that the first run lacks. The errors during one outage vary.
    pub(super) fn shows_more_than(&self, first: &Sample) -> bool {
        self.sample.failures.iter().any(|own| {
            !first
                .failures
                .iter()
                .any(|it| it.fingerprint == own.fingerprint || own.rests_on_wait && it.kind == own.kind)
        })
    }
}

impl Repetition {
    /// Returns whether a failure of the first run counts.
    pub(super) fn confirms(&self, failure: &Failure) -> bool {
        match self {
            _ if !failure.rests_on_wait => true,
            Repetition::NotNeeded => true,
            Repetition::NotTried => false,
            Repetition::Done(again) => again.sample.failures.iter().any(|it| it.kind == failure.kind),
        }
    }
}

pub(super) struct SecondLook {
    /// A real repetition has the machine to itself.
    machine: RwLock<()>,
    /// The fingerprints that a real repetition has confirmed.
    confirmed: Mutex<BTreeSet<String>>,
    least_recovery: Duration,
    usual_timeout: Duration,
    /// The failures that are certain to end the hunt, as in `--first`.
    first: Option<Vec<String>>,
}

impl SecondLook {
    pub(super) fn new(hunter: &Hunter<'_>) -> Self {
        let keeps_limit = hunter.args.given.contains("recovery_limit") || hunter.base.repeats_exactly();
        SecondLook {
            machine: RwLock::default(),
            confirmed: Mutex::default(),
            least_recovery: if keeps_limit { Duration::ZERO } else { PATIENT_RECOVERY },
            usual_timeout: hunter.base.args.op_timeout,
            first: hunter.args.first.clone().filter(|_| hunter.known.is_empty()),
        }
    }

    /// Waits until no repetition runs. None starts while the result is held.
    pub(super) fn share_machine(&self) -> RwLockReadGuard<'_, ()> {
        self.machine.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns whether the run has an awaited failure that needs no repetition.
    fn ends_hunt(&self, sample: &Sample) -> bool {
        let is_certain = |it: &Sighting| !it.rests_on_wait && it.kind.blames_system();
        match self.first.as_deref() {
            None => false,
            Some([]) => sample.failures.iter().any(is_certain),
            Some(names) => names.iter().filter_map(|name| sample.shown(name)).any(is_certain),
        }
    }

    pub(super) fn take(&self, sampler: &Sampler<'_>, scenario: &Scenario, first: &Sample) -> Repetition {
        let confirmed = || self.confirmed.lock().unwrap_or_else(PoisonError::into_inner);
        let is_needed =
            || first.failures.iter().any(|it| it.rests_on_wait && !confirmed().contains(&it.fingerprint));
        let would_be_the_same = scenario.repeats_exactly() && scenario.args.op_timeout >= self.usual_timeout;
        // Containers that have other users get no further fault once they fail to recover.
        if !is_needed()
            || would_be_the_same
            || scenario.args.containers.is_shared()
            || first.trace.defect.is_some()
        {
            return Repetition::NotNeeded;
        }
        if self.ends_hunt(first) {
            return Repetition::NotTried;
        }
        let mut patient = scenario.clone();
        patient.args.recovery_limit = patient.args.recovery_limit.max(self.least_recovery);
        // Many clients that give up early and reconnect can keep a server busy for ever.
        patient.args.op_timeout = patient.args.op_timeout.max(self.usual_timeout);
        let repeat = || match sampler.take(&patient) {
            Some(sample) => Repetition::Done(Box::new(Repeated { scenario: patient, sample })),
            None => Repetition::NotTried,
        };
        // A simulated hunt must not depend on the order in which its threads finish.
        if scenario.repeats_exactly() {
            return repeat();
        }
        let _alone = self.machine.write();
        if !is_needed() {
            return Repetition::NotNeeded;
        }
        let repetition = repeat();
        let recurring = first.failures.iter().filter(|it| repetition.confirms(it));
        confirmed().extend(recurring.map(|it| it.fingerprint.clone()));
        repetition
    }
}
