//! Recreates one container as `docker compose up --force-recreate` does for a whole service: with its settings and
//! its volumes, but without its own files.

use std::collections::HashMap;
use std::io;

use bollard::Docker;
use bollard::models::{ContainerCreateBody, EndpointSettings, NetworkConnectRequest, NetworkingConfig};
use bollard::query_parameters::{
    CreateContainerOptionsBuilder, DownloadFromContainerOptionsBuilder, RemoveContainerOptionsBuilder,
    RenameContainerOptionsBuilder, UploadToContainerOptionsBuilder,
};
use futures_util::TryStreamExt;

use crate::backend::docker::engine::engine_error;
use crate::backend::docker::leftovers::INHERITED;
use crate::backend::docker::{DockerError, states};

/// The label with the paths of the files that Compose has written into a container, as JSON.
pub(in crate::backend::attached) const PROVIDED_FILES: &str = "stormglass.provided-files";
/// The label with the reason why a container can have no successor.
pub(in crate::backend::attached) const IRREPLACEABLE: &str = "stormglass.irreplaceable";
/// The length of the name that the engine gives an anonymous volume.
const ANONYMOUS_NAME_BYTES: usize = 64;
/// The length of the id that is a container's default host name.
const SHORT_ID_BYTES: usize = 12;

/// Returns why a container can have no successor.
pub(super) async fn obstacle(docker: &Docker, id: &str) -> Result<Option<String>, DockerError> {
    let found = states::inspect(docker, id).await.map_err(engine_error("inspect a container"))?;
    Ok(found.config.and_then(|config| config.labels?.remove(IRREPLACEABLE)))
}

/// Creates the successor of a stopped container, and returns its id.
pub(super) async fn create(docker: &Docker, id: &str) -> Result<String, DockerError> {
    let old = states::inspect(docker, id).await.map_err(engine_error("inspect a container"))?;
    let name = old.name.unwrap_or_default().trim_start_matches('/').to_owned();
    let short_id = id.get(..SHORT_ID_BYTES).unwrap_or(id);
    let settings = serde_json::from_value(serde_json::json!(old.config));
    let mut body: ContainerCreateBody = settings.unwrap_or_default();
    let provided =
        body.labels.as_ref().and_then(|labels| serde_json::from_str(labels.get(PROVIDED_FILES)?).ok());
    let provided: Vec<String> = provided.unwrap_or_default();
    body.hostname.take_if(|hostname| hostname == short_id);

    let mut host = old.host_config.unwrap_or_default();
    let mut inherited = Vec::new();
    for mount in old.mounts.unwrap_or_default() {
        let (Some(volume), Some(target)) = (mount.name, mount.destination) else { continue };
        if volume.len() != ANONYMOUS_NAME_BYTES || !volume.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            continue;
        }
        // An external volume can have such a name too, and the run removes what it inherits.
        let was_inherited =
            body.labels.iter().flat_map(|it| it.get(INHERITED)).any(|it| it.contains(&volume));
        if serde_json::json!([host.binds, host.mounts]).to_string().contains(&volume) && !was_inherited {
            continue;
        }
        let bind = format!("{volume}:{target}");
        let binds = host.binds.get_or_insert_default();
        binds.retain(|other| *other != bind && *other != target);
        binds.push(bind);
        host.mounts
            .iter_mut()
            .for_each(|mounts| mounts.retain(|other| other.target.as_ref() != Some(&target)));
        inherited.push(volume);
    }
    body.labels.get_or_insert_default().insert(INHERITED.to_owned(), inherited.join(" "));

    let endpoint = |old: EndpointSettings| EndpointSettings {
        ipam_config: old.ipam_config,
        links: old.links,
        aliases: old.aliases.map(|all| all.into_iter().filter(|alias| alias != short_id).collect()),
        ..EndpointSettings::default()
    };
    let networks = old.network_settings.and_then(|settings| settings.networks).unwrap_or_default();
    let mut networks: HashMap<_, _> = networks.into_iter().map(|(name, old)| (name, endpoint(old))).collect();
    // Older engines take only one network at the creation.
    let first = host.network_mode.as_ref().and_then(|name| networks.remove_entry(name));
    body.networking_config =
        first.map(|first| NetworkingConfig { endpoints_config: Some(HashMap::from([first])) });
    body.host_config = Some(host);

    // The old container stays until the new one exists, so that a cleanup at any moment finds the volumes.
    let retired = RenameContainerOptionsBuilder::new().name(&format!("{name}.{short_id}")).build();
    docker.rename_container(id, retired).await.map_err(engine_error(format!("rename {name}")))?;
    let created =
        docker.create_container(Some(CreateContainerOptionsBuilder::new().name(&name).build()), body);
    let container = created.await.map_err(engine_error(format!("recreate {name}")))?.id;
    for (network, endpoint) in networks {
        let request = NetworkConnectRequest { container: container.clone(), endpoint_config: Some(endpoint) };
        docker.connect_network(&network, request).await.map_err(engine_error(format!("connect {name}")))?;
    }
    for path in provided {
        copy_file(docker, &path, id, &container).await?;
    }
    Ok(container)
}

async fn copy_file(docker: &Docker, path: &str, from: &str, to: &str) -> Result<(), DockerError> {
    let parts = docker
        .download_from_container(from, Some(DownloadFromContainerOptionsBuilder::new().path(path).build()));
    let parts: Vec<_> = parts.try_collect().await.map_err(engine_error(format!("read {path}")))?;
    let archive = with_path(&parts.concat(), path)
        .map_err(|source| DockerError::Here { doing: format!("pack {path}"), source })?;
    let into = UploadToContainerOptionsBuilder::new().path("/").build();
    let uploaded = docker.upload_to_container(to, Some(into), bollard::body_full(archive.into())).await;
    uploaded.map_err(engine_error(format!("write {path}")))
}

/// Gives the file of an archive its whole path, so that the engine creates its directory.
fn with_path(archive: &[u8], path: &str) -> io::Result<Vec<u8>> {
    let mut moved = tar::Builder::new(Vec::new());
    if let Some(file) = tar::Archive::new(archive).entries()?.next().transpose()? {
        moved.append_data(&mut file.header().clone(), path.trim_start_matches('/'), file)?;
    }
    moved.into_inner()
}

pub(super) async fn remove_predecessor(docker: &Docker, id: &str) -> Result<(), DockerError> {
    let keeping_volumes = RemoveContainerOptionsBuilder::new().force(true).build();
    docker
        .remove_container(id, Some(keeping_volumes))
        .await
        .map_err(engine_error("remove a replaced container"))
}
