//! What a target file gets from the place where it runs, and whether it can do without a sandbox.

use std::path::PathBuf;
use std::sync::OnceLock;

use minijinja::Value;

use super::FileTarget;
use super::validate::placeholder_cluster;
use crate::adapter::UserPrograms;
use crate::io::route;
use crate::types::unsandboxed::{self, Needs};
use crate::types::{OptionError, TargetOptions, free_settings};

/// These files listen only on their node's addresses, announce its relay, and set the password where one is needed.
const SAFE_WITHOUT_SANDBOX: [&str; 3] = ["etcd", "mariadb", "postgres"];
/// The servers of these files take any setting as `--NAME=VALUE`.
const WITH_FREE_SETTINGS: [&str; 5] = ["etcd", "mariadb", "mongodb", "mysql", "postgres"];

static CACHE: OnceLock<PathBuf> = OnceLock::new();

/// Lets the `init` commands of this process's run keep their work in a directory.
pub fn offer_cache(dir: PathBuf) {
    CACHE.get_or_init(|| dir);
}

pub(super) fn variables() -> [(&'static str, Value); 2] {
    let cache = CACHE.get().and_then(|dir| dir.to_str());
    [
        ("run_password", unsandboxed::password().unwrap_or_default().into()),
        ("run_cache", cache.unwrap_or_default().into()),
    ]
}

impl FileTarget {
    pub(super) fn takes_free_settings(&self) -> bool {
        self.is_built_in && WITH_FREE_SETTINGS.contains(&self.definition.name.as_str())
    }

    pub(super) fn free_flags(&self, options: &TargetOptions) -> Result<Vec<String>, OptionError> {
        let settings = if self.takes_free_settings() { free_settings::read(options)? } else { Vec::new() };
        Ok(settings.iter().map(|(name, value)| format!("--{name}={value}")).collect())
    }

    pub(super) fn needs(&self, options: &TargetOptions) -> Needs {
        let addresses = self.access(&placeholder_cluster(options), options).unwrap_or_default().addresses;
        let of_clients = addresses.iter().filter_map(|address| Some(route::split(address)?.1));
        let ports = self.definition.ports.values().copied().chain(of_clients).collect();
        Needs { ports, consent: !self.is_built_in, obstacle: self.obstacle() }
    }

    fn obstacle(&self) -> Option<String> {
        let name = self.definition.name.as_str();
        if self.is_built_in {
            let reason = format!("the servers of {name} have no password, and need a network of their own");
            return (!SAFE_WITHOUT_SANDBOX.contains(&name)).then_some(reason);
        }
        let nodes = self.definition.overrides.values().chain([&self.definition.node]);
        let wildcard = nodes.flat_map(|node| node.templates()).find(|it| it.text.contains("0.0.0.0"))?;
        let reason =
            "a server would listen on every address of this machine; write {{ node.client_ip }} for 0.0.0.0";
        Some(wildcard.location.error(reason.to_owned()).to_string())
    }
}
