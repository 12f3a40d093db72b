//! Provides the container image: the user's, or a minimal one that has only Stormglass.

use std::io::{self, Write};

use bollard::models::CreateImageInfo;
use bollard::query_parameters::{CreateImageOptionsBuilder, InspectImageOptions};
use bollard::{Docker, body_full};
use flate2::Compression;
use flate2::write::GzEncoder;
use futures_util::StreamExt;

use super::bundle::AgentBundle;
use super::engine::{DockerError, engine_error, is_gone};

/// The label of generated images. Its value is the fingerprint.
pub(in crate::backend) const LABEL: &str = "stormglass.image";
/// The repository of generated images. The tag is the fingerprint.
pub(in crate::backend) const REPOSITORY: &str = "stormglass";

async fn exists(docker: &Docker, name: &str) -> Result<bool, DockerError> {
    match docker.inspect_image(name, None::<InspectImageOptions>).await {
        Ok(_) => Ok(true),
        Err(error) if is_gone(&error) => Ok(false),
        Err(error) => Err(engine_error(format!("inspect the image {name}"))(error)),
    }
}

/// Fails if the engine does not have the image. Images are never pulled, so the user decides which
/// version is tested, not a registry.
pub(in crate::backend) async fn require(docker: &Docker, name: &str) -> Result<(), DockerError> {
    if exists(docker, name).await? { Ok(()) } else { Err(DockerError::NoImage(name.to_owned())) }
}

/// With the containerd store, Docker compresses a plain archive, which can outlast the request on a busy machine. It
/// takes one in this format as it is.
fn as_gzip(archive: &[u8]) -> io::Result<Vec<u8>> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::none());
    encoder.write_all(archive)?;
    encoder.finish()
}

/// Returns the name of an image that has only this binary, creating the image if needed.
pub(in crate::backend) async fn of_this_program(
    docker: &Docker,
    bundle: &AgentBundle,
) -> Result<String, DockerError> {
    let local_error =
        |source| DockerError::Here { doing: "pack the stormglass binary for an image".to_owned(), source };
    let tag = bundle.fingerprint();
    let name = format!("{REPOSITORY}:{tag}");
    if exists(docker, &name).await? {
        return Ok(name);
    }
    let files = bundle.root_files().and_then(|files| as_gzip(&files)).map_err(local_error)?;
    let options = CreateImageOptionsBuilder::new()
        .from_src("-")
        .repo(REPOSITORY)
        .tag(&tag)
        .changes(vec![format!("LABEL {LABEL}={tag}")])
        .build();
    let mut progress = Box::pin(docker.create_image(Some(options), Some(body_full(files.into())), None));
    while let Some(received) = progress.next().await {
        // Another run may have created it meanwhile.
        if received.is_err() && exists(docker, &name).await? {
            break;
        }
        let _: CreateImageInfo = received.map_err(engine_error("create the stormglass image"))?;
    }
    Ok(name)
}
