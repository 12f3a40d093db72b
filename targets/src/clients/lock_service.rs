//! The interface that each built-in system implements for its locks.

use std::time::Duration;

use async_trait::async_trait;
use checkers::Name;
use workloads::Op;
use workloads::internal::{LOCK_LOST, STALE_TOKEN};

use super::error::ClientError;

/// A successful acquisition of a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Grant {
    /// The fencing token, which is larger than that of every earlier grant.
    pub token: i64,
    /// How long the lock is guaranteed to be held, measured from the request.
    pub lease: Duration,
    /// How long the system may keep the lock for an inactive client, if that is much longer than
    /// `lease`.
    pub kept: Option<Duration>,
}

/// A write to the resource that the lock protects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ResourceWrite {
    /// The writer's fencing token.
    pub token: i64,
    /// The value to write.
    pub value: i64,
    /// Whether the resource must reject a token older than the newest it has seen.
    pub fenced: bool,
}

/// One client's access to a lock and to the resource that it protects.
///
/// Any call may be cancelled. The next call must not receive the response to the cancelled one.
#[async_trait]
pub trait LockService: Send {
    /// Tries once to acquire the lock. Returns `None` if it is held.
    ///
    /// # Errors
    /// Fails if the service is unavailable. The client must not act as the holder after an error.
    async fn acquire(&mut self) -> Result<Option<Grant>, ClientError>;

    /// Extends the lease and returns its new duration, measured from the start of this call.
    ///
    /// # Errors
    /// Returns [`lock_lost`] if the lock is no longer held, or another error if the service is
    /// unavailable.
    async fn renew(&mut self) -> Result<Duration, ClientError>;

    /// Releases the lock.
    ///
    /// # Errors
    /// Returns [`lock_lost`] if the lock was no longer held, or another error if the service is
    /// unavailable.
    async fn release(&mut self) -> Result<(), ClientError>;

    /// Returns the term and the name of the leader, electing this client if there is none. An inactive
    /// leader expires after one lease.
    ///
    /// # Errors
    /// Fails if the service is unavailable or does not support elections.
    async fn leader(&mut self, _name: &str) -> Result<(i64, String), ClientError> {
        Err(ClientError::refused("this system does not support elections"))
    }

    /// Writes to the resource.
    ///
    /// # Errors
    /// Returns [`stale_token`] if fencing rejects the write. Other errors may be indeterminate.
    async fn write(&mut self, write: ResourceWrite) -> Result<(), ClientError>;

    /// Returns the nodes that have agreed to the last grant, if it needs several.
    fn granted_by(&self) -> &[Name] {
        &[]
    }

    /// Returns the node that the last call used. `None` means the client's home node, and an empty name
    /// means that no single node answered.
    fn last_node(&self) -> Option<&Name> {
        None
    }
}

/// Returns the error for renewing or releasing a lock that is no longer held.
pub(crate) fn lock_lost() -> ClientError {
    ClientError::refused(LOCK_LOST)
}

/// Returns the error for a write that fencing rejects.
pub(crate) fn stale_token() -> ClientError {
    ClientError::refused(STALE_TOKEN)
}

/// Returns how long the client believes that a lease lasts. `op` may specify a slow clock.
pub(crate) fn perceived_lease(lease: Duration, op: &Op) -> Duration {
    match op.value["clock_slow_percent"].as_int() {
        Some(percent @ 1..=99) => lease.mul_f64(100.0 / (100 - percent) as f64),
        _ => lease,
    }
}
