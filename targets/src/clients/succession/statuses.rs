//! Asks for roles in a protocol that reports them.

use std::sync::Arc;

use async_trait::async_trait;

use super::Claims;
use crate::clients::protocol::Protocol;

pub(crate) struct Statuses {
    pub(crate) protocol: Arc<dyn Protocol>,
    pub(crate) addresses: Vec<String>,
}

#[async_trait]
impl Claims for Statuses {
    fn nodes(&self) -> usize {
        self.addresses.len()
    }

    async fn is_primary(&self, node: usize) -> bool {
        self.protocol.status(&self.addresses[node]).await.is_ok_and(|status| status.primary)
    }
}
