//! Creates the clients of a target file.

use std::path::Path;
use std::sync::Arc;

use checkers::Process;
use workloads::Client;

use super::FileTarget;
use super::client::Transport;
use super::http::HttpClient;
use crate::client_program::{self, ExternalClient, Hello};
use crate::clients::locks::StoreAndLock;
use crate::clients::store_client::StoreClient;
use crate::types::{NodeAddress, TargetOptions};

pub(super) enum FileClient {
    Store(Box<dyn Client>),
    Program(Box<ExternalClient>),
}

impl FileTarget {
    /// Returns the program of the clients of `cluster[home]`, if they are programs.
    pub(super) fn program(
        &self,
        cluster: &[NodeAddress],
        home: usize,
        options: &TargetOptions,
    ) -> Result<Option<client_program::Program>, String> {
        let node = cluster.get(home).ok_or("the cluster has no such node")?;
        let scope = self.scope_of(node, cluster, Path::new("data"), &self.scope(options), None);
        let transport = scope.and_then(|scope| self.definition.client.transport(&self.templates, &scope));
        let Transport::Program(command) = transport.map_err(|error| error.to_string())? else {
            return Ok(None);
        };
        Ok(Some(self.program_at(node, command)))
    }

    fn program_at(&self, home: &NodeAddress, command: Vec<String>) -> client_program::Program {
        let log = home.log.as_ref().map(|log| log.with_file_name("client.log"));
        client_program::Program { command, dir: self.base_dir.clone(), log }
    }

    /// Creates an unconnected client whose home node is `cluster[home]`.
    pub(super) fn client(
        &self,
        cluster: &[NodeAddress],
        home: usize,
        process: Process,
        options: &TargetOptions,
    ) -> Result<FileClient, String> {
        let home_node = cluster.get(home).ok_or("the cluster has no such node")?;
        let common = self.scope(options);
        let client = &self.definition.client;
        let mut nodes = Vec::new();
        for node in cluster {
            let scope =
                self.scope_of(node, cluster, Path::new("data"), &common, None).map_err(|e| e.to_string())?;
            let address = self.templates.render(&client.address, &scope).map_err(|e| e.to_string())?;
            nodes.push((node.name.clone(), super::host_names::resolve(address, node), scope));
        }
        let transport = client.transport(&self.templates, &nodes[home].2).map_err(|e| e.to_string())?;
        let route = client.route(&self.templates, &nodes[home].2).map_err(|e| e.to_string())?;
        let address = nodes[home].1.clone();
        let nodes = nodes.into_iter().map(|(name, address, _)| (name, address));
        let command = match transport {
            Transport::Store(protocol) => {
                let store =
                    StoreClient::with_protocol(Arc::clone(&protocol), nodes, home, route, options.op_timeout);
                let store =
                    StoreAndLock::with_protocol_locks(store, protocol, address, process, options.op_timeout);
                // A built-in protocol decodes exactly what it encoded, so any other value is the server's.
                return Ok(FileClient::Store(match client.http() {
                    Some(_) => Box::new(HttpClient::new(Box::new(store))),
                    None => Box::new(store),
                }));
            }
            Transport::Program(command) => command,
            Transport::Absent => return Err(format!("{} serves no clients", home_node.name)),
        };
        let program = self.program_at(home_node, command);
        let hello = Hello {
            protocol: client_program::PROTOCOL,
            process: process.number(),
            home: home_node.name.to_string(),
            address,
            nodes: nodes
                .map(|(name, address)| client_program::Server { name: name.to_string(), address })
                .collect(),
            options: self.option_values(options),
            seed: options.seed,
            op_timeout_ms: u64::try_from(options.op_timeout.as_millis()).unwrap_or(u64::MAX),
        };
        let client =
            ExternalClient::new(program, hello).with_ips(cluster).with_secret_options(&self.setup_values());
        Ok(FileClient::Program(Box::new(client)))
    }
}
