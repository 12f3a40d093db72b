//! Follows up a failure that rests on a wait, because the hunt itself may have overloaded the system.
//!
//! A real run has usually waited longer already, alone. A simulated run is performed again with that wait, and is the
//! same run up to there. Only a failure that had no longer wait, or had it on a full machine, is looked for in a fresh
//! run. `Weight::of` says what each result means.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use results::compose::exit_code;
use results::internal::thresholds::clients::SLOW_RECOVERY;
use results::internal::{Awaited, FailureKind, FollowUp, Limit, Weight};

use super::Hunter;
use super::machine::{Machine, Share};
use crate::drivers::failure_search::sample::{Sample, Sampler, simulate_with};
use crate::drivers::failure_search::scenario::Scenario;
use crate::drivers::failure_search::sighting::Sighting;
use crate::engine::patience::Terms;

/// What became of a run's failures that rest on a wait.
pub(super) struct Look {
    pub(super) follow_up: FollowUp,
    /// A further run that has shown another failure.
    pub(super) further: Option<Box<(Scenario, Sample)>>,
}

impl From<FollowUp> for Look {
    fn from(follow_up: FollowUp) -> Self {
        Look { follow_up, further: None }
    }
}

impl Look {
    fn after(first: &Sample, scenario: Scenario, again: Sample, follow_up: FollowUp) -> Self {
        // The errors during one outage vary.
        let is_seen = |own: &Sighting| {
            let is_alike =
                |it: &Sighting| it.fingerprint == own.fingerprint || own.rests_on_wait && it.kind == own.kind;
            first.failures.iter().any(is_alike)
        };
        let shows_more = !again.failures.iter().all(is_seen);
        Look { follow_up, further: shows_more.then(|| Box::new((scenario, again))) }
    }
}

#[derive(Default)]
struct Established {
    /// The failures that have outlasted a longer wait, or recurred alone.
    fingerprints: BTreeSet<String>,
    /// What they have kept a run waiting for. A system that hangs often must not spend the budget on waiting.
    waits: BTreeSet<Awaited>,
}

pub(super) struct SecondLook {
    pub(super) machine: Machine,
    established: Mutex<Established>,
    /// Whether the user has stated how soon the system must recover.
    has_own_limit: bool,
    usual_timeout: Duration,
    /// The failures that are certain to end the hunt, as in `--first`.
    first: Option<Vec<String>>,
}

impl SecondLook {
    pub(super) fn new(hunter: &Hunter<'_>) -> Self {
        SecondLook {
            machine: Machine::default(),
            established: Mutex::default(),
            has_own_limit: hunter.args.given.contains("recovery_limit"),
            usual_timeout: hunter.base.args.op_timeout,
            first: hunter.args.first.clone().filter(|_| hunter.known.is_empty()),
        }
    }

    /// Returns the longer wait of a run.
    pub(super) fn terms(&self, scenario: &Scenario) -> Terms {
        let keeps_limit = self.has_own_limit || scenario.repeats_exactly();
        let least = if keeps_limit { Duration::ZERO } else { SLOW_RECOVERY };
        Terms {
            wait: scenario.args.recovery_limit.max(least),
            op_timeout: scenario.args.op_timeout.max(self.usual_timeout),
            mailbox: None,
        }
    }

    pub(super) fn has_outlasted(&self, awaited: Awaited) -> bool {
        self.established().waits.contains(&awaited)
    }

    fn established(&self) -> MutexGuard<'_, Established> {
        self.established.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns whether the run has an awaited failure that needs no second look.
    fn ends_hunt(&self, sample: &Sample) -> bool {
        let is_certain = |it: &Sighting| !it.rests_on_wait && it.kind.blames_system();
        match self.first.as_deref() {
            None => false,
            Some([]) => sample.failures.iter().any(is_certain),
            Some(names) => names.iter().filter_map(|name| sample.shown(name)).any(is_certain),
        }
    }

    pub(super) fn take(
        &self,
        sampler: &Sampler<'_>,
        scenario: &Scenario,
        first: &Sample,
        share: &mut Share<'_>,
    ) -> Look {
        match scenario.repeats_exactly() {
            true => self.continue_simulation(sampler, scenario, first),
            false => self.follow_up_real(sampler, scenario, first, share),
        }
    }

    /// It uses nothing that other runs have established, since a simulated hunt must not depend on their order.
    fn continue_simulation(&self, sampler: &Sampler<'_>, scenario: &Scenario, first: &Sample) -> Look {
        let has_short_timeout = scenario.args.op_timeout < self.usual_timeout;
        let rests_on_wait = first.failures.iter().any(|it| it.rests_on_wait);
        if !has_short_timeout || !rests_on_wait || first.trace.defect.is_some() {
            return FollowUp::Needless.into();
        }
        let longer = simulate_with(scenario, self.terms(scenario), sampler.interrupt);
        if longer.exit_code == exit_code::INTERRUPTED {
            return FollowUp::Missed.into();
        }
        let follow_up = FollowUp::Continued(kinds(&longer));
        Look::after(first, scenario.clone(), longer, follow_up)
    }

    fn follow_up_real(
        &self,
        sampler: &Sampler<'_>,
        scenario: &Scenario,
        first: &Sample,
        share: &mut Share<'_>,
    ) -> Look {
        let late = || first.failures.iter().filter(|it| it.rests_on_wait);
        let has_waited = !first.longer_waits.is_empty() && !share.was_crowded();
        // Containers that have other users get no further fault once they fail to recover.
        if scenario.args.containers.is_shared() {
            return FollowUp::Needless.into();
        }
        // A longer wait after the load says nothing about a limit that was broken during it.
        let has_only_limits = late().next().is_some() && late().all(|it| Limit::is_anomaly(&it.name));
        if first.was_late() && !has_only_limits {
            return self.hold_to_own_limit(sampler, scenario, first, share);
        }
        if has_waited && !has_only_limits && late().all(|it| it.kind != FailureKind::HarnessFailure) {
            let mut established = self.established();
            established.fingerprints.extend(late().map(|it| it.fingerprint.clone()));
            // A crash may stand for the outage that it has caused.
            let has_outlasted = late().next().is_some() || first.exit_code == exit_code::NOT_RECOVERED;
            established.waits.extend(first.longer_waits.last().filter(|_| has_outlasted));
            return FollowUp::WaitedLonger.into();
        }
        let is_established = || late().all(|it| self.established().fingerprints.contains(&it.fingerprint));
        if is_established() {
            return FollowUp::Needless.into();
        }
        // This is another failure than those that have outlasted a wait, so later runs must wait for it too.
        self.established().waits.clear();
        if self.ends_hunt(first) {
            return FollowUp::Missed.into();
        }
        share.await_alone();
        if is_established() {
            return FollowUp::Needless.into();
        }
        let terms = self.terms(scenario);
        let mut patient = scenario.clone();
        patient.args.recovery_limit = terms.wait;
        patient.args.op_timeout = terms.op_timeout;
        let Some(again) = sampler.take(&patient) else { return FollowUp::Missed.into() };
        let follow_up = FollowUp::Repeated(kinds(&again));
        let recurring = late().filter(|it| Weight::of(it, &follow_up) == Weight::Counts);
        self.established().fingerprints.extend(recurring.map(|it| it.fingerprint.clone()));
        Look::after(first, patient, again, follow_up)
    }

    /// Repeats a run that has recovered only in its longer wait. A system that also
    /// misses the user's own limit alone is too slow.
    fn hold_to_own_limit(
        &self,
        sampler: &Sampler<'_>,
        scenario: &Scenario,
        first: &Sample,
        share: &mut Share<'_>,
    ) -> Look {
        let has_missed_limit = first.longer_waits.iter().any(|awaited| *awaited != Awaited::Start);
        if !self.has_own_limit || !has_missed_limit {
            return FollowUp::Needless.into();
        }
        share.await_alone();
        let mut strict = scenario.clone();
        strict.args.op_timeout = self.terms(scenario).op_timeout;
        let Some(again) = sampler.take(&strict) else { return FollowUp::Needless.into() };
        let late = again.failures.iter().filter(|it| it.rests_on_wait && it.kind.blames_system());
        let fingerprints = Vec::from_iter(late.map(|it| it.fingerprint.clone()));
        if !fingerprints.is_empty() {
            let mut established = self.established();
            established.fingerprints.extend(fingerprints);
            established.waits.extend(first.longer_waits.last());
        }
        Look::after(first, strict, again, FollowUp::Needless)
    }
}

fn kinds(sample: &Sample) -> Vec<FailureKind> {
    sample.failures.iter().map(|it| it.kind).collect()
}
