//! The containers of a Docker engine, as members of a run.
//!
//! | module | contents |
//! |---|---|
//! | `selection` | finds running containers |
//! | `watch` | follows their state and their logs |
//! | `agents` | the containers of the agents |
//! | `security` | the security options that a sidecar takes |
//! | `inventory` | their images, commands and volumes |
//! | `successor` | recreates a container |

pub(super) mod agents;
mod inventory;
mod security;
mod selection;
pub(super) mod successor;
mod watch;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use bollard::Docker;
use bollard::errors::Error as EngineError;
use bollard::query_parameters::{KillContainerOptions, StartContainerOptions, StopContainerOptionsBuilder};
use targets::internal::attached::Invocation;
use tokio::sync::watch::{Receiver, Sender};
use tokio::task::JoinSet;

use super::AttachError;
use super::member_log::MemberLog;
use super::platform::{Duty, Member, Platform, Profiles, Started};
use crate::agent::{AgentNode, Pipe};
use crate::backend::docker::cleanup::Note;
use crate::backend::docker::engine::engine_error;
use crate::backend::docker::{CleanupProcess, states};
use agents::{AgentImage, Placement};
pub use selection::Containers;

/// The labels that Compose gives its containers.
pub(super) const PROJECT: &str = "com.docker.compose.project";
pub(super) const SERVICE: &str = "com.docker.compose.service";
pub(super) const NUMBER: &str = "com.docker.compose.container-number";

/// Whose the containers are.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Ownership {
    /// They belong to a private copy of a project.
    Own,
    Others,
}

/// The container of one node.
struct Slot {
    /// Changes when the container is replaced.
    id: Mutex<String>,
    member: Sender<Member>,
    duty: Option<Duty>,
    /// Whether the engine removes it when it stops.
    is_disposable: bool,
}

impl Slot {
    fn id(&self) -> MutexGuard<'_, String> {
        self.id.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(super) struct Engine {
    docker: Docker,
    image: AgentImage,
    ownership: Ownership,
    slots: BTreeMap<String, Slot>,
    disks: BTreeMap<String, AgentNode>,
    /// `None` after the teardown.
    cleanup: Mutex<Option<CleanupProcess>>,
}

/// What the members of a run on an engine consist of.
pub(super) struct Parts {
    pub(super) docker: Docker,
    pub(super) image: AgentImage,
    pub(super) ownership: Ownership,
    /// The name of each node, with the id of its container.
    pub(super) containers: Vec<(String, String)>,
    pub(super) disks: BTreeMap<String, AgentNode>,
    pub(super) cleanup: CleanupProcess,
    pub(super) description: String,
}

impl Parts {
    /// Starts to follow the containers.
    pub(super) async fn follow(self, tasks: &mut JoinSet<()>) -> Result<Started, AttachError> {
        let Parts { docker, image, ownership, containers, disks, cleanup, description } = self;
        let events = watch::subscribe(&docker);
        let mut slots = BTreeMap::new();
        let mut members = Vec::new();
        for (node, id) in containers {
            let found =
                states::inspect(&docker, &id).await.map_err(engine_error(format!("inspect {node}")))?;
            let host = found.host_config.clone().unwrap_or_default();
            let member = Sender::new(watch::describe(found));
            members.push(member.subscribe());
            let is_disposable = host.auto_remove == Some(true);
            slots.insert(node, Slot { id: Mutex::new(id), member, duty: agents::duty(&host), is_disposable });
        }
        let engine =
            Arc::new(Engine { docker, image, ownership, slots, disks, cleanup: Mutex::new(Some(cleanup)) });
        tasks.spawn(Arc::clone(&engine).follow(events));
        Ok(Started { platform: engine, members, description })
    }
}

impl Engine {
    fn slot(&self, node: &str) -> Result<&Slot, AttachError> {
        self.slots.get(node).ok_or_else(|| AttachError::Failed(format!("unknown node {node}")))
    }

    fn cleanup(&self) -> MutexGuard<'_, Option<CleanupProcess>> {
        self.cleanup.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn check_survives_end(&self, member: &Member) -> Result<(), AttachError> {
        if self.slots.values().any(|slot| slot.is_disposable && *slot.id() == member.id) {
            return Err(AttachError::Refused(
                "it was started with --rm, so the engine would remove it".to_owned(),
            ));
        }
        Ok(())
    }

    /// Tells the cleanup process about a container that it must not leave stopped.
    fn note(&self, note: &Note) {
        if self.ownership == Ownership::Others {
            self.cleanup().iter().for_each(|cleanup| cleanup.send(note));
        }
    }
}

/// Returns whether the engine refuses because the container is not running.
fn is_conflict(error: &EngineError) -> bool {
    matches!(error, EngineError::DockerResponseServerError { status_code: 409, .. })
}

#[async_trait]
impl Platform for Engine {
    fn duties(&self, node: &str) -> Vec<Duty> {
        Vec::from_iter(self.slots.get(node).and_then(|slot| slot.duty))
    }

    async fn invocation(&self, member: &Member) -> Option<Invocation> {
        Some(selection::invocation(states::inspect(&self.docker, &member.id).await.ok()?.config?))
    }

    async fn open_agent(
        &self,
        node: &str,
        member: &Member,
        duty: Duty,
        profiles: Profiles,
        errors: &Path,
    ) -> Result<Pipe, AttachError> {
        let found = states::inspect(&self.docker, &member.id).await;
        let host = found.map_err(engine_error(format!("inspect {node}")))?.host_config.unwrap_or_default();
        let placement =
            Placement { container: &member.id, duty, security: security::of_sidecar(&host, profiles) };
        self.image.open_sidecar(&self.docker, node, placement, self.ownership, errors).await
    }

    async fn stop(&self, member: &Member, grace: Option<Duration>) -> Result<(), AttachError> {
        self.check_survives_end(member)?;
        self.note(&Note::Stopping(member.id.clone()));
        let stopped = match grace {
            None => self.docker.kill_container(&member.id, None::<KillContainerOptions>).await,
            Some(grace) => {
                let seconds = i32::try_from(grace.as_millis().div_ceil(1000)).unwrap_or(i32::MAX);
                self.docker
                    .stop_container(&member.id, Some(StopContainerOptionsBuilder::new().t(seconds).build()))
                    .await
                    .map(drop)
            }
        };
        match stopped {
            Err(error) if !is_conflict(&error) => Err(engine_error("stop the container")(error).into()),
            _ => Ok(()),
        }
    }

    fn prepare_crash(&self, member: &Member) -> Result<(), AttachError> {
        self.check_survives_end(member)?;
        self.note(&Note::Crashing(member.id.clone()));
        Ok(())
    }

    async fn start(&self, node: &str) -> Result<(), AttachError> {
        let id = self.slot(node)?.id().clone();
        if self.disks.contains_key(node) {
            watch::await_release(&self.docker, node, &id).await?;
        }
        let started = self.docker.start_container(&id, None::<StartContainerOptions>).await;
        started.map_err(engine_error(format!("start {node}")))?;
        self.note(&Note::Started(id));
        Ok(())
    }

    async fn replace(&self, node: &str, member: &Member) -> Result<(), AttachError> {
        if self.ownership == Ownership::Others {
            return Err(AttachError::Refused("nothing would recreate the container".to_owned()));
        }
        if let Some(reason) = successor::obstacle(&self.docker, &member.id).await? {
            return Err(AttachError::Refused(format!("{node} cannot be replaced: {reason}")));
        }
        // The engine answers only when the container has ended.
        let patient = self.docker.clone().with_timeout(self.docker.timeout().saturating_add(member.grace));
        let stopped = patient.stop_container(&member.id, None).await;
        stopped.map_err(engine_error(format!("stop {node}")))?;
        let slot = self.slot(node)?;
        // The node must learn how the container has ended, and its last output must be copied.
        watch::await_end(slot).await;
        let successor = successor::create(&self.docker, &member.id).await?;
        *slot.id() = successor;
        // Podman removes no container whose namespaces another has joined.
        self.image.remove_sidecars(&self.docker, &member.id).await;
        Ok(successor::remove_predecessor(&self.docker, &member.id).await?)
    }

    async fn copy_logs(&self, _node: &str, member: Receiver<Member>, log: &MemberLog) {
        watch::copy_logs(&self.docker, member, self.ownership, log).await;
    }

    fn disk(&self, node: &str) -> Option<&AgentNode> {
        self.disks.get(node)
    }

    async fn close(&self) -> Option<String> {
        let mut cleanup = self.cleanup().take()?;
        cleanup.settle();
        tokio::task::spawn_blocking(move || cleanup.finish()).await.unwrap_or_default()
    }
}
