//! The locking algorithm, on one Redis server or on a majority of several (Redlock).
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

/// The key of the lock on each server.
const LOCK: &str = "lock";
/// The key on the resource's server that issues fencing tokens.
const TOKEN_COUNTER: &str = "tickets";
const RESOURCE: &str = "resource";
/// The timeout for a request to the resource.
const RESOURCE_LIMIT: Duration = Duration::from_millis(500);

const RELEASE_OWN: &str =
    "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0";
const RENEW_OWN: &str = "if redis.call('GET', KEYS[1]) == ARGV[1] then \
                         return redis.call('PEXPIRE', KEYS[1], ARGV[2]) end return 0";
/// Nothing in this script can fail after its only write. Error classification depends on that.
const WRITE_FENCED: &str = "local seen = redis.call('HGET', KEYS[1], 'token') \
                            if tonumber(seen or '0') > tonumber(ARGV[1]) then return 0 end \
                            redis.call('HSET', KEYS[1], 'token', ARGV[1], 'value', ARGV[2]) return 1";

/// The parameters that all clients of a lock share.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rules {
    /// The time after which a server expires a lock that is not renewed.
    pub ttl: Duration,
    /// The part of `ttl` that a holder reserves for clock drift.
    pub drift: Duration,
    /// Whether a release checks the owner first.
    pub checks_owner: bool,
    pub bugs: Bugs,
}

/// One client's handle to a lock on independent Redis servers.
pub struct RedisLockService {
    servers: Vec<Server>,
    resource: Server,
    rules: Rules,
    /// The unique name of this client process.
    name: String,
    /// The number of attempts to acquire so far.
    asked: u64,
    /// The value stored in the lock key, unique to each attempt.
    owner: String,
    /// Whether the TTL has yet to be set on the servers.
    expiry_pending: bool,
}

/// The tally of the servers' replies.
#[derive(Default)]
struct Votes {
    yes: usize,
    no: usize,
    error: Option<ClientError>,
}

impl RedisLockService {
    /// Creates a handle to the lock on `servers`. `resource` is the address of the protected resource.
    pub fn new(servers: Vec<String>, resource: &str, rules: Rules, name: String) -> Self {
        let servers = servers.into_iter().map(Server::new).collect();
        let resource = Server::new(resource.to_owned());
        let owner = String::new();
        RedisLockService { servers, resource, rules, name, asked: 0, owner, expiry_pending: false }
    }

    fn has(&self, bug: LockBug) -> bool {
        self.rules.bugs.has(bug)
    }

    /// Returns how many servers must agree.
    fn quorum(&self) -> usize {
        // BUG lock.majority-not-checked: one server counts as a quorum.
        if self.has(LockBug::MajorityNotChecked) { 1 } else { self.servers.len() / 2 + 1 }
    }

    /// Sends a command to each server in turn. All clients use the same order, which avoids split votes.
    /// The per-server timeout is short, so that a slow server cannot use up the lease.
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

    /// Returns the usable duration of a lease, measured from the request at `began`.
    fn lease(&self, began: Instant) -> Duration {
        // BUG lock.no-drift-allowance: the full TTL is counted from the response.
        if self.has(LockBug::NoDriftAllowance) {
            return began.elapsed() + self.rules.ttl;
        }
        self.rules.ttl.saturating_sub(self.rules.drift)
    }

    /// Deletes the lock on the servers where this client owns it.
    async fn release_owned(&mut self) -> Votes {
        let owner = self.owner.clone();
        self.call_all(&["EVAL", RELEASE_OWN, "1", LOCK, &owner]).await
    }

    /// Sets the TTL if that is still pending.
    async fn set_expiry(&mut self) {
        if std::mem::take(&mut self.expiry_pending) {
            let ttl = self.rules.ttl.as_millis().to_string();
            self.call_all(&["PEXPIRE", LOCK, &ttl]).await;
        }
    }

    /// Succeeds if a quorum accepted a command that only the holder may run.
    fn require_quorum(&self, votes: Votes) -> Result<(), ClientError> {
        let majority = self.servers.len() / 2 + 1;
        match votes.error {
            _ if votes.yes >= self.quorum() => Ok(()),
            // The lock is certainly lost only if a majority rejected the command.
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
        // BUG lock.expiry-set-later: the TTL is set only by the holder's next operation.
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
            // If the lease has expired, the next holder may have received a smaller token.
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
        // BUG lock.renews-without-owner-check: this extends any client's lock.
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
        // BUG lock.releases-without-owner-check: this deletes any client's lock, as `naive` does.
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
        // BUG lock.resource-ignores-tokens: the token is stored but never compared.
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

struct Server {
    address: String,
    /// `None` during a request, so that cancelling the request drops the connection.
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
        let late = |_| {
            ClientError::unanswered(format!("no response from {address} within {} ms", limit.as_millis()))
        };
        timeout(limit, asked).await.unwrap_or_else(|elapsed| Err(late(elapsed)))
    }
}
