//! The interface between a system under test and the harness.

pub(crate) mod access;
mod changed_setting;
mod launch;
pub(crate) mod node;
pub(crate) mod options;
mod own_workloads;
pub(crate) mod server;

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::path::Path;
use std::time::Duration;

use async_trait::async_trait;
use checkers::{Name, Process};
use serde::Serialize;
use serving::server::ServerError;
use serving::simulator::World;
use workloads::Client;

use crate::drill::{Drill, DrillOutcome, DrillRequest};
use crate::fault_command::CommandContext;
use crate::formation::Formation;
use crate::membership::Membership;
pub use access::Access;
#[doc(hidden)]
pub use changed_setting::ChangedSetting;
pub use launch::Launch;
pub use node::{
    FileContent, NodeAddress, NodeFile, NodeStatus, ProcessSpec, Program, READY_WITHIN, RESERVED, StopSignal,
    is_installed, resolve_program,
};
pub use options::{OptionError, TargetOption, TargetOptions};
pub use own_workloads::OwnWorkloads;
pub use server::ServerInfo;

#[doc(hidden)]
pub use crate::compat::target::*;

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

/// A named point in a server's code at which it can be made to crash.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Failpoint {
    /// The name for [`Target::arm`].
    pub name: &'static str,
    /// A one-sentence description of when the server crashes.
    pub summary: &'static str,
}

/// The result of the first contact with existing servers.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Contact {
    /// The addresses of the nodes `n1`, `n2` and so on. All of them answered.
    pub addresses: Vec<String>,
    /// What the user should know, such as members that did not answer.
    pub warnings: Vec<String>,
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

    /// Returns the workloads that the target defines itself.
    fn own_workloads(&self) -> Option<&OwnWorkloads> {
        None
    }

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

    /// Receives the number of clients before any server starts, so that connection limits can allow them.
    fn expect_clients(&self, _clients: u32) {}

    /// Contacts existing servers to find the nodes of the run, before the faults are planned. Returns
    /// `None` if the harness starts the servers. The runtime ends after this call.
    ///
    /// # Errors
    /// Fails on bad input, such as a wrong password or address.
    async fn connect(&self, _options: &TargetOptions) -> Result<Option<Contact>, OptionError> {
        Ok(None)
    }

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

    /// Returns whether the system executes a request once if it arrives again with the same
    /// [`request_number`](crate::clients::request_number).
    fn deduplicates(&self, _options: &TargetOptions) -> bool {
        false
    }

    /// Returns default workload settings, as names and values, that match the system's guarantees. The
    /// user can override them.
    fn settings(&self, _workload: &str) -> &'static [(&'static str, &'static str)] {
        &[]
    }

    /// Returns further [`settings`](Target::settings) that follow from the values of `--opt`, which are
    /// not validated yet.
    fn implied_settings(
        &self,
        _workload: &str,
        _options: &TargetOptions,
    ) -> &'static [(&'static str, &'static str)] {
        &[]
    }

    /// Returns [`settings`](Target::settings) that are computed from the values of `--opt`, which are not
    /// validated yet. Unlike [`implied_settings`](Target::implied_settings), they also apply to client programs.
    fn workload_defaults(&self, _workload: &str, _options: &TargetOptions) -> Vec<(String, String)> {
        Vec::new()
    }

    /// Returns the settings that differ from the server's own defaults and can affect a result.
    #[doc(hidden)]
    fn changed_settings(&self, _options: &TargetOptions) -> Vec<ChangedSetting> {
        Vec::new()
    }

    /// Returns whether a client has received a body that only the end of its HTTP connection delimited.
    #[doc(hidden)]
    fn has_sent_unmarked_body(&self) -> bool {
        false
    }

    /// Checks that a workload suits the values of `--opt`, which include those of the workload.
    ///
    /// # Errors
    /// Names the option to change.
    fn validate_workload(&self, _workload: &str, _options: &TargetOptions) -> Result<(), OptionError> {
        Ok(())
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

    /// Runs a server in this process until it fails, or returns `None` if it is not part of this program. `words`
    /// are the arguments of its [`process`](Target::process) after `node`.
    fn serve(&self, _words: &[String]) -> Option<Result<(), ServerError>> {
        None
    }

    /// Creates the machines of a simulated run, or returns `None` if the system cannot be simulated. Its servers
    /// take the same words as [`serve`](Target::serve).
    fn world(&self, _options: &TargetOptions) -> Option<World> {
        None
    }

    /// Returns the stages of the start that [`process`](Target::process) last prepared for a node, or `None`
    /// if running that one process is all there is to do.
    fn stages(&self, _node: &str) -> Option<std::sync::Arc<[crate::file::Stage]>> {
        None
    }

    /// Returns the names of a node's processes in start order, if any node has more than its server.
    fn process_names(&self, _node: &str) -> Vec<String> {
        Vec::new()
    }

    /// Returns whether the system appears to need the names of nodes as host names.
    fn uses_host_names(&self) -> bool {
        false
    }

    /// Forms a cluster from running servers that do not discover each other. The harness calls this
    /// once, before it opens any client.
    ///
    /// # Errors
    /// Fails on timeout, with the condition that is still unmet.
    async fn assemble(&self, _cluster: &[NodeAddress], _options: &TargetOptions) -> Result<(), String> {
        Ok(())
    }

    /// Returns the steps that form a cluster, if they replace [`assemble`](Target::assemble).
    fn formation(&self) -> Option<&dyn Formation> {
        None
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

    /// Returns the address of an existing server, without credentials. Output shows it instead of the
    /// node's name. Nodes that the harness starts have none.
    fn endpoint(&self, _node: &NodeAddress) -> Option<String> {
        None
    }

    /// Returns the address at which clients reach the existing server that announces `address`.
    fn resolve_announced(&self, address: &str) -> String {
        address.to_owned()
    }

    /// Asks a node for its product, version and role. Returns `None` if it does not answer or cannot
    /// tell. The harness calls this every few seconds and limits the time.
    async fn describe(&self, _node: &NodeAddress, _options: &TargetOptions) -> Option<ServerInfo> {
        None
    }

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

    /// Returns the list of the run's keys, if the servers already existed and have other users.
    fn footprint(&self, _options: &TargetOptions) -> Option<std::sync::Arc<crate::endpoints::Footprint>> {
        None
    }

    /// Returns the supported cluster sizes.
    fn nodes(&self) -> RangeInclusive<usize> {
        1..=usize::MAX
    }

    /// Returns the cluster size to use without `--nodes`, if the target prefers one.
    fn default_nodes(&self) -> Option<usize> {
        None
    }

    /// Returns the protocol to use with `--endpoint`, if the target can test existing servers.
    fn elsewhere(&self) -> Option<options::Kind> {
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

    /// Returns the drills that the system can perform.
    fn drills(&self, _options: &TargetOptions) -> Vec<Drill> {
        Vec::new()
    }

    /// Performs one of the [`drills`](Target::drills) and observes its effect.
    async fn drill(
        &self,
        request: &DrillRequest,
        _cluster: &[NodeAddress],
        _options: &TargetOptions,
    ) -> DrillOutcome {
        request.unsupported()
    }

    /// Returns the values that the commands of a `[fault.NAME]` table receive.
    fn command_context(&self, _cluster: &[NodeAddress], _options: &TargetOptions) -> CommandContext {
        CommandContext::default()
    }

    /// Returns whether the target's own clients are client programs.
    fn has_client_program(&self) -> bool {
        false
    }

    /// Returns how the program of `--client` connects to these nodes.
    ///
    /// # Errors
    /// Fails if the target does not support client programs.
    fn access(&self, _cluster: &[NodeAddress], _options: &TargetOptions) -> Result<Access, String> {
        Err(format!("{} does not support --client", self.name()))
    }

    /// Returns the interface for membership changes, if the system supports them.
    fn membership(&self) -> Option<&dyn Membership> {
        None
    }
}
