//! Counts the connections of a Redis server or a Sentinel.

use async_trait::async_trait;

use super::{Info, RespConnection, field};
use crate::clients::census::{Census, Connections, is_too_many_connections};
use crate::clients::error::ClientError;
use crate::clients::resp::Reply;

const SETTING: &str = "maxclients";

#[async_trait]
impl Census for RespConnection {
    async fn count(&mut self) -> Result<Option<Connections>, ClientError> {
        let info = match self.exchange(&["INFO"]).await? {
            Reply::Text(text) => Info(text),
            Reply::Error(error) if is_too_many_connections(&error) => return Err(ClientError::redis(&error)),
            _ => return Ok(None),
        };
        let number = |name| info.get(name)?.parse::<u64>().ok();
        let Some(clients) = number("connected_clients") else { return Ok(None) };
        // Replicas and the links of a cluster count toward the limit, but not as clients.
        let links = ["connected_slaves", "cluster_connections"].into_iter().filter_map(number);
        let open = links.fold(clients, u64::saturating_add);
        let limit = match number(SETTING) {
            Some(limit) => Some(limit),
            // Before Redis 7, only the configuration has it.
            None => {
                let settings = self.exchange(&["CONFIG", "GET", SETTING]).await?;
                field(&settings, SETTING).and_then(|limit| limit.parse().ok())
            }
        };
        Ok(limit.filter(|limit| *limit > 0).map(|limit| Connections::of(open, limit, SETTING)))
    }
}
