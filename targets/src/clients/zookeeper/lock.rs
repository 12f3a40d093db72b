//! Locks of ZooKeeper: whoever wants it stands in a queue of numbered znodes, each of which goes with the
//! session of who made it, and the first one has it.
//!
//! The resource is a znode of the same cluster: the largest token, and what was written with it. Tokens are the
//! numbers of the changes that made the places in the queue.
//! <https://zookeeper.apache.org/doc/r3.8.0/recipes.html#sc_recipes_Locks>

use std::time::Duration;

use async_trait::async_trait;
use tokio::time::{Instant, timeout};

use super::wire::{ANY_VERSION, Code, CreateMode, Session};
use crate::clients::definite::{ClientError, ErrorClass};
use crate::locks::{Grant, LockService, ResourceWrite, lock_lost, stale_token};

/// The znode that has the name of who leads.
const LEADER: &str = "/leader";
/// What the lock protects.
const RESOURCE: &str = "/resource";
/// For how long the leader keeps a session of which it hears nothing.
const SESSION_MS: i32 = 3_000;
/// How long a connection may take.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);

/// A lock, for one client.
pub struct ZooKeeperLock {
    address: String,
    /// The parent of the places in the queue.
    queue: String,
    /// Taken out while a request is under way, so that one that is given up takes it along.
    session: Option<Session>,
    /// Our place in the queue, which is the session's.
    entry: Option<QueueEntry>,
    /// Since when we lead, if we do.
    leader_since: Option<Instant>,
}

#[derive(Clone, Debug)]
struct QueueEntry {
    path: String,
    token: i64,
    /// Whether it was the first one when we last asked, so that the lock was ours.
    held_lock: bool,
}

impl ZooKeeperLock {
    /// The lock of this name, asked for at `address`.
    pub fn new(address: &str, name: &str) -> Self {
        ZooKeeperLock {
            queue: format!("/{name}lock"),
            address: address.to_owned(),
            session: None,
            entry: None,
            leader_since: None,
        }
    }

    /// The session, if it goes on.
    fn live_session(&mut self) -> Option<Session> {
        self.session.take().filter(is_alive)
    }

    /// The session, or a new one, in which we have no place.
    async fn ensure_session(&mut self) -> Result<Session, ClientError> {
        match self.session.take() {
            Some(session) if is_alive(&session) => return Ok(session),
            // A place in which it only waited would be in our own way.
            Some(session)
                if session.is_open() && self.entry.as_ref().is_some_and(|entry| !entry.held_lock) =>
            {
                let _ = timeout(CONNECT_TIMEOUT, session.close()).await;
            }
            _ => {}
        }
        (self.entry, self.leader_since) = (None, None);
        match timeout(CONNECT_TIMEOUT, Session::open(&self.address, SESSION_MS)).await {
            Ok(opened) => opened,
            Err(_) => Err(ClientError::unsent(format!("no session at {} in time", self.address))),
        }
    }

    /// Keeps the session unless an answer may still come that was meant for what we did in it.
    fn keep<T>(&mut self, session: Session, done: Result<T, ClientError>) -> Result<T, ClientError> {
        if !matches!(&done, Err(error) if error.meaning == ErrorClass::Doubtful) {
            self.session = Some(session);
        }
        done
    }
}

/// For how long a client that was heard of now is sure of its session. The leader hears of others' clients twice in a
/// tick, and what it has not heard may be lost with the server that knew it. So the last thing that it knows for
/// certain may be as old as [`max_idle_time`] and half a tick, and its patience counts from there.
fn guaranteed_lease(session: &Session) -> Duration {
    session.lease * 2 / 5
}

/// Whether the leader has it for certain.
fn is_alive(session: &Session) -> bool {
    session.is_open() && session.last_contact.elapsed() < max_idle_time(session)
}

/// Whoever has been silent for longer begins a new session: nobody knows whether the leader still has the old one.
fn max_idle_time(session: &Session) -> Duration {
    session.lease / 4
}

/// A place in the queue. The first one to come makes the queue.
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

/// Whether this place is the first one; `None` if it is not there any more.
async fn is_first(session: &mut Session, entry: &QueueEntry) -> Result<Option<bool>, ClientError> {
    // A server that is behind may show an old queue, in which nobody stands before us yet.
    let (queue, entry_name) = entry.path.rsplit_once('/').unwrap_or_default();
    session.sync(queue).await?;
    let queue = session.children(queue).await?;
    Ok(queue
        .iter()
        .any(|name| name == entry_name)
        .then(|| queue.iter().all(|name| name.as_str() >= entry_name)))
}

/// Who leads; we, if it was nobody. Whoever leads for longer than a lease leaves, so that there are elections.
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

/// Whether our place is still there. A server that is cut off answers by itself, and the leader, which hears nothing
/// of us then, lets others have the lock; so it is asked through the leader.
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
    // If somebody else has written since, this fails: it may have been with a newer token.
    session.set(RESOURCE, data.as_bytes(), found.version).await
}

#[async_trait]
impl LockService for ZooKeeperLock {
    async fn acquire(&mut self) -> Result<Option<Grant>, ClientError> {
        // Whoever asks again for what it had is somebody else now, and that one's lease has to end by itself.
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
        // The leader looks for sessions that are over a few times in their time, and then ends them.
        let kept = Some(session.lease * 5 / 4);
        let first = is_first(&mut session, &entry).await;
        match self.keep(session, first)? {
            Some(first) => {
                let token = entry.token;
                self.entry = Some(QueueEntry { held_lock: first, ..entry });
                Ok(first.then_some(Grant { token, lease, kept }))
            }
            // Whoever has expired begins anew.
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
