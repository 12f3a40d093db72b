//! The membership changes before the load.

use std::sync::Arc;

use checkers::Name;
use machines::nodes::Cluster;
use results::nemesis::events::{NodeExcludedEvent, Payload, WarningEvent};

use super::{Members, SPARE};
use crate::faults::class::FaultClass;
use crate::faults::kinds::membership::Change;
use crate::faults::runner::outcome::Injection;
use crate::faults::runner::processes::Processes;
use crate::faults::runner::{FaultRunner, record_event};
use crate::faults::schedule::Schedule;

/// How the test of the user's commands has ended, if they are not wrong.
pub(crate) enum Rehearsal {
    Replaced { node: String },
    Refused { reason: String },
}

impl FaultRunner {
    /// Tests the commands for the schedule's membership changes, and removes the node that it will add, if any.
    ///
    /// # Errors
    /// Fails if the commands do not work.
    pub(crate) async fn prepare_cluster(&self, schedule: &Schedule) -> Result<(), String> {
        if schedule.faults().any(|fault| fault.class() == FaultClass::Membership)
            && let Some(Rehearsal::Refused { reason }) = self.members.rehearse().await?
        {
            record_event(&self.recorder, &WarningEvent::new(format!("before the load, {reason}")));
        }
        if let Some(left_out) = schedule.left_out() {
            let (outcome, evidence) = self.members.leave_out(left_out).await.into_record();
            self.note(
                NodeExcludedEvent::NAME,
                &NodeExcludedEvent { node: left_out.to_owned() },
                outcome,
                evidence,
            );
        }
        Ok(())
    }
}

impl Members {
    /// Replaces one member of a cluster without faults, if the user has written the commands. After that, a change that
    /// fails says something about the system.
    ///
    /// # Errors
    /// Fails if the commands do not work.
    async fn rehearse(&self) -> Result<Option<Rehearsal>, String> {
        let capabilities = self.cluster.adapter().capabilities();
        let Some(membership) = capabilities.membership.filter(|it| it.rules().has_own_commands) else {
            return Ok(None);
        };
        let members = membership.members(self.cluster.addresses()).await?;
        self.first_voters.get_or_init(|| members.clone());
        let statuses = self.cluster.statuses().await;
        let is_primary = |name: &Name| {
            statuses
                .iter()
                .any(|(node, status)| **node == **name && status.as_ref().is_ok_and(|it| it.primary))
        };
        // A cluster may refuse to remove its leader.
        let node = members.iter().max_by_key(|name| !is_primary(name)).ok_or("the list has no voter")?;
        let node = node.to_string();
        let injection =
            self.change_each(SPARE, std::slice::from_ref(&node), Change::Replace, &|| false).await;
        match injection {
            Injection::Indeterminate(reason, _) => Err(reason),
            Injection::Skipped(reason) | Injection::Refused(reason) => {
                Ok(Some(Rehearsal::Refused { reason }))
            }
            Injection::Installed(_) | Injection::MetNoTraffic => Ok(Some(Rehearsal::Replaced { node })),
        }
    }
}

/// Like [`Members::rehearse`], outside a run.
pub(crate) async fn rehearse_membership(cluster: &Arc<Cluster>) -> Result<Option<Rehearsal>, String> {
    let expected_crashes = Arc::default();
    let processes = Arc::new(Processes::new(Arc::clone(cluster), Arc::clone(&expected_crashes)));
    Members::new(Arc::clone(cluster), processes, expected_crashes).rehearse().await
}
