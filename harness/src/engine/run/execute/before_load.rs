//! The phase before the load: the workload's set-up, and the first element that passes through a service.

use std::sync::Arc;
use std::time::Duration;

use results::internal::OldDataEvent;
use results::nemesis::events::phase;
use workloads::generator::per_second;
use workloads::{Generator, GeneratorExt};

use super::{ExecuteError, Phases};
use crate::engine::backend::Backend;
use crate::engine::gather::first_delivery::{BeforeLoad, FirstDelivery};
use crate::engine::gather::listing::{EFFECTS, Listing};
use crate::engine::load::Load;
use crate::engine::run::old_elements::READ;
use crate::engine::run::setup::SetUp;
use crate::faults::runner::parts::Delivery;
use crate::faults::runner::record_event;

/// A short `--recovery-limit` is no limit for the first start.
const MIN_START_LIMIT: Duration = Duration::from_secs(20);

impl Phases<'_> {
    /// Returns `None` unless the system delivers later.
    pub(super) async fn prepare_load(
        &self,
        load: &mut Load,
        set_up: Option<Box<dyn Generator>>,
    ) -> Result<Option<BeforeLoad>, ExecuteError> {
        let delivery = self.runner.parts.delivery();
        if set_up.is_some() || delivery.is_some() || self.old_elements.is_some() || self.scenarios.is_some() {
            self.phase(phase::SETUP);
        }
        self.note_old_data(load).await?;
        if let Some(scenarios) = &self.scenarios {
            scenarios.learn(load, self.interrupt).await?;
        }
        if let Some(operations) = set_up {
            self.set_up(load, operations).await?;
        }
        let Some(delivery) = delivery else { return Ok(None) };
        let limit = self.plan.quiet_limit().max(MIN_START_LIMIT);
        if delivery == Delivery::Jobs && self.programs.lists(EFFECTS) {
            // The effects of an earlier run must not count twice.
            let mut listing = self.rate().apply(Listing::new(EFFECTS), self.recorder.now(), limit);
            load.run(&mut listing, None, self.interrupt).await?;
        }
        let mut probes = FirstDelivery::new(delivery, Arc::clone(&self.runner.parts));
        load.run(&mut self.rate().apply(&mut probes, self.recorder.now(), limit), None, self.interrupt)
            .await?;
        Ok(Some(probes.outcome()))
    }

    /// Reads the elements that a set has already. Other old data is unknown, and the judgement must allow for it.
    async fn note_old_data(&self, load: &mut Load) -> Result<(), ExecuteError> {
        let Backend::Attached(options) = &self.plan.backend else { return Ok(()) };
        // Nothing removes what a target file's clients write, so running containers can have it from an earlier run.
        let mut is_unread =
            options.source.is_shared() && self.shared.is_none() && self.old_elements.is_none();
        if let Some(old) = &self.old_elements {
            // A proxy accepts connections long before the application behind it answers.
            let read = Listing::until_answered(READ);
            load.run(
                &mut self.rate().apply(read, self.recorder.now(), MIN_START_LIMIT),
                None,
                self.interrupt,
            )
            .await?;
            match old.close() {
                None => is_unread = true,
                Some(0) => {}
                Some(count) => {
                    let warning = format!(
                        "the set had elements before the test ({count}), and the history leaves them out; where one \
                         equals an element of the test, the system gets that one with 10,000,000 added"
                    );
                    self.progress.warn(self.recorder, &warning);
                }
            }
        }
        // Also after that read, since old elements can still be on their way through a queue.
        let paths = options.copied_data();
        if (is_unread || !paths.is_empty()) && self.plan.initial.is_empty() {
            record_event(self.recorder, &OldDataEvent { paths });
        }
        Ok(())
    }

    async fn set_up(&self, load: &mut Load, operations: Box<dyn Generator>) -> Result<(), ExecuteError> {
        let mut setup = SetUp::new(operations, self.plan.workload.operations(), self.plan.recovery_limit);
        let interval = if self.plan.rate > 0.0 { per_second(self.plan.rate) } else { Duration::ZERO };
        load.run(&mut (&mut setup).delay(interval), None, self.interrupt).await?;
        setup.finish().map_err(ExecuteError::Setup)
    }
}
