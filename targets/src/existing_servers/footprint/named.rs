//! The data of a run in tables, streams or queues that have its name. They need no list on the servers.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use async_trait::async_trait;

use super::keyspace::Keyspace;
use super::record::Record;
use crate::clients::protocol::Protocol;
use crate::existing_servers::discovery::within;

/// ZooKeeper deletes one znode after another.
const REMOVAL_LIMIT: Duration = Duration::from_secs(60);

/// The client and the address of a server.
pub(crate) type Holder = (Arc<dyn Protocol>, String);

/// The servers that may have data of the run. There are none before the first contact.
#[derive(Clone, Default)]
pub(super) struct Holders(Arc<Mutex<Vec<Holder>>>);

impl Holders {
    pub(super) fn set(&self, holders: Vec<Holder>) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = holders;
    }

    pub(super) fn all(&self) -> Vec<Holder> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

#[async_trait]
impl Keyspace for Holders {
    async fn store(&mut self, _: &Record) -> Result<(), String> {
        Ok(())
    }

    async fn forget(&mut self, _: &Record) -> Result<(), String> {
        Ok(())
    }

    async fn records(&mut self, _: &str) -> Result<Vec<String>, String> {
        Ok(Vec::new())
    }

    async fn count(&mut self, _: &Record) -> Result<u64, String> {
        Ok(0)
    }

    async fn set_expiring(&mut self, _: &str, _: Duration) -> Result<(), String> {
        Ok(())
    }

    async fn delete_expiring(&mut self, _: &str) -> Result<(), String> {
        Ok(())
    }

    async fn exists(&mut self, _: &str) -> Result<bool, String> {
        Ok(false)
    }

    /// Every server is asked, because a partition may have left two primaries.
    async fn delete(&mut self, _: &Record, _: &mut u64) -> Result<(), String> {
        let mut has_primary = false;
        let mut errors = Vec::new();
        for (protocol, address) in self.all() {
            match within(REMOVAL_LIMIT, protocol.remove_all(&address)).await {
                Ok(is_primary) => has_primary |= is_primary,
                Err(error) => errors.push(format!("{address}: {error}")),
            }
        }
        match (errors.is_empty(), has_primary) {
            (false, _) => Err(errors.join("; ")),
            (true, false) => Err("no server is primary".to_owned()),
            (true, true) => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clients::error::ClientError;
    use crate::clients::protocol::Connection;
    use crate::types::NodeStatus;

    /// Each server behaves as its address says.
    struct Scripted;

    #[async_trait]
    impl Protocol for Scripted {
        async fn connect(&self, _: &str) -> Result<Box<dyn Connection>, ClientError> {
            Err(ClientError::unsent("unused"))
        }

        async fn status(&self, _: &str) -> Result<NodeStatus, ClientError> {
            Err(ClientError::unsent("unused"))
        }

        async fn remove_all(&self, address: &str) -> Result<bool, ClientError> {
            if address == "broken" { Err(ClientError::refused("locked")) } else { Ok(address == "primary") }
        }
    }

    async fn delete_at(addresses: &[&str]) -> Result<(), String> {
        let protocol: Arc<dyn Protocol> = Arc::new(Scripted);
        let mut holders = Holders::default();
        holders.set(addresses.iter().map(|address| (Arc::clone(&protocol), (*address).to_owned())).collect());
        holders.delete(&Record::default(), &mut 0).await
    }

    #[tokio::test]
    async fn a_removal_at_one_server_hides_no_error_of_another() {
        assert_eq!(delete_at(&["replica", "primary"]).await, Ok(()));
        assert_eq!(delete_at(&["replica"]).await.unwrap_err(), "no server is primary");
        assert_eq!(delete_at(&["broken", "primary"]).await.unwrap_err(), "broken: locked");
        assert_eq!(delete_at(&["primary", "broken"]).await.unwrap_err(), "broken: locked");
    }
}
