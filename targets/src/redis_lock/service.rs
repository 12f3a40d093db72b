//! How a client locks: one server, or a majority of several.
//!
//! <https://redis.io/docs/latest/develop/clients/patterns/distributed-locks/>

use std::time::Duration;

use async_trait::async_trait;
use tokio::time::{Instant, timeout};

use super::bugs::{Bugs, LockBug};
use crate::clients::definite::{ClientError, ErrorClass};
use crate::clients::redis::{Redis, RespConnection, unexpected};
use crate::clients::resp::Reply;
use crate::locks::{Grant, LockService, ResourceWrite, lock_lost, stale_token};

/// The key that is the lock, on each of its servers.
const LOCK: &str = "lock";
/// The keys of the resource: the next token, and what was written.
const TOKEN_COUNTER: &str = "tickets";
const RESOURCE: &str = "resource";
/// How long the resource may take to answer.
const RESOURCE_LIMIT: Duration = Duration::from_millis(500);

const RELEASE_OWN: &str =
    "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0";
const RENEW_OWN: &str = "if redis.call('GET', KEYS[1]) == ARGV[1] then \
                         return redis.call('PEXPIRE', KEYS[1], ARGV[2]) end return 0";
/// Nothing in it can fail after its only write, on which the meaning of errors rests.
const WRITE_FENCED: &str = "local seen = redis.call('HGET', KEYS[1], 'token') \
                            if tonumber(seen or '0') > tonumber(ARGV[1]) then return 0 end \
                            redis.call('HSET', KEYS[1], 'token', ARGV[1], 'value', ARGV[2]) return 1";

/// What is agreed between all clients of a lock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rules {
    /// How long a server keeps the lock for a client that says nothing.
    pub ttl: Duration,
    /// How much of that a holder leaves to clocks that go at different speed.
    pub drift: Duration,
    /// Whether a client looks whose lock it deletes.
    pub checks_owner: bool,
    /// What is wrong.
    pub bugs: Bugs,
}

/// A lock on Redis servers that know nothing of each other, for one client.
pub struct RedisLockService {
    servers: Vec<Server>,
    resource: Server,
    rules: Rules,
    /// Who we are: no other client process is called so.
    name: String,
    /// How often the lock was asked for.
    asked: u64,
    /// What the lock holds while it is ours: no two acquires have the same.
    owner: String,
    /// Whether the servers were not told yet when it ends.
    expiry_pending: bool,
}

/// What the servers said.
#[derive(Default)]
struct Votes {
    yes: usize,
    no: usize,
    error: Option<ClientError>,
}

impl RedisLockService {
    /// A lock on all `servers`, with the resource at `resource`.
    pub fn new(servers: Vec<String>, resource: &str, rules: Rules, name: String) -> Self {
        let servers = servers.into_iter().map(Server::new).collect();
        let resource = Server::new(resource.to_owned());
        let owner = String::new();
        RedisLockService { servers, resource, rules, name, asked: 0, owner, expiry_pending: false }
    }

    fn has(&self, bug: LockBug) -> bool {
        self.rules.bugs.has(bug)
    }

    /// How many servers must agree.
    fn quorum(&self) -> usize {
        // BUG lock.majority-not-checked: any one will do.
        if self.has(LockBug::MajorityNotChecked) { 1 } else { self.servers.len() / 2 + 1 }
    }

    /// Asks one server after the other, in the same order as everybody, so that two who ask at the same
    /// time do not take half of them each. None of them gets long, or the lease would be over.
    async fn call_all(&mut self, args: &[&str]) -> Votes {
        let limit = self.rules.ttl / 20;
        let mut votes = Votes::default();
        for server in &mut self.servers {
            match server.call(args, limit).await {
                Ok(Reply::Nil | Reply::Int(0)) => votes.no += 1,
                Ok(_) => votes.yes += 1,
                Err(error) => votes.error = Some(error),
            }
        }
        votes
    }

    /// What is left of a lease that was asked for at `began`, counted from then.
    fn lease(&self, began: Instant) -> Duration {
        // BUG lock.no-drift-allowance: it counts from the answer, and in full.
        if self.has(LockBug::NoDriftAllowance) {
            return began.elapsed() + self.rules.ttl;
        }
        self.rules.ttl.saturating_sub(self.rules.drift)
    }

    /// Deletes what is ours.
    async fn release_owned(&mut self) -> Votes {
        let owner = self.owner.clone();
        self.call_all(&["EVAL", RELEASE_OWN, "1", LOCK, &owner]).await
    }

    /// Tells the servers at last when the lock ends.
    async fn set_expiry(&mut self) {
        if std::mem::take(&mut self.expiry_pending) {
            let ttl = self.rules.ttl.as_millis().to_string();
            self.call_all(&["PEXPIRE", LOCK, &ttl]).await;
        }
    }

    /// Whether a majority did what only the holder can have done.
    fn require_quorum(&self, votes: Votes) -> Result<(), ClientError> {
        let majority = self.servers.len() / 2 + 1;
        match votes.error {
            _ if votes.yes >= self.quorum() => Ok(()),
            // However the others would have answered.
            Some(error) if votes.no < majority => Err(error),
            _ => Err(lock_lost()),
        }
    }
}

#[async_trait]
impl LockService for RedisLockService {
    async fn acquire(&mut self) -> Result<Option<Grant>, ClientError> {
        self.asked += 1;
        self.owner = format!("{}-{}", self.name, self.asked);
        // BUG lock.expiry-set-later: the time to live comes with the next thing that the holder does.
        self.expiry_pending = self.has(LockBug::ExpirySetLater);
        let (owner, ttl) = (self.owner.clone(), self.rules.ttl.as_millis().to_string());
        let args = ["SET", LOCK, &owner, "NX", "PX", &ttl];
        let began = Instant::now();
        let votes = self.call_all(if self.expiry_pending { &args[..4] } else { &args[..] }).await;
        let lease = self.lease(began);
        if votes.yes >= self.quorum() && began.elapsed() < lease {
            let token = match self.resource.call(&["INCR", TOKEN_COUNTER], RESOURCE_LIMIT).await? {
                Reply::Int(token) => token,
                other => return Err(unexpected(&other)),
            };
            // If it is over by now, somebody else may have taken a number before us.
            if began.elapsed() < lease {
                return Ok(Some(Grant { token, lease, kept: None }));
            }
        }
        if votes.yes > 0 || votes.error.is_some() {
            self.release_owned().await;
        }
        match votes.error {
            Some(error) if votes.yes + votes.no <= self.servers.len() / 2 => Err(error),
            _ => Ok(None),
        }
    }

    async fn renew(&mut self) -> Result<Duration, ClientError> {
        self.set_expiry().await;
        let (owner, ttl) = (self.owner.clone(), self.rules.ttl.as_millis().to_string());
        let began = Instant::now();
        // BUG lock.renews-without-owner-check: whosever it is.
        let votes = if self.has(LockBug::RenewsWithoutOwnerCheck) {
            self.call_all(&["PEXPIRE", LOCK, &ttl]).await
        } else {
            self.call_all(&["EVAL", RENEW_OWN, "1", LOCK, &owner, &ttl]).await
        };
        self.require_quorum(votes)?;
        Ok(self.lease(began))
    }

    async fn release(&mut self) -> Result<(), ClientError> {
        self.set_expiry().await;
        // BUG lock.releases-without-owner-check: whosever it is. The algorithm `naive` does the same.
        let votes = if self.rules.checks_owner && !self.has(LockBug::ReleasesWithoutOwnerCheck) {
            self.release_owned().await
        } else {
            self.call_all(&["DEL", LOCK]).await
        };
        self.require_quorum(votes)
    }

    async fn write(&mut self, write: ResourceWrite) -> Result<(), ClientError> {
        self.set_expiry().await;
        let (token, value) = (write.token.to_string(), write.value.to_string());
        // BUG lock.resource-ignores-tokens: they are written down, and that is all.
        let answer = if write.fenced && !self.has(LockBug::ResourceIgnoresTokens) {
            let args = ["EVAL", WRITE_FENCED, "1", RESOURCE, &token, &value];
            self.resource.call(&args, RESOURCE_LIMIT).await?
        } else {
            let args = ["HSET", RESOURCE, "token", &token, "value", &value];
            self.resource.call(&args, RESOURCE_LIMIT).await?;
            Reply::Int(1)
        };
        match answer {
            Reply::Int(1) => Ok(()),
            Reply::Int(0) => Err(stale_token()),
            other => Err(unexpected(&other)),
        }
    }
}

/// A server, as one client sees it.
struct Server {
    address: String,
    /// Taken out while a request is under way, so that one that is given up takes it along.
    connection: Option<RespConnection>,
}

impl Server {
    fn new(address: String) -> Self {
        Server { address, connection: None }
    }

    async fn call(&mut self, args: &[&str], limit: Duration) -> Result<Reply, ClientError> {
        let Server { address, connection: kept } = self;
        let asked = async {
            let mut connection = match kept.take().filter(RespConnection::is_open) {
                Some(connection) => connection,
                None => Redis::default().dial(address).await?,
            };
            let reply = connection.call(args).await;
            if !matches!(&reply, Err(error) if error.meaning == ErrorClass::Doubtful) {
                *kept = Some(connection);
            }
            reply
        };
        let late =
            |_| ClientError::unanswered(format!("no answer from {address} within {} ms", limit.as_millis()));
        timeout(limit, asked).await.unwrap_or_else(|elapsed| Err(late(elapsed)))
    }
}
