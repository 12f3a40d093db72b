//! The variable `roles` of templates, which client programs also get in their greeting.

use serde_json::{Value as Json, json};

use super::{Kind, Part, ServiceTarget};
use crate::types::{Access, NodeAddress, OptionError, TargetOptions};

impl ServiceTarget {
    /// Tells the templates of every role where the others are.
    pub(super) fn bind(&self, cluster: &[NodeAddress], options: &TargetOptions) -> Result<(), OptionError> {
        let roles = self.variables(cluster, options)?;
        self.front.set_roles(&roles);
        for part in &self.parts {
            if let Kind::Own(target) = &part.kind {
                target.set_roles(&roles);
            }
        }
        Ok(())
    }

    pub(super) fn variables(
        &self,
        cluster: &[NodeAddress],
        options: &TargetOptions,
    ) -> Result<Json, OptionError> {
        let mut roles = json!({});
        for part in self.running() {
            let nodes = part.among(cluster);
            let access = self.access_to(part, &nodes, options)?;
            roles[&part.role.name] = describe(&nodes, &access);
        }
        Ok(roles)
    }

    /// Only in a sandbox are roles host names. Elsewhere such a name could lead to a real server.
    pub(super) fn role_as_host(&self, user: &Part) -> Option<String> {
        let Kind::Own(target) = &user.kind else { return None };
        let is_host = |text: &str, name: &str| {
            let mut places = text.match_indices(name).map(|(at, _)| (&text[..at], &text[at + name.len()..]));
            places.any(|(before, after)| {
                let is_word = !before.ends_with(|c: char| c.is_alphanumeric() || "._-".contains(c));
                let has_port = after.strip_prefix(':').is_some_and(|it| it.starts_with(char::is_numeric));
                let is_in_url = before.ends_with("://") || before.ends_with('@');
                is_word && has_port || is_in_url && (after.is_empty() || after.starts_with('/'))
            })
        };
        target.definition.node.templates().find_map(|text| {
            let name = &self.roles.iter().find(|role| is_host(&text.text, &role.name))?.name;
            let reason =
                format!("`{name}` would be a host of the real network; write {{{{ roles.{name}.host }}}}");
            Some(text.location.error(reason).to_string())
        })
    }

    /// A role without a port, or one whose target takes no client programs, has no addresses.
    pub(super) fn access_to(
        &self,
        part: &Part,
        nodes: &[NodeAddress],
        options: &TargetOptions,
    ) -> Result<Access, OptionError> {
        let options = self.options_of(part, options)?;
        Ok(part.adapter.access(nodes, &options).unwrap_or_default())
    }
}

/// Leaves out what a role lacks, so that a template which uses it fails with the names that exist.
fn describe(nodes: &[NodeAddress], access: &Access) -> Json {
    let first = access.primary.unwrap_or(0);
    let address = access.addresses.get(first);
    let port = address.and_then(|address| address.rsplit_once(':')?.1.parse::<u16>().ok());
    let node =
        |node: &NodeAddress| json!({"name": node.name.as_str(), "ip": node.peer, "client_ip": node.client});
    let mut role = json!({
        "nodes": nodes.iter().map(node).collect::<Json>(),
        "host": nodes.get(first).map(|node| node.client),
        "port": port,
        "address": address,
        "addresses": address.map(|_| &access.addresses),
        "url": address.and_then(|address| access.url(address)),
        "user": access.user,
        "password": access.password,
        "sentinel": access.sentinel,
    });
    if let Json::Object(fields) = &mut role {
        fields.retain(|_, value| !value.is_null());
    }
    role
}
