//! The workload of a run that has only the requests of the user's own tests.

use checkers::Checker;
use results::internal::NO_WORKLOAD;
use workloads::{Generator, Workload, WorkloadOptions};

pub(super) struct NoWorkload;

impl Workload for NoWorkload {
    fn name(&self) -> &'static str {
        NO_WORKLOAD
    }

    fn summary(&self) -> &'static str {
        "sends nothing, and checks nothing"
    }

    fn generator(&self, _: &WorkloadOptions) -> Box<dyn Generator> {
        Box::new(workloads::generator::nothing())
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        Vec::new()
    }
}
