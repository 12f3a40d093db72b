//! A lock on the primary of one deployment: a key with a TTL that names its owner.
//!
//! The same deployment issues the fencing tokens and stores the protected resource, so a failover that
//! loses writes affects all three.

use std::time::Duration;

use async_trait::async_trait;
use checkers::{Name, Process, Value};
use workloads::{Client, Op};

use super::data::EVAL;
use super::{RedisProtocol, keys};
use crate::clients::error::ClientError;
use crate::clients::key_group;
use crate::clients::lock_service::{Grant, LockService, ResourceWrite, lock_lost, stale_token};
use crate::clients::store_client::StoreClient;

/// If this script fails after its first write, the lock expires unused.
const ACQUIRE: &str = "if redis.call('SET', KEYS[1], ARGV[1], 'NX', 'PX', ARGV[2]) then \
                       return redis.call('INCRBY', KEYS[2], 1) end return 0";
pub(crate) const RELEASE_OWN: &str =
    "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0";
pub(crate) const RENEW_OWN: &str = "if redis.call('GET', KEYS[1]) == ARGV[1] then \
                                    return redis.call('PEXPIRE', KEYS[1], ARGV[2]) end return 0";
/// The resource stores the token of its last write.
const WRITE: &str = "if ARGV[2] == 'true' and tonumber(redis.call('GET', KEYS[1]) or '0') > tonumber(ARGV[1]) \
                     then return 0 end redis.call('SET', KEYS[1], ARGV[1]) return 1";

/// One client's handle to a lock.
pub(crate) struct PrimaryLock {
    /// Finds the primary, as it does for all other operations.
    store: StoreClient,
    key: String,
    tokens: String,
    resource: String,
    ttl: Duration,
    process: Process,
    attempts: u64,
}

impl PrimaryLock {
    pub(crate) fn new(store: StoreClient, protocol: &RedisProtocol, name: &str, process: Process) -> Self {
        let prefixed = |key: &str| format!("{}{}{key}", protocol.prefix, key_group::prefix());
        let [key, tokens] = keys::lock(name).map(|key| prefixed(&key));
        let (resource, ttl) = (prefixed(keys::RESOURCE), protocol.usage.lock_ttl());
        PrimaryLock { store, key, tokens, resource, ttl, process, attempts: 0 }
    }

    /// Returns a value that is unique to the last attempt to acquire.
    fn owner(&self) -> String {
        format!("{}-{}", self.process, self.attempts)
    }

    /// A holder reserves a tenth of the TTL for clock drift.
    fn lease(&self) -> Duration {
        self.ttl - self.ttl / 10
    }

    fn ttl_ms(&self) -> String {
        self.ttl.as_millis().to_string()
    }
}

/// Runs a script and returns its result, or `None` if it wrote nothing.
async fn eval(store: &mut StoreClient, args: &[&str]) -> Result<Option<i64>, ClientError> {
    let outcome =
        store.invoke_with_cause(&Op::new(EVAL, Value::list(args.iter().copied().map(Value::from)))).await;
    let result = ClientError::result_of(outcome)?;
    Ok(result.as_int().filter(|result| *result != 0))
}

#[async_trait]
impl LockService for PrimaryLock {
    async fn acquire(&mut self) -> Result<Option<Grant>, ClientError> {
        self.attempts += 1;
        let args = [ACQUIRE, "2", &self.key, &self.tokens, &self.owner(), &self.ttl_ms()];
        let token = eval(&mut self.store, &args).await?;
        Ok(token.map(|token| Grant { token, lease: self.lease(), kept: None }))
    }

    async fn renew(&mut self) -> Result<Duration, ClientError> {
        let args = [RENEW_OWN, "1", &self.key, &self.owner(), &self.ttl_ms()];
        eval(&mut self.store, &args).await?.map(|_| self.lease()).ok_or_else(lock_lost)
    }

    async fn release(&mut self) -> Result<(), ClientError> {
        let args = [RELEASE_OWN, "1", &self.key, &self.owner()];
        eval(&mut self.store, &args).await?.map(drop).ok_or_else(lock_lost)
    }

    async fn write(&mut self, write: ResourceWrite) -> Result<(), ClientError> {
        let args = [WRITE, "1", &self.resource, &write.token.to_string(), &write.fenced.to_string()];
        eval(&mut self.store, &args).await?.map(drop).ok_or_else(stale_token)
    }

    fn last_node(&self) -> Option<&Name> {
        self.store.last_node()
    }
}
