//! A lock on Consul: a key that the holder's session has acquired. The index of that change is the fencing token.
//!
//! The protected resource is another key. It stores the last accepted token and value.
//!
//! <https://developer.hashicorp.com/consul/docs/dynamic-app-config/sessions>

use std::time::Duration;

use async_trait::async_trait;
use checkers::Value;
use serde_json::{Value as Json, json};

use super::{Consul, ConsulConnection};
use crate::clients::connect_limit;
use crate::clients::definite::ErrorClass;
use crate::clients::error::ClientError;
use crate::clients::lock_service::{Grant, LockService, ResourceWrite, lock_lost, stale_token};
use crate::clients::store::plain;

/// Consul keeps a session for this many times its TTL.
const TTL_MULTIPLIER: u32 = 2;

/// One client's handle to a lock.
pub(super) struct ConsulLock {
    consul: Consul,
    address: String,
    name: String,
    /// `None` during an operation, so that cancelling the operation drops the connection.
    connection: Option<ConsulConnection>,
    /// The session by which this client holds the lock.
    session: Option<String>,
}

impl ConsulLock {
    pub(super) fn new(consul: Consul, address: &str, name: &str) -> Self {
        ConsulLock {
            consul,
            address: address.to_owned(),
            name: format!("{name}lock"),
            connection: None,
            session: None,
        }
    }

    /// Returns the connection and the path of the lock's key.
    async fn open(&mut self) -> Result<(ConsulConnection, String), ClientError> {
        let path = format!("/v1/kv/{}/lock/{}", self.consul.run_name, plain(&self.name)?);
        let mut connection = match self.connection.take().filter(|connection| connection.web.is_open()) {
            Some(connection) => connection,
            None => connect_limit::within(&self.address, self.consul.dial(&self.address)).await?,
        };
        connection.has_written = false;
        Ok((connection, path))
    }

    /// Keeps the connection for the next operation, unless `result` suggests that it is broken.
    fn finish<T>(
        &mut self,
        connection: ConsulConnection,
        result: Result<T, ClientError>,
    ) -> Result<T, ClientError> {
        match result {
            Err(error) if error.meaning == ErrorClass::Doubtful => {
                Err(if connection.has_written { error } else { ClientError::unsent(error) })
            }
            result => {
                self.connection = Some(connection);
                result
            }
        }
    }
}

#[async_trait]
impl LockService for ConsulLock {
    async fn acquire(&mut self) -> Result<Option<Grant>, ClientError> {
        self.session = None;
        let (mut connection, path) = self.open().await?;
        let lease = self.consul.session_ttl;
        let result = connection.acquire(&path, lease.as_secs()).await;
        let Some((session, index)) = self.finish(connection, result)? else { return Ok(None) };
        self.session = Some(session);
        Ok(Some(Grant { token: index.cast_signed(), lease, kept: Some(lease * TTL_MULTIPLIER) }))
    }

    async fn renew(&mut self) -> Result<Duration, ClientError> {
        let session = self.session.clone().ok_or_else(lock_lost)?;
        let (mut connection, path) = self.open().await?;
        let result = connection.renew(&path, &session).await;
        self.finish(connection, result).map(|()| self.consul.session_ttl)
    }

    async fn release(&mut self) -> Result<(), ClientError> {
        let session = self.session.take().ok_or_else(lock_lost)?;
        let (mut connection, path) = self.open().await?;
        let result = connection.release(&path, &session).await;
        self.finish(connection, result)
    }

    async fn write(&mut self, write: ResourceWrite) -> Result<(), ClientError> {
        let (mut connection, _) = self.open().await?;
        let result = connection.write_resource(write).await;
        self.finish(connection, result)
    }
}

impl ConsulConnection {
    async fn create_session(&mut self, seconds: u64) -> Result<String, ClientError> {
        // The TTL alone protects a holder, so a delay after an expiry would only hide an early one. Consul 1.7
        // reads the first list of checks, and later versions the second.
        let session = json!({
            "Node": self.node, "TTL": format!("{seconds}s"), "LockDelay": "1ms", "Checks": [], "NodeChecks": [],
        });
        let mut created = self.send("/v1/session/create".to_owned(), session.to_string()).await;
        if created.as_ref().is_err_and(|error| error.reason.contains("Missing node registration")) {
            let node = json!({"Node": self.node, "Address": "127.0.0.1"});
            self.send("/v1/catalog/register".to_owned(), node.to_string()).await?;
            created = self.send("/v1/session/create".to_owned(), session.to_string()).await;
        }
        let created = created?;
        let id = created["ID"].as_str().and_then(|id| plain(id).ok());
        id.map(str::to_owned).ok_or_else(|| ClientError::unanswered(format!("unexpected answer {created}")))
    }

    /// Best effort: the session expires on its own.
    async fn destroy_session(&mut self, session: &str) {
        let _ = self.send(format!("/v1/session/destroy/{session}"), String::new()).await;
    }

    /// Returns the new session and the index at which it acquired the key, or `None` if the key is locked.
    async fn acquire(&mut self, path: &str, seconds: u64) -> Result<Option<(String, u64)>, ClientError> {
        if self.entry(path).await?.session.is_some() {
            return Ok(None);
        }
        let session = self.create_session(seconds).await?;
        if self.send(format!("{path}?acquire={session}"), "1".to_owned()).await? != Json::Bool(true) {
            self.destroy_session(&session).await;
            return Ok(None);
        }
        // The session holds the key even if this read is refused.
        let entry = self.entry(path).await.map_err(ClientError::unanswered)?;
        if entry.session.as_ref() != Some(&session) {
            return Err(lock_lost());
        }
        Ok(Some((session, entry.index)))
    }

    async fn renew(&mut self, path: &str, session: &str) -> Result<(), ClientError> {
        if self.send(format!("/v1/session/renew/{session}"), String::new()).await?.is_null() {
            return Err(lock_lost());
        }
        // A renewal does not go through Raft, so a deposed leader can confirm a session that has ended.
        let entry = self.entry(path).await.map_err(ClientError::unanswered)?;
        (entry.session.as_deref() == Some(session)).then_some(()).ok_or_else(lock_lost)
    }

    async fn release(&mut self, path: &str, session: &str) -> Result<(), ClientError> {
        let released = self.send(format!("{path}?release={session}"), "0".to_owned()).await?;
        self.destroy_session(session).await;
        (released == Json::Bool(true)).then_some(()).ok_or_else(lock_lost)
    }

    async fn write_resource(&mut self, write: ResourceWrite) -> Result<(), ClientError> {
        let value = Value::pair(write.token, write.value);
        let resource = format!("{}/resource", self.keys);
        if !write.fenced {
            return self.put(resource, &value).await.map(drop);
        }
        let found = self.entry(&resource).await?;
        if found.value.as_pair().and_then(|(token, _)| token.as_int()) > Some(write.token) {
            return Err(stale_token());
        }
        self.put(format!("{resource}?cas={}", found.index), &value).await.map(drop)
    }
}
