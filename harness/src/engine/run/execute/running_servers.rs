//! What a run on `--endpoint` asks the servers beside its workload.

use std::pin::pin;

use futures_util::future::OptionFuture;
use machines::interrupt::Interrupt;
use model::system_state::SystemState;
use results::internal::{Limit, StateEvent};
use targets::endpoints::System;
use targets::internal::{Reader, WitnessKeys};

use super::Phases;
use crate::engine::gather::{HealedRun, witness_keys};
use crate::engine::load::reader::ReaderLoad;
use crate::engine::load::{Load, LoadError};
use crate::engine::plan::Plan;
use crate::faults::runner::record_event;
use crate::recorder::Recorder;

/// What the end of a run is compared with.
pub(super) struct RunningServers<'a> {
    system: &'a System,
    before: SystemState,
    witness_keys: Option<WitnessKeys>,
    reader: Option<Reader>,
}

impl Phases<'_> {
    /// Records the first state, and writes the witness keys. Returns `None` unless `--endpoint` has named the servers.
    pub(super) async fn meet_servers(&self) -> Option<RunningServers<'_>> {
        let footprint = self.shared.filter(|_| !self.plan.endpoints.is_empty())?.footprint();
        let system = footprint.system()?;
        let before = system.state().await;
        record_event(self.recorder, &StateEvent::Before(before.clone()));
        let witness_keys = footprint.write_witness_keys().await;
        Some(RunningServers { system, before, witness_keys, reader: footprint.reader().await })
    }
}

impl RunningServers<'_> {
    /// Performs `work`, and meanwhile measures the outages that the workload cannot meet.
    pub(super) async fn watch_during<T>(
        &mut self,
        plan: &Plan,
        recorder: &Recorder,
        work: impl Future<Output = T>,
    ) -> T {
        let has_limit = plan.limits.iter().any(|limit| matches!(limit, Limit::MaxOutage { .. }));
        let slots =
            self.witness_keys.as_mut().filter(|_| has_limit).map(|keys| witness_keys::watch(keys, recorder));
        let reads = self.reader.as_ref().map(|reader| ReaderLoad::new(reader, plan, recorder));
        let stop = Interrupt::default();
        let watched = async {
            let mut work = pin!(work);
            let done = tokio::select! {
                biased;
                done = &mut work => done,
                Some(()) = OptionFuture::from(slots) => work.await,
            };
            stop.raise();
            done
        };
        tokio::join!(watched, OptionFuture::from(reads.as_ref().map(|reads| reads.run(&stop)))).0
    }

    /// Asks for what the clients cannot show, until the recovery limit has passed since `healed_at`.
    pub(super) async fn examine(
        mut self,
        run: HealedRun<'_>,
        load: &mut Load,
        healed_at: u64,
        are_clients_served: bool,
    ) -> Result<(), LoadError> {
        let limit = u64::try_from(run.plan.recovery_limit.as_nanos()).unwrap_or(u64::MAX);
        let deadline = healed_at.saturating_add(limit);
        let accuses_at = deadline.max(run.recorder.now() + run.slow_time_left().as_nanos() as u64);
        // The run's own connections would count as used.
        load.close_clients();
        if are_clients_served {
            run.sample_addresses(self.system, accuses_at, load).await?;
        }
        if let Some(reader) = self.reader.as_ref().filter(|_| are_clients_served) {
            let reads = ReaderLoad::new(reader, run.plan, run.recorder);
            tokio::select! {
                biased;
                () = reads.follow_last_write() => {}
                () = run.interrupt.raised() => {}
            }
        }
        if let Some(keys) = &mut self.witness_keys {
            run.read_witness_keys(keys, accuses_at, load).await?;
        }
        run.record_last_state(self.system, &self.before, deadline, load).await
    }
}
