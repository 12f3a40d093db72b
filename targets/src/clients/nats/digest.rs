//! Digests of the replicas' data: a hash of all messages of the bucket, read from each server's own store.
//!
//! No request names the server that must answer, and a direct get goes to any. But a consumer without replicas
//! lives on a random server of the stream and reads the store there, so consumers are created until each server has
//! had one. A replica that delivers a marker, which is published first, has applied every earlier message.
//!
//! Replicas of NATS 2.9 can differ for good (<https://github.com/nats-io/nats-server/issues/4351>).

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use checkers::Value;
use serde_json::json;
use tokio::time::{Instant, sleep, timeout};

use super::{Nats, NatsConnection, checked, unexpected};
use crate::clients::error::ClientError;

/// How long the replicas may take to catch up in one round.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(15);
/// A late write can replace a message between the reads of two replicas, so a difference must persist.
const ROUNDS: i64 = 3;
const RETRY_PAUSE: Duration = Duration::from_millis(100);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
const BATCH: usize = 2_000;
const BATCH_WAIT: Duration = Duration::from_millis(100);
/// A consumer that delivers nothing for this many batches is given up, so that the other servers get their turn.
const EMPTY_BATCHES: u32 = 5;
/// Servers remove a consumer that is unused for this long.
const CONSUMER_LIFETIME: Duration = Duration::from_secs(3);

/// Returns the digest of the replica at each address.
pub(super) async fn collect(nats: &Nats, addresses: &[String]) -> Vec<Result<String, String>> {
    let mut names = Vec::new();
    for address in addresses {
        let name = within(nats.dial(address)).await.map_err(|error| error.reason);
        names.push(
            name.map(|connection| connection.wire.info["server_name"].as_str().unwrap_or("").to_owned()),
        );
    }
    let reachable: Vec<_> =
        names.iter().zip(addresses).filter_map(|(name, at)| Some((name.as_ref().ok()?, at))).collect();
    let mut digests = BTreeMap::new();
    for marker in 0..ROUNDS {
        digests = round(nats, &reachable, &Value::Int(marker)).await;
        let mut found = digests.values().flatten();
        let first = found.next();
        if found.all(|digest| Some(digest) == first) {
            break;
        }
    }
    names.into_iter().map(|name| digests[&name?].clone()).collect()
}

async fn within<T>(call: impl Future<Output = Result<T, ClientError>>) -> Result<T, ClientError> {
    timeout(RESPONSE_TIMEOUT, call).await.unwrap_or_else(|_| Err(ClientError::unanswered("no response")))
}

/// Returns a result for the name of each of the `servers`, which come with their addresses.
async fn round(
    nats: &Nats,
    servers: &[(&String, &String)],
    marker: &Value,
) -> BTreeMap<String, Result<String, String>> {
    let deadline = Instant::now() + CATCH_UP_TIMEOUT;
    let unread = || Err("the server ran no consumer, so it may have no replica".to_owned());
    let mut digests: BTreeMap<_, _> = servers.iter().map(|(name, _)| ((*name).clone(), unread())).collect();
    let (mut is_marked, mut problem) = (false, None);
    for (_, address) in servers.iter().cycle() {
        if Instant::now() >= deadline || digests.values().all(Result::is_ok) {
            break;
        }
        let attempt = async {
            let mut connection = within(nats.dial(address)).await?;
            if !is_marked {
                let subject = connection.marker_subject();
                within(connection.publish(&subject, "", marker)).await?;
                is_marked = true;
            }
            let (consumer, server) = within(connection.create_consumer()).await?;
            let Some(digest @ Err(_)) = digests.get_mut(&server) else {
                return Err(ClientError::refused("the consumer is on a server that was read"));
            };
            *digest = connection.hash(&consumer, marker).await.map_err(|error| error.reason);
            Ok(())
        };
        if let Err(error) = attempt.await {
            problem = Some(error.reason);
            sleep(RETRY_PAUSE).await;
        }
    }
    if let Some(problem) = problem.filter(|_| !is_marked) {
        digests
            .values_mut()
            .for_each(|digest| *digest = Err(format!("the bucket takes no write: {problem}")));
    }
    digests
}

impl NatsConnection {
    fn marker_subject(&self) -> String {
        format!("{}.marker", self.bucket)
    }

    /// Returns the name of a new consumer of the whole stream, and that of its server.
    async fn create_consumer(&mut self) -> Result<(String, String), ClientError> {
        let config = json!({
            "ack_policy": "none", "num_replicas": 1, "mem_storage": true,
            "inactive_threshold": CONSUMER_LIFETIME.as_nanos() as u64,
        });
        let request = json!({"stream_name": self.stream, "config": config}).to_string();
        let info =
            checked(self.call(&format!("$JS.API.CONSUMER.CREATE.{}", self.stream), "", &request).await?)?;
        let names = info["name"].as_str().zip(info["cluster"]["leader"].as_str());
        names
            .map(|(consumer, server)| (consumer.to_owned(), server.to_owned()))
            .ok_or_else(|| unexpected(&info))
    }

    /// Hashes the messages up to the marker, with their sequence numbers, on which compare-and-set relies.
    async fn hash(&mut self, consumer: &str, marker: &Value) -> Result<String, ClientError> {
        let next = format!("$JS.API.CONSUMER.MSG.NEXT.{}.{consumer}", self.stream);
        let end = self.marker_subject();
        let (mut hasher, mut count, mut empty) = (DefaultHasher::new(), 0, 0);
        let (marker, deadline) = (marker.to_string().into_bytes(), Instant::now() + CATCH_UP_TIMEOUT);
        while empty < EMPTY_BATCHES && Instant::now() < deadline {
            let messages = within(self.wire.pull(&next, BATCH, BATCH_WAIT)).await?;
            empty = if messages.is_empty() { empty + 1 } else { 0 };
            for message in messages {
                // The subject ends with the sequence number, the consumer's own, a time and a count.
                let sequence = message.reply.rsplit('.').nth(3).ok_or_else(|| unexpected(&message.reply))?;
                if message.subject == end && message.body == marker {
                    let hash = hasher.finish();
                    return Ok(format!(
                        "{count} messages with the hash {hash:016x} before sequence {sequence}"
                    ));
                }
                // A replica that lags still has the marker of an earlier round.
                if message.subject != end {
                    (sequence, &message.subject, &message.body).hash(&mut hasher);
                    count += 1;
                }
            }
        }
        Err(ClientError::unanswered(format!("the replica has {count} messages, but not the last one")))
    }
}
