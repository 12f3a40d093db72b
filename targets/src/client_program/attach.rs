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
        program: Program,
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
        expose(&mut access).await?;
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
