//! Waits until the new version of a role of the user's has done real work, so that a rollback erases no failure.
//!
//! The servers of other targets show their health by their readiness.

use std::time::Duration;

use results::internal::FailedUpgradeEvent;
use targets::internal::Role;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::worker_test::{Subjects, TestResult};
use super::{POLL_INTERVAL, PartFailure, PartSettings, Since, nanoseconds};
use crate::faults::runner::FaultRunner;
use results::internal::thresholds::workers::STAYS_UP_FOR;

/// What shows that a node works.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Proof {
    FinishedJob,
    ServedChange,
    StayedUp,
}

/// A node that an upgrade has restarted.
pub(in crate::faults::runner) struct Upgraded<'a> {
    pub(in crate::faults::runner) step: u64,
    pub(in crate::faults::runner) node: &'a str,
    /// When its old process had ended.
    pub(in crate::faults::runner) stopped_at: u64,
    /// The options that have changed, each as `name=value`.
    pub(in crate::faults::runner) options: Vec<String>,
}

impl FaultRunner {
    /// The error says why the roll must not go on.
    pub(in crate::faults::runner) async fn await_real_work(
        &self,
        upgraded: Upgraded<'_>,
        stop: &watch::Receiver<bool>,
    ) -> Result<(), String> {
        let role = self.cluster.adapter().roles().iter().find(|role| role.is_own && role.has(upgraded.node));
        let Some(settings) = &self.parts.settings else { return Ok(()) };
        let Some(proof) = role.and_then(|role| self.proof_for(role, upgraded.node)) else { return Ok(()) };
        match self.await_proof(&upgraded, proof, settings, stop).await {
            Some(true) => Ok(()),
            None => Err(format!("the load ended before {} had worked", upgraded.node)),
            Some(false) => {
                let event = FailedUpgradeEvent { node: upgraded.node.to_owned(), options: upgraded.options };
                let reason = event.reason();
                self.parts.fail(PartFailure::Upgrade(event));
                Err(reason)
            }
        }
    }

    fn proof_for(&self, role: &Role, node: &str) -> Option<Proof> {
        let work = self.parts.work();
        if work.workers().iter().any(|worker| role.has(worker)) {
            Some(Proof::FinishedJob)
        } else if !role.elects_primary && work.last_change_at(node).is_some() {
            Some(Proof::ServedChange)
        } else {
            (!role.has_readiness).then_some(Proof::StayedUp)
        }
    }

    /// Returns whether the node works, or `None` if the load ends first. Only time without other faults counts
    /// against it.
    async fn await_proof(
        &self,
        upgraded: &Upgraded<'_>,
        proof: Proof,
        settings: &PartSettings,
        stop: &watch::Receiver<bool>,
    ) -> Option<bool> {
        let since = Since { sent: upgraded.stopped_at, begun: upgraded.stopped_at };
        let subject = Subjects::One(upgraded.node.to_owned());
        let began = Instant::now();
        let grace = self.parts.grace(settings);
        let mut limit = (grace + settings.limit).max(2 * STAYS_UP_FOR);
        let mut may_wait_longer = true;
        let mut calm_since = began;
        while !*stop.borrow() {
            if self.shows(upgraded, proof, since, began.elapsed()).await {
                return Some(true);
            }
            if self.has_other_fault(upgraded.step) {
                calm_since = Instant::now();
            }
            let others_work = self.parts.work().has_delivered(since);
            if proof == Proof::FinishedJob && others_work && calm_since.elapsed() >= grace {
                let faults_before = self.begun().len();
                match self.test_workers(&subject, since, stop).await {
                    TestResult::Stuck(..) if self.begun().len() == faults_before => return Some(false),
                    TestResult::Stuck(..) => calm_since = Instant::now(),
                    TestResult::Undecided if *stop.borrow() => return None,
                    // The test has warned. What is left to ask is that the process stays up.
                    TestResult::Undecided => {
                        return Box::pin(self.await_proof(upgraded, Proof::StayedUp, settings, stop)).await;
                    }
                    TestResult::Working => return Some(true),
                }
            } else if calm_since.elapsed() >= limit {
                let more = if may_wait_longer { (settings.longer_wait)().await } else { None };
                let Some(more) = more else { return Some(false) };
                may_wait_longer = false;
                limit = calm_since.elapsed() + more;
            }
            sleep(POLL_INTERVAL).await;
        }
        None
    }

    async fn shows(&self, upgraded: &Upgraded<'_>, proof: Proof, since: Since, waited: Duration) -> bool {
        let node = upgraded.node;
        match proof {
            Proof::FinishedJob => self.parts.work().has_worked(node, since),
            Proof::ServedChange if self.parts.work().last_change_at(node) >= Some(upgraded.stopped_at) => {
                true
            }
            // Its clients may have failed over to another node for good.
            Proof::ServedChange => {
                let asked_since = self.recorder.now().saturating_sub(nanoseconds(STAYS_UP_FOR));
                let was_asked = self.parts.work().last_refusal_at(node) >= Some(asked_since);
                !was_asked && self.has_stayed_up(node, waited).await
            }
            Proof::StayedUp => self.has_stayed_up(node, waited).await,
        }
    }

    async fn has_stayed_up(&self, node: &str, waited: Duration) -> bool {
        waited >= STAYS_UP_FOR
            && !self.restarts.failing().iter().any(|failing| failing == node)
            && self.cluster.server_state(node).await.is_ok_and(|state| state.running)
    }
}
