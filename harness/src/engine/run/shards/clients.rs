//! Gives a client each operation as the workload has made it, and keeps its keys in their group.

use std::sync::Arc;

use async_trait::async_trait;
use checkers::Process;
use model::key_group::{self, Marking};
use targets::internal::in_key_group;
use workloads::internal::{Outcome, Perform};
use workloads::{Client, Op};

use crate::engine::load::OpenClient;

/// Wraps a client or a client factory.
pub(super) struct InGroups<T> {
    pub(super) inner: T,
    pub(super) marking: Marking,
}

#[async_trait]
impl OpenClient for InGroups<Arc<dyn OpenClient>> {
    async fn open(&self, home: usize, process: Process) -> Result<Box<dyn Client>, String> {
        Ok(Box::new(InGroups { inner: self.inner.open(home, process).await?, marking: self.marking }))
    }
}

#[async_trait]
impl Perform for InGroups<Box<dyn Client>> {
    async fn perform(&mut self, op: &Op) -> Outcome {
        let Some((group, value)) = key_group::split(&op.value) else {
            return Outcome::mistake(format!("`{}` names no key group", op.f));
        };
        match in_key_group(group, self.inner.invoke_with_cause(&Op::new(op.f.clone(), value))).await {
            Outcome::Ok(answer) => Outcome::Ok(self.marking.mark(group, answer)),
            other => other,
        }
    }

    fn wrapped(&self) -> Option<&dyn Client> {
        Some(&*self.inner)
    }
}
