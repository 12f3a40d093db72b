//! Targets defined by a TOML file that says how to start the servers and how to connect to them.
//!
//! [`load`] parses a file, and `docs/own/target-files.md` documents the format. Validation renders every template
//! for every node before any server starts.
//!
//! | Module | Contents |
//! |---|---|
//! | `definition`, `node`, `option` | the parsed file |
//! | `surroundings` | what a file gets from the place where it runs |
//! | `template` | template rendering and variables |
//! | `validate` | the checks before a run |
//! | `adapter` | the interface to the harness |
//! | `launch`, `stages` | the processes of a node |
//! | `host_names` | node names that serve as host names |
//! | `probes`, `command` | readiness and primary probes |
//! | `cluster`, `step`, `keep`, `formation` | the `[cluster]` table, and performing its steps |
//! | `secret` | secret options that the setup sets |
//! | `client`, `http`, `open`, `role_probe` | the `[client]` table and its clients |
//! | `request`, `scenario`, `own_requests` | one request; the `[scenario.NAME]` tables; their interface to the harness |
//! | `faults` | the `[fault.NAME]` tables |
//! | `own_workloads`, `workload_defaults` | the file's workloads, and what the system guarantees |
//! | `changed_settings` | how the servers differ from their defaults |
//! | `hunt` | what a hunt may do to the system |
//! | `restart` | restart policies |
//! | `service` | a file with `[role.NAME]` tables |
//! | `attached` | containers and pods, with the clients of a file or a built-in target |
//! | `stepped` | a file with a `[simulation]` table |
//! | `members` | membership changes |

mod adapter;
pub(crate) mod attached;
mod changed_settings;
mod client;
mod cluster;
mod command;
mod definition;
mod faults;
mod formation;
mod host_names;
mod http;
mod hunt;
mod keep;
mod launch;
mod members;
mod node;
mod open;
mod option;
mod own_requests;
mod own_workloads;
mod probes;
mod request;
mod restart;
mod role_probe;
mod scenario;
mod secret;
pub(crate) mod service;
mod stages;
mod step;
mod stepped;
pub(crate) mod surroundings;
mod template;
mod validate;
mod workload_defaults;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use checkers::Name;
use serving::internal::CollectTree;
use workloads::internal::Field;
pub use workloads::internal::{FileError, Location};

use crate::io::user_file::{self, CONFIG_MIB};
pub use crate::types::Stage;
use crate::types::{NodeAddress, OptionError, TargetOptions};
use client::Transport;
#[doc(hidden)]
pub use definition::ComposeFields;
use definition::Definition;
pub use faults::load_faults;
use node::NodeDefinition;
use probes::{LogWatch, ReadyProbe};
use template::{Scope, Templates};

#[doc(hidden)]
pub use crate::compat::file::*;

/// A target defined by a file.
pub struct FileTarget {
    definition: Definition,
    is_built_in: bool,
    templates: Arc<Templates>,
    /// The directory that contains the file.
    base_dir: PathBuf,
    started: Mutex<BTreeMap<Name, Arc<Started>>>,
    clients: AtomicU32,
    /// Whether the starts of servers create the cluster.
    bootstrap: AtomicBool,
    /// Why the `ready` command, or one of `[membership]`, cannot run.
    defect: OnceLock<String>,
    /// The setup steps that keep failing.
    notices: Mutex<Vec<String>>,
    /// The secret options that the setup has set.
    setup_values: Mutex<BTreeMap<String, String>>,
    /// The file for the output of steps.
    setup_log: OnceLock<PathBuf>,
    generations: Mutex<BTreeMap<Name, members::Generation>>,
    /// What the command `list` of `[membership]` has last confirmed.
    last_members: Mutex<Option<members::Listed>>,
    /// What the `version` command has printed.
    version: tokio::sync::OnceCell<Option<String>>,
    /// The variable `roles`, if this is one role of a service.
    roles: Mutex<Option<minijinja::Value>>,
    /// The variable `found_ports`, if the servers are containers.
    found_ports: Mutex<Option<minijinja::Value>>,
    /// The defaults of options that configure only servers, if those are containers.
    fixed_options: Vec<(String, String)>,
}

/// The state for probing a node. Each start replaces it.
struct Started {
    address: String,
    /// The node's name among the members, if the file has `[membership]`.
    peer_url: Option<String>,
    scope: Scope,
    stages: Option<Arc<[Stage]>>,
    /// The same without `bootstrap`, for a process that restarts while the first server still runs.
    later_stages: Option<Arc<[Stage]>>,
    ready: Option<ReadyProbe>,
    /// Whether the readiness probe has passed since this start. If so, it is not repeated.
    was_ready: AtomicBool,
    /// How many steps of `after_start` have succeeded since this start. It is locked while one runs.
    steps_done: tokio::sync::Mutex<usize>,
    /// What the start was rendered from. It is `None` during validation.
    request: Option<StartRequest>,
    transport: Transport,
    log: tokio::sync::Mutex<Option<LogWatch>>,
}

struct StartRequest {
    node: NodeAddress,
    cluster: Vec<NodeAddress>,
    data_dir: PathBuf,
    options: TargetOptions,
}

/// Reads and parses a target file.
///
/// # Errors
/// Fails if the file is unreadable or invalid. The error names the line and the field.
pub fn load(path: &Path) -> Result<FileTarget, FileError> {
    let (text, base_dir) = read_file(path)?;
    FileTarget::read(&Field::from_toml(path, &text)?, &text, base_dir)
}

/// Like [`load`], and also reads a file with roles, for containers, or with a `[simulation]` table.
pub(crate) fn load_any(
    path: &Path,
    built_in: service::BuiltIn,
) -> Result<Arc<dyn crate::adapter::Adapter>, FileError> {
    let (text, base_dir) = read_file(path)?;
    let top = Field::from_toml(path, &text)?;
    if top.get(stepped::TABLE).is_some() {
        return Ok(Arc::new(stepped::SteppedTarget::read(&top, &base_dir)?));
    }
    if top.get(service::TABLE).is_some() {
        return Ok(Arc::new(service::ServiceTarget::read(&top, &text, &base_dir, built_in)?));
    }
    if attached::clients::describes_containers(&top) {
        return Ok(Arc::new(FileTarget::of_containers(&top, &text, base_dir)?));
    }
    Ok(Arc::new(FileTarget::read(&top, &text, base_dir)?))
}

/// Returns what a target file says about its Compose project.
pub(crate) fn compose_fields(path: &Path) -> Option<ComposeFields> {
    let may_have = |text: &str| ["compose", "service"].iter().any(|field| text.contains(field));
    let (text, base_dir) = read_file(path).ok().filter(|(text, _)| may_have(text))?;
    let top = Field::from_toml(path, &text).ok()?;
    Some(FileTarget::of_containers(&top, &text, base_dir).ok()?.definition.containers?.project)
}

/// Returns whether a target file has a `[simulation]` table.
pub(crate) fn is_stepped(path: &Path) -> bool {
    let has_table =
        |text: &str| Field::from_toml(path, text).is_ok_and(|it| it.get(stepped::TABLE).is_some());
    read_file(path).is_ok_and(|(text, _)| text.contains(stepped::TABLE) && has_table(&text))
}

/// Returns the text of a file and its directory.
fn read_file(path: &Path) -> Result<(String, PathBuf), FileError> {
    let whole = Location::of_file(path);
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
        let top = Field::from_toml(Path::new(name), text).ok()?;
        Some(FileTarget { is_built_in: true, ..FileTarget::read(&top, text, base_dir.clone()).ok()? })
    })
}

impl FileTarget {
    fn read(top: &Field, source: &str, base_dir: PathBuf) -> Result<Self, FileError> {
        Ok(Self::of(Definition::read(top, source, &base_dir)?, base_dir))
    }

    fn of(definition: Definition, base_dir: PathBuf) -> Self {
        FileTarget {
            definition,
            is_built_in: false,
            templates: Arc::default(),
            base_dir,
            started: Mutex::default(),
            clients: AtomicU32::new(1),
            bootstrap: AtomicBool::new(true),
            defect: OnceLock::new(),
            notices: Mutex::default(),
            setup_values: Mutex::default(),
            setup_log: OnceLock::new(),
            generations: Mutex::default(),
            last_members: Mutex::default(),
            version: tokio::sync::OnceCell::new(),
            roles: Mutex::default(),
            found_ports: Mutex::default(),
            fixed_options: Vec::new(),
        }
    }

    fn set_roles(&self, roles: &serde_json::Value) {
        let roles = minijinja::Value::from(minijinja::value::Serde(roles));
        *self.roles.lock().unwrap_or_else(PoisonError::into_inner) = Some(roles);
    }

    /// Returns the value of every option, with defaults and the values from the setup applied.
    fn option_values(&self, options: &TargetOptions) -> BTreeMap<String, String> {
        let defaults = self.definition.options.iter().map(|option| (&option.name, &option.default));
        let given = options.options.iter().map(|(name, value)| {
            let option = self.definition.options.iter().find(|option| option.name == *name);
            (name, option.and_then(|option| option.listed(value)).unwrap_or(value))
        });
        let values = defaults.chain(given).map(|(name, value)| (name.clone(), value.clone()));
        values.chain(self.fixed_options.clone()).chain(self.setup_values().clone()).collect_map()
    }

    /// Returns the template variables that all nodes share.
    fn scope(&self, options: &TargetOptions) -> Scope {
        let mut added = vec![
            ("clients", self.clients.load(Relaxed).into()),
            ("bootstrap", self.bootstrap.load(Relaxed).into()),
        ];
        added.extend(surroundings::variables());
        let roles = self.roles.lock().unwrap_or_else(PoisonError::into_inner).clone();
        added.extend(roles.map(|roles| ("roles", roles)));
        let ports = self.found_ports.lock().unwrap_or_else(PoisonError::into_inner).clone();
        added.extend(ports.map(|ports| ("found_ports", ports)));
        Scope::common(&self.base_dir, &self.definition.ports, &self.option_values(options), options.seed)
            .with(added)
    }

    fn scope_of(
        &self,
        node: &NodeAddress,
        cluster: &[NodeAddress],
        data: &Path,
        common: &Scope,
        members: Option<&BTreeSet<Name>>,
    ) -> Result<Scope, FileError> {
        let generation = self.generations().get(&node.name).map_or(0, |it| it.number);
        let common = common.with([("generation", generation.into())]);
        common.of_node(node, cluster, data, &self.templates, self.definition.peers.as_ref(), members)
    }

    fn node(&self, name: &str) -> NodeDefinition {
        let common = &self.definition.node;
        // As the role `db` of a service, the file's `n2` is called `db-2`.
        let own_name =
            name.rsplit_once('-').map_or_else(|| name.to_owned(), |(_, number)| format!("n{number}"));
        self.definition.overrides.get(&own_name).map_or_else(|| common.clone(), |own| own.merged_with(common))
    }

    fn last_start(&self, node: &Name) -> Result<Arc<Started>, String> {
        let all = self.started.lock().unwrap_or_else(PoisonError::into_inner);
        all.get(node).cloned().ok_or_else(|| format!("{node} was never started"))
    }
}

fn option_error(error: FileError) -> OptionError {
    OptionError { reason: error.to_string() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::adapter::Adapter;

    #[test]
    fn built_in_files_are_valid() {
        let names: Vec<String> = built_in().map(|target| format!("{}.toml", target.about().name)).collect();
        assert_eq!(names, BUILT_IN.iter().map(|(name, _)| *name).collect::<Vec<_>>());
        for target in built_in() {
            let nodes = *target.definition.nodes.start();
            assert_eq!(target.validate(&TargetOptions { nodes, ..TargetOptions::default() }), Ok(()));
        }
    }
}
