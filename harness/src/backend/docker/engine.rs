//! The Docker engine: where it is, whether we may speak to it, and what it says when it refuses.

use std::io::{self, ErrorKind};

use bollard::Docker;
use bollard::errors::Error as EngineError;
use thiserror::Error;
use tokio::net::UnixStream;

use crate::agent::AgentError;

/// Where the engine listens unless `DOCKER_HOST` says otherwise.
const DEFAULT_HOST: &str = "unix:///var/run/docker.sock";
/// The oldest version of the engine's interface that this was tried with: that of Docker 20.10.
const OLDEST_API: (usize, usize) = (1, 41);
/// What an engine calls the processors that we know, if not as Rust does.
const ARCHITECTURES: &[(&str, &str)] = &[("amd64", "x86_64"), ("arm64", "aarch64"), ("386", "x86")];

/// Why a run has no containers, or cannot get rid of them.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum DockerError {
    /// Nobody listens where the engine should.
    #[error("there is no Docker engine at {host}: {source}; {remedy}")]
    NoEngine {
        /// What was tried.
        host: String,
        /// The operating system's word.
        source: io::Error,
        /// What would help.
        remedy: &'static str,
    },
    /// `DOCKER_HOST` names something that we do not speak.
    #[error(
        "DOCKER_HOST={0} cannot be used: only `unix://` and `tcp://` can; containers must be reachable by \
         their addresses, so run stormglass on the engine's machine"
    )]
    Host(String),
    /// The engine is older than we know.
    #[error(
        "the Docker engine at {host} speaks version {found} of its interface, and {}.{} is needed; install \
         Docker 20.10 or later",
        OLDEST_API.0, OLDEST_API.1
    )]
    TooOld {
        /// Which engine.
        host: String,
        /// What it speaks.
        found: String,
    },
    /// The engine's machine cannot run this program.
    #[error(
        "the Docker engine's machine is {engine} and this program is for {}; take the program for {engine}",
        std::env::consts::ARCH
    )]
    OtherProcessor {
        /// What the engine calls its processor.
        engine: String,
    },
    /// The image that the user named is not there.
    #[error("the engine has no image `{0}`; get it with `docker pull {0}`, or build it")]
    NoImage(String),
    /// The engine's disk is full.
    #[error(
        "the engine has no space left to {doing}: {message}; `docker system df` shows what takes it, \
         `stormglass clean --images` removes what is ours"
    )]
    NoSpace {
        /// What was to be done.
        doing: String,
        /// The engine's word.
        message: String,
    },
    /// The engine refused, or could not.
    #[error("the Docker engine did not {doing}: {message}")]
    Refused {
        /// What was to be done.
        doing: String,
        /// The engine's word.
        message: String,
    },
    /// Containers run but cannot be reached.
    #[error(
        "the containers run, but {address} cannot be reached from here ({reason}); rootless engines and \
         Docker Desktop keep containers in a network of their own: take an ordinary engine on this machine"
    )]
    OutOfReach {
        /// The address of a container.
        address: std::net::IpAddr,
        /// What came of trying.
        reason: String,
    },
    /// No agent answers from a container.
    #[error("{error}{}", if .log.is_empty() { String::new() } else { format!("; it wrote:\n{log}") })]
    Agent {
        /// What is missing.
        error: AgentError,
        /// The end of what it wrote to its standard error.
        log: String,
    },
    /// Agents are there, and do not hear each other.
    #[error("the containers' network does not work: {0}")]
    Links(String),
    /// This machine's trouble, not the engine's.
    #[error("cannot {doing}: {source}")]
    Here {
        /// What was to be done.
        doing: String,
        /// The operating system's word.
        source: io::Error,
    },
}

/// Turns a refusal into a sentence about what was to be done.
pub(super) fn engine_error(doing: impl Into<String>) -> impl FnOnce(EngineError) -> DockerError {
    move |error| {
        let doing = doing.into();
        let message = match error {
            EngineError::DockerResponseServerError { message, .. } => message,
            EngineError::DockerStreamError { error } => error,
            EngineError::RequestTimeoutError => "it did not answer in time".to_owned(),
            other => with_causes(&other),
        };
        if message.contains("no space left on device") {
            DockerError::NoSpace { doing, message }
        } else {
            DockerError::Refused { doing, message }
        }
    }
}

/// Some errors of the client say only that there was one.
fn with_causes(error: &dyn std::error::Error) -> String {
    let causes = std::iter::successors(error.source(), |cause| cause.source());
    causes.fold(error.to_string(), |text, cause| format!("{text}: {cause}"))
}

/// Whether what was to be removed is gone already, or on its way.
pub(super) fn is_gone(error: &EngineError) -> bool {
    matches!(error, EngineError::DockerResponseServerError { status_code: 404, .. })
}

/// Connects to the engine that `DOCKER_HOST` names, or to this machine's.
///
/// # Errors
/// With the remedy, when there is none, or none that we may or can speak to.
pub(super) async fn connect() -> Result<Docker, DockerError> {
    let named = std::env::var("DOCKER_HOST").ok().filter(|host| !host.is_empty());
    connect_to(named.as_deref().unwrap_or(DEFAULT_HOST)).await
}

async fn connect_to(host: &str) -> Result<Docker, DockerError> {
    if let Some(socket) = host.strip_prefix("unix://") {
        // The client would tell a missing socket from a forbidden one in no way that can be read.
        UnixStream::connect(socket).await.map_err(|source| no_engine(host, source))?;
    } else if !host.starts_with("tcp://") {
        return Err(DockerError::Host(host.to_owned()));
    }
    let docker = Docker::connect_with_host(host).map_err(engine_error("take a connection"))?;
    let version = docker.version().await.map_err(|error| match error {
        EngineError::HyperLegacyError { .. } => no_engine(host, io::Error::other(with_causes(&error))),
        other => engine_error("tell its version")(other),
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
    docker.negotiate_version().await.map_err(engine_error("agree on a version"))
}

fn runs_here(engine: &str) -> bool {
    let known = ARCHITECTURES.iter().find(|(docker_name, _)| *docker_name == engine);
    known.map_or(engine, |(_, rust_name)| rust_name) == std::env::consts::ARCH
}

fn no_engine(host: &str, source: io::Error) -> DockerError {
    let remedy = match source.kind() {
        ErrorKind::PermissionDenied => {
            "run as root, or join the group that the socket belongs to: `sudo usermod -aG docker $USER`, then \
             log in again"
        }
        ErrorKind::ConnectionRefused => "start it: `sudo systemctl start docker`",
        _ => "install and start Docker, or name the engine's socket in DOCKER_HOST",
    };
    DockerError::NoEngine { host: host.to_owned(), source, remedy }
}
