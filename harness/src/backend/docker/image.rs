//! The image that containers are made from: one with nothing but our program, or the user's.

use bollard::models::CreateImageInfo;
use bollard::query_parameters::CreateImageOptionsBuilder;
use bollard::{Docker, body_full};
use futures_util::StreamExt;

use super::bundle::{AgentBundle, fingerprint};
use super::engine::{DockerError, engine_error, is_gone};

/// The label of images that we have made, with their fingerprint.
pub(super) const LABEL: &str = "stormglass.image";
/// Their name; the fingerprint is the tag.
pub(super) const REPOSITORY: &str = "stormglass";

/// Whether the engine has an image of this name.
async fn exists(docker: &Docker, name: &str) -> Result<bool, DockerError> {
    match docker.inspect_image(name).await {
        Ok(_) => Ok(true),
        Err(error) if is_gone(&error) => Ok(false),
        Err(error) => Err(engine_error(format!("look for the image {name}"))(error)),
    }
}

/// Refuses a name that the engine does not know. Nothing is pulled: what a run tests is the user's
/// choice, not that of a registry at that moment.
pub(super) async fn require(docker: &Docker, name: &str) -> Result<(), DockerError> {
    if exists(docker, name).await? { Ok(()) } else { Err(DockerError::NoImage(name.to_owned())) }
}

/// The name of an image that holds this program and nothing else. Made unless it is there already.
pub(super) async fn of_this_program(docker: &Docker, bundle: &AgentBundle) -> Result<String, DockerError> {
    let local_error =
        |source| DockerError::Here { doing: "pack this program for an image".to_owned(), source };
    let files = bundle.root_files().map_err(local_error)?;
    let tag = fingerprint(&files);
    let name = format!("{REPOSITORY}:{tag}");
    if exists(docker, &name).await? {
        return Ok(name);
    }
    let options = CreateImageOptionsBuilder::new()
        .from_src("-")
        .repo(REPOSITORY)
        .tag(&tag)
        .changes(vec![format!("LABEL {LABEL}={tag}")])
        .build();
    let mut progress = Box::pin(docker.create_image(Some(options), Some(body_full(files.into())), None));
    while let Some(received) = progress.next().await {
        let _: CreateImageInfo = received.map_err(engine_error("make an image of this program"))?;
    }
    Ok(name)
}
