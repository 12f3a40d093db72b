//! The adapter for any [`serving::simple::Server`].

mod client;
mod translate;

use std::path::Path;

use async_trait::async_trait;
use checkers::Process;
use serving::failpoints::FailpointCommand;
use serving::server::ServerError;
use serving::simple::{Call, Node, Reply, System};
use serving::simulator::World;
use workloads::Client;

use super::servers::{ControlApi, Servers};
use super::unexpected;
use crate::adapter::{
    About, Adapter, Basis, Capabilities, Embedded, Guarantees, HuntSettings, Hunting, WorkloadDefault,
};
use crate::types::{Bug, NodeAddress, NodeStatus, OptionError, ProcessSpec, TargetOption, TargetOptions};

pub(crate) struct SimpleTarget(pub(crate) System);

/// Returns the process of a server that has these settings.
pub(crate) fn process(
    name: &str,
    node: &NodeAddress,
    cluster: &[NodeAddress],
    data_dir: &Path,
    options: &TargetOptions,
) -> ProcessSpec {
    let set = options.options.iter().map(|(name, value)| ("set".to_owned(), format!("{name}={value}")));
    super::process(
        name,
        node,
        cluster,
        data_dir,
        &TargetOptions { options: set.collect(), ..options.clone() },
    )
}

#[async_trait]
impl Adapter for SimpleTarget {
    fn about(&self) -> About<'_> {
        let about = &self.0.about;
        About {
            nodes: about.nodes.clone(),
            elects_primary: about.has_leader,
            ..About::new(about.name, about.summary, about.workloads)
        }
    }

    fn process(
        &self,
        node: &NodeAddress,
        cluster: &[NodeAddress],
        data_dir: &Path,
        options: &TargetOptions,
    ) -> Result<ProcessSpec, OptionError> {
        Ok(process(self.0.about.name, node, cluster, data_dir, options))
    }

    async fn status(&self, node: &NodeAddress) -> Result<NodeStatus, String> {
        Servers::<Node>::status(node).await
    }

    async fn open(
        &self,
        cluster: &[NodeAddress],
        home: usize,
        process: Process,
        options: &TargetOptions,
    ) -> Result<Box<dyn Client>, String> {
        Ok(client::open(self.0.about.routing, cluster, home, process, options))
    }

    fn options(&self) -> Vec<TargetOption<'_>> {
        self.0.about.settings.iter().map(|setting| TargetOption::new(setting.name, setting.summary)).collect()
    }

    fn bugs(&self) -> Vec<Bug> {
        self.0.about.bugs.iter().map(super::bug).collect()
    }

    fn validate(&self, options: &TargetOptions) -> Result<(), OptionError> {
        let (About { name, nodes: sizes, .. }, nodes) = (self.about(), options.nodes);
        if !sizes.contains(&nodes) {
            let (least, most) = sizes.into_inner();
            let range = if least == most { least.to_string() } else { format!("{least} to {most}") };
            return Err(OptionError { reason: format!("--nodes {nodes}: {name} runs on {range} nodes") });
        }
        let about = &self.0.about;
        about
            .validate(&options.options)
            .map_err(|reason| OptionError { reason: format!("--opt {reason}") })?;
        let check = |bug: &String| about.validate_need(bug, &options.options);
        options
            .bugs
            .iter()
            .try_for_each(check)
            .map_err(|reason| OptionError { reason: format!("--bug {reason}") })
    }

    fn capabilities(&self) -> Capabilities<'_> {
        Capabilities {
            guarantees: Some(self),
            embedded: Some(self),
            hunting: Some(self),
            failpoints: Some(Servers::<Node>::ALL),
            ..Capabilities::default()
        }
    }
}

impl Guarantees for SimpleTarget {
    fn workload_defaults(&self, workload: &str, options: &TargetOptions) -> Vec<WorkloadDefault> {
        let about = &self.0.about;
        let promise = (about.promise)(workload, &|name| about.value(name, &options.options).to_owned());
        promise
            .into_iter()
            .map(|(name, value)| WorkloadDefault::new(name, &value, Basis::Configuration))
            .collect()
    }

    fn validate_workload(&self, workload: &str, options: &TargetOptions) -> Result<(), OptionError> {
        let about = &self.0.about;
        let mut own = options.options.clone();
        own.retain(|(name, _)| about.settings.iter().any(|setting| setting.name == name));
        // The workload's defaults are computed from these, so an error there would name the wrong option.
        about.validate(&own).map_err(|reason| OptionError { reason: format!("--opt {reason}") })?;
        about
            .validate_need(workload, &own)
            .map_err(|reason| OptionError { reason: format!("--workload {reason}") })
    }

    fn deduplicates(&self, options: &TargetOptions) -> bool {
        (self.0.about.deduplicates)(&|name| self.0.about.value(name, &options.options).to_owned())
    }
}

impl Hunting for SimpleTarget {
    fn hunt_settings(&self) -> HuntSettings {
        HuntSettings::new(self.0.about.survives, self.0.about.vary)
    }
}

impl Embedded for SimpleTarget {
    fn world(&self, options: &TargetOptions) -> World {
        self.0.world(options.seed, options.nodes)
    }

    fn serve(&self, words: &[String]) -> Option<Result<(), ServerError>> {
        Some(self.0.serve(words))
    }
}

impl ControlApi for Node {
    const STATUS: Call = Call::Status;

    fn parse_status(reply: Reply) -> Result<NodeStatus, String> {
        match reply {
            Reply::Status(status) if status.is_starting => Err("the server is starting".to_owned()),
            Reply::Status(status) => Ok(NodeStatus {
                primary: status.leads,
                term: Some(status.term),
                leader: None,
                applied: Some(status.applied),
            }),
            other => Err(unexpected(&other)),
        }
    }

    fn failpoint_request(command: FailpointCommand) -> Call {
        Call::Order(command)
    }
}
