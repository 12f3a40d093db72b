//! The [`Adapter`] of a target file, with its capabilities.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::ExitStatus;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use async_trait::async_trait;
use checkers::{Name, Process};
use serving::internal::CollectTree;
use workloads::{Client, Op};

use super::client::Transport;
use super::definition::Definition;
use super::open::FileClient;
use super::option::OptionDefinition;
use super::probes::{self, ReadyProbe};
use super::role_probe::RoleProbe;
use super::template::Scope;
use super::validate::placeholder_cluster;
use super::{FileError, FileTarget, Stage, command, option_error};
use crate::adapter::membership::Membership;
use crate::adapter::own_requests::Destination;
use crate::adapter::secrets::Referred;
use crate::adapter::service::RestartPolicy;
use crate::adapter::{
    About, Adapter, Basis, Capabilities, Drills, Guarantees, HuntSettings, Hunting, Inspection, Installation,
    Lifecycle, Processes, UserPrograms, WorkloadDefault,
};
use crate::client_program::Programs;
use crate::clients::primary_client::{Candidate, PrimaryClient, Routing};
use crate::clients::succession::follow;
use crate::types::drill::{Drill, DrillOutcome, DrillRequest};
use crate::types::fault_command::CommandContext;
use crate::types::unsandboxed::Needs;
use crate::types::{
    Access, ChangedSetting, NodeAddress, NodeStatus, OptionError, ProcessSpec, READY_WITHIN, ServerInfo,
    TargetOption, TargetOptions, free_settings, is_installed,
};

/// The harness waits slightly longer for the description of a server.
const VERSION_LIMIT: Duration = Duration::from_millis(1800);

impl FileTarget {
    /// Returns the first line that the `version` command prints. Some programs print it to standard error.
    async fn ask_version(&self, scope: &Scope) -> Option<String> {
        let words = self.templates.render_all(&self.definition.version, scope).ok()?;
        let output = command::run(&words, &self.base_dir, VERSION_LIMIT).await.ok()?;
        output.status.filter(ExitStatus::success)?;
        let line =
            [&output.stdout, &output.stderr].into_iter().find_map(|text| text.trim().lines().next())?;
        // Reports put the name before the version.
        let is_label = |word: &&str| {
            [&self.definition.name, "version"]
                .iter()
                .any(|it| it.eq_ignore_ascii_case(word.trim_end_matches(':')))
        };
        Some(Vec::from_iter(line.split_whitespace().skip_while(is_label)).join(" "))
            .filter(|text| !text.is_empty())
    }

    /// Names the option that causes `error`, if the error goes away without that option.
    fn blame_option(&self, options: &TargetOptions, error: FileError) -> OptionError {
        let is_cause = |name: &String| {
            let mut others = options.clone();
            others.options.retain(|(other, _)| other != name);
            self.check(&others).err().is_none_or(|other| other != error)
        };
        let cause = self.definition.options.iter().find_map(|option| {
            let (_, value) = options.options.iter().rfind(|(name, _)| *name == option.name)?;
            is_cause(&option.name).then_some((option, value))
        });
        let reason = match cause {
            Some((option, _)) if option.secret => format!("--opt {}: {error}", option.name),
            Some((OptionDefinition { name, summary, .. }, value)) => {
                format!("--opt {name}={} ({summary}): {error}", value.escape_debug())
            }
            None => error.to_string(),
        };
        OptionError { reason }
    }
}

#[async_trait]
impl Adapter for FileTarget {
    fn about(&self) -> About<'_> {
        let file = &self.definition;
        let common_wait = file.node.ready_within.unwrap_or(READY_WITHIN);
        About {
            own_workloads: Some(&file.own_workloads),
            nodes: file.nodes.clone(),
            default_nodes: file.default_nodes,
            ready_within: file
                .overrides
                .values()
                .filter_map(|node| node.ready_within)
                .fold(common_wait, Duration::max),
            elects_primary: file.primary.is_some() || file.client.reports_primary(),
            redelivers_within: file.redelivers_within,
            availability: Some(&file.availability),
            tells_leaders: false,
            has_independent_servers: file.independent_servers,
            uses_host_names: file.uses_host_names,
            has_client_program: file.client.is_program(),
            endpoint_kind: file.client.endpoint_kind(),
            needs_containers: file.containers.is_some(),
            ..About::new(&file.name, &file.summary, &file.workloads)
        }
    }

    fn process(
        &self,
        node: &NodeAddress,
        cluster: &[NodeAddress],
        data_dir: &Path,
        options: &TargetOptions,
    ) -> Result<ProcessSpec, OptionError> {
        self.start(node, cluster, data_dir, options, None).map_err(option_error)
    }

    async fn status(&self, node: &NodeAddress) -> Result<NodeStatus, String> {
        let started = self.last_start(&node.name)?;
        self.ask_ready(&started).await?;
        let status = match &started.transport {
            Transport::Store(protocol) => {
                let op_timeout = started.request.as_ref().map(|it| it.options.op_timeout).unwrap_or_default();
                probes::with_status_timeout(op_timeout, protocol.status(&started.address)).await?
            }
            Transport::Program(_) => {
                ReadyProbe::Tcp(started.address.clone()).ask(None, &self.base_dir).await?;
                NodeStatus { primary: false, term: None, leader: None, applied: None }
            }
            Transport::Absent => NodeStatus { primary: false, term: None, leader: None, applied: None },
        };
        let Some(primary) = &self.definition.primary else { return Ok(status) };
        let primary = primary.ask(&self.templates, &started.scope, &self.base_dir).await?;
        Ok(NodeStatus { primary, ..status })
    }

    async fn open(
        &self,
        cluster: &[NodeAddress],
        home: usize,
        process: Process,
        options: &TargetOptions,
    ) -> Result<Box<dyn Client>, String> {
        let open = async |at| -> Result<Box<dyn Client>, String> {
            Ok(match self.client(cluster, at, process, options)? {
                FileClient::Store(client) => client,
                FileClient::Program(client) => Box::new(client.through_proxy().await?),
            })
        };
        let scope = |node: &NodeAddress| match self.last_start(&node.name) {
            Ok(started) => Ok(started.scope.clone()),
            Err(_) => self.scope_of(node, cluster, Path::new("data"), &self.scope(options), None),
        };
        let Definition { client, primary, .. } = &self.definition;
        let probe = scope(cluster.get(home).ok_or("the cluster has no such node")?)
            .and_then(|scope| client.role_probe(primary.as_ref(), &self.templates, &scope));
        let Some(primary) = probe.map_err(|e| e.to_string())?.cloned() else { return open(home).await };
        let mut nodes = Vec::new();
        let mut scopes = Vec::new();
        for (at, node) in cluster.iter().enumerate() {
            scopes.push(scope(node).map_err(|e| e.to_string())?);
            nodes.push(Candidate { name: node.name.clone(), client: open(at).await? });
        }
        let probe =
            RoleProbe { primary, templates: Arc::clone(&self.templates), dir: self.base_dir.clone(), scopes };
        let programs = Programs::current();
        let is_read = Box::new(move |op: &Op| programs.rules.is_read_only(op));
        let routing = Routing { claims: Arc::new(probe), is_read, writes: client.writes };
        Ok(follow(PrimaryClient::new(nodes, home, routing, options.op_timeout), options.op_timeout))
    }

    fn options(&self) -> Vec<TargetOption<'_>> {
        let options = self.definition.options.iter();
        options
            .map(|OptionDefinition { name, summary, secret, .. }| TargetOption {
                name,
                summary,
                secret: *secret,
            })
            .chain(self.takes_free_settings().then_some(free_settings::OPTION))
            .collect()
    }

    fn referred_defaults(&self) -> Vec<Referred> {
        self.definition.options.iter().filter_map(|option| option.referred_default(&self.base_dir)).collect()
    }

    fn validate(&self, options: &TargetOptions) -> Result<(), OptionError> {
        for (name, value) in &options.options {
            let choice = self.definition.options.iter().find(|choice| choice.name == *name);
            if let Some(choice) = choice.filter(|c| !c.values.is_empty() && c.listed(value).is_none()) {
                let reason =
                    format!("{}: expected one of: {}", choice.quote(value), choice.values.join(", "));
                let has_claims = name == "isolation"
                    && !self.workload_defaults("append", &TargetOptions::default()).is_empty();
                let reason = if has_claims {
                    format!("{reason}; --opt promise sets the level to check")
                } else {
                    reason
                };
                return Err(OptionError { reason });
            }
        }
        self.free_flags(options)?;
        self.check(options).map_err(|error| self.blame_option(options, error))
    }

    fn without_sandbox(&self, options: &TargetOptions) -> Needs {
        self.needs(options)
    }

    fn capabilities(&self) -> Capabilities<'_> {
        Capabilities {
            guarantees: Some(self),
            hunting: Some(self),
            installation: Some(self),
            processes: Some(self),
            lifecycle: Some(self),
            formation: Some(self),
            inspection: Some(self),
            user_programs: Some(self),
            own_requests: Some(self),
            drills: Some(self),
            membership: self.definition.membership.as_ref().map(|_| self as &dyn Membership),
            ..Capabilities::default()
        }
    }
}

impl Guarantees for FileTarget {
    fn workload_defaults(&self, workload: &str, options: &TargetOptions) -> Vec<WorkloadDefault> {
        // `validate` reports the errors.
        let render = |scope| self.definition.workload_defaults.render(workload, &self.templates, &scope);
        let settings = self.placeholder_scope(options).and_then(render).unwrap_or_default();
        let own = self.definition.client.own_defaults(workload).iter();
        own.map(|(name, value)| WorkloadDefault::new(name, value, Basis::OwnClients))
            .chain(
                settings.iter().map(|(name, value)| WorkloadDefault::new(name, value, Basis::Configuration)),
            )
            .collect()
    }

    fn compares_and_sets(&self, _options: &TargetOptions) -> bool {
        self.definition.client.compares_and_sets()
    }
}

impl Hunting for FileTarget {
    fn hunt_settings(&self) -> HuntSettings {
        self.definition.hunt.clone()
    }
}

/// A program that a target file needs and this machine lacks.
struct MissingProgram<'a> {
    program: String,
    /// The key in `[packages]`, unless the user has chosen the program's path.
    package: Option<&'a str>,
}

/// Writes `channel::package` in words, with `quote` around the package.
fn package_name(key: &str, quote: &str) -> String {
    match key.split_once("::") {
        Some((channel, package)) => format!("{quote}{package}{quote} from {channel}"),
        None => format!("{quote}{key}{quote}"),
    }
}

impl FileTarget {
    fn missing_program(&self, options: &TargetOptions) -> Option<MissingProgram<'_>> {
        let scope = self.placeholder_scope(options).ok()?;
        self.definition.packages.iter().find_map(|(package, text)| {
            let alternatives = self.templates.render(text, &scope).ok()?;
            if alternatives.split(" | ").any(is_installed) {
                return None;
            }
            let program = alternatives.split(" | ").next()?.to_owned();
            // A path from an option suggests that the user does not want the packaged program.
            let defaults = TargetOptions { options: Vec::new(), ..options.clone() };
            let default = self.placeholder_scope(&defaults).ok();
            let default = default.and_then(|scope| self.templates.render(text, &scope).ok());
            let is_chosen = program.contains('/') && default.as_ref() != Some(&alternatives);
            Some(MissingProgram { program, package: (!is_chosen).then_some(package.as_str()) })
        })
    }
}

impl Installation for FileTarget {
    fn missing(&self, options: &TargetOptions) -> Option<String> {
        if let Some(MissingProgram { program, package }) = self.missing_program(options) {
            let advice = package.map(|key| format!("; install the package {}", package_name(key, "`")));
            return Some(format!("cannot find `{program}`{}", advice.unwrap_or_default()));
        }
        let scope = self.placeholder_scope(options).ok()?;
        self.render_stages(&self.node("n1"), &scope, &scope).ok()?.iter().find_map(Stage::missing)
    }

    fn missing_package(&self, options: &TargetOptions) -> Option<String> {
        self.missing_program(options)?.package.map(|key| package_name(key, ""))
    }

    fn client_isolation(&self, options: &TargetOptions) -> Option<String> {
        let option = self.definition.options.iter().find(|it| it.name == "isolation" && !it.secret)?;
        Some(options.get(&option.name).unwrap_or(&option.default).to_owned())
            .filter(|level| !level.is_empty())
    }

    fn changed_settings(&self, options: &TargetOptions) -> Vec<ChangedSetting> {
        // Runs store these values, so they must not have secrets.
        let is_secret = |name: &str| self.definition.options.iter().any(|it| it.secret && it.name == name);
        let mut public = options.clone();
        public.options.retain(|(name, _)| !is_secret(name));
        let render = |scope| self.definition.changed_settings.render(&self.templates, &scope);
        self.placeholder_scope(&public).and_then(render).unwrap_or_default()
    }
}

impl Processes for FileTarget {
    fn stages(&self, node: &str) -> Option<Arc<[Stage]>> {
        let started = self.last_start(&node.into()).ok()?;
        if self.bootstrap.load(Relaxed) { started.stages.clone() } else { started.later_stages.clone() }
    }

    fn process_names(&self, node: &str) -> Vec<String> {
        let Definition { node: common, overrides, .. } = &self.definition;
        if overrides.values().chain([common]).all(|node| node.processes.is_empty()) {
            return Vec::new();
        }
        self.node(node).in_start_order().map(|(name, _)| name.to_owned()).collect()
    }

    fn restart_policies(&self, node: &str) -> Vec<(String, RestartPolicy)> {
        self.node(node).restart_policies()
    }
}

#[async_trait]
impl Lifecycle for FileTarget {
    fn expect_clients(&self, clients: u32) {
        self.clients.store(clients, Relaxed);
    }

    fn misconfigured(&self) -> Option<String> {
        self.defect.get().cloned().or_else(|| self.definition.primary.as_ref()?.defect())
    }

    async fn try_client(&self, cluster: &[NodeAddress], options: &TargetOptions) -> Result<(), String> {
        // Use a process number that no workload client will reach.
        let process = Process::client(Process::MAX_CLIENT.into()).unwrap_or(Process::NEMESIS);
        match self.client(cluster, 0, process, options)? {
            FileClient::Store(_) if self.definition.client.http().is_some() => self
                .begin_session(Destination { cluster, home: 0, options })
                .await
                .map_err(|error| error.reason),
            // The status probe has already connected with this protocol.
            FileClient::Store(_) => Ok(()),
            FileClient::Program(mut client) => client.try_to_start().await,
        }
    }
}

#[async_trait]
impl Inspection for FileTarget {
    async fn describe(&self, node: &NodeAddress, _options: &TargetOptions) -> Option<ServerInfo> {
        let started = self.last_start(&node.name).ok()?;
        let reported = match &started.transport {
            Transport::Store(protocol) => protocol.describe(&started.address).await,
            Transport::Program(_) | Transport::Absent => None,
        };
        let Some(version) = self.version.get_or_init(|| self.ask_version(&started.scope)).await else {
            return reported;
        };
        Some(reported.unwrap_or_else(|| ServerInfo::new(&self.definition.name)).with_version(version))
    }

    async fn digests(&self, cluster: &[NodeAddress]) -> Option<BTreeMap<Name, Result<String, String>>> {
        let started =
            cluster.iter().map(|node| self.last_start(&node.name)).collect::<Result<Vec<_>, _>>().ok()?;
        let Transport::Store(protocol) = &started.first()?.transport else { return None };
        let addresses: Vec<String> = started.iter().map(|started| started.address.clone()).collect();
        let digests = protocol.digests(&addresses).await?;
        Some(cluster.iter().map(|node| node.name.clone()).zip(digests).collect_map())
    }

    fn has_sent_unmarked_body(&self) -> bool {
        self.definition.client.session.has_unmarked_body.load(Relaxed)
    }
}

impl UserPrograms for FileTarget {
    fn access(&self, cluster: &[NodeAddress], options: &TargetOptions) -> Result<Access, String> {
        let common = self.scope(options);
        let scope = |node| self.scope_of(node, cluster, Path::new("data"), &common, None);
        let scopes: Result<Vec<_>, _> = cluster.iter().map(scope).collect();
        scopes
            .and_then(|scopes| self.definition.client.access(&self.templates, &scopes))
            .map(|mut access| {
                let addresses = std::mem::take(&mut access.addresses).into_iter().zip(cluster);
                access.addresses =
                    addresses.map(|(address, node)| super::host_names::resolve(address, node)).collect();
                access
            })
            .map_err(|e| e.to_string())
    }

    fn command_context(&self, cluster: &[NodeAddress], options: &TargetOptions) -> CommandContext {
        CommandContext { addresses: self.client_addresses(cluster), options: self.option_values(options) }
    }
}

#[async_trait]
impl Drills for FileTarget {
    fn drills(&self, options: &TargetOptions) -> Vec<Drill> {
        self.drill_protocol(&placeholder_cluster(options), options)
            .map_or_else(Vec::new, |it| it.drills().to_vec())
    }

    async fn drill(
        &self,
        request: &DrillRequest,
        cluster: &[NodeAddress],
        options: &TargetOptions,
    ) -> DrillOutcome {
        let Some(protocol) = self.drill_protocol(cluster, options) else { return request.unsupported() };
        protocol.drill(request, &self.client_addresses(cluster)).await
    }
}
