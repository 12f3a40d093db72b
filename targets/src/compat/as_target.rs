//! Makes every [`Adapter`] a [`Target`]. Each method only forwards.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use checkers::{Name, Process};
use serving::server::ServerError;
use serving::simulator::World;
use workloads::Client;

use super::released_trait::{Target, no_failpoint};
use crate::adapter::formation::Formation;
use crate::adapter::membership::Membership;
use crate::adapter::{Adapter, Basis, no_client_programs};
use crate::existing_servers::footprint::Footprint;
use crate::types::drill::{Drill, DrillOutcome, DrillRequest};
use crate::types::fault_command::CommandContext;
use crate::types::{
    Access, Bug, Contact, Failpoint, Kind, NodeAddress, NodeStatus, OptionError, OwnWorkloads, ProcessSpec,
    ServerInfo, Stage, TargetOption, TargetOptions,
};

type FixedSettings = &'static [(&'static str, &'static str)];

/// Converts settings to the type that two methods of `Target` return. Each distinct list is leaked once.
fn fixed_settings(settings: Vec<(String, String)>) -> FixedSettings {
    static LEAKED: Mutex<Vec<FixedSettings>> = Mutex::new(Vec::new());
    let mut leaked = LEAKED.lock().unwrap_or_else(PoisonError::into_inner);
    let wanted: Vec<_> = settings.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
    if let Some(&known) = leaked.iter().find(|known| known[..] == wanted[..]) {
        return known;
    }
    let new: Vec<_> = settings.into_iter().map(|(name, value)| (&*name.leak(), &*value.leak())).collect();
    let new: FixedSettings = new.leak();
    leaked.push(new);
    new
}

#[async_trait]
impl<A: Adapter> Target for A {
    fn name(&self) -> &str {
        self.about().name
    }

    fn summary(&self) -> &str {
        self.about().summary
    }

    fn workloads(&self) -> &[&'static str] {
        self.about().workloads
    }

    fn own_workloads(&self) -> Option<&OwnWorkloads> {
        self.about().own_workloads
    }

    fn nodes(&self) -> RangeInclusive<usize> {
        self.about().nodes
    }

    fn default_nodes(&self) -> Option<usize> {
        self.about().default_nodes
    }

    fn ready_within(&self) -> Duration {
        self.about().ready_within
    }

    fn elects_primary(&self) -> bool {
        self.about().elects_primary
    }

    fn tells_leaders(&self) -> bool {
        self.about().tells_leaders
    }

    fn has_independent_servers(&self) -> bool {
        self.about().has_independent_servers
    }

    fn uses_disk(&self) -> bool {
        self.about().uses_disk
    }

    fn restarts_after_fsync_error(&self) -> bool {
        self.about().restarts_after_fsync_error
    }

    fn uses_host_names(&self) -> bool {
        self.about().uses_host_names
    }

    fn has_client_program(&self) -> bool {
        self.about().has_client_program
    }

    fn refers_to_secrets(&self) -> bool {
        self.about().refers_to_secrets
    }

    fn elsewhere(&self) -> Option<Kind> {
        self.about().endpoint_kind
    }

    fn options(&self) -> Vec<TargetOption<'_>> {
        Adapter::options(self)
    }

    fn bugs(&self) -> Vec<Bug> {
        Adapter::bugs(self)
    }

    fn validate(&self, options: &TargetOptions) -> Result<(), OptionError> {
        Adapter::validate(self, options)
    }

    fn process(
        &self,
        node: &NodeAddress,
        cluster: &[NodeAddress],
        data_dir: &Path,
        options: &TargetOptions,
    ) -> Result<ProcessSpec, OptionError> {
        Adapter::process(self, node, cluster, data_dir, options)
    }

    async fn status(&self, node: &NodeAddress) -> Result<NodeStatus, String> {
        Adapter::status(self, node).await
    }

    async fn open(
        &self,
        cluster: &[NodeAddress],
        home: usize,
        process: Process,
        options: &TargetOptions,
    ) -> Result<Box<dyn Client>, String> {
        Adapter::open(self, cluster, home, process, options).await
    }

    fn settings(&self, workload: &str) -> &'static [(&'static str, &'static str)] {
        fixed_settings(<dyn Adapter>::workload_defaults(
            self,
            workload,
            &TargetOptions::default(),
            Basis::Design,
        ))
    }

    fn implied_settings(
        &self,
        workload: &str,
        options: &TargetOptions,
    ) -> &'static [(&'static str, &'static str)] {
        fixed_settings(<dyn Adapter>::workload_defaults(self, workload, options, Basis::OwnClients))
    }

    fn workload_defaults(&self, workload: &str, options: &TargetOptions) -> Vec<(String, String)> {
        <dyn Adapter>::workload_defaults(self, workload, options, Basis::Configuration)
    }

    fn validate_workload(&self, workload: &str, options: &TargetOptions) -> Result<(), OptionError> {
        self.capabilities().guarantees.map_or(Ok(()), |it| it.validate_workload(workload, options))
    }

    fn compares_and_sets(&self, options: &TargetOptions) -> bool {
        self.capabilities().guarantees.is_none_or(|it| it.compares_and_sets(options))
    }

    fn deduplicates(&self, options: &TargetOptions) -> bool {
        self.capabilities().guarantees.is_some_and(|it| it.deduplicates(options))
    }

    fn missing(&self, options: &TargetOptions) -> Option<String> {
        self.capabilities().installation?.missing(options)
    }

    fn stages(&self, node: &str) -> Option<Arc<[Stage]>> {
        self.capabilities().processes?.stages(node)
    }

    fn process_names(&self, node: &str) -> Vec<String> {
        self.capabilities().processes.map(|it| it.process_names(node)).unwrap_or_default()
    }

    fn serve(&self, words: &[String]) -> Option<Result<(), ServerError>> {
        self.capabilities().embedded?.serve(words)
    }

    fn world(&self, options: &TargetOptions) -> Option<World> {
        Some(self.capabilities().embedded?.world(options))
    }

    fn expect_clients(&self, clients: u32) {
        if let Some(it) = self.capabilities().lifecycle {
            it.expect_clients(clients);
        }
    }

    fn misconfigured(&self) -> Option<String> {
        self.capabilities().lifecycle?.misconfigured()
    }

    async fn assemble(&self, cluster: &[NodeAddress], options: &TargetOptions) -> Result<(), String> {
        match self.capabilities().lifecycle {
            Some(it) => it.assemble(cluster, options).await,
            None => Ok(()),
        }
    }

    async fn try_client(&self, cluster: &[NodeAddress], options: &TargetOptions) -> Result<(), String> {
        match self.capabilities().lifecycle {
            Some(it) => it.try_client(cluster, options).await,
            None => Ok(()),
        }
    }

    async fn settled(&self, nodes: &[NodeAddress], options: &TargetOptions) -> Result<(), String> {
        match self.capabilities().lifecycle {
            Some(it) => it.settled(nodes, options).await,
            None => Ok(()),
        }
    }

    async fn describe(&self, node: &NodeAddress, options: &TargetOptions) -> Option<ServerInfo> {
        self.capabilities().inspection?.describe(node, options).await
    }

    async fn digests(&self, cluster: &[NodeAddress]) -> Option<BTreeMap<Name, Result<String, String>>> {
        self.capabilities().inspection?.digests(cluster).await
    }

    async fn connect(&self, options: &TargetOptions) -> Result<Option<Contact>, OptionError> {
        match self.capabilities().existing_servers {
            Some(it) => it.connect(options).await,
            None => Ok(None),
        }
    }

    fn endpoint(&self, node: &NodeAddress) -> Option<String> {
        self.capabilities().existing_servers?.endpoint(node)
    }

    fn resolve_announced(&self, address: &str) -> String {
        self.capabilities()
            .existing_servers
            .map_or_else(|| address.to_owned(), |it| it.resolve_announced(address))
    }

    fn footprint(&self, options: &TargetOptions) -> Option<Arc<Footprint>> {
        self.capabilities().existing_servers?.footprint(options)
    }

    async fn leave(&self, options: &TargetOptions) -> Result<(), String> {
        match self.capabilities().existing_servers {
            Some(it) => it.leave(options).await,
            None => Ok(()),
        }
    }

    fn access(&self, cluster: &[NodeAddress], options: &TargetOptions) -> Result<Access, String> {
        self.capabilities()
            .user_programs
            .map_or_else(|| Err(no_client_programs(self.name())), |it| it.access(cluster, options))
    }

    fn command_context(&self, cluster: &[NodeAddress], options: &TargetOptions) -> CommandContext {
        self.capabilities().user_programs.map(|it| it.command_context(cluster, options)).unwrap_or_default()
    }

    fn failpoints(&self) -> Vec<Failpoint> {
        self.capabilities().failpoints.map(|it| it.failpoints()).unwrap_or_default()
    }

    async fn arm(&self, node: &NodeAddress, failpoint: &str) -> Result<(), String> {
        match self.capabilities().failpoints {
            Some(it) => it.arm(node, failpoint).await,
            None => Err(no_failpoint(self.name(), failpoint)),
        }
    }

    async fn disarm(&self, node: &NodeAddress) -> Result<(), String> {
        match self.capabilities().failpoints {
            Some(it) => it.disarm(node).await,
            None => Ok(()),
        }
    }

    fn drills(&self, options: &TargetOptions) -> Vec<Drill> {
        self.capabilities().drills.map(|it| it.drills(options)).unwrap_or_default()
    }

    async fn drill(
        &self,
        request: &DrillRequest,
        cluster: &[NodeAddress],
        options: &TargetOptions,
    ) -> DrillOutcome {
        match self.capabilities().drills {
            Some(it) => it.drill(request, cluster, options).await,
            None => request.unsupported(),
        }
    }

    fn formation(&self) -> Option<&dyn Formation> {
        self.capabilities().formation
    }

    fn membership(&self) -> Option<&dyn Membership> {
        self.capabilities().membership
    }

    fn adapter(&self) -> Option<&dyn Adapter> {
        Some(self)
    }
}

#[cfg(test)]
mod tests {
    use crate::{TargetOptions, by_name};

    fn options(name: &str, value: &str) -> TargetOptions {
        TargetOptions { options: vec![(name.to_owned(), value.to_owned())], nodes: 3, ..Default::default() }
    }

    #[test]
    fn each_workload_default_appears_in_the_method_of_its_basis() {
        let answers = |target: &str, workload: &str, options: &TargetOptions| {
            let target = by_name(target).unwrap();
            let configured = target.workload_defaults(workload, options);
            let names = configured.into_iter().map(|(name, _)| name).collect::<Vec<_>>().join(" ");
            (target.settings(workload).to_vec(), target.implied_settings(workload, options).to_vec(), names)
        };
        let none = TargetOptions::default();
        let per_element = vec![("promise", "per-element")];
        assert_eq!(answers("quorum-kv", "set", &none), (per_element, vec![], String::new()));
        assert_eq!(answers("quorum-kv", "register", &none), (vec![], vec![], String::new()));
        let (typed, at_most_once) = (options("delivery", "at-most-once"), vec![("promise", "at-most-once")]);
        assert_eq!(answers("redis", "queue", &typed), (vec![], at_most_once, String::new()));
        assert_eq!(answers("postgres", "append", &none), (vec![], vec![], "isolation".to_owned()));
    }

    #[test]
    fn equal_settings_are_leaked_once() {
        let target = by_name("quorum-kv").unwrap();
        assert!(std::ptr::eq(target.settings("set"), target.settings("set")));
    }

    #[test]
    fn missing_capability_answers_like_the_default() {
        let (target, options) = (by_name("paxos-kv").unwrap(), TargetOptions::default());
        assert_eq!(target.access(&[], &options).err().unwrap(), "paxos-kv does not support --client");
        assert_eq!(target.resolve_announced("db1:6379"), "db1:6379");
        assert!(target.drills(&options).is_empty() && target.membership().is_none());
        assert!(by_name("raft-kv").unwrap().compares_and_sets(&options));
    }
}
