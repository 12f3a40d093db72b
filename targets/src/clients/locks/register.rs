//! A lock built on a compare-and-set register, for stores without leases.
//!
//! The register holds the owner, the token and a counter that each renewal increments. A waiting client
//! takes over once it has seen the same record for longer than a lease on its own monotonic clock, so
//! wall clocks do not matter. The holder measures its lease from before it wrote the record, so it sees
//! the expiry before any other client does. The design follows Amazon's DynamoDB Lock Client.
//!
//! The protected resource is another register in the same store. It holds the last accepted token and
//! value.

use std::time::Duration;

use async_trait::async_trait;
use checkers::{Name, Value};
use tokio::time::Instant;
use workloads::{Client, Op};

use crate::clients::error::ClientError;
use crate::clients::lock_service::{Grant, LockService, ResourceWrite, lock_lost, stale_token};

/// The register that the lock protects.
const RESOURCE: &str = "resource";
const LEASE: Duration = Duration::from_secs(1);
/// The extra wait before a takeover, because monotonic clocks may run at different rates.
const DRIFT: Duration = Duration::from_millis(50);

/// One client's handle to a lock in a register.
pub struct RegisterLock {
    store: Box<dyn Client>,
    /// The key of the lock register.
    lock: String,
    /// The unique name of this client process.
    name: String,
    lease: Duration,
    /// The last record that this client wrote.
    written: Record,
    /// The last record read, and when it was first seen.
    seen: Option<(Value, Instant)>,
}

/// The contents of the lock register, stored as `[token, owner, count]`.
#[derive(Clone, Debug, Default, PartialEq)]
struct Record {
    token: i64,
    /// Empty if the lock is free.
    owner: String,
    /// Incremented by every write, so that no two records are equal.
    count: i64,
}

impl Record {
    fn read(value: &Value) -> Option<Self> {
        match value.as_list() {
            None if value.is_nil() => Some(Record::default()),
            Some([token, owner, count]) => Some(Record {
                token: token.as_int()?,
                owner: owner.as_str()?.to_owned(),
                count: count.as_int()?,
            }),
            _ => None,
        }
    }

    fn value(&self) -> Value {
        Value::list([Value::Int(self.token), Value::from(self.owner.as_str()), Value::Int(self.count)])
    }

    fn successor(&self, owner: &str) -> Self {
        Record { owner: owner.to_owned(), count: self.count + 1, token: self.token }
    }
}

impl RegisterLock {
    /// Creates a handle to the lock `name`. `store` must not be shared, and `owner` must be unique.
    pub fn new(store: Box<dyn Client>, name: &str, owner: String) -> Self {
        RegisterLock {
            store,
            lock: format!("{name}lock"),
            name: owner,
            lease: LEASE,
            written: Record::default(),
            seen: None,
        }
    }

    async fn read(&mut self, register: &str) -> Result<Value, ClientError> {
        let found = self.ask("read", register, Value::Nil).await?;
        found
            .as_pair()
            .map(|(_, value)| value.clone())
            .ok_or_else(|| ClientError::refused("the read did not return a [key, value] pair"))
    }

    /// Performs a compare-and-set.
    async fn replace(&mut self, register: &str, from: Value, to: Value) -> Result<(), ClientError> {
        self.ask("cas", register, Value::pair(from, to)).await.map(drop)
    }

    async fn ask(&mut self, f: &str, register: &str, value: Value) -> Result<Value, ClientError> {
        let outcome = self.store.invoke_with_cause(&Op::new(f, Value::pair(register, value))).await;
        ClientError::result_of(outcome)
    }

    /// Returns whether this client has seen the record unchanged for longer than a lease.
    fn has_expired(&mut self, found: &Value) -> bool {
        match &self.seen {
            Some((seen, since)) if seen == found => since.elapsed() >= self.lease + DRIFT,
            _ => {
                self.seen = Some((found.clone(), Instant::now()));
                false
            }
        }
    }

    /// Replaces this client's record. An empty `owner` releases the lock.
    async fn update_record(&mut self, owner: &str) -> Result<(), ClientError> {
        let next = self.written.successor(owner);
        let (from, to) = (self.written.value(), next.value());
        if self.written.owner.is_empty() {
            return Err(lock_lost());
        }
        let lock = self.lock.clone();
        self.replace(&lock, from, to).await?;
        self.written = next;
        Ok(())
    }
}

#[async_trait]
impl LockService for RegisterLock {
    async fn acquire(&mut self) -> Result<Option<Grant>, ClientError> {
        self.written = Record::default();
        let lock = self.lock.clone();
        let found = self.read(&lock).await?;
        let record = Record::read(&found)
            .ok_or_else(|| ClientError::refused("the lock register holds an invalid record"))?;
        if !record.owner.is_empty() && !self.has_expired(&found) {
            return Ok(None);
        }
        let name = self.name.clone();
        let next = Record { token: record.token + 1, ..record.successor(&name) };
        self.replace(&lock, found, next.value()).await?;
        self.written = next;
        Ok(Some(Grant { token: self.written.token, lease: self.lease, kept: None }))
    }

    async fn renew(&mut self) -> Result<Duration, ClientError> {
        let name = self.name.clone();
        self.update_record(&name).await.map(|()| self.lease)
    }

    async fn release(&mut self) -> Result<(), ClientError> {
        self.update_record("").await
    }

    async fn write(&mut self, write: ResourceWrite) -> Result<(), ClientError> {
        let next = Value::pair(write.token, write.value);
        if !write.fenced {
            return self.ask("write", RESOURCE, next).await.map(drop);
        }
        let found = self.read(RESOURCE).await?;
        if found.as_pair().and_then(|(token, _)| token.as_int()).is_some_and(|seen| seen > write.token) {
            return Err(stale_token());
        }
        // This fails after a concurrent write, which may have used a newer token.
        self.replace(RESOURCE, found, next).await
    }

    fn last_node(&self) -> Option<&Name> {
        self.store.last_node()
    }
}

#[cfg(test)]
mod tests {
    use workloads::memory_kv::MemoryKv;

    use workloads::Outcome;

    use super::*;

    fn contender(store: &MemoryKv, name: &str) -> RegisterLock {
        let lock = RegisterLock::new(Box::new(store.client()), "", name.to_owned());
        RegisterLock { lease: Duration::from_millis(20), ..lock }
    }

    fn write(token: i64, fenced: bool) -> ResourceWrite {
        ResourceWrite { token, value: 7, fenced }
    }

    #[test]
    fn names_the_node_to_which_the_store_was_redirected() {
        struct Redirected(Name);
        #[async_trait]
        impl Client for Redirected {
            async fn invoke(&mut self, _: &Op) -> Outcome {
                Outcome::Ok(Value::Nil)
            }

            fn last_node(&self) -> Option<&Name> {
                Some(&self.0)
            }
        }
        let lock = RegisterLock::new(Box::new(Redirected("n3".into())), "", "one".to_owned());
        let client = crate::clients::locks::LockClient::with_service(Box::new(lock), LEASE);
        assert_eq!(client.last_node().map(Name::as_str), Some("n3"));
    }

    /// Retries until the lock is granted, and returns the token.
    async fn wait_for(lock: &mut RegisterLock) -> i64 {
        loop {
            if let Some(grant) = lock.acquire().await.unwrap() {
                return grant.token;
            }
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }

    #[tokio::test]
    async fn lock_is_taken_over_after_an_unrenewed_lease() {
        let store = MemoryKv::new();
        let [mut one, mut two] = ["one", "two"].map(|name| contender(&store, name));
        assert_eq!(wait_for(&mut one).await, 1);
        assert_eq!(two.acquire().await, Ok(None));
        assert_eq!(one.renew().await, Ok(one.lease));
        assert_eq!(two.acquire().await, Ok(None), "the renewal restarts the wait");
        assert_eq!(wait_for(&mut two).await, 2);
        assert!(one.renew().await.is_err() && one.release().await.is_err());

        assert_eq!(two.write(write(2, true)).await, Ok(()));
        assert_eq!(one.write(write(1, true)).await, Err(stale_token()));
        assert_eq!(one.write(write(1, false)).await, Ok(()));
        assert_eq!(two.release().await, Ok(()));
        assert_eq!(two.release().await, Err(lock_lost()));
        assert_eq!(wait_for(&mut one).await, 3);
    }
}
