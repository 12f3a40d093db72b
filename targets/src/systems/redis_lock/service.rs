//! The locking algorithm, on one Redis server or on a majority of several (Redlock).
//!
//! <https://redis.io/docs/latest/develop/clients/patterns/distributed-locks/>

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use async_trait::async_trait;
use checkers::Name;
use futures_util::future::BoxFuture;
use tokio::time::{Instant, timeout};

use super::bugs::{Bugs, LockBug};
use super::resource::Resource;
use crate::clients::definite::ErrorClass;
use crate::clients::error::ClientError;
use crate::clients::lock_service::{Grant, LockService, ResourceWrite, lock_lost, stale_token};
use crate::clients::redis::lock::{RELEASE_OWN, RENEW_OWN};
use crate::clients::redis::{Dialer, RedisProtocol, RespConnection, keys};
use crate::clients::resp::Reply;
use crate::clients::{backoff, connect_limit};

/// How long a client skips an existing server that refused it. An attempt can be three requests.
const PAUSE_AFTER_REFUSAL: Duration = Duration::from_millis(300);

/// The parameters that all clients of a lock share.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rules {
    /// The time after which a server expires a lock that is not renewed.
    pub ttl: Duration,
    /// The part of `ttl` that a holder reserves for clock drift.
    pub drift: Duration,
    /// The timeout for one server. It is short, so that a slow server cannot use up the lease.
    pub server_timeout: Duration,
    /// Whether a release checks the owner first.
    pub checks_owner: bool,
    pub bugs: Bugs,
}

/// One client's handle to a lock on independent Redis servers.
pub struct RedisLockService {
    servers: Vec<Server>,
    /// The key of the lock on each server.
    key: Arc<str>,
    resource: Arc<Resource>,
    rules: Rules,
    /// The unique name of this client process.
    name: String,
    /// The number of attempts to acquire so far.
    asked: u64,
    /// The value stored in the lock key, unique to each attempt.
    owner: String,
    /// Whether the TTL has yet to be set on the servers.
    expiry_pending: bool,
    names: Vec<Name>,
    /// The servers that accepted the last command.
    agreeing: Vec<Name>,
}

/// The tally of the servers' replies.
#[derive(Default)]
struct Votes {
    yes: usize,
    no: usize,
    error: Option<ClientError>,
}

impl RedisLockService {
    /// Creates a handle to the lock on `servers`.
    pub fn new(
        servers: Vec<(Name, String)>,
        protocol: &RedisProtocol,
        resource: Arc<Resource>,
        rules: Rules,
        name: String,
    ) -> Self {
        let names = servers.iter().map(|(name, _)| name.clone()).collect();
        let servers =
            servers.into_iter().map(|(_, address)| Server::new(address, protocol.dialer.clone())).collect();
        let key = format!("{}{}", protocol.prefix, keys::REDLOCK).into();
        let owner = String::new();
        RedisLockService {
            servers,
            key,
            resource,
            rules,
            name,
            asked: 0,
            owner,
            expiry_pending: false,
            names,
            agreeing: Vec::new(),
        }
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
    async fn call_all(&mut self, args: &[&str]) -> Votes {
        let limit = self.rules.server_timeout;
        let mut votes = Votes::default();
        self.agreeing.clear();
        for (server, name) in self.servers.iter_mut().zip(&self.names) {
            match server.call(args, limit).await {
                Ok(Reply::Nil | Reply::Int(0)) => votes.no += 1,
                Ok(_) => self.agreeing.push(name.clone()),
                Err(error) => votes.error = Some(error),
            }
        }
        Votes { yes: self.agreeing.len(), ..votes }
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
        self.call_all(&["EVAL", RELEASE_OWN, "1", &self.key.clone(), &owner]).await
    }

    /// Sets the TTL if that is still pending.
    async fn set_expiry(&mut self) {
        if std::mem::take(&mut self.expiry_pending) {
            let ttl = self.rules.ttl.as_millis().to_string();
            self.call_all(&["PEXPIRE", &self.key.clone(), &ttl]).await;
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
        let args = ["SET", &self.key.clone(), &owner, "NX", "PX", &ttl];
        let began = Instant::now();
        let votes = self.call_all(if self.expiry_pending { &args[..4] } else { &args[..] }).await;
        let lease = self.lease(began);
        if votes.yes >= self.quorum() && began.elapsed() < lease {
            let token = self.resource.issue_token();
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
            self.call_all(&["PEXPIRE", &self.key.clone(), &ttl]).await
        } else {
            self.call_all(&["EVAL", RENEW_OWN, "1", &self.key.clone(), &owner, &ttl]).await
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
            self.call_all(&["DEL", &self.key.clone()]).await
        };
        self.require_quorum(votes)
    }

    async fn write(&mut self, write: ResourceWrite) -> Result<(), ClientError> {
        self.set_expiry().await;
        // BUG lock.resource-ignores-tokens: the token is stored but never compared.
        let fenced = write.fenced && !self.has(LockBug::ResourceIgnoresTokens);
        if self.resource.admit(write.token) || !fenced { Ok(()) } else { Err(stale_token()) }
    }

    fn granted_by(&self) -> &[Name] {
        // A simulation has the messages, and its stored runs must repeat.
        if self.servers.len() > 1 && !serving::simulator::is_active() { &self.agreeing } else { &[] }
    }

    fn last_node(&self) -> Option<&Name> {
        static SEVERAL: LazyLock<Name> = LazyLock::new(|| Name::from(""));
        (self.servers.len() > 1).then(|| &*SEVERAL)
    }
}

struct Server {
    address: String,
    dialer: Dialer,
    /// The last refusal, and the time until which it stands in for the server's answers.
    refusal: Option<(ClientError, Instant)>,
    /// A connection attempt. With TLS and login it can outlast a request, and the next one continues it.
    connecting: Option<BoxFuture<'static, Result<RespConnection, ClientError>>>,
    /// `None` during a request, so that cancelling the request drops the connection.
    connection: Option<RespConnection>,
}

impl Server {
    fn new(address: String, dialer: Dialer) -> Self {
        Server { address, dialer, refusal: None, connecting: None, connection: None }
    }

    async fn call(&mut self, args: &[&str], limit: Duration) -> Result<Reply, ClientError> {
        let Server { address, dialer, refusal, connecting, connection: kept } = self;
        if let Some((error, _)) = refusal.as_ref().filter(|(_, until)| Instant::now() < *until) {
            return Err(error.clone());
        }
        let asked = async {
            if serving::simulator::is_active() {
                return super::model::call(address, args).await;
            }
            let mut connection = match kept.take().filter(RespConnection::is_open) {
                Some(connection) => connection,
                None => {
                    let (address, dialer) = (address.clone(), dialer.clone());
                    let dial = async move { connect_limit::within(&address, dialer.dial(&address)).await };
                    let connected = connecting.get_or_insert_with(|| Box::pin(dial)).await;
                    *connecting = None;
                    connected?
                }
            };
            let reply = connection.call(args).await;
            if !matches!(&reply, Err(error) if error.meaning == ErrorClass::Doubtful) {
                *kept = Some(connection);
            }
            reply
        };
        let late = |_| {
            let ms = limit.as_millis();
            ClientError::unanswered(format!(
                "no response from {address} within {ms} ms (--opt server-timeout)"
            ))
        };
        let reply = timeout(limit, asked).await.map_err(late)?;
        // The other servers may still form a majority, so the client as a whole does not pause.
        let until = || backoff::due().min(Instant::now() + PAUSE_AFTER_REFUSAL);
        *refusal = reply.as_ref().err().map(|error| (error.clone(), until()));
        reply
    }
}
