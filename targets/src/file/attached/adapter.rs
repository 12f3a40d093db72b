//! The [`Adapter`] of containers and pods. It passes the calls about servers on to the target of the clients.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use checkers::internal::scenarios::{Case, Outline};
use checkers::{Name, Process};
use model::key_group::Layout;
use workloads::Client;

use super::{AttachedTarget, Clients, tls};
use crate::adapter::own_requests::{Destination, LoginError, OwnRequests};
use crate::adapter::secrets::Referred;
use crate::adapter::service::{RestartPolicy, Role, Service, StartStep};
use crate::adapter::{
    About, Adapter, Basis, Capabilities, Drills, ExistingServers, Guarantees, HuntSettings, Hunting,
    Inspection, Lifecycle, Processes, UserPrograms, WorkloadDefault,
};
use crate::existing_servers::footprint::Footprint;
use crate::file::service::tune_for_backlogs;
use crate::types::drill::{Drill, DrillOutcome, DrillRequest};
use crate::types::fault_command::CommandContext;
use crate::types::{
    Access, Contact, Launch, NodeAddress, NodeStatus, OptionError, ProcessSpec, Program, ServerInfo, Stage,
    TargetOption, TargetOptions,
};

/// Images often do more than their server before it answers, such as changing the owner of its files.
const READY_WITHIN: Duration = Duration::from_secs(45);
/// Every deployment is replaced at some time, as a whole or one container after another.
const REPLACEMENTS: [&str; 2] = ["replace@all", "replace"];

impl AttachedTarget {
    fn inner(&self) -> &dyn Adapter {
        self.clients.adapter()
    }

    /// Returns the options of a cluster that has only the servers, with the login that was found.
    fn for_servers(&self, options: &TargetOptions) -> TargetOptions {
        let sizes = self.inner().about().nodes;
        let nodes = self.serving_nodes().len().clamp(*sizes.start(), *sizes.end());
        let found = self.found.get().map(|found| found.options.clone()).unwrap_or_default();
        TargetOptions { nodes, ..self.completed(&found, options) }
    }

    /// Adds options that were `found`. Those that the user has `given` win.
    pub(super) fn completed(&self, found: &[(String, String)], given: &TargetOptions) -> TargetOptions {
        let mut options = [found, &given.options].concat();
        if !self.entrances.is_empty() && matches!(self.clients, Clients::Discovered(_)) {
            // Clients would go past the proxy to the addresses that the servers announce.
            options.insert(0, ("discover".to_owned(), "false".to_owned()));
        }
        TargetOptions { options, ..given.clone() }
    }
}

#[async_trait]
impl Adapter for AttachedTarget {
    fn about(&self) -> About<'_> {
        let count = self.roles.iter().map(|role| role.nodes.len()).sum();
        About {
            name: &self.name,
            nodes: count..=count,
            default_nodes: None,
            ready_within: READY_WITHIN,
            elects_primary: self.roles.iter().any(|role| role.elects_primary),
            uses_disk: self.roles.iter().any(|role| role.has_data),
            endpoint_kind: None,
            ..self.inner().about()
        }
    }

    /// The platform knows what a container runs.
    fn process(
        &self,
        _: &NodeAddress,
        _: &[NodeAddress],
        _: &Path,
        _: &TargetOptions,
    ) -> Result<ProcessSpec, OptionError> {
        Ok(ProcessSpec::new(Program::Own, Vec::new()))
    }

    async fn status(&self, node: &NodeAddress) -> Result<NodeStatus, String> {
        if let Some(port) = self.test_port(&node.name) {
            port.ask().await.map_err(|error| error.to_string())?;
        }
        match (self.address_behind(node), &self.clients) {
            (Some(address), Clients::Discovered(endpoints)) => endpoints.status_at(address).await,
            (Some(_), Clients::OfFile(target)) => target.status(node).await,
            // A proxy answers with the role of a server behind it.
            (None, _) if self.serves(node) && self.has_borrowed_role(&node.name) => {
                Ok(NodeStatus { primary: false, ..self.inner().status(node).await? })
            }
            (None, _) if self.serves(node) => self.inner().status(node).await,
            (None, _) => Ok(NodeStatus { primary: false, term: None, leader: None, applied: None }),
        }
    }

    async fn open(
        &self,
        cluster: &[NodeAddress],
        home: usize,
        process: Process,
        options: &TargetOptions,
    ) -> Result<Box<dyn Client>, String> {
        self.inner().open(&self.servers(cluster), home, process, &self.for_servers(options)).await
    }

    fn options(&self) -> Vec<TargetOption<'_>> {
        self.inner().options()
    }

    fn referred_defaults(&self) -> Vec<Referred> {
        self.inner().referred_defaults()
    }

    fn validate(&self, options: &TargetOptions) -> Result<(), OptionError> {
        if !self.has_own_addresses {
            tls::check_identity(options)?;
        }
        match &self.clients {
            Clients::Discovered(endpoints) => endpoints.validate_for(self.likely.len(), options),
            Clients::OfFile(target) => target.validate(&self.for_servers(options)),
        }
    }

    fn capabilities(&self) -> Capabilities<'_> {
        let has_keys =
            self.footprint.is_some() || self.is_shared && matches!(self.clients, Clients::Discovered(_));
        Capabilities {
            service: Some(self),
            attachment: Some(self),
            guarantees: Some(self),
            hunting: Some(self),
            existing_servers: has_keys.then_some(self),
            processes: Some(self),
            lifecycle: Some(self),
            inspection: Some(self),
            user_programs: Some(self),
            own_requests: Some(self),
            drills: Some(self),
            ..Capabilities::default()
        }
    }
}

#[async_trait]
impl Service for AttachedTarget {
    fn roles(&self) -> &[Role] {
        &self.roles
    }

    fn serving_nodes(&self) -> &[String] {
        self.found.get().map_or(&self.likely, |found| &found.serving)
    }

    fn access_to_role(&self, role: &Role, _: &[NodeAddress], _: &TargetOptions) -> Option<Access> {
        self.access_for_tests(role)
    }

    /// The platform has started every service.
    fn start_order(&self, _: &[NodeAddress], _: &TargetOptions) -> Result<Vec<StartStep>, String> {
        Ok(Vec::new())
    }

    async fn run_once(&self, role: &str, _: &TargetOptions, _: Option<&Path>) -> Result<(), String> {
        Err(format!("the platform runs `{role}`"))
    }
}

impl Guarantees for AttachedTarget {
    fn workload_defaults(&self, workload: &str, options: &TargetOptions) -> Vec<WorkloadDefault> {
        let mut defaults = self.inner().guarantees().workload_defaults(workload, options);
        if self.shows_uncommitted && workload == "set" {
            defaults.retain(|default| default.name != "promise");
            defaults.push(WorkloadDefault::new("promise", "acknowledged", Basis::Configuration));
        }
        defaults
    }

    fn validate_workload(&self, workload: &str, options: &TargetOptions) -> Result<(), OptionError> {
        self.inner().guarantees().validate_workload(workload, options)
    }

    fn compares_and_sets(&self, options: &TargetOptions) -> bool {
        self.inner().guarantees().compares_and_sets(options)
    }
}

impl Hunting for AttachedTarget {
    fn hunt_settings(&self) -> HuntSettings {
        let mut settings = match &self.clients {
            Clients::OfFile(target) if self.has_own_addresses => target.hunt_settings(),
            // What a built-in target promises depends on how it configures its own servers.
            Clients::OfFile(_) | Clients::Discovered(_) => HuntSettings::default(),
        };
        if settings.survives.iter().any(|entry| entry == "default") {
            settings.survives.splice(..0, REPLACEMENTS.map(str::to_owned));
        }
        if self.roles.iter().any(|role| role.is_own) {
            tune_for_backlogs(&mut settings);
        }
        settings
    }
}

impl Processes for AttachedTarget {
    fn stages(&self, _: &str) -> Option<Arc<[Stage]>> {
        None
    }

    fn process_names(&self, _: &str) -> Vec<String> {
        Vec::new()
    }

    fn restart_policies(&self, node: &str) -> Vec<(String, RestartPolicy)> {
        let service = self.service_of(node);
        Vec::from_iter(
            service.and_then(|service| service.restart).map(|policy| (Launch::SERVER.to_owned(), policy)),
        )
    }
}

#[async_trait]
impl Lifecycle for AttachedTarget {
    fn expect_clients(&self, clients: u32) {
        self.inner().lifecycle().expect_clients(clients);
    }

    fn misconfigured(&self) -> Option<String> {
        self.inner().lifecycle().misconfigured()
    }

    async fn try_client(&self, cluster: &[NodeAddress], options: &TargetOptions) -> Result<(), String> {
        self.inner().lifecycle().try_client(&self.servers(cluster), &self.for_servers(options)).await
    }

    async fn settled(&self, nodes: &[NodeAddress], options: &TargetOptions) -> Result<(), String> {
        self.inner().lifecycle().settled(&self.servers(nodes), &self.for_servers(options)).await
    }
}

/// Only the keys are those of existing servers. The harness controls the containers.
#[async_trait]
impl ExistingServers for AttachedTarget {
    async fn connect(&self, _: &TargetOptions) -> Result<Option<Contact>, OptionError> {
        Ok(None)
    }

    fn endpoint(&self, _: &NodeAddress) -> Option<String> {
        None
    }

    fn resolve_announced(&self, address: &str) -> String {
        self.inner().existing_servers().resolve_announced(address)
    }

    fn footprint(&self, options: &TargetOptions) -> Option<Arc<Footprint>> {
        self.footprint
            .clone()
            .or_else(|| self.inner().existing_servers().footprint(&self.for_servers(options)))
    }

    async fn leave(&self, options: &TargetOptions) -> Result<(), String> {
        match &self.footprint {
            Some(footprint) => footprint.leave().await,
            None => self.inner().existing_servers().leave(options).await,
        }
    }
}

#[async_trait]
impl Inspection for AttachedTarget {
    async fn describe(&self, node: &NodeAddress, options: &TargetOptions) -> Option<ServerInfo> {
        match (self.address_behind(node), &self.clients) {
            (Some(address), Clients::Discovered(endpoints)) => endpoints.describe_at(address).await,
            (None, _) if !self.serves(node) || self.is_entrance(&node.name) => None,
            _ => self.inner().inspection().describe(node, options).await,
        }
    }

    async fn digests(&self, cluster: &[NodeAddress]) -> Option<BTreeMap<Name, Result<String, String>>> {
        let servers = Some(self.servers(cluster)).filter(|servers| servers.len() > 1)?;
        self.inner().inspection().digests(&servers).await
    }

    async fn shards(
        &self,
        cluster: &[NodeAddress],
        options: &TargetOptions,
        known: &Layout,
    ) -> Option<Layout> {
        self.inner().inspection().shards(cluster, options, known).await
    }

    fn has_sent_unmarked_body(&self) -> bool {
        self.inner().inspection().has_sent_unmarked_body()
    }
}

impl UserPrograms for AttachedTarget {
    fn access(&self, cluster: &[NodeAddress], options: &TargetOptions) -> Result<Access, String> {
        self.inner().access(&self.servers(cluster), &self.for_servers(options))
    }

    fn command_context(&self, cluster: &[NodeAddress], options: &TargetOptions) -> CommandContext {
        self.inner().command_context(&self.servers(cluster), &self.for_servers(options))
    }
}

#[async_trait]
impl Drills for AttachedTarget {
    fn drills(&self, options: &TargetOptions) -> Vec<Drill> {
        self.inner().drills(&self.for_servers(options))
    }

    async fn drill(
        &self,
        request: &DrillRequest,
        cluster: &[NodeAddress],
        options: &TargetOptions,
    ) -> DrillOutcome {
        let Some(drills) = self.inner().capabilities().drills else { return request.unsupported() };
        drills.drill(request, &self.servers(cluster), &self.for_servers(options)).await
    }
}

#[async_trait]
impl OwnRequests for AttachedTarget {
    fn outline(&self) -> Outline {
        self.inner().capabilities().own_requests.map(OwnRequests::outline).unwrap_or_default()
    }

    fn client(
        &self,
        to: Destination<'_>,
        program: Option<Box<dyn Client>>,
    ) -> Result<Box<dyn Client>, OptionError> {
        let inner = self.inner().capabilities().own_requests;
        let inner = inner.ok_or(OptionError { reason: "only a target file has scenarios".to_owned() })?;
        let options = &self.for_servers(to.options);
        inner.client(Destination { cluster: &self.servers(to.cluster), home: to.home, options }, program)
    }

    fn script(&self, case: &Case, options: &TargetOptions) -> Option<String> {
        self.inner().capabilities().own_requests?.script(case, &self.for_servers(options))
    }

    async fn login_error(&self, to: Destination<'_>) -> Option<LoginError> {
        let inner = self.inner().capabilities().own_requests?;
        let options = &self.for_servers(to.options);
        inner.login_error(Destination { cluster: &self.servers(to.cluster), home: to.home, options }).await
    }

    fn can_replace_session(&self) -> bool {
        self.inner().capabilities().own_requests.is_some_and(OwnRequests::can_replace_session)
    }

    fn has_http_rules(&self) -> bool {
        self.inner().capabilities().own_requests.is_some_and(OwnRequests::has_http_rules)
    }

    fn tokens(&self) -> Vec<String> {
        self.inner().capabilities().own_requests.map(OwnRequests::tokens).unwrap_or_default()
    }
}
