//! The released trait for locks, which users implement. `bridge` converts it.

use std::time::Duration;

use async_trait::async_trait;
use checkers::Name;

use super::client_error::ClientError;
use crate::clients::lock_service::{self as engine, Grant, ResourceWrite};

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
    /// Returns [`lock_lost`](crate::locks::lock_lost) if the lock is no longer held, or another error if the service is
    /// unavailable.
    async fn renew(&mut self) -> Result<Duration, ClientError>;

    /// Releases the lock.
    ///
    /// # Errors
    /// Returns [`lock_lost`](crate::locks::lock_lost) if the lock was no longer held, or another error if the service is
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
    /// Returns [`stale_token`](crate::locks::stale_token) if fencing rejects the write. Other errors may be indeterminate.
    async fn write(&mut self, write: ResourceWrite) -> Result<(), ClientError>;

    /// Returns the node that the last call used. `None` means the client's home node, and an empty name
    /// means that no single node answered.
    fn last_node(&self) -> Option<&Name> {
        None
    }

    /// Lets the engine call a built-in implementation directly, so that its errors keep their causes.
    #[doc(hidden)]
    fn as_built_in(&mut self) -> Option<&mut dyn engine::LockService> {
        None
    }
}
