//! The network that the containers of a run share.

use std::io::ErrorKind;
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use bollard::Docker;
use bollard::models::{Ipam, IpamConfig, NetworkCreateRequest};
use tokio::net::TcpStream;

use super::engine::{DockerError, engine_error};
use super::owner::Owner;
use super::ranges;

/// A port without a listener. A refused connection also proves that the container is reachable.
const DISCARD: u16 = 9;
const ANSWER_LIMIT: Duration = Duration::from_secs(10);

/// Creates the run's network and returns its name. The engine chooses a free address range, unless
/// the file `known_ranges` has one.
pub(super) async fn create(
    docker: &Docker,
    owner: &Owner,
    known_ranges: Option<&Path>,
) -> Result<String, DockerError> {
    let name = format!("stormglass-{}", owner.run);
    let request = NetworkCreateRequest {
        name: name.clone(),
        driver: Some("bridge".to_owned()),
        labels: Some(owner.labels()),
        ..NetworkCreateRequest::default()
    };
    for range in known_ranges.map(ranges::free).unwrap_or_default() {
        let config = Some(vec![IpamConfig { subnet: Some(range), ..IpamConfig::default() }]);
        let ipam = Some(Ipam { config, ..Ipam::default() });
        // A parallel run may have taken the range.
        if docker.create_network(NetworkCreateRequest { ipam, ..request.clone() }).await.is_ok() {
            return Ok(name);
        }
    }
    docker.create_network(request).await.map_err(engine_error("create a network"))?;
    if let Some(file) = known_ranges
        && let Ok(network) = docker.inspect_network(&name, None).await
        && let Some(range) = network.ipam.and_then(|ipam| ipam.config?.into_iter().next()?.subnet)
    {
        ranges::remember(file, &range);
    }
    Ok(name)
}

/// Checks that the controller can reach a container.
pub(super) async fn reach(address: IpAddr) -> Result<(), DockerError> {
    let reason = match tokio::time::timeout(ANSWER_LIMIT, TcpStream::connect((address, DISCARD))).await {
        Ok(Ok(_)) => return Ok(()),
        Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => return Ok(()),
        Ok(Err(error)) => error.to_string(),
        Err(_) => format!("no answer within {} s", ANSWER_LIMIT.as_secs()),
    };
    Err(DockerError::OutOfReach { address, reason })
}
