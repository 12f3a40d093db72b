//! A lock on etcd: a key attached to the holder's lease. The key's creation revision is the fencing
//! token. Either the client or etcd's lock service creates the key.
//!
//! The protected resource is another key in the same cluster. It stores the last accepted token and
//! value.
//!
//! <https://etcd.io/docs/v3.4/learning/api/#lease-api>

use std::time::Duration;

use async_trait::async_trait;

use super::api::{Compare, KeyValue, PUT, Put, Txn, UNLOCK, Unlock, WRITE_TXN};
use super::errors::{self, LEADER_CHANGED, LEASE_NOT_FOUND};
use super::session::Session;
use super::{EtcdClient, Locks, services};
use crate::clients::connect_limit;
use crate::clients::definite::ErrorClass;
use crate::clients::error::ClientError;
use crate::clients::lock_service::{Grant, LockService, ResourceWrite, lock_lost, stale_token};

/// The key that stores the name of the elected client.
const LEADER: &str = "leader";
const RESOURCE: &str = "resource";
/// One in this many attempts on a key does not read it first. The transaction must then refuse a held lock, and the
/// cluster keeps writing to its disks while a holder only renews.
const BLIND_ONE_IN: u32 = 32;

/// One client's handle to a lock in an etcd cluster.
pub struct EtcdLock {
    address: String,
    client: EtcdClient,
    /// `None` during an operation, so that cancelling the operation drops the connection.
    session: Option<Session>,
    /// The prefixed name of the lock.
    name: Vec<u8>,
    /// The key by which this client holds the lock.
    held: Option<KeyValue>,
    attempts: u32,
}

impl EtcdLock {
    pub(crate) fn with_client(address: &str, name: &str, client: EtcdClient) -> Self {
        let name = client.key(&format!("{name}lock"));
        EtcdLock { address: address.to_owned(), client, session: None, name, held: None, attempts: 0 }
    }

    async fn take_session(&mut self) -> Result<Session, ClientError> {
        match self.session.take().filter(Session::is_open) {
            Some(session) => Ok(session),
            None => connect_limit::within(&self.address, self.client.dial(&self.address)).await,
        }
    }

    /// Keeps the connection for the next operation, unless `result` suggests that it is broken.
    fn finish<T>(&mut self, session: Session, result: Result<T, ClientError>) -> Result<T, ClientError> {
        if !matches!(&result, Err(error) if error.meaning == ErrorClass::Doubtful) {
            self.session = Some(session);
        }
        result
    }
}

#[async_trait]
impl LockService for EtcdLock {
    async fn acquire(&mut self) -> Result<Option<Grant>, ClientError> {
        self.held = None;
        let mut session = self.take_session().await?;
        self.attempts = self.attempts.wrapping_add(1);
        if self.client.0.modes.locks == Locks::Keys && !self.attempts.is_multiple_of(BLIND_ONE_IN) {
            let found = session.get(&self.name).await;
            if !matches!(found, Ok(None)) {
                return self.finish(session, found).map(|_| None);
            }
        }
        let result = acquire(&mut session, &self.name).await;
        let Some((key, lease)) = self.finish(session, result)? else { return Ok(None) };
        Ok(Some(Grant { token: self.held.insert(key).create_revision, lease, kept: None }))
    }

    async fn renew(&mut self) -> Result<Duration, ClientError> {
        let held = self.held.clone().ok_or_else(lock_lost)?;
        let mut session = self.take_session().await?;
        // A member forwards a keep-alive repeatedly, so even "no leader" can follow a renewal.
        let result = renew(&mut session, &held).await.map_err(ClientError::unanswered);
        self.finish(session, result)?.ok_or_else(lock_lost)
    }

    async fn release(&mut self) -> Result<(), ClientError> {
        let held = self.held.take().ok_or_else(lock_lost)?;
        let mut session = self.take_session().await?;
        let result = release(&mut session, held).await;
        self.finish(session, result)
    }

    async fn leader(&mut self, name: &str) -> Result<(i64, String), ClientError> {
        let key = self.client.key(LEADER);
        let mut session = self.take_session().await?;
        // The leader's lease is never renewed, so that elections are frequent.
        let result = match self.client.0.modes.locks {
            Locks::Keys => elect(&mut session, &key, name).await,
            Locks::Service => services::elect(&mut session, &key, name).await,
        };
        let leader = self
            .finish(session, result)?
            .ok_or_else(|| ClientError::contention("no client is the leader"))?;
        Ok((leader.create_revision, String::from_utf8_lossy(&leader.value).into_owned()))
    }

    async fn write(&mut self, write: ResourceWrite) -> Result<(), ClientError> {
        let mut session = self.take_session().await?;
        let result = write_resource(&mut session, write).await;
        self.finish(session, result)
    }
}

/// Writes a key if it was last modified at `revision` (0 for a missing key). Returns the new revision on
/// success.
async fn put_if(session: &mut Session, revision: i64, put: Put) -> Result<Option<i64>, ClientError> {
    let txn = Txn::put_if(vec![Compare::modified_at(put.key.clone(), revision)], vec![put]);
    let done = session.call(WRITE_TXN, &txn).await?;
    Ok(done.succeeded.then_some(done.header.revision))
}

async fn acquire(session: &mut Session, name: &[u8]) -> Result<Option<(KeyValue, Duration)>, ClientError> {
    let (lease, duration) = session.grant().await?;
    let held = match session.client.0.modes.locks {
        Locks::Service => services::lock(session, name, lease).await,
        Locks::Keys => {
            let created = put_if(session, 0, Put { key: name.to_vec(), value: "held".into(), lease }).await?;
            let key = KeyValue { key: name.to_vec(), lease, ..KeyValue::default() };
            Ok(created.map(|create_revision| KeyValue { create_revision, ..key }))
        }
    };
    if !matches!(held, Ok(Some(_))) {
        // This also leaves the service's queue. If it fails, the lease expires on its own.
        let _ = session.revoke(lease).await;
    }
    Ok(held?.map(|key| (key, duration)))
}

async fn renew(session: &mut Session, held: &KeyValue) -> Result<Option<Duration>, ClientError> {
    let Some(duration) = session.keep_alive(held.lease).await? else { return Ok(None) };
    // A keep-alive does not go through Raft, so a deposed leader can confirm a revoked lease.
    let found = match session.get(&held.key).await {
        // A holder should survive a failover. The new leader has extended every lease.
        Err(error) if errors::is(&error, LEADER_CHANGED) => session.get(&held.key).await,
        found => found,
    };
    Ok(found?.filter(|key| key.lease == held.lease).map(|_| duration))
}

async fn release(session: &mut Session, held: KeyValue) -> Result<(), ClientError> {
    if session.client.0.modes.locks == Locks::Keys {
        let revoked = session.revoke(held.lease).await;
        return revoked
            .map_err(|error| if errors::is(&error, LEASE_NOT_FOUND) { lock_lost() } else { error });
    }
    // `Unlock` also succeeds if the key has expired.
    session.get(&held.key).await?.ok_or_else(lock_lost)?;
    session.call(UNLOCK, &Unlock { key: held.key }).await?;
    // Best effort: the lease has no keys and expires on its own.
    let _ = session.revoke(held.lease).await;
    Ok(())
}

async fn elect(session: &mut Session, key: &[u8], client: &str) -> Result<Option<KeyValue>, ClientError> {
    if let Some(leader) = session.get(key).await? {
        return Ok(Some(leader));
    }
    let (lease, _) = session.grant().await?;
    put_if(session, 0, Put { key: key.to_vec(), value: client.into(), lease }).await?;
    session.get(key).await
}

async fn write_resource(session: &mut Session, write: ResourceWrite) -> Result<(), ClientError> {
    let value = format!("{} {}", write.token, write.value).into_bytes();
    let put = Put { key: session.client.key(RESOURCE), value, lease: 0 };
    if !write.fenced {
        return session.call(PUT, &put).await.map(drop);
    }
    let found = session.get(&put.key).await?.unwrap_or_default();
    let text = String::from_utf8_lossy(&found.value);
    let seen = text.split(' ').next().and_then(|token| token.parse::<i64>().ok());
    if seen.is_some_and(|seen| seen > write.token) {
        return Err(stale_token());
    }
    match put_if(session, found.mod_revision, put).await? {
        Some(_) => Ok(()),
        None => Err(ClientError::contention("another client wrote concurrently")),
    }
}
