//! What a system under test is to the harness: how to run it, how to ask it, how to talk to it.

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

/// Where a node is.
#[derive(Clone, Debug)]
pub struct NodeAddress {
    /// `n1`, `n2`, …
    pub name: Name,
    /// Its address for other nodes: the network that the nemesis breaks.
    pub peer: IpAddr,
    /// Its address for clients and control.
    pub client: IpAddr,
    /// Where the output of its server is appended, if that can be read from here.
    pub log: Option<PathBuf>,
}

/// Which program to start.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Program {
    /// This very binary, in its server mode.
    Own,
    /// A program on the machine where the server runs.
    Path(PathBuf),
    /// A file of this machine, which is brought to wherever the server runs.
    Brought(PathBuf),
}

/// A server process, as data. It runs in its node's folder, with its data below `data/`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProcessSpec {
    /// What to run.
    pub program: Program,
    /// Its arguments.
    pub args: Vec<String>,
    /// Additions to its environment.
    pub env: Vec<(String, String)>,
    /// What must lie in the node's folder before it starts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<NodeFile>,
    /// How it is asked to end.
    #[serde(default, skip_serializing_if = "StopSignal::is_default")]
    pub stop: StopSignal,
}

impl ProcessSpec {
    /// A program with these arguments, that wants nothing else.
    pub fn new(program: Program, args: Vec<String>) -> Self {
        ProcessSpec { program, args, env: Vec::new(), files: Vec::new(), stop: StopSignal::default() }
    }
}

/// A file that a server wants to find.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeFile {
    /// Where, below the node's folder: neither absolute nor with `..`.
    pub path: String,
    /// What is in it.
    pub content: FileContent,
    /// Written only if it is not there, or is empty. For what the server itself rewrites, and must find
    /// again as it left it.
    pub once: bool,
}

/// What is in a [`NodeFile`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FileContent {
    /// This.
    Text(String),
    /// What is in this file, which is brought to wherever the server runs; with its permissions.
    Copy(PathBuf),
    /// What the server itself appends. All of that is in `server.log`, where logs are looked for.
    Log,
}

/// How long servers may take to start that say nothing of it.
pub const READY_WITHIN: Duration = Duration::from_secs(15);
/// The folder in a node's folder that is ours.
pub const RESERVED: &str = ".stormglass";
/// What a server prints is appended to this file in its node's folder.
const SERVER_LOG: &str = "server.log";

impl NodeFile {
    /// Writes it below `dir`, with the folders on its way, unless it is to be left as it is.
    ///
    /// # Errors
    /// When the disk will not have it, or its path leads out of the folder.
    pub fn write(&self, dir: &Path) -> std::io::Result<()> {
        if !Path::new(&self.path).components().all(|step| matches!(step, Component::Normal(_))) {
            return Err(std::io::Error::other("its path leads out of the node's folder"));
        }
        let path = dir.join(&self.path);
        // A power failure may have left nothing but its name.
        if self.once && path.metadata().is_ok_and(|file| file.len() > 0) {
            return Ok(());
        }
        if let Some(dir) = path.parent() {
            std::fs::create_dir_all(dir)?;
        }
        match &self.content {
            FileContent::Text(text) => std::fs::write(&path, text)?,
            FileContent::Copy(from) => {
                // One that may not be written, or that runs, can be replaced all the same.
                match std::fs::remove_file(&path) {
                    Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(error),
                    _ => drop(std::fs::copy(from, &path)?),
                }
            }
            // What a server has put in its place is its own.
            FileContent::Log if path.symlink_metadata().is_ok() => {}
            FileContent::Log => {
                let up = "../".repeat(Path::new(&self.path).components().count() - 1);
                std::os::unix::fs::symlink(format!("{up}{SERVER_LOG}"), &path)?;
            }
        }
        Ok(())
    }
}

/// The signal by which a server is asked to end in good order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum StopSignal {
    /// SIGTERM, which most servers understand.
    #[default]
    Terminate,
    /// SIGINT. PostgreSQL does not wait for its clients then.
    Interrupt,
    /// SIGQUIT.
    Quit,
}

impl StopSignal {
    /// Whether it goes without saying.
    fn is_default(&self) -> bool {
        *self == StopSignal::default()
    }
}

/// Whether a program is there: at its path, or where programs are looked for.
pub fn is_installed(program: &str) -> bool {
    if program.contains('/') {
        return Path::new(program).exists();
    }
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).any(|dir| dir.join(program).is_file())
}

/// A program as somebody names it at a shell, for whoever starts it elsewhere: a path is one from here.
pub fn resolve_program(program: &str) -> String {
    match std::path::absolute(program) {
        Ok(path) if program.contains('/') => path.to_string_lossy().into_owned(),
        _ => program.to_owned(),
    }
}

/// What a node says of itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct NodeStatus {
    /// Whether it claims to be primary (leader).
    pub primary: bool,
    /// The term or epoch of the claim, where there is one.
    pub term: Option<u64>,
    /// Whom it takes for primary, if it knows one.
    pub leader: Option<String>,
    /// How far it has applied, where there is such a thing.
    pub applied: Option<u64>,
}

/// A seeded bug: a documented way to be wrong.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Bug {
    /// The name for `--bug`.
    pub name: &'static str,
    /// What is wrong, in one sentence.
    pub summary: &'static str,
    /// Where it really happened.
    pub precedent: &'static str,
    /// The workload that exposes it.
    pub workload: &'static str,
    /// The faults that expose it, as `--faults` takes them.
    pub faults: &'static str,
    /// Options of a run that brings it out, beside `--bug` and `--seed`.
    pub run: &'static str,
    /// The anomaly that is expected, by the names that checkers have for it, and in words:
    /// `lost-write|stale-read: acknowledged writes are gone`.
    pub anomaly: &'static str,
}

impl Bug {
    /// The names of the anomalies by which it shows; the text has them first, with a `|` between.
    pub fn anomalies(&self) -> impl Iterator<Item = &'static str> {
        self.anomaly.split(':').next().unwrap_or_default().split('|')
    }
}

/// Options of a target, chosen with `--bug` and `--opt`.
#[derive(Clone, Debug, Default, Serialize)]
pub struct TargetOptions {
    /// Seeded bugs.
    pub bugs: Vec<String>,
    /// The target's own options, as `name=value`.
    pub options: Vec<(String, String)>,
    /// How many nodes the cluster begins with.
    pub nodes: usize,
    /// Seed of the run; servers draw their own chances from it.
    pub seed: u64,
    /// After this long the runner takes a call for indefinite.
    pub op_timeout: Duration,
}

/// An option that a target understands.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct TargetOption<'a> {
    /// The name before the `=`.
    pub name: &'a str,
    /// What it does, its values and its default.
    pub summary: &'a str,
    /// Whether its value must not be told to whoever reads the results.
    pub secret: bool,
}

impl<'a> TargetOption<'a> {
    /// An option whose value everybody may know.
    pub const fn new(name: &'a str, summary: &'a str) -> Self {
        TargetOption { name, summary, secret: false }
    }
}

/// Why a target does not run as it was asked to.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{reason}")]
pub struct OptionError {
    /// What is wrong, and what would be right; with the option or the file that it is about.
    pub reason: String,
}

/// A named place at which a server can be told to die.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Failpoint {
    /// The name for [`Target::arm`].
    pub name: &'static str,
    /// In which moment the server dies, in one sentence.
    pub summary: &'static str,
}

/// A system under test.
#[async_trait]
pub trait Target: Send + Sync {
    /// The name by which it is chosen: `raft-kv`.
    fn name(&self) -> &str;

    /// One sentence for `stormglass list targets`.
    fn summary(&self) -> &str;

    /// Workloads that make sense with it, the default one first.
    fn workloads(&self) -> &[&'static str];

    /// Its seeded bugs.
    fn bugs(&self) -> Vec<Bug>;

    /// Its own options.
    fn options(&self) -> Vec<TargetOption<'_>>;

    /// Checks before anything starts that it can run with these options, on so many nodes. Names of
    /// options were checked by the caller.
    ///
    /// # Errors
    /// A value that makes no sense, with those that would.
    fn validate(&self, options: &TargetOptions) -> Result<(), OptionError>;

    /// Why it cannot run on this machine: a program that is not there, and which package has it.
    fn missing(&self, _options: &TargetOptions) -> Option<String> {
        None
    }

    /// Whether one of its nodes is the primary. Where none is, the cluster is ready when every node
    /// answers, and nobody can aim at primaries.
    fn elects_primary(&self) -> bool {
        true
    }

    /// Whether its servers keep data on disk. If not, disk faults cannot affect it.
    fn uses_disk(&self) -> bool {
        true
    }

    /// Whether a server starts again after a failed fsync. If not, profiles do not inject one.
    fn restarts_after_fsync_error(&self) -> bool {
        true
    }

    /// Whether its servers never talk to each other, as with Redlock, where each client asks all of them.
    /// Partitions then separate clients from servers.
    fn has_independent_servers(&self) -> bool {
        false
    }

    /// Whether [`status`](Target::status) tells the leader with its term, both of one moment. Where it does not, the
    /// workload `election` is for the system's clients, who elect one of themselves.
    fn tells_leaders(&self) -> bool {
        true
    }

    /// Whether it has compare-and-set; workloads leave it out otherwise.
    fn compares_and_sets(&self, _options: &TargetOptions) -> bool {
        true
    }

    /// Settings of a workload that go with what this system promises, unless the user says otherwise: names and
    /// values.
    fn settings(&self, _workload: &str) -> &'static [(&'static str, &'static str)] {
        &[]
    }

    /// The server process of one node. Asked before each start of it.
    ///
    /// # Errors
    /// What [`validate`](Target::validate) could not foresee.
    fn process(
        &self,
        node: &NodeAddress,
        cluster: &[NodeAddress],
        data_dir: &Path,
        options: &TargetOptions,
    ) -> Result<ProcessSpec, OptionError>;

    /// Makes one system of servers that run, where they do not find each other by themselves; asked once, before
    /// any client.
    ///
    /// # Errors
    /// In words, what is still missing after a time.
    async fn assemble(&self, _cluster: &[NodeAddress], _options: &TargetOptions) -> Result<(), String> {
        Ok(())
    }

    /// Checks once whether failovers and replication among these running nodes are complete. Final reads wait for
    /// it. The harness itself checks that each node answers and that the number of primaries is right.
    ///
    /// # Errors
    /// What is still in progress.
    async fn settled(&self, _nodes: &[NodeAddress], _options: &TargetOptions) -> Result<(), String> {
        Ok(())
    }

    /// A mistake in the target's definition that makes [`status`](Target::status) fail however long the harness
    /// waits, with the remedy.
    fn misconfigured(&self) -> Option<String> {
        None
    }

    /// How long a server may take from its start until [`status`](Target::status) finds it.
    fn ready_within(&self) -> Duration {
        READY_WITHIN
    }

    /// Asks a node how it is. Must end within a second or so once a server has been found ready.
    ///
    /// # Errors
    /// In words, when it does not answer.
    async fn status(&self, node: &NodeAddress) -> Result<NodeStatus, String>;

    /// Opens a client for `process`, at home on `cluster[home]`.
    ///
    /// # Errors
    /// In words, when no connection can be had.
    async fn open(
        &self,
        cluster: &[NodeAddress],
        home: usize,
        process: Process,
        options: &TargetOptions,
    ) -> Result<Box<dyn Client>, String>;

    /// Tries once whether clients can work at all, when the cluster serves and before the load begins. A
    /// run in which none can start would say nothing of the system.
    ///
    /// # Errors
    /// In words, when they cannot.
    async fn try_client(&self, _cluster: &[NodeAddress], _options: &TargetOptions) -> Result<(), String> {
        Ok(())
    }

    /// What each replica holds when all is over, in short, if the system can tell: by node, equal if the data is.
    /// Of one that does not tell there is a reason instead.
    async fn digests(&self, _cluster: &[NodeAddress]) -> Option<BTreeMap<Name, Result<String, String>>> {
        None
    }

    /// Removes what clients have left at servers that are not ours; after the last operation.
    ///
    /// # Errors
    /// In words, what may still be there.
    async fn leave(&self, _options: &TargetOptions) -> Result<(), String> {
        Ok(())
    }

    /// How many nodes it can have.
    fn nodes(&self) -> RangeInclusive<usize> {
        1..=usize::MAX
    }

    /// The same system on servers that are there already, if it can be had so.
    fn elsewhere(&self) -> Option<endpoints::Kind> {
        None
    }

    /// Whether a secret option may say where the secret is, as `env:NAME` or `file:PATH`.
    fn refers_to_secrets(&self) -> bool {
        false
    }

    /// Where its servers can be told to die, as if by SIGKILL.
    fn failpoints(&self) -> Vec<Failpoint> {
        Vec::new()
    }

    /// Lets a node's server die the next time that it passes a failpoint.
    ///
    /// # Errors
    /// In words, when it does not know the failpoint or does not answer.
    async fn arm(&self, _node: &NodeAddress, failpoint: &str) -> Result<(), String> {
        Err(format!("{} has no failpoint {failpoint:?}", self.name()))
    }

    /// Takes back whatever is armed at a node's server, so that it lives.
    ///
    /// # Errors
    /// In words, when it does not answer.
    async fn disarm(&self, _node: &NodeAddress) -> Result<(), String> {
        Ok(())
    }

    /// How its members come and go, if they can.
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
    fn a_program_that_a_user_names_is_found_from_the_folder_of_its_node() {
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
    fn what_a_server_appends_to_a_log_of_its_own_is_in_the_log_of_its_node() {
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
