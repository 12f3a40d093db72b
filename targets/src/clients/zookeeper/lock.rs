//! The ZooKeeper lock recipe: each contender creates an ephemeral sequential znode, and the lowest one
//! holds the lock. See <https://zookeeper.apache.org/doc/r3.8.0/recipes.html#sc_recipes_Locks>.
//!
//! The fencing token is the zxid that created the contender's znode. The protected resource is another
//! znode in the same cluster. It stores the last accepted token and value.

use std::time::Duration;

use async_trait::async_trait;
use tokio::time::{Instant, timeout};

use super::wire::{ANY_VERSION, Code, CreateMode, Session};
use crate::clients::connect_limit;
use crate::clients::definite::ErrorClass;
use crate::clients::error::ClientError;
use crate::clients::lock_service::{Grant, LockService, ResourceWrite, lock_lost, stale_token};

/// The znode that stores the name of the elected client.
const LEADER: &str = "/leader";
/// The znode that the lock protects.
const RESOURCE: &str = "/resource";
/// The requested session timeout.
const SESSION_MS: i32 = 3_000;

/// One client's handle to a lock in ZooKeeper.
pub struct ZooKeeperLock {
    address: String,
    root: String,
    /// The parent znode of the queue entries.
    queue: String,
    /// `None` during a request, so that cancelling the request drops the connection.
    session: Option<Session>,
    /// This client's queue entry, which belongs to `session`.
    entry: Option<QueueEntry>,
    /// When this client was elected, if it is the leader.
    leader_since: Option<Instant>,
}

#[derive(Clone, Debug)]
struct QueueEntry {
    path: String,
    token: i64,
    /// Whether the entry was first in the queue at the last check.
    held_lock: bool,
}

impl ZooKeeperLock {
    /// Creates a handle to the lock `name`, accessed through the server at `address`.
    pub fn new(address: &str, name: &str) -> Self {
        ZooKeeperLock {
            queue: format!("/{name}lock"),
            address: address.to_owned(),
            root: String::new(),
            session: None,
            entry: None,
            leader_since: None,
        }
    }

    /// Puts all znodes below `root`.
    pub(super) fn below(self, root: &str) -> Self {
        ZooKeeperLock { root: root.to_owned(), ..self }
    }

    /// Takes the session if it is certainly alive.
    fn live_session(&mut self) -> Option<Session> {
        self.session.take().filter(is_alive)
    }

    /// Takes the session if it is alive, and otherwise opens a new one without a queue entry.
    async fn ensure_session(&mut self) -> Result<Session, ClientError> {
        match self.session.take() {
            Some(session) if is_alive(&session) => return Ok(session),
            // Close the old session, or its waiting entry would block the new one.
            Some(session)
                if session.is_open() && self.entry.as_ref().is_some_and(|entry| !entry.held_lock) =>
            {
                let _ = timeout(connect_limit::current(), session.close()).await;
            }
            _ => {}
        }
        (self.entry, self.leader_since) = (None, None);
        connect_limit::within(&self.address, Session::open(&self.address, &self.root, SESSION_MS)).await
    }

    /// Puts the session back, unless a late response may still arrive on it.
    fn keep<T>(&mut self, session: Session, done: Result<T, ClientError>) -> Result<T, ClientError> {
        if !matches!(&done, Err(error) if error.meaning == ErrorClass::Doubtful) {
            self.session = Some(session);
        }
        done
    }
}

/// Returns how long the session is guaranteed to last after a successful request.
///
/// Followers report client activity to the leader twice per tick, and unreported activity is lost if the
/// follower fails. The leader's last record of the session may therefore be [`max_idle_time`] plus half
/// a tick old, and the session timeout counts from that record.
fn guaranteed_lease(session: &Session) -> Duration {
    session.lease * 2 / 5
}

/// Returns whether the leader certainly still has the session.
fn is_alive(session: &Session) -> bool {
    session.is_open() && session.last_contact.elapsed() < max_idle_time(session)
}

/// Returns the idle time after which a client opens a new session, because the old one may have expired.
fn max_idle_time(session: &Session) -> Duration {
    session.lease / 4
}

/// Creates a queue entry, and the queue itself on first use.
async fn enqueue(session: &mut Session, queue: &str) -> Result<QueueEntry, ClientError> {
    let entry_name = format!("{queue}/c-");
    let mut created = session.create(&entry_name, b"", CreateMode::EphemeralSequential).await;
    if matches!(&created, Err(error) if Code::NoNode.is(error)) {
        session.create_if_absent(queue).await?;
        created = session.create(&entry_name, b"", CreateMode::EphemeralSequential).await;
    }
    let path = created?;
    let token = session.get(&path).await?.created;
    Ok(QueueEntry { path, token, held_lock: false })
}

/// Returns whether the entry is first in the queue, or `None` if it no longer exists.
async fn is_first(session: &mut Session, entry: &QueueEntry) -> Result<Option<bool>, ClientError> {
    // Sync first: a lagging server may show an old queue that lacks the earlier entries.
    let (queue, entry_name) = entry.path.rsplit_once('/').unwrap_or_default();
    session.sync(queue).await?;
    let queue = session.children(queue).await?;
    Ok(queue
        .iter()
        .any(|name| name == entry_name)
        .then(|| queue.iter().all(|name| name.as_str() >= entry_name)))
}

/// Returns the term and the leader, electing this client if there is none. A leader resigns after one
/// lease, so that elections are frequent.
async fn leader(
    session: &mut Session,
    name: &str,
    leader_since: &mut Option<Instant>,
) -> Result<(i64, String), ClientError> {
    if leader_since.is_some_and(|since| since.elapsed() >= session.lease) {
        *leader_since = None;
        match session.delete(LEADER).await {
            Err(error) if !Code::NoNode.is(&error) => return Err(error),
            _ => {}
        }
    }
    session.sync(LEADER).await?;
    let found = match session.get(LEADER).await {
        Err(error) if Code::NoNode.is(&error) => {
            match session.create(LEADER, name.as_bytes(), CreateMode::Ephemeral).await {
                Ok(_) => *leader_since = Some(Instant::now()),
                Err(error) if Code::NodeExists.is(&error) => {}
                Err(error) => return Err(error),
            }
            session.get(LEADER).await
        }
        found => found,
    };
    found.map(|node| (node.created, String::from_utf8_lossy(&node.data).into_owned()))
}

/// Checks through the leader that the entry still exists. An isolated server would answer from its local
/// state, while the leader expires the session and hands the lock to another client.
async fn check_exists(session: &mut Session, entry: &QueueEntry) -> Result<(), ClientError> {
    session.sync(&entry.path).await?;
    session.get(&entry.path).await.map(drop)
}

async fn write(session: &mut Session, write: ResourceWrite) -> Result<(), ClientError> {
    let data = format!("{} {}", write.token, write.value);
    let found = match session.get(RESOURCE).await {
        Err(error) if Code::NoNode.is(&error) => {
            session.create_if_absent(RESOURCE).await?;
            session.get(RESOURCE).await?
        }
        found => found?,
    };
    if !write.fenced {
        return session.set(RESOURCE, data.as_bytes(), ANY_VERSION).await;
    }
    let text = String::from_utf8_lossy(&found.data);
    let seen = text.split(' ').next().and_then(|token| token.parse::<i64>().ok());
    if seen.is_some_and(|seen| seen > write.token) {
        return Err(stale_token());
    }
    // The version check fails after a concurrent write, which may have used a newer token.
    session.set(RESOURCE, data.as_bytes(), found.version).await
}

#[async_trait]
impl LockService for ZooKeeperLock {
    async fn acquire(&mut self) -> Result<Option<Grant>, ClientError> {
        // A holder that acquires again acts as a new client. Its old session must expire on its own.
        if self.entry.as_ref().is_some_and(|entry| entry.held_lock) {
            (self.session, self.entry) = (None, None);
        }
        let mut session = self.ensure_session().await?;
        let entry = match self.entry.take() {
            Some(entry) => entry,
            None => match enqueue(&mut session, &self.queue).await {
                Ok(entry) => entry,
                Err(error) => return self.keep(session, Err(error)),
            },
        };
        let lease = guaranteed_lease(&session);
        // The leader checks for expired sessions only a few times per session timeout.
        let kept = Some(session.lease * 5 / 4);
        let first = is_first(&mut session, &entry).await;
        match self.keep(session, first)? {
            Some(first) => {
                let token = entry.token;
                self.entry = Some(QueueEntry { held_lock: first, ..entry });
                Ok(first.then_some(Grant { token, lease, kept }))
            }
            // The session expired. The next attempt opens a new one.
            None => {
                self.session = None;
                Ok(None)
            }
        }
    }

    async fn renew(&mut self) -> Result<Duration, ClientError> {
        let (Some(mut session), Some(entry)) = (self.live_session(), self.entry.clone()) else {
            return Err(lock_lost());
        };
        let lease = guaranteed_lease(&session);
        let renewed = check_exists(&mut session, &entry).await.map(|()| lease);
        self.keep(session, renewed).map_err(no_node_to_lock_lost)
    }

    async fn release(&mut self) -> Result<(), ClientError> {
        let (Some(mut session), Some(entry)) = (self.live_session(), self.entry.take()) else {
            return Err(lock_lost());
        };
        let left = session.delete(&entry.path).await;
        self.keep(session, left).map_err(no_node_to_lock_lost)
    }

    async fn leader(&mut self, name: &str) -> Result<(i64, String), ClientError> {
        let mut session = self.ensure_session().await?;
        let found = leader(&mut session, name, &mut self.leader_since).await;
        self.keep(session, found)
    }

    async fn write(&mut self, wanted: ResourceWrite) -> Result<(), ClientError> {
        let mut session = self.ensure_session().await?;
        let written = write(&mut session, wanted).await;
        self.keep(session, written)
    }
}

fn no_node_to_lock_lost(error: ClientError) -> ClientError {
    if Code::NoNode.is(&error) { lock_lost() } else { error }
}
