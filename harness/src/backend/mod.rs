//! Where a run takes place: nodes, and the links between them.
//!
//! A world is made before anything is deployed and vanishes with the run, however that ends. What
//! comes after it (deployment, load, storm, recovery) does not ask which kind it is.
//!
//! | module | what lives there |
//! |---|---|
//! | [`links`] | what the nemesis asks of a network |
//! | [`config`] | which kind of world a run wants, and what must be there before it is made |
//! | [`local`] | sandboxed processes on a switch of ours |
//! | [`docker`] | containers |
//! | [`ssh`] | real hosts, each with an agent |
//! | [`endpoints`] | servers that are there already |
//! | `libraries` | what our program needs on other machines |
//! | [`agents`], [`agent_links`] | what all machines with an agent have in common |

pub mod agent_links;
pub mod agents;
pub mod config;
pub mod docker;
pub mod endpoints;
mod libraries;
pub mod links;
pub mod local;
pub mod ssh;

use std::sync::Arc;

use async_trait::async_trait;
use thiserror::Error;

pub use agent_links::{AgentHost, AgentLinks};
pub use config::{Backend, BackendKind, PreparedBackend};
pub use links::{LinkCheck, LinkConditions, LinkError, Links};

use crate::nodes::cluster::NodeHandle;

#[doc(hidden)]
pub use crate::compat::faults::backend::*;

/// Nodes, ready for their servers, and the links between them.
pub struct Environment {
    /// The nodes, in the order of their names.
    pub seats: Vec<NodeHandle>,
    /// What changes the network between them, and looks at it.
    pub links: Arc<dyn Links>,
    /// What it is made of, in words, for the record.
    pub description: String,
    /// Takes down what the run has made: when it is told to, or else when it is dropped.
    pub keeper: Box<dyn Teardown>,
}

/// What has made a world, and takes it down after the last server has ended.
#[async_trait]
pub trait Teardown: Send {
    /// Brings what servers have written into the run's folders, where that is not there anyway, and
    /// takes everything down.
    ///
    /// # Errors
    /// What could not be brought, or is still there.
    async fn close(self: Box<Self>) -> Result<(), TeardownError> {
        Ok(())
    }
}

/// What a run has left somewhere, each with what a person can do about it.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{}", .0.join("\n"))]
pub struct TeardownError(pub Vec<String>);
