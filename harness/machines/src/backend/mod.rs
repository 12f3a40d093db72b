//! Backends, which provide the nodes of a run and the links between them.
//!
//! A backend creates an [`Environment`] before deployment. The environment is removed when the run ends
//! for any reason. Deployment, load, faults and recovery do not depend on the backend.
//!
//! | module | contents |
//! |---|---|
//! | [`local`] | sandboxed processes on the built-in switch |
//! | `loopback` | the same without namespaces, behind relays |
//! | [`docker`] | containers |
//! | [`ssh`] | remote hosts, each with an agent |
//! | [`attached`] | containers and pods that Compose or Kubernetes starts |
//! | [`kubectl`] | the connection to a Kubernetes cluster |
//! | [`endpoints`] | existing servers |
//! | `executable`, `libraries` | the stripped binary and the shared libraries that the agent needs on other machines |
//! | [`agents`], [`agent_links`] | code shared by the Docker and SSH backends |

pub mod agent_links;
pub mod agents;
pub mod attached;
pub mod docker;
pub mod endpoints;
mod executable;
pub mod kubectl;
mod libraries;
pub mod local;
#[doc(hidden)]
pub mod loopback;
pub mod ssh;

use std::sync::Arc;

use async_trait::async_trait;
use thiserror::Error;

pub use crate::nodes::links::{LinkCheck, LinkConditions, LinkError, Links};
pub use agent_links::{AgentHost, AgentLinks};

use crate::nodes::cluster::NodeHandle;

/// The nodes of a run, ready for deployment, and the links between them.
pub struct Environment {
    /// The nodes, in the order of their names.
    pub seats: Vec<NodeHandle>,
    /// Changes and probes the network between the nodes.
    pub links: Arc<dyn Links>,
    /// A description of the environment for the stored run.
    pub description: String,
    /// Removes the environment when it is closed or dropped.
    pub keeper: Box<dyn Teardown>,
}

/// Removes an environment after its last server has exited.
#[async_trait]
pub trait Teardown: Send {
    /// Fetches any remote server files into the run's directory and removes the environment.
    ///
    /// # Errors
    /// Lists the files that could not be fetched and the resources that remain.
    async fn close(self: Box<Self>) -> Result<(), TeardownError> {
        Ok(())
    }
}

/// The problems of a teardown, each with advice for the user.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{}", .0.join("\n"))]
pub struct TeardownError(pub Vec<String>);
