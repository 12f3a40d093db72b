//! What a built-in protocol implements. `compat` converts between these traits and the released ones.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use checkers::{Name, Value};
use workloads::Op;

use super::census::Census;
use super::error::ClientError;
use super::lock_service::LockService;
use super::standing::{Part, Rebuff, Standing};
use super::store::Request;
use crate::types::drill::{Drill, DrillOutcome, DrillRequest};
use crate::types::{NodeStatus, ServerInfo};

/// The client protocol of one kind of store.
#[async_trait]
pub trait Protocol: Send + Sync {
    /// Connects to the server at `address` (`host:port`).
    ///
    /// # Errors
    /// Fails if no connection can be established. No operation has been sent at that point.
    async fn connect(&self, address: &str) -> Result<Box<dyn Connection>, ClientError>;

    /// Returns the status of the server at `address`.
    ///
    /// # Errors
    /// Fails if the server does not respond or is not ready to serve.
    async fn status(&self, address: &str) -> Result<NodeStatus, ClientError>;

    /// Logs in at a server that a platform has started, and asks for its place in the system. It changes nothing.
    ///
    /// # Errors
    /// Says whether waiting or another login could help.
    async fn standing(&self, address: &str) -> Result<Standing, Rebuff> {
        self.status(address).await?;
        Ok(Standing { system: None, part: Part::Writable })
    }

    /// Creates what clients need in a new cluster, such as tables or a queue. It can be repeated, also at
    /// another server.
    ///
    /// # Errors
    /// Fails if the cluster is not ready for it yet.
    async fn prepare(&self, _address: &str) -> Result<(), ClientError> {
        Ok(())
    }

    /// Returns the product, version and role of the server at `address`, or `None` if it does not
    /// answer or cannot tell.
    async fn describe(&self, _address: &str) -> Option<ServerInfo> {
        None
    }

    /// Returns the settings that the server shows to this login. Some of them can be secrets.
    async fn settings(&self, _address: &str) -> Option<BTreeMap<String, String>> {
        None
    }

    /// Opens a connection that counts those of the server. Returns `None` if the client knows no limit on them.
    ///
    /// # Errors
    /// Fails like [`connect`](Protocol::connect).
    async fn census(&self, _address: &str) -> Result<Option<Box<dyn Census>>, ClientError> {
        Ok(None)
    }

    /// Returns [`ServerInfo::process`] if that takes a further request, which only existing servers get.
    async fn process(&self, _address: &str) -> Option<(String, std::time::Duration)> {
        None
    }

    /// Returns a digest of each server's data, or `None` if the protocol has no digests. Servers with
    /// equal data have equal digests.
    async fn digests(&self, _addresses: &[String]) -> Option<Vec<Result<String, String>>> {
        None
    }

    /// Returns whether the client currently keeps its requests from a server, by its own choice.
    fn avoids_a_server(&self) -> bool {
        false
    }

    /// Returns the variant of this protocol that reads the copy of the server to which it connects, whatever its
    /// role. A `final-read` uses it, and only at the home node. Without one, that is an ordinary read.
    fn replica_reads(&self) -> Option<Arc<dyn Protocol>> {
        None
    }

    /// Returns whether the server has no keys with the client's prefix.
    ///
    /// # Errors
    /// Fails if the keys cannot be listed.
    async fn is_untouched(&self, _address: &str) -> Result<bool, ClientError> {
        Ok(true)
    }

    /// Deletes this server's keys with the client's prefix. Returns `false` if another server must
    /// delete them.
    ///
    /// # Errors
    /// Fails if some keys may remain.
    async fn remove_all(&self, _address: &str) -> Result<bool, ClientError> {
        Ok(true)
    }

    /// Returns the drills that servers of this protocol can perform.
    fn drills(&self) -> &'static [Drill] {
        &[]
    }

    /// Performs one of the [`drills`](Protocol::drills). `servers` has the name and address of every node.
    async fn drill(&self, request: &DrillRequest, _servers: &[(Name, String)]) -> DrillOutcome {
        request.unsupported()
    }

    /// Returns whether [`Connection::perform_custom`] implements `op`.
    fn supports_custom(&self, _op: &Op) -> bool {
        false
    }

    /// Returns a handle to a named lock, or `None` if the system has no locks. Only the lock with the
    /// empty name protects a resource.
    fn lock(&self, _address: &str, _name: &str) -> Option<Box<dyn LockService>> {
        None
    }
}

/// A connection to one server.
#[async_trait]
pub trait Connection: Send {
    /// Performs a request and returns its result, or nil if it has none.
    ///
    /// The caller may cancel the future, and then drops the connection too.
    ///
    /// # Errors
    /// The error's class says whether the request may have taken effect.
    async fn perform(&mut self, request: Request<'_>) -> Result<Value, ClientError>;

    /// Performs an operation that has no [`Request`] variant, and returns the value to record.
    ///
    /// It is only called if [`Protocol::supports_custom`] accepts `op`. The operation counts as a write,
    /// unless it is a read-only [`Action`](workloads::Action).
    ///
    /// # Errors
    /// Fails like [`perform`](Connection::perform).
    async fn perform_custom(&mut self, op: &Op) -> Result<Value, ClientError> {
        Err(ClientError::refused(format!("this store does not support `{}`", op.f)))
    }

    /// Sets whether the next requests follow a temporary redirection, such as `ASK` in Redis Cluster.
    fn set_asking(&mut self, _asking: bool) {}

    /// Returns whether the last request can still take effect once the connection is dropped. That is not so
    /// for a transaction whose commit was not sent, and its timeout is then a `fail`.
    fn may_have_effect(&self) -> bool {
        true
    }

    /// Returns whether the last request got its whole response, so that no late one can follow even after an error.
    fn is_in_step(&self) -> bool {
        false
    }

    /// Returns whether the connection appears open, without sending anything.
    fn is_open(&self) -> bool;
}
