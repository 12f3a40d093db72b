//! Targets defined by a TOML file that says how to start the servers and how to connect to them.
//!
//! [`load`] parses a file, and `docs/targets.md` documents the format. Validation renders every template
//! for every node before any server starts.
//!
//! | Module | Contents |
//! |---|---|
//! | `fields` | typed access to TOML, with line numbers in errors |
//! | `definition`, `node` | the parsed file |
//! | `template` | template rendering and variables |
//! | `probes` | readiness and primary probes |
//! | `client`, `http`, `primary_client` | the `[client]` table and its clients |
//! | `faults` | the `[fault.NAME]` tables |
//! | `members` | membership changes |

mod client;
mod definition;
mod faults;
mod fields;
mod http;
mod members;
mod node;
mod primary_client;
mod probes;
mod template;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use checkers::{Name, Process};
use workloads::Client;

use crate::clients::external::{self, ExternalClient, Hello};
use crate::clients::store_client::StoreClient;
use crate::drill::{Drill, DrillOutcome, DrillRequest};
use crate::endpoints::Kind;
use crate::fault_command::CommandContext;
use crate::locks::StoreAndLock;
use crate::membership::Membership;
use crate::target::{
    Access, Bug, FileContent, NodeAddress, NodeFile, NodeStatus, OptionError, ProcessSpec, Program,
    READY_WITHIN, ServerInfo, Target, TargetOption, TargetOptions, is_installed,
};
use crate::user_file::{self, CONFIG_MIB};
use client::Transport;
use definition::{Definition, OptionDefinition};
pub use faults::load_faults;
use fields::Source;
pub use fields::{FileError, Location};
use node::{Content, NodeDefinition};
use primary_client::{Candidate, PrimaryClient, RoleProbe};
use probes::{LogWatch, ReadyProbe};
use template::{Scope, Templates};

#[doc(hidden)]
pub use crate::compat::file::*;

/// A target defined by a file.
pub struct FileTarget {
    definition: Definition,
    templates: Arc<Templates>,
    /// The directory that contains the file.
    base_dir: PathBuf,
    started: Mutex<BTreeMap<Name, Arc<Started>>>,
    clients: AtomicU32,
}

/// The state for probing a node. Each start replaces it.
struct Started {
    address: String,
    /// The node's peer URL, if the file has `[membership]`.
    peer_url: Option<String>,
    scope: Scope,
    ready: Option<ReadyProbe>,
    /// Whether the readiness probe has passed since this start. If so, it is not repeated.
    was_ready: AtomicBool,
    transport: Transport,
    log: tokio::sync::Mutex<Option<LogWatch>>,
}

enum FileClient {
    Store(Box<StoreAndLock>),
    Program(Box<ExternalClient>),
}

/// Reads and parses a target file.
///
/// # Errors
/// Fails if the file is unreadable or invalid. The error names the line and the field.
pub fn load(path: &Path) -> Result<FileTarget, FileError> {
    let (text, base_dir) = read_file(path)?;
    FileTarget::read(Arc::from(path), &text, base_dir)
}

/// Returns the text of a file and its directory.
fn read_file(path: &Path) -> Result<(String, PathBuf), FileError> {
    let whole = Location { file: Arc::from(path), line: 0, field: String::new() };
    let read_error = |error: std::io::Error| whole.error(format!("cannot read the file: {error}"));
    let text = user_file::read_text(path, CONFIG_MIB).map_err(read_error)?;
    let base_dir =
        std::path::absolute(path).map_err(read_error)?.parent().map(Path::to_owned).unwrap_or_default();
    Ok((text, base_dir))
}

/// The name and contents of each file in `built-in/`, collected by `build.rs`.
const BUILT_IN: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/built_in.rs"));

/// Returns the targets whose files are compiled into the binary.
pub fn built_in() -> impl Iterator<Item = FileTarget> {
    // Paths in their options are relative to the working directory.
    let base_dir = std::env::current_dir().unwrap_or_default();
    // A test checks that every built-in file parses.
    BUILT_IN.iter().filter_map(move |(name, text)| {
        FileTarget::read(Arc::from(Path::new(name)), text, base_dir.clone()).ok()
    })
}

impl FileTarget {
    fn read(file: Arc<Path>, text: &str, base_dir: PathBuf) -> Result<Self, FileError> {
        let source = Source::new(file, text);
        let definition = Definition::read(&source, &source.parse()?, &base_dir)?;
        Ok(FileTarget {
            definition,
            templates: Arc::default(),
            base_dir,
            started: Mutex::default(),
            clients: AtomicU32::new(1),
        })
    }

    /// Returns the value of every option, with defaults applied.
    fn option_values(&self, options: &TargetOptions) -> BTreeMap<String, String> {
        let defaults = self.definition.options.iter().map(|option| (&option.name, &option.default));
        let given = options.options.iter().map(|(name, value)| (name, value));
        defaults.chain(given).map(|(name, value)| (name.clone(), value.clone())).collect()
    }

    /// Returns the template variables that all nodes share.
    fn scope(&self, options: &TargetOptions) -> Scope {
        Scope::common(&self.base_dir, &self.definition.ports, &self.option_values(options), options.seed)
            .with([("clients", self.clients.load(Relaxed).into())])
    }

    fn scope_of(
        &self,
        node: &NodeAddress,
        cluster: &[NodeAddress],
        data: &Path,
        common: &Scope,
        members: Option<&BTreeSet<Name>>,
    ) -> Result<Scope, FileError> {
        common.of_node(node, cluster, data, &self.templates, self.definition.peers.as_ref(), members)
    }

    fn node(&self, name: &str) -> NodeDefinition {
        let common = &self.definition.node;
        self.definition.overrides.get(name).map_or_else(|| common.clone(), |own| own.merged_with(common))
    }

    fn spec(&self, node: &NodeDefinition, scope: &Scope) -> Result<ProcessSpec, FileError> {
        let render = |text| self.templates.render(text, scope);
        let command = node.command.as_ref().map_or_else(|| Ok(String::new()), render)?;
        // A relative path starts at the file's directory. A bare name is looked up in `PATH`.
        let is_beside_file = command.contains('/') && !command.starts_with('/');
        let program = if is_beside_file {
            Program::Brought(self.base_dir.join(command))
        } else {
            Program::Path(command.into())
        };
        let env = node.env.iter().map(|(name, value)| Ok((name.clone(), render(value)?)));
        let files = node.files.iter().map(|(path, file)| {
            let content = match &file.content {
                Content::Template(text) => FileContent::Text(render(text)?),
                Content::Copy(from) => FileContent::Copy(from.clone()),
            };
            Ok(NodeFile { path: path.clone(), content, once: file.once })
        });
        let log = |path: &String| Ok(NodeFile { path: path.clone(), content: FileContent::Log, once: false });
        let logs = node.logs.iter().flatten().map(log);
        Ok(ProcessSpec {
            program,
            args: self.templates.render_all(node.args.as_deref().unwrap_or_default(), scope)?,
            env: env.collect::<Result<_, _>>()?,
            files: files.chain(logs).collect::<Result<_, _>>()?,
            stop: node.stop.unwrap_or_default(),
        })
    }

    fn started(&self, node: &NodeDefinition, scope: Scope, log: Option<&Path>) -> Result<Started, FileError> {
        let Definition { client, membership, .. } = &self.definition;
        let render = |text| self.templates.render(text, &scope);
        Ok(Started {
            address: render(&client.address)?,
            peer_url: membership.as_ref().map(render).transpose()?,
            ready: node.ready.as_ref().map(|ready| ready.render(&self.templates, &scope)).transpose()?,
            was_ready: AtomicBool::new(false),
            transport: client.transport(&self.templates, &scope)?,
            log: tokio::sync::Mutex::new(log.map(|log| LogWatch::from_now(log.to_owned()))),
            scope,
        })
    }

    /// Returns the process of a node and resets its probe state. With `members`, the node joins that
    /// running cluster instead of bootstrapping a new one.
    fn start(
        &self,
        node: &NodeAddress,
        cluster: &[NodeAddress],
        data_dir: &Path,
        options: &TargetOptions,
        members: Option<&BTreeSet<Name>>,
    ) -> Result<ProcessSpec, FileError> {
        let definition = self.node(&node.name);
        definition.ready.as_ref().map_or(Ok(()), |ready| ready.check_log(node.log.is_some()))?;
        // The node's own view of its address may differ from the harness's view.
        let own: Vec<NodeAddress> =
            cluster.iter().map(|other| if other.name == node.name { node } else { other }).cloned().collect();
        let common = self.scope(options);
        let spec = self.spec(&definition, &self.scope_of(node, &own, data_dir, &common, members)?)?;
        let scope = self.scope_of(node, cluster, data_dir, &common, members)?;
        let mut started = self.started(&definition, scope, node.log.as_deref())?;
        let mut all = self.started.lock().unwrap_or_else(PoisonError::into_inner);
        // The server may still be running, in which case it will not log the readiness line again.
        if let Some(earlier) = all.get(&node.name).and_then(|earlier| earlier.log.try_lock().ok())
            && let Some(log) = earlier.as_ref()
        {
            started.log = tokio::sync::Mutex::new(Some(log.again()));
        }
        all.insert(node.name.clone(), Arc::new(started));
        Ok(spec)
    }

    /// Creates an unconnected client whose home node is `cluster[home]`.
    fn client(
        &self,
        cluster: &[NodeAddress],
        home: usize,
        process: Process,
        options: &TargetOptions,
    ) -> Result<FileClient, String> {
        let home_node = cluster.get(home).ok_or("the cluster has no such node")?;
        let common = self.scope(options);
        let client = &self.definition.client;
        let mut nodes = Vec::new();
        for node in cluster {
            let scope =
                self.scope_of(node, cluster, Path::new("data"), &common, None).map_err(|e| e.to_string())?;
            let address = self.templates.render(&client.address, &scope).map_err(|e| e.to_string())?;
            nodes.push((node.name.clone(), address, scope));
        }
        let transport = client.transport(&self.templates, &nodes[home].2).map_err(|e| e.to_string())?;
        let route = client.route(&self.templates, &nodes[home].2).map_err(|e| e.to_string())?;
        let address = nodes[home].1.clone();
        let nodes = nodes.into_iter().map(|(name, address, _)| (name, address));
        let command = match transport {
            Transport::Store(protocol) => {
                let store = StoreClient::new(Arc::clone(&protocol), nodes, home, route, options.op_timeout);
                let client =
                    StoreAndLock::with_protocol_locks(store, protocol, address, process, options.op_timeout);
                return Ok(FileClient::Store(Box::new(client)));
            }
            Transport::Program(command) => command,
        };
        let program = external::Program {
            command,
            dir: self.base_dir.clone(),
            log: home_node.log.as_ref().map(|log| log.with_file_name("client.log")),
        };
        let hello = Hello {
            protocol: external::PROTOCOL,
            process: process.number(),
            home: home_node.name.to_string(),
            address,
            nodes: nodes
                .map(|(name, address)| external::Server { name: name.to_string(), address })
                .collect(),
            options: self.option_values(options),
            seed: options.seed,
            op_timeout_ms: u64::try_from(options.op_timeout.as_millis()).unwrap_or(u64::MAX),
        };
        Ok(FileClient::Program(Box::new(ExternalClient::new(program, hello).with_ips(cluster))))
    }

    fn last_start(&self, node: &Name) -> Result<Arc<Started>, String> {
        let all = self.started.lock().unwrap_or_else(PoisonError::into_inner);
        all.get(node).cloned().ok_or_else(|| format!("{node} was never started"))
    }

    /// Renders and validates every template for every node of a cluster of the requested size.
    fn check(&self, options: &TargetOptions) -> Result<(), FileError> {
        let Definition { nodes, nodes_location, overrides, client, primary, membership, .. } =
            &self.definition;
        let cluster = placeholder_cluster(options);
        let count = cluster.len();
        if !nodes.contains(&count) {
            let (min, max) = (nodes.start(), nodes.end());
            let wanted = match (min, max) {
                (1, 1) => "1 node".to_owned(),
                (min, max) if min == max => format!("{min} nodes"),
                (min, max) => format!("{min} to {max} nodes"),
            };
            let nearest = count.clamp(*min, *max);
            return Err(nodes_location
                .error(format!("this target supports {wanted}, not {count}; use --nodes {nearest}")));
        }
        let common = self.scope(options);
        let mut addresses: BTreeMap<String, &Name> = BTreeMap::new();
        for node in &cluster {
            let definition = self.node(&node.name);
            if membership.is_some() {
                let others = cluster.iter().filter(|other| other.name != node.name);
                let members = others.map(|other| other.name.clone()).collect();
                let scope = self.scope_of(node, &cluster, Path::new("data"), &common, Some(&members))?;
                self.spec(&definition, &scope)?;
            }
            let scope = self.scope_of(node, &cluster, Path::new("data"), &common, None)?;
            self.spec(&definition, &scope)?;
            client.check(&self.templates, &scope)?;
            client.role_probe(primary.as_ref(), &self.templates, &scope)?;
            primary.as_ref().map_or(Ok(()), |primary| primary.check(&self.templates, &scope))?;
            let started = self.started(&definition, scope, None)?;
            let own = [(Some(&client.address), Some(started.address), "client_ip")];
            let own = own.into_iter().chain([(membership.as_ref(), started.peer_url, "ip")]);
            for (text, address, name) in own {
                let (Some(text), Some(address)) = (text, address) else { continue };
                if let Some(other) = addresses.insert(address.clone(), &node.name) {
                    return Err(text.location.error(format!(
                        "{other} and {} have the same address `{address}`; use {{{{ node.{name} }}}} in it",
                        node.name
                    )));
                }
            }
        }
        // Overrides for nodes outside this cluster cannot be rendered, so only their syntax is checked.
        overrides.values().flat_map(NodeDefinition::templates).try_for_each(|text| self.templates.check(text))
    }
}

/// Returns made-up node addresses for validating templates.
fn placeholder_cluster(options: &TargetOptions) -> Vec<NodeAddress> {
    let address = |third, number: usize| IpAddr::V4(Ipv4Addr::new(10, 0, third, number as u8));
    let node = |number: usize| NodeAddress {
        name: format!("n{number}").as_str().into(),
        peer: address(0, number),
        client: address(1, number),
        log: None,
    };
    (1..=options.nodes.max(1)).map(node).collect()
}

fn option_error(error: FileError) -> OptionError {
    OptionError { reason: error.to_string() }
}

#[async_trait]
impl Target for FileTarget {
    fn name(&self) -> &str {
        &self.definition.name
    }

    fn summary(&self) -> &str {
        &self.definition.summary
    }

    fn workloads(&self) -> &[&'static str] {
        &self.definition.workloads
    }

    fn bugs(&self) -> Vec<Bug> {
        Vec::new()
    }

    fn nodes(&self) -> RangeInclusive<usize> {
        self.definition.nodes.clone()
    }

    fn elsewhere(&self) -> Option<Kind> {
        self.definition.client.endpoint_kind()
    }

    fn options(&self) -> Vec<TargetOption<'_>> {
        let options = self.definition.options.iter();
        options
            .map(|OptionDefinition { name, summary, secret, .. }| TargetOption {
                name,
                summary,
                secret: *secret,
            })
            .collect()
    }

    fn validate(&self, options: &TargetOptions) -> Result<(), OptionError> {
        for (name, value) in &options.options {
            let choice = self.definition.options.iter().find(|choice| choice.name == *name);
            if let Some(choice) = choice.filter(|c| !c.values.is_empty() && !c.values.contains(value)) {
                let reason = format!("--opt {name}={value}: expected one of: {}", choice.values.join(", "));
                return Err(OptionError { reason });
            }
        }
        self.check(options).map_err(option_error)
    }

    fn expect_clients(&self, clients: u32) {
        self.clients.store(clients, Relaxed);
    }

    fn missing(&self, options: &TargetOptions) -> Option<String> {
        let cluster = placeholder_cluster(options);
        let scope =
            self.scope_of(&cluster[0], &cluster, Path::new("data"), &self.scope(options), None).ok()?;
        let missing = self.definition.packages.iter().find_map(|(package, text)| {
            let alternatives = self.templates.render(text, &scope).ok()?;
            if alternatives.split(" | ").any(is_installed) {
                return None;
            }
            let program = alternatives.split(" | ").next()?;
            // An explicit path suggests that the user does not want the packaged program.
            let advice = format!("; install the package `{package}`");
            let advice = if program.contains('/') && !program.contains("/*/") { "" } else { advice.as_str() };
            Some(format!("cannot find `{program}`{advice}"))
        });
        missing.or_else(|| match self.spec(&self.node("n1"), &scope).ok()?.program {
            Program::Path(program) if !is_installed(&program.to_string_lossy()) => {
                Some(format!("cannot find the server program `{}`", program.display()))
            }
            _ => None,
        })
    }

    async fn digests(&self, cluster: &[NodeAddress]) -> Option<BTreeMap<Name, Result<String, String>>> {
        let started =
            cluster.iter().map(|node| self.last_start(&node.name)).collect::<Result<Vec<_>, _>>().ok()?;
        let Transport::Store(protocol) = &started.first()?.transport else { return None };
        let addresses: Vec<String> = started.iter().map(|started| started.address.clone()).collect();
        let digests = protocol.digests(&addresses).await?;
        Some(cluster.iter().map(|node| node.name.clone()).zip(digests).collect())
    }

    async fn describe(&self, node: &NodeAddress, _options: &TargetOptions) -> Option<ServerInfo> {
        let started = self.last_start(&node.name).ok()?;
        let Transport::Store(protocol) = &started.transport else { return None };
        protocol.describe(&started.address).await
    }

    fn tells_leaders(&self) -> bool {
        false
    }

    fn has_independent_servers(&self) -> bool {
        self.definition.independent_servers
    }

    fn elects_primary(&self) -> bool {
        self.definition.primary.is_some() || self.definition.client.reports_primary()
    }

    fn compares_and_sets(&self, _options: &TargetOptions) -> bool {
        self.definition.client.compares_and_sets()
    }

    fn misconfigured(&self) -> Option<String> {
        self.definition.primary.as_ref()?.defect()
    }

    fn ready_within(&self) -> Duration {
        let common = self.definition.node.ready_within.unwrap_or(READY_WITHIN);
        let overrides = self.definition.overrides.values().filter_map(|node| node.ready_within);
        overrides.chain([common]).max().unwrap_or(common)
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
        if let Some(ready) = started.ready.as_ref().filter(|_| !started.was_ready.load(Relaxed)) {
            ready.ask(started.log.lock().await.as_mut(), &self.base_dir).await?;
            started.was_ready.store(true, Relaxed);
        }
        let status = match &started.transport {
            Transport::Store(protocol) => probes::with_timeout(protocol.status(&started.address)).await?,
            Transport::Program(_) => {
                ReadyProbe::Tcp(started.address.clone()).ask(None, &self.base_dir).await?;
                NodeStatus { primary: false, term: None, leader: None, applied: None }
            }
        };
        let Some(primary) = &self.definition.primary else { return Ok(status) };
        let primary = primary.ask(&self.templates, &started.scope, &self.base_dir).await?;
        Ok(NodeStatus { primary, ..status })
    }

    fn has_client_program(&self) -> bool {
        self.definition.client.is_program()
    }

    fn access(&self, cluster: &[NodeAddress], options: &TargetOptions) -> Result<Access, String> {
        let common = self.scope(options);
        let scope = |node| self.scope_of(node, cluster, Path::new("data"), &common, None);
        let scopes: Result<Vec<_>, _> = cluster.iter().map(scope).collect();
        scopes
            .and_then(|scopes| self.definition.client.access(&self.templates, &scopes))
            .map_err(|e| e.to_string())
    }

    async fn open(
        &self,
        cluster: &[NodeAddress],
        home: usize,
        process: Process,
        options: &TargetOptions,
    ) -> Result<Box<dyn Client>, String> {
        let open = |at| -> Result<Box<dyn Client>, String> {
            Ok(match self.client(cluster, at, process, options)? {
                FileClient::Store(client) => client,
                FileClient::Program(client) => client,
            })
        };
        let scope = |node: &NodeAddress| match self.last_start(&node.name) {
            Ok(started) => Ok(started.scope.clone()),
            Err(_) => self.scope_of(node, cluster, Path::new("data"), &self.scope(options), None),
        };
        let Definition { client, primary, .. } = &self.definition;
        let probe = scope(cluster.get(home).ok_or("the cluster has no such node")?)
            .and_then(|scope| client.role_probe(primary.as_ref(), &self.templates, &scope));
        let Some(primary) = probe.map_err(|e| e.to_string())?.cloned() else { return open(home) };
        let mut nodes = Vec::new();
        for (at, node) in cluster.iter().enumerate() {
            let scope = scope(node).map_err(|e| e.to_string())?;
            nodes.push(Candidate { name: node.name.clone(), scope, client: open(at)? });
        }
        let probe = RoleProbe { primary, templates: Arc::clone(&self.templates), dir: self.base_dir.clone() };
        Ok(Box::new(PrimaryClient::new(nodes, home, probe, options.op_timeout)))
    }

    async fn try_client(&self, cluster: &[NodeAddress], options: &TargetOptions) -> Result<(), String> {
        // Use a process number that no workload client will reach.
        let process = Process::client(Process::MAX_CLIENT.into()).unwrap_or(Process::NEMESIS);
        match self.client(cluster, 0, process, options)? {
            // The status probe has already connected with this protocol.
            FileClient::Store(_) => Ok(()),
            FileClient::Program(mut client) => client.try_to_start().await,
        }
    }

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

    fn command_context(&self, cluster: &[NodeAddress], options: &TargetOptions) -> CommandContext {
        CommandContext { addresses: self.client_addresses(cluster), options: self.option_values(options) }
    }

    fn membership(&self) -> Option<&dyn Membership> {
        self.definition.membership.as_ref().map(|_| self as &dyn Membership)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn built_in_files_are_valid() {
        let names: Vec<String> = built_in().map(|target| format!("{}.toml", target.name())).collect();
        assert_eq!(names, BUILT_IN.iter().map(|(name, _)| *name).collect::<Vec<_>>());
        for target in built_in() {
            let nodes = *target.definition.nodes.start();
            assert_eq!(target.validate(&TargetOptions { nodes, ..TargetOptions::default() }), Ok(()));
        }
    }
}
