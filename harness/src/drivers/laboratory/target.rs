//! Makes the service a target with the roles `api` and `db`. Its clients are those of the reference store.

use std::path::Path;
use std::sync::Arc;

use async_trait::async_trait;
use serving::simple::System;
use serving::simulator::World;
use targets::adapter::{About, Adapter, Capabilities, Embedded};
use targets::internal::{Role, Servers, Service, StartStep, built_in_target};
use targets::target::Access;
use targets::{NodeAddress, NodeStatus, OptionError, ProcessSpec, TargetOptions};
use tokio::time::Instant;
use workloads::Client;

use super::log;
use super::servers::{NAME, Process, WORKLOADS};

pub(super) struct Laboratory {
    reference: Arc<dyn Adapter>,
    roles: [Role; 2],
}

impl Laboratory {
    pub(super) fn new(apis: usize) -> Self {
        let role = |name: &str, numbers: std::ops::RangeInclusive<usize>| Role {
            name: name.to_owned(),
            nodes: numbers.map(|number| format!("n{number}")).collect(),
            is_own: name == "api",
            has_readiness: true,
            ..Role::default()
        };
        let reference = built_in_target("reference").expect("a built-in target");
        Laboratory { reference, roles: [role("api", 1..=apis), role("db", apis + 1..=apis + 1)] }
    }
}

#[async_trait]
impl Adapter for Laboratory {
    fn about(&self) -> About<'_> {
        let mut about = About::new(NAME, "", WORKLOADS);
        about.default_nodes = Some(self.roles[0].nodes.len() + 1);
        about.elects_primary = false;
        about
    }

    fn process(
        &self,
        node: &NodeAddress,
        cluster: &[NodeAddress],
        data_dir: &Path,
        options: &TargetOptions,
    ) -> Result<ProcessSpec, OptionError> {
        self.reference.process(node, cluster, data_dir, options)
    }

    async fn status(&self, node: &NodeAddress) -> Result<NodeStatus, String> {
        self.reference.status(node).await
    }

    async fn open(
        &self,
        cluster: &[NodeAddress],
        home: usize,
        process: checkers::Process,
        options: &TargetOptions,
    ) -> Result<Box<dyn Client>, String> {
        self.reference.open(cluster, home, process, options).await
    }

    fn capabilities(&self) -> Capabilities<'_> {
        let mut capabilities = Capabilities::default();
        capabilities.embedded = Some(self);
        capabilities.service = Some(self);
        capabilities
    }
}

impl Embedded for Laboratory {
    fn world(&self, options: &TargetOptions) -> World {
        log::with(|world| world.began = Some(Instant::now()));
        System::of::<Process>().world(options.seed, options.nodes)
    }
}

#[async_trait]
impl Service for Laboratory {
    fn roles(&self) -> &[Role] {
        &self.roles
    }

    fn access_to_role(&self, _: &Role, _: &[NodeAddress], _: &TargetOptions) -> Option<Access> {
        None
    }

    /// Simulated servers reach only those with which they start.
    fn start_order(&self, _: &[NodeAddress], options: &TargetOptions) -> Result<Vec<StartStep>, String> {
        let nodes = self.roles.iter().flat_map(|role| role.nodes.clone()).collect();
        let role = Role { nodes, ..self.roles[0].clone() };
        let adapter = Arc::clone(&self.reference);
        Ok(vec![StartStep::Servers(Servers { role, adapter, options: options.clone() })])
    }

    async fn run_once(&self, role: &str, _: &TargetOptions, _: Option<&Path>) -> Result<(), String> {
        Err(format!("{role} is no step"))
    }
}
