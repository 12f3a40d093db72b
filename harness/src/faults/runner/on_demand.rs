//! Steps that begin and end when a caller asks for it, and not by a schedule.

use std::sync::Arc;
use std::time::Duration;

use machines::nodes::{NEVER_WRITTEN, Task};
use network::{CLIENTS, Partition};
use tokio::runtime::Handle;
use tokio::sync::watch;

use super::FaultRunner;
use super::outcome::Injection;
use super::watchers::{Problem, StepState};
use crate::faults::{Fault, Step};

/// The caller's handle to a step.
#[derive(Clone)]
pub(crate) struct Demanded {
    stop: watch::Sender<bool>,
    state: watch::Receiver<StepState>,
}

impl Demanded {
    pub(crate) fn state(&self) -> StepState {
        self.state.borrow().clone()
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.state.borrow().has_ended
    }

    /// Waits until the step has reached a state, or has ended.
    pub(crate) async fn until(&self, is_reached: fn(&StepState) -> bool) -> StepState {
        let _ = self.state.clone().wait_for(|state| state.has_ended || is_reached(state)).await;
        self.state()
    }

    /// Waits until the fault is verified or armed, or has failed.
    pub(crate) async fn begun(&self) -> StepState {
        self.until(|state| state.is_armed || state.evidence.is_some() || state.problem.is_some()).await
    }

    pub(crate) async fn ended(&self) -> StepState {
        self.until(|_| false).await
    }

    pub(crate) async fn heal(&self) -> StepState {
        self.stop.send_replace(true);
        self.ended().await
    }
}

impl FaultRunner {
    /// Makes the faults on the links of a role also affect this client, which stands for one more role.
    pub(crate) fn with_outside_client(self, outside_client: Option<u32>) -> Self {
        FaultRunner { outside_client, ..self }
    }

    /// Begins a step now. It lasts until it is healed, or for its length if it has one.
    pub(crate) fn demand(self: &Arc<Self>, step: Step, runtime: &Handle) -> Demanded {
        let id = step.id;
        let (stop, stopped) = watch::channel(false);
        let demanded = Demanded { stop, state: self.watchers.watch(id) };
        if step.full_length {
            runtime.spawn(heal_after_length(demanded.clone(), step.clone()));
        }
        let runner = Arc::clone(self);
        let performed = runtime.spawn(async move {
            runner.await_watching_agents(&step).await;
            runner.run_step(step, Duration::ZERO, stopped).await
        });
        let runner = Arc::clone(self);
        runtime.spawn(async move {
            if let Err(error) = performed.await {
                runner.watchers.note(id, |state| state.problem = Some(Problem::NotHealed(error.to_string())));
            }
            // A step that was skipped has not been healed.
            runner.end_variation(id).await;
            runner.watchers.note_end(id);
        });
        demanded
    }

    /// Awaits a fault that ends servers, and shows that to those who call them through the proxy.
    pub(super) async fn stopping(
        &self,
        nodes: &[String],
        is_sudden: bool,
        fault: impl Future<Output = Injection>,
    ) -> Injection {
        match &self.own_connections {
            Some(connections) => connections.while_stopping(nodes, is_sudden, fault).await,
            None => fault.await,
        }
    }

    /// A schedule skips the power failure of a server without files, since that tests no disk. A caller's test is about
    /// its data, which such a server loses with its memory.
    pub(super) async fn stop_and_alter_files(&self, id: u64, nodes: &[String], task: &Task) -> Injection {
        let injection = self.processes.bring_down(id, nodes, task).await;
        let has_no_files =
            matches!(&injection, Injection::Skipped(reason) if NEVER_WRITTEN.contains(&reason.as_str()));
        if has_no_files && self.watchers.has(id) && matches!(task, Task::PowerFailure(_)) {
            return self.processes.bring_down(id, nodes, &Task::Kill).await;
        }
        injection
    }

    /// Extends a fault on all links of a role to the connections of the outside client. The proxy also repeats a
    /// partition from the clients, because that client may follow the addresses that servers announce.
    pub(super) fn include_outside_client(&self, step: &Step, fault: &Fault) {
        let Some((client, connections)) = self.outside_client.zip(self.own_connections.as_ref()) else {
            return;
        };
        let has_roles = !self.cluster.adapter().roles().is_empty();
        let cut_off_from = |partition: &Partition, other: &str| {
            Vec::from_iter(
                partition.blocked().filter(|(_, to)| *to == other).map(|(from, _)| from.to_owned()),
            )
        };
        let nodes = match fault {
            Fault::Partition { grudge: Some(partition), .. } => {
                let place = step.among.as_ref().filter(|place| has_roles && place.isolated.is_some());
                let outsider =
                    place.and_then(|place| self.cluster.names().iter().find(|it| !place.nodes.contains(it)));
                cut_off_from(partition, outsider.map_or(CLIENTS, String::as_str))
            }
            Fault::Network { nodes: Some(nodes), .. } if has_roles && !step.is_between_places() => {
                nodes.clone()
            }
            _ => return,
        };
        if !fault.acts_on_connections() && !nodes.is_empty() {
            connections.extend_to(client, step, nodes);
        }
    }
}

async fn heal_after_length(demanded: Demanded, step: Step) {
    match step.after {
        Some(_) => demanded.until(|state| state.evidence.is_some()).await,
        None => demanded.begun().await,
    };
    let _ = tokio::time::timeout(Duration::from_millis(step.for_ms), demanded.ended()).await;
    demanded.heal().await;
}
