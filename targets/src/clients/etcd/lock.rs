//! A lock on etcd: a key attached to the holder's lease. The key's creation revision is the fencing
//! token.
//!
//! The protected resource is another key in the same cluster. It stores the last accepted token and
//! value.
//!
//! <https://etcd.io/docs/v3.4/learning/api/#lease-api>

use std::time::Duration;

use async_trait::async_trait;
use base64::Engine;
use serde_json::{Value as Json, json};
use tokio::time::timeout;

use super::{BASE64, Etcd, call, number, unexpected};
use crate::clients::definite::{ClientError, ErrorClass};
use crate::clients::lock_service::{Grant, LockService, ResourceWrite, lock_lost, stale_token};
use crate::clients::web::WebConnection;

/// etcd measures leases in whole seconds and may grant a longer lease than requested.
const LEASE_SECONDS: u64 = 1;
/// The key that stores the name of the elected client.
const LEADER: &str = "leader";
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);

/// One client's handle to a lock in an etcd cluster.
pub struct EtcdLock {
    address: String,
    config: Etcd,
    /// `None` during a request, so that cancelling the request drops the connection.
    web: Option<WebConnection>,
    /// The encoded key of the lock.
    lock: String,
    resource: String,
    /// The ID of the lease while this client holds the lock.
    lease: Option<String>,
}

impl EtcdLock {
    /// Creates a handle to the lock `name`, accessed through the member at `address`.
    pub fn new(address: &str, name: &str, config: Etcd) -> Self {
        EtcdLock {
            address: address.to_owned(),
            web: None,
            lock: config.key(&format!("{name}lock")),
            resource: config.key("resource"),
            lease: None,
            config,
        }
    }

    async fn call(&mut self, path: &str, body: Json) -> Result<Json, ClientError> {
        let mut web = match self.web.take().filter(WebConnection::is_open) {
            Some(web) => web,
            None => match timeout(CONNECT_TIMEOUT, self.config.dial(&self.address)).await {
                Ok(opened) => opened?,
                Err(_) => {
                    return Err(ClientError::unsent(format!("timed out connecting to {}", self.address)));
                }
            },
        };
        let answer = call(&mut web, path, &body).await;
        if !matches!(&answer, Err(error) if error.meaning == ErrorClass::Doubtful) {
            self.web = Some(web);
        }
        answer
    }

    /// Returns the key-value pair, or null if the key does not exist.
    async fn find(&mut self, key: &str) -> Result<Json, ClientError> {
        let mut found = self.call("kv/range", json!({"key": key})).await?;
        Ok(found["kvs"].get_mut(0).map(Json::take).unwrap_or_default())
    }

    /// Writes a key if it was last modified at `revision` (0 for a missing key). Returns the new
    /// revision on success.
    async fn put_if(&mut self, key: &str, revision: &str, put: Json) -> Result<Option<u64>, ClientError> {
        let same = json!({"key": key, "target": "MOD", "result": "EQUAL", "mod_revision": revision});
        let body = json!({"compare": [same], "success": [{"request_put": put}]});
        let done = self.call("kv/txn", body).await?;
        let at = number(&done["header"]["revision"]).ok_or_else(|| unexpected(&done.to_string()))?;
        // The gateway omits fields that are false.
        Ok((done["succeeded"] == true).then_some(at))
    }
}

/// Returns the remaining time of a lease, or `None` if it has expired.
fn time_left(lease: &Json) -> Option<Duration> {
    number(&lease["TTL"]).filter(|seconds| *seconds > 0).map(Duration::from_secs)
}

#[async_trait]
impl LockService for EtcdLock {
    async fn acquire(&mut self) -> Result<Option<Grant>, ClientError> {
        self.lease = None;
        let key = self.lock.clone();
        if !self.find(&key).await?.is_null() {
            return Ok(None);
        }
        let granted = self.call("lease/grant", json!({"TTL": LEASE_SECONDS})).await?;
        let (Some(id), Some(lease)) = (granted["ID"].as_str(), time_left(&granted)) else {
            return Err(unexpected(&granted.to_string()));
        };
        let put = json!({"key": key, "value": BASE64.encode("held"), "lease": id});
        match self.put_if(&key, "0", put).await? {
            Some(revision) => {
                self.lease = Some(id.to_owned());
                Ok(Some(Grant { token: i64::try_from(revision).unwrap_or(i64::MAX), lease, kept: None }))
            }
            None => {
                // Best effort: the lease has no keys and expires on its own.
                let _ = self.call("lease/revoke", json!({"ID": id})).await;
                Ok(None)
            }
        }
    }

    async fn renew(&mut self) -> Result<Duration, ClientError> {
        let id = self.lease.clone().ok_or_else(lock_lost)?;
        let kept = self.call("lease/keepalive", json!({"ID": id})).await?;
        let lease = time_left(&kept).ok_or_else(lock_lost)?;
        // A keep-alive does not go through Raft, so a deposed leader can confirm a revoked lease.
        let key = self.lock.clone();
        if self.find(&key).await?["lease"] == id.as_str() { Ok(lease) } else { Err(lock_lost()) }
    }

    async fn release(&mut self) -> Result<(), ClientError> {
        let id = self.lease.take().ok_or_else(lock_lost)?;
        self.call("lease/revoke", json!({"ID": id})).await.map(drop)
    }

    async fn leader(&mut self, name: &str) -> Result<(i64, String), ClientError> {
        let key = self.config.key(LEADER);
        let mut found = self.find(&key).await?;
        if found.is_null() {
            // This lease is never renewed, so that elections are frequent.
            let granted = self.call("lease/grant", json!({"TTL": LEASE_SECONDS})).await?;
            let put = json!({"key": key, "value": BASE64.encode(name), "lease": granted["ID"]});
            self.put_if(&key, "0", put).await?;
            found = self.find(&key).await?;
        }
        let term = number(&found["mod_revision"]).and_then(|at| i64::try_from(at).ok());
        let leader = BASE64.decode(found["value"].as_str().unwrap_or_default()).unwrap_or_default();
        // The lease may already have expired.
        let term = term.ok_or_else(|| ClientError::refused("no client is the leader"))?;
        Ok((term, String::from_utf8_lossy(&leader).into_owned()))
    }

    async fn write(&mut self, write: ResourceWrite) -> Result<(), ClientError> {
        let key = self.resource.clone();
        let put = json!({"key": key, "value": BASE64.encode(format!("{} {}", write.token, write.value))});
        if !write.fenced {
            return self.call("kv/put", put).await.map(drop);
        }
        let found = self.find(&key).await?;
        let bytes = BASE64.decode(found["value"].as_str().unwrap_or_default()).unwrap_or_default();
        let text = String::from_utf8_lossy(&bytes);
        let seen = text.split(' ').next().and_then(|token| token.parse::<i64>().ok());
        if seen.is_some_and(|seen| seen > write.token) {
            return Err(stale_token());
        }
        let revision = found["mod_revision"].as_str().unwrap_or("0");
        match self.put_if(&key, revision, put).await? {
            Some(_) => Ok(()),
            None => Err(ClientError::refused("another client wrote concurrently")),
        }
    }
}
