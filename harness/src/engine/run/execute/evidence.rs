//! What a real run gathers beyond its load. A simulation omits it, so that its stored runs repeat.

use results::internal::Shares;
use workloads::{Generator, GeneratorExt, WorkloadOptions};

use super::Phases;

impl Phases<'_> {
    /// Returns the final reads, which cover every key that was written.
    pub(super) fn final_generator(&self, options: &WorkloadOptions) -> Option<Box<dyn Generator>> {
        let reads = self.plan.workload.final_generator(options)?;
        Some(match self.remaining_reads(options) {
            Some(remaining) => reads.then(remaining).boxed(),
            None => reads,
        })
    }

    pub(super) fn remaining_reads(&self, options: &WorkloadOptions) -> Option<Box<dyn Generator>> {
        self.plan.workload.remaining_reads(options).filter(|_| !self.plan.backend.kind().has_virtual_time())
    }

    pub(super) fn count_shares(&self) {
        // Scenarios follow their own objects.
        if self.plan.backend.kind().has_virtual_time() || self.scenarios.is_some() {
            return;
        }
        let addresses = self.cluster.serving().to_vec();
        let op_timeout = self.plan.op_timeout.as_nanos() as u64;
        self.recorder.count_in(Shares::new(
            self.plan.progress(),
            addresses,
            self.plan.concurrency,
            op_timeout,
        ));
    }
}
