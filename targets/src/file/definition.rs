//! The top-level fields of a target file. `docs/own/target-files.md` documents each field.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use toml::Spanned;
use toml::de::DeTable;

use super::changed_settings::ChangedSettings;
use super::client::ClientDefinition;
use super::cluster::ClusterDefinition;
use super::fields::{Field, FileError, Location, Source, Table, Text};
use super::host_names;
use super::members::MembershipDefinition;
use super::node::{NodeDefinition, node_name};
use super::option::{self, OptionDefinition};
use super::probes::{Primary, seconds};
use super::template::Peers;
use super::workload_defaults::WorkloadDefaults;
use crate::adapter::HuntSettings;
use crate::types::OwnWorkloads;

const MAX_NODES: i64 = 1000;
const MAX_REDELIVERY_SECONDS: i64 = 86_400;
const MAX_NAME_BYTES: usize = 40;

const FIELDS: &[&str] = &[
    "name",
    "summary",
    "workloads",
    "workload",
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
    "cluster",
    "client",
    "primary",
    "membership",
    "packages",
    "fault",
    "version",
    "hunt",
];

/// A parsed target file whose templates have not been rendered yet.
#[derive(Debug)]
pub struct Definition {
    pub name: String,
    pub summary: String,
    pub workloads: Vec<&'static str>,
    pub own_workloads: OwnWorkloads,
    pub workload_defaults: WorkloadDefaults,
    pub changed_settings: ChangedSettings,
    pub default_nodes: Option<usize>,
    /// The supported cluster sizes.
    pub nodes: RangeInclusive<usize>,
    pub nodes_location: Location,
    /// Whether the servers never communicate with each other.
    pub independent_servers: bool,
    pub redelivers_within: Duration,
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
}

impl Definition {
    /// Parses a target file located in `base_dir`, stopping at the first error.
    pub fn read(source: &Source, table: &Spanned<DeTable>, base_dir: &Path) -> Result<Self, FileError> {
        let top = Table::whole(source, table.get_ref());
        top.reject_unknown(FIELDS)?;
        let node = top.required("node", "add a [node] table with command = \"…\"")?;
        let client = top.required("client", "add a [client] table, for example with protocol = \"redis\"")?;
        let client = ClientDefinition::read(&client)?;
        let (nodes, nodes_location) = sizes(&top)?;
        let mut offered = client.workloads();
        // One server has no replica to compare with. Released files for Redis and client programs may name it anyway.
        let may_compare = *nodes.end() > 1 || client.driver().is_none_or(|driver| driver.name == "redis");
        offered.retain(|name| *name != "convergence" || may_compare);
        let own_workloads = OwnWorkloads::read(source, &top, base_dir, offered)?;
        let node = NodeDefinition::read_common(&node, base_dir)?;
        let mut options = top.each("options", option::read)?;
        let cluster = ClusterDefinition::read(top.field("cluster"), source, base_dir)?;
        cluster.setup.iter().flat_map(|step| &step.secrets).try_for_each(|it| it.declare(&mut options))?;
        Ok(Definition {
            name: match top.text("name")? {
                Some(text) => name(&text)?,
                None => name_of_file(source, &top.location)?,
            },
            summary: match top.text("summary")? {
                Some(summary) => summary.text,
                None => format!("defined in {}", source.file.display()),
            },
            workloads: own_workloads.offered(&top)?,
            own_workloads,
            workload_defaults: WorkloadDefaults::read(&top)?,
            changed_settings: ChangedSettings::read(&top)?,
            default_nodes: default_nodes(&top, &nodes)?,
            nodes,
            nodes_location,
            independent_servers: independent_servers(source, &top, &client)?,
            redelivers_within: redelivers_within(&top)?,
            uses_host_names: host_names::are_used(source.text),
            packages: top.each("packages", |name, field| Ok((name.to_owned(), field.text()?)))?,
            ports: top.map_of("ports", port)?,
            version: top.texts("version")?.unwrap_or_default(),
            hunt: super::hunt::read(&top, &options)?,
            options,
            peers: top.field("peers").map(|field| peers(&field)).transpose()?,
            overrides: top.map_of("nodes", |name, field| {
                Ok((node_name(name, field)?, NodeDefinition::read(field, base_dir, &node)?))
            })?,
            node,
            cluster,
            membership: top
                .field("membership")
                .map(|field| MembershipDefinition::read(&field, &client))
                .transpose()?,
            client,
            primary: top.field("primary").map(|field| Primary::read(&field).map(Arc::new)).transpose()?,
        })
    }
}

/// Reads or infers `independent_servers`. Servers count as independent if they are configured alike, no
/// template refers to peers, and the client is a program (no built-in client combines several servers).
/// The rule is conservative, because a wrong `true` disables partitions of remote nodes.
fn independent_servers(source: &Source, top: &Table, client: &ClientDefinition) -> Result<bool, FileError> {
    if let Some(field) = top.field("independent_servers") {
        return field.flag();
    }
    let expressions = [("{{", "}}"), ("{%", "%}")].into_iter().flat_map(|(open, close)| {
        source.text.split(open).skip(1).filter_map(move |rest| rest.split(close).next())
    });
    let mut words =
        expressions.flat_map(|expression| expression.split(|c: char| !c.is_alphanumeric() && c != '_'));
    let may_replicate = words.any(|word| ["ip", "nodes", "peers", "name", "index"].contains(&word))
        || host_names::names_a_node(source.text)
        || ["primary", "nodes", "cluster"].into_iter().any(|table| top.field(table).is_some());
    Ok(client.is_program() && !may_replicate)
}

/// Returns the supported cluster sizes and the location of the field that limits them.
pub(super) fn sizes(top: &Table) -> Result<(RangeInclusive<usize>, Location), FileError> {
    let bound = |name: &str, default: i64| match top.field(name) {
        Some(field) => field.number(1..=MAX_NODES, "number of nodes"),
        None => Ok(default),
    };
    let (min, max) = (bound("min_nodes", 1)?, bound("max_nodes", MAX_NODES)?);
    let size_field = top.field("max_nodes").or_else(|| top.field("min_nodes"));
    let location = size_field.map_or_else(|| top.location.clone(), |field| field.location);
    if min > max {
        return Err(location.error(format!("max_nodes ({max}) is less than min_nodes ({min})")));
    }
    Ok((min as usize..=max as usize, location))
}

pub(super) fn default_nodes(top: &Table, sizes: &RangeInclusive<usize>) -> Result<Option<usize>, FileError> {
    let sizes = *sizes.start() as i64..=*sizes.end() as i64;
    let number =
        top.field("default_nodes").map(|field| field.number(sizes, "number of nodes")).transpose()?;
    Ok(number.map(|number| number as usize))
}

/// Validates a target name, which is also used as a directory name.
pub(super) fn name(text: &Text) -> Result<String, FileError> {
    let plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-' || c == '_';
    if !text.text.is_empty() && text.text.len() <= MAX_NAME_BYTES && text.text.chars().all(plain) {
        return Ok(text.text.clone());
    }
    let allowed = format!("use up to {MAX_NAME_BYTES} lowercase letters, digits, - and _");
    Err(text.location.error(format!("`{}` is not a valid target name; {allowed}", text.text)))
}

pub(super) fn name_of_file(source: &Source, location: &Location) -> Result<String, FileError> {
    let stem = source.file.file_stem().unwrap_or_default().to_string_lossy().into_owned();
    name(&Text { text: stem, location: location.clone() })
        .map_err(|error| location.error(format!("{} in name = \"…\"", error.reason)))
}

fn port(name: &str, field: &Field) -> Result<(String, u16), FileError> {
    let number = field.number(1..=i64::from(u16::MAX), "port")?;
    Ok((name.to_owned(), u16::try_from(number).unwrap_or_default()))
}

fn peers(field: &Field) -> Result<Peers, FileError> {
    let table = field.table_of(&["each", "join", "with_self"])?;
    Ok(Peers {
        each: table
            .required("each", "set it to the format of one peer, such as \"{{ peer.ip }}:7000\"")?
            .text()?,
        join: table.text("join")?.map_or_else(|| ",".to_owned(), |join| join.text),
        with_self: table.flag("with_self")?,
    })
}

pub(super) fn redelivers_within(top: &Table) -> Result<Duration, FileError> {
    Ok(seconds(top, "redelivers_within", MAX_REDELIVERY_SECONDS)?.unwrap_or_default())
}
