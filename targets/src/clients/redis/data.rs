//! The data operations. Registers are strings, the set is a set, and the queue is a list.

use async_trait::async_trait;
use checkers::Value;

use super::{RedisProtocol, RespConnection, unexpected};
use crate::clients::definite::ClientError;
use crate::clients::resp::Reply;
use crate::clients::store::{Connection, Request, Step, from_text, to_text, with_read_results};

const SET_KEY: &str = "set";
const QUEUE_KEY: &str = "queue";
/// This hash tag puts all lists in one cluster slot, which transactions require.
const LIST_PREFIX: &str = "{txn}:";
/// Redis has no compare-and-set command, but it runs scripts atomically. Nothing in this script can fail
/// after its only write. Error classification depends on that.
const COMPARE_AND_SET: &str = "if redis.call('GET', KEYS[1]) == ARGV[1] then \
                                redis.call('SET', KEYS[1], ARGV[2]) return 1 end return 0";

pub(super) struct RedisConnection {
    connection: RespConnection,
    prefix: String,
}

#[async_trait]
impl Connection for RedisConnection {
    async fn perform(&mut self, request: Request<'_>) -> Result<Value, ClientError> {
        let name = |key: &str| format!("{}{key}", self.prefix);
        match request {
            Request::Read { key } => match self.connection.call(&["GET", &name(key)]).await? {
                Reply::Text(text) => Ok(from_text(&text)),
                Reply::Nil => Ok(Value::Nil),
                other => Err(unexpected(&other)),
            },
            Request::Write { key, value } => {
                match self.connection.call(&["SET", &name(key), &to_text(value)]).await? {
                    Reply::Text(_) => Ok(Value::Nil),
                    other => Err(unexpected(&other)),
                }
            }
            Request::CompareAndSet { key, from, to } => {
                let args = ["EVAL", COMPARE_AND_SET, "1", &name(key), &to_text(from), &to_text(to)];
                match self.connection.call(&args).await? {
                    Reply::Int(1) => Ok(Value::Nil),
                    Reply::Int(0) => Err(ClientError::cas_mismatch()),
                    other => Err(unexpected(&other)),
                }
            }
            Request::Add { element } => {
                match self.connection.call(&["SADD", &name(SET_KEY), &to_text(element)]).await? {
                    Reply::Int(_) => Ok(Value::Nil),
                    other => Err(unexpected(&other)),
                }
            }
            Request::Elements => match self.connection.call(&["SMEMBERS", &name(SET_KEY)]).await? {
                Reply::List(members) => members
                    .iter()
                    .map(|member| match member {
                        Reply::Text(text) => Ok(from_text(text)),
                        other => Err(unexpected(other)),
                    })
                    .collect::<Result<Vec<Value>, _>>()
                    .map(Value::from),
                other => Err(unexpected(&other)),
            },
            Request::Increment { key, by } => {
                match self.connection.call(&["INCRBY", &name(key), &by.to_string()]).await? {
                    Reply::Int(_) => Ok(Value::Nil),
                    other => Err(unexpected(&other)),
                }
            }
            Request::Enqueue { element } => {
                match self.connection.call(&["RPUSH", &name(QUEUE_KEY), &to_text(element)]).await? {
                    Reply::Int(_) => Ok(Value::Nil),
                    other => Err(unexpected(&other)),
                }
            }
            Request::Dequeue => match self.connection.call(&["LPOP", &name(QUEUE_KEY)]).await? {
                Reply::Text(text) => Ok(from_text(&text)),
                Reply::Nil => Ok(Value::Nil),
                other => Err(unexpected(&other)),
            },
            Request::Transact { steps } => self.transact(steps).await,
            Request::Publish { .. } | Request::Watch { .. } => Err(request.unsupported()),
        }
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
        RedisConnection { connection, prefix: protocol.prefix.clone() }
    }

    /// Runs the steps between `MULTI` and `EXEC`. Redis executes them without interleaving other
    /// commands, and executes none if it rejects one while queueing.
    async fn transact(&mut self, steps: &[Value]) -> Result<Value, ClientError> {
        let commands = steps.iter().filter_map(Step::of).map(|step| {
            let list = format!("{}{LIST_PREFIX}{}", self.prefix, step.key());
            match step {
                Step::Read { .. } => vec!["LRANGE".to_owned(), list, "0".to_owned(), "-1".to_owned()],
                Step::Append { element, .. } => vec!["RPUSH".to_owned(), list, to_text(element)],
            }
        });
        let args = |word: &str| vec![word.to_owned()];
        let commands: Vec<_> = [args("MULTI")].into_iter().chain(commands).chain([args("EXEC")]).collect();
        let mut replies = self.connection.call_all(&commands).await?;
        let done = match replies.pop() {
            Some(Reply::List(done)) => done,
            Some(Reply::Error(end)) => {
                // The first error explains why the transaction was aborted.
                let first_error = replies.iter().find_map(|reply| match reply {
                    Reply::Error(text) if end.starts_with("EXECABORT") => Some(text.as_str()),
                    _ => None,
                });
                return Err(ClientError::redis(first_error.unwrap_or(&end)));
            }
            other => return Err(unexpected(&other.unwrap_or(Reply::Nil))),
        };
        let mut lists = Vec::new();
        for reply in &done {
            match reply {
                Reply::Int(_) => {}
                Reply::List(elements) => {
                    let element = |reply: &Reply| match reply {
                        Reply::Text(text) => Ok(from_text(text)),
                        other => Err(unexpected(other)),
                    };
                    lists.push(Value::from(elements.iter().map(element).collect::<Result<Vec<_>, _>>()?));
                }
                // Redis does not roll back the earlier steps, so the outcome is indeterminate.
                other => return Err(unexpected(other)),
            }
        }
        Ok(with_read_results(steps, lists))
    }
}
