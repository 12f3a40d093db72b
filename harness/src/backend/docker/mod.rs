//! A world of containers: one per node, in a network of the run's own.
//!
//! The main process of each container is this program as agent, which runs the server, and does to
//! it and to its links what it is told through its standard streams. The controller is outside the
//! sandbox: it needs the engine's socket, and the containers' network.
//!
//! Nothing outlives the controller. Its end closes the agents' standard input, they end, and the
//! engine removes containers that have ended. What else there is the [`CleanupProcess`] removes, and if that
//! was killed too, `stormglass clean`.
//!
//! | module | what lives there |
//! |---|---|
//! | `engine` | finding the engine, and what it says when it refuses |
//! | `bundle`, `image` | our program, packed for a container, and the image made of it |
//! | `network` | the network of a run |
//! | `container`, `streams` | a container, and the pipe to its agent |
//! | `node` | the node that this makes |
//! | [`owner`] | labels: whose something on the engine is |
//! | [`leftovers`] | everything with such labels, found and removed |
//! | `cleanup` | the process that does so when the controller ends |

mod bundle;
mod cleanup;
mod container;
mod engine;
mod image;
pub mod leftovers;
mod network;
mod node;
pub mod owner;
mod streams;

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use async_trait::async_trait;
use bollard::Docker;
use targets::NodeAddress;

pub use cleanup::CleanupProcess;
pub use engine::DockerError;

use self::bundle::AgentBundle;
use self::container::{ContainerTemplate, NODE_DIR};
use self::node::ContainerNode;
use self::streams::Output;
use super::agents::AgentHandle;
use super::{AgentHost, AgentLinks, Environment, Teardown, TeardownError};
use crate::agent::{AgentNode, Pipe};
use crate::nodes::OnCrash;
use crate::nodes::cluster::{NodeHandle, futures_all};
use crate::nodes::local::{DATA, LOG};
use crate::nodes::process::log_tail;

#[doc(hidden)]
pub use crate::compat::faults::docker::*;

/// What the agent writes to its standard error, in the node's folder here.
const AGENT_LOG: &str = "agent.log";

/// What containers can be told.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// The image that holds the system under test; by default one that holds this program alone.
    pub image: Option<String>,
}

/// Makes a network, and in it a container for each node. `nodes` are their names, and the folders
/// that get logs and data in the end.
///
/// # Errors
/// When the engine, an image or an agent is not as it must be. What was made until then is removed.
pub async fn create<'a>(
    options: &Options,
    mut cleanup: CleanupProcess,
    nodes: impl Iterator<Item = (&'a str, &'a Path)>,
    on_crash: &OnCrash,
) -> Result<Environment, DockerError> {
    let docker = engine::connect().await?;
    let packing =
        |source| DockerError::Here { doing: "pack this program for a container".to_owned(), source };
    let bundle = AgentBundle::of_this_program().map_err(packing)?;
    let (image, archive) = match &options.image {
        None => (image::of_this_program(&docker, &bundle).await?, None),
        Some(name) => {
            image::require(&docker, name).await?;
            (name.clone(), Some(bundle.archive().map_err(packing)?.into()))
        }
    };
    cleanup.begin();
    let network = network::create(&docker, cleanup.owner()).await?;
    let program = bundle.command();
    let template = ContainerTemplate {
        owner: cleanup.owner(),
        network: &network,
        image: &image,
        program: &program,
        archive,
    };
    let started = futures_all(
        nodes.map(|(name, dir)| RunningContainer::start(&docker, name, dir, &template, on_crash)),
    );
    let started = started.await;
    // Each request has its answer, also where that was no.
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

/// A container whose agent has said hello.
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
        let node = AgentNode::connect(pipe, name, Arc::clone(on_crash)).await;
        let node = node.map_err(|error| DockerError::Agent { error, log: log_tail(&log) })?;
        let address = container::address(docker, &id, template.network).await?;
        let node = node.started_by(template.program.to_vec());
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

/// Takes down what [`create`] has made. If it is only dropped, files stay in the containers, and go
/// with them.
struct Containers {
    agents: Vec<AgentHandle>,
    cleanup: CleanupProcess,
}

#[async_trait]
impl Teardown for Containers {
    async fn close(self: Box<Self>) -> Result<(), TeardownError> {
        let Containers { agents, cleanup } = *self;
        let fetched = futures_all(agents.iter().map(AgentHandle::fetch_files)).await;
        // It waits until the engine has removed everything.
        let cleaned = tokio::task::spawn_blocking(move || cleanup.finish()).await;
        let errors = fetched.into_iter().filter_map(Result::err).map(|error| error.to_string());
        let left: Vec<String> = errors.chain(cleaned.unwrap_or_default()).collect();
        if left.is_empty() { Ok(()) } else { Err(TeardownError(left)) }
    }
}
