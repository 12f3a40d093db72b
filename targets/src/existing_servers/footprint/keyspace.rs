//! Stores records and deletes keys, in Redis or in etcd. Each method makes one attempt.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::BoxFuture;

use super::primaries::{Primaries, command, is_forbidden};
use super::record::Record;
use crate::clients::error::ClientError;
use crate::clients::etcd::EtcdClient;
use crate::clients::resp::Reply;
use crate::existing_servers::discovery::{System, within};

/// The number of commands in one pipeline. Redis serves other clients between pipelines.
const BATCH: usize = 200;
/// The maximum number of records that are read from etcd at once.
const MAX_RECORDS: i64 = 1000;

#[async_trait]
pub(super) trait Keyspace: Send {
    async fn store(&mut self, record: &Record) -> Result<(), String>;

    async fn forget(&mut self, record: &Record) -> Result<(), String>;

    /// Returns the text of each record in `index`.
    async fn records(&mut self, index: &str) -> Result<Vec<String>, String>;

    /// Returns how many of the record's keys exist.
    async fn count(&mut self, record: &Record) -> Result<u64, String>;

    /// Deletes the record's keys and adds their number to `deleted`, also if some remain.
    async fn delete(&mut self, record: &Record, deleted: &mut u64) -> Result<(), String>;

    /// Makes a key exist for `life` from now on, by the servers' clock.
    async fn set_expiring(&mut self, key: &str, life: Duration) -> Result<(), String>;

    async fn delete_expiring(&mut self, key: &str) -> Result<(), String>;

    async fn exists(&mut self, key: &str) -> Result<bool, String>;
}

pub(super) fn open(system: &Arc<System>) -> Box<dyn Keyspace> {
    match system.redis() {
        Some(redis) => Box::new(Primaries::new(system, &redis.dialer)),
        None => Box::new(Members { system: Arc::clone(system), current: 0 }),
    }
}

impl Primaries {
    async fn send_one(&mut self, words: &[&str]) -> Result<Vec<Reply>, String> {
        self.forget_failures();
        self.send(&[command(words)]).await.into_iter().map(|(_, answer)| answer).collect()
    }

    /// Sends one command per key, because in a cluster the keys span many slots, and adds up the replies.
    async fn for_each_key(&mut self, name: &str, record: &Record, sum: &mut u64) -> Result<(), String> {
        self.forget_failures();
        let (mut keys, mut result) = (record.keys(), Ok(()));
        // A server that refuses the command gets only one.
        let mut size = 1;
        loop {
            let batch: Vec<_> = keys.by_ref().take(size).map(|key| vec![name.to_owned(), key]).collect();
            if batch.is_empty() {
                return result;
            }
            let mut is_served = false;
            for (_, answer) in self.send(&batch).await {
                is_served |= answer.is_ok();
                match answer {
                    Ok(reply) => *sum += u64::from(matches!(reply, Reply::Int(1))),
                    Err(error) => result = result.and(Err(error)),
                }
            }
            // In a cluster, the other keys may be on nodes that work.
            if !is_served
                && (size == BATCH
                    || !self.is_cluster()
                    || result.as_ref().is_err_and(|error| is_forbidden(error)))
            {
                return result;
            }
            size = BATCH;
        }
    }
}

#[async_trait]
impl Keyspace for Primaries {
    async fn store(&mut self, record: &Record) -> Result<(), String> {
        self.send_one(&["HSET", &record.index(), record.id(), &record.to_json()]).await.map(drop)
    }

    async fn forget(&mut self, record: &Record) -> Result<(), String> {
        self.send_one(&["HDEL", &record.index(), record.id()]).await.map(drop)
    }

    async fn records(&mut self, index: &str) -> Result<Vec<String>, String> {
        let mut records = Vec::new();
        for reply in self.send_one(&["HVALS", index]).await? {
            let Reply::List(values) = reply else { continue };
            records.extend(values.into_iter().filter_map(|value| match value {
                Reply::Text(text) => Some(text),
                _ => None,
            }));
        }
        Ok(records)
    }

    async fn count(&mut self, record: &Record) -> Result<u64, String> {
        let mut count = 0;
        self.for_each_key("EXISTS", record, &mut count).await?;
        Ok(count)
    }

    async fn delete(&mut self, record: &Record, deleted: &mut u64) -> Result<(), String> {
        // Unlike `DEL`, `UNLINK` does not block the server while it frees a large set.
        match self.for_each_key("UNLINK", record, deleted).await {
            Err(error) if is_forbidden(&error) => self.for_each_key("DEL", record, deleted).await,
            result => result,
        }
    }

    async fn set_expiring(&mut self, key: &str, life: Duration) -> Result<(), String> {
        self.send_one(&["SET", key, "1", "EX", &life.as_secs().to_string()]).await.map(drop)
    }

    async fn delete_expiring(&mut self, key: &str) -> Result<(), String> {
        match self.send_one(&["DEL", key]).await {
            Err(error) if is_forbidden(&error) => self.send_one(&["UNLINK", key]).await.map(drop),
            result => result.map(drop),
        }
    }

    /// One server that has the key is enough, but all must answer to show that none has it.
    async fn exists(&mut self, key: &str) -> Result<bool, String> {
        self.forget_failures();
        let answers = self.send(&[command(&["EXISTS", key])]).await;
        if answers.iter().any(|(_, answer)| *answer == Ok(Reply::Int(1))) {
            return Ok(true);
        }
        answers.into_iter().find_map(|(_, answer)| answer.err()).map_or(Ok(false), Err)
    }
}

/// The members of an etcd cluster. A request to any of them applies to all.
struct Members {
    system: Arc<System>,
    /// The index of the member to try first.
    current: usize,
}

impl Members {
    async fn ask<'a, T>(
        &mut self,
        request: impl Fn(EtcdClient, String) -> BoxFuture<'a, Result<T, ClientError>>,
    ) -> Result<T, String> {
        let (servers, mut errors) = (self.system.servers(), Vec::new());
        let etcd = self.system.etcd().ok_or("the servers are not etcd members")?;
        for _ in 0..servers.len() {
            let address = &servers[self.current % servers.len()].address;
            match within(self.system.limit(), request(etcd.clone(), address.clone())).await {
                Ok(answer) => return Ok(answer),
                Err(error) => errors.push(format!("{address}: {error}")),
            }
            self.current += 1;
        }
        Err(errors.join("; "))
    }

    async fn delete_prefix(&mut self, prefix: &str) -> Result<u64, String> {
        self.ask(|etcd, at| Box::pin(async move { etcd.delete_prefix(&at, prefix).await })).await
    }
}

/// The last slash keeps this key from being a prefix of another run's.
fn record_key(record: &Record) -> String {
    format!("{}/{}/", record.index(), record.id())
}

#[async_trait]
impl Keyspace for Members {
    async fn store(&mut self, record: &Record) -> Result<(), String> {
        let (key, value) = (&record_key(record), &record.to_json());
        self.ask(|etcd, at| Box::pin(async move { etcd.put_key(&at, key, value).await })).await
    }

    async fn forget(&mut self, record: &Record) -> Result<(), String> {
        self.delete_prefix(&record_key(record)).await.map(drop)
    }

    async fn records(&mut self, index: &str) -> Result<Vec<String>, String> {
        let prefix = &format!("{index}/");
        let found =
            self.ask(|etcd, at| Box::pin(async move { etcd.list_prefix(&at, prefix, MAX_RECORDS).await }));
        Ok(found.await?.into_iter().map(|(_, value)| value).collect())
    }

    async fn count(&mut self, record: &Record) -> Result<u64, String> {
        self.ask(|etcd, at| Box::pin(async move { etcd.count_prefix(&at, &record.prefix).await })).await
    }

    async fn delete(&mut self, record: &Record, deleted: &mut u64) -> Result<(), String> {
        *deleted += self.delete_prefix(&record.prefix).await?;
        Ok(())
    }

    async fn set_expiring(&mut self, key: &str, life: Duration) -> Result<(), String> {
        self.ask(|etcd, at| Box::pin(async move { etcd.lease_key(&at, key, life).await })).await
    }

    async fn delete_expiring(&mut self, key: &str) -> Result<(), String> {
        self.ask(|etcd, at| Box::pin(async move { etcd.revoke_key(&at, key).await })).await
    }

    async fn exists(&mut self, key: &str) -> Result<bool, String> {
        let count = self.ask(|etcd, at| Box::pin(async move { etcd.count_prefix(&at, key).await }));
        Ok(count.await? > 0)
    }
}
