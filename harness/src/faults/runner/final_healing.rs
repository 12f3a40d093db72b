//! Ends every fault after the load, and says what could not be healed.

use std::sync::PoisonError;

use machines::nodes::Task;
use machines::nodes::cluster::{StartError, futures_all};
use machines::nodes::links::{LinkCheck, LinkError};
use results::nemesis::events::{Action, EventOutcome, FaultEvent};
use serde_json::{Value as Json, json};
use serving::simulator;

use super::FaultRunner;

/// The problems that remain after [`FaultRunner::heal_all`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Unhealed {
    /// Failures of the harness, such as links that are still blocked or processes that are still
    /// stopped.
    pub ours: Vec<String>,
    /// Failures of the system under test: servers that do not start or rejoin.
    pub servers: Vec<String>,
    /// The nodes whose servers stay down because a fault damaged their files. The system is not to
    /// blame.
    pub lost: Vec<String>,
}

impl FaultRunner {
    /// Returns whether every server has exited, and no policy starts one again. Waiting can then change nothing.
    pub(crate) async fn are_all_down(&self) -> bool {
        let is_down = async |name: &String| {
            let has_exited = self.cluster.server_state(name).await.is_ok_and(|state| state.end.is_some());
            has_exited
                && self
                    .cluster
                    .survey(name)
                    .await
                    .is_ok_and(|it| it.processes.iter().all(|it| !it.seen.running))
        };
        self.restarts.is_empty()
            && !futures_all(self.cluster.names().iter().map(is_down)).await.contains(&false)
    }

    /// Tries once more to add the nodes that are not members yet. Returns why one stays outside.
    pub(crate) async fn unfinished_membership(&self) -> Option<String> {
        // Stored simulations must keep their events.
        if simulator::is_active() {
            return None;
        }
        self.members.notice_late_removals().await;
        match self.members.end_all().await.into_iter().next() {
            None => self.members.lost_vote().await,
            unfinished => unfinished,
        }
    }

    /// Heals all faults: opens every link, and resumes or starts every server. Records the evidence and
    /// returns the remaining problems.
    pub async fn heal_all(&self) -> Unhealed {
        let mut unhealed = Unhealed::default();
        for connections in self.connections.iter().chain(&self.own_connections) {
            connections.end_all().await;
        }
        let links = all_open(self.partitions.end_all().await, "blocked", &mut unhealed);
        let link_conditions = all_open(self.link_faults.end_all().await, "degraded", &mut unhealed);
        unhealed.ours.extend(self.node_faults.end_all().await);
        unhealed.ours.extend(self.commands.end_all().await);
        unhealed.ours.extend(self.named_processes.end_all().await);
        self.processes.forget_all();
        let names = self.cluster.names();
        for resumed in futures_all(names.iter().map(|name| self.cluster.perform(name, Task::Resume))).await {
            unhealed.ours.extend(resumed.err().map(|error| error.to_string()));
        }
        self.members.notice_late_removals().await;
        // A removed node can only join a cluster that has a quorum. A node whose removal is unconfirmed
        // may be part of that quorum, so it is started with the members.
        if !self.members.absent().is_empty() {
            let others = names.iter().filter(|name| !self.members.is_removed(name));
            // Failed starts are retried and reported below.
            let _ = futures_all(others.map(|name| self.processes.start_one(name))).await;
            let errors = self.members.end_all().await;
            let blamed =
                if self.members.are_commands_unproven() { &mut unhealed.ours } else { &mut unhealed.servers };
            blamed.extend(errors);
        }
        let mut running = Vec::new();
        let started = futures_all(names.iter().map(|name| self.processes.start_one(name))).await;
        for (name, started) in names.iter().zip(started) {
            match started {
                Ok(evidence) => running.push(evidence),
                Err(failed) => match (&failed.error, self.expected_crashes.damage_reason(name)) {
                    (StartError::Ours(error), _) => unhealed.ours.push(error.to_string()),
                    (StartError::Server(error), Some(why)) => {
                        running.push(json!({"node": name, "stays_down": error.reason, "because": why}));
                        unhealed.lost.push(name.clone());
                    }
                    (StartError::Server(error), None) if self.restarts.has_policy(name) => {
                        running.push(json!({"node": name, "left_to_its_policy": error.reason}));
                    }
                    (StartError::Server(_), None) => unhealed.servers.push(failed.line()),
                },
            }
        }
        self.active_faults.lock().unwrap_or_else(PoisonError::into_inner).clear();
        let healed = unhealed.ours.is_empty() && unhealed.servers.is_empty();
        let outcome = if healed { EventOutcome::Healed } else { EventOutcome::Indeterminate };
        let errors: Vec<&String> = unhealed.ours.iter().chain(&unhealed.servers).collect();
        let evidence = json!({
            "links": links, "weather": link_conditions, "processes": running, "troubles": errors
        });
        let kind = Some("everything".to_owned());
        let event = FaultEvent { action: Some(Action::Heal), kind, ..FaultEvent::default() };
        self.note("heal", &event, outcome, evidence);
        unhealed
    }
}

/// Returns the evidence of restoring all links, and adds any failure to `unhealed`.
fn all_open(found: Result<LinkCheck, LinkError>, how: &str, unhealed: &mut Unhealed) -> Json {
    match found {
        Ok(check) => {
            if !check.holds {
                unhealed.ours.push(format!("links are still {how} after healing"));
            }
            check.evidence
        }
        Err(LinkError::Cannot(reason) | LinkError::Failed(reason)) => {
            unhealed.ours.push(format!("cannot restore the links: {reason}"));
            json!({"error": reason})
        }
    }
}
