//! Converts between the released traits for protocols and locks and those of the engine, in both directions.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use checkers::{Name, Value};
use workloads::Op;

use super::client_error::ClientError;
use super::lock_service::LockService;
use super::protocol::{Connection, Protocol};
use crate::clients::error;
use crate::clients::lock_service::{Grant, ResourceWrite};
use crate::clients::locks::LockClient;
use crate::clients::store::Request;
use crate::clients::store_client::{Route, StoreClient};
use crate::types::drill::{Drill, DrillOutcome, DrillRequest};
use crate::types::{NodeStatus, ServerInfo};

mod engine {
    pub(super) use crate::clients::lock_service::LockService;
    pub(super) use crate::clients::protocol::{Connection, Protocol};
}

/// An object of the engine, for a user.
struct BuiltIn<T>(T);

/// An object of a user, for the engine.
struct Released<T>(T);

impl StoreClient {
    /// Creates a client for `nodes`, given as names and addresses. `home` is the index of its home node.
    ///
    /// `op_timeout` is the runner's timeout. The client gives up slightly earlier, so that an unanswered
    /// read is recorded as `fail` rather than `info`.
    pub fn new(
        protocol: Arc<dyn Protocol>,
        nodes: impl IntoIterator<Item = (Name, String)>,
        home: usize,
        route: Route,
        op_timeout: Duration,
    ) -> Self {
        Self::with_protocol(Arc::new(Released(protocol)), nodes, home, route, op_timeout)
    }
}

impl LockClient {
    /// Creates a client. `op_timeout` is the runner's timeout. The client gives up slightly earlier, so
    /// that an unsuccessful acquire is recorded as `fail` rather than `info`.
    pub fn new(service: Box<dyn LockService>, op_timeout: Duration) -> Self {
        Self::with_service(Box::new(Released(service)), op_timeout)
    }
}

/// A built-in implementation, which gets the released trait from the engine's.
trait BuiltInProtocol: Send + Sync {
    fn engine(&self) -> &dyn engine::Protocol;
}

impl<T: engine::Protocol> BuiltInProtocol for T {
    fn engine(&self) -> &dyn engine::Protocol {
        self
    }
}

impl BuiltInProtocol for BuiltIn<Arc<dyn engine::Protocol>> {
    fn engine(&self) -> &dyn engine::Protocol {
        &*self.0
    }
}

#[async_trait]
impl<T: BuiltInProtocol> Protocol for T {
    async fn connect(&self, address: &str) -> Result<Box<dyn Connection>, ClientError> {
        let connection = self.engine().connect(address).await?;
        Ok(Box::new(BuiltIn(connection)))
    }

    async fn status(&self, address: &str) -> Result<NodeStatus, ClientError> {
        Ok(self.engine().status(address).await?)
    }

    async fn prepare(&self, address: &str) -> Result<(), ClientError> {
        Ok(self.engine().prepare(address).await?)
    }

    async fn describe(&self, address: &str) -> Option<ServerInfo> {
        self.engine().describe(address).await
    }

    async fn process(&self, address: &str) -> Option<(String, std::time::Duration)> {
        self.engine().process(address).await
    }

    async fn digests(&self, addresses: &[String]) -> Option<Vec<Result<String, String>>> {
        self.engine().digests(addresses).await
    }

    fn avoids_a_server(&self) -> bool {
        self.engine().avoids_a_server()
    }

    fn replica_reads(&self) -> Option<Arc<dyn Protocol>> {
        let protocol = self.engine().replica_reads()?;
        Some(Arc::new(BuiltIn(protocol)))
    }

    async fn is_untouched(&self, address: &str) -> Result<bool, ClientError> {
        Ok(self.engine().is_untouched(address).await?)
    }

    async fn remove_all(&self, address: &str) -> Result<bool, ClientError> {
        Ok(self.engine().remove_all(address).await?)
    }

    fn drills(&self) -> &'static [Drill] {
        self.engine().drills()
    }

    async fn drill(&self, request: &DrillRequest, servers: &[(Name, String)]) -> DrillOutcome {
        self.engine().drill(request, servers).await
    }

    fn supports_custom(&self, op: &Op) -> bool {
        self.engine().supports_custom(op)
    }

    fn lock(&self, address: &str, name: &str) -> Option<Box<dyn LockService>> {
        let lock = self.engine().lock(address, name)?;
        Some(Box::new(BuiltIn(lock)))
    }
}

#[async_trait]
impl engine::Protocol for Released<Arc<dyn Protocol>> {
    async fn connect(&self, address: &str) -> Result<Box<dyn engine::Connection>, error::ClientError> {
        let connection = self.0.connect(address).await?;
        Ok(Box::new(Released(connection)))
    }

    async fn status(&self, address: &str) -> Result<NodeStatus, error::ClientError> {
        Ok(self.0.status(address).await?)
    }

    async fn prepare(&self, address: &str) -> Result<(), error::ClientError> {
        Ok(self.0.prepare(address).await?)
    }

    async fn describe(&self, address: &str) -> Option<ServerInfo> {
        self.0.describe(address).await
    }

    async fn process(&self, address: &str) -> Option<(String, std::time::Duration)> {
        self.0.process(address).await
    }

    async fn digests(&self, addresses: &[String]) -> Option<Vec<Result<String, String>>> {
        self.0.digests(addresses).await
    }

    fn avoids_a_server(&self) -> bool {
        self.0.avoids_a_server()
    }

    fn replica_reads(&self) -> Option<Arc<dyn engine::Protocol>> {
        let protocol = self.0.replica_reads()?;
        Some(Arc::new(Released(protocol)))
    }

    async fn is_untouched(&self, address: &str) -> Result<bool, error::ClientError> {
        Ok(self.0.is_untouched(address).await?)
    }

    async fn remove_all(&self, address: &str) -> Result<bool, error::ClientError> {
        Ok(self.0.remove_all(address).await?)
    }

    fn drills(&self) -> &'static [Drill] {
        self.0.drills()
    }

    async fn drill(&self, request: &DrillRequest, servers: &[(Name, String)]) -> DrillOutcome {
        self.0.drill(request, servers).await
    }

    fn supports_custom(&self, op: &Op) -> bool {
        self.0.supports_custom(op)
    }

    fn lock(&self, address: &str, name: &str) -> Option<Box<dyn engine::LockService>> {
        let lock = self.0.lock(address, name)?;
        Some(Box::new(Released(lock)))
    }
}

#[async_trait]
impl Connection for BuiltIn<Box<dyn engine::Connection>> {
    async fn perform(&mut self, request: Request<'_>) -> Result<Value, ClientError> {
        Ok(self.0.perform(request).await?)
    }

    async fn perform_custom(&mut self, op: &Op) -> Result<Value, ClientError> {
        Ok(self.0.perform_custom(op).await?)
    }

    fn set_asking(&mut self, asking: bool) {
        self.0.set_asking(asking);
    }

    fn may_have_effect(&self) -> bool {
        self.0.may_have_effect()
    }

    fn is_open(&self) -> bool {
        self.0.is_open()
    }

    fn as_built_in(&mut self) -> Option<&mut dyn engine::Connection> {
        Some(&mut *self.0)
    }
}

#[async_trait]
impl engine::Connection for Released<Box<dyn Connection>> {
    async fn perform(&mut self, request: Request<'_>) -> Result<Value, error::ClientError> {
        match self.0.as_built_in() {
            Some(built_in) => built_in.perform(request).await,
            None => Ok(self.0.perform(request).await?),
        }
    }

    async fn perform_custom(&mut self, op: &Op) -> Result<Value, error::ClientError> {
        match self.0.as_built_in() {
            Some(built_in) => built_in.perform_custom(op).await,
            None => Ok(self.0.perform_custom(op).await?),
        }
    }

    fn set_asking(&mut self, asking: bool) {
        self.0.set_asking(asking);
    }

    fn may_have_effect(&self) -> bool {
        self.0.may_have_effect()
    }

    fn is_open(&self) -> bool {
        self.0.is_open()
    }
}

/// A built-in implementation, which gets the released trait from the engine's.
trait BuiltInLockService: Send {
    fn engine(&self) -> &dyn engine::LockService;
    fn engine_mut(&mut self) -> &mut dyn engine::LockService;
}

impl<T: engine::LockService> BuiltInLockService for T {
    fn engine(&self) -> &dyn engine::LockService {
        self
    }

    fn engine_mut(&mut self) -> &mut dyn engine::LockService {
        self
    }
}

impl BuiltInLockService for BuiltIn<Box<dyn engine::LockService>> {
    fn engine(&self) -> &dyn engine::LockService {
        &*self.0
    }

    fn engine_mut(&mut self) -> &mut dyn engine::LockService {
        &mut *self.0
    }
}

#[async_trait]
impl<T: BuiltInLockService> LockService for T {
    async fn acquire(&mut self) -> Result<Option<Grant>, ClientError> {
        Ok(self.engine_mut().acquire().await?)
    }

    async fn renew(&mut self) -> Result<Duration, ClientError> {
        Ok(self.engine_mut().renew().await?)
    }

    async fn release(&mut self) -> Result<(), ClientError> {
        Ok(self.engine_mut().release().await?)
    }

    async fn leader(&mut self, name: &str) -> Result<(i64, String), ClientError> {
        Ok(self.engine_mut().leader(name).await?)
    }

    async fn write(&mut self, write: ResourceWrite) -> Result<(), ClientError> {
        Ok(self.engine_mut().write(write).await?)
    }

    fn last_node(&self) -> Option<&Name> {
        self.engine().last_node()
    }

    fn as_built_in(&mut self) -> Option<&mut dyn engine::LockService> {
        Some(self.engine_mut())
    }
}

#[async_trait]
impl engine::LockService for Released<Box<dyn LockService>> {
    async fn acquire(&mut self) -> Result<Option<Grant>, error::ClientError> {
        match self.0.as_built_in() {
            Some(built_in) => built_in.acquire().await,
            None => Ok(self.0.acquire().await?),
        }
    }

    async fn renew(&mut self) -> Result<Duration, error::ClientError> {
        match self.0.as_built_in() {
            Some(built_in) => built_in.renew().await,
            None => Ok(self.0.renew().await?),
        }
    }

    async fn release(&mut self) -> Result<(), error::ClientError> {
        match self.0.as_built_in() {
            Some(built_in) => built_in.release().await,
            None => Ok(self.0.release().await?),
        }
    }

    async fn leader(&mut self, name: &str) -> Result<(i64, String), error::ClientError> {
        match self.0.as_built_in() {
            Some(built_in) => built_in.leader(name).await,
            None => Ok(self.0.leader(name).await?),
        }
    }

    async fn write(&mut self, write: ResourceWrite) -> Result<(), error::ClientError> {
        match self.0.as_built_in() {
            Some(built_in) => built_in.write(write).await,
            None => Ok(self.0.write(write).await?),
        }
    }

    fn last_node(&self) -> Option<&Name> {
        self.0.last_node()
    }
}

#[cfg(test)]
mod tests {
    use workloads::Client;
    use workloads::internal::ErrorCause;

    use super::*;

    /// A user's protocol that makes its connections with a function.
    struct Users(fn() -> Box<dyn Connection>);

    #[async_trait]
    impl Protocol for Users {
        async fn connect(&self, _: &str) -> Result<Box<dyn Connection>, ClientError> {
            Ok((self.0)())
        }

        async fn status(&self, _: &str) -> Result<NodeStatus, ClientError> {
            Err(ClientError::unsent("no status"))
        }
    }

    struct Losing;

    #[async_trait]
    impl engine::Connection for Losing {
        async fn perform(&mut self, _: Request<'_>) -> Result<Value, error::ClientError> {
            Err(error::ClientError::contention("lost"))
        }

        fn is_open(&self) -> bool {
            true
        }
    }

    struct FailingWith(&'static str);

    #[async_trait]
    impl Connection for FailingWith {
        async fn perform(&mut self, _: Request<'_>) -> Result<Value, ClientError> {
            Err(ClientError::postgres(self.0, "no"))
        }

        fn is_open(&self) -> bool {
            true
        }
    }

    async fn cause(connect: fn() -> Box<dyn Connection>) -> Option<ErrorCause> {
        let nodes = [(Name::from("n1"), String::new())];
        let mut client =
            StoreClient::new(Arc::new(Users(connect)), nodes, 0, Route::Home, Duration::from_secs(60));
        let op = Op::new("add", 1);
        client.invoke_with_cause(&op).await.cause(&op)
    }

    #[tokio::test]
    async fn contention_passes_through_a_users_protocol() {
        let built_in = cause(|| Box::new(BuiltIn(Box::new(Losing) as Box<dyn engine::Connection>))).await;
        assert_eq!(built_in, Some(ErrorCause::Contention));
        assert_eq!(cause(|| Box::new(FailingWith("40001"))).await, Some(ErrorCause::Contention));
        assert_eq!(cause(|| Box::new(FailingWith("42P01"))).await, Some(ErrorCause::Unserved));
    }
}
