//! Queues on a list, or on a stream with a consumer group.
//!
//! An at-least-once consumer acknowledges an element at the start of its next dequeue, when the history
//! already has the delivery. A dequeue with an unknown outcome therefore never removes an element that the
//! history lacks. A consumer that finds no new element takes over a pending one, so the queue is reported
//! as empty only when every element has been acknowledged.

use checkers::Value;

use super::data::{RedisConnection, value};
use super::usage::QueueType;
use super::{field, keys, unexpected};
use crate::clients::error::ClientError;
use crate::clients::resp::Reply;
use crate::clients::store::from_text;

const GROUP: &str = "consumers";
/// The field of a stream entry that holds the element.
const ELEMENT: &str = "element";
/// How many pending entries a dequeue tries to claim. Their consumers may acknowledge them first.
const MAX_CLAIMS: usize = 8;

impl RedisConnection {
    pub(super) async fn enqueue(&mut self, element: &str) -> Result<(), ClientError> {
        match (self.usage.queue, self.usage.redelivers()) {
            (QueueType::List, false) => {
                self.number(&["RPUSH", &self.key(keys::QUEUE), element]).await.map(drop)
            }
            (QueueType::List, true) => {
                self.number(&["LPUSH", &self.key(keys::READY), element]).await.map(drop)
            }
            (QueueType::Stream, _) => {
                self.text(&["XADD", &self.key(keys::STREAM), "*", ELEMENT, element]).await.map(drop)
            }
        }
    }

    pub(super) async fn dequeue(&mut self) -> Result<Value, ClientError> {
        match (self.usage.queue, self.usage.redelivers()) {
            (QueueType::List, false) => {
                value(&self.connection.call(&["LPOP", &self.key(keys::QUEUE)]).await?)
            }
            (QueueType::List, true) => self.dequeue_from_lists().await,
            (QueueType::Stream, _) => self.dequeue_from_stream().await,
        }
    }

    async fn dequeue_from_lists(&mut self) -> Result<Value, ClientError> {
        let (ready, pending) = (self.key(keys::READY), self.key(keys::PENDING));
        if let Some(element) = self.consumer.unacknowledged.remove(&pending) {
            self.number(&["LREM", &pending, "1", &element]).await?;
        }
        // `LMOVE` needs Redis 6.2.
        let mut reply = self.connection.call(&["RPOPLPUSH", &ready, &pending]).await?;
        if reply == Reply::Nil {
            reply = self.connection.call(&["RPOPLPUSH", &pending, &pending]).await?;
        }
        self.consumer.unacknowledged.extend(reply.as_text().map(|element| (pending, element.to_owned())));
        value(&reply)
    }

    async fn dequeue_from_stream(&mut self) -> Result<Value, ClientError> {
        let stream = self.key(keys::STREAM);
        if let Some(id) = self.consumer.unacknowledged.remove(&stream) {
            self.number(&["XACK", &stream, GROUP, &id]).await?;
        }
        let entry = match self.read_group(&stream).await? {
            None if self.usage.redelivers() => self.claim_pending(&stream).await?,
            entry => entry,
        };
        let Some(Entry { id, element }) = entry else { return Ok(Value::Nil) };
        self.consumer.unacknowledged.extend(self.usage.redelivers().then_some((stream, id)));
        Ok(element)
    }

    /// Returns an entry that the group has not received yet. Creates the group if it is missing.
    async fn read_group(&mut self, stream: &str) -> Result<Option<Entry>, ClientError> {
        let mut args = vec!["XREADGROUP", "GROUP", GROUP, &self.consumer.name, "COUNT", "1"];
        args.extend((!self.usage.redelivers()).then_some("NOACK"));
        args.extend(["STREAMS", stream, ">"]);
        let reply = match self.connection.call(&args).await {
            Err(error) if error.reason.starts_with("NOGROUP") => {
                match self.connection.call(&["XGROUP", "CREATE", stream, GROUP, "0", "MKSTREAM"]).await {
                    Err(error) if !error.reason.starts_with("BUSYGROUP") => return Err(error),
                    _ => self.connection.call(&args).await?,
                }
            }
            reply => reply?,
        };
        match &reply {
            Reply::Nil => Ok(None),
            streams => Entry::first_of(streams.at(&[0, 1]).ok_or_else(|| unexpected(streams))?),
        }
    }

    /// Takes over the oldest entry that is not acknowledged. `XAUTOCLAIM` needs Redis 6.2.
    async fn claim_pending(&mut self, stream: &str) -> Result<Option<Entry>, ClientError> {
        for _ in 0..MAX_CLAIMS {
            let pending = self.connection.call(&["XPENDING", stream, GROUP, "-", "+", "1"]).await?;
            if pending == Reply::List(Vec::new()) {
                return Ok(None);
            }
            let id = pending.at(&[0, 0]).and_then(Reply::as_text).ok_or_else(|| unexpected(&pending))?;
            let claimed =
                self.connection.call(&["XCLAIM", stream, GROUP, &self.consumer.name, "0", id]).await?;
            if claimed.at(&[0]) == Some(&Reply::Nil) {
                // Before Redis 7.0, an entry that was trimmed from the stream stays pending.
                self.number(&["XACK", stream, GROUP, id]).await?;
            } else if let Some(entry) = Entry::first_of(&claimed)? {
                return Ok(Some(entry));
            }
        }
        Err(ClientError::contention("the pending entries were removed concurrently"))
    }
}

/// An entry of a stream.
struct Entry {
    id: String,
    element: Value,
}

impl Entry {
    fn first_of(entries: &Reply) -> Result<Option<Self>, ClientError> {
        if *entries == Reply::List(Vec::new()) {
            return Ok(None);
        }
        let id = entries.at(&[0, 0]).and_then(Reply::as_text);
        let element = entries.at(&[0, 1]).and_then(|fields| field(fields, ELEMENT));
        let (id, element) = id.zip(element).ok_or_else(|| unexpected(entries))?;
        Ok(Some(Entry { id: id.to_owned(), element: from_text(element) }))
    }
}
