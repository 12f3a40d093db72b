//! What ran in the containers or pods of a run, as their platform and their servers reported it before the load.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::text::shorten;

/// Precedes the name of a service that has run once, in the name of its log in the run's directory.
pub const STEP_LOG_PREFIX: &str = "step-";
const MAX_VALUE_CHARS: usize = 200;

/// The containers of a run. It has nothing from their environment.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Deployment {
    /// The platform and the chart, such as `Docker 28.5.1`.
    pub versions: Vec<String>,
    /// The commit of the checkout that has the Compose project.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub commit: Option<String>,
    /// One for each node that could be inspected.
    pub containers: Vec<Container>,
}

/// The container in which a node has its server.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Container {
    /// The name of the node.
    pub node: String,
    /// The image, as the project or the pod names it.
    pub image: String,
    /// The digest of the image in its registry, or else its id.
    pub digest: String,
    /// The entry point and its arguments, without secrets. A pod has only those that its manifest sets.
    pub command: Vec<String>,
    /// What is mounted in it.
    pub volumes: Vec<Volume>,
    /// What its server has answered to the product's own client, or else to that of the run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub server: Option<ReportedServer>,
    /// How the platform's own commands find it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub origin: Option<ContainerOrigin>,
}

/// A mount of a container.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Volume {
    /// Where the container has it.
    pub path: String,
    /// The platform's word, such as `volume`, `bind` or `emptyDir`.
    pub kind: String,
    /// Whether the container cannot write to it.
    pub read_only: bool,
}

/// A recognized server.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ReportedServer {
    /// The name of its protocol, such as `redis`.
    pub protocol: String,
    /// Such as `Valkey 9.0.0`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// Those of the `SETTINGS` that it has.
    pub settings: BTreeMap<String, String>,
    /// The command of a client in the container that can write any key. It lacks a password that only the server's
    /// command has.
    pub client: Vec<String>,
}

/// What has created a container.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
#[allow(missing_docs)]
pub enum ContainerOrigin {
    /// Only a container that ran already has the `files` of its project.
    Compose { service: String, number: u32, files: Vec<PathBuf> },
    /// A pod with a random name has the `selector` of its controller.
    Pod { name: String, container: String, selector: Option<String> },
}

/// What a setting of a server decides.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Concern {
    /// Where the data is.
    Directory,
    /// Whether a write outlasts the server's process.
    Persistence,
    /// Whether it outlasts a power failure too.
    Syncing,
    /// Whether a replica has it when it is acknowledged.
    Replication,
    /// Whether a read can miss it.
    Freshness,
    /// Whether the server drops data by itself.
    Eviction,
    /// What transactions see of each other.
    Isolation,
}

/// The settings that a run records, in the order in which results name them. None of them holds a secret.
const SETTINGS: &[(&str, &[Concern])] = &[
    // Redis
    ("dir", &[Concern::Directory]),
    ("appendonly", &[Concern::Persistence]),
    ("appendfsync", &[Concern::Syncing]),
    ("save", &[Concern::Persistence]),
    ("min-replicas-to-write", &[Concern::Replication]),
    ("min-replicas-max-lag", &[Concern::Replication]),
    ("replica-serve-stale-data", &[Concern::Freshness]),
    ("maxmemory", &[Concern::Eviction]),
    ("maxmemory-policy", &[Concern::Eviction]),
    // PostgreSQL
    ("data_directory", &[Concern::Directory]),
    ("fsync", &[Concern::Syncing]),
    ("full_page_writes", &[Concern::Syncing]),
    ("synchronous_commit", &[Concern::Persistence, Concern::Replication, Concern::Freshness]),
    ("synchronous_standby_names", &[Concern::Replication, Concern::Freshness]),
    ("default_transaction_isolation", &[Concern::Isolation]),
    // MySQL and MariaDB
    ("datadir", &[Concern::Directory]),
    ("innodb_flush_log_at_trx_commit", &[Concern::Persistence]),
    ("sync_binlog", &[Concern::Syncing]),
    ("innodb_doublewrite", &[Concern::Syncing]),
    ("rpl_semi_sync_source_enabled", &[Concern::Replication]),
    ("rpl_semi_sync_master_enabled", &[Concern::Replication]),
    ("wsrep_sync_wait", &[Concern::Freshness]),
    ("transaction_isolation", &[Concern::Isolation]),
    ("tx_isolation", &[Concern::Isolation]),
    ("innodb_snapshot_isolation", &[Concern::Isolation]),
];

impl Deployment {
    /// Returns the container of a node.
    pub fn container(&self, node: &str) -> Option<&Container> {
        self.containers.iter().find(|container| container.node == node)
    }

    /// Adds what another node has reported.
    pub fn merge(&mut self, other: Deployment) {
        for version in other.versions {
            if !self.versions.contains(&version) {
                self.versions.push(version);
            }
        }
        self.commit = self.commit.take().or(other.commit);
        self.containers.extend(other.containers);
    }

    /// Returns whether another container has a server with the protocol of this one's.
    pub fn has_peer_of(&self, container: &Container) -> bool {
        let Some(own) = &container.server else { return false };
        let servers = self.containers.iter().filter_map(|other| other.server.as_ref());
        servers.filter(|other| other.protocol == own.protocol).count() > 1
    }
}

impl ReportedServer {
    /// Keeps only the `SETTINGS` of a server, because its others can be secrets.
    pub fn new<'a>(protocol: &str, value_of: impl Fn(&str) -> Option<&'a str>) -> Self {
        let setting =
            |(name, _): &(&str, _)| Some(((*name).to_owned(), shorten(value_of(name)?, MAX_VALUE_CHARS)));
        let settings = SETTINGS.iter().filter_map(setting).collect();
        ReportedServer { protocol: protocol.to_owned(), settings, ..ReportedServer::default() }
    }
}

impl Container {
    /// Returns its settings with one of the `concerns`, each as `name=value`.
    pub fn settings(&self, concerns: impl Fn(Concern) -> bool) -> Vec<String> {
        let Some(server) = &self.server else { return Vec::new() };
        let spelled = |name: &str| {
            let value = server.settings.get(name)?;
            let needs_quotes = value.is_empty() || value.contains([' ', ',']);
            Some(if needs_quotes { format!("{name}=\"{value}\"") } else { format!("{name}={value}") })
        };
        let wanted = SETTINGS.iter().filter(|(_, own)| own.iter().copied().any(&concerns));
        wanted.filter_map(|(name, _)| spelled(name)).collect()
    }
}

impl Volume {
    /// Returns whether a new container or pod gets its data.
    pub fn outlasts_replacement(&self) -> bool {
        !self.read_only && !["tmpfs", "emptyDir", "ephemeral"].contains(&self.kind.as_str())
    }

    /// Returns a phrase such as `/data (volume)`.
    pub fn described(&self) -> String {
        format!("{} ({}{})", self.path, self.kind, if self.read_only { ", read-only" } else { "" })
    }
}
