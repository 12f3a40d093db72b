//! Waits until every node is ready and stays up.

use std::time::Duration;

use results::internal::Awaited;

use super::RecoveryPhase;
use crate::engine::gather::{Claim, Extension, HealedRun, Inquiry};
use crate::engine::load::{Load, LoadError};

struct Nodes<'a> {
    run: HealedRun<'a>,
    lost: &'a [String],
    /// If the clients are not served, the run has waited longer for them already.
    is_serving: bool,
    /// The time that they have not used yet.
    limit: Option<Duration>,
    /// What a node lacked at the end.
    lack: Option<String>,
}

impl Inquiry for Nodes<'_> {
    /// To watch them for up to this long.
    type Need = Duration;

    const EXTENSIONS: &'static [Extension] = &[Extension::SlowSystem, Extension::IdleMachine];

    fn claim(&mut self) -> Claim<Duration> {
        match self.limit.take() {
            Some(limit) => Claim::Open(limit),
            None if self.lack.is_some() && self.is_serving => Claim::Broken(Awaited::Recovery),
            None => Claim::Settled,
        }
    }

    async fn serve(&mut self, limit: Duration, _: &mut Load) -> Result<(), LoadError> {
        let HealedRun { cluster, runner, .. } = self.run;
        let watching = async {
            match cluster.unready_member(limit).await {
                None => runner.restarts.await_stable(self.lost, limit).await,
                unready => unready,
            }
        };
        self.lack = self.run.unless_interrupted(watching).await.flatten();
        Ok(())
    }

    fn extend(&mut self, more: Duration, _: Extension) {
        self.limit = Some(more);
    }
}

impl RecoveryPhase<'_> {
    /// Describes a node that is not ready or does not stay up, apart from the `lost` ones.
    pub(super) async fn await_nodes(
        &self,
        load: &mut Load,
        lost: &[String],
        is_serving: bool,
    ) -> Result<Option<String>, LoadError> {
        let limit = Some(self.run.plan.recovery_limit);
        let mut inquiry = Nodes { run: self.run, lost, is_serving, limit, lack: None };
        self.run.gather(&mut inquiry, load).await?;
        Ok(inquiry.lack)
    }
}
