//! The released functions whose callback gets the status of a crash as text.

use std::path::Path;
use std::sync::Arc;

use machines::backend::Environment;
use machines::backend::docker::{self, CleanupProcess, DockerError};
use machines::backend::local::{self, LocalOptions};
use machines::backend::ssh::{self, SshError, SshNode, SshOptions};
use machines::compat::{OnCrash, UnexpectedExit, crashed, current};
use network::NetworkError;

use crate::faults::runner::expected_crashes::ExpectedCrashes;
use crate::recorder::Recorder;

/// Creates the network and one local node for each name and directory.
///
/// # Errors
/// Fails if the network cannot be created.
pub fn create_local<'a>(
    nodes: impl ExactSizeIterator<Item = (&'a str, &'a Path)>,
    options: &LocalOptions,
    on_crash: &OnCrash,
) -> Result<Environment, NetworkError> {
    local::create(nodes, options, &current(on_crash))
}

/// Creates a network, and a container with an agent for each node.
///
/// # Errors
/// Fails if the engine or an agent does.
pub async fn create_docker<'a>(
    options: &docker::Options,
    cleanup: CleanupProcess,
    nodes: impl Iterator<Item = (&'a str, &'a Path)>,
    on_crash: &OnCrash,
) -> Result<Environment, DockerError> {
    docker::create(None, options, cleanup, nodes, &current(on_crash)).await
}

/// Logs in to each host and starts an agent there.
///
/// # Errors
/// Fails if a host cannot be used.
pub async fn create_ssh(
    nodes: &[SshNode<'_>],
    options: &SshOptions,
    on_crash: &OnCrash,
) -> Result<Environment, SshError> {
    ssh::create(nodes, options, &current(on_crash)).await
}

/// Returns a callback that records server crashes, including the reason if a fault made the crash
/// expected.
pub fn crash_recorder(recorder: &Arc<Recorder>, expected_crashes: &Arc<ExpectedCrashes>) -> OnCrash {
    let record = crate::engine::run::execute::crash_recorder(recorder, expected_crashes);
    Arc::new(move |node, exit, log| record(node, &crashed(exit), log))
}

impl ExpectedCrashes {
    /// Returns the reason why this exit is expected, if it is. Without an `end`, returns why the server
    /// may fail to start.
    pub fn reason(&self, node: &str, end: Option<&UnexpectedExit>) -> Option<String> {
        self.excuse(node, end.map(crashed).as_ref(), "")
    }
}
