//! Grants, renews and revokes leases, and remembers them for the cleanup.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use super::api::{GRANT, KEEP_ALIVE, Lease, LeaseGrant, LeaseId, REVOKE};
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

impl Session {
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
