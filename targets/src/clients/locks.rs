//! The system-independent client for the lock workloads.
//!
//! Each system implements [`LockService`] to acquire and release a lock and to write to the protected
//! resource. [`LockClient`] adds retries and timeouts, and maps errors to outcomes. [`register`] builds
//! a lock on any store with compare-and-set.

pub mod register;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use checkers::{Name, Process, Value};
use model::names::GRANTED_BY;
use tokio::time::{Instant, sleep, timeout_at};
use workloads::internal::{Outcome, Perform};
use workloads::{Client, Op};

use crate::clients::backoff;
use crate::clients::error::ClientError;
use crate::clients::lock_service::{Grant, LockService, ResourceWrite, perceived_lease};
use crate::clients::protocol::Protocol;
use crate::clients::redis::RedisProtocol;
use crate::clients::redis::lock::PrimaryLock;
use crate::clients::store_client::StoreClient;
use crate::clients::succession::follow;

/// The minimum delay between attempts to acquire. It is short compared with the time that a lock is
/// held, so that a contender notices a premature release.
const MIN_RETRY_DELAY: Duration = Duration::from_millis(5);
/// The range of the extra delay, which keeps clients from retrying in lockstep.
const RETRY_JITTER_MS: u64 = 10;

/// How long an acquire keeps retrying. It must be short compared with a lease: at the end of a phase,
/// holders are idle until all waiting clients give up, and that pause must not affect the verdict.
const MAX_ACQUIRE_WAIT: Duration = Duration::from_millis(300);

/// The client of one process in the `lock` workload.
pub struct LockClient {
    service: Box<dyn LockService>,
    time_limit: Duration,
    failed_attempts: u64,
    /// The client's name in elections.
    name: String,
}

impl LockClient {
    /// Creates a client. `op_timeout` is the runner's timeout. The client gives up slightly earlier, so
    /// that an unsuccessful acquire is recorded as `fail` rather than `info`.
    pub(crate) fn with_service(service: Box<dyn LockService>, op_timeout: Duration) -> Self {
        LockClient { service, time_limit: op_timeout.mul_f64(0.75), failed_attempts: 0, name: String::new() }
    }

    /// Sets the client's name in elections.
    #[must_use]
    pub fn named(self, name: String) -> Self {
        LockClient { name, ..self }
    }

    /// Retries until the lock is granted or the wait expires. The last attempt is awaited rather than
    /// cancelled, because it may succeed.
    async fn acquire(&mut self, op: &Op, deadline: Instant) -> Outcome {
        let began = Instant::now();
        // Leave time for the last response, since a timeout says nothing about the state of the lock.
        let longest = MAX_ACQUIRE_WAIT.min(self.time_limit / 2);
        loop {
            let asked = Instant::now();
            let (error, pause) = match timeout_at(deadline, self.service.acquire()).await {
                Ok(Ok(Some(Grant { token, lease, kept }))) => {
                    // Round down, as for the lease, so that the recorded hold is never too long.
                    let waited = whole_ms(asked - began);
                    let kept = kept.map(|kept| ("kept_ms", whole_ms(kept)));
                    let rest = [
                        ("lease_ms", whole_ms(perceived_lease(lease, op))),
                        ("token", token),
                        ("waited_ms", waited),
                    ];
                    let mut grant = map(&kept.into_iter().chain(rest).collect::<Vec<_>>());
                    if let (Value::Map(entries), servers @ [_, ..]) = (&mut grant, self.service.granted_by())
                    {
                        let servers = Value::list(servers.iter().map(|it| Value::from(it.as_str())));
                        *entries = [(GRANTED_BY.into(), servers)]
                            .into_iter()
                            .chain(entries.iter().cloned())
                            .collect();
                    }
                    return Outcome::Ok(grant);
                }
                Ok(Ok(None)) => {
                    backoff::served();
                    (ClientError::contention("held by another client"), Duration::ZERO)
                }
                Ok(Err(error)) => (error, backoff::due().saturating_duration_since(Instant::now())),
                Err(_) => return Outcome::fail("the request timed out"),
            };
            self.failed_attempts += 1;
            // The factor is coprime with the range, so a client cycles through all delays.
            let wait = MIN_RETRY_DELAY + Duration::from_millis(self.failed_attempts * 7 % RETRY_JITTER_MS);
            let wait = wait.max(pause);
            if began.elapsed() + wait >= longest {
                return Outcome::Fail(error.cause.error(error.reason));
            }
            sleep(wait).await;
        }
    }

    /// Performs any operation other than `acquire` and returns the value to record.
    async fn as_holder(&mut self, op: &Op) -> Result<Value, ClientError> {
        match op.f.as_str() {
            "renew" => Ok(map(&[("lease_ms", whole_ms(perceived_lease(self.service.renew().await?, op)))])),
            "release" => self.service.release().await.map(|()| Value::Nil),
            "leader" => {
                let (term, leader) = self.service.leader(&self.name).await?;
                let entries = [("leader", Value::from(leader)), ("term", Value::Int(term))];
                Ok(Value::Map(entries.into_iter().map(|(name, value)| (Value::from(name), value)).collect()))
            }
            _ => {
                let (token, value) = (op.value["token"].as_int(), op.value["value"].as_int());
                let Some((token, value)) = token.zip(value).filter(|_| op.f == *"write") else {
                    let reason = format!("the lock client does not support `{}` with {}", op.f, op.value);
                    return Err(ClientError::refused(reason));
                };
                let write = ResourceWrite { token, value, fenced: op.value["fenced"] != false };
                self.service.write(write).await.map(|()| op.value.clone())
            }
        }
    }
}

pub(super) fn whole_ms(time: Duration) -> i64 {
    i64::try_from(time.as_millis()).unwrap_or(i64::MAX)
}

/// Builds a map from entries that are already sorted by name.
fn map(entries: &[(&str, i64)]) -> Value {
    Value::Map(entries.iter().map(|(name, value)| (Value::from(*name), Value::Int(*value))).collect())
}

#[async_trait]
impl Perform for LockClient {
    async fn perform(&mut self, op: &Op) -> Outcome {
        let deadline = Instant::now() + self.time_limit;
        if op.f == *"acquire" {
            return self.acquire(op, deadline).await;
        }
        match timeout_at(deadline, self.as_holder(op)).await {
            Ok(Ok(answer)) => Outcome::Ok(answer),
            Ok(Err(error)) => error.into_outcome(false),
            Err(_) => Outcome::info("the request timed out"),
        }
    }

    fn node(&self) -> Option<&Name> {
        self.service.last_node()
    }
}

/// A client that sends lock operations to a [`LockClient`] and all others to a store client.
pub struct StoreAndLock {
    store: Box<dyn Client>,
    /// The locks used so far, by name. Only the lock with the empty name protects a resource.
    locks: BTreeMap<String, LockClient>,
    make: MakeLock,
    /// The node that served the last operation, if that was on a lock that chooses its node.
    lock_node: Option<Name>,
}

/// Creates the client for a named lock, or returns `None` if the system has no locks.
pub type MakeLock = Box<dyn Fn(&str) -> Option<LockClient> + Send>;

fn with_succession(store: StoreClient, op_timeout: Duration) -> Box<dyn Client> {
    if store.follows_one_primary() { follow(store, op_timeout) } else { Box::new(store) }
}

impl StoreAndLock {
    /// Wraps `store`. Each lock is created with `make` on first use.
    pub fn new(store: Box<dyn Client>, make: MakeLock) -> Self {
        StoreAndLock { store, locks: BTreeMap::new(), make, lock_node: None }
    }

    /// Combines `store` with the locks of `protocol`, which use the server at `address`.
    pub(crate) fn with_protocol_locks(
        store: StoreClient,
        protocol: Arc<dyn Protocol>,
        address: String,
        process: Process,
        op_timeout: Duration,
    ) -> Self {
        let make = move |name: &str| {
            let lock = protocol.lock(&address, name)?;
            Some(LockClient::with_service(lock, op_timeout).named(process.to_string()))
        };
        Self::new(with_succession(store, op_timeout), Box::new(make))
    }

    /// Creates a Redis client whose locks follow the primary. `store` creates a client for a timeout.
    pub(crate) fn with_redis_locks(
        store: impl Fn(Duration) -> StoreClient + Send + 'static,
        protocol: RedisProtocol,
        process: Process,
        op_timeout: Duration,
    ) -> Self {
        let data = with_succession(store(op_timeout), op_timeout);
        let make = move |name: &str| {
            // The inner client must give up first, because its error names the cause.
            let lock = PrimaryLock::new(store(op_timeout.mul_f64(0.9)), &protocol, name, process);
            Some(LockClient::with_service(Box::new(lock), op_timeout))
        };
        Self::new(data, Box::new(make))
    }

    fn lock(&mut self, name: &str) -> Option<&mut LockClient> {
        let in_group = super::key_group::prefix() + name;
        if !self.locks.contains_key(&in_group) {
            self.locks.insert(in_group.clone(), (self.make)(name)?);
        }
        self.locks.get_mut(&in_group)
    }
}

#[async_trait]
impl Perform for StoreAndLock {
    async fn perform(&mut self, op: &Op) -> Outcome {
        self.lock_node = None;
        let is_lock_op = ["acquire", "renew", "release", "leader"].contains(&op.f.as_str());
        if !is_lock_op && op.value.get("token").is_none() {
            return self.store.invoke_with_cause(op).await;
        }
        let named = op.value.as_pair().and_then(|(name, inner)| Some((name.as_str()?, inner)));
        let (name, inner) = named.unwrap_or(("", &op.value));
        let Some(lock) = self.lock(name) else {
            return Outcome::fail("this system does not support locks");
        };
        let outcome = lock.invoke_with_cause(&Op { f: op.f.clone(), value: inner.clone() }).await;
        self.lock_node = lock.service.last_node().cloned();
        match outcome {
            Outcome::Ok(answer) if named.is_some() => Outcome::Ok(Value::pair(name, answer)),
            other => other,
        }
    }

    fn wrapped(&self) -> Option<&dyn Client> {
        Some(&*self.store)
    }

    fn node(&self) -> Option<&Name> {
        self.lock_node.as_ref().or(self.store.last_node())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_clock_lengthens_the_perceived_lease() {
        let lease = Duration::from_millis(900);
        let perceived = |value: Value| whole_ms(perceived_lease(lease, &Op::new("acquire", value)));
        let slow =
            |percent: i64| Value::Map([(Value::from("clock_slow_percent"), Value::Int(percent))].into());
        assert_eq!(
            [perceived(Value::Nil), perceived(slow(0)), perceived(slow(10)), perceived(slow(40))],
            [900, 900, 1000, 1500]
        );
    }
}
