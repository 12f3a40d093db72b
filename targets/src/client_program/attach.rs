//! Connects the program of `--client` to a target that has a client of its own.

use checkers::Process;
use serde_json::json;
use serving::internal::CollectTree;

use super::{ExternalClient, Hello, PROTOCOL, Program, Server};
use crate::adapter::Adapter;
use crate::io::proxy;
use crate::types::{Access, Announcements, Kind, NodeAddress, TargetOptions};

impl ExternalClient {
    /// Creates a client that runs `program` against `target`, with the home node `cluster[home]`.
    ///
    /// # Errors
    /// Fails if the target does not support client programs, or the proxy cannot listen.
    #[doc(hidden)]
    pub async fn of_adapter(
        mut program: Program,
        target: &dyn Adapter,
        cluster: &[NodeAddress],
        home: usize,
        process: Process,
        options: &TargetOptions,
    ) -> Result<Self, String> {
        let mut access = target.access(cluster, options)?;
        let home_node = cluster.get(home).ok_or("the cluster has no such node")?;
        let first = access.primary.unwrap_or(home);
        if first.max(home) >= access.addresses.len() {
            return Err(format!("{} has no address for {}", target.name(), home_node.name));
        }
        let mut tls = json!(access.tls);
        if access.tls.is_some() {
            // The certificate names the server, not the proxy.
            let host =
                access.addresses[first].rsplit_once(':').map(|(host, _)| host.trim_matches(['[', ']']));
            tls["server_name"] = json!(host);
        }
        let direct = access.addresses.clone();
        expose(&mut access).await?;
        // Many libraries take their address when they are imported, so a service passes it in the command.
        if access.roles.is_some() && access.tls.is_none() {
            for (address, listener) in direct.iter().zip(&access.addresses) {
                for word in &mut program.command {
                    *word = with_address(word, address, listener);
                }
            }
        }
        let known = target.options();
        let is_secret = |name: &str| known.iter().any(|option| option.name == name && option.secret);
        let server = |(node, address): (&NodeAddress, &String)| Server {
            name: node.name.to_string(),
            address: address.clone(),
        };
        let hello = Hello {
            protocol: PROTOCOL,
            process: process.number(),
            home: home_node.name.to_string(),
            address: access.addresses[home].clone(),
            nodes: cluster.iter().zip(&access.addresses).map(server).collect(),
            options: options.options.iter().cloned().collect_map(),
            seed: options.seed,
            op_timeout_ms: u64::try_from(options.op_timeout.as_millis()).unwrap_or(u64::MAX),
        };
        let from_setup = target.capabilities().formation.map(|it| it.setup_secrets()).unwrap_or_default();
        let mut client =
            ExternalClient::new(program, hello).with_ips(cluster).with_secret_options(&from_setup);
        client.footprint = target.existing_servers().footprint(options);
        client.greeting.extend(&json!({
            "url": access.url(&access.addresses[first]),
            "cluster": access.is_sharded.then_some(true),
            "sentinel": access.sentinel,
            "user": access.user,
            "password": access.password,
            "database": (access.kind == Some(Kind::Redis)).then_some(access.database),
            "tls": tls,
            "prefix": access.prefix,
            "roles": access.roles,
        }));
        let passwords =
            access.password.iter().chain(access.sentinel.iter().flat_map(|sentinel| &sentinel.password));
        let secret_options =
            options.options.iter().filter(|(name, _)| is_secret(name)).map(|(_, value)| value);
        passwords.chain(secret_options).for_each(|secret| client.greeting.secrets.add(secret));
        Ok(client)
    }

    /// Gives the program this client's listeners in place of the nodes' addresses, if the run has a proxy.
    pub(crate) async fn through_proxy(mut self) -> Result<Self, String> {
        let greeting = &mut self.greeting.value;
        expose_field(greeting).await?;
        for node in greeting["nodes"].as_array_mut().into_iter().flatten() {
            expose_field(node).await?;
        }
        Ok(self)
    }
}

/// Replaces each address by this client's listener in the proxy, if the run has one.
async fn expose(access: &mut Access) -> Result<(), String> {
    let announcements = access.announcements();
    let sentinels = access.sentinel.as_mut().map(|sentinel| &mut sentinel.addresses[..]).unwrap_or_default();
    for address in access.addresses.iter_mut().chain(sentinels) {
        *address = proxy::expose(address, announcements).await?;
    }
    Ok(())
}

async fn expose_field(object: &mut serde_json::Value) -> Result<(), String> {
    if let Some(address) = object["address"].as_str() {
        object["address"] = proxy::expose(address, Announcements::Opaque).await?.into();
    }
    Ok(())
}

/// Replaces `old` wherever it is a whole address.
fn with_address(word: &str, old: &str, new: &str) -> String {
    let continues = |it: char| it.is_ascii_alphanumeric() || it == '.';
    let mut changed = word.to_owned();
    for (start, _) in word.rmatch_indices(old) {
        let end = start + old.len();
        if !word[..start].ends_with(continues) && !word[end..].starts_with(continues) {
            changed.replace_range(start..end, new);
        }
    }
    changed
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_whole_addresses_are_replaced() {
        let word = "URL=redis://10.0.0.1:80/0,110.0.0.1:80,10.0.0.1:8080,10.0.0.1:80";
        let expected = "URL=redis://proxy:1/0,110.0.0.1:80,10.0.0.1:8080,proxy:1";
        assert_eq!(super::with_address(word, "10.0.0.1:80", "proxy:1"), expected);
    }
}
