//! The backend for containers and pods that Compose or Kubernetes starts. An agent joins each as a sidecar.
//!
//! Images, entry points, users, health checks and restart policies stay as they are. A [`Source`] is read before the
//! plan is made, and changes nothing. [`create`] then starts or finds the members.
//!
//! | module | contents |
//! |---|---|
//! | `platform` | **start here**: a member, and what Docker and Kubernetes must do with it |
//! | `node`, `life`, `sidecar` | the tasks of a node, the starts and ends of its container, and its agents |
//! | `member_log` | the output of a member, and where that of its latest start begins |
//! | `prerequisites` | the order in which containers start again |
//! | `router` | the way of the clients to the members |
//! | `inventory` | what a member runs, and the settings that the client in its image reports |
//! | `compose` | reads a project, and starts a private copy |
//! | `engine` | the containers of a Docker engine |
//! | `pods` | the pods of a cluster |
//! | `names`, `error` | the names of roles; what can go wrong |
//!
//! A resolved Compose file and the JSON of a pod stay in memory, because they contain the environment. A Compose
//! copy and its original never find each other by a name of the project.
//!
//! # Related code
//!
//! | part | place |
//! |---|---|
//! | Old data: telling it from code and settings, hiding a set's old elements, and doubting what it could explain | `compose/data.rs`, `harness/src/engine/run/old_elements.rs`, `results/src/judgement/rules/old_data.rs` |
//! | Reading the flags, once for all runs of a search | `harness/src/engine/deployment.rs` |
//! | Recognizing servers, their logins and secrets, and the roles. Settings only suggest; the answers of the servers decide | `targets/src/file/attached/`, `targets/src/clients/standing.rs` |
//! | Telling a slow start from one that is stuck | `harness/machines/src/nodes/cluster/attached/progress.rs` |
//! | Pausing and killing through `ptrace`, because process 1 ignores signals from its own namespace | `harness/machines/src/nodes/adopted/tracer.rs` |
//! | Partitions between nodes whose addresses and namespaces change | `harness/machines/src/backend/agent_links/changing.rs` |
//! | Verifying them where a network policy blocks the probes | `harness/machines/src/backend/agent_links/{connections,changing/policy}.rs` |
//! | Starting a sidecar again, and its security settings | `sidecar.rs`, and `security.rs` in `engine/` and `pods/` |
//! | Connecting clients to a node, directly or through its agent | `router.rs`, `targets/src/io/route.rs` |
//! | Recording images, commands, volumes and settings | `inventory.rs`, `targets/src/clients/product/usual_client.rs`, `harness/src/engine/run/inventory.rs` |
//! | The fault that a title names, and the advice for the deployment's owner | `results/src/account/explanation/{blame,deployment}.rs` |
//! | Finding the project of a stored case, and a finding's steps without Stormglass | `harness/src/drivers/suite/home.rs`, `harness/src/drivers/hunt/plain_steps/` |
//! | Consent, and the limits on faults where containers have other users | `harness/src/engine/plan/{consent,faults/containers}.rs`, `harness/src/faults/runner/turns.rs` |

mod compose;
mod engine;
mod error;
mod inventory;
mod life;
mod member_log;
mod names;
mod node;
mod platform;
mod pods;
mod prerequisites;
mod router;
mod sidecar;

use std::collections::BTreeSet;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use async_trait::async_trait;
use futures_util::future::try_join_all;
use targets::NodeAddress;
use targets::internal::attached::{NamedService, ServiceOutline, install_router};
use tokio::sync::Notify;
use tokio::task::JoinSet;

use super::agent_links::changing::ChangingLinks;
use super::docker::CleanupProcess;
use super::{Environment, Teardown, TeardownError};
use crate::agent::prober::Prober;
use crate::nodes::OnCrash;
use crate::nodes::cluster::{NodeHandle, futures_all};
use crate::nodes::node::LOG;
use compose::JobPort;
pub use compose::{
    Allowance, CopySettings, Data, Inseparable, LeftOut, Location, Membership, Project, SecondInstance,
};
pub use engine::Containers;
pub use error::AttachError;
use node::AttachedNode;
use platform::{Platform, Started};
pub use pods::Pods;
use prerequisites::Prerequisites;
use router::MemberRouter;

/// What the user has pointed at.
#[derive(Clone)]
pub enum Source {
    /// A project, of which each run starts a private copy.
    Compose(Arc<Project>),
    /// Containers that run already.
    Containers(Arc<Containers>),
    /// Pods that run already.
    Pods(Arc<Pods>),
}

impl Source {
    /// Returns the services, each with the names of its nodes.
    pub fn services(&self) -> &[ServiceOutline] {
        match self {
            Source::Compose(project) => project.services(),
            Source::Containers(containers) => &containers.services,
            Source::Pods(pods) => &pods.services,
        }
    }

    /// Changes a project into what its copy will be.
    ///
    /// # Errors
    /// Fails if a part of the project cannot be left out.
    pub fn for_copy(self, settings: &CopySettings<'_>) -> Result<Self, AttachError> {
        Ok(match self {
            Source::Compose(project) => Source::Compose(Arc::new(project.for_copy(settings)?)),
            Source::Containers(_) | Source::Pods(_) => self,
        })
    }

    /// Selects the containers of pods that `--service` and the `places` of faults name as `ROLE/CONTAINER`.
    ///
    /// # Errors
    /// Fails if there is no such container.
    pub fn with_containers(
        self,
        named: &[NamedService],
        places: &BTreeSet<String>,
    ) -> Result<Self, AttachError> {
        let chosen = Vec::from_iter(named.iter().filter_map(NamedService::container));
        let parts = Vec::from_iter(places.iter().filter_map(|place| place.split_once('/')));
        let Some((service, container)) = chosen.first().or(parts.first()) else { return Ok(self) };
        let Source::Pods(pods) = self else {
            return Err(AttachError::Refused(format!(
                "`{service}/{container}`: only pods have several containers; write `{service}`"
            )));
        };
        let mut pods = Arc::unwrap_or_clone(pods);
        for (service, container) in chosen {
            pods.choose(service, container)?;
        }
        for (service, container) in parts {
            pods.add_part(service, container)?;
        }
        Ok(Source::Pods(Arc::new(pods)))
    }

    /// Corrects what the members of a private copy have said about themselves.
    pub fn describe_original(&self, deployment: &mut model::deployment::Deployment) {
        if let Source::Compose(project) = self {
            project.describe_original(deployment);
        }
    }

    /// Returns the heading of a list of the members.
    pub fn heading(&self) -> String {
        match self {
            Source::Compose(_) => "Containers of a private copy".to_owned(),
            Source::Containers(_) => "Running containers".to_owned(),
            Source::Pods(pods) => format!("Pods of the namespace {}", pods.namespace()),
        }
    }

    /// Returns whether the members have other users.
    pub fn is_shared(&self) -> bool {
        !matches!(self, Source::Compose(_))
    }
}

/// What the faults and the workload of a run need.
#[derive(Clone, Copy, Debug, Default)]
pub struct Needs {
    /// Packet filters, and probes between the members.
    pub links: bool,
    /// An agent that sees the processes.
    pub processes: bool,
    /// The right to delete pods.
    pub replacements: bool,
    /// Simulated disks under the volumes.
    pub disks: bool,
    /// Ports for the reports of workers.
    pub jobs: bool,
}

/// The options of this backend.
#[derive(Clone)]
pub struct Options {
    /// Where the members come from.
    pub source: Source,
    /// The services of a project to start.
    pub services: Vec<String>,
    /// The ports that servers may have, the likeliest first. They tell a server from the other containers of its pod.
    pub ports: Vec<u16>,
    /// What the user has allowed.
    pub allowed: BTreeSet<Allowance>,
    /// The image of the sidecars in pods.
    pub agent_image: Option<String>,
    /// What the run needs.
    pub needs: Needs,
    /// The seed of the disks.
    pub seed: u64,
}

/// The backend after the setup that needs a single thread.
pub struct Prepared {
    options: Options,
    /// Pods need none: their agents end with the connection, and nothing else stays behind.
    cleanup: Option<CleanupProcess>,
    /// Held by the cleanup process too, until the project's networks are gone.
    _turn: Option<File>,
}

impl Options {
    /// Returns the container or pod that a node is, if it exists already, and its image.
    pub fn describe(&self, node: &str) -> String {
        let mut services = self.source.services().iter();
        let service = services.find(|service| service.nodes.iter().any(|own| own == node));
        let image = service.map_or("", |service| &service.image);
        let described = match &self.source {
            Source::Compose(_) => None,
            Source::Containers(containers) => {
                containers.name_of(node).map(|name| format!("{name} ({image})"))
            }
            Source::Pods(pods) => pods.describe(node, &self.ports),
        };
        described.unwrap_or_else(|| image.to_owned())
    }

    /// Says how a private copy differs from its project in ways that the services can notice.
    pub fn differences(&self) -> BTreeSet<String> {
        match &self.source {
            Source::Compose(project) => project.differences(self),
            Source::Containers(_) | Source::Pods(_) => BTreeSet::new(),
        }
    }

    /// Lists the other differences.
    pub fn routine_differences(&self) -> Vec<String> {
        match &self.source {
            Source::Compose(project) => project.routine_differences(self),
            Source::Containers(_) | Source::Pods(_) => Vec::new(),
        }
    }

    /// Returns the places of the user's whose data a private copy starts with.
    pub fn copied_data(&self) -> Vec<String> {
        match &self.source {
            Source::Compose(project) => project.copied_data(self),
            Source::Containers(_) | Source::Pods(_) => Vec::new(),
        }
    }

    /// Like [`check`](Self::check), but returns the missing images of a project.
    ///
    /// # Errors
    /// Says what else is missing, and the remedy.
    pub fn check_without_images(&self) -> Result<BTreeSet<String>, AttachError> {
        match &self.source {
            Source::Compose(project) => project.check_without_images(self),
            Source::Containers(_) | Source::Pods(_) => self.clone().check().map(|()| BTreeSet::new()),
        }
    }

    /// Checks the permissions, the engine and the images, and changes nothing.
    ///
    /// # Errors
    /// Says what is missing, and the remedy.
    pub fn check(&mut self) -> Result<(), AttachError> {
        match &self.source {
            Source::Compose(project) => project.check(self),
            Source::Containers(_) => Ok(()),
            Source::Pods(pods) => {
                pods.check_parts(&self.ports)?;
                if !pods.check(self)? {
                    self.agent_image = None;
                }
                Ok(())
            }
        }
    }

    /// Starts the process that cleans up. Call it before the program starts a second thread.
    ///
    /// # Errors
    /// Fails if that process cannot start.
    pub fn prepare(&self) -> Result<Prepared, AttachError> {
        let turn = match &self.source {
            Source::Compose(project) => project.await_turn()?,
            Source::Containers(_) | Source::Pods(_) => None,
        };
        let cleanup = (!matches!(self.source, Source::Pods(_))).then(CleanupProcess::start).transpose()?;
        Ok(Prepared { options: self.clone(), cleanup, _turn: turn })
    }
}

impl Prepared {
    /// Lets a forked child outlive the controller without delaying the cleanup. The child must never drop this value.
    pub fn close_in_child(&self) {
        self.cleanup.iter().for_each(CleanupProcess::close_in_child);
    }
}

/// Starts or finds the members, and attaches the agents. `nodes` has each node's name and the local directory for its
/// log.
///
/// # Errors
/// Fails if the platform refuses, or another run tests the members. Everything created so far is removed.
pub async fn create(
    prepared: Prepared,
    nodes: &[(String, PathBuf)],
    on_crash: &OnCrash,
) -> Result<Environment, AttachError> {
    let Prepared { options, cleanup, .. } = prepared;
    let mut tasks = JoinSet::new();
    let mut job_ports = Vec::new();
    let Started { platform, members, description } = match (&options.source, cleanup) {
        (Source::Compose(project), Some(cleanup)) => {
            let (started, ports) = project.start(&options, nodes, cleanup, &mut tasks).await?;
            job_ports = ports;
            started
        }
        (Source::Containers(containers), Some(cleanup)) => {
            containers.open(nodes, cleanup, &mut tasks).await?
        }
        (Source::Pods(pods), _) => pods.open(&options, nodes, &mut tasks).await?,
        (_, None) => unreachable!("`prepare` starts a cleanup process for Docker"),
    };
    let changed = Arc::new(Notify::new());
    let mut attached = Vec::new();
    for ((name, dir), member) in nodes.iter().zip(members) {
        let mut services = options.source.services().iter();
        let restart =
            services.find(|service| service.nodes.contains(name)).and_then(|service| service.restart);
        let node = Arc::new(AttachedNode::new(name, dir, Arc::clone(&platform), member, restart));
        node.begin(&mut tasks, on_crash, &changed);
        attached.push(node);
    }
    let life_of =
        |name: &str| attached.iter().find(|node| node.name == name).map(|node| node.life.subscribe());
    for node in &attached {
        node.prerequisites.get_or_init(|| Prerequisites::of(&node.name, options.source.services(), life_of));
    }
    try_join_all(attached.iter().map(|node| node.await_first_agents())).await?;
    if matches!(options.source, Source::Pods(_)) {
        try_join_all(attached.iter().map(|node| node.check_container_serves(&options.ports))).await?;
    }

    let prober = Prober::open(0).await.map_err(|source| AttachError::local("send probes", source))?;
    let router = Arc::new(MemberRouter::explore(attached.clone(), &prober).await?);
    // An engine elsewhere may have chosen a subnet that this machine has too.
    if options.needs.jobs && !router.has_route() {
        return Err(JobPort::unreachable());
    }
    let inboxes = job_ports.into_iter().map(|port| {
        let router = Arc::clone(&router);
        port.into_inbox(move |address| router.owner(address))
    });
    let links = Arc::new(ChangingLinks::new(router.clone(), Arc::new(prober), inboxes.collect()));
    if options.needs.links {
        links.check_probes().await.map_err(|error| AttachError::Refused(error.reason().to_owned()))?;
    }
    tasks.spawn({
        let links = Arc::clone(&links);
        async move {
            loop {
                changed.notified().await;
                links.refresh().await;
            }
        }
    });
    let seats = nodes.iter().zip(&attached).map(|((_, dir), node)| handle(node, dir, &router)).collect();
    let description = format!("{description}{}", router.describe());
    install_router(router);
    Ok(Environment {
        seats,
        links,
        description,
        keeper: Box::new(Keeper { tasks, nodes: attached, platform }),
    })
}

fn handle(node: &Arc<AttachedNode>, dir: &Path, router: &MemberRouter) -> NodeHandle {
    let ip = router.identity(&node.name);
    let address = NodeAddress { name: node.name.as_str().into(), peer: ip, client: ip, log: None };
    NodeHandle {
        bound: address.clone(),
        address,
        data_dir: PathBuf::new(),
        log: dir.join(LOG),
        node: node.clone(),
    }
}

/// Ends the agents, and removes what the run has created.
struct Keeper {
    tasks: JoinSet<()>,
    nodes: Vec<Arc<AttachedNode>>,
    platform: Arc<dyn Platform>,
}

#[async_trait]
impl Teardown for Keeper {
    async fn close(mut self: Box<Self>) -> Result<(), TeardownError> {
        self.tasks.shutdown().await;
        futures_all(self.nodes.iter().map(|node| node.dismiss_agents())).await;
        self.platform.close().await.map_or(Ok(()), |left| Err(TeardownError(vec![left])))
    }
}

/// A run that ends before its teardown must not wait for the agents' leases.
impl Drop for Keeper {
    fn drop(&mut self) {
        self.nodes.iter().for_each(|node| node.forget_agents());
    }
}
