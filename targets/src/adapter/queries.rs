//! Asks any adapter about a capability, whether or not it has that capability.

use std::sync::Arc;

use async_trait::async_trait;

use super::service::{RestartPolicy, Role, Service};
use super::{
    Adapter, Basis, ExistingServers, Guarantees, HuntSettings, Inspection, Lifecycle, WorkloadDefault,
};
use crate::existing_servers::footprint::Footprint;
use crate::types::drill::Drill;
use crate::types::fault_command::CommandContext;
use crate::types::given_server::GivenServer;
use crate::types::{Access, Contact, Failpoint, NodeAddress, OptionError, ServerInfo, TargetOptions};

#[doc(hidden)]
impl dyn Adapter + '_ {
    pub fn name(&self) -> &str {
        self.about().name
    }

    pub fn guarantees(&self) -> &dyn Guarantees {
        self.capabilities().guarantees.unwrap_or(&Absent)
    }

    pub fn lifecycle(&self) -> &dyn Lifecycle {
        self.capabilities().lifecycle.unwrap_or(&Absent)
    }

    pub fn inspection(&self) -> &dyn Inspection {
        self.capabilities().inspection.unwrap_or(&Absent)
    }

    pub fn existing_servers(&self) -> &dyn ExistingServers {
        self.capabilities().existing_servers.unwrap_or(&Absent)
    }

    /// Returns the running servers that a test has named, alone or beside built-in ones.
    pub fn given_servers(&self) -> &[GivenServer] {
        match self.capabilities().service {
            Some(service) => service.running_servers(),
            None => self.existing_servers().given(),
        }
    }

    /// Returns the server that this node stands for, if it is one of those.
    pub fn given_server(&self, node: &str) -> Option<&GivenServer> {
        self.given_servers().iter().find(|server| server.name == node)
    }

    /// Returns the names and values of the workload defaults that have this basis.
    pub fn workload_defaults(
        &self,
        workload: &str,
        options: &TargetOptions,
        basis: Basis,
    ) -> Vec<(String, String)> {
        let all = self.guarantees().workload_defaults(workload, options).into_iter();
        all.filter(|it| it.basis == basis).map(|it| (it.name, it.value)).collect()
    }

    pub fn hunt_settings(&self, options: &TargetOptions) -> HuntSettings {
        self.capabilities().hunting.map(|it| it.hunt_settings_with(options)).unwrap_or_default()
    }

    pub fn missing(&self, options: &TargetOptions) -> Option<String> {
        self.capabilities().installation?.missing(options)
    }

    pub fn process_names(&self, node: &str) -> Vec<String> {
        self.capabilities().processes.map(|it| it.process_names(node)).unwrap_or_default()
    }

    pub fn restart_policies(&self, node: &str) -> Vec<(String, RestartPolicy)> {
        self.capabilities().processes.map(|it| it.restart_policies(node)).unwrap_or_default()
    }

    /// Returns no role if all nodes run the same system.
    pub fn roles(&self) -> &[Role] {
        self.capabilities().service.map(Service::roles).unwrap_or_default()
    }

    /// Returns how many of the run's `nodes` serve clients.
    pub fn serving_nodes(&self, nodes: usize) -> usize {
        self.capabilities().service.map_or(nodes, |service| service.serving_nodes().len())
    }

    pub fn failpoints(&self) -> Vec<Failpoint> {
        self.capabilities().failpoints.map(|it| it.failpoints()).unwrap_or_default()
    }

    pub fn drills(&self, options: &TargetOptions) -> Vec<Drill> {
        self.capabilities().drills.map(|it| it.drills(options)).unwrap_or_default()
    }

    pub fn access(&self, cluster: &[NodeAddress], options: &TargetOptions) -> Result<Access, String> {
        let programs = self.capabilities().user_programs.ok_or_else(|| no_client_programs(self.name()))?;
        programs.access(cluster, options)
    }

    pub fn command_context(&self, cluster: &[NodeAddress], options: &TargetOptions) -> CommandContext {
        self.capabilities().user_programs.map(|it| it.command_context(cluster, options)).unwrap_or_default()
    }
}

pub(crate) fn no_client_programs(target: &str) -> String {
    format!("{target} does not support --client")
}

/// Answers for a capability that an adapter lacks.
struct Absent;

impl Lifecycle for Absent {}

impl Guarantees for Absent {
    fn workload_defaults(&self, _: &str, _: &TargetOptions) -> Vec<WorkloadDefault> {
        Vec::new()
    }
}

#[async_trait]
impl Inspection for Absent {
    async fn describe(&self, _: &NodeAddress, _: &TargetOptions) -> Option<ServerInfo> {
        None
    }
}

#[async_trait]
impl ExistingServers for Absent {
    async fn connect(&self, _: &TargetOptions) -> Result<Option<Contact>, OptionError> {
        Ok(None)
    }

    fn endpoint(&self, _: &NodeAddress) -> Option<String> {
        None
    }

    fn resolve_announced(&self, address: &str) -> String {
        address.to_owned()
    }

    fn footprint(&self, _: &TargetOptions) -> Option<Arc<Footprint>> {
        None
    }

    async fn leave(&self, _: &TargetOptions) -> Result<(), String> {
        Ok(())
    }
}
