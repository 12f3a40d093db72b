//! What the author of a target implements: the core trait [`Adapter`], and optional [`Capabilities`].
//!
//! Most systems need no Rust: a [target file](crate::file) describes them. Every adapter is also a
//! [`Target`](crate::Target), the older trait that some released functions take. The two traits share method names,
//! so import only one of them in a module.
//!
//! | Module | Contents |
//! |---|---|
//! | `about`, `capabilities` | what a target declares, and its optional parts |
//! | `formation`, `membership` | how started servers become a cluster, and how its members change |
//! | `service` | systems whose nodes have different roles |
//! | `attachment` | systems that Compose or Kubernetes starts |
//! | `guarantees`, `hunting` | what the system promises, and what a hunt may do to it |
//! | `election` | a client that polls any target's node for its leader |
//! | `queries` | what the harness asks, with the answers for an adapter that lacks the capability |
//!
//! This adapter runs one Redis server, and has one capability:
//!
//! ```
//! use std::path::Path;
//! use std::sync::Arc;
//!
//! use async_trait::async_trait;
//! use checkers::Process;
//! use targets::adapter::{About, Adapter, Capabilities, Installation};
//! use targets::clients::redis::Redis;
//! use targets::clients::{Protocol, Route, StoreClient};
//! use targets::target::is_installed;
//! use targets::{NodeAddress, NodeStatus, OptionError, ProcessSpec, Program, TargetOptions};
//! use workloads::Client;
//!
//! struct OneRedis;
//!
//! fn address(node: &NodeAddress) -> String {
//!     format!("{}:6379", node.client)
//! }
//!
//! #[async_trait]
//! impl Adapter for OneRedis {
//!     fn about(&self) -> About<'_> {
//!         let mut about = About::new("one-redis", "a single Redis server", &["register", "set"]);
//!         about.nodes = 1..=1;
//!         about
//!     }
//!
//!     fn process(
//!         &self,
//!         _node: &NodeAddress,
//!         _cluster: &[NodeAddress],
//!         data_dir: &Path,
//!         _options: &TargetOptions,
//!     ) -> Result<ProcessSpec, OptionError> {
//!         let args = ["--protected-mode", "no", "--appendonly", "yes", "--dir", &data_dir.to_string_lossy()];
//!         Ok(ProcessSpec::new(Program::Path("redis-server".into()), args.map(String::from).into()))
//!     }
//!
//!     async fn status(&self, node: &NodeAddress) -> Result<NodeStatus, String> {
//!         Redis::default().status(&address(node)).await.map_err(|error| error.reason)
//!     }
//!
//!     async fn open(
//!         &self,
//!         cluster: &[NodeAddress],
//!         home: usize,
//!         _process: Process,
//!         options: &TargetOptions,
//!     ) -> Result<Box<dyn Client>, String> {
//!         let nodes = cluster.iter().map(|node| (node.name.clone(), address(node)));
//!         let protocol = Arc::new(Redis::default());
//!         Ok(Box::new(StoreClient::new(protocol, nodes, home, Route::Home, options.op_timeout)))
//!     }
//!
//!     fn capabilities(&self) -> Capabilities<'_> {
//!         let mut capabilities = Capabilities::default();
//!         capabilities.installation = Some(self);
//!         capabilities
//!     }
//! }
//!
//! impl Installation for OneRedis {
//!     fn missing(&self, _options: &TargetOptions) -> Option<String> {
//!         (!is_installed("redis-server")).then(|| "install the package `redis-server`".to_owned())
//!     }
//! }
//!
//! let target: Arc<dyn targets::Target> = Arc::new(OneRedis);
//! assert_eq!((target.name(), target.nodes()), ("one-redis", 1..=1));
//! assert!(target.failpoints().is_empty());
//! ```

mod about;
pub(crate) mod attachment;
mod capabilities;
pub(crate) mod election;
pub(crate) mod formation;
mod guarantees;
mod hunting;
pub(crate) mod membership;
pub(crate) mod own_requests;
mod queries;
#[doc(hidden)]
pub mod secrets;
pub(crate) mod service;

use std::path::Path;

use async_trait::async_trait;
use checkers::Process;
use workloads::Client;

use crate::types::unsandboxed::{Needs, OWN_PORTS};
use crate::types::{Bug, NodeAddress, NodeStatus, OptionError, ProcessSpec, TargetOption, TargetOptions};
pub use about::About;
pub use capabilities::{
    Capabilities, Drills, Embedded, ExistingServers, Failpoints, Inspection, Installation, Lifecycle,
    Processes, UserPrograms,
};
pub use guarantees::{Basis, Guarantees, WorkloadDefault};
pub(crate) use hunting::Tuning;
pub use hunting::{HuntSettings, Hunting};
pub(crate) use queries::no_client_programs;

/// Connects a system under test to the harness: how to start a server, query it and open a client.
#[async_trait]
pub trait Adapter: Send + Sync {
    /// Returns the name of the target and the facts that hold for every run. The harness calls this often.
    fn about(&self) -> About<'_>;

    /// Returns the server process of a node. The harness calls this before every start.
    ///
    /// # Errors
    /// Fails on configuration errors that [`validate`](Adapter::validate) could not detect.
    fn process(
        &self,
        node: &NodeAddress,
        cluster: &[NodeAddress],
        data_dir: &Path,
        options: &TargetOptions,
    ) -> Result<ProcessSpec, OptionError>;

    /// Queries the status of a node. Once the server has been ready, this must return within about a
    /// second.
    ///
    /// # Errors
    /// Fails if the node does not respond.
    async fn status(&self, node: &NodeAddress) -> Result<NodeStatus, String>;

    /// Opens a client for `process` whose home node is `cluster[home]`.
    ///
    /// # Errors
    /// Fails if the client cannot be created or cannot connect.
    async fn open(
        &self,
        cluster: &[NodeAddress],
        home: usize,
        process: Process,
        options: &TargetOptions,
    ) -> Result<Box<dyn Client>, String>;

    /// Returns the options that `--opt` can set.
    fn options(&self) -> Vec<TargetOption<'_>> {
        Vec::new()
    }

    /// Returns the secret options whose default is `env:NAME` or `file:PATH`.
    #[doc(hidden)]
    fn referred_defaults(&self) -> Vec<secrets::Referred> {
        Vec::new()
    }

    /// Returns what the servers need where there is no sandbox. The default suits those that are part of Stormglass.
    #[doc(hidden)]
    fn without_sandbox(&self, _options: &TargetOptions) -> Needs {
        Needs::of_ports(&OWN_PORTS)
    }

    /// Returns the seeded bugs that `--bug` can enable.
    fn bugs(&self) -> Vec<Bug> {
        Vec::new()
    }

    /// Validates the option values and the cluster size before anything starts. The caller has already
    /// checked the option names.
    ///
    /// # Errors
    /// Fails if a value is invalid. The error lists the valid ones.
    fn validate(&self, _options: &TargetOptions) -> Result<(), OptionError> {
        Ok(())
    }

    /// Returns what else the system can do. The harness calls this often.
    fn capabilities(&self) -> Capabilities<'_> {
        Capabilities::default()
    }
}
