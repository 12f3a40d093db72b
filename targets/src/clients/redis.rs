//! A client for Redis and compatible servers. Registers are strings, the set is a set, and the queue is
//! a list.

use std::sync::Arc;

use async_trait::async_trait;
use checkers::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use workloads::Capability;

use super::definite::ClientError;
use super::driver::{ANY_OR_PRIMARY, Driver};
use super::resp::{self, Reply};
use super::store::{Connection, Protocol, Request, Step, from_text, to_text, with_read_results};
use super::stream::{Stream, TlsConfig};
use crate::target::NodeStatus;
use crate::target::options::Kind;

pub(crate) const DRIVER: Driver = Driver {
    name: "redis",
    capabilities: &[
        Capability::Registers,
        Capability::Set,
        Capability::Counters,
        Capability::Queue,
        Capability::Transactions,
        Capability::ReplicaReads,
    ],
    fields: &["user", "password", "prefix"],
    read_modes: ANY_OR_PRIMARY,
    endpoints: Some(Kind::Redis),
    etcd_membership: false,
    build: |settings| {
        Arc::new(Redis {
            user: settings.get("user"),
            password: settings.get("password"),
            prefix: settings.get("prefix").unwrap_or_default(),
            primaries_only: settings.reads == "primary",
            security: None,
        })
    },
};

const SET_KEY: &str = "set";
const QUEUE_KEY: &str = "queue";
/// This hash tag puts all lists in one cluster slot, which transactions require.
const LIST_PREFIX: &str = "{txn}:";
/// Redis has no compare-and-set command, but it runs scripts atomically. Nothing in this script can fail
/// after its only write. Error classification depends on that.
const COMPARE_AND_SET: &str = "if redis.call('GET', KEYS[1]) == ARGV[1] then \
                                redis.call('SET', KEYS[1], ARGV[2]) return 1 end return 0";

/// The configuration of a Redis client.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Redis {
    /// The ACL user name, if the server requires one.
    pub user: Option<String>,
    /// The password, if the server requires one.
    pub password: Option<String>,
    /// The prefix of every key.
    pub prefix: String,
    /// Whether to send all requests, including reads, to primaries only.
    pub primaries_only: bool,
    /// The TLS configuration, or `None` for plain TCP.
    pub security: Option<TlsConfig>,
}

#[async_trait]
impl Protocol for Redis {
    /// With `primaries_only`, checks the role once per connection, as Sentinel clients should. A demoted
    /// primary closes its client connections.
    async fn connect(&self, address: &str) -> Result<Box<dyn Connection>, ClientError> {
        let mut connection = self.dial(address).await?;
        // The operation has not been sent yet, so any error here is definite.
        if self.primaries_only && !role(&mut connection).await.map_err(ClientError::unsent)?.primary {
            return Err(ClientError::unsent("the server is a replica"));
        }
        Ok(Box::new(RedisConnection { connection, prefix: self.prefix.clone() }))
    }

    /// Queries `ROLE`. `applied` is the replication offset in bytes.
    async fn status(&self, address: &str) -> Result<NodeStatus, ClientError> {
        let mut connection = self.dial(address).await?;
        // Unlike `ROLE`, `PING` fails while the server is loading its data.
        connection.call(&["PING"]).await?;
        role(&mut connection).await
    }

    async fn is_untouched(&self, address: &str) -> Result<bool, ClientError> {
        let mut connection = self.dial(address).await?;
        let mut cursor = "0".to_owned();
        loop {
            let found = self.scan(&mut connection, &mut cursor).await?;
            if !found.is_empty() || cursor == "0" {
                return Ok(found.is_empty());
            }
        }
    }

    async fn remove_all(&self, address: &str) -> Result<bool, ClientError> {
        let mut connection = self.dial(address).await?;
        // Replicas receive the deletions from their primary.
        if !role(&mut connection).await?.primary {
            return Ok(false);
        }
        let mut cursor = "0".to_owned();
        loop {
            let keys = self.scan(&mut connection, &mut cursor).await?;
            // Pipeline one `DEL` per key, because in a cluster the keys span many slots.
            let removals: Vec<_> = keys.into_iter().map(|key| vec!["DEL".to_owned(), key]).collect();
            for reply in connection.call_all(&removals).await? {
                if let Reply::Error(text) = reply {
                    return Err(ClientError::redis(&text));
                }
            }
            if cursor == "0" {
                return Ok(true);
            }
        }
    }
}

async fn role(connection: &mut RespConnection) -> Result<NodeStatus, ClientError> {
    let role = connection.call(&["ROLE"]).await?;
    let Reply::List(role) = &role else { return Err(unexpected(&role)) };
    let offset = |reply: Option<&Reply>| match reply {
        Some(Reply::Int(offset)) => u64::try_from(*offset).ok(),
        _ => None,
    };
    let (primary, applied) = match role.first() {
        Some(Reply::Text(role_name)) if role_name == "master" => (true, offset(role.get(1))),
        _ => (false, offset(role.get(4))),
    };
    Ok(NodeStatus { primary, term: None, leader: None, applied })
}

impl Redis {
    /// Returns the next batch of keys with the client's prefix. `cursor` is 0 after the last batch.
    async fn scan(
        &self,
        connection: &mut RespConnection,
        cursor: &mut String,
    ) -> Result<Vec<String>, ClientError> {
        let special = |c: char| "*?[]^-\\".contains(c);
        let literal: String =
            self.prefix.chars().flat_map(|c| special(c).then_some('\\').into_iter().chain([c])).collect();
        let pattern = format!("{literal}*");
        let reply = connection.call(&["SCAN", cursor, "MATCH", &pattern, "COUNT", "1000"]).await?;
        let Reply::List(parts) = &reply else { return Err(unexpected(&reply)) };
        let [Reply::Text(next), Reply::List(keys)] = parts.as_slice() else { return Err(unexpected(&reply)) };
        next.clone_into(cursor);
        let key = |key: &Reply| match key {
            Reply::Text(key) => Some(key.clone()),
            _ => None,
        };
        Ok(keys.iter().filter_map(key).collect())
    }

    /// Connects and authenticates.
    pub(crate) async fn dial(&self, address: &str) -> Result<RespConnection, ClientError> {
        let stream = Stream::connect(address, self.security.as_ref()).await?;
        let mut connection = RespConnection { stream, received: Vec::new() };
        if let Some(password) = &self.password {
            let args: Vec<&str> =
                ["AUTH"].into_iter().chain(self.user.as_deref()).chain([password.as_str()]).collect();
            // The operation has not been sent yet, so any error here is definite.
            connection.call(&args).await.map_err(ClientError::unsent)?;
        }
        Ok(connection)
    }
}

struct RedisConnection {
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

    fn is_open(&self) -> bool {
        self.connection.is_open()
    }
}

impl RedisConnection {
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

/// A buffered connection to a Redis server.
pub(crate) struct RespConnection {
    stream: Stream,
    received: Vec<u8>,
}

impl RespConnection {
    /// Returns whether the connection appears open, without sending anything.
    pub(crate) fn is_open(&self) -> bool {
        // No request is in flight, so a readable socket means EOF or unsolicited data.
        self.stream.is_idle()
    }

    /// Sends a command and waits for the reply. An error reply becomes `Err`.
    pub(crate) async fn call(&mut self, args: &[&str]) -> Result<Reply, ClientError> {
        self.send(&resp::request(args)).await?;
        match self.reply().await? {
            Reply::Error(text) => Err(ClientError::redis(&text)),
            reply => Ok(reply),
        }
    }

    /// Pipelines several commands and returns all replies, including error replies.
    async fn call_all(&mut self, commands: &[Vec<String>]) -> Result<Vec<Reply>, ClientError> {
        let request = |args: &Vec<String>| {
            let args: Vec<&str> = args.iter().map(String::as_str).collect();
            resp::request(&args)
        };
        let bytes: Vec<u8> = commands.iter().flat_map(request).collect();
        self.send(&bytes).await?;
        let mut replies = Vec::with_capacity(commands.len());
        for _ in commands {
            replies.push(self.reply().await?);
        }
        Ok(replies)
    }

    async fn send(&mut self, bytes: &[u8]) -> Result<(), ClientError> {
        self.received.clear();
        self.stream.write_all(bytes).await.map_err(ClientError::unanswered)?;
        self.stream.flush().await.map_err(ClientError::unanswered)
    }

    /// Reads the next reply, which may be an error reply.
    async fn reply(&mut self) -> Result<Reply, ClientError> {
        loop {
            if let Some((reply, length)) = resp::reply(&self.received).map_err(ClientError::unanswered)? {
                self.received.drain(..length);
                return Ok(reply);
            }
            let read = self.stream.read_buf(&mut self.received).await;
            if read.map_err(ClientError::unanswered)? == 0 {
                return Err(ClientError::unanswered("the server closed the connection"));
            }
        }
    }
}

pub(crate) fn unexpected(reply: &Reply) -> ClientError {
    let reply: String = format!("{reply:?}").chars().take(200).collect();
    ClientError::unanswered(format!("unexpected reply from Redis: {reply}"))
}
