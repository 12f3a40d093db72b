//! The [`Adapter`] of a service.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use checkers::Process;
use checkers::internal::scenarios::{Case, Outline};
use workloads::Client;

use super::{Kind, ServiceTarget, once};
use crate::adapter::membership::Membership;
use crate::adapter::own_requests::{Destination, LoginError, OwnRequests};
use crate::adapter::secrets::Referred;
use crate::adapter::service::{Role, Servers, Service, StartStep};
use crate::adapter::{About, Adapter, Capabilities, UserPrograms};
use crate::client_program::ExternalClient;
use crate::file::validate::placeholder_cluster;
use crate::types::fault_command::CommandContext;
use crate::types::given_server::GivenServer;
use crate::types::unsandboxed::Needs;
use crate::types::{
    Access, Bug, NodeAddress, NodeStatus, OptionError, ProcessSpec, TargetOption, TargetOptions,
};

impl ServiceTarget {
    fn node_count(&self) -> usize {
        self.roles.iter().map(|role| role.nodes.len()).sum()
    }

    /// Returns all nodes, with made-up addresses.
    pub(super) fn placeholder_cluster(&self) -> Vec<NodeAddress> {
        let numbered =
            placeholder_cluster(&TargetOptions { nodes: self.node_count(), ..TargetOptions::default() });
        let names = self.roles.iter().flat_map(|role| &role.nodes);
        numbered
            .into_iter()
            .zip(names)
            .map(|(node, name)| NodeAddress { name: name.as_str().into(), ..node })
            .collect()
    }

    /// Creates the client program that the file names, if it names one.
    pub(super) async fn program(
        &self,
        cluster: &[NodeAddress],
        home: usize,
        process: Process,
        options: &TargetOptions,
    ) -> Result<Option<ExternalClient>, String> {
        let own = self.own_options(options, self.serving().positions.len());
        let Some(program) = self.front.program(&self.serving().among(cluster), home, &own)? else {
            return Ok(None);
        };
        // The program also gets the defaults.
        let mut options = options.clone();
        options.options.extend(self.front.option_values(&own));
        ExternalClient::of_adapter(program, self, cluster, home, process, &options).await.map(Some)
    }
}

#[async_trait]
impl Adapter for ServiceTarget {
    fn about(&self) -> About<'_> {
        let front = self.front.about();
        let parts = || self.running().map(|part| part.adapter.about());
        let count = self.node_count();
        About {
            own_workloads: front.own_workloads,
            nodes: count..=count,
            ready_within: parts().map(|it| it.ready_within).fold(Duration::ZERO, Duration::max),
            redelivers_within: front.redelivers_within,
            availability: front.availability,
            elects_primary: self.roles.iter().any(|role| role.elects_primary),
            tells_leaders: false,
            uses_disk: self.roles.iter().any(|role| role.has_data),
            restarts_after_fsync_error: parts().all(|it| it.restarts_after_fsync_error),
            has_client_program: front.has_client_program || self.serving().adapter.about().has_client_program,
            ..About::new(front.name, front.summary, &self.workloads)
        }
    }

    fn process(
        &self,
        node: &NodeAddress,
        cluster: &[NodeAddress],
        data_dir: &Path,
        options: &TargetOptions,
    ) -> Result<ProcessSpec, OptionError> {
        self.bind(cluster, options)?;
        let part = self.part_of(&node.name).map_err(|reason| OptionError { reason })?;
        part.adapter.process(node, &part.among(cluster), data_dir, &self.options_of(part, options)?)
    }

    async fn status(&self, node: &NodeAddress) -> Result<NodeStatus, String> {
        let part = self.part_of(&node.name)?;
        let status = part.adapter.status(node).await?;
        // A lone server calls itself primary, which would make it a rival of those that elect one.
        Ok(NodeStatus { primary: status.primary && part.role.elects_primary, ..status })
    }

    async fn open(
        &self,
        cluster: &[NodeAddress],
        home: usize,
        process: Process,
        options: &TargetOptions,
    ) -> Result<Box<dyn Client>, String> {
        if let Some(program) = self.program(cluster, home, process, options).await? {
            return Ok(Box::new(program));
        }
        let part = self.serving();
        let options = self.options_of(part, options).map_err(|error| error.reason)?;
        part.adapter.open(&part.among(cluster), home, process, &options).await
    }

    fn options(&self) -> Vec<TargetOption<'_>> {
        let mut all = self.front.options();
        for part in &self.parts {
            if let Kind::Target { typed_names, .. } = &part.kind {
                let options = typed_names.iter().zip(part.adapter.options());
                all.extend(options.map(|(name, option)| TargetOption { name, ..option }));
            }
        }
        all
    }

    fn referred_defaults(&self) -> Vec<Referred> {
        let mut all = self.front.referred_defaults();
        for part in self.running() {
            let Kind::Target { options: of_role, typed_names, .. } = &part.kind else { continue };
            let defaults = part.adapter.referred_defaults();
            for (typed_name, option) in
                typed_names.iter().zip(part.adapter.options()).filter(|(_, it)| it.secret)
            {
                let referred = match of_role.iter().find(|(name, _)| name == option.name) {
                    Some((_, value)) => Referred::in_file(option.name, &value.text, &self.front.base_dir),
                    None => defaults.iter().find(|default| default.option == option.name).cloned(),
                };
                all.extend(referred.map(|referred| Referred { option: typed_name.clone(), ..referred }));
            }
        }
        all
    }

    fn bugs(&self) -> Vec<Bug> {
        self.running().flat_map(|part| part.adapter.bugs()).collect()
    }

    fn validate(&self, options: &TargetOptions) -> Result<(), OptionError> {
        let count = self.node_count();
        if options.nodes != count {
            let reason = format!(
                "the roles have {count} nodes, not {}; give one host for each, and set `count` in a role instead of --nodes",
                options.nodes
            );
            return Err(OptionError { reason });
        }
        // A target with a bad option has no addresses, which would be reported as a mistake in a template.
        for part in self.parts.iter().filter(|part| matches!(part.kind, Kind::Target { .. })) {
            let validated = part.adapter.validate(&self.options_of(part, options)?);
            validated
                .map_err(|error| OptionError { reason: part.location.error(error.reason).to_string() })?;
        }
        self.bind(&self.placeholder_cluster(), options)?;
        if matches!(self.serving().kind, Kind::Target { .. }) {
            self.front.validate(&self.own_options(options, 1))?;
        }
        for part in self.parts.iter().filter(|part| matches!(part.kind, Kind::Own(_))) {
            part.adapter.validate(&self.options_of(part, options)?)?;
        }
        Ok(())
    }

    fn without_sandbox(&self, options: &TargetOptions) -> Needs {
        // A file can start any program of the user's.
        let mut all = Needs { consent: self.running_servers.is_none(), ..Needs::default() };
        for part in &self.parts {
            let needs = part.adapter.without_sandbox(&self.options_of(part, options).unwrap_or_default());
            all.ports.extend(needs.ports);
            all.consent |= needs.consent;
            all.obstacle = all.obstacle.or(needs.obstacle).or_else(|| self.role_as_host(part));
        }
        all
    }

    fn capabilities(&self) -> Capabilities<'_> {
        Capabilities {
            service: Some(self),
            guarantees: Some(self),
            hunting: Some(self),
            installation: Some(self),
            processes: Some(self),
            lifecycle: Some(self),
            formation: Some(self),
            inspection: Some(self),
            user_programs: Some(self),
            own_requests: Some(self),
            failpoints: Some(self),
            drills: Some(self),
            membership: self.changing_members().map(|_| self as &dyn Membership),
            ..Capabilities::default()
        }
    }
}

#[async_trait]
impl Service for ServiceTarget {
    fn roles(&self) -> &[Role] {
        &self.roles
    }

    fn running_servers(&self) -> &[GivenServer] {
        self.running_servers.as_deref().unwrap_or_default()
    }

    fn access_to_role(
        &self,
        role: &Role,
        cluster: &[NodeAddress],
        options: &TargetOptions,
    ) -> Option<Access> {
        let part = self.running().find(|part| part.role.name == role.name)?;
        self.access_to(part, &part.among(cluster), options).ok()
    }

    fn start_order(
        &self,
        cluster: &[NodeAddress],
        options: &TargetOptions,
    ) -> Result<Vec<StartStep>, String> {
        self.bind(cluster, options).map_err(|error| error.reason)?;
        let step = |at: &usize| {
            let part = &self.parts[*at];
            if part.positions.is_empty() {
                return Ok(StartStep::Once(part.role.name.clone()));
            }
            let options = self.options_of(part, options).map_err(|error| error.reason)?;
            Ok(StartStep::Servers(Servers {
                role: part.role.clone(),
                adapter: Arc::clone(&part.adapter),
                options,
            }))
        };
        self.order.iter().map(step).collect()
    }

    async fn run_once(&self, role: &str, options: &TargetOptions, log: Option<&Path>) -> Result<(), String> {
        let part = self.parts.iter().find(|part| part.role.name == role);
        let Some(part @ super::Part { kind: Kind::Own(target), .. }) = part else {
            return Err(format!("no step is called `{role}`"));
        };
        once::run(part, target, &self.own_options(options, 1), log).await
    }
}

impl UserPrograms for ServiceTarget {
    fn access(&self, cluster: &[NodeAddress], options: &TargetOptions) -> Result<Access, String> {
        let part = self.serving();
        let of_part = self.options_of(part, options).map_err(|error| error.reason)?;
        let access = part.adapter.access(&part.among(cluster), &of_part)?;
        let roles = self.variables(cluster, options).map_err(|error| error.reason)?;
        Ok(Access { roles: Some(roles), ..access })
    }

    fn command_context(&self, cluster: &[NodeAddress], options: &TargetOptions) -> CommandContext {
        let mut context = CommandContext::default();
        for part in self.running() {
            let Ok(options) = self.options_of(part, options) else { continue };
            context.addresses.extend(part.adapter.command_context(&part.among(cluster), &options).addresses);
        }
        context.options = self.front.option_values(options);
        context
    }
}

#[async_trait]
impl OwnRequests for ServiceTarget {
    fn outline(&self) -> Outline {
        self.front.outline()
    }

    fn client(
        &self,
        to: Destination<'_>,
        program: Option<Box<dyn Client>>,
    ) -> Result<Box<dyn Client>, OptionError> {
        let cluster = &self.serving().among(to.cluster);
        let options = &self.own_options(to.options, cluster.len());
        OwnRequests::client(self.front.as_ref(), Destination { cluster, home: to.home, options }, program)
    }

    fn script(&self, case: &Case, options: &TargetOptions) -> Option<String> {
        self.front.script(case, &self.own_options(options, 1))
    }

    async fn login_error(&self, to: Destination<'_>) -> Option<LoginError> {
        let cluster = &self.serving().among(to.cluster);
        let options = &self.own_options(to.options, cluster.len());
        self.front.login_error(Destination { cluster, home: to.home, options }).await
    }

    fn can_replace_session(&self) -> bool {
        self.front.can_replace_session()
    }

    fn has_http_rules(&self) -> bool {
        self.front.has_http_rules()
    }

    fn tokens(&self) -> Vec<String> {
        self.front.tokens()
    }
}
