//! Reads a target file for its clients alone, because a platform starts the servers.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::PoisonError;

use workloads::internal::{Field, FileError};

use super::products::Product;
use crate::file::changed_settings::ChangedSettings;
use crate::file::client::ClientDefinition;
use crate::file::cluster::ClusterDefinition;
use crate::file::definition::{Containers, Definition, Servers, sizes};
use crate::file::node::NodeDefinition;
use crate::file::option::OptionDefinition;
use crate::file::{BUILT_IN, FileTarget};

const COMPOSE: &str = "compose";
const SERVICE: &str = "service";
const TOP_FIELDS: &[&str] = &[
    COMPOSE,
    "name",
    "summary",
    "workloads",
    "workload",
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
/// The fields of `[client]` in which containers differ from the servers of a built-in target.
const LOGIN: [(&str, &str); 3] =
    [("user", "user name"), ("password", "password"), ("database", "name of the database")];

const REPLICAS: &str = "replicas";
/// In a larger deployment, often only some servers store data.
const USUAL_REPLICAS: &str = "{{ opt.replicas or (3 if nodes | length > 3 else nodes | length) }}";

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
        let client = top.required("client", "add a [client] table with the service that serves clients")?;
        client.entries()?;
        let service = client.required(SERVICE, "set it to the service that serves clients")?.text()?;
        let dir = top.at.file.parent().unwrap_or(Path::new(""));
        let compose = top.optional(COMPOSE, |field| Ok(dir.join(field.string()?)))?;
        let client = ClientDefinition::read_of_service(client, SERVICE)?;
        let mut definition = without_servers(top, source, &base_dir, client)?;
        definition.containers = Some(Containers { compose, service: Some(service) });
        Ok(FileTarget::of(definition, base_dir))
    }

    /// Reads any other file without roles, and leaves out how it starts its servers.
    pub(super) fn clients_of(top: &Field, source: &str, base_dir: PathBuf) -> Result<Self, FileError> {
        let mut definition = Definition::read(top, source, &base_dir)?;
        drop_servers(&mut definition);
        Ok(FileTarget::of(definition, base_dir))
    }

    /// The same for a built-in file. Its clients get a login, and use the ports that are found.
    pub(super) fn clients_of_built_in(name: &str) -> Option<Self> {
        let (file, text) =
            BUILT_IN.iter().find(|(file, _)| Path::new(file).file_stem() == Some(name.as_ref()))?;
        let top = Field::from_toml(Path::new(file), text).ok()?;
        let mut definition = FileTarget::clients_of(&top, text, PathBuf::new()).ok()?.definition;
        let driver = definition.client.driver()?;
        let port = Product::of(driver.name)?.port;
        let address = &mut definition.client.address;
        address.text = format!("{{{{ node.client_ip }}}}:{{{{ found_ports[node.name] | default({port}) }}}}");

        // The other options configure the servers.
        let client_options = definition.client.template_texts();
        let is_for_clients = |name: &str| client_options.iter().any(|text| text.contains(name));
        let (options, fixed) =
            definition.options.into_iter().partition(|option| is_for_clients(&option.name));
        definition.options = options;
        definition.hunt.vary.retain(|(name, _)| is_for_clients(name));
        for (name, summary) in LOGIN.into_iter().filter(|(name, _)| driver.fields.contains(name)) {
            definition.options.push(OptionDefinition {
                name: name.to_owned(),
                default: definition.client.take_from_option(name),
                summary: summary.to_owned(),
                values: Vec::new(),
                secret: name == "password",
            });
        }
        if driver.fields.contains(&REPLICAS) {
            definition.client.replace_field(REPLICAS, USUAL_REPLICAS.to_owned());
            definition.options.push(OptionDefinition {
                name: REPLICAS.to_owned(),
                default: String::new(),
                summary: "number of replicas of the clients' data; by default, up to 3".to_owned(),
                values: Vec::new(),
                secret: false,
            });
        }
        // The largest size is that of the clusters that the file can set up.
        if *definition.nodes.end() > 1 {
            definition.nodes = *definition.nodes.start()..=usize::MAX;
        }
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
}
