//! The top-level fields of a target file. `docs/own/target-files.md` documents each field.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use serving::internal::CollectTree;
use workloads::internal::{Field, FileError, Location, Text};

use super::changed_settings::ChangedSettings;
use super::client::ClientDefinition;
use super::cluster::ClusterDefinition;
use super::host_names;
use super::members::MembershipDefinition;
use super::node::{NodeDefinition, node_name};
use super::option::{self, OptionDefinition};
use super::probes::Primary;
use super::scenario::{self, Scenarios};
use super::template::Peers;
use super::workload_defaults::WorkloadDefaults;
use crate::adapter::HuntSettings;
use crate::types::{Availability, OwnWorkloads};

const MAX_NODES: usize = 1000;
const MAX_NAME_BYTES: usize = 40;

const FIELDS: &[&str] = &[
    "name",
    "summary",
    "workloads",
    "workload",
    scenario::TABLE,
    scenario::API_OPERATIONS,
    "workload_defaults",
    "changed_settings",
    "min_nodes",
    "max_nodes",
    "default_nodes",
    "independent_servers",
    "redelivers_within",
    "ports",
    "options",
    "peers",
    "node",
    "nodes",
    "role",
    "cluster",
    "client",
    "primary",
    "membership",
    "packages",
    "fault",
    "version",
    "hunt",
    "availability",
];

/// A parsed target file whose templates have not been rendered yet.
#[derive(Debug)]
pub struct Definition {
    pub name: String,
    pub summary: String,
    pub workloads: Vec<&'static str>,
    pub own_workloads: OwnWorkloads,
    pub(super) scenarios: Arc<Scenarios>,
    pub workload_defaults: WorkloadDefaults,
    pub changed_settings: ChangedSettings,
    pub default_nodes: Option<usize>,
    /// The supported cluster sizes.
    pub nodes: RangeInclusive<usize>,
    pub nodes_location: Location,
    /// Whether the servers never communicate with each other.
    pub independent_servers: bool,
    pub redelivers_within: Duration,
    pub availability: Availability,
    pub uses_host_names: bool,
    pub ports: BTreeMap<String, u16>,
    pub options: Vec<OptionDefinition>,
    pub peers: Option<Peers>,
    pub node: NodeDefinition,
    /// The `[nodes.NAME]` tables, by node name.
    pub overrides: BTreeMap<String, NodeDefinition>,
    pub cluster: ClusterDefinition,
    pub client: ClientDefinition,
    pub primary: Option<Arc<Primary>>,
    pub membership: Option<MembershipDefinition>,
    /// The required Debian packages, each with a program or file that it installs.
    pub packages: Vec<(String, Text)>,
    /// The command that prints the version of the system.
    pub version: Vec<Text>,
    pub hunt: HuntSettings,
    /// Present if a platform starts the servers.
    pub(super) containers: Option<Containers>,
}

/// The part of a file in which the roles of a service differ.
pub(super) struct Servers {
    pub node: NodeDefinition,
    pub client: ClientDefinition,
    pub sizes: RangeInclusive<usize>,
    pub sizes_location: Location,
}

/// What a target file says about its Compose project.
#[derive(Debug, Default)]
pub struct ComposeFields {
    /// The directory or the files, relative to the working directory.
    pub paths: Vec<PathBuf>,
    /// The services and mounts to leave out.
    pub without: Vec<String>,
    /// Whether the data in its bind mounts stays out of the copy.
    pub starts_empty: bool,
}

/// What a target file says about its containers.
#[derive(Debug, Default)]
pub(super) struct Containers {
    pub(super) project: ComposeFields,
    /// The service that the clients talk to.
    pub(super) service: Option<Text>,
}

impl Definition {
    /// Parses a target file located in `base_dir`, stopping at the first error.
    pub fn read(top: &Field, source: &str, base_dir: &Path) -> Result<Self, FileError> {
        top.table(FIELDS)?;
        if let Some(roles) = top.get("role") {
            return Err(roles.at.error("only the `stormglass` program reads a file with roles"));
        }
        let remedy = match top.get("hunt").and_then(Field::as_text) {
            Some(_) => "this is the file of a hunt, so run it with `stormglass suite`",
            None => "add a [node] table with command = \"…\"",
        };
        let node = top.required("node", remedy)?;
        let client = top.required("client", "add a [client] table, for example with protocol = \"redis\"")?;
        let client = ClientDefinition::read(client)?;
        let (sizes, sizes_location) = sizes(top)?;
        let node = NodeDefinition::read_common(node, base_dir)?;
        Self::with_servers(top, source, base_dir, Servers { node, client, sizes, sizes_location })
    }

    /// Parses the rest of the file.
    pub(super) fn with_servers(
        top: &Field,
        source: &str,
        base_dir: &Path,
        servers: Servers,
    ) -> Result<Self, FileError> {
        let Servers { node, client, sizes: nodes, sizes_location: nodes_location } = servers;
        let mut offered = client.workloads();
        // One server has no replica to compare with. Released files for Redis and client programs may name it anyway.
        let may_compare = *nodes.end() > 1 || client.driver().is_none_or(|driver| driver.name == "redis");
        offered.retain(|name| *name != "convergence" || may_compare);
        let scenarios = if client.is_used() { Scenarios::read(top)? } else { Scenarios::default() };
        if !scenarios.is_empty() {
            // A program with the functions of scenarios need not know any other operation.
            offered.retain(|_| !client.is_program());
        } else if offered.is_empty() && client.http().is_some() {
            return Err(top.get("client").unwrap_or(top).at.error(
                "these requests support no workload; define `read` and `write` (and optionally `cas`) \
                 for registers, `add` and `elements` for a set, or a [scenario.NAME] table",
            ));
        }
        let own_workloads = OwnWorkloads::read(top, base_dir, offered)?;
        let mut options = top.each_of("options", option::read)?;
        let cluster = ClusterDefinition::read(top.get("cluster"), source, base_dir)?;
        cluster.setup.iter().flat_map(|step| &step.secrets).try_for_each(|it| it.declare(&mut options))?;
        let overrides = top.each_of("nodes", |name, field| {
            Ok((node_name(name, field)?, NodeDefinition::read(field, base_dir, &node)?))
        })?;
        Ok(Definition {
            name: name(top)?,
            summary: summary(top)?,
            workloads: own_workloads.offered(top)?,
            own_workloads,
            scenarios: Arc::new(scenarios),
            workload_defaults: WorkloadDefaults::read(top)?,
            changed_settings: ChangedSettings::read(top)?,
            default_nodes: default_nodes(top, &nodes)?,
            nodes,
            nodes_location,
            independent_servers: independent_servers(source, top, &client)?,
            redelivers_within: redelivers_within(top)?,
            availability: Availability::read(top)?,
            uses_host_names: host_names::are_used(source),
            packages: top.each_of("packages", |name, field| Ok((name.to_owned(), field.text()?)))?,
            ports: top.each_of("ports", port)?.into_iter().collect_map(),
            version: top.texts_of("version")?.unwrap_or_default(),
            hunt: super::hunt::read(top, &options)?,
            options,
            containers: None,
            peers: top.optional("peers", peers)?,
            overrides: overrides.into_iter().collect_map(),
            node,
            cluster,
            membership: top.optional("membership", |field| MembershipDefinition::read(field, &client))?,
            client,
            primary: top.optional("primary", |field| Primary::read(field).map(Arc::new))?,
        })
    }
}

/// Reads or infers `independent_servers`. Servers count as independent if they are configured alike, no
/// template refers to peers, and the client is a program (no built-in client combines several servers).
/// The rule is conservative, because a wrong `true` disables partitions of remote nodes.
fn independent_servers(source: &str, top: &Field, client: &ClientDefinition) -> Result<bool, FileError> {
    if let Some(field) = top.get("independent_servers") {
        return field.flag();
    }
    let expressions = [("{{", "}}"), ("{%", "%}")].into_iter().flat_map(|(open, close)| {
        source.split(open).skip(1).filter_map(move |rest| rest.split(close).next())
    });
    let mut words =
        expressions.flat_map(|expression| expression.split(|c: char| !c.is_alphanumeric() && c != '_'));
    let may_replicate = words.any(|word| ["ip", "nodes", "peers", "name", "index"].contains(&word))
        || host_names::names_a_node(source)
        || ["primary", "nodes", "cluster"].into_iter().any(|table| top.get(table).is_some());
    Ok(client.is_program() && !may_replicate)
}

/// Returns the supported cluster sizes and the location of the field that limits them.
pub(super) fn sizes(top: &Field) -> Result<(RangeInclusive<usize>, Location), FileError> {
    let min = top.optional("min_nodes", |field| field.within(1..=MAX_NODES))?.unwrap_or(1);
    let max = top.optional("max_nodes", |field| field.within(1..=MAX_NODES))?.unwrap_or(MAX_NODES);
    let location = top.get("max_nodes").or(top.get("min_nodes")).unwrap_or(top).at.clone();
    if min > max {
        return Err(location.error(format!("max_nodes ({max}) is less than min_nodes ({min})")));
    }
    Ok((min..=max, location))
}

pub(super) fn default_nodes(top: &Field, sizes: &RangeInclusive<usize>) -> Result<Option<usize>, FileError> {
    top.optional("default_nodes", |field| field.within(sizes.clone()))
}

/// Reads the target's name, which is also used as a directory name. The default is that of the file.
pub(super) fn name(top: &Field) -> Result<String, FileError> {
    let stem = top.at.file.file_stem().unwrap_or_default().to_string_lossy();
    let name = top.optional("name", Field::string)?.unwrap_or(&stem);
    let plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-' || c == '_';
    if !name.is_empty() && name.len() <= MAX_NAME_BYTES && name.chars().all(plain) {
        return Ok(name.to_owned());
    }
    let reason = format!(
        "`{name}` is not a valid target name; use up to {MAX_NAME_BYTES} lowercase letters, digits, - and _"
    );
    Err(match top.get("name") {
        Some(field) => field.at.error(reason),
        None => top.at.error(format!("{reason} in name = \"…\"")),
    })
}

pub(super) fn summary(top: &Field) -> Result<String, FileError> {
    let summary = top.optional("summary", Field::string)?;
    Ok(summary.map_or_else(|| format!("defined in {}", top.at.file.display()), str::to_owned))
}

fn port(name: &str, field: &Field) -> Result<(String, u16), FileError> {
    Ok((name.to_owned(), field.within(1..=u16::MAX)?))
}

fn peers(field: &Field) -> Result<Peers, FileError> {
    let table = field.table(&["each", "join", "with_self"])?;
    Ok(Peers {
        each: table
            .required("each", "set it to the format of one peer, such as \"{{ peer.ip }}:7000\"")?
            .text()?,
        join: table.text_of("join")?.map_or_else(|| ",".to_owned(), |join| join.text),
        with_self: table.flag_or("with_self", false)?,
    })
}

pub(super) fn redelivers_within(top: &Field) -> Result<Duration, FileError> {
    Ok(top.duration_of("redelivers_within", durations::POSITIVE)?.unwrap_or_default())
}
