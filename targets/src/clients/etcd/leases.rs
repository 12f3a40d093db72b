//! Grants, renews and revokes leases, and remembers them for the cleanup.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use super::EtcdClient;
use super::api::{GRANT, KEEP_ALIVE, Lease, LeaseGrant, LeaseId, PUT, Put, RANGE, REVOKE, Range};
use super::errors::{self, LEASE_NOT_FOUND, unexpected};
use super::session::Session;
use crate::clients::error::ClientError;

/// etcd measures leases in whole seconds and may grant a longer lease than requested.
const LEASE_SECONDS: i64 = 1;
/// How long a lease is remembered after its last renewal. Each election of a leader extends all leases.
const REMEMBERED_FOR: Duration = Duration::from_secs(30);

/// The leases that may still exist, each with the time of its last renewal.
#[derive(Default)]
pub(super) struct Leases(Mutex<HashMap<i64, Instant>>);

impl EtcdClient {
    /// Renews the lease of a key, or writes the key with a lease of its own. It does not add the client's prefix.
    pub(crate) async fn lease_key(
        &self,
        address: &str,
        key: &str,
        life: Duration,
    ) -> Result<(), ClientError> {
        let mut session = self.dial(address).await?;
        if let Some(id) = session.lease_of(key).await?
            && session.call(KEEP_ALIVE, &LeaseId { id }).await?.ttl > 0
        {
            return Ok(());
        }
        let lease = session.call(GRANT, &LeaseGrant { ttl: life.as_secs().cast_signed() }).await?.id;
        session.call(PUT, &Put { key: key.into(), value: Vec::new(), lease }).await.map(drop)
    }

    /// Removes a key of [`lease_key`](Self::lease_key), with its lease.
    pub(crate) async fn revoke_key(&self, address: &str, key: &str) -> Result<(), ClientError> {
        let mut session = self.dial(address).await?;
        match session.lease_of(key).await? {
            Some(id) => session.revoke(id).await,
            None => Ok(()),
        }
    }
}

impl Session {
    async fn lease_of(&mut self, key: &str) -> Result<Option<i64>, ClientError> {
        let found = self.call(RANGE, &Range::of(key.as_bytes().to_vec())).await?;
        Ok(found.kvs.first().map(|pair| pair.lease).filter(|lease| *lease != 0))
    }

    fn leases(&self) -> MutexGuard<'_, HashMap<i64, Instant>> {
        self.client.0.leases.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the remaining time of `lease`, or `None` if it has expired.
    fn remember(&self, lease: &Lease) -> Option<Duration> {
        let seconds = u32::try_from(lease.ttl).ok().filter(|seconds| *seconds > 0)?;
        let mut leases = self.leases();
        leases.retain(|_, renewed| renewed.elapsed() < REMEMBERED_FOR);
        leases.insert(lease.id, Instant::now());
        Some(Duration::from_secs(seconds.into()))
    }

    /// Returns the ID and the duration of a new lease.
    pub(super) async fn grant(&mut self) -> Result<(i64, Duration), ClientError> {
        let lease = self.call(GRANT, &LeaseGrant { ttl: LEASE_SECONDS }).await?;
        Ok((lease.id, self.remember(&lease).ok_or_else(|| unexpected("a lease without a duration"))?))
    }

    /// Returns the new duration of the lease, or `None` if it has expired.
    pub(super) async fn keep_alive(&mut self, id: i64) -> Result<Option<Duration>, ClientError> {
        let lease = self.call(KEEP_ALIVE, &LeaseId { id }).await?;
        Ok(self.remember(&lease))
    }

    pub(super) async fn revoke(&mut self, id: i64) -> Result<(), ClientError> {
        self.call(REVOKE, &LeaseId { id }).await?;
        self.leases().remove(&id);
        Ok(())
    }

    /// Revokes the leases that this client and its clones were granted. A lease that is only found on a
    /// key is never revoked, because it may also have keys outside the prefix.
    pub(super) async fn revoke_all(&mut self) -> Result<(), ClientError> {
        let ids: Vec<i64> = self.leases().keys().copied().collect();
        for id in ids {
            match self.revoke(id).await {
                Err(error) if !errors::is(&error, LEASE_NOT_FOUND) => return Err(error),
                _ => self.leases().remove(&id),
            };
        }
        Ok(())
    }
}
