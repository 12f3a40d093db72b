//! Finds and deletes keys by a scan, for users of the exported `Protocol` methods. Runs never scan: they
//! list their keys in a [`Footprint`](crate::endpoints::Footprint).

use super::{RedisProtocol, RespConnection, unexpected};
use crate::clients::error::ClientError;
use crate::clients::resp::Reply;

pub(super) async fn is_untouched(redis: &RedisProtocol, address: &str) -> Result<bool, ClientError> {
    let mut connection = redis.dialer.dial(address).await?;
    let mut cursor = "0".to_owned();
    loop {
        let found = scan(redis, &mut connection, &mut cursor).await?;
        if !found.is_empty() || cursor == "0" {
            return Ok(found.is_empty());
        }
    }
}

pub(super) async fn remove_all(redis: &RedisProtocol, address: &str) -> Result<bool, ClientError> {
    let mut connection = redis.dialer.dial(address).await?;
    // Replicas receive the deletions from their primary.
    if !connection.role().await?.primary {
        return Ok(false);
    }
    let mut cursor = "0".to_owned();
    loop {
        let keys = scan(redis, &mut connection, &mut cursor).await?;
        // Pipeline one `DEL` per key, because in a cluster the keys span many slots.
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

/// Returns the next batch of keys with the client's prefix. `cursor` is 0 after the last batch.
async fn scan(
    redis: &RedisProtocol,
    connection: &mut RespConnection,
    cursor: &mut String,
) -> Result<Vec<String>, ClientError> {
    let special = |c: char| "*?[]^-\\".contains(c);
    let literal: String =
        redis.prefix.chars().flat_map(|c| special(c).then_some('\\').into_iter().chain([c])).collect();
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
