//! Counts the connections of a MongoDB server.

use async_trait::async_trait;
use bson::doc;

use super::wire::{exchange, number};
use crate::clients::census::{Census, Connections};
use crate::clients::error::ClientError;
use crate::clients::socket::Socket;

pub(super) struct ServerStatus(pub(super) Socket);

#[async_trait]
impl Census for ServerStatus {
    /// It needs the role `clusterMonitor`.
    async fn count(&mut self) -> Result<Option<Connections>, ClientError> {
        let request = doc! {"serverStatus": 1, "metrics": 0, "locks": 0, "wiredTiger": 0, "tcmalloc": 0};
        let status = exchange(&mut self.0, "admin", request).await?;
        let count = |name| u64::try_from(number(status.get_document("connections").ok()?, name)?).ok();
        let counts = count("current").zip(count("available"));
        Ok(counts
            .map(|(open, free)| Connections::of(open, open.saturating_add(free), "maxIncomingConnections")))
    }
}
