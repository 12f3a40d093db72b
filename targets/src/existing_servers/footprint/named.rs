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

    /// Every server is asked, because a partition may have left two primaries.
    async fn delete(&mut self, _: &Record, _: &mut u64) -> Result<(), String> {
        let mut result = Err("no server is primary".to_owned());
        for (protocol, address) in self.all() {
            match within(REMOVAL_LIMIT, protocol.remove_all(&address)).await {
                Ok(true) => result = Ok(()),
                Ok(false) => {}
                Err(error) => result = result.map_err(|_| format!("{address}: {error}")),
            }
        }
        result
    }
}
