//! The Docker backend: one container per node, in a separate network for each run.
//!
//! The main process of each container is the Stormglass agent. It receives tasks over its standard
//! streams, runs the server and injects faults. The controller runs outside the sandbox because it needs
//! the engine's socket and the containers' network.
//!
//! Nothing outlives the controller. When it exits, the agents' standard input closes, the agents exit,
//! and the engine removes their containers. The [`CleanupProcess`] removes the rest. If that process was
//! killed too, `stormglass clean` does.
//!
//! | module | contents |
//! |---|---|
//! | `engine` | the connection to the engine, and errors |
//! | `bundle`, `image` | the packed agent and the image built from it |
//! | `network` | the network of a run |
//! | `container`, `streams` | a container, and the pipe to its agent |
//! | `states` | lists and inspects containers |
//! | `node` | the `Node` implementation for containers |
//! | `ranges` | reuses address ranges for kept clusters |
//! | [`owner`] | the labels that tie resources to a run |
//! | [`leftovers`] | finds and removes labelled resources |
//! | `cleanup` | the process that removes them when the controller exits |

pub(super) mod bundle;
pub mod cleanup;
pub(super) mod container;
mod context;
pub(super) mod engine;
pub(super) mod image;
pub mod leftovers;
mod network;
mod node;
pub mod owner;
mod ranges;
pub(super) mod states;
pub(super) mod streams;

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use async_trait::async_trait;
use bollard::Docker;
use targets::NodeAddress;

use self::bundle::AgentBundle;
use self::container::{ContainerTemplate, NODE_DIR};
use self::node::ContainerNode;
use self::streams::Output;
use super::agents::AgentHandle;
use super::{AgentHost, AgentLinks, Environment, Teardown, TeardownError};
use crate::agent::{AgentNode, Pipe};
use crate::nodes::OnCrash;
use crate::nodes::cluster::{NodeHandle, futures_all};
use crate::nodes::node::{DATA, LOG};
use crate::nodes::process::log_tail;
pub use cleanup::CleanupProcess;
#[doc(hidden)]
pub use context::engine_address;
pub use engine::DockerError;

/// The file for the agent's standard error, in the node's local directory.
pub(super) const AGENT_LOG: &str = "agent.log";

/// The options of the Docker backend.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// The image with the system under test. The default image has only Stormglass.
    pub image: Option<String>,
}

/// Creates a network and one container per node. `nodes` yields each node's name and the local directory
/// that receives its log and data at the end. With the file `known_ranges`, the nodes get the addresses of an
/// earlier run if possible.
///
/// # Errors
/// Fails if the engine, the image or an agent is unusable. Everything created so far is removed.
pub async fn create<'a>(
    known_ranges: Option<&Path>,
    options: &Options,
    mut cleanup: CleanupProcess,
    nodes: impl Iterator<Item = (&'a str, &'a Path)>,
    on_crash: &OnCrash,
) -> Result<Environment, DockerError> {
    let docker = engine::connect().await?;
    let packing =
        |source| DockerError::Here { doing: "pack the stormglass binary for a container".to_owned(), source };
    let bundle = AgentBundle::of_this_program().map_err(packing)?;
    let (image, archive) = match &options.image {
        None => (image::of_this_program(&docker, &bundle).await?, None),
        Some(name) => {
            image::require(&docker, name).await?;
            (name.clone(), Some(bundle.archive().map_err(packing)?.into()))
        }
    };
    cleanup.begin();
    let network = network::create(&docker, cleanup.owner(), known_ranges).await?;
    let program = bundle.command();
    let template = ContainerTemplate {
        owner: cleanup.owner(),
        network: &network,
        image: &image,
        program: &program,
        archive,
    };
    let starts = nodes.map(|(name, dir)| RunningContainer::start(&docker, name, dir, &template, on_crash));
    let mut started = Vec::new();
    if known_ranges.is_some() {
        // The engine assigns addresses in the order of the starts.
        for start in starts {
            started.push(start.await);
        }
    } else {
        started = futures_all(starts).await;
    }
    // Every request has completed, successfully or not.
    cleanup.settle();
    let started = started.into_iter().collect::<Result<Vec<_>, _>>()?;
    if let Some(first) = started.first() {
        network::reach(first.address).await?;
    }
    let links = AgentLinks::open(started.iter().map(RunningContainer::agent_host).collect()).await;
    let links = links.map_err(|failure| DockerError::Links(failure.reason().to_owned()))?;
    Ok(Environment {
        seats: started.iter().map(RunningContainer::handle).collect(),
        links: Arc::new(links),
        description: format!("containers of {image} on a bridge"),
        keeper: Box::new(Containers {
            agents: started.into_iter().map(|started| started.agent).collect(),
            cleanup,
        }),
    })
}

/// A container whose agent is connected.
struct RunningContainer {
    name: String,
    address: IpAddr,
    agent: AgentHandle,
}

impl RunningContainer {
    async fn start(
        docker: &Docker,
        name: &str,
        dir: &Path,
        template: &ContainerTemplate<'_>,
        on_crash: &OnCrash,
    ) -> Result<Self, DockerError> {
        let log = dir.join(AGENT_LOG);
        let (id, streams) = container::start(docker, name, template).await?;
        let reader = Box::new(Output::new(streams.output, log.clone()));
        let pipe = Pipe { reader, writer: Box::new(streams.input) };
        let node = AgentNode::attach(pipe, name, Arc::clone(on_crash)).await;
        let node = node.map_err(|error| DockerError::Agent { error, log: log_tail(&log) })?;
        let address = container::address(docker, &id, template.network).await?;
        let node = node.with_command(template.program.to_vec());
        let agent = AgentHandle { node: Arc::new(node), dir: dir.to_owned() };
        Ok(RunningContainer { name: name.to_owned(), address, agent })
    }

    fn agent_host(&self) -> AgentHost {
        let (name, node) = (self.name.clone(), Arc::clone(&self.agent.node));
        AgentHost { name, node, peer: self.address, client: self.address }
    }

    fn handle(&self) -> NodeHandle {
        let (name, peer, client) = (self.name.as_str().into(), self.address, self.address);
        let address = NodeAddress { name, peer, client, log: None };
        NodeHandle {
            bound: address.clone(),
            address,
            data_dir: PathBuf::from(NODE_DIR).join(DATA),
            log: self.agent.dir.join(LOG),
            node: Arc::new(ContainerNode { agent: Arc::clone(&self.agent.node) }),
        }
    }
}

/// Removes the resources made by [`create`]. Dropping it without `close` discards the files in the
/// containers.
struct Containers {
    agents: Vec<AgentHandle>,
    cleanup: CleanupProcess,
}

#[async_trait]
impl Teardown for Containers {
    async fn close(self: Box<Self>) -> Result<(), TeardownError> {
        let Containers { agents, cleanup } = *self;
        let fetched = futures_all(agents.iter().map(AgentHandle::fetch_files)).await;
        // This blocks until the engine has removed everything.
        let cleaned = tokio::task::spawn_blocking(move || cleanup.finish()).await;
        let errors = fetched.into_iter().filter_map(Result::err).map(|error| error.to_string());
        let left: Vec<String> = errors.chain(cleaned.unwrap_or_default()).collect();
        if left.is_empty() { Ok(()) } else { Err(TeardownError(left)) }
    }
}
