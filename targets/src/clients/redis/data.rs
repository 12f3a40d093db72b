//! Translates the operations of workloads into Redis commands.

use async_trait::async_trait;
use checkers::Value;
use workloads::{Action, Op};

use super::consumer::Consumer;
use super::usage::Usage;
use super::{RedisProtocol, RespConnection, keys, unexpected};
use crate::clients::error::ClientError;
use crate::clients::key_group;
use crate::clients::protocol::Connection;
use crate::clients::resp::Reply;
use crate::clients::store::{Request, from_text, to_text};

/// The custom operation that runs a script. Its value lists the arguments of `EVAL`. The script returns a
/// number, which is zero if it wrote nothing.
pub(super) const EVAL: &str = "eval";

pub(super) struct RedisConnection {
    pub(super) connection: RespConnection,
    pub(super) usage: Usage,
    pub(super) consumer: Consumer,
    prefix: String,
}

#[async_trait]
impl Connection for RedisConnection {
    async fn perform(&mut self, request: Request<'_>) -> Result<Value, ClientError> {
        let result = self.execute(request).await?;
        let found_empty_queue = request == Request::Dequeue && result.is_nil();
        if !request.is_read_only() && !found_empty_queue {
            self.usage.acknowledgements.confirm(&mut self.connection).await?;
        }
        Ok(result)
    }

    async fn perform_custom(&mut self, op: &Op) -> Result<Value, ClientError> {
        if let Some(action) = Action::of(op) {
            let result = self.act(op, action).await?;
            if !action.is_read_only() {
                self.usage.acknowledgements.confirm(&mut self.connection).await?;
            }
            return Ok(result);
        }
        let args = op.value.as_list().unwrap_or_default().iter().filter_map(Value::as_str);
        let result = self.number(&["EVAL"].into_iter().chain(args).collect::<Vec<_>>()).await?;
        if result != 0 {
            self.usage.acknowledgements.confirm(&mut self.connection).await?;
        }
        Ok(Value::Int(result))
    }

    fn set_asking(&mut self, asking: bool) {
        self.connection.set_asking(asking);
    }

    fn is_open(&self) -> bool {
        self.connection.is_open()
    }
}

impl RedisConnection {
    pub(super) fn new(connection: RespConnection, protocol: &RedisProtocol) -> Self {
        let (usage, prefix) = (protocol.usage, protocol.prefix.clone());
        RedisConnection { connection, usage, consumer: Consumer::new(), prefix }
    }

    /// Adds the run's prefix to the name of a key.
    pub(super) fn key(&self, name: &str) -> String {
        format!("{}{}{name}", self.prefix, key_group::prefix())
    }

    /// Sends a command that returns a number.
    pub(super) async fn number(&mut self, args: &[&str]) -> Result<i64, ClientError> {
        let reply = self.connection.call(args).await?;
        reply.as_int().ok_or_else(|| unexpected(&reply))
    }

    /// Sends a command that returns a string.
    pub(super) async fn text(&mut self, args: &[&str]) -> Result<String, ClientError> {
        match self.connection.call(args).await? {
            Reply::Text(text) => Ok(text),
            other => Err(unexpected(&other)),
        }
    }

    async fn execute(&mut self, request: Request<'_>) -> Result<Value, ClientError> {
        match request {
            Request::Read { key } => return value(&self.connection.call(&["GET", &self.key(key)]).await?),
            Request::Elements => {
                return values(&self.connection.call(&["SMEMBERS", &self.key(keys::SET)]).await?)
                    .map(Value::from);
            }
            Request::Dequeue => return self.dequeue().await,
            Request::Transact { steps } => return self.transact(steps).await,
            Request::Write { key, value } => {
                self.text(&["SET", &self.key(key), &to_text(value)]).await.map(drop)
            }
            Request::Add { element } => {
                self.number(&["SADD", &self.key(keys::SET), &to_text(element)]).await.map(drop)
            }
            Request::CompareAndSet { key, from, to } => self.compare_and_set(&self.key(key), from, to).await,
            Request::Increment { key, by } => self.increment(&self.key(key), by).await,
            Request::Enqueue { element } => self.enqueue(&to_text(element)).await,
            Request::Publish { .. } | Request::Watch { .. } => Err(request.refusal()),
        }
        .map(|()| Value::Nil)
    }
}

/// Decodes a stored value, which may be absent.
pub(super) fn value(reply: &Reply) -> Result<Value, ClientError> {
    match reply {
        Reply::Text(text) => Ok(from_text(text)),
        Reply::Nil => Ok(Value::Nil),
        other => Err(unexpected(other)),
    }
}

/// Decodes the elements of a list or set.
pub(super) fn values(reply: &Reply) -> Result<Vec<Value>, ClientError> {
    let Reply::List(items) = reply else { return Err(unexpected(reply)) };
    items.iter().map(|item| item.as_text().map(from_text).ok_or_else(|| unexpected(item))).collect()
}
