//! Lets the clients of a cluster follow `MOVED` and `ASK`, which name the address that other nodes use.

use async_trait::async_trait;
use checkers::Name;

use super::{PORT, client_address};
use crate::clients::error::ClientError;
use crate::clients::store_client::Directory;
use crate::types::NodeAddress;

pub(super) struct Announced(pub(super) Vec<NodeAddress>);

#[async_trait]
impl Directory for Announced {
    fn locate(&self, announced: &str) -> Option<(Name, String)> {
        let node = self.0.iter().find(|node| announced == format!("{}:{PORT}", node.peer))?;
        Some((node.name.clone(), client_address(node)))
    }

    fn refresh(&self) -> Vec<(Name, String)> {
        Vec::new()
    }

    async fn appointed_primary(&self) -> Result<Option<String>, ClientError> {
        Ok(None)
    }
}
