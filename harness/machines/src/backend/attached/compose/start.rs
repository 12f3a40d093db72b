//! Starts the private copy of a project.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use bollard::Docker;
use bollard::models::{ContainerSummary, ContainerSummaryStateEnum, HostConfig, VolumeCreateRequest};
use bollard::query_parameters::{
    InspectImageOptions, ListContainersOptionsBuilder, LogsOptionsBuilder, RemoveContainerOptionsBuilder,
    UploadToContainerOptionsBuilder,
};
use futures_util::StreamExt;
use futures_util::future::try_join_all;
use serde_json::Value as Json;
use tokio::io::AsyncWriteExt;
use tokio::task::JoinSet;

use super::dead_ends::SUBNETS_TAKEN;
use super::files::{self, DISKS, DiskUser, Files};
use super::location::command;
use super::{Allowance, JobPort, Project, entries, message, private};
use crate::agent::AgentNode;
use crate::backend::attached::engine::agents::AgentImage;
use crate::backend::attached::engine::{NUMBER, Ownership, PROJECT, Parts, SERVICE};
use crate::backend::attached::platform::Started;
use crate::backend::attached::sidecar::greet;
use crate::backend::attached::{AttachError, Options};
use crate::backend::docker::cleanup::Note;
use crate::backend::docker::engine::{connect, engine_error};
use crate::backend::docker::{AGENT_LOG, CleanupProcess, states};

/// Compose waits for the health checks and the steps that services depend on.
const UP_LIMIT: Duration = Duration::from_secs(600);
const IMAGE_LIMIT: Duration = Duration::from_secs(3600);
const QUOTED_LINES: &str = "12";
/// Where the container that fills the run's volume has it.
const FILES: &str = "/files";

/// The engine, and the process that removes what a run creates on it.
struct Site<'a> {
    docker: &'a Docker,
    cleanup: &'a CleanupProcess,
}

impl Project {
    pub(in crate::backend::attached) async fn start(
        &self,
        options: &Options,
        nodes: &[(String, PathBuf)],
        mut cleanup: CleanupProcess,
        tasks: &mut JoinSet<()>,
    ) -> Result<(Started, Vec<JobPort>), AttachError> {
        let docker = connect().await?;
        cleanup.begin();
        let site = Site { docker: &docker, cleanup: &cleanup };
        self.get_images(options, &site).await?;
        let mut copy = self.private_copy(options, cleanup.owner());
        self.create_dead_ends(&docker, &mut copy, options).await?;
        let provide_image = AgentImage::provide(&docker, cleanup.owner());
        let mut disks = BTreeMap::new();
        let (image, job_ports) = if options.needs.disks || files::has_writable_binds(&copy) {
            let image = provide_image.await?;
            disks = self.provide_files(&mut copy, options, nodes, &image, &site).await?;
            (image, self.up(copy, options, nodes, &site).await?)
        } else {
            // Packing the agent blocks, so Compose starts first.
            let (up, image) = tokio::join!(self.up(copy, options, nodes, &site), async {
                tokio::task::yield_now().await;
                provide_image.await
            });
            let job_ports = up?;
            (image?, job_ports)
        };

        let listed = site.containers().await?;
        let mut containers = Vec::new();
        for (node, _) in nodes {
            let is_it = |container: &&ContainerSummary| self.node_of(container) == Some(node);
            let id = listed.iter().find(is_it).and_then(|container| container.id.clone());
            let id = id
                .ok_or_else(|| AttachError::Failed(format!("Compose has created no container for {node}")))?;
            containers.push((node.clone(), id));
        }
        let description = format!("a private copy of {}", self.location.main_file().display());
        let parts =
            Parts { docker, image, ownership: Ownership::Own, containers, disks, cleanup, description };
        Ok((parts.follow(tasks).await?, job_ports))
    }

    fn node_of(&self, container: &ContainerSummary) -> Option<&String> {
        let labels = container.labels.as_ref()?;
        let service = self.services.iter().find(|service| Some(&service.name) == labels.get(SERVICE))?;
        service.nodes.get(labels.get(NUMBER)?.parse::<usize>().ok()?.checked_sub(1)?)
    }

    /// Builds and pulls with the user's own files, so that the images get their usual names.
    async fn get_images(&self, options: &Options, site: &Site<'_>) -> Result<(), AttachError> {
        let mut built = Vec::new();
        if options.allowed.contains(&Allowance::Build) {
            built.extend(BTreeSet::from_iter(
                options.services.iter().filter_map(|name| self.builder_of(name)),
            ));
        }
        let mut pulled = Vec::new();
        if options.allowed.contains(&Allowance::Pull) {
            pulled = self.without_images(site.docker, options).await?;
            pulled.retain(|name| self.builder_of(name).is_none());
        }
        for (verb, services) in [("pull", pulled), ("build", built)] {
            if !services.is_empty() {
                let mut command = self.location.command(self.program);
                command.args([verb, "--quiet", "--"]).args(services);
                site.run(command, b"", IMAGE_LIMIT)
                    .await
                    .map_err(|it| failure(&format!("{verb} the images"), &it))?;
            }
        }
        Ok(())
    }

    /// Fills the run's volume, points the mounts of `copy` at it, and returns the agents of the disks.
    async fn provide_files(
        &self,
        copy: &mut Json,
        options: &Options,
        nodes: &[(String, PathBuf)],
        image: &AgentImage,
        site: &Site<'_>,
    ) -> Result<BTreeMap<String, AgentNode>, AttachError> {
        let Site { docker, cleanup } = *site;
        let mut disk_users = Vec::new();
        for service in self.services.iter().filter(|it| options.needs.disks && it.takes_disk) {
            if options.services.contains(&service.name) {
                let found =
                    docker.inspect_image(&self.image_of(&service.name), None::<InspectImageOptions>).await;
                let config = found.map_err(engine_error("inspect an image"))?.config.unwrap_or_default();
                let image_volumes = config.volumes.unwrap_or_default();
                disk_users.push(DiskUser {
                    service: service.name.clone(),
                    node: service.nodes[0].clone(),
                    image_volumes,
                });
            }
        }
        let name = format!("{}.files", private::project_name(cleanup.owner()));
        let labels = Some(cleanup.owner().labels());
        let request =
            VolumeCreateRequest { name: Some(name.clone()), labels, ..VolumeCreateRequest::default() };
        let root = docker.create_volume(request).await.map_err(engine_error("create a volume"))?.mountpoint;
        let sieve = self.sieve();
        let files = Files::redirect(copy, Path::new(&root), &disk_users, cleanup.owner());

        // The engine writes to a volume only through a container, which need not run.
        let binds = Some(vec![format!("{name}:{FILES}")]);
        let host = HostConfig { binds, network_mode: Some("none".to_owned()), ..HostConfig::default() };
        let filler = image.create(docker, "files", vec!["--version".to_owned()], host, false).await?;
        let into = UploadToContainerOptionsBuilder::new().path(FILES).build();
        let uploaded = docker.upload_to_container(
            &filler,
            Some(into),
            bollard::body_full(files.archive(&sieve)?.into()),
        );
        uploaded.await.map_err(engine_error("copy the bind mounts"))?;

        let disks_dir = &format!("{root}/{DISKS}");
        let with_disks = (0..).zip(nodes).filter(|(_, (node, _))| files.disks.contains(node));
        let disks = with_disks.map(async |(number, (node, dir))| {
            let errors = dir.join(AGENT_LOG);
            let pipe =
                image.open_disk(docker, node, disks_dir, options.seed.wrapping_add(number), &errors).await?;
            Ok::<_, AttachError>((node.clone(), greet(pipe, node, &errors).await?))
        });
        Ok(try_join_all(disks).await?.into_iter().collect())
    }

    async fn up(
        &self,
        mut copy: Json,
        options: &Options,
        nodes: &[(String, PathBuf)],
        site: &Site<'_>,
    ) -> Result<Vec<JobPort>, AttachError> {
        let mut job_ports = Vec::new();
        if options.needs.jobs {
            // Compose creates its own networks only together with containers.
            if entries(&copy["networks"]).any(|(_, network)| network["external"] != true) {
                self.compose_up(&copy, &["--no-start"], site).await?;
                site.remove_containers().await?;
            }
            job_ports = self.open_job_ports(site.docker, &mut copy).await?;
        }
        let started = self.start_services(&copy, options, site).await;
        // The log of a step matters most if the project fails to start.
        self.keep_step_logs(site.docker, &site.containers().await.unwrap_or_default(), nodes).await;
        started.map(|()| job_ports)
    }

    async fn start_services(
        &self,
        copy: &Json,
        options: &Options,
        site: &Site<'_>,
    ) -> Result<(), AttachError> {
        if self.joined(options).next().is_none() {
            return self.compose_up(copy, &["--detach"], site).await;
        }
        self.compose_up(copy, &["--no-start"], site).await?;
        // The first check may be hours old, after a build or the wait for a turn.
        self.check_real_networks(site.docker, options).await?;
        for container in site.containers().await? {
            let service = container.labels.as_ref().and_then(|labels| labels.get(SERVICE));
            if let Some((id, service)) = container.id.as_ref().zip(service) {
                self.join_real_networks(site.docker, id, service, options).await?;
            }
        }
        self.compose_up(copy, &["--detach", "--no-recreate"], site).await
    }

    async fn compose_up(&self, copy: &Json, flags: &[&str], site: &Site<'_>) -> Result<(), AttachError> {
        let mut command = command(self.program);
        command.args(["--project-name", &private::project_name(site.cleanup.owner()), "--file", "-"]);
        command.args(["up", "--no-build", "--pull", "never"]).args(flags);
        // Compose would read a `.env` of the working directory, and the file has its values already.
        command
            .envs(&self.variables)
            .current_dir("/")
            .env_remove("COMPOSE_ENV_FILES")
            .env_remove("COMPOSE_FILE");
        let Err(mut reason) = site.run(command, copy.to_string().as_bytes(), UP_LIMIT).await else {
            return Ok(());
        };
        if self.has_fixed_subnets() && reason.contains("overlaps") {
            reason = format!("{reason}; {SUBNETS_TAKEN}");
        }
        for container in site.containers().await.unwrap_or_default() {
            reason.extend(site.quote_failed(&container).await);
        }
        Err(failure("start the project", &reason))
    }
}

fn failure(doing: &str, reason: &str) -> AttachError {
    AttachError::Failed(format!("Compose failed to {doing}: {reason}"))
}

impl Site<'_> {
    /// Runs Compose with `input`. The error is what it has printed.
    async fn run(&self, mut command: Command, input: &[u8], limit: Duration) -> Result<(), String> {
        // The cleanup process ends the whole group, since the plugin outlives the CLI.
        command.process_group(0).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped());
        let mut child = tokio::process::Command::from(command).spawn().map_err(|error| error.to_string())?;
        self.cleanup.send(&Note::Creator(child.id().map(u32::cast_signed)));
        if let Some(mut stdin) = child.stdin.take() {
            // If Compose has exited, its status says why.
            let _ = stdin.write_all(input).await;
        }
        let Ok(output) = tokio::time::timeout(limit, child.wait_with_output()).await else {
            return Err(format!("it did not finish within {} s", limit.as_secs()));
        };
        self.cleanup.send(&Note::Creator(None));
        let output = output.map_err(|error| error.to_string())?;
        if output.status.success() {
            return Ok(());
        }
        // The reason of a run has one line.
        Err(message(&output.stderr).replace('\n', " | "))
    }

    async fn containers(&self) -> Result<Vec<ContainerSummary>, AttachError> {
        let project = format!("{PROJECT}={}", private::project_name(self.cleanup.owner()));
        let options =
            ListContainersOptionsBuilder::new().all(true).filters(&HashMap::from([("label", vec![project])]));
        Ok(states::list(self.docker, options.build()).await.map_err(engine_error("list containers"))?)
    }

    /// If Compose replaced them itself, their anonymous volumes would outlast the run.
    async fn remove_containers(&self) -> Result<(), AttachError> {
        for id in self.containers().await?.into_iter().filter_map(|container| container.id) {
            let with_volumes = RemoveContainerOptionsBuilder::new().v(true).build();
            self.docker
                .remove_container(&id, Some(with_volumes))
                .await
                .map_err(engine_error("remove a container"))?;
        }
        Ok(())
    }

    /// Returns the end of a container's log, if it has failed or is unhealthy.
    async fn quote_failed(&self, container: &ContainerSummary) -> Option<String> {
        let status = container.status.as_deref()?;
        let has_ended = container.state != Some(ContainerSummaryStateEnum::RUNNING)
            && container.state != Some(ContainerSummaryStateEnum::CREATED);
        if !(has_ended && !status.starts_with("Exited (0)") || status.contains("(unhealthy)")) {
            return None;
        }
        let options = LogsOptionsBuilder::new().stdout(true).stderr(true).tail(QUOTED_LINES).build();
        let lines: Vec<_> = self.docker.logs(container.id.as_ref()?, Some(options)).collect().await;
        let log = String::from_iter(lines.into_iter().flatten().map(|line| line.to_string()));
        let service = container.labels.as_ref()?.get(SERVICE)?;
        let end = Vec::from_iter(log.trim().lines().map(str::trim)).join(" | ");
        if end.is_empty() {
            return Some(format!("; the log of `{service}` is empty"));
        }
        Some(format!("; the log of `{service}` ends with \"{end}\""))
    }
}
