//! Redis, and what speaks its protocol: registers are strings, the set is a set, the queue a list.

use async_trait::async_trait;
use checkers::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::definite::ClientError;
use super::resp::{self, Reply};
use super::store::{Connection, Protocol, Request, Step, from_text, to_text, with_read_results};
use super::stream::{Stream, TlsConfig};
use crate::target::NodeStatus;

/// The key under which the set is.
const SET_KEY: &str = "set";
/// The key under which the queue is.
const QUEUE_KEY: &str = "queue";
/// The keys of lists begin so: a cluster keeps them in one place, as a transaction wants.
const LIST_PREFIX: &str = "{txn}:";
/// Redis has no compare-and-set; a script is executed as one command. Nothing in it can fail after its only
/// write, on which the meaning of errors rests.
const COMPARE_AND_SET: &str = "if redis.call('GET', KEYS[1]) == ARGV[1] then \
                                redis.call('SET', KEYS[1], ARGV[2]) return 1 end return 0";

/// How to speak to Redis.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Redis {
    /// The user, where access is by user.
    pub user: Option<String>,
    /// The password, where there is one.
    pub password: Option<String>,
    /// Put before every key.
    pub prefix: String,
    /// Ask nobody but primaries, also for what replicas would answer.
    pub primaries_only: bool,
    /// TLS, if that is wanted.
    pub security: Option<TlsConfig>,
}

#[async_trait]
impl Protocol for Redis {
    /// Whoever may ask primaries alone looks at the role once, as clients of Sentinel are told to: a primary that
    /// is made a replica hangs up.
    async fn connect(&self, address: &str) -> Result<Box<dyn Connection>, ClientError> {
        let mut connection = self.dial(address).await?;
        // Whatever became of it, no operation was asked for.
        if self.primaries_only && !role(&mut connection).await.map_err(ClientError::unsent)?.primary {
            return Err(ClientError::unsent("it is a replica"));
        }
        Ok(Box::new(RedisConnection { connection, prefix: self.prefix.clone() }))
    }

    /// By `ROLE`: a master is a primary. How far is told in bytes of its replication stream.
    async fn status(&self, address: &str) -> Result<NodeStatus, ClientError> {
        let mut connection = self.dial(address).await?;
        // Which is refused while it loads its data, as `ROLE` is not.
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
        // What a replica has goes with what its primary has.
        if !role(&mut connection).await?.primary {
            return Ok(false);
        }
        let mut cursor = "0".to_owned();
        loop {
            let keys = self.scan(&mut connection, &mut cursor).await?;
            // One by one, since those of a cluster are in many slots; but all at once.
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
    /// Some keys that begin as ours do, from the cursor on, which is 0 again after the last ones.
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

    /// Connects, and says who we are.
    pub(crate) async fn dial(&self, address: &str) -> Result<RespConnection, ClientError> {
        let stream = Stream::connect(address, self.security.as_ref()).await?;
        let mut connection = RespConnection { stream, received: Vec::new() };
        if let Some(password) = &self.password {
            let args: Vec<&str> =
                ["AUTH"].into_iter().chain(self.user.as_deref()).chain([password.as_str()]).collect();
            // Whatever became of it, no operation was asked for.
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
    /// All steps between `MULTI` and `EXEC`: nobody else's command comes between, and none is executed if one
    /// was refused.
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
                // The first refusal says why the whole was given up.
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
                // What came before it stays done.
                other => return Err(unexpected(other)),
            }
        }
        Ok(with_read_results(steps, lists))
    }
}

/// A socket, and what came of a reply so far.
pub(crate) struct RespConnection {
    stream: Stream,
    received: Vec<u8>,
}

impl RespConnection {
    /// Whether the server has not hung up, as far as is known without asking.
    pub(crate) fn is_open(&self) -> bool {
        // Nothing is under way, so whatever can be read is the end, or what nobody asked for.
        self.stream.is_idle()
    }

    /// Asks, and waits for the reply. One that is an error is an error.
    pub(crate) async fn call(&mut self, args: &[&str]) -> Result<Reply, ClientError> {
        self.send(&resp::request(args)).await?;
        match self.reply().await? {
            Reply::Error(text) => Err(ClientError::redis(&text)),
            reply => Ok(reply),
        }
    }

    /// Asks several things at once, and waits for all replies, also those that are errors.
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

    /// The next reply, whatever it is.
    async fn reply(&mut self) -> Result<Reply, ClientError> {
        loop {
            if let Some((reply, length)) = resp::reply(&self.received).map_err(ClientError::unanswered)? {
                self.received.drain(..length);
                return Ok(reply);
            }
            let read = self.stream.read_buf(&mut self.received).await;
            if read.map_err(ClientError::unanswered)? == 0 {
                return Err(ClientError::unanswered("the server hung up"));
            }
        }
    }
}

pub(crate) fn unexpected(reply: &Reply) -> ClientError {
    let reply: String = format!("{reply:?}").chars().take(200).collect();
    ClientError::unanswered(format!("Redis answered {reply}"))
}
