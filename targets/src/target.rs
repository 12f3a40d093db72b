//! The interface between a system under test and the harness.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::path::{Component, Path, PathBuf};
use std::time::Duration;

use async_trait::async_trait;
use checkers::{Name, Process};
use serde::{Deserialize, Serialize};
use thiserror::Error;
use workloads::Client;

use crate::endpoints;
use crate::membership::Membership;

#[doc(hidden)]
pub use crate::compat::target::*;

/// The name and addresses of a node.
#[derive(Clone, Debug)]
pub struct NodeAddress {
    /// The node name, such as `n1`.
    pub name: Name,
    /// The address that other nodes use. Network faults apply to this network.
    pub peer: IpAddr,
    /// The address for clients and control requests.
    pub client: IpAddr,
    /// The file that receives the server's output, if the harness can read it directly.
    pub log: Option<PathBuf>,
}

/// The program that a node runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Program {
    /// The Stormglass binary in server mode.
    Own,
    /// A program installed on the machine that runs the server.
    Path(PathBuf),
    /// A local file that is uploaded to the machine that runs the server.
    Brought(PathBuf),
}

/// The description of a server process. It runs in the node's directory and keeps its data under
/// `data/`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProcessSpec {
    /// The program to run.
    pub program: Program,
    /// The arguments, without the program name.
    pub args: Vec<String>,
    /// Additional environment variables.
    pub env: Vec<(String, String)>,
    /// The files to create in the node's directory before the start.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<NodeFile>,
    /// The signal for a graceful shutdown.
    #[serde(default, skip_serializing_if = "StopSignal::is_default")]
    pub stop: StopSignal,
}

impl ProcessSpec {
    /// Creates a process with no extra environment or files, and the default stop signal.
    pub fn new(program: Program, args: Vec<String>) -> Self {
        ProcessSpec { program, args, env: Vec::new(), files: Vec::new(), stop: StopSignal::default() }
    }
}

/// A file to create before a server starts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeFile {
    /// The path relative to the node's directory. It must not contain `..`.
    pub path: String,
    /// The source of the file's contents.
    pub content: FileContent,
    /// Whether to write the file only if it is missing or empty. Set this for files that the server
    /// rewrites and needs after a restart.
    pub once: bool,
}

/// The contents of a [`NodeFile`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FileContent {
    /// Literal text.
    Text(String),
    /// A copy of a local file, including its permissions. It is uploaded if the server is remote.
    Copy(PathBuf),
    /// A symlink to `server.log`, so that a log which the server writes itself is collected too.
    Log,
}

/// The default timeout for a server to become ready.
pub const READY_WITHIN: Duration = Duration::from_secs(15);
/// The subdirectory of a node's directory that is reserved for Stormglass.
pub const RESERVED: &str = ".stormglass";
/// The file in a node's directory that receives the server's output.
const SERVER_LOG: &str = "server.log";

impl NodeFile {
    /// Creates the file and its parent directories under `dir`, subject to [`once`](Self::once).
    ///
    /// # Errors
    /// Fails on an I/O error, or if the path leaves `dir`.
    pub fn write(&self, dir: &Path) -> std::io::Result<()> {
        if !Path::new(&self.path).components().all(|step| matches!(step, Component::Normal(_))) {
            return Err(std::io::Error::other("the path is outside the node's directory"));
        }
        let path = dir.join(&self.path);
        // A power failure may have left an empty file.
        if self.once && path.metadata().is_ok_and(|file| file.len() > 0) {
            return Ok(());
        }
        if let Some(dir) = path.parent() {
            std::fs::create_dir_all(dir)?;
        }
        match &self.content {
            FileContent::Text(text) => std::fs::write(&path, text)?,
            FileContent::Copy(from) => {
                // Unlink first, because a read-only or running file cannot be overwritten.
                match std::fs::remove_file(&path) {
                    Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(error),
                    _ => drop(std::fs::copy(from, &path)?),
                }
            }
            // Keep the existing link, or the file that the server replaced it with.
            FileContent::Log if path.symlink_metadata().is_ok() => {}
            FileContent::Log => {
                let up = "../".repeat(Path::new(&self.path).components().count() - 1);
                std::os::unix::fs::symlink(format!("{up}{SERVER_LOG}"), &path)?;
            }
        }
        Ok(())
    }
}

/// The signal that shuts a server down gracefully.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum StopSignal {
    /// SIGTERM, which most servers handle.
    #[default]
    Terminate,
    /// SIGINT, which makes PostgreSQL stop without waiting for its clients.
    Interrupt,
    /// SIGQUIT, for servers that use it as their shutdown signal.
    Quit,
}

impl StopSignal {
    fn is_default(&self) -> bool {
        *self == StopSignal::default()
    }
}

/// Returns whether a program exists. A name without a slash is looked up in `PATH`.
pub fn is_installed(program: &str) -> bool {
    if program.contains('/') {
        return Path::new(program).exists();
    }
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).any(|dir| dir.join(program).is_file())
}

/// Makes a relative program path absolute, so that it works from another directory. A bare name is
/// unchanged.
pub fn resolve_program(program: &str) -> String {
    match std::path::absolute(program) {
        Ok(path) if program.contains('/') => path.to_string_lossy().into_owned(),
        _ => program.to_owned(),
    }
}

/// The status that a node reports.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct NodeStatus {
    /// Whether the node claims to be the primary (leader).
    pub primary: bool,
    /// The current term or epoch, if the system has one.
    pub term: Option<u64>,
    /// The primary according to this node, if it knows one.
    pub leader: Option<String>,
    /// The position of the last applied change, if the system reports one.
    pub applied: Option<u64>,
}

/// A seeded bug that `--bug` enables.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Bug {
    /// The name for `--bug`.
    pub name: &'static str,
    /// A one-sentence description of the defect.
    pub summary: &'static str,
    /// A real occurrence of the bug, or a source that warns about it.
    pub precedent: &'static str,
    /// The workload that exposes the bug.
    pub workload: &'static str,
    /// The faults that expose the bug, in `--faults` syntax.
    pub faults: &'static str,
    /// The options of a run that exposes the bug, except `--bug` and `--seed`.
    pub run: &'static str,
    /// The expected anomalies and a description, as in `lost-write|stale-read: acknowledged writes are
    /// gone`. Use [`Bug::anomalies`] to get the names.
    pub anomaly: &'static str,
}

impl Bug {
    /// Returns the names of the anomalies that count as detecting this bug.
    pub fn anomalies(&self) -> impl Iterator<Item = &'static str> {
        self.anomaly.split(':').next().unwrap_or_default().split('|')
    }
}

/// The configuration of a target for one run.
#[derive(Clone, Debug, Default, Serialize)]
pub struct TargetOptions {
    /// The names of the seeded bugs to enable.
    pub bugs: Vec<String>,
    /// The target-specific options from `--opt`, as names and values.
    pub options: Vec<(String, String)>,
    /// The initial number of nodes.
    pub nodes: usize,
    /// The seed of the run, which also seeds the servers.
    pub seed: u64,
    /// The timeout for one operation, after which its outcome is unknown.
    pub op_timeout: Duration,
}

/// An option that a target accepts with `--opt`.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct TargetOption<'a> {
    /// The name before the `=`.
    pub name: &'a str,
    /// The help text, including the allowed values and the default.
    pub summary: &'a str,
    /// Whether the value must be kept out of stored results.
    pub secret: bool,
}

impl<'a> TargetOption<'a> {
    /// Creates an option that is not secret.
    pub const fn new(name: &'a str, summary: &'a str) -> Self {
        TargetOption { name, summary, secret: false }
    }
}

/// An error in the configuration of a target.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{reason}")]
pub struct OptionError {
    /// The offending option or file, the cause and the remedy.
    pub reason: String,
}

/// A named point in a server's code at which it can be made to crash.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Failpoint {
    /// The name for [`Target::arm`].
    pub name: &'static str,
    /// A one-sentence description of when the server crashes.
    pub summary: &'static str,
}

/// A system under test.
#[async_trait]
pub trait Target: Send + Sync {
    /// Returns the name that selects the target, such as `raft-kv`.
    fn name(&self) -> &str;

    /// Returns a one-line description for `stormglass list targets`.
    fn summary(&self) -> &str;

    /// Returns the names of the supported workloads. The first is the default.
    fn workloads(&self) -> &[&'static str];

    /// Returns the seeded bugs that `--bug` can enable.
    fn bugs(&self) -> Vec<Bug>;

    /// Returns the options that `--opt` can set.
    fn options(&self) -> Vec<TargetOption<'_>>;

    /// Validates the option values and the cluster size before anything starts. The caller has already
    /// checked the option names.
    ///
    /// # Errors
    /// Fails if a value is invalid. The error lists the valid ones.
    fn validate(&self, options: &TargetOptions) -> Result<(), OptionError>;

    /// Returns a message if a required program is not installed, naming the package that provides it.
    fn missing(&self, _options: &TargetOptions) -> Option<String> {
        None
    }

    /// Returns whether the system has a primary. If not, the cluster is ready once every node responds,
    /// and faults cannot select the primary.
    fn elects_primary(&self) -> bool {
        true
    }

    /// Returns whether the servers keep data on disk. If not, disk faults cannot affect them.
    fn uses_disk(&self) -> bool {
        true
    }

    /// Returns whether a server can restart after a failed fsync. If not, profiles do not inject one.
    fn restarts_after_fsync_error(&self) -> bool {
        true
    }

    /// Returns whether the servers never communicate with each other, as in Redlock, where each client
    /// contacts all of them. Partitions then separate clients from servers.
    fn has_independent_servers(&self) -> bool {
        false
    }

    /// Returns whether [`status`](Target::status) reports the leader and its term atomically. If not,
    /// the `election` workload has the clients elect a leader among themselves.
    fn tells_leaders(&self) -> bool {
        true
    }

    /// Returns whether the system supports compare-and-set. If not, workloads omit that operation.
    fn compares_and_sets(&self, _options: &TargetOptions) -> bool {
        true
    }

    /// Returns default workload settings, as names and values, that match the system's guarantees. The
    /// user can override them.
    fn settings(&self, _workload: &str) -> &'static [(&'static str, &'static str)] {
        &[]
    }

    /// Returns the server process of a node. The harness calls this before every start.
    ///
    /// # Errors
    /// Fails on configuration errors that [`validate`](Target::validate) could not detect.
    fn process(
        &self,
        node: &NodeAddress,
        cluster: &[NodeAddress],
        data_dir: &Path,
        options: &TargetOptions,
    ) -> Result<ProcessSpec, OptionError>;

    /// Forms a cluster from running servers that do not discover each other. The harness calls this
    /// once, before it opens any client.
    ///
    /// # Errors
    /// Fails on timeout, with the condition that is still unmet.
    async fn assemble(&self, _cluster: &[NodeAddress], _options: &TargetOptions) -> Result<(), String> {
        Ok(())
    }

    /// Checks once whether failovers and replication among these running nodes are complete. Final reads wait for
    /// it. The harness itself checks that each node answers and that the number of primaries is right.
    ///
    /// # Errors
    /// The error says what is still in progress.
    async fn settled(&self, _nodes: &[NodeAddress], _options: &TargetOptions) -> Result<(), String> {
        Ok(())
    }

    /// Returns a configuration error, with its remedy, if it makes [`status`](Target::status) fail no
    /// matter how long the harness waits.
    fn misconfigured(&self) -> Option<String> {
        None
    }

    /// Returns how long a server may take from its start until [`status`](Target::status) succeeds.
    fn ready_within(&self) -> Duration {
        READY_WITHIN
    }

    /// Queries the status of a node. Once the server has been ready, this must return within about a
    /// second.
    ///
    /// # Errors
    /// Fails if the node does not respond.
    async fn status(&self, node: &NodeAddress) -> Result<NodeStatus, String>;

    /// Opens a client for `process` whose home node is `cluster[home]`.
    ///
    /// # Errors
    /// Fails if the client cannot be created or cannot connect.
    async fn open(
        &self,
        cluster: &[NodeAddress],
        home: usize,
        process: Process,
        options: &TargetOptions,
    ) -> Result<Box<dyn Client>, String>;

    /// Checks that a client can start. The harness calls this after the cluster is ready and before the
    /// workload, because a run without working clients tests nothing.
    ///
    /// # Errors
    /// The error says why clients cannot work.
    async fn try_client(&self, _cluster: &[NodeAddress], _options: &TargetOptions) -> Result<(), String> {
        Ok(())
    }

    /// Returns a digest of each replica's data at the end of the run, or `None` if the system has no
    /// digests. Equal data gives equal digests. A node that provides none maps to an error.
    async fn digests(&self, _cluster: &[NodeAddress]) -> Option<BTreeMap<Name, Result<String, String>>> {
        None
    }

    /// Deletes the run's data from existing servers after the last operation.
    ///
    /// # Errors
    /// The error says which data may remain.
    async fn leave(&self, _options: &TargetOptions) -> Result<(), String> {
        Ok(())
    }

    /// Returns the supported cluster sizes.
    fn nodes(&self) -> RangeInclusive<usize> {
        1..=usize::MAX
    }

    /// Returns the protocol to use with `--endpoint`, if the target can test existing servers.
    fn elsewhere(&self) -> Option<endpoints::Kind> {
        None
    }

    /// Returns whether secret options accept `env:NAME` and `file:PATH`.
    fn refers_to_secrets(&self) -> bool {
        false
    }

    /// Returns the points at which a server can be made to crash, as if by SIGKILL.
    fn failpoints(&self) -> Vec<Failpoint> {
        Vec::new()
    }

    /// Makes a node's server crash the next time it reaches `failpoint`.
    ///
    /// # Errors
    /// Fails if the failpoint is unknown or the server does not respond.
    async fn arm(&self, _node: &NodeAddress, failpoint: &str) -> Result<(), String> {
        Err(format!("{} has no failpoint {failpoint:?}", self.name()))
    }

    /// Disarms all failpoints on a node's server.
    ///
    /// # Errors
    /// Fails if the server does not respond.
    async fn disarm(&self, _node: &NodeAddress) -> Result<(), String> {
        Ok(())
    }

    /// Returns the interface for membership changes, if the system supports them.
    fn membership(&self) -> Option<&dyn Membership> {
        None
    }
}

#[cfg(test)]
mod tests {
    use std::fs::{File, read_to_string};
    use std::io::Write;

    use super::*;

    #[test]
    fn relative_program_path_is_made_absolute() {
        let localhost = std::net::IpAddr::from([127, 0, 0, 1]);
        let node = NodeAddress { name: "n1".into(), peer: localhost, client: localhost, log: None };
        let cluster = std::slice::from_ref(&node);
        for (name, binary) in [("etcd", "old/etcd"), ("redis", "./redis-server"), ("redis", "redis-server")] {
            let target = crate::all().into_iter().find(|target| target.name() == name).unwrap();
            let options = vec![("binary".to_owned(), binary.to_owned())];
            let options = TargetOptions { options, nodes: 1, ..TargetOptions::default() };
            let spec = target.process(&node, cluster, Path::new("data"), &options).unwrap();
            let (Program::Path(program) | Program::Brought(program)) = spec.program else { panic!("{name}") };
            assert_eq!(program.is_absolute(), binary.contains('/'), "{program:?}");
        }
    }

    #[test]
    fn extra_log_files_are_redirected_to_the_server_log() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join(SERVER_LOG), "printed\n").unwrap();
        for (path, line) in [("own.log", "first"), ("data/logs/own.log", "second"), ("own.log", "third")] {
            let log = NodeFile { path: path.to_owned(), content: FileContent::Log, once: false };
            log.write(dir.path()).unwrap();
            let mut log = File::options().append(true).create(true).open(dir.path().join(path)).unwrap();
            writeln!(log, "{line}").unwrap();
        }
        assert_eq!(read_to_string(dir.path().join(SERVER_LOG)).unwrap(), "printed\nfirst\nsecond\nthird\n");
    }
}
