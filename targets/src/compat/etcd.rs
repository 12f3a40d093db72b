//! The released ways to use etcd through its JSON gateway. The product uses `EtcdClient`, which also has gRPC.

use async_trait::async_trait;

use crate::clients::error::ClientError;
use crate::clients::etcd::lock::EtcdLock;
use crate::clients::etcd::{Etcd, EtcdClient, Modes};
use crate::clients::lock_service::LockService;
use crate::clients::protocol::{Connection, Protocol};
use crate::types::NodeStatus;

impl Etcd {
    pub(super) fn gateway_client(&self) -> EtcdClient {
        EtcdClient::new(self.clone(), Modes::GATEWAY)
    }
}

#[async_trait]
impl Protocol for Etcd {
    async fn connect(&self, address: &str) -> Result<Box<dyn Connection>, ClientError> {
        self.gateway_client().connect(address).await
    }

    async fn status(&self, address: &str) -> Result<NodeStatus, ClientError> {
        self.gateway_client().status(address).await
    }

    async fn digests(&self, addresses: &[String]) -> Option<Vec<Result<String, String>>> {
        self.gateway_client().digests(addresses).await
    }

    async fn is_untouched(&self, address: &str) -> Result<bool, ClientError> {
        self.gateway_client().is_untouched(address).await
    }

    async fn remove_all(&self, address: &str) -> Result<bool, ClientError> {
        self.gateway_client().remove_all(address).await
    }

    fn lock(&self, address: &str, name: &str) -> Option<Box<dyn LockService>> {
        self.gateway_client().lock(address, name)
    }
}

impl EtcdLock {
    /// Creates a handle to the lock `name`, accessed through the JSON gateway at `address`.
    pub fn new(address: &str, name: &str, config: Etcd) -> Self {
        Self::with_client(address, name, config.gateway_client())
    }
}
