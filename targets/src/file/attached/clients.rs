//! Reads a target file for its clients alone, because a platform starts the servers.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError};

use workloads::internal::{Field, FileError};

use crate::clients::driver::{ANY_OR_PRIMARY, RUN_NAME, TLS_FIELDS};
use crate::clients::product::Product;
use crate::clients::product::shape::Shape;
use crate::clients::protocol::Protocol;
use crate::file::changed_settings::ChangedSettings;
use crate::file::client::{ClientDefinition, Transport};
use crate::file::cluster::ClusterDefinition;
use crate::file::definition::{ComposeFields, Containers, Definition, Servers, sizes};
use crate::file::node::NodeDefinition;
use crate::file::option::OptionDefinition;
use crate::file::{BUILT_IN, FileTarget, scenario};
use crate::types::NodeAddress;

/// The name of [`bare_project`].
pub const BARE_PROJECT: &str = "compose";
const COMPOSE: &str = "compose";
const SERVICE: &str = "service";
const TOP_FIELDS: &[&str] = &[
    COMPOSE,
    "without",
    "data",
    "name",
    "summary",
    "workloads",
    "workload",
    scenario::TABLE,
    scenario::API_OPERATIONS,
    "workload_defaults",
    "redelivers_within",
    "ports",
    "options",
    "client",
    "primary",
    "fault",
    "hunt",
    "availability",
];
/// The fields of `[client]` in which containers differ from the servers of a built-in target, with their summaries.
const FOUND_FIELDS: [(&str, &str); 4] = [
    ("user", "user name; by default, that in the server's settings"),
    ("password", "password, or env:NAME or file:PATH; by default, that in the server's settings"),
    ("token", "token, or env:NAME or file:PATH; by default, that in the server's settings"),
    ("database", "name of the database"),
];
const TLS_SUMMARIES: [&str; 4] = [
    "whether to use TLS: true or false; by default, only if the server requires it or a file is given",
    "PEM file of trusted CA certificates; by default, those in the server's settings",
    "PEM file with the client certificate",
    "PEM file with the client's private key",
];

fn built_in(name: &str) -> Option<Definition> {
    let (file, text) =
        BUILT_IN.iter().find(|(file, _)| Path::new(file).file_stem() == Some(name.as_ref()))?;
    let top = Field::from_toml(Path::new(file), text).ok()?;
    Some(FileTarget::clients_of(&top, text, PathBuf::new()).ok()?.definition)
}

pub(super) fn protocol_of_built_in(name: &str) -> Option<&'static str> {
    Some(built_in(name)?.client.driver()?.name)
}

/// Makes a field of `[client]` follow a new option.
fn add_option(definition: &mut Definition, field: &'static str, summary: &str) {
    let name = field.replace('_', "-");
    let earlier = definition.client.replace_field(field, format!("{{{{ opt['{name}'] }}}}"));
    definition.options.push(OptionDefinition {
        default: if earlier.contains("{{") { String::new() } else { earlier },
        summary: summary.to_owned(),
        values: if field == "tls" { ["", "true", "false"].map(str::to_owned).to_vec() } else { Vec::new() },
        secret: matches!(field, "password" | "token"),
        name,
    });
}

/// Chooses the workloads and the reads for the servers that the deployment has.
fn suit_shape(definition: &mut Definition, product: &Product, shape: &Shape) {
    let changes = (product.client_changes)(shape);
    if let Some(driver) = changes.driver {
        definition.client.replace_driver(driver);
    }
    if let Some(workloads) = changes.workloads {
        definition.workloads = workloads.to_vec();
    }
    if let Some(first) = changes.default_workload {
        definition.workloads.sort_by_key(|workload| *workload != first);
    }
    if changes.follows_primary {
        definition.client.follow_option_reads();
        definition.options.retain(|option| option.name != "reads");
        definition.options.push(OptionDefinition {
            name: "reads".to_owned(),
            default: "primary".to_owned(),
            summary: "whether replicas serve reads: primary (default) or any".to_owned(),
            values: ANY_OR_PRIMARY.map(str::to_owned).to_vec(),
            secret: false,
        });
    }
    for &(field, template) in changes.fields {
        definition.client.replace_field(field, template.to_owned());
    }
    if let Some(name) = &shape.run_name {
        definition.client.replace_field(RUN_NAME, name.clone());
    }
}

/// Returns whether a file describes containers, and so starts no server.
pub(in crate::file) fn describes_containers(top: &Field) -> bool {
    top.get(COMPOSE).is_some() || top.get("client").is_some_and(|client| client.get(SERVICE).is_some())
}

impl FileTarget {
    /// Reads a file that [describes containers](describes_containers).
    pub(in crate::file) fn of_containers(
        top: &Field,
        source: &str,
        base_dir: PathBuf,
    ) -> Result<Self, FileError> {
        top.table(TOP_FIELDS)?;
        let client = ClientDefinition::table_in(top, SERVICE)?;
        let service = client
            .map(|client| client.required(SERVICE, "set it to the service that serves clients")?.text())
            .transpose()?;
        let dir = top.at.file.parent().unwrap_or(Path::new(""));
        let items = |name: &str| top.get(name).map_or(&[][..], Field::items).iter().map(Field::string);
        let starts_empty = top.optional("data", |field| field.choice(&[("empty", true), ("copy", false)]))?;
        let project = ComposeFields {
            paths: items(COMPOSE).map(|path| Ok(dir.join(path?))).collect::<Result<_, FileError>>()?,
            without: items("without").map(|part| part.map(str::to_owned)).collect::<Result<_, _>>()?,
            starts_empty: starts_empty.unwrap_or(false),
        };
        let client = match client {
            Some(client) => ClientDefinition::read_of_service(client, SERVICE)?,
            None => ClientDefinition::absent(None, &top.at),
        };
        let mut definition = without_servers(top, source, &base_dir, client)?;
        definition.containers = Some(Containers { project, service });
        Ok(FileTarget::of(definition, base_dir))
    }

    /// Reads any other file without roles, and leaves out how it starts its servers.
    pub(super) fn clients_of(top: &Field, source: &str, base_dir: PathBuf) -> Result<Self, FileError> {
        let mut definition = Definition::read(top, source, &base_dir)?;
        drop_servers(&mut definition);
        Ok(FileTarget::of(definition, base_dir))
    }

    /// The same for a built-in file. Its clients get a login, and use the ports that are found.
    pub(super) fn clients_of_built_in(name: &str, shape: &Shape) -> Option<Self> {
        let mut definition = built_in(name)?;
        let driver = definition.client.driver()?;
        let product = Product::of(driver.name)?;
        let port = product.port;
        let address = &mut definition.client.address;
        address.text = format!("{{{{ node.client_ip }}}}:{{{{ found_ports[node.name] | default({port}) }}}}");
        for field in product.own_fields {
            definition.client.replace_field(field, String::new());
        }

        // The other options configure the servers.
        let client_options = definition.client.template_texts();
        let is_for_clients = |name: &str| client_options.iter().any(|text| text.contains(name));
        let (options, fixed) =
            definition.options.into_iter().partition(|option| is_for_clients(&option.name));
        definition.options = options;
        definition.hunt.vary.retain(|(name, _)| is_for_clients(name));
        let common = FOUND_FIELDS.iter().filter(|(field, _)| driver.fields.contains(field));
        for (field, summary) in common.chain(product.found_fields) {
            add_option(&mut definition, field, summary);
        }
        for (field, summary) in TLS_FIELDS.into_iter().zip(TLS_SUMMARIES).filter(|_| product.tls.is_some()) {
            add_option(&mut definition, field, summary);
        }
        suit_shape(&mut definition, product, shape);
        // The sizes of the file are those of the clusters that it can set up.
        definition.nodes = 1..=usize::MAX;
        let fixed: Vec<OptionDefinition> = fixed;
        let target = FileTarget::of(definition, std::env::current_dir().unwrap_or_default());
        target.set_found_ports(&BTreeMap::new());
        Some(FileTarget {
            fixed_options: fixed.into_iter().map(|it| (it.name, it.default)).collect(),
            ..target
        })
    }

    /// Sets the variable `found_ports`, which has the port of each server by its node's name.
    pub(super) fn set_found_ports(&self, ports: &BTreeMap<String, u16>) {
        let ports = minijinja::Value::from(minijinja::value::Serde(ports));
        *self.found_ports.lock().unwrap_or_else(PoisonError::into_inner) = Some(ports);
    }
}

/// Returns the target of a Compose project that only the user's own tests talk to.
///
/// # Errors
/// Fails if its built-in definition is invalid.
pub fn bare_project() -> Result<FileTarget, FileError> {
    let source = format!("name = '{BARE_PROJECT}'");
    let top = Field::from_toml(Path::new(BARE_PROJECT), &source)?;
    let client = ClientDefinition::absent(None, &top.at);
    Ok(FileTarget::of(without_servers(&top, &source, Path::new(""), client)?, PathBuf::new()))
}

fn without_servers(
    top: &Field,
    source: &str,
    base_dir: &Path,
    client: ClientDefinition,
) -> Result<Definition, FileError> {
    let (sizes, sizes_location) = sizes(top)?;
    let servers = Servers { node: NodeDefinition::default(), client, sizes, sizes_location };
    let mut definition = Definition::with_servers(top, source, base_dir, servers)?;
    drop_servers(&mut definition);
    Ok(definition)
}

fn drop_servers(definition: &mut Definition) {
    definition.node = NodeDefinition::default();
    definition.overrides.clear();
    definition.cluster = ClusterDefinition::default();
    definition.membership = None;
    definition.packages.clear();
    definition.version.clear();
    definition.changed_settings = ChangedSettings::default();
    definition.independent_servers = false;
    definition.uses_host_names = false;
    let fields = definition.client.product().map(|product| product.container_fields);
    for &(field, value) in fields.unwrap_or_default() {
        definition.client.replace_field(field, value.to_owned());
    }
}

/// Returns the client and the address of a node, if its protocol is built in.
pub(super) fn client_of(target: &FileTarget, node: &NodeAddress) -> Option<(Arc<dyn Protocol>, String)> {
    target.definition.client.driver()?;
    let started = target.last_start(&node.name).ok()?;
    let Transport::Store(protocol) = &started.transport else { return None };
    Some((Arc::clone(protocol), started.address.clone()))
}
