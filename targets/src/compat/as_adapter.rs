//! Converts between a [`Target`] that a caller passes or receives, and the [`Adapter`] that the harness calls.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use async_trait::async_trait;
use checkers::{Name, Process};
use workloads::Client;

use super::released_trait::Target;
use crate::adapter::{
    About, Adapter, Basis, Capabilities, Drills, ExistingServers, Failpoints, Guarantees, Inspection,
    Installation, Lifecycle, Processes, UserPrograms, WorkloadDefault,
};
use crate::existing_servers::footprint::Footprint;
use crate::types::drill::{Drill, DrillOutcome, DrillRequest};
use crate::types::fault_command::CommandContext;
use crate::types::{
    Access, Bug, Contact, Failpoint, NodeAddress, NodeStatus, OptionError, ProcessSpec, ServerInfo, Stage,
    TargetOption, TargetOptions,
};

#[doc(hidden)]
impl dyn Target {
    pub fn of_adapter(adapter: Arc<dyn Adapter>) -> Arc<dyn Target> {
        Arc::new(Shared(adapter))
    }

    pub fn to_adapter(self: Arc<Self>) -> Arc<dyn Adapter> {
        Arc::new(Flat(self))
    }
}

/// Only a sized adapter is a `Target`.
struct Shared(Arc<dyn Adapter>);

#[async_trait]
impl Adapter for Shared {
    fn about(&self) -> About<'_> {
        self.0.about()
    }

    fn process(
        &self,
        node: &NodeAddress,
        cluster: &[NodeAddress],
        data_dir: &Path,
        options: &TargetOptions,
    ) -> Result<ProcessSpec, OptionError> {
        self.0.process(node, cluster, data_dir, options)
    }

    async fn status(&self, node: &NodeAddress) -> Result<NodeStatus, String> {
        self.0.status(node).await
    }

    async fn open(
        &self,
        cluster: &[NodeAddress],
        home: usize,
        process: Process,
        options: &TargetOptions,
    ) -> Result<Box<dyn Client>, String> {
        self.0.open(cluster, home, process, options).await
    }

    fn options(&self) -> Vec<TargetOption<'_>> {
        self.0.options()
    }

    fn bugs(&self) -> Vec<Bug> {
        self.0.bugs()
    }

    fn validate(&self, options: &TargetOptions) -> Result<(), OptionError> {
        self.0.validate(options)
    }

    fn capabilities(&self) -> Capabilities<'_> {
        self.0.capabilities()
    }
}

/// An owned or borrowed target.
pub(super) trait Handle: Send + Sync {
    fn get(&self) -> &dyn Target;
}

impl Handle for Arc<dyn Target> {
    fn get(&self) -> &dyn Target {
        self.as_ref()
    }
}

impl Handle for &dyn Target {
    fn get(&self) -> &dyn Target {
        *self
    }
}

/// Presents the flat list of a target's methods as capabilities. No released function simulates a target that
/// it is given, so `embedded` is missing.
pub(super) struct Flat<T>(pub(super) T);

#[async_trait]
impl<T: Handle> Adapter for Flat<T> {
    fn about(&self) -> About<'_> {
        let target = self.0.get();
        if let Some(adapter) = target.adapter() {
            return adapter.about();
        }
        About {
            own_workloads: target.own_workloads(),
            nodes: target.nodes(),
            default_nodes: target.default_nodes(),
            ready_within: target.ready_within(),
            elects_primary: target.elects_primary(),
            tells_leaders: target.tells_leaders(),
            has_independent_servers: target.has_independent_servers(),
            uses_disk: target.uses_disk(),
            restarts_after_fsync_error: target.restarts_after_fsync_error(),
            uses_host_names: target.uses_host_names(),
            has_client_program: target.has_client_program(),
            refers_to_secrets: target.refers_to_secrets(),
            endpoint_kind: target.elsewhere(),
            ..About::new(target.name(), target.summary(), target.workloads())
        }
    }

    fn process(
        &self,
        node: &NodeAddress,
        cluster: &[NodeAddress],
        data_dir: &Path,
        options: &TargetOptions,
    ) -> Result<ProcessSpec, OptionError> {
        self.0.get().process(node, cluster, data_dir, options)
    }

    async fn status(&self, node: &NodeAddress) -> Result<NodeStatus, String> {
        self.0.get().status(node).await
    }

    async fn open(
        &self,
        cluster: &[NodeAddress],
        home: usize,
        process: Process,
        options: &TargetOptions,
    ) -> Result<Box<dyn Client>, String> {
        self.0.get().open(cluster, home, process, options).await
    }

    fn options(&self) -> Vec<TargetOption<'_>> {
        self.0.get().options()
    }

    fn bugs(&self) -> Vec<Bug> {
        self.0.get().bugs()
    }

    fn validate(&self, options: &TargetOptions) -> Result<(), OptionError> {
        self.0.get().validate(options)
    }

    fn capabilities(&self) -> Capabilities<'_> {
        let target = self.0.get();
        if let Some(adapter) = target.adapter() {
            return adapter.capabilities();
        }
        Capabilities {
            guarantees: Some(self),
            installation: Some(self),
            existing_servers: Some(self),
            processes: Some(self),
            lifecycle: Some(self),
            formation: target.formation(),
            inspection: Some(self),
            user_programs: Some(self),
            failpoints: Some(self),
            drills: Some(self),
            membership: target.membership(),
            ..Capabilities::default()
        }
    }
}

impl<T: Handle> Guarantees for Flat<T> {
    fn workload_defaults(&self, workload: &str, options: &TargetOptions) -> Vec<WorkloadDefault> {
        let target = self.0.get();
        let mut all = Vec::new();
        for (name, value) in target.settings(workload) {
            all.push(WorkloadDefault::new(name, value, Basis::Design));
        }
        for (name, value) in target.implied_settings(workload, options) {
            all.push(WorkloadDefault::new(name, value, Basis::OwnClients));
        }
        for (name, value) in target.workload_defaults(workload, options) {
            all.push(WorkloadDefault::new(&name, &value, Basis::Configuration));
        }
        all
    }

    fn validate_workload(&self, workload: &str, options: &TargetOptions) -> Result<(), OptionError> {
        self.0.get().validate_workload(workload, options)
    }

    fn compares_and_sets(&self, options: &TargetOptions) -> bool {
        self.0.get().compares_and_sets(options)
    }

    fn deduplicates(&self, options: &TargetOptions) -> bool {
        self.0.get().deduplicates(options)
    }
}

impl<T: Handle> Installation for Flat<T> {
    fn missing(&self, options: &TargetOptions) -> Option<String> {
        self.0.get().missing(options)
    }
}

#[async_trait]
impl<T: Handle> ExistingServers for Flat<T> {
    async fn connect(&self, options: &TargetOptions) -> Result<Option<Contact>, OptionError> {
        self.0.get().connect(options).await
    }

    fn endpoint(&self, node: &NodeAddress) -> Option<String> {
        self.0.get().endpoint(node)
    }

    fn resolve_announced(&self, address: &str) -> String {
        self.0.get().resolve_announced(address)
    }

    fn footprint(&self, options: &TargetOptions) -> Option<Arc<Footprint>> {
        self.0.get().footprint(options)
    }

    async fn leave(&self, options: &TargetOptions) -> Result<(), String> {
        self.0.get().leave(options).await
    }
}

impl<T: Handle> Processes for Flat<T> {
    fn stages(&self, node: &str) -> Option<Arc<[Stage]>> {
        self.0.get().stages(node)
    }

    fn process_names(&self, node: &str) -> Vec<String> {
        self.0.get().process_names(node)
    }
}

#[async_trait]
impl<T: Handle> Lifecycle for Flat<T> {
    fn expect_clients(&self, clients: u32) {
        self.0.get().expect_clients(clients);
    }

    fn misconfigured(&self) -> Option<String> {
        self.0.get().misconfigured()
    }

    async fn assemble(&self, cluster: &[NodeAddress], options: &TargetOptions) -> Result<(), String> {
        self.0.get().assemble(cluster, options).await
    }

    async fn try_client(&self, cluster: &[NodeAddress], options: &TargetOptions) -> Result<(), String> {
        self.0.get().try_client(cluster, options).await
    }

    async fn settled(&self, cluster: &[NodeAddress], options: &TargetOptions) -> Result<(), String> {
        self.0.get().settled(cluster, options).await
    }
}

#[async_trait]
impl<T: Handle> Inspection for Flat<T> {
    async fn describe(&self, node: &NodeAddress, options: &TargetOptions) -> Option<ServerInfo> {
        self.0.get().describe(node, options).await
    }

    async fn digests(&self, cluster: &[NodeAddress]) -> Option<BTreeMap<Name, Result<String, String>>> {
        self.0.get().digests(cluster).await
    }
}

impl<T: Handle> UserPrograms for Flat<T> {
    fn access(&self, cluster: &[NodeAddress], options: &TargetOptions) -> Result<Access, String> {
        self.0.get().access(cluster, options)
    }

    fn command_context(&self, cluster: &[NodeAddress], options: &TargetOptions) -> CommandContext {
        self.0.get().command_context(cluster, options)
    }
}

#[async_trait]
impl<T: Handle> Failpoints for Flat<T> {
    fn failpoints(&self) -> Vec<Failpoint> {
        self.0.get().failpoints()
    }

    async fn arm(&self, node: &NodeAddress, failpoint: &str) -> Result<(), String> {
        self.0.get().arm(node, failpoint).await
    }

    async fn disarm(&self, node: &NodeAddress) -> Result<(), String> {
        self.0.get().disarm(node).await
    }
}

#[async_trait]
impl<T: Handle> Drills for Flat<T> {
    fn drills(&self, options: &TargetOptions) -> Vec<Drill> {
        self.0.get().drills(options)
    }

    async fn drill(
        &self,
        request: &DrillRequest,
        cluster: &[NodeAddress],
        options: &TargetOptions,
    ) -> DrillOutcome {
        self.0.get().drill(request, cluster, options).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A target as the users of the first two releases write it.
    struct Direct;

    #[async_trait]
    impl Target for Direct {
        fn name(&self) -> &'static str {
            "direct"
        }
        fn summary(&self) -> &'static str {
            "no adapter"
        }
        fn workloads(&self) -> &[&'static str] {
            &["set"]
        }
        fn elects_primary(&self) -> bool {
            false
        }
        fn options(&self) -> Vec<TargetOption<'_>> {
            Vec::new()
        }
        fn bugs(&self) -> Vec<Bug> {
            Vec::new()
        }
        fn validate(&self, _: &TargetOptions) -> Result<(), OptionError> {
            Ok(())
        }
        fn process(
            &self,
            _: &NodeAddress,
            _: &[NodeAddress],
            _: &Path,
            _: &TargetOptions,
        ) -> Result<ProcessSpec, OptionError> {
            Err(OptionError { reason: "no server".to_owned() })
        }
        async fn status(&self, _: &NodeAddress) -> Result<NodeStatus, String> {
            Err("no server".to_owned())
        }
        async fn open(
            &self,
            _: &[NodeAddress],
            _: usize,
            _: Process,
            _: &TargetOptions,
        ) -> Result<Box<dyn Client>, String> {
            Err("no client".to_owned())
        }
        fn settings(&self, _: &str) -> &'static [(&'static str, &'static str)] {
            &[("promise", "per-element")]
        }
        fn compares_and_sets(&self, _: &TargetOptions) -> bool {
            false
        }
        async fn assemble(&self, _: &[NodeAddress], _: &TargetOptions) -> Result<(), String> {
            Err("assembling".to_owned())
        }
        async fn leave(&self, _: &TargetOptions) -> Result<(), String> {
            Err("leaving".to_owned())
        }
    }

    #[tokio::test]
    async fn a_direct_target_keeps_its_answers_and_its_defaults() {
        let target: Arc<dyn Target> = Arc::new(Direct);
        let adapter = target.to_adapter();
        let options = TargetOptions::default();
        assert_eq!((adapter.name(), adapter.about().elects_primary), ("direct", false));
        assert!(!adapter.guarantees().compares_and_sets(&options));
        let defaults = adapter.guarantees().workload_defaults("set", &options);
        assert_eq!(defaults, [WorkloadDefault::new("promise", "per-element", Basis::Design)]);
        assert_eq!(adapter.lifecycle().assemble(&[], &options).await.unwrap_err(), "assembling");
        assert_eq!(adapter.existing_servers().leave(&options).await.unwrap_err(), "leaving");
        assert_eq!(adapter.access(&[], &options).err().unwrap(), "direct does not support --client");
        assert!(adapter.capabilities().membership.is_none() && adapter.failpoints().is_empty());
    }

    #[test]
    fn an_adapter_loses_nothing_on_its_way_through_a_target() {
        let adapter = crate::by_name("maelstrom").unwrap().to_adapter();
        assert!(adapter.about().may_have_primary && adapter.capabilities().routed.is_some());
    }
}
