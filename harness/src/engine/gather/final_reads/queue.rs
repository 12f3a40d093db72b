//! Waits for the elements that the final drain of a queue did not find, and tests that it still delivers.

use std::time::Duration;

use checkers::internal::{Facts, FinalReads, Keys};
use checkers::invariants::Queue;
use checkers::{Budget, Checker, Verdict};
use results::internal::{Awaited, DeliverySeen, FinalWaitEvent, Sought};
use results::nemesis::NemesisLog;
use results::nemesis::events::phase;
use workloads::{Capability, GeneratorExt};

use super::FinalPhase;
use super::deliveries::{Deliveries, Demands};
use crate::engine::gather::{Claim, Extension, Inquiry};
use crate::engine::load::{Load, LoadError};

/// The time for taking the elements that a broker releases at the last moment, unless the wait is shorter.
const DRAIN_LIMIT: Duration = Duration::from_secs(30);

struct Elements<'a> {
    phase: &'a FinalPhase<'a>,
    /// For how long nothing may arrive, until the dequeues have begun.
    quiet_limit: Option<Duration>,
    given_up: Option<(DeliverySeen, FinalWaitEvent)>,
}

impl Inquiry for Elements<'_> {
    /// Dequeues, until nothing has arrived for this long.
    type Need = Duration;

    const EXTENSIONS: &'static [Extension] = &[Extension::SlowSystem, Extension::IdleMachineAndTimeout];

    fn claim(&mut self) -> Claim<Duration> {
        match (self.quiet_limit.take(), &self.given_up) {
            (Some(limit), _) => Claim::Open(limit),
            (None, Some((seen, _))) if seen.has_stopped() => Claim::Broken(Awaited::Delivery),
            (None, _) => Claim::Settled,
        }
    }

    async fn serve(&mut self, quiet_limit: Duration, load: &mut Load) -> Result<(), LoadError> {
        self.given_up = self.phase.dequeue_until_quiet(load, quiet_limit).await?;
        Ok(())
    }

    fn extend(&mut self, more: Duration, _: Extension) {
        self.quiet_limit = Some(more);
        self.given_up = None;
    }
}

impl FinalPhase<'_> {
    /// Returns `None` if there was nothing to wait for.
    pub(super) async fn await_deliveries(
        &self,
        load: &mut Load,
    ) -> Result<Option<FinalWaitEvent>, LoadError> {
        let mut elements =
            Elements { phase: self, quiet_limit: Some(self.run.plan.quiet_limit()), given_up: None };
        self.run.gather(&mut elements, load).await?;
        let Some((seen, mut wait)) = elements.given_up else { return Ok(None) };
        wait.lacks_delivery = self.first_delivery.is_some() && (!self.is_recovered || seen.is_overdue);
        self.note_delivery(seen, &mut wait, Sought::Element);
        Ok(Some(wait))
    }

    /// Returns the wait if it has given up.
    async fn dequeue_until_quiet(
        &self,
        load: &mut Load,
        quiet_limit: Duration,
    ) -> Result<Option<(DeliverySeen, FinalWaitEvent)>, LoadError> {
        let Some(mut deliveries) = self.deliveries(quiet_limit).filter(|it| !it.is_complete()) else {
            return Ok(None);
        };
        if deliveries.awaits_missing() {
            self.run.progress.println("elements are missing; waiting for redeliveries (--recovery-limit)");
        }
        let began = self.run.recorder.now();
        let bound = self.run.plan.longest_final_wait();
        let bound = bound.saturating_add(bound.min(DRAIN_LIMIT));
        let at_each_node =
            (&mut deliveries).on_threads(self.run.plan.workload_options().one_thread_per_node());
        load.run(&mut self.run.rate.apply(at_each_node, began, bound), None, self.run.interrupt).await?;
        if deliveries.is_complete() || self.run.interrupt.is_raised() {
            return Ok(None);
        }
        Ok(Some(deliveries.outcome(began, self.run.recorder.now())))
    }

    /// Returns `None` unless the workload has one queue, and further dequeues could change the result.
    fn deliveries(&self, quiet_limit: Duration) -> Option<Deliveries> {
        let workload = &self.run.plan.workload;
        if !workload.requires().contains(&Capability::Queue) || self.run.interrupt.is_raised() {
            return None;
        }
        let checkers = workload.checkers();
        let drains_one_queue =
            |facts: Facts| facts.final_reads == FinalReads::Drain && facts.keys == Keys::One;
        let of_losses = checkers.iter().find(|it| drains_one_queue(Facts::of(it.as_ref())));
        let checker = of_losses.or_else(|| checkers.iter().find(|it| it.name() == Queue.name()))?.as_ref();
        let history = self.run.recorder.history()?;
        let verdict = || self.run.plan.initial.check(checker, &history, &Budget::default()).verdict;
        // A system that did not recover gets more time only before it is accused of a loss.
        if !self.is_recovered && verdict() != Verdict::Invalid {
            return None;
        }
        let healed_at = NemesisLog::of(&history).phases.iter().find(|it| it.name == phase::RECOVERY)?.time;
        let demands = Demands {
            every_element: of_losses.is_some(),
            one_sent_since: self.is_recovered.then_some(healed_at),
            quiet_limit,
        };
        let prepared = self.run.plan.initial.prepare(checker, &history).ok()?;
        Some(Deliveries::after(prepared.history(), demands))
    }
}
