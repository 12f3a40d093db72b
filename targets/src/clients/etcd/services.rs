//! Locks and elections through etcd's `v3lock` and `v3election` services, which run the `concurrency`
//! package of the Go client inside the server.
//!
//! Both keep a queue of keys under a name, and block a call until its key is the oldest.

use std::time::Duration;

use tokio::time::sleep;

use super::api::{CAMPAIGN, Candidate, KeyValue, LEADER, LOCK, Method, RANGE, Range};
use super::errors::{self, NOT_ELECTED};
use super::session::Session;
use super::transport::Message;
use crate::clients::error::ClientError;
use crate::clients::lock_service::lock_lost;

/// How long a client stays in the queue behind another. It is longer than a typical hold, so that the
/// service hands most locks over to a waiting client.
const QUEUE_WAIT: Duration = Duration::from_millis(150);

/// Returns the key that holds the lock, or `None` if another client holds it.
pub(super) async fn lock(
    session: &mut Session,
    name: &[u8],
    lease: i64,
) -> Result<Option<KeyValue>, ClientError> {
    let candidate = Candidate { name: name.to_vec(), lease, value: Vec::new() };
    let Some(locked) = queue(session, LOCK, &candidate).await? else { return Ok(None) };
    // The response lacks the key's creation revision, which is the fencing token.
    session.get(&locked.key).await?.ok_or_else(lock_lost).map(Some)
}

/// Returns the leader's key, after a campaign as `client` if there was no leader.
pub(super) async fn elect(
    session: &mut Session,
    name: &[u8],
    client: &str,
) -> Result<Option<KeyValue>, ClientError> {
    if let Some(leader) = leader(session, name).await? {
        return Ok(Some(leader));
    }
    let (lease, _) = session.grant().await?;
    let candidate = Candidate { name: name.to_vec(), lease, value: client.into() };
    let campaign = queue(session, CAMPAIGN, &candidate).await;
    if let Ok(Some(elected)) = campaign {
        // Report what the campaign claims, so that it is checked against what other clients observe.
        let create_revision = elected.leader.rev;
        return Ok(Some(KeyValue { create_revision, value: candidate.value, ..KeyValue::default() }));
    }
    // Best effort: the lease expires on its own.
    let _ = session.revoke(lease).await;
    campaign?;
    leader(session, name).await
}

async fn leader(session: &mut Session, name: &[u8]) -> Result<Option<KeyValue>, ClientError> {
    match session.call(LEADER, &Candidate { name: name.to_vec(), ..Candidate::default() }).await {
        Err(error) if errors::is(&error, NOT_ELECTED) => Ok(None),
        leader => Ok(Some(leader?.kv)),
    }
}

/// Makes a blocking call. Cancels it and returns `None` if another client is first after [`QUEUE_WAIT`].
async fn queue<R: Message>(
    session: &mut Session,
    method: Method<Candidate, R>,
    candidate: &Candidate,
) -> Result<Option<R>, ClientError> {
    let mut blocked = session.fork().await?;
    // A timeout alone would report a slow server as a held lock.
    let is_behind = async {
        sleep(QUEUE_WAIT).await;
        let waiting = Range::with_prefix([candidate.name.as_slice(), b"/"].concat());
        let waiting = session.fork().await?.call(RANGE, &waiting).await?.kvs;
        let first = waiting.iter().min_by_key(|key| key.create_revision);
        Ok::<_, ClientError>(first.is_some_and(|first| first.lease != candidate.lease))
    };
    tokio::select! {
        biased;
        // The server's waiters share a watch stream, which keeps the token of the first one. A new login
        // does not help when that token expires.
        response = blocked.call_once(method, candidate) => response.map(Some),
        Ok(true) = is_behind => Ok(None),
    }
}
