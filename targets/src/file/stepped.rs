//! A target file with a `[simulation]` table, which names a program that the simulator steps through virtual time.

use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use checkers::Process;
use serde_json::Value as Json;
use serving::internal::CollectTree;
use serving::simulator::World;
use serving::stepped::{Node, Program};
use workloads::Client;
use workloads::internal::{Field, FileError};

use super::definition;
use super::option::{self, OptionDefinition};
use super::template::{Scope, Templates};
use super::workload_defaults::WorkloadDefaults;
use crate::adapter::secrets::Referred;
use crate::adapter::{
    About, Adapter, Basis, Capabilities, Embedded, Guarantees, HuntSettings, Hunting, WorkloadDefault,
};
use crate::clients::store_client::Route;
use crate::systems::in_repo::members::Reconfigurable;
use crate::systems::in_repo::{self, stepped};
use crate::types::{
    Availability, NodeAddress, NodeStatus, OptionError, OwnWorkloads, ProcessSpec, TargetOption,
    TargetOptions,
};

pub(super) const TABLE: &str = "simulation";

const FIELDS: &[&str] = &[
    "name",
    "summary",
    "workloads",
    "workload",
    "workload_defaults",
    "min_nodes",
    "max_nodes",
    "default_nodes",
    "redelivers_within",
    "options",
    "hunt",
    "availability",
    TABLE,
];
const SETTINGS: &[&str] = &[
    "command",
    "leader",
    "membership",
    "roles",
    "network",
    "fsync",
    "cas",
    "deduplicates",
    "timeout",
    "output_kib",
    "spread_clients",
];
/// What a network may do, each with the varieties of the fault `network` that do it.
const NETWORK: [(&str, &[&str]); 3] = [
    ("loss", &["loss", "burst-loss", "corrupt", "rate", "mixed"]),
    ("reorder", &["reorder", "hold-message", "mixed"]),
    ("duplicate", &["duplicate", "replay", "mixed"]),
];
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
const DEFAULT_OUTPUT_KIB: u64 = 256;

pub(super) struct SteppedTarget {
    name: String,
    summary: String,
    workloads: Vec<&'static str>,
    own_workloads: OwnWorkloads,
    workload_defaults: WorkloadDefaults,
    nodes: RangeInclusive<usize>,
    default_nodes: Option<usize>,
    redelivers_within: Duration,
    availability: Availability,
    options: Vec<OptionDefinition>,
    hunt: HuntSettings,
    program: Arc<Program>,
    has_leader: bool,
    spreads_clients: bool,
    has_membership: bool,
    has_cas: bool,
    deduplicates: bool,
    excluded_varieties: Vec<&'static str>,
}

impl SteppedTarget {
    pub(super) fn read(top: &Field, dir: &Path) -> Result<Self, FileError> {
        if let Some(node) = top.get("node") {
            return Err(node
                .at
                .error("a file has either [node] or [simulation]; move one to a file of its own"));
        }
        top.table(FIELDS)?;
        let table = top.required(TABLE, "add it")?.table(SETTINGS)?;
        let field = table.required(
            "command",
            "set it to the program and its arguments, such as [\"python3\", \"raft.py\"]",
        )?;
        let command = match field.text() {
            Ok(line) => shlex::split(&line.text).unwrap_or_default(),
            Err(_) => field.words()?,
        };
        if command.is_empty() {
            return Err(field.at.error("expected a program and its arguments"));
        }
        let allowed = |field: &Field| -> Result<Vec<&str>, FileError> {
            field.list()?.iter().map(|word| word.choice(&NETWORK.map(|(name, _)| (name, name)))).collect()
        };
        let allowed = table.optional("network", allowed)?;
        let excluded = NETWORK
            .iter()
            .filter(|(name, _)| allowed.as_ref().is_some_and(|allowed| !allowed.contains(name)));
        let fsync =
            table.optional("fsync", |field| field.choice(&[("automatic", false), ("explicit", true)]))?;
        let output_kib = table.optional("output_kib", |field| field.within(1..=65_536))?;
        let program = Program {
            command,
            dir: dir.to_owned(),
            has_explicit_fsync: fsync.unwrap_or(false),
            roles: table.optional("roles", Field::words)?.unwrap_or_default(),
            timeout: table.duration_of("timeout", durations::TIMEOUT)?.unwrap_or(DEFAULT_TIMEOUT),
            output_kib: output_kib.unwrap_or(DEFAULT_OUTPUT_KIB),
        };
        let own_workloads = OwnWorkloads::read(top, dir, Vec::new())?;
        let mut workloads = own_workloads.offered(top)?;
        workloads.extend(workloads.is_empty().then_some("register"));
        let (options, (nodes, _)) = (top.each_of("options", option::read)?, definition::sizes(top)?);
        Ok(SteppedTarget {
            name: definition::name(top)?,
            summary: definition::summary(top)?,
            workloads,
            own_workloads,
            workload_defaults: WorkloadDefaults::read(top)?,
            default_nodes: definition::default_nodes(top, &nodes)?,
            nodes,
            redelivers_within: definition::redelivers_within(top)?,
            availability: Availability::read(top)?,
            hunt: super::hunt::read(top, &options)?,
            options,
            program: Arc::new(program),
            has_leader: table.flag_or("leader", false)?,
            spreads_clients: table.flag_or("spread_clients", false)?,
            has_membership: table.flag_or("membership", false)?,
            has_cas: table.flag_or("cas", true)?,
            deduplicates: table.flag_or("deduplicates", false)?,
            excluded_varieties: excluded.flat_map(|(_, varieties)| varieties.iter().copied()).collect(),
        })
    }

    fn rendered_defaults(
        &self,
        workload: &str,
        options: &TargetOptions,
    ) -> Result<Vec<(String, String)>, FileError> {
        // A search plans every seed, and the variables of templates are costly to collect.
        if self.workload_defaults.is_empty() {
            return Ok(Vec::new());
        }
        let values = self
            .options
            .iter()
            .map(|it| (it.name.clone(), Self::value(it, options).to_owned()))
            .collect_map();
        let scope = Scope::common(&self.program.dir, &Default::default(), &values, options.seed);
        self.workload_defaults.render(workload, &Templates::default(), &scope)
    }

    fn value<'a>(option: &'a OptionDefinition, options: &'a TargetOptions) -> &'a str {
        options
            .get(&option.name)
            .map_or(&option.default, |given| option.listed(given).map_or(given, String::as_str))
    }
}

/// Returns the number or boolean that a text is, if any.
fn typed(text: &str) -> Option<Json> {
    serde_json::from_str(text).ok().filter(|value: &Json| value.is_number() || value.is_boolean())
}

#[async_trait]
impl Adapter for SteppedTarget {
    fn about(&self) -> About<'_> {
        About {
            own_workloads: Some(&self.own_workloads),
            nodes: self.nodes.clone(),
            default_nodes: self.default_nodes,
            redelivers_within: self.redelivers_within,
            availability: Some(&self.availability),
            elects_primary: self.has_leader,
            tells_leaders: false,
            is_stepped: true,
            excluded_varieties: &self.excluded_varieties,
            ..About::new(&self.name, &self.summary, &self.workloads)
        }
    }

    fn process(
        &self,
        node: &NodeAddress,
        cluster: &[NodeAddress],
        data: &Path,
        _: &TargetOptions,
    ) -> Result<ProcessSpec, OptionError> {
        Ok(in_repo::process(&self.name, node, cluster, data, &TargetOptions::default()))
    }

    async fn status(&self, node: &NodeAddress) -> Result<NodeStatus, String> {
        stepped::status(node).await
    }

    async fn open(
        &self,
        cluster: &[NodeAddress],
        home: usize,
        process: Process,
        options: &TargetOptions,
    ) -> Result<Box<dyn Client>, String> {
        // A client that remembers the leader still finds a deposed one, because each starts at its own node.
        Ok(stepped::open(
            if self.has_leader { Route::Primary } else { Route::Anywhere },
            self.spreads_clients.then(stepped::Crowd::join),
            cluster,
            home,
            process,
            options,
        ))
    }

    fn options(&self) -> Vec<TargetOption<'_>> {
        self.options
            .iter()
            .map(|it| TargetOption { name: &it.name, summary: &it.summary, secret: it.secret })
            .collect()
    }

    fn referred_defaults(&self) -> Vec<Referred> {
        self.options.iter().filter_map(|option| option.referred_default(&self.program.dir)).collect()
    }

    fn validate(&self, options: &TargetOptions) -> Result<(), OptionError> {
        let (name, nodes) = (&self.name, options.nodes);
        if !self.nodes.contains(&nodes) {
            return Err(OptionError {
                reason: format!(
                    "--nodes {nodes}: {name} runs on {} to {} nodes",
                    self.nodes.start(),
                    self.nodes.end()
                ),
            });
        }
        for option in &self.options {
            let value = Self::value(option, options);
            let expected = match typed(&option.default).map(|default| default.is_number()) {
                _ if !option.values.is_empty() => {
                    option.listed(value).is_none().then(|| format!("one of: {}", option.values.join(", ")))
                }
                Some(is_number) if typed(value).is_none_or(|it| it.is_number() != is_number) => {
                    Some(if is_number { "a number" } else { "true or false" }.to_owned())
                }
                _ => None,
            };
            if let Some(expected) = expected {
                return Err(OptionError { reason: format!("{}: expected {expected}", option.quote(value)) });
            }
        }
        Ok(())
    }

    fn capabilities(&self) -> Capabilities<'_> {
        Capabilities {
            guarantees: Some(self),
            embedded: Some(self),
            hunting: Some(self),
            membership: self.has_membership.then_some(self),
            ..Capabilities::default()
        }
    }
}

impl Reconfigurable for SteppedTarget {
    type Server = Node;
}

impl Embedded for SteppedTarget {
    fn world(&self, options: &TargetOptions) -> World {
        let value = |option| {
            let text = Self::value(option, options);
            typed(text).filter(|_| typed(&option.default).is_some()).unwrap_or_else(|| text.into())
        };
        let values: Json = self.options.iter().map(|option| (option.name.as_str(), value(option))).collect();
        self.program.world(options.seed, options.nodes, values.to_string())
    }
}

impl Guarantees for SteppedTarget {
    fn workload_defaults(&self, workload: &str, options: &TargetOptions) -> Vec<WorkloadDefault> {
        let settings = self.rendered_defaults(workload, options).unwrap_or_default();
        settings.iter().map(|(name, value)| WorkloadDefault::new(name, value, Basis::Configuration)).collect()
    }

    fn validate_workload(&self, workload: &str, options: &TargetOptions) -> Result<(), OptionError> {
        self.rendered_defaults(workload, options).map(drop).map_err(super::option_error)
    }

    fn compares_and_sets(&self, _: &TargetOptions) -> bool {
        self.has_cas
    }

    fn deduplicates(&self, _: &TargetOptions) -> bool {
        self.deduplicates
    }
}

impl Hunting for SteppedTarget {
    fn hunt_settings(&self) -> HuntSettings {
        self.hunt.clone()
    }
}
