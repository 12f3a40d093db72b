//! The released functions that take or return a [`Target`].

use std::sync::Arc;

use checkers::Process;

use super::as_adapter::Flat;
use super::released_trait::Target;
use crate::adapter::election::ElectionClient;
use crate::client_program::{ExternalClient, Program};
use crate::internal::{built_in_target, built_in_targets};
use crate::types::{NodeAddress, TargetOptions};

/// Returns all built-in targets, sorted by name.
pub fn all() -> Vec<Arc<dyn Target>> {
    built_in_targets().into_iter().map(<dyn Target>::of_adapter).collect()
}

/// Returns the built-in target with this name. Unlike [`all`], it parses target files only if it must.
pub fn by_name(name: &str) -> Option<Arc<dyn Target>> {
    built_in_target(name).map(<dyn Target>::of_adapter)
}

impl ElectionClient {
    /// Creates a client that polls `node`.
    pub fn new(target: Arc<dyn Target>, node: NodeAddress) -> Self {
        Self::of_adapter(target.to_adapter(), node)
    }
}

impl ExternalClient {
    /// Creates a client that runs `program` against `target`, with the home node `cluster[home]`.
    ///
    /// # Errors
    /// Fails if the target does not support client programs, or the proxy cannot listen.
    pub async fn attach(
        program: Program,
        target: &dyn Target,
        cluster: &[NodeAddress],
        home: usize,
        process: Process,
        options: &TargetOptions,
    ) -> Result<Self, String> {
        Self::of_adapter(program, &Flat(target), cluster, home, process, options).await
    }
}
