//! Locks as the workload `lock` sees them, whatever system keeps them.
//!
//! A system says how a lock is had and let go, and how the resource behind it is written
//! ([`LockService`]). A [`LockClient`] does the rest for all of them: it waits for its turn, bounds time,
//! and tells what became of each operation. [`register`] makes a lock of any store with compare-and-set.

pub mod register;

use std::collections::BTreeMap;
use std::time::Duration;

use async_trait::async_trait;
use checkers::{Name, Value};
use tokio::time::{Instant, sleep, timeout_at};
use workloads::{Client, Op, Outcome};

use crate::clients::definite::{ClientError, ErrorClass};

#[doc(hidden)]
pub use crate::compat::locks::*;

/// The shortest time after which a client that was refused asks again. Short beside the time that
/// holders work, so that somebody is there when a lock is let go too early.
const MIN_RETRY_DELAY: Duration = Duration::from_millis(5);
/// By how much it may be longer, so that clients do not ask in step.
const RETRY_JITTER_MS: u64 = 10;

/// How long an acquire waits at the most. Short beside a lease: when a phase of a run ends, holders stand
/// still until everybody who waits has given up, and that must not be what a lock is judged by.
const MAX_ACQUIRE_WAIT: Duration = Duration::from_millis(300);

/// The lock was given to somebody.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Grant {
    /// Larger than those of all earlier grants.
    pub token: i64,
    /// How long it is held for certain, counted from when it was asked for.
    pub lease: Duration,
    /// How long the system may go on to keep it for a client that says nothing, if that is much longer.
    pub kept: Option<Duration>,
}

/// A write to the resource that the lock protects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ResourceWrite {
    /// Of the grant under which it is written.
    pub token: i64,
    /// What is written.
    pub value: i64,
    /// Whether the resource shall refuse a token older than one that it has seen.
    pub fenced: bool,
}

/// A lock and the resource behind it, for one client.
///
/// Any call may be dropped at any await; the next one must not take an answer that was meant for it.
#[async_trait]
pub trait LockService: Send {
    /// Asks for the lock once. `None`: somebody holds it.
    ///
    /// # Errors
    /// When nobody could say. Whatever became of it, this client will not act as the holder.
    async fn acquire(&mut self) -> Result<Option<Grant>, ClientError>;

    /// Keeps the lock for another lease, which is counted from the beginning of this call.
    ///
    /// # Errors
    /// [`lock_lost`], if it is not held any more; when nobody could say.
    async fn renew(&mut self) -> Result<Duration, ClientError>;

    /// Lets go.
    ///
    /// # Errors
    /// [`lock_lost`], if it was not held any more; when nobody could say.
    async fn release(&mut self) -> Result<(), ClientError>;

    /// Who leads, and under which token: whoever this is, or we under this name if it was nobody. A leader that
    /// says nothing is forgotten after a lease.
    ///
    /// # Errors
    /// When nobody could say.
    async fn leader(&mut self, _name: &str) -> Result<(i64, String), ClientError> {
        Err(ClientError::refused("this system has no elections"))
    }

    /// Writes to the resource.
    ///
    /// # Errors
    /// [`stale_token`], if the token is; when it is not known whether it was written.
    async fn write(&mut self, write: ResourceWrite) -> Result<(), ClientError>;
}

/// Why a client that believes to hold a lock cannot renew it or let it go.
pub fn lock_lost() -> ClientError {
    ClientError::refused("the lock was lost")
}

/// Why a fenced resource refuses a write.
pub fn stale_token() -> ClientError {
    ClientError::refused("the token is older than one that the resource has seen")
}

/// A client process of the workload `lock`.
pub struct LockClient {
    service: Box<dyn LockService>,
    time_limit: Duration,
    /// How often it was refused.
    failed_attempts: u64,
    /// Who we are in elections.
    name: String,
}

impl LockClient {
    /// `op_timeout` is when the runner gives up a call; we do a little earlier, so that an acquire that
    /// waited in vain is a `fail` and not an `info`.
    pub fn new(service: Box<dyn LockService>, op_timeout: Duration) -> Self {
        LockClient { service, time_limit: op_timeout.mul_f64(0.75), failed_attempts: 0, name: String::new() }
    }

    /// The same under a name, by which others know it when it leads.
    #[must_use]
    pub fn named(self, name: String) -> Self {
        LockClient { name, ..self }
    }

    /// Asks until the lock is given, or it has waited long enough. The last answer is waited for: what
    /// nobody heard may have been a yes.
    async fn acquire(&mut self, op: &Op, deadline: Instant) -> Outcome {
        let began = Instant::now();
        // What nobody answered in time says nothing of the lock; so there is time for the last answer.
        let longest = MAX_ACQUIRE_WAIT.min(self.time_limit / 2);
        loop {
            let asked = Instant::now();
            let reason = match timeout_at(deadline, self.service.acquire()).await {
                Ok(Ok(Some(Grant { token, lease, kept }))) => {
                    // Rounded down, as the lease: the client holds the lock for certain so long.
                    let waited = whole_ms(asked - began);
                    let kept = kept.map(|kept| ("kept_ms", whole_ms(kept)));
                    let rest = [
                        ("lease_ms", whole_ms(perceived_lease(lease, op))),
                        ("token", token),
                        ("waited_ms", waited),
                    ];
                    return Outcome::Ok(map(&kept.into_iter().chain(rest).collect::<Vec<_>>()));
                }
                Ok(Ok(None)) => "held by somebody".to_owned(),
                Ok(Err(error)) => error.reason,
                Err(_) => return Outcome::Fail(Value::from("no answer in time")),
            };
            self.failed_attempts += 1;
            // An odd factor, so that the waits of one client are all different.
            let wait = MIN_RETRY_DELAY + Duration::from_millis(self.failed_attempts * 7 % RETRY_JITTER_MS);
            if began.elapsed() + wait >= longest {
                return Outcome::Fail(Value::from(reason));
            }
            sleep(wait).await;
        }
    }

    /// Whatever a holder does; answers what is told of it.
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
                    let reason = format!("a lock has no operation `{}` with {}", op.f, op.value);
                    return Err(ClientError::refused(reason));
                };
                let write = ResourceWrite { token, value, fenced: op.value["fenced"] != false };
                self.service.write(write).await.map(|()| op.value.clone())
            }
        }
    }
}

/// How long a lease is for a client by its own clock, of which the operation may say that it is slow.
pub(crate) fn perceived_lease(lease: Duration, op: &Op) -> Duration {
    match op.value["clock_slow_percent"].as_int() {
        Some(percent @ 1..=99) => lease.mul_f64(100.0 / (100 - percent) as f64),
        _ => lease,
    }
}

fn whole_ms(time: Duration) -> i64 {
    i64::try_from(time.as_millis()).unwrap_or(i64::MAX)
}

/// A map of these, which are in the order of their names.
fn map(entries: &[(&str, i64)]) -> Value {
    Value::Map(entries.iter().map(|(name, value)| (Value::from(*name), Value::Int(*value))).collect())
}

#[async_trait]
impl Client for LockClient {
    async fn invoke(&mut self, op: &Op) -> Outcome {
        let deadline = Instant::now() + self.time_limit;
        if op.f == *"acquire" {
            return self.acquire(op, deadline).await;
        }
        match timeout_at(deadline, self.as_holder(op)).await {
            Ok(Ok(answer)) => Outcome::Ok(answer),
            Ok(Err(error)) if error.meaning == ErrorClass::Doubtful => {
                Outcome::Info(Value::from(error.reason))
            }
            Ok(Err(error)) => Outcome::Fail(Value::from(error.reason)),
            Err(_) => Outcome::Info(Value::from("no answer in time")),
        }
    }
}

/// A client of a system that is a store and has locks: each operation goes to whom it is for.
pub struct StoreAndLock {
    store: Box<dyn Client>,
    /// By their names, once they were asked for. The one without a name has something behind it.
    locks: BTreeMap<String, LockClient>,
    make: MakeLock,
}

/// Makes the lock of a name.
pub type MakeLock = Box<dyn Fn(&str) -> Option<LockClient> + Send>;

impl StoreAndLock {
    /// Registers and sets are asked of `store`; locks are made when they are wanted.
    pub fn new(store: Box<dyn Client>, make: MakeLock) -> Self {
        StoreAndLock { store, locks: BTreeMap::new(), make }
    }

    fn lock(&mut self, name: &str) -> Option<&mut LockClient> {
        if !self.locks.contains_key(name) {
            self.locks.insert(name.to_owned(), (self.make)(name)?);
        }
        self.locks.get_mut(name)
    }
}

#[async_trait]
impl Client for StoreAndLock {
    async fn invoke(&mut self, op: &Op) -> Outcome {
        let is_lock_op = ["acquire", "renew", "release", "leader"].contains(&op.f.as_str());
        if !is_lock_op && op.value.get("token").is_none() {
            return self.store.invoke(op).await;
        }
        let named = op.value.as_pair().and_then(|(name, inner)| Some((name.as_str()?, inner)));
        let (name, inner) = named.unwrap_or(("", &op.value));
        let Some(lock) = self.lock(name) else {
            return Outcome::Fail(Value::from("this system has no locks"));
        };
        match lock.invoke(&Op { f: op.f.clone(), value: inner.clone() }).await {
            Outcome::Ok(answer) if named.is_some() => Outcome::Ok(Value::pair(name, answer)),
            other => other,
        }
    }

    fn last_node(&self) -> Option<&Name> {
        self.store.last_node()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_is_longer_than_it_is_for_a_client_whose_clock_is_slow() {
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
