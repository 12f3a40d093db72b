//! Digests of the members' data: a hash of all keys at one revision, read from each member's local
//! state.
//!
//! etcd's `HashKV` computes the same thing, but in some versions the JSON gateway routes that path to a
//! hash of the whole database file. That hash includes leases, so it differs between healthy members.
//!
//! Members with different digests have diverged permanently, as etcd 3.5.0 to 3.5.2 can
//! (<https://github.com/etcd-io/etcd/issues/13766>).

use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::EtcdClient;
use super::api::{Method, RANGE, Range, STATUS};
use super::transport::Message;
use crate::clients::error::ClientError;

/// How long members may take to catch up with each other.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The number of keys to read per request.
const PAGE: i64 = 5_000;
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns the digest of each member at a common revision.
pub(super) async fn collect(client: &EtcdClient, addresses: &[String]) -> Vec<Result<String, String>> {
    let deadline = Instant::now() + CATCH_UP_TIMEOUT;
    let mut wanted = Progress::default();
    let mut digests: Vec<Result<String, String>> = Vec::new();
    for address in addresses {
        if let Ok(progress) = progress(client, address).await {
            wanted.revision = wanted.revision.max(progress.revision);
            wanted.index = wanted.index.max(progress.index);
        }
    }
    for address in addresses {
        let mut has_applied_all = false;
        let digest = loop {
            let found = match progress(client, address).await {
                Ok(current) if current.revision >= wanted.revision => {
                    hash(client, address, wanted.revision).await
                }
                // The member applied the same log before this request, but reached a lower revision.
                Ok(current) if has_applied_all => Ok(format!("no data after revision {}", current.revision)),
                // etcd reads the revision before the index, so the revision may lag. Poll once more.
                Ok(current) if current.index >= wanted.index => {
                    has_applied_all = true;
                    Err(format!("the member has only just applied {} entries", current.index))
                }
                Ok(current) => {
                    Err(format!("the member has applied {} of {} entries", current.index, wanted.index))
                }
                Err(reason) => Err(reason),
            };
            if found.is_ok() || Instant::now() >= deadline {
                break found;
            }
            sleep(POLL_INTERVAL).await;
        };
        digests.push(digest);
    }
    digests
}

#[derive(Clone, Copy, Default)]
struct Progress {
    /// The revision of the member's key-value store.
    revision: i64,
    /// The index of the last applied Raft entry.
    index: u64,
}

async fn progress(client: &EtcdClient, address: &str) -> Result<Progress, String> {
    let status = ask(client, address, STATUS, &()).await?;
    Ok(Progress { revision: status.header.revision, index: status.applied })
}

async fn hash(client: &EtcdClient, address: &str, at: i64) -> Result<String, String> {
    let mut hasher = DefaultHasher::new();
    let mut count = 0;
    // A zero byte is the smallest key. As `range_end` it means "no upper bound".
    let mut range =
        Range { range_end: vec![0], revision: at, serializable: true, limit: PAGE, ..Range::of(vec![0]) };
    loop {
        let page = ask(client, address, RANGE, &range).await?;
        // The hash covers each key's revisions as well as its value.
        page.kvs.iter().for_each(|pair| pair.hash(&mut hasher));
        count += page.kvs.len();
        let Some(last) = page.kvs.last().filter(|_| page.more) else { break };
        range.key = [last.key.as_slice(), &[0]].concat();
    }
    Ok(format!("{count} keys with the hash {:016x} at revision {at}", hasher.finish()))
}

async fn ask<Q: Message, R: Message>(
    client: &EtcdClient,
    address: &str,
    method: Method<Q, R>,
    request: &Q,
) -> Result<R, String> {
    let asked = async { client.dial(address).await?.call(method, request).await };
    let answer = timeout(RESPONSE_TIMEOUT, asked).await.map_err(|_| "no response".to_owned())?;
    answer.map_err(|error: ClientError| error.reason)
}
