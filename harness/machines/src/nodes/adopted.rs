//! The processes of a container, as an agent beside it sees them. The agent has not started them.
//!
//! | module | contents |
//! |---|---|
//! | `family` | finds the container's processes |
//! | `tracer` | pauses and kills them through ptrace |
//! | `settings` | reads their variables and files |
//! | `sockets` | reads the ports and connections of the network namespace |

mod family;
mod settings;
mod sockets;
mod tracer;

use std::sync::Arc;

use async_trait::async_trait;
use clock::{ClockError, ClockFault};
use serde_json::json;
use tokio::sync::Mutex;

use super::clocks::{AttachLock, ServerClock};
use super::local::NO_SERVER;
use super::node::{Answer, MemberTask, Node, NodeError, ProcessAction, ServerState, Task};
use family::ContainerProcesses;
use tracer::{Pause, TraceError};

const NO_PROCESSES: &str = "this agent does not see the processes of the container";

/// Injects the faults on the processes of a container. Each ends when this process does.
pub(crate) struct AdoptedNode {
    name: String,
    /// `None` if the agent shares only the network.
    processes: Option<ContainerProcesses>,
    faults: Mutex<Faults>,
    attach_lock: AttachLock,
}

#[derive(Default)]
struct Faults {
    pause: Option<Pause>,
    clock: Option<ServerClock>,
}

type Outcome = Result<Answer, Box<dyn std::error::Error + Send + Sync>>;

impl AdoptedNode {
    /// `container` is the id that the runtime has for it.
    pub(crate) fn new(name: &str, container: Option<&str>) -> Self {
        AdoptedNode {
            name: name.to_owned(),
            processes: container.and_then(ContainerProcesses::find),
            faults: Mutex::default(),
            attach_lock: AttachLock::default(),
        }
    }

    async fn on_processes(&self, processes: &ContainerProcesses, task: Task) -> Outcome {
        let mut faults = self.faults.lock().await;
        if !processes.is_alive() {
            return Ok(Answer::Nothing(NO_SERVER.to_owned()));
        }
        let own = processes.clone();
        match task {
            Task::Pause if faults.pause.is_some() => Ok(Answer::Nothing("the server is paused".to_owned())),
            Task::Pause => match tokio::task::spawn_blocking(move || Pause::begin(own)).await? {
                Ok(pause) => {
                    faults.pause = Some(pause);
                    Ok(Answer::Done(processes.evidence("stopped")))
                }
                Err(error) => refusal(error),
            },
            Task::Resume => {
                let Some(pause) = faults.pause.take() else {
                    return Ok(Answer::Nothing("the server is not paused".to_owned()));
                };
                tokio::task::spawn_blocking(move || pause.end()).await??;
                Ok(Answer::Done(processes.evidence("running")))
            }
            Task::Process { action: ProcessAction::Kill, .. } => {
                // A process has one tracer.
                let pause = faults.pause.take();
                let kill = move || pause.map_or(Ok(()), Pause::end).and_then(|()| tracer::kill(&own));
                tokio::task::spawn_blocking(kill)
                    .await?
                    .map_or_else(refusal, |()| Ok(Answer::Done(json!({}))))
            }
            Task::Look => {
                let stopped = faults.pause.is_some() && processes.threads().are_stopped();
                Ok(Answer::Done(json!(ServerState { running: true, stopped, ..ServerState::default() })))
            }
            Task::Clock(fault) => self.set_clock(&mut faults, own, fault).await,
            Task::ClockOffset => {
                let offset = faults.clock.as_ref().map_or(0, ServerClock::offset_ns);
                Ok(Answer::Done(json!({"offset_ms": offset as f64 / 1e6})))
            }
            _ => Ok(Answer::Cannot("an agent beside a container cannot do this".to_owned())),
        }
    }

    async fn set_clock(
        &self,
        faults: &mut Faults,
        processes: ContainerProcesses,
        fault: Option<ClockFault>,
    ) -> Outcome {
        // Reading a clock needs a tracer too.
        match (fault, faults.pause.is_some(), faults.clock.is_some()) {
            (None, _, false) => return Ok(Answer::Nothing("no clock fault is active".to_owned())),
            (Some(_), true, _) => return Ok(Answer::Nothing("the server is paused".to_owned())),
            (None, true, true) => {
                faults.clock = None;
                return Ok(Answer::Done(json!({"state": "paused, so its clock was not read back"})));
            }
            _ => {}
        }
        let clock = faults.clock.take();
        let mut clock =
            clock.unwrap_or_else(|| ServerClock::new(Arc::new(processes), self.attach_lock.clone()));
        let set = tokio::task::spawn_blocking(move || match fault {
            Some(fault) => clock.inject(fault).map(|evidence| (Some(clock), evidence)),
            None => clock.heal().map(|evidence| (None, evidence)),
        });
        match set.await? {
            Ok((clock, evidence)) => {
                faults.clock = clock;
                Ok(Answer::Done(evidence))
            }
            Err(error @ ClockError::Gone { .. }) => Ok(Answer::Nothing(error.to_string())),
            Err(error) if error.is_refusal() => Ok(Answer::Cannot(error.to_string())),
            Err(error) => Err(error.into()),
        }
    }
}

/// Returns whether a security profile keeps this process from tracing the container with this id.
pub(crate) fn cannot_trace(container: &str) -> bool {
    ContainerProcesses::find(container).is_some_and(|processes| tracer::is_forbidden(&processes))
}

fn refusal(error: TraceError) -> Outcome {
    match error {
        TraceError::Gone => Ok(Answer::Nothing(NO_SERVER.to_owned())),
        TraceError::Denied { .. } => Ok(Answer::Cannot(error.to_string())),
        TraceError::NoEffect { .. } | TraceError::Thread(_) => Err(error.into()),
    }
}

#[async_trait]
impl Node for AdoptedNode {
    async fn perform(&self, task: Task) -> Result<Answer, NodeError> {
        if task == Task::Member(MemberTask::Activity) {
            let own_sockets = self.processes.as_ref().and_then(ContainerProcesses::sockets);
            let mut activity = sockets::read(own_sockets.as_ref());
            activity.commands = self.processes.iter().flat_map(ContainerProcesses::commands).collect();
            activity.written = self.processes.as_ref().map_or(0, settings::written_bytes);
            return Ok(Answer::Done(json!(activity)));
        }
        let Some(processes) = &self.processes else { return Ok(Answer::Cannot(NO_PROCESSES.to_owned())) };
        let outcome = match task {
            Task::Member(MemberTask::Invocation) => Ok(Answer::Done(json!(settings::invocation(processes)))),
            Task::ReadFile(path) => Ok(Answer::Done(json!(settings::file(processes, &path)))),
            task => self.on_processes(processes, task).await,
        };
        outcome.map_err(|error| NodeError { node: self.name.clone(), reason: error.to_string() })
    }
}
