//! Finds the resources of runs on the engine by their labels and removes them.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use bollard::Docker;
use bollard::errors::Error as EngineError;
use bollard::models::ContainerSummaryStateEnum::RUNNING;
use bollard::query_parameters::{
    ListContainersOptionsBuilder, ListImagesOptionsBuilder, ListNetworksOptionsBuilder,
    ListVolumesOptionsBuilder, RemoveContainerOptionsBuilder, RemoveImageOptions, RemoveVolumeOptions,
    StartContainerOptions, StopContainerOptionsBuilder,
};
use tokio::time::Instant;

use super::container::name as container_name;
use super::engine::{DockerError, connect, engine_error, is_gone};
use super::image::{LABEL as IMAGE, REPOSITORY};
use super::owner::{ControllerState, Owner, RUN};
use super::states;
use crate::nodes::cluster::futures_all;

/// How long the engine may take to remove a run.
const REMOVE_LIMIT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The label of an agent that must undo its changes before its container is removed.
pub(in crate::backend) const UNDOES: &str = "stormglass.undoes";
/// The label with the anonymous volumes that a container has taken over from the one that it replaces.
pub(in crate::backend) const INHERITED: &str = "stormglass.inherited-volumes";
/// How long a container may take to stop, in seconds.
const STOP_LIMIT: i32 = 5;
/// The exit code of a container whose main process got SIGKILL.
const KILLED: i64 = 137;

/// The containers, networks and volumes of one run.
#[derive(Clone, Debug, Default)]
pub struct RunResources {
    /// The run and its controller process.
    pub owner: Owner,
    /// The names of the run's containers.
    pub containers: Vec<String>,
    /// The names of the run's networks.
    pub networks: Vec<String>,
    /// The names of the run's volumes.
    #[doc(hidden)]
    pub volumes: Vec<String>,
    /// The containers with the label [`UNDOES`].
    undoing: Vec<String>,
    /// Whether any of the containers is running.
    active: bool,
}

impl RunResources {
    /// Returns whether the run's controller is still alive.
    pub fn controller_state(&self) -> ControllerState {
        self.owner.controller_state(self.active)
    }
}

/// Lists the resources of the given run, or of all Stormglass runs.
///
/// # Errors
/// Fails if the engine is unreachable or rejects the request.
pub async fn find(run: Option<&str>) -> Result<Vec<RunResources>, DockerError> {
    find_on(&connect().await?, run).await
}

async fn find_on(docker: &Docker, run: Option<&str>) -> Result<Vec<RunResources>, DockerError> {
    let label = run.map_or_else(|| RUN.to_owned(), |run| format!("{RUN}={run}"));
    let filters = HashMap::from([("label".to_owned(), vec![label])]);
    let mut found: BTreeMap<String, RunResources> = BTreeMap::new();
    let mut of = |labels: Option<HashMap<String, String>>, put: &dyn Fn(&mut RunResources)| {
        if let Some(owner) = labels.as_ref().and_then(Owner::of) {
            let resources = found.entry(owner.run.clone()).or_default();
            resources.owner = owner;
            put(resources);
        }
    };
    let options = ListContainersOptionsBuilder::new().all(true).filters(&filters).build();
    let containers = states::list(docker, options).await.map_err(engine_error("list containers"))?;
    for container in containers {
        let name = container.names.unwrap_or_default().into_iter().next().or(container.id);
        let name = name.unwrap_or_default().trim_start_matches('/').to_owned();
        let runs = container.state == Some(RUNNING);
        // Check the name too: an image committed from a run's container passes the labels on to
        // unrelated containers.
        let is_from_harness = |owner: &Owner| name.starts_with(&container_name(owner, ""));
        if container.labels.as_ref().and_then(Owner::of).is_some_and(|owner| is_from_harness(&owner)) {
            let labels = container.labels.clone().unwrap_or_default();
            of(container.labels, &|resources| {
                resources.undoing.extend(labels.contains_key(UNDOES).then(|| name.clone()));
                let inherited = labels.get(INHERITED).into_iter().flat_map(|names| names.split_whitespace());
                resources.volumes.extend(inherited.map(str::to_owned));
                resources.containers.push(name.clone());
                resources.active |= runs;
            });
        }
    }
    let options = ListNetworksOptionsBuilder::new().filters(&filters).build();
    for network in docker.list_networks(Some(options)).await.map_err(engine_error("list networks"))? {
        let name = network.name.unwrap_or_default();
        of(network.labels, &|resources| resources.networks.push(name.clone()));
    }
    let options = ListVolumesOptionsBuilder::new().filters(&filters).build();
    let volumes = docker.list_volumes(Some(options)).await.map_err(engine_error("list volumes"))?;
    for volume in volumes.volumes.unwrap_or_default() {
        of(Some(volume.labels), &|resources| resources.volumes.push(volume.name.clone()));
    }
    Ok(found.into_values().collect())
}

/// Removes all resources of a run and waits until they are gone.
///
/// # Errors
/// Returns the engine's last error if resources remain after 30 s.
pub async fn remove(run: &str) -> Result<(), DockerError> {
    let docker = connect().await?;
    let deadline = Instant::now() + REMOVE_LIMIT;
    // Only a container names the volumes that it has inherited.
    let mut volumes = Vec::new();
    loop {
        let found = find_on(&docker, Some(run)).await?;
        if found.is_empty() && volumes.is_empty() {
            return Ok(());
        }
        let mut failure = None;
        for resources in &found {
            let gently = StopContainerOptionsBuilder::new().t(STOP_LIMIT).build();
            futures_all(
                resources.undoing.iter().map(|name| docker.stop_container(name, Some(gently.clone()))),
            )
            .await;
            volumes.extend_from_slice(&resources.volumes);
            let options = RemoveContainerOptionsBuilder::new().force(true).v(true).build();
            let names = resources.containers.iter();
            let removed = names.map(|name| docker.remove_container(name, Some(options.clone())));
            failure = failure.or(first_error(futures_all(removed).await));
            let removed = resources.networks.iter().map(|name| docker.remove_network(name));
            failure = failure.or(first_error(futures_all(removed).await));
        }
        volumes.sort();
        volumes.dedup();
        for name in std::mem::take(&mut volumes) {
            let error = first_error(vec![docker.remove_volume(&name, None::<RemoveVolumeOptions>).await]);
            volumes.extend(error.is_some().then_some(name));
            failure = failure.or(error);
        }
        // The engine rejects removing a container that is already being removed, so errors count only at
        // the deadline.
        if Instant::now() >= deadline {
            let doing = format!("remove the resources of run {run}");
            let message = format!("some remain after {} s", REMOVE_LIMIT.as_secs());
            return Err(
                failure.map_or(DockerError::Refused { doing: doing.clone(), message }, engine_error(doing))
            );
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Starts the containers of others that a run has stopped.
pub(super) async fn start_again(containers: &BTreeSet<String>) -> Result<(), DockerError> {
    start_each(containers, async |docker, id| {
        // The engine goes on with a stop that the controller has asked for, and it would undo an earlier start.
        let _ =
            docker.stop_container(id, Some(StopContainerOptionsBuilder::new().t(STOP_LIMIT).build())).await;
        docker.start_container(id, None::<StartContainerOptions>).await.map(drop)
    })
    .await
}

/// Starts the containers of others that a run has crashed, unless their restart policy has done that.
pub(super) async fn start_crashed(containers: &BTreeSet<String>) -> Result<(), DockerError> {
    start_each(containers, async |docker, id| {
        let state = states::inspect(docker, id).await?.state.unwrap_or_default();
        if state.running == Some(true) || state.exit_code != Some(KILLED) {
            return Ok(());
        }
        docker.start_container(id, None::<StartContainerOptions>).await.map(drop)
    })
    .await
}

async fn start_each(
    containers: &BTreeSet<String>,
    start: impl AsyncFn(&Docker, &str) -> Result<(), EngineError>,
) -> Result<(), DockerError> {
    if containers.is_empty() {
        return Ok(());
    }
    let docker = connect().await?;
    let results = futures_all(containers.iter().map(|id| start(&docker, id))).await;
    for (id, result) in containers.iter().zip(results) {
        if let Some(error) = result.err().filter(|error| !is_gone(error)) {
            return Err(engine_error(format!("start the container {id} again"))(error));
        }
    }
    Ok(())
}

fn first_error(results: Vec<Result<(), EngineError>>) -> Option<EngineError> {
    results.into_iter().filter_map(Result::err).find(|error| !is_gone(error))
}

/// Lists the images generated by any version of Stormglass.
///
/// # Errors
/// Fails if the engine is unreachable or rejects the request.
pub async fn images() -> Result<Vec<String>, DockerError> {
    let filters = HashMap::from([("label".to_owned(), vec![IMAGE.to_owned()])]);
    let options = ListImagesOptionsBuilder::new().filters(&filters).build();
    let images = connect().await?.list_images(Some(options)).await.map_err(engine_error("list images"))?;
    // Check the name too, because derived images inherit the label.
    let is_from_harness = |tag: &String| tag.starts_with(&format!("{REPOSITORY}:"));
    Ok(images.into_iter().filter_map(|image| image.repo_tags.into_iter().find(is_from_harness)).collect())
}

/// Removes a generated image.
///
/// # Errors
/// Fails if the engine rejects the removal, for example while a container uses the image.
pub async fn remove_image(name: &str) -> Result<(), DockerError> {
    let removed = connect().await?.remove_image(name, None::<RemoveImageOptions>, None).await;
    match removed {
        Err(error) if !is_gone(&error) => Err(engine_error(format!("remove the image {name}"))(error)),
        _ => Ok(()),
    }
}
