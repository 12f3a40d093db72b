//! A client for Consul's key-value store. Each register and each set element is a key.

mod definite;
mod lock;
pub(super) mod product;

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use base64::prelude::{BASE64_STANDARD, Engine};
use checkers::Value;
use serde_json::{Value as Json, json};
use workloads::Capability;

use super::driver::{ANY_OR_PRIMARY, Driver, Security, one_of};
use super::error::ClientError;
use super::lock_service::LockService;
use super::protocol::{Connection, Protocol};
use super::standing::{Part, Rebuff, Standing};
use super::store::{Request, from_text, plain, to_text};
use super::web::{HttpRequest, WebConnection};
use crate::types::{NodeStatus, ServerInfo};
use definite::ERRORS;

const DRIVER: Driver = Driver {
    name: "consul",
    capabilities: &[
        Capability::Registers,
        Capability::Set,
        Capability::Lock,
        Capability::NamedLocks,
        Capability::ReplicaReads,
    ],
    fields: &["token", "consistency", "session_seconds"],
    check_field: |name, value| match (name, value.parse()) {
        ("consistency", _) => one_of(value, &["consistent", "default", "stale"]),
        ("session_seconds", Ok(0 | 86_401_u32..) | Err(_)) => {
            Err(format!("`{value}` is not a number of seconds from 1 to 86400"))
        }
        _ => Ok(()),
    },
    setup_fields: None,
    read_modes: ANY_OR_PRIMARY,
    reports_primary: true,
    endpoints: None,
    etcd_membership: false,
    build: |settings| {
        let query = match settings.get("consistency").as_deref() {
            Some("default") => "",
            Some("stale") => "stale",
            _ => "consistent",
        };
        let seconds = settings.get("session_seconds").and_then(|text| text.parse().ok());
        let session_ttl = seconds.map_or(MIN_SESSION_TTL, Duration::from_secs);
        Arc::new(Consul {
            query,
            leader_only: settings.reads == "primary",
            session_ttl,
            token: settings.get("token"),
            security: settings.security(),
            run_name: settings.run_name(),
        })
    },
};

const FORBIDDEN: u16 = 403;
/// The default of the servers' `session_ttl_min`.
const MIN_SESSION_TTL: Duration = Duration::from_secs(10);

#[derive(Clone)]
struct Consul {
    /// The query parameter that selects the consistency mode.
    query: &'static str,
    leader_only: bool,
    session_ttl: Duration,
    token: Option<String>,
    security: Security,
    run_name: String,
}

impl Consul {
    async fn dial(&self, address: &str) -> Result<ConsulConnection, ClientError> {
        let mut web = WebConnection::connect(address, self.security.tls()?).await?;
        let bearer = self.token.as_ref().map(|token| format!("Bearer {token}").parse());
        web.authorization = bearer.transpose().map_err(ClientError::unsent)?;
        Ok(ConsulConnection {
            web,
            keys: format!("/v1/kv/{}", self.run_name),
            node: format!("{}-clients", self.run_name),
            query: self.query,
            has_written: false,
        })
    }
}

#[async_trait]
impl Protocol for Consul {
    async fn connect(&self, address: &str) -> Result<Box<dyn Connection>, ClientError> {
        if self.leader_only && !self.status(address).await.map_err(ClientError::unsent)?.primary {
            return Err(ClientError::unsent("the server is a follower"));
        }
        Ok(Box::new(self.dial(address).await?))
    }

    async fn status(&self, address: &str) -> Result<NodeStatus, ClientError> {
        let agent = self.dial(address).await?.ask(&HttpRequest::get("/v1/agent/self")).await?;
        let raft = &agent["Stats"]["raft"];
        if agent["Stats"]["consul"]["leader_addr"] == "" {
            return Err(ClientError::unsent("the server knows no leader"));
        }
        let number = |name: &str| raft[name].as_str()?.parse().ok();
        let primary = raft["state"] == "Leader";
        Ok(NodeStatus { primary, term: number("term"), leader: None, applied: number("applied_index") })
    }

    async fn standing(&self, address: &str) -> Result<Standing, Rebuff> {
        let mut connection = self.dial(address).await?;
        let response = connection.web.fetch(&HttpRequest::get("/v1/agent/self")).await?;
        if response.status == FORBIDDEN {
            return Err(Rebuff::Login(response.body.trim().to_owned()));
        }
        let agent: Json = serde_json::from_str(&response.body).map_err(ClientError::unsent)?;
        match agent["Stats"]["consul"]["leader_addr"].as_str() {
            Some("") => Err(Rebuff::Starting("the server knows no leader".to_owned())),
            // Each server in development mode leads its own cluster at a loopback address.
            Some(leader) if leader.starts_with("127.") => Ok(Standing::in_system(address, Part::Writable)),
            Some(leader) => Ok(Standing::in_system(leader, Part::Writable)),
            None => Ok(Standing { system: None, part: Part::Bystander }),
        }
    }

    async fn remove_all(&self, address: &str) -> Result<bool, ClientError> {
        let mut connection = self.dial(address).await?;
        let node = connection.node.clone();
        // Only locks register it, and a token for keys alone may not remove it.
        if !connection.ask(&HttpRequest::get(&format!("/v1/catalog/node/{node}"))).await?.is_null() {
            connection.send("/v1/catalog/deregister".to_owned(), json!({"Node": node}).to_string()).await?;
        }
        let path = format!("{}/?recurse", connection.keys);
        connection.ask(&HttpRequest { method: "DELETE".to_owned(), path, ..HttpRequest::default() }).await?;
        Ok(true)
    }

    async fn describe(&self, address: &str) -> Option<ServerInfo> {
        let agent = self.dial(address).await.ok()?.ask(&HttpRequest::get("/v1/agent/self")).await.ok()?;
        let server = ServerInfo::new("Consul").with_version(agent["Config"]["Version"].as_str()?);
        Some(ServerInfo { role: agent["Stats"]["raft"]["state"].as_str().map(str::to_lowercase), ..server })
    }

    fn replica_reads(&self) -> Option<Arc<dyn Protocol>> {
        Some(Arc::new(Consul { query: "stale", leader_only: false, ..self.clone() }))
    }

    /// A lock is safe only with consistent reads, whatever the mode of the registers.
    fn lock(&self, address: &str, name: &str) -> Option<Box<dyn LockService>> {
        Some(Box::new(lock::ConsulLock::new(Consul { query: "consistent", ..self.clone() }, address, name)))
    }
}

/// A key's state. The default is that of a missing key.
#[derive(Default)]
struct Entry {
    value: Value,
    /// The index of the last change.
    index: u64,
    /// The session that has locked the key.
    session: Option<String>,
}

struct ConsulConnection {
    web: WebConnection,
    /// The path below which the keys are.
    keys: String,
    /// The catalog entry that owns the sessions. A server's own entry would end them before their TTL when the server
    /// fails or leaves, and no client could rely on its lease.
    node: String,
    query: &'static str,
    has_written: bool,
}

impl ConsulConnection {
    /// Returns null for a key or a session that does not exist.
    async fn ask(&mut self, request: &HttpRequest) -> Result<Json, ClientError> {
        let response = self.web.fetch(request).await?;
        match response.status {
            200 => serde_json::from_str(&response.body).map_err(ClientError::unanswered),
            404 if request.method == "GET" || request.path.starts_with("/v1/session/renew/") => {
                Ok(Json::Null)
            }
            _ => {
                let reason = response.body.trim();
                // Each server that forwards the request adds this prefix.
                let cause = reason.trim_start_matches("rpc error making call: ");
                Err(ClientError::classify(ERRORS, cause, format!("HTTP {}: {reason}", response.status)))
            }
        }
    }

    /// Returns a register's value and the index of its last change.
    async fn read(&mut self, key: &str) -> Result<(Value, u64), ClientError> {
        let entry = self.entry(&format!("{}/register/{}", self.keys, plain(key)?)).await?;
        Ok((entry.value, entry.index))
    }

    async fn entry(&mut self, path: &str) -> Result<Entry, ClientError> {
        let found = self.ask(&HttpRequest::get(&format!("{path}?{}", self.query))).await?;
        if found.is_null() {
            return Ok(Entry::default());
        }
        let bytes = found[0]["Value"].as_str().and_then(|text| BASE64_STANDARD.decode(text).ok());
        let entry = bytes.zip(found[0]["ModifyIndex"].as_u64());
        let (bytes, index) =
            entry.ok_or_else(|| ClientError::unsent(format!("unexpected answer {found}")))?;
        let session = found[0]["Session"].as_str().map(str::to_owned);
        Ok(Entry { value: from_text(&String::from_utf8_lossy(&bytes)), index, session })
    }

    async fn send(&mut self, path: String, body: String) -> Result<Json, ClientError> {
        self.has_written = true;
        self.ask(&HttpRequest { method: "PUT".to_owned(), path, body, headers: Vec::new() }).await
    }

    async fn put(&mut self, path: String, value: &Value) -> Result<Value, ClientError> {
        match self.send(path, to_text(value)).await? {
            Json::Bool(true) => Ok(Value::Nil),
            Json::Bool(false) => Err(ClientError::cas_mismatch()),
            other => Err(ClientError::unanswered(format!("unexpected answer {other}"))),
        }
    }
}

#[async_trait]
impl Connection for ConsulConnection {
    async fn perform(&mut self, request: Request<'_>) -> Result<Value, ClientError> {
        self.has_written = false;
        match request {
            Request::Read { key } => Ok(self.read(key).await?.0),
            Request::Write { key, value } => {
                self.put(format!("{}/register/{}", self.keys, plain(key)?), value).await
            }
            Request::CompareAndSet { key, from, to } => match self.read(key).await? {
                (found, index) if found == *from => {
                    self.put(format!("{}/register/{key}?cas={index}", self.keys), to).await
                }
                _ => Err(ClientError::cas_mismatch()),
            },
            Request::Add { element } => {
                self.put(format!("{}/set/{}", self.keys, plain(&to_text(element))?), element).await
            }
            Request::Elements => {
                let keys =
                    self.ask(&HttpRequest::get(&format!("{}/set/?keys&{}", self.keys, self.query))).await?;
                let keys = keys.as_array().into_iter().flatten();
                Ok(Value::list(keys.filter_map(|key| key.as_str()?.rsplit('/').next()).map(from_text)))
            }
            _ => Err(request.refusal()),
        }
    }

    fn may_have_effect(&self) -> bool {
        self.has_written
    }

    fn is_open(&self) -> bool {
        self.web.is_open()
    }
}
