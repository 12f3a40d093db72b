//! Waits for the elements that the final drain of a queue did not find, and tests that it still delivers.

use std::time::Duration;

use checkers::internal::{Facts, FinalReads, Keys};
use checkers::invariants::Queue;
use checkers::{Budget, Checker, Verdict};
use results::internal::{Awaited, FinalWaitEvent, Sought, Undelivered};
use results::nemesis::NemesisLog;
use results::nemesis::events::phase;
use workloads::{Capability, GeneratorExt};

use super::FinalPhase;
use super::deliveries::{Deliveries, Demands};
use crate::engine::run::load::{Load, LoadError};
use crate::engine::run::recovery::waits;

/// The time for taking the elements that a broker releases at the last moment, unless the wait is shorter.
const DRAIN_LIMIT: Duration = Duration::from_secs(30);

impl FinalPhase<'_> {
    /// Returns `None` if there was nothing to wait for.
    pub(super) async fn await_deliveries(
        &self,
        load: &mut Load,
    ) -> Result<Option<FinalWaitEvent>, LoadError> {
        let mut ended = self.dequeue_until_quiet(load, self.plan.quiet_limit()).await?;
        if ended.as_ref().is_some_and(|(_, wait)| wait.delivery_stopped)
            && let Some(more) = load.longer_wait(self.patience, Awaited::Delivery, self.interrupt).await
        {
            ended = self.dequeue_until_quiet(load, more).await?;
        }
        let Some((deliveries, mut wait)) = ended else { return Ok(None) };
        wait.lacks_delivery =
            self.first_delivery.is_some() && (!self.is_recovered || deliveries.awaits_fresh());
        // The first `recovery` event only showed that clients get answers.
        if wait.delivery_stopped || wait.still_progressing && deliveries.awaits_fresh() {
            let awaited = Sought::Element(Undelivered { has_backlog: !wait.delivery_stopped });
            waits::record(self.recorder, Some(wait.seconds), awaited);
        }
        Ok(Some(wait))
    }

    /// Returns the wait if it has given up.
    async fn dequeue_until_quiet(
        &self,
        load: &mut Load,
        quiet_limit: Duration,
    ) -> Result<Option<(Deliveries, FinalWaitEvent)>, LoadError> {
        let Some(mut deliveries) = self.deliveries(quiet_limit).filter(|it| !it.is_complete()) else {
            return Ok(None);
        };
        if deliveries.awaits_missing() {
            self.progress.println("elements are missing; waiting for redeliveries (--recovery-limit)");
        }
        let began = self.recorder.now();
        let bound = self.plan.longest_final_wait();
        let bound = bound.saturating_add(bound.min(DRAIN_LIMIT));
        let at_each_node = (&mut deliveries).on_threads(self.plan.workload_options().one_thread_per_node());
        load.run(&mut self.rate.apply(at_each_node, began, bound), None, self.interrupt).await?;
        if deliveries.is_complete() || self.interrupt.is_raised() {
            return Ok(None);
        }
        let wait = deliveries.outcome(began, self.recorder.now());
        Ok(Some((deliveries, wait)))
    }

    /// Returns `None` unless the workload has one queue, and further dequeues could change the result.
    fn deliveries(&self, quiet_limit: Duration) -> Option<Deliveries> {
        let workload = &self.plan.workload;
        if !workload.requires().contains(&Capability::Queue) || self.interrupt.is_raised() {
            return None;
        }
        let checkers = workload.checkers();
        let drains_one_queue =
            |facts: Facts| facts.final_reads == FinalReads::Drain && facts.keys == Keys::One;
        let of_losses = checkers.iter().find(|it| drains_one_queue(Facts::of(it.as_ref())));
        let checker = of_losses.or_else(|| checkers.iter().find(|it| it.name() == Queue.name()))?.as_ref();
        let history = self.recorder.history()?;
        let verdict = || self.plan.initial.check(checker, &history, &Budget::default()).verdict;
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
        let prepared = self.plan.initial.prepare(checker, &history).ok()?;
        Some(Deliveries::after(prepared.history(), demands))
    }
}
