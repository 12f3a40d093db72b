//! Connects to the Docker engine and translates its errors.

use std::io::{self, ErrorKind};

use bollard::Docker;
use bollard::errors::Error as EngineError;
use bollard::models::SystemVersion;
use thiserror::Error;
use tokio::net::UnixStream;

use super::context::{DEFAULT_HOST, engine_address};
use crate::agent::AgentError;

/// The oldest tested API version, which belongs to Docker 20.10.
const OLDEST_API: (usize, usize) = (1, 41);
/// The architectures that Docker and Rust name differently, as `(Docker, Rust)`.
const ARCHITECTURES: &[(&str, &str)] = &[("amd64", "x86_64"), ("arm64", "aarch64"), ("386", "x86")];

/// An error in creating or removing the containers of a run.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum DockerError {
    /// The connection to the engine failed.
    #[error("cannot connect to the Docker engine at {host}: {source}; {remedy}")]
    NoEngine {
        /// The address of the engine.
        host: String,
        /// The underlying I/O error.
        source: io::Error,
        /// Advice for the user.
        remedy: &'static str,
    },
    /// `DOCKER_HOST` has an unsupported scheme.
    #[error(
        "DOCKER_HOST={0} is not supported, only `unix://` and `tcp://` are; containers must be \
         reachable by IP address, so run stormglass on the engine's machine"
    )]
    Host(String),
    /// The user's Docker context names no engine that can be used.
    #[doc(hidden)]
    #[error("{0}")]
    Context(String),
    /// The engine's API version is too old.
    #[error(
        "the Docker engine at {host} has API version {found}, but {}.{} is required; install Docker \
         20.10 or later",
        OLDEST_API.0, OLDEST_API.1
    )]
    TooOld {
        /// The address of the engine.
        host: String,
        /// The engine's API version.
        found: String,
    },
    /// The engine runs on a different CPU architecture.
    #[error(
        "the Docker engine runs on {engine}, but this binary is for {}; use a stormglass built for \
         {engine}",
        std::env::consts::ARCH
    )]
    OtherProcessor {
        /// The architecture that the engine reports.
        engine: String,
    },
    /// The requested image is not on the engine.
    #[error("the engine has no image `{0}`; get it with `docker pull {0}`, or build it")]
    NoImage(String),
    /// The engine's disk is full.
    #[error(
        "the Docker engine has no space left to {doing}: {message}; check `docker system df`, or remove \
         Stormglass's images with `stormglass clean --images`"
    )]
    NoSpace {
        /// The action that failed.
        doing: String,
        /// The engine's error message.
        message: String,
    },
    /// The engine rejected or failed a request.
    #[error("the Docker engine failed to {doing}: {message}")]
    Refused {
        /// The action that failed.
        doing: String,
        /// The engine's error message.
        message: String,
    },
    /// The containers are running but unreachable.
    #[error(
        "cannot reach the container at {address} ({reason}); rootless engines and Docker Desktop \
         isolate their container networks, so use a rootful engine on this machine"
    )]
    OutOfReach {
        /// The address of a container.
        address: std::net::IpAddr,
        /// Why the connection attempt failed.
        reason: String,
    },
    /// The agent in a container did not respond.
    #[error("{error}{}", if .log.is_empty() { String::new() } else { format!("; its standard error:\n{log}") })]
    Agent {
        /// The error from the connection to the agent.
        error: AgentError,
        /// The last lines of the agent's standard error.
        log: String,
    },
    /// The agents are running but cannot reach each other.
    #[error("the containers' network does not work: {0}")]
    Links(String),
    /// A local operation failed, independently of the engine.
    #[error("cannot {doing}: {source}")]
    Here {
        /// The action that failed.
        doing: String,
        /// The underlying I/O error.
        source: io::Error,
    },
}

/// Returns a function that converts an engine error and names the action that failed.
pub(in crate::backend) fn engine_error(doing: impl Into<String>) -> impl FnOnce(EngineError) -> DockerError {
    move |error| {
        let doing = doing.into();
        let message = match error {
            EngineError::DockerResponseServerError { message, .. } => message,
            EngineError::DockerStreamError { error } => error,
            EngineError::RequestTimeoutError => "the request timed out".to_owned(),
            other => with_causes(&other),
        };
        if message.contains("no space left on device") {
            DockerError::NoSpace { doing, message }
        } else {
            DockerError::Refused { doing, message }
        }
    }
}

pub(in crate::backend) fn is_podman(version: &SystemVersion) -> bool {
    version.components.iter().flatten().any(|part| part.name.contains("Podman"))
}

/// Formats an error with its sources, because some client errors have no detail of their own.
fn with_causes(error: &dyn std::error::Error) -> String {
    let causes = std::iter::successors(error.source(), |cause| cause.source());
    causes.fold(error.to_string(), |text, cause| format!("{text}: {cause}"))
}

/// Returns whether the error means that the resource does not exist.
pub(in crate::backend) fn is_gone(error: &EngineError) -> bool {
    matches!(error, EngineError::DockerResponseServerError { status_code: 404, .. })
}

/// Connects to the engine of `DOCKER_HOST` or of the user's context.
///
/// # Errors
/// Fails if the engine is missing, inaccessible or incompatible.
pub(in crate::backend) async fn connect() -> Result<Docker, DockerError> {
    connect_to(&engine_address().map_err(DockerError::Context)?).await
}

/// Returns the address of the engine, or an empty text if [`connect`] will refuse the user's context.
pub(in crate::backend) fn host() -> String {
    engine_address().unwrap_or_default()
}

async fn connect_to(host: &str) -> Result<Docker, DockerError> {
    if let Some(socket) = host.strip_prefix("unix://") {
        // The client's errors do not distinguish a missing socket from a denied one.
        UnixStream::connect(socket).await.map_err(|source| no_engine(host, source))?;
    } else if !host.starts_with("tcp://") {
        return Err(DockerError::Host(host.to_owned()));
    }
    let docker = Docker::connect_with_host(host).map_err(engine_error("accept a connection"))?;
    let version = docker.version().await.map_err(|error| match error {
        EngineError::HyperLegacyError { .. } => no_engine(host, io::Error::other(with_causes(&error))),
        other => engine_error("report its version")(other),
    })?;
    let found = version.api_version.unwrap_or_default();
    let numbers = found.split_once('.').and_then(|(a, b)| Some((a.parse().ok()?, b.parse().ok()?)));
    if numbers.is_none_or(|version: (usize, usize)| version < OLDEST_API) {
        return Err(DockerError::TooOld { host: host.to_owned(), found });
    }
    if let Some(engine) = version.arch
        && !runs_here(&engine)
    {
        return Err(DockerError::OtherProcessor { engine });
    }
    docker.negotiate_version().await.map_err(engine_error("negotiate an API version"))
}

fn runs_here(engine: &str) -> bool {
    let known = ARCHITECTURES.iter().find(|(docker_name, _)| *docker_name == engine);
    known.map_or(engine, |(_, rust_name)| rust_name) == std::env::consts::ARCH
}

fn no_engine(host: &str, source: io::Error) -> DockerError {
    let is_of_context = host != DEFAULT_HOST && std::env::var("DOCKER_HOST").unwrap_or_default().is_empty();
    let remedy = match source.kind() {
        _ if is_of_context => "start the engine of your Docker context, or set DOCKER_CONTEXT=default",
        ErrorKind::PermissionDenied => {
            "run as root, or join the socket's group with `sudo usermod -aG docker $USER` and log in again"
        }
        ErrorKind::ConnectionRefused => "start it with `sudo systemctl start docker`",
        _ => "install and start Docker, or set DOCKER_HOST to the engine's socket",
    };
    DockerError::NoEngine { host: host.to_owned(), source, remedy }
}
