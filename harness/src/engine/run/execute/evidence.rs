//! What a real run gathers beyond its load. A simulation omits it, so that its stored runs repeat.

use results::internal::{ClientLayout, Ledger, recorded_recovery};
use results::nemesis::NemesisLog;
use workloads::{Generator, GeneratorExt, WorkloadOptions};

use super::Phases;
use crate::engine::gather::login;

impl Phases<'_> {
    /// Returns the final reads, which cover every key that was written.
    pub(super) fn final_generator(&self, options: &WorkloadOptions) -> Option<Box<dyn Generator>> {
        if let Some(spread) = self.spread.get() {
            return spread.final_generator();
        }
        let reads = self.plan.workload.final_generator(options)?;
        Some(match self.remaining_reads(options) {
            Some(remaining) => reads.then(remaining).boxed(),
            None => reads,
        })
    }

    pub(super) fn remaining_reads(&self, options: &WorkloadOptions) -> Option<Box<dyn Generator>> {
        self.plan.workload.remaining_reads(options).filter(|_| self.plan.gathers_evidence)
    }

    /// Returns whether the system, and not the user's workload, may have kept the final phase from its end.
    pub(super) fn has_broken_part(&self) -> bool {
        let history = self.plan.custom.as_ref().and_then(|_| self.recorder.history());
        history.is_some_and(|history| recorded_recovery(&NemesisLog::of(&history)).recovered == Some(false))
    }

    /// Returns whether a login that fails after the faults would be due to them.
    pub(super) async fn try_second_login(&self) -> bool {
        let Some(error) = login::error_before_faults(self.plan, self.cluster).await else { return true };
        let warning =
            format!("a second login fails without any fault, so its recovery is not tested: {error}");
        self.progress.warn(self.recorder, &warning);
        false
    }

    /// Returns the nodes that the clients get in turn.
    pub(super) fn addresses(&self) -> Vec<String> {
        let mut addresses = self.cluster.serving().to_vec();
        if !self.plan.fronts.is_empty() {
            addresses.truncate(self.plan.fronts.len());
        }
        addresses
    }

    pub(super) fn open_ledger(&self) {
        // Scenarios follow their own objects.
        if !self.plan.gathers_evidence || self.scenarios.is_some() {
            return;
        }
        let addresses = self.addresses();
        let op_timeout = self.plan.op_timeout.as_nanos() as u64;
        let layout = ClientLayout { addresses, clients: self.plan.concurrency, op_timeout };
        self.recorder.count_in(Ledger::new(self.plan.progress(), layout));
    }
}
