//! The description of a built-in protocol: its name, its settings and what it supports.
//!
//! # How to add
//!
//! - **Protocol.** `targets/src/clients/product/mod.rs` lists the steps. With `begin` and `commit`, implement
//!   `Session` of `interactive.rs`, or for SQL only `Sql` of `sql.rs`.
//! - **Drill.** `targets/src/clients/PROTOCOL/drills.rs`, or for a built-in server as in
//!   `targets/src/systems/raft_kv/resize.rs` and `targets/src/systems/redis/reshard.rs`. With `during_isolation`,
//!   the schedule begins it with each `partition:primaries`.
//! - **Membership changes of a protocol.** `targets/src/clients/PROTOCOL/members.rs` and
//!   `targets/src/file/members/built_in.rs`.
//! - **Comparison of a system's replicas.** `Protocol::replica_reads` and `Capability::ReplicaReads` if a request
//!   can name a replica. Otherwise `Protocol::digests`, as in `targets/src/clients/nats/digest.rs`.
//! - **etcd call.** Its method and messages in `targets/src/clients/etcd/api.rs`, for both interfaces.
//! - **Redis command in a workload.** `targets/src/clients/redis/{keys,usage}.rs`,
//!   `targets/src/existing_servers/footprint/preflight.rs` and the ACL in `docs/systems/running-servers.md`.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use workloads::Capability;

use super::error::ClientError;
use super::protocol::Protocol;
use super::stream::TlsConfig;
use crate::types::Kind;

/// The read modes of a protocol whose only choice is which node to read from.
pub(crate) const ANY_OR_PRIMARY: [&str; 2] = ["any", "primary"];

/// The name that the tables, streams and queues of clients have or begin with, unless [`RUN_NAME`] is set.
pub(super) const USUAL_NAME: &str = "stormglass";
/// The setting with a name that only one run uses. Only the clients of containers have it, and those below.
pub(crate) const RUN_NAME: &str = "run_name";
/// The setting that is present if a pooler may give each transaction another connection.
pub(crate) const POOLED: &str = "pooled";
/// The setting with the seed of the run.
pub(crate) const SEED: &str = "seed";
/// The settings for TLS, which have the names of their options.
pub(crate) const TLS_FIELDS: [&str; 4] = ["tls", "tls-ca", "tls-cert", "tls-key"];

/// A built-in protocol.
#[derive(Debug)]
pub(crate) struct Driver {
    /// The value of `protocol` in a target file.
    pub(crate) name: &'static str,
    /// The supported operations. The first capability selects the default workload.
    pub(crate) capabilities: &'static [Capability],
    /// The optional string fields that the protocol adds to `[client]`.
    pub(crate) fields: &'static [&'static str],
    /// Validates the value of one of the `fields`, given with its name.
    pub(crate) check_field: fn(&str, &str) -> Result<(), String>,
    /// The `fields` that affect what [`Protocol::prepare`] creates, or `None` if it does nothing.
    pub(crate) setup_fields: Option<&'static [&'static str]>,
    /// Whether [`Protocol::status`] reports which node is primary.
    pub(crate) reports_primary: bool,
    /// The values of `reads`, with the default first. `primary` also routes requests to the primary.
    pub(crate) read_modes: [&'static str; 2],
    /// The protocol to use with `--endpoint`, if that is supported.
    pub(crate) endpoints: Option<Kind>,
    /// Whether the servers implement etcd's cluster API, which `[membership]` uses.
    pub(crate) etcd_membership: bool,
    pub(crate) build: fn(&Settings) -> Arc<dyn Protocol>,
}

impl Driver {
    /// Returns the capabilities of a client that may be redirected, and so cannot compare replicas.
    pub(crate) fn without_replica_reads(&self) -> Vec<Capability> {
        self.capabilities
            .iter()
            .copied()
            .filter(|capability| *capability != Capability::ReplicaReads)
            .collect()
    }
}

/// The rendered `[client]` settings for one node.
pub(crate) struct Settings {
    /// The values of those [`Driver::fields`] that the file sets.
    pub(crate) fields: BTreeMap<&'static str, String>,
    /// One of [`Driver::read_modes`].
    pub(crate) reads: &'static str,
}

impl Settings {
    pub(crate) fn get(&self, field: &str) -> Option<String> {
        self.fields.get(field).cloned()
    }

    pub(super) fn run_name(&self) -> String {
        self.get(RUN_NAME).unwrap_or_else(|| USUAL_NAME.to_owned())
    }

    pub(crate) fn security(&self) -> Security {
        let [tls, authorities, certificate, key] = TLS_FIELDS.map(|field| self.fields.get(field));
        if tls.is_none_or(|tls| tls != "true") {
            return Security::default();
        }
        let identity = certificate.map(Path::new).zip(key.map(Path::new));
        Security(Some(TlsConfig::new(authorities.map(Path::new), identity)))
    }
}

/// The TLS settings of a client, or why its files are unusable. The default is plain text.
#[derive(Clone, Default)]
pub(crate) struct Security(Option<Result<TlsConfig, String>>);

impl Security {
    pub(crate) fn tls(&self) -> Result<Option<&TlsConfig>, ClientError> {
        self.0.as_ref().map(Result::as_ref).transpose().map_err(ClientError::unsent)
    }
}

/// Validates a field that has fixed values.
pub(super) fn one_of(value: &str, known: &[&str]) -> Result<(), String> {
    let unknown = || format!("`{value}` is not a valid value; expected one of: {}", known.join(", "));
    known.contains(&value).then_some(()).ok_or_else(unknown)
}
