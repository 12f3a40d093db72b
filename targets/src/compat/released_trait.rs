//! [`Target`], the released trait for a system under test. The harness calls [`Adapter`].

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use checkers::{Name, Process};
use serving::server::ServerError;
use serving::simulator::World;
use workloads::Client;

use crate::adapter::formation::Formation;
use crate::adapter::membership::Membership;
use crate::adapter::{Adapter, no_client_programs};
use crate::existing_servers::footprint::Footprint;
use crate::types::drill::{Drill, DrillOutcome, DrillRequest};
use crate::types::fault_command::CommandContext;
use crate::types::{
    Access, Bug, Contact, Failpoint, Kind, NodeAddress, NodeStatus, OptionError, OwnWorkloads, ProcessSpec,
    READY_WITHIN, ServerInfo, Stage, TargetOption, TargetOptions,
};

/// A system under test as its callers see it: an [`Adapter`] and its capabilities in one flat list.
///
/// To add a system, implement [`Adapter`], which provides this trait. Where an adapter lacks a capability, a
/// method answers as its default does. A direct implementation also works, but it cannot offer capabilities that
/// this list lacks: the list does not grow.
#[async_trait]
pub trait Target: Send + Sync {
    /// See [`About::name`](crate::adapter::About::name).
    fn name(&self) -> &str;

    /// See [`About::summary`](crate::adapter::About::summary).
    fn summary(&self) -> &str;

    /// See [`About::workloads`](crate::adapter::About::workloads).
    fn workloads(&self) -> &[&'static str];

    /// See [`About::own_workloads`](crate::adapter::About::own_workloads).
    fn own_workloads(&self) -> Option<&OwnWorkloads> {
        None
    }

    /// See [`About::nodes`](crate::adapter::About::nodes).
    fn nodes(&self) -> RangeInclusive<usize> {
        1..=usize::MAX
    }

    /// See [`About::default_nodes`](crate::adapter::About::default_nodes).
    fn default_nodes(&self) -> Option<usize> {
        None
    }

    /// See [`About::ready_within`](crate::adapter::About::ready_within).
    fn ready_within(&self) -> Duration {
        READY_WITHIN
    }

    /// See [`About::elects_primary`](crate::adapter::About::elects_primary).
    fn elects_primary(&self) -> bool {
        true
    }

    /// See [`About::tells_leaders`](crate::adapter::About::tells_leaders).
    fn tells_leaders(&self) -> bool {
        true
    }

    /// See [`About::has_independent_servers`](crate::adapter::About::has_independent_servers).
    fn has_independent_servers(&self) -> bool {
        false
    }

    /// See [`About::uses_disk`](crate::adapter::About::uses_disk).
    fn uses_disk(&self) -> bool {
        true
    }

    /// See [`About::restarts_after_fsync_error`](crate::adapter::About::restarts_after_fsync_error).
    fn restarts_after_fsync_error(&self) -> bool {
        true
    }

    /// See [`About::uses_host_names`](crate::adapter::About::uses_host_names).
    fn uses_host_names(&self) -> bool {
        false
    }

    /// See [`About::has_client_program`](crate::adapter::About::has_client_program).
    fn has_client_program(&self) -> bool {
        false
    }

    /// See [`About::refers_to_secrets`](crate::adapter::About::refers_to_secrets).
    fn refers_to_secrets(&self) -> bool {
        false
    }

    /// See [`About::endpoint_kind`](crate::adapter::About::endpoint_kind).
    fn elsewhere(&self) -> Option<Kind> {
        None
    }

    /// See [`Adapter::options`].
    fn options(&self) -> Vec<TargetOption<'_>>;

    /// See [`Adapter::bugs`].
    fn bugs(&self) -> Vec<Bug>;

    /// See [`Adapter::validate`].
    fn validate(&self, options: &TargetOptions) -> Result<(), OptionError>;

    /// See [`Adapter::process`].
    fn process(
        &self,
        node: &NodeAddress,
        cluster: &[NodeAddress],
        data_dir: &Path,
        options: &TargetOptions,
    ) -> Result<ProcessSpec, OptionError>;

    /// See [`Adapter::status`].
    async fn status(&self, node: &NodeAddress) -> Result<NodeStatus, String>;

    /// See [`Adapter::open`].
    async fn open(
        &self,
        cluster: &[NodeAddress],
        home: usize,
        process: Process,
        options: &TargetOptions,
    ) -> Result<Box<dyn Client>, String>;

    /// The workload defaults of [`Basis::Design`](crate::adapter::Basis::Design).
    fn settings(&self, _workload: &str) -> &'static [(&'static str, &'static str)] {
        &[]
    }

    /// The workload defaults of [`Basis::OwnClients`](crate::adapter::Basis::OwnClients).
    fn implied_settings(
        &self,
        _workload: &str,
        _options: &TargetOptions,
    ) -> &'static [(&'static str, &'static str)] {
        &[]
    }

    /// The workload defaults of [`Basis::Configuration`](crate::adapter::Basis::Configuration).
    fn workload_defaults(&self, _workload: &str, _options: &TargetOptions) -> Vec<(String, String)> {
        Vec::new()
    }

    /// See [`Guarantees::validate_workload`](crate::adapter::Guarantees::validate_workload).
    fn validate_workload(&self, _workload: &str, _options: &TargetOptions) -> Result<(), OptionError> {
        Ok(())
    }

    /// See [`Guarantees::compares_and_sets`](crate::adapter::Guarantees::compares_and_sets).
    fn compares_and_sets(&self, _options: &TargetOptions) -> bool {
        true
    }

    /// See [`Guarantees::deduplicates`](crate::adapter::Guarantees::deduplicates).
    fn deduplicates(&self, _options: &TargetOptions) -> bool {
        false
    }

    /// See [`Installation::missing`](crate::adapter::Installation::missing).
    fn missing(&self, _options: &TargetOptions) -> Option<String> {
        None
    }

    /// See [`Processes::stages`](crate::adapter::Processes::stages).
    fn stages(&self, _node: &str) -> Option<Arc<[Stage]>> {
        None
    }

    /// See [`Processes::process_names`](crate::adapter::Processes::process_names).
    fn process_names(&self, _node: &str) -> Vec<String> {
        Vec::new()
    }

    /// See [`Embedded::serve`](crate::adapter::Embedded::serve).
    fn serve(&self, _words: &[String]) -> Option<Result<(), ServerError>> {
        None
    }

    /// See [`Embedded::world`](crate::adapter::Embedded::world).
    fn world(&self, _options: &TargetOptions) -> Option<World> {
        None
    }

    /// See [`Lifecycle::expect_clients`](crate::adapter::Lifecycle::expect_clients).
    fn expect_clients(&self, _clients: u32) {}

    /// See [`Lifecycle::misconfigured`](crate::adapter::Lifecycle::misconfigured).
    fn misconfigured(&self) -> Option<String> {
        None
    }

    /// See [`Lifecycle::assemble`](crate::adapter::Lifecycle::assemble).
    async fn assemble(&self, _cluster: &[NodeAddress], _options: &TargetOptions) -> Result<(), String> {
        Ok(())
    }

    /// See [`Lifecycle::try_client`](crate::adapter::Lifecycle::try_client).
    async fn try_client(&self, _cluster: &[NodeAddress], _options: &TargetOptions) -> Result<(), String> {
        Ok(())
    }

    /// See [`Lifecycle::settled`](crate::adapter::Lifecycle::settled).
    async fn settled(&self, _nodes: &[NodeAddress], _options: &TargetOptions) -> Result<(), String> {
        Ok(())
    }

    /// See [`Inspection::describe`](crate::adapter::Inspection::describe).
    async fn describe(&self, _node: &NodeAddress, _options: &TargetOptions) -> Option<ServerInfo> {
        None
    }

    /// See [`Inspection::digests`](crate::adapter::Inspection::digests).
    async fn digests(&self, _cluster: &[NodeAddress]) -> Option<BTreeMap<Name, Result<String, String>>> {
        None
    }

    /// See [`ExistingServers::connect`](crate::adapter::ExistingServers::connect).
    async fn connect(&self, _options: &TargetOptions) -> Result<Option<Contact>, OptionError> {
        Ok(None)
    }

    /// See [`ExistingServers::endpoint`](crate::adapter::ExistingServers::endpoint).
    fn endpoint(&self, _node: &NodeAddress) -> Option<String> {
        None
    }

    /// See [`ExistingServers::resolve_announced`](crate::adapter::ExistingServers::resolve_announced).
    fn resolve_announced(&self, address: &str) -> String {
        address.to_owned()
    }

    /// See [`ExistingServers::footprint`](crate::adapter::ExistingServers::footprint).
    fn footprint(&self, _options: &TargetOptions) -> Option<Arc<Footprint>> {
        None
    }

    /// See [`ExistingServers::leave`](crate::adapter::ExistingServers::leave).
    async fn leave(&self, _options: &TargetOptions) -> Result<(), String> {
        Ok(())
    }

    /// See [`UserPrograms::access`](crate::adapter::UserPrograms::access).
    fn access(&self, _cluster: &[NodeAddress], _options: &TargetOptions) -> Result<Access, String> {
        Err(no_client_programs(self.name()))
    }

    /// See [`UserPrograms::command_context`](crate::adapter::UserPrograms::command_context).
    fn command_context(&self, _cluster: &[NodeAddress], _options: &TargetOptions) -> CommandContext {
        CommandContext::default()
    }

    /// See [`Failpoints::failpoints`](crate::adapter::Failpoints::failpoints).
    fn failpoints(&self) -> Vec<Failpoint> {
        Vec::new()
    }

    /// See [`Failpoints::arm`](crate::adapter::Failpoints::arm).
    async fn arm(&self, _node: &NodeAddress, failpoint: &str) -> Result<(), String> {
        Err(no_failpoint(self.name(), failpoint))
    }

    /// See [`Failpoints::disarm`](crate::adapter::Failpoints::disarm).
    async fn disarm(&self, _node: &NodeAddress) -> Result<(), String> {
        Ok(())
    }

    /// See [`Drills::drills`](crate::adapter::Drills::drills).
    fn drills(&self, _options: &TargetOptions) -> Vec<Drill> {
        Vec::new()
    }

    /// See [`Drills::drill`](crate::adapter::Drills::drill).
    async fn drill(
        &self,
        request: &DrillRequest,
        _cluster: &[NodeAddress],
        _options: &TargetOptions,
    ) -> DrillOutcome {
        request.unsupported()
    }

    /// See [`Capabilities::formation`](crate::adapter::Capabilities::formation).
    fn formation(&self) -> Option<&dyn Formation> {
        None
    }

    /// See [`Capabilities::membership`](crate::adapter::Capabilities::membership).
    fn membership(&self) -> Option<&dyn Membership> {
        None
    }

    /// Returns the adapter, for the capabilities that this trait does not list.
    #[doc(hidden)]
    fn adapter(&self) -> Option<&dyn Adapter> {
        None
    }
}

pub(super) fn no_failpoint(target: &str, failpoint: &str) -> String {
    format!("{target} has no failpoint {failpoint:?}")
}
