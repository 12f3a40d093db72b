//! Existing Redis or etcd servers, given with `--endpoint`.
//!
//! Each run uses its own key prefix. The prefix must be unused at the start, and its keys are deleted at
//! the end. Secrets can be given as `env:NAME` or `file:PATH` and are never stored with the run.

use std::hash::{BuildHasher, RandomState};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use async_trait::async_trait;
use checkers::Process;
use tokio::time::timeout;
use workloads::Client;

use crate::clients::driver::Driver;
use crate::clients::etcd::{self, Etcd};
use crate::clients::redis::{self, Redis};
use crate::clients::store::Protocol;
use crate::clients::store_client::{Route, StoreClient};
use crate::clients::stream::TlsConfig;
use crate::locks::StoreAndLock;
pub use crate::target::options::Kind;
use crate::target::{
    Bug, NodeAddress, NodeStatus, OptionError, ProcessSpec, Target, TargetOption, TargetOptions,
};
use crate::user_file::{self, CONFIG_MIB};

const STATUS_TIMEOUT: Duration = Duration::from_secs(2);
const SCAN_TIMEOUT: Duration = Duration::from_secs(60);
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(600);

/// A target made of existing servers, which the harness neither starts nor stops.
pub struct Endpoints {
    kind: Kind,
    addresses: Vec<String>,
    workloads: Vec<&'static str>,
    /// The key prefix to use without `--opt prefix`.
    default_prefix: String,
}

const OPTIONS: &[TargetOption] = &[
    TargetOption { name: "user", summary: "user name", secret: false },
    TargetOption {
        name: "password",
        summary: "password, or env:NAME or file:PATH to read it from there",
        secret: true,
    },
    TargetOption::new("tls", "whether to use TLS: true or false (default)"),
    TargetOption::new("tls-ca", "PEM file of trusted CA certificates (default: the system's)"),
    TargetOption::new("tls-cert", "PEM file with the client certificate"),
    TargetOption::new("tls-key", "PEM file with the client's private key"),
    TargetOption::new("prefix", "prefix for all keys; it must be unused (default: random)"),
    TargetOption::new(
        "reads",
        "read mode: primary (default) or home for Redis; linearizable (default) or serializable for etcd",
    ),
];

fn driver(kind: Kind) -> &'static Driver {
    match kind {
        Kind::Redis => &redis::DRIVER,
        Kind::Etcd => &etcd::DRIVER,
    }
}

fn reject<T>(reason: String) -> Result<T, OptionError> {
    Err(OptionError { reason })
}

/// Resolves `env:NAME` and `file:PATH`. Any other text is the secret itself.
fn secret(text: &str) -> Result<String, OptionError> {
    if let Some(name) = text.strip_prefix("env:") {
        return std::env::var(name)
            .or_else(|_| reject(format!("--opt password=env:{name}: the variable {name} is not set")));
    }
    let Some(path) = text.strip_prefix("file:") else { return Ok(text.to_owned()) };
    let read = user_file::read_text(path.as_ref(), CONFIG_MIB);
    let read = read.or_else(|error| reject(format!("--opt password=file:{path}: {error}")));
    Ok(read?.trim_end_matches(['\r', '\n']).to_owned())
}

impl Endpoints {
    /// Creates a target for the servers at `addresses`.
    ///
    /// # Errors
    /// Fails if an address is not `host:port`.
    pub fn new(kind: Kind, addresses: &[String], seed: u64) -> Result<Self, OptionError> {
        for address in addresses {
            let port = address.rsplit_once(':').filter(|(host, _)| !host.is_empty());
            if port.is_none_or(|(_, port)| port.parse::<u16>().is_err()) || address.contains(['/', '@']) {
                // The part before an `@` may contain a password.
                let shown = address.rsplit('@').next().unwrap_or_default();
                return reject(format!(
                    "--endpoint {shown}: expected HOST:PORT, such as 10.0.0.7:6379; pass credentials \
                     with --opt user and --opt password"
                ));
            }
        }
        // The seed alone could collide with a concurrent run, or with keys left by an aborted one.
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_nanos();
        let now = RandomState::new().hash_one(now);
        Ok(Endpoints {
            kind,
            addresses: addresses.to_vec(),
            workloads: workloads::supported_by(&driver(kind).without_replica_reads()),
            default_prefix: format!("stormglass-{seed}-{now:x}/"),
        })
    }

    fn security(options: &TargetOptions) -> Result<Option<TlsConfig>, OptionError> {
        let path = |name| options.get(name).map(Path::new);
        match options.get("tls") {
            None | Some("false") => return Ok(None),
            Some("true") => {}
            Some(other) => return reject(format!("--opt tls={other}: expected true or false")),
        }
        let identity = match (path("tls-cert"), path("tls-key")) {
            (Some(certificate), Some(key)) => Some((certificate, key)),
            (None, None) => None,
            _ => return reject("--opt tls-cert and tls-key must be given together".to_owned()),
        };
        TlsConfig::new(path("tls-ca"), identity)
            .map(Some)
            .or_else(|error| reject(format!("--opt tls: {error}")))
    }

    fn protocol(&self, options: &TargetOptions) -> Result<Arc<dyn Protocol>, OptionError> {
        let user = options.get("user").map(str::to_owned);
        let password = options.get("password").map(secret).transpose()?;
        let prefix = options.get("prefix").unwrap_or(&self.default_prefix).to_owned();
        let security = Self::security(options)?;
        let kinds = match self.kind {
            Kind::Redis => ["primary", "home"],
            Kind::Etcd => etcd::DRIVER.read_modes,
        };
        let reads = options.get("reads").unwrap_or(kinds[0]);
        if !kinds.contains(&reads) {
            return reject(format!("--opt reads={reads}: expected one of: {}", kinds.join(", ")));
        }
        if prefix.is_empty() {
            return reject(
                "--opt prefix: an empty prefix would match every key on the server; omit the option"
                    .to_owned(),
            );
        }
        Ok(match self.kind {
            Kind::Redis => {
                Arc::new(Redis { user, password, prefix, security, primaries_only: reads == kinds[0] })
            }
            Kind::Etcd => {
                Arc::new(Etcd { user, password, prefix, security, serializable_reads: reads == kinds[1] })
            }
        })
    }

    fn address(&self, node: &NodeAddress) -> Result<&str, String> {
        let number = node.name.as_str().strip_prefix('n').and_then(|digits| digits.parse::<usize>().ok());
        let address = number.and_then(|number| self.addresses.get(number.checked_sub(1)?));
        address.map(String::as_str).ok_or_else(|| format!("{} is not an endpoint", node.name))
    }
}

#[async_trait]
impl Target for Endpoints {
    fn name(&self) -> &str {
        driver(self.kind).name
    }

    fn summary(&self) -> &str {
        "existing servers"
    }

    fn workloads(&self) -> &[&'static str] {
        &self.workloads
    }

    fn bugs(&self) -> Vec<Bug> {
        Vec::new()
    }

    fn options(&self) -> Vec<TargetOption<'_>> {
        OPTIONS.to_vec()
    }

    fn validate(&self, options: &TargetOptions) -> Result<(), OptionError> {
        self.protocol(options).map(drop)
    }

    fn refers_to_secrets(&self) -> bool {
        true
    }

    fn tells_leaders(&self) -> bool {
        false
    }

    /// Faults cannot be injected into existing servers, so the primary is irrelevant.
    fn elects_primary(&self) -> bool {
        false
    }

    fn process(
        &self,
        node: &NodeAddress,
        _cluster: &[NodeAddress],
        _data_dir: &Path,
        _options: &TargetOptions,
    ) -> Result<ProcessSpec, OptionError> {
        reject(format!("cannot start {}: servers given by --endpoint are managed externally", node.name))
    }

    async fn status(&self, node: &NodeAddress) -> Result<NodeStatus, String> {
        // The credentials are not available here. `try_client` tests the connection instead.
        self.address(node).map(|_| NodeStatus { primary: false, term: None, leader: None, applied: None })
    }

    async fn open(
        &self,
        cluster: &[NodeAddress],
        home: usize,
        process: Process,
        options: &TargetOptions,
    ) -> Result<Box<dyn Client>, String> {
        let protocol = self.protocol(options).map_err(|error| error.reason)?;
        let address =
            cluster.get(home).ok_or("there is no such endpoint").map(|node| self.address(node))??;
        let route = match (self.kind, options.get("reads")) {
            (Kind::Redis, Some("home")) => Route::Anywhere,
            (Kind::Redis, _) => Route::Primary,
            (Kind::Etcd, _) => Route::Home,
        };
        let nodes = cluster.iter().map(|node| Ok((node.name.clone(), self.address(node)?.to_owned())));
        let nodes: Vec<_> = nodes.collect::<Result<_, String>>()?;
        let store = StoreClient::new(Arc::clone(&protocol), nodes, home, route, options.op_timeout);
        let client = StoreAndLock::with_protocol_locks(
            store,
            protocol,
            address.to_owned(),
            process,
            options.op_timeout,
        );
        Ok(Box::new(client))
    }

    async fn try_client(&self, _cluster: &[NodeAddress], options: &TargetOptions) -> Result<(), String> {
        let protocol = self.protocol(options).map_err(|error| error.reason)?;
        let mut primaries = 0;
        for address in &self.addresses {
            let asked = timeout(STATUS_TIMEOUT, protocol.status(address)).await;
            let status = asked.map_err(|_| format!("{address} does not respond"))?;
            let status = status.map_err(|error| format!("{address}: {error}"))?;
            primaries += usize::from(status.primary);
        }
        if self.kind == Kind::Redis && primaries == 0 {
            let all = self.addresses.join(", ");
            return Err(format!(
                "{all}: all endpoints are read-only replicas; add the primary with --endpoint"
            ));
        }
        for address in &self.addresses {
            let scanned = timeout(SCAN_TIMEOUT, protocol.is_untouched(address)).await;
            let found = scanned.map_err(|_| format!("{address}: timed out listing keys"))?;
            if !found.map_err(|error| format!("{address}: {error}"))? {
                return Err(format!(
                    "{address} already has keys with the prefix `{}`, which the run would delete; \
                     choose another --opt prefix",
                    options.get("prefix").unwrap_or(&self.default_prefix)
                ));
            }
        }
        Ok(())
    }

    async fn leave(&self, options: &TargetOptions) -> Result<(), String> {
        let protocol = self.protocol(options).map_err(|error| error.reason)?;
        let mut problems = Vec::new();
        let mut done = false;
        for address in &self.addresses {
            // Check first, to avoid the long removal timeout on a server that is down.
            if !matches!(timeout(STATUS_TIMEOUT, protocol.status(address)).await, Ok(Ok(_))) {
                problems.push(format!("{address} does not respond"));
                continue;
            }
            match timeout(REMOVAL_TIMEOUT, protocol.remove_all(address)).await {
                Ok(Ok(removed)) => done |= removed,
                Ok(Err(error)) => problems.push(format!("{address}: {error}")),
                Err(_) => problems.push(format!("{address}: timed out deleting keys")),
            }
        }
        // In etcd, a deletion through any member applies to the whole cluster.
        if done && (problems.is_empty() || self.kind == Kind::Etcd) {
            return Ok(());
        }
        if problems.is_empty() {
            problems.push("none of the endpoints is a primary any more".to_owned());
        }
        let prefix = options.get("prefix").unwrap_or(&self.default_prefix);
        Err(format!("keys with the prefix `{prefix}` may remain: {}", problems.join("; ")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(options: &[(&str, &str)]) -> TargetOptions {
        let pairs = options.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        TargetOptions { options: pairs.collect(), ..TargetOptions::default() }
    }

    #[test]
    fn rejects_invalid_addresses() {
        for address in ["db1", ":6379", "redis://db1:6379", "me:secret@db1:6379", "db1:redis"] {
            let error = Endpoints::new(Kind::Redis, &[address.to_owned()], 1).err().unwrap().reason;
            let shown = address.trim_start_matches("me:secret@");
            assert!(error.contains(shown) && error.contains("10.0.0.7:6379"), "{error}");
            assert!(!error.contains("secret"), "{error}");
        }
    }

    #[test]
    fn rejects_invalid_options_before_connecting() {
        let target = Endpoints::new(Kind::Etcd, &["db1:2379".to_owned()], 1).unwrap();
        assert_eq!(target.validate(&options(&[("password", "secret")])), Ok(()));
        for (name, value, expected) in [
            ("tls", "yes", "true or false"),
            ("password", "env:STORMGLASS_NO_SUCH_NAME", "STORMGLASS_NO_SUCH_NAME is not set"),
            ("password", "file:/no/such/file", "No such file"),
            ("reads", "home", "serializable"),
            ("prefix", "", "omit the option"),
        ] {
            let error = target.validate(&options(&[(name, value)])).unwrap_err().reason;
            assert!(error.contains(expected), "{name}={value}: {error}");
        }
        let error = target.validate(&options(&[("tls", "true"), ("tls-cert", "a.pem")])).unwrap_err();
        assert!(error.reason.contains("given together"), "{error}");
    }
}
