//! Helpers for the private Docker engine of the tests.

use std::collections::HashMap;

use bollard::Docker;
use bollard::models::{ContainerCreateBody, NetworkCreateRequest};
use bollard::query_parameters::{CreateContainerOptionsBuilder, CreateImageOptionsBuilder};
use futures_util::StreamExt;
use harness::backend::docker::leftovers::{self, RunResources};

/// An image with a single, non-executable file.
pub const BARE: &str = "bare:latest";
/// The name of resources that do not belong to Stormglass.
const UNRELATED: &str = "unrelated";

pub fn block_on<T>(request: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.expect("a runtime").block_on(request)
}

/// Returns the resources of the run with this controller pid.
pub fn resources(controller: u32) -> Option<RunResources> {
    let all = block_on(leftovers::find(None)).expect("an engine that answers");
    all.into_iter().find(|found| found.owner.pid == controller)
}

/// Creates the image [`BARE`].
pub fn make_bare_image() {
    let mut files = tar::Builder::new(Vec::new());
    let mut header = tar::Header::new_gnu();
    header.set_mode(0o644);
    header.set_size(5);
    files.append_data(&mut header, "greeting", &b"hello"[..]).expect("an archive");
    let files = bollard::body_full(files.into_inner().expect("an archive").into());
    let options = CreateImageOptionsBuilder::new().from_src("-").repo("bare").tag("latest").build();
    block_on(async {
        let docker = Docker::connect_with_defaults().expect("an engine");
        let output: Vec<_> = docker.create_image(Some(options), Some(files), None).collect().await;
        output.into_iter().for_each(|output| drop(output.expect("an image")));
    });
}

/// Creates a network and a container that `stormglass clean` must not touch.
pub fn create_unrelated_resources() {
    let labels = HashMap::from([("maintainer".to_owned(), "stormglass.run".to_owned())]);
    let network = NetworkCreateRequest {
        name: UNRELATED.to_owned(),
        labels: Some(labels.clone()),
        ..NetworkCreateRequest::default()
    };
    let container = ContainerCreateBody {
        image: Some(BARE.to_owned()),
        cmd: Some(vec!["/greeting".to_owned()]),
        labels: Some(labels),
        ..ContainerCreateBody::default()
    };
    let named = CreateContainerOptionsBuilder::new().name(UNRELATED).build();
    block_on(async {
        let docker = Docker::connect_with_defaults().expect("an engine");
        docker.create_network(network).await.expect("a network");
        docker.create_container(Some(named), container).await.expect("a container");
    });
}

/// Returns whether both unrelated resources still exist.
pub fn has_unrelated_resources() -> bool {
    block_on(async {
        let docker = Docker::connect_with_defaults().expect("an engine");
        docker.inspect_network(UNRELATED, None).await.is_ok()
            && docker.inspect_container(UNRELATED, None).await.is_ok()
    })
}
