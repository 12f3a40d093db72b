//! What members hold, in short: a hash over all keys as they were at one revision, which each member reads from what
//! it has itself.
//!
//! etcd's own `HashKV` is the same in principle, but cannot be had through the JSON interface of all versions: there
//! its path leads to a hash of the whole file, leases included, which differs between members that are well. Members
//! that differ here have diverged for good, as those of 3.5.0 to 3.5.2 can
//! (<https://github.com/etcd-io/etcd/issues/13766>).

use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use base64::Engine;
use serde_json::{Value as Json, json};
use tokio::time::{Instant, sleep, timeout};

use super::{BASE64, Etcd, call, number};
use crate::clients::definite::ClientError;

/// How long members may take to catch up with each other.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(10);
/// How often they are asked meanwhile.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How many keys are read at once.
const PAGE: usize = 5_000;
/// How long one may take to answer.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// The hash of each member at one revision, which all of them have.
pub(super) async fn collect(config: &Etcd, addresses: &[String]) -> Vec<Result<String, String>> {
    let deadline = Instant::now() + CATCH_UP_TIMEOUT;
    let mut wanted = Progress::default();
    let mut digests: Vec<Result<String, String>> = Vec::new();
    for address in addresses {
        if let Ok(progress) = progress(config, address).await {
            wanted.revision = wanted.revision.max(progress.revision);
            wanted.index = wanted.index.max(progress.index);
        }
    }
    for address in addresses {
        let mut has_applied_all = false;
        let digest = loop {
            let found = match progress(config, address).await {
                Ok(current) if current.revision >= wanted.revision => {
                    hash(config, address, wanted.revision).await
                }
                // It had applied the same log before it was asked, and came to something else.
                Ok(current) if has_applied_all => Ok(format!("nothing beyond revision {}", current.revision)),
                // It tells its revision first: what it applied in between is only in its index.
                Ok(current) if current.index >= wanted.index => {
                    has_applied_all = true;
                    Err(format!("it has just applied {} entries", current.index))
                }
                Ok(current) => {
                    Err(format!("it has applied {} entries, others {}", current.index, wanted.index))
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

/// How far a member is.
#[derive(Clone, Copy, Default)]
struct Progress {
    /// Of its data.
    revision: u64,
    /// Of the log that it has applied.
    index: u64,
}

async fn progress(config: &Etcd, address: &str) -> Result<Progress, String> {
    let status = ask(config, address, "maintenance/status", json!({})).await?;
    let revision = number(&status["header"]["revision"]).ok_or("it tells no revision")?;
    let index = number(&status["raftAppliedIndex"]).ok_or("it does not tell what it has applied")?;
    Ok(Progress { revision, index })
}

async fn hash(config: &Etcd, address: &str, at: u64) -> Result<String, String> {
    let mut hasher = DefaultHasher::new();
    let mut count = 0;
    // The smallest key, and as the end of a range no end.
    let (mut first, no_end) = (vec![0], BASE64.encode([0]));
    loop {
        let range = json!({
            "key": BASE64.encode(&first),
            "range_end": no_end,
            "revision": at.to_string(),
            "serializable": true,
            "limit": PAGE.to_string(),
        });
        let answer = ask(config, address, "kv/range", range).await?;
        let pairs = answer["kvs"].as_array().map(Vec::as_slice).unwrap_or_default();
        // With the revisions that changed each.
        pairs.iter().for_each(|pair| pair.to_string().hash(&mut hasher));
        count += pairs.len();
        let Some(last) = pairs.last().filter(|_| answer["more"] == true) else { break };
        first = BASE64.decode(last["key"].as_str().unwrap_or_default()).map_err(|error| error.to_string())?;
        first.push(0);
    }
    Ok(format!("{count} keys with the hash {:016x} at revision {at}", hasher.finish()))
}

async fn ask(config: &Etcd, address: &str, path: &str, body: Json) -> Result<Json, String> {
    let asked = async { call(&mut config.dial(address).await?, path, &body).await };
    let answer = timeout(RESPONSE_TIMEOUT, asked).await.map_err(|_| "no answer".to_owned())?;
    answer.map_err(|error: ClientError| error.reason)
}
