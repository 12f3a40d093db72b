//! Membership changes in a running cluster.

use std::collections::BTreeSet;
use std::path::Path;

use async_trait::async_trait;
use checkers::Name;

use crate::types::{NodeAddress, OptionError, ProcessSpec, TargetOptions};

/// Adds and removes cluster members.
///
/// A node that has lost its data must not rejoin under its old identity: it has forgotten its votes and
/// acknowledgements, and a majority may depend on them. The harness therefore removes it, starts it with
/// [`Membership::joining_process`] and adds it again. Later restarts use
/// [`Adapter::process`](crate::adapter::Adapter::process).
#[async_trait]
pub trait Membership: Send + Sync {
    /// Returns the voting members in the system's committed configuration.
    ///
    /// # Errors
    /// Fails if no node returns the configuration in time.
    async fn members(&self, cluster: &[NodeAddress]) -> Result<BTreeSet<Name>, String>;

    /// Adds `node` and waits until the cluster reports the change. It is safe to repeat, even after an
    /// error.
    ///
    /// # Errors
    /// Fails on timeout. The change may still take effect later.
    async fn add(&self, cluster: &[NodeAddress], node: &NodeAddress) -> Result<(), String>;

    /// Removes `node`, including its earlier identities, and waits until the cluster reports the change.
    /// The node may be down. It is safe to repeat, even after an error.
    ///
    /// # Errors
    /// Fails on timeout. The change may still take effect later.
    async fn remove(&self, cluster: &[NodeAddress], node: &NodeAddress) -> Result<(), String>;

    /// Returns the server process for a node that joins a running cluster with an empty data directory.
    /// `cluster` lists all nodes, including non-members.
    ///
    /// # Errors
    /// Fails like [`Adapter::process`](crate::adapter::Adapter::process), or if the current members are needed and
    /// cannot be determined.
    async fn joining_process(
        &self,
        node: &NodeAddress,
        cluster: &[NodeAddress],
        data_dir: &Path,
        options: &TargetOptions,
    ) -> Result<ProcessSpec, OptionError>;

    /// Returns whether a joining node is started or added first.
    fn joining_order(&self) -> JoiningOrder {
        JoiningOrder::StartThenAdd
    }
}

/// The order of the steps by which a node joins a running cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JoiningOrder {
    /// The server starts first and is added once it responds.
    StartThenAdd,
    /// The node is added first, possibly as a learner, and then its server starts. Once it responds, a
    /// second call to [`Membership::add`] promotes it to a voter.
    AddThenStart,
}
