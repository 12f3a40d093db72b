//! Reads the `[role.NAME]` tables. `docs/own/services.md` documents each field.

use std::path::Path;
use std::sync::Arc;

use workloads::internal::{Field, FileError, Text};
use workloads::nearest::did_you_mean;

use super::{BuiltIn, Kind, Part, ServiceTarget, TABLE, order};
use crate::adapter::Adapter;
use crate::adapter::service::Role;
use crate::file::client::ClientDefinition;
use crate::file::definition::{Definition, Servers};
use crate::file::node::{NODE_FIELDS, NodeDefinition, check_name};
use crate::file::probes::Ready;
use crate::file::restart::Restart;
use crate::file::{FileTarget, read_file, scenario, stepped};

/// The most nodes that a run can have.
const MAX_NODES: usize = 64;
const MAX_ROLES: usize = 100;

const TOP_FIELDS: &[&str] = &[
    "name",
    "summary",
    "workloads",
    "workload",
    scenario::TABLE,
    scenario::API_OPERATIONS,
    "workload_defaults",
    "changed_settings",
    "redelivers_within",
    "ports",
    "options",
    "node",
    TABLE,
    "client",
    "packages",
    "fault",
    "version",
    "hunt",
    "availability",
];
const OWN_FIELDS: &[&str] = &["count", "after", "port", "spare", "once", "target"];
const TARGET_FIELDS: &[&str] = &["target", "options", "count", "after", "spare", "restart", "restart_delay"];
const ONCE_FIELDS: &[&str] = &["once", "command", "args", "env", "path", "after", "within"];

/// What the tables of one file share.
struct Reader<'a> {
    top: &'a Field,
    source: &'a str,
    base_dir: &'a Path,
    built_in: BuiltIn,
    /// The `[node]` table, from which the roles with a command inherit.
    common: NodeDefinition,
    /// A service that only the user's own tests drive needs none.
    client: Option<&'a Field>,
}

impl ServiceTarget {
    pub(in crate::file) fn read(
        top: &Field,
        source: &str,
        base_dir: &Path,
        built_in: BuiltIn,
    ) -> Result<Self, FileError> {
        top.table(TOP_FIELDS)?;
        let all = top.required(TABLE, "add a [role.NAME] table")?;
        let tables = all.entries_as_written()?;
        if tables.len() > MAX_ROLES {
            return Err(all.at.error(format!("a service can have at most {MAX_ROLES} roles")));
        }
        let names: Vec<(&str, usize)> = tables.iter().map(|(name, _)| name.as_str()).zip(0..).collect();
        let client = ClientDefinition::table_in(top, "role")?;
        let serving_field = client
            .map(|client| client.required("role", "set it to the role that serves clients"))
            .transpose()?;
        let serving = serving_field.map(|field| order::index_of(field, &names)).transpose()?;
        let common =
            top.optional("node", |field| NodeDefinition::read(field, base_dir, &NodeDefinition::default()))?;
        let reader = Reader { top, source, base_dir, built_in, common: common.unwrap_or_default(), client };

        let mut parts = Vec::new();
        for (at, (name, table)) in tables.iter().enumerate() {
            parts.push(reader.part(name, table, Some(at) == serving)?);
        }
        // An application is usually listed after what it needs.
        let serving = serving.or_else(|| parts.iter().rposition(|part| !part.role.nodes.is_empty()));
        let serving =
            serving.ok_or_else(|| all.at.error("no role keeps running; add a [role.NAME] table"))?;
        if let Some(field) = serving_field.filter(|_| parts[serving].role.nodes.is_empty()) {
            return Err(field.at.error("this role runs only once; name one that keeps running"));
        }
        let roles = number_nodes(&mut parts, serving)?;
        let (front, workloads) = reader.front(&parts[serving])?;
        let order = order::of(&tables, &names)?;
        Ok(ServiceTarget { front, parts, serving, order, roles, workloads, running_servers: None })
    }
}

/// Gives each part its positions, and returns the roles in that order.
pub(super) fn number_nodes(parts: &mut [Part], serving: usize) -> Result<Vec<Role>, FileError> {
    let others = (0..parts.len()).filter(|at| *at != serving);
    let mut roles: Vec<Role> = Vec::new();
    let mut next = 0;
    for at in [serving].into_iter().chain(others) {
        let part = &mut parts[at];
        part.positions = next..next + part.role.nodes.len();
        next = part.positions.end;
        if next > MAX_NODES {
            return Err(part
                .location
                .error(format!("the roles have more than {MAX_NODES} nodes; lower `count`")));
        }
        roles.extend(Some(part.role.clone()).filter(|role| !role.nodes.is_empty()));
    }
    for part in parts.iter() {
        if let Some(other) =
            roles.iter().find(|other| other.name != part.role.name && other.has(&part.role.name))
        {
            return Err(part
                .location
                .error(format!("this is the name of a node of `{}`; rename the role", other.name)));
        }
    }
    Ok(roles)
}

impl Reader<'_> {
    fn part(&self, name: &str, table: &Field, is_serving: bool) -> Result<Part, FileError> {
        check_name(name, table, "role")?;
        table.entries()?;
        let role = Role {
            name: name.to_owned(),
            place: format!("{}:{}", table.at.file.display(), table.at.line),
            is_spared: table.flag_or("spare", false)?,
            ..Role::default()
        };
        match table.get("target") {
            Some(target) => self.target_part(role, table, target),
            None if table.flag_or("once", false)? => self.once_part(role, table),
            None => self.own_part(role, table, is_serving),
        }
    }

    fn own_part(&self, mut role: Role, table: &Field, is_serving: bool) -> Result<Part, FileError> {
        let mut node = self.node(table, &[OWN_FIELDS, NODE_FIELDS].concat())?;
        let address = table.optional("port", |field| {
            let port = field.within(1..=u16::MAX)?;
            Ok(Text { text: format!("{{{{ node.client_ip }}}}:{port}"), location: field.at.clone() })
        })?;
        if node.ready.is_none() {
            node.ready = address.clone().map(Ready::Tcp);
        }
        let count = table.optional("count", |field| field.within(1..=MAX_NODES))?.unwrap_or(1);
        role.nodes = node_names(&role.name, count);
        role.is_own = true;
        role.has_readiness = is_serving || node.ready.is_some();
        role.has_data = node.templates().any(|text| text.text.contains("node.data"));
        let client = match self.client.filter(|_| is_serving) {
            Some(client) => ClientDefinition::read_of_role(client, address)?,
            None => ClientDefinition::absent(address, &table.at),
        };
        self.with_command(role, node, client, table)
    }

    fn once_part(&self, role: Role, table: &Field) -> Result<Part, FileError> {
        let mut node = self.node(table, ONCE_FIELDS)?;
        node.ready_within = Ready::within(table)?;
        self.with_command(role, node, ClientDefinition::absent(None, &table.at), table)
    }

    fn node(&self, table: &Field, known: &[&str]) -> Result<NodeDefinition, FileError> {
        let own = NodeDefinition::read_table(table.table(known)?, self.base_dir, &self.common)?;
        let node = own.merged_with(&self.common);
        if node.command.is_none() {
            let remedy = "set it here or in [node], or name a built-in system, as in target = \"redis\"";
            return Err(table.at.error(format!("`command` is missing; {remedy}")));
        }
        Ok(node)
    }

    fn with_command(
        &self,
        role: Role,
        node: NodeDefinition,
        client: ClientDefinition,
        table: &Field,
    ) -> Result<Part, FileError> {
        let target = self.file_target(node, client, role.nodes.len().max(1))?;
        let adapter = Arc::clone(&target);
        Ok(Part { role, adapter, kind: Kind::Own(target), positions: 0..0, location: table.at.clone() })
    }

    fn file_target(
        &self,
        node: NodeDefinition,
        client: ClientDefinition,
        count: usize,
    ) -> Result<Arc<FileTarget>, FileError> {
        let servers = Servers { node, client, sizes: count..=count, sizes_location: self.top.at.clone() };
        let definition = Definition::with_servers(self.top, self.source, self.base_dir, servers)?;
        Ok(Arc::new(FileTarget::of(definition, self.base_dir.to_owned())))
    }

    fn target_part(&self, mut role: Role, table: &Field, target: &Field) -> Result<Part, FileError> {
        table.table(TARGET_FIELDS)?;
        let adapter = self.target(target)?;
        let about = adapter.about();
        let least = *about.nodes.start();
        let sizes = least..=MAX_NODES.min(*about.nodes.end());
        let count = table.optional("count", |field| field.within(sizes))?.unwrap_or(least);
        role.nodes = node_names(&role.name, count);
        role.has_readiness = true;
        role.has_data = about.uses_disk;
        role.elects_primary = about.elects_primary && count > 1;
        role.has_membership = adapter.capabilities().membership.is_some();
        role.has_failpoints = !adapter.failpoints().is_empty();

        let known: Vec<&str> = adapter.options().iter().map(|option| option.name).collect();
        let options = table.each_of("options", |name, field| {
            if !known.contains(&name) {
                let hint = did_you_mean(name, &known);
                let known = known.join(", ");
                return Err(field
                    .at
                    .error(format!("{} has no such option{hint}; it has: {known}", about.name)));
            }
            Ok((name.to_owned(), Text { text: field.word()?, location: field.at.clone() }))
        })?;
        let typed_names = known.iter().map(|option| format!("{}.{option}", role.name)).collect();
        let kind = Kind::Target { options, typed_names, restart: Restart::read(table)? };
        Ok(Part { role, adapter, kind, positions: 0..0, location: table.at.clone() })
    }

    /// Returns the built-in target or the file that `target` names.
    fn target(&self, target: &Field) -> Result<Arc<dyn Adapter>, FileError> {
        let name = target.string()?;
        if !name.contains('/') && !name.ends_with(".toml") {
            let unknown = format!(
                "unknown target `{name:.64}`; `stormglass list targets` shows them, and a file ends in .toml"
            );
            let adapter = (self.built_in)(name).ok_or_else(|| target.at.error(unknown))?;
            if adapter.capabilities().routed.is_some() {
                return Err(target.at.error("Maelstrom programs have no sockets, so they cannot be a role"));
            }
            return Ok(adapter);
        }
        let path = self.base_dir.join(name);
        let (text, base_dir) = read_file(&path).map_err(|error| target.at.error(error.to_string()))?;
        let top = Field::from_toml(&path, &text)?;
        if top.get(TABLE).or(top.get(stepped::TABLE)).is_some() {
            return Err(target
                .at
                .error("a file with roles or with [simulation] cannot be a role; name another target"));
        }
        Ok(Arc::new(FileTarget::read(&top, &text, base_dir)?))
    }

    /// Returns what stands for the whole service, and the workloads that it offers.
    fn front(&self, serving: &Part) -> Result<(Arc<FileTarget>, Vec<&'static str>), FileError> {
        if let Kind::Own(target) = &serving.kind {
            return Ok((Arc::clone(target), target.definition.workloads.clone()));
        }
        let Some(client) = self.client else {
            let absent = ClientDefinition::absent(None, &self.top.at);
            return Ok((self.file_target(NodeDefinition::default(), absent, 1)?, Vec::new()));
        };
        let client = ClientDefinition::read_of_target(client)?;
        let has_own_workloads =
            client.is_program() || ["workloads", scenario::TABLE].iter().any(|it| self.top.get(it).is_some());
        let front = self.file_target(NodeDefinition::default(), client, 1)?;
        let mut workloads = front.definition.workloads.clone();
        if !has_own_workloads {
            workloads.extend(serving.adapter.about().workloads);
        }
        Ok((front, workloads))
    }
}

fn node_names(role: &str, count: usize) -> Vec<String> {
    (1..=count).map(|number| format!("{role}-{number}")).collect()
}
