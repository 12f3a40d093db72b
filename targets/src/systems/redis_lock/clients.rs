//! Opens lock clients, on servers that Stormglass starts or on existing ones.

use std::sync::Arc;

use checkers::{Name, Process};
use workloads::Client;

use super::Settings;
use super::resource::Resource;
use super::service::RedisLockService;
use crate::clients::locks::LockClient;
use crate::clients::redis::RedisProtocol;
use crate::types::{OptionError, TargetOptions};

/// What the clients of one run share.
#[derive(Default)]
pub(crate) struct RedlockClients {
    resource: Arc<Resource>,
}

impl RedlockClients {
    /// Validates the options of the clients for this number of servers.
    pub(crate) fn validate(servers: usize, options: &TargetOptions) -> Result<(), OptionError> {
        Settings::read(&TargetOptions { nodes: servers, ..options.clone() }).map(drop)
    }

    pub(crate) fn open(
        &self,
        servers: Vec<(Name, String)>,
        protocol: &RedisProtocol,
        process: Process,
        options: &TargetOptions,
    ) -> Result<Box<dyn Client>, String> {
        let rules = Settings::read(options).map_err(|error| error.reason)?.rules;
        let service =
            RedisLockService::new(servers, protocol, Arc::clone(&self.resource), rules, process.to_string());
        Ok(Box::new(LockClient::with_service(Box::new(service), options.op_timeout)))
    }
}
