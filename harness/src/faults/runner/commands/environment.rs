//! The environment variables of a command fault, and the secrets to remove from its output.
//!
//! Variables are the only way in which values reach a script, so the shell never parses one as code.

use std::collections::BTreeMap;

use machines::nodes::Cluster;
use targets::internal::{secret_in, spellings};

use crate::faults::kinds::named::NamedFault;

pub(super) struct Environment {
    pub(super) variables: BTreeMap<String, String>,
    secrets: Vec<String>,
}

impl Environment {
    /// Returns the environment for `node`. A fault without an aim gets that of the first node.
    pub(super) fn new(cluster: &Cluster, fault: &NamedFault, node: Option<&str>) -> Self {
        let (target, nodes) = (cluster.adapter(), cluster.addresses());
        let context = target.command_context(nodes, cluster.options());
        let address = |node: &targets::NodeAddress| {
            let known = context.addresses.iter().find(|(name, _)| *name == node.name);
            known.map(|(_, address)| address.clone()).or_else(|| target.existing_servers().endpoint(node))
        };
        let mut values = vec![
            ("FAULT", fault.name.clone()),
            ("RANDOM", fault.choice.to_string()),
            ("ADDRESSES", nodes.iter().filter_map(address).collect::<Vec<_>>().join(",")),
        ];
        if let Some(own) = nodes.iter().find(|own| node.is_none_or(|node| own.name.as_str() == node)) {
            let address = address(own).unwrap_or_default();
            let (host, port) = match host_and_port(&address) {
                _ if address.is_empty() => (own.client.to_string(), String::new()),
                (host, port) => (host.to_owned(), port.to_owned()),
            };
            values.extend([
                ("NODE", own.name.to_string()),
                ("HOST", host),
                ("PORT", port),
                ("ADDRESS", address),
            ]);
            // The servers of others have their data at a place that the run does not know.
            if target.existing_servers().endpoint(own).is_none() && target.capabilities().attachment.is_none()
            {
                values.extend(cluster.data_dir(&own.name).map(|path| ("DATA", path.display().to_string())));
            }
        }
        let mut variables: BTreeMap<String, String> =
            values.into_iter().map(|(name, value)| (format!("STORMGLASS_{name}"), value)).collect();

        let inherited = std::env::vars_os()
            .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
        let mut secrets: Vec<String> =
            inherited.filter_map(|(name, value)| secret_in(&name, &value).map(str::to_owned)).collect();
        if let Some(attachment) = target.capabilities().attachment {
            secrets.extend(attachment.secrets().distinct.iter().cloned());
        }
        let declared = target.options();
        for (name, value) in cluster.options().options.iter().cloned().chain(context.options.clone()) {
            if name.ends_with("password")
                || declared.iter().any(|option| option.name == name && option.secret)
            {
                secrets.push(value.clone());
            }
            let name = name.to_ascii_uppercase().replace(|c: char| !c.is_ascii_alphanumeric(), "_");
            variables.insert(format!("STORMGLASS_OPT_{name}"), value);
        }
        secrets.retain(|secret| !secret.is_empty());
        let mut secrets: Vec<String> = secrets.iter().flat_map(|secret| spellings(secret)).collect();
        // One secret may contain another.
        secrets.sort_by_key(|secret| std::cmp::Reverse(secret.len()));
        Environment { variables, secrets }
    }

    pub(super) fn mask(&self, text: &str) -> String {
        self.secrets.iter().fold(text.to_owned(), |text, secret| text.replace(secret, "***"))
    }
}

/// Both parts are empty for a Unix socket.
fn host_and_port(address: &str) -> (&str, &str) {
    let parts = address.rsplit_once(':').filter(|(_, port)| port.parse::<u16>().is_ok());
    parts.map_or(("", ""), |(host, port)| (host.trim_matches(['[', ']']), port))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn splits_addresses() {
        assert_eq!(host_and_port("db1:6379"), ("db1", "6379"));
        assert_eq!(host_and_port("[::1]:6379"), ("::1", "6379"));
        assert_eq!(host_and_port("unix:/run/redis.sock"), ("", ""));
    }

    #[test]
    fn finds_secrets_in_inherited_variables() {
        assert_eq!(secret_in("REDISCLI_AUTH", "sesame"), Some("sesame"));
        assert_eq!(secret_in("ETCDCTL_USER", "root:sesame"), Some("sesame"));
        assert_eq!(secret_in("REDIS_URL", "redis://:s%40same@db1:6379"), Some("s%40same"));
        assert_eq!(secret_in("REDIS_URL", "redis://db1:6379"), None);
        assert_eq!(secret_in("REDIS_URL", "redis://sesame@db1"), Some("sesame"));
        assert_eq!(secret_in("API_TOKEN", "sesame\n"), Some("sesame"));
        assert_eq!(secret_in("USE_AUTH", "1"), None);
    }
}
