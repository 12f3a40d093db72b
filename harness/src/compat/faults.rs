//! Former names in the nemesis, nodes and backends.

use std::path::PathBuf;
use std::sync::Arc;

use rand_chacha::ChaCha8Rng;
use tokio::runtime::Runtime;
use tokio::sync::watch;
use tokio::task::JoinError;

use crate::backend::{Environment, PreparedBackend};
use crate::interrupt::Interrupt;
use crate::nemesis::profile::Profile;
use crate::nemesis::runner::expected_crashes::ExpectedCrashes;
use crate::nemesis::{Fault, FaultRunner, FaultSpec, NodeSelector, PartitionKind, Schedule};
use crate::nodes::{OnCrash, UnexpectedExit};

pub(crate) mod root {
    #[deprecated(note = "use `backend`")]
    pub use crate::backend as world;
}

pub(crate) mod nemesis {
    pub use super::runner::Storm;
    pub use super::selector::Aim;
    pub use super::spec::Strike;
    #[deprecated(note = "use `runner`")]
    pub use crate::nemesis::runner as storm;
    #[deprecated(note = "use `selector`")]
    pub use crate::nemesis::selector as aim;
}

pub(crate) mod selector {
    #[deprecated(note = "use `NodeSelector`")]
    pub use crate::nemesis::NodeSelector as Aim;
}

pub(crate) mod spec {
    #[deprecated(note = "use `NodeFaultSpec`")]
    pub type Strike = crate::nemesis::NodeFaultSpec;
}

pub(crate) mod disk {
    #[deprecated(note = "use `files_error`")]
    pub use crate::nemesis::kinds::disk::files_error as refuse_files;
}

pub(crate) mod runner {
    #[deprecated(note = "use `FaultRunner`")]
    pub type Storm = crate::nemesis::FaultRunner;
    #[deprecated(note = "use `expected_crashes`")]
    pub use crate::nemesis::runner::expected_crashes as excuses;
}

pub(crate) mod expected_crashes {
    #[deprecated(note = "use `ExpectedCrashes`")]
    pub type Excuses = crate::nemesis::runner::expected_crashes::ExpectedCrashes;
}

pub(crate) mod nodes {
    pub use super::local::Place;
    pub use super::node::{Look, Loss};
    pub use super::process::UnexpectedEnd;
}

pub(crate) mod cluster {
    #[deprecated(note = "use `NodeHandle`")]
    pub type Seat = crate::nodes::cluster::NodeHandle;
}

pub(crate) mod local {
    #[deprecated(note = "use `LocalNodeConfig`")]
    pub type Place = crate::nodes::LocalNodeConfig;
}

pub(crate) mod node {
    #[deprecated(note = "use `ServerState`")]
    pub type Look = crate::nodes::ServerState;
    #[deprecated(note = "use `NodeLoss`")]
    pub type Loss = crate::nodes::NodeLoss;
}

pub(crate) mod process {
    #[deprecated(note = "use `UnexpectedExit`")]
    pub type UnexpectedEnd = crate::nodes::UnexpectedExit;
}

pub(crate) mod backend {
    pub use super::agent_links::Site;
    pub use super::config::Ground;
    pub use super::links::{LinkTrouble, Weather};
    #[deprecated(note = "use `Teardown`")]
    pub use crate::backend::Teardown as Keeper;
    #[deprecated(note = "use `TeardownError`")]
    pub use crate::backend::TeardownError as LeftBehind;
    #[deprecated(note = "use `config`")]
    pub use crate::backend::config as ground;
    #[deprecated(note = "use `nodes::links`")]
    pub use crate::nodes::links;
    #[deprecated(note = "use `Environment`")]
    pub type World = crate::backend::Environment;
}

pub(crate) mod agent_links {
    #[deprecated(note = "use `AgentHost`")]
    pub type Site = crate::backend::AgentHost;
}

pub(crate) mod agents {
    #[deprecated(note = "use `AgentHandle`")]
    pub type Posted = crate::backend::agents::AgentHandle;
}

pub(crate) mod config {
    #[deprecated(note = "use `PreparedBackend`")]
    pub use crate::backend::PreparedBackend as Ground;
}

pub(crate) mod links {
    #[deprecated(note = "use `LinkError`")]
    pub use crate::backend::LinkError as LinkTrouble;
    #[deprecated(note = "use `LinkConditions`")]
    pub type Weather = crate::backend::LinkConditions;
}

pub(crate) mod endpoints {
    #[deprecated(note = "use `FAULTS_UNSUPPORTED`")]
    pub use crate::backend::endpoints::FAULTS_UNSUPPORTED as NOT_OURS;
}

pub(crate) mod docker {
    #[deprecated(note = "use `CleanupProcess`")]
    pub type Caretaker = crate::backend::docker::CleanupProcess;
}

pub(crate) mod leftovers {
    #[deprecated(note = "use `RunResources`")]
    pub type Belongings = crate::backend::docker::leftovers::RunResources;
}

pub(crate) mod owner {
    #[deprecated(note = "use `ControllerState`")]
    pub use crate::backend::docker::owner::ControllerState as Life;
}

impl NodeSelector {
    #[doc(hidden)]
    #[deprecated(note = "use `is_resolved_at_injection`")]
    pub const fn is_found_at_the_time(self) -> bool {
        self.is_resolved_at_injection()
    }

    #[doc(hidden)]
    #[deprecated(note = "use `depends_on_primaries`")]
    pub const fn asks_for_primaries(self) -> bool {
        self.depends_on_primaries()
    }

    #[doc(hidden)]
    #[deprecated(note = "use `any_minority`")]
    pub fn any_few(rng: &mut ChaCha8Rng) -> Self {
        Self::any_minority(rng)
    }
}

impl Fault {
    #[doc(hidden)]
    #[deprecated(note = "use `selector`")]
    pub fn aim(&self) -> Option<NodeSelector> {
        self.selector()
    }

    #[doc(hidden)]
    #[deprecated(note = "use `depends_on_primaries`")]
    pub fn asks_for_primaries(&self) -> bool {
        self.depends_on_primaries()
    }
}

impl FaultSpec {
    #[doc(hidden)]
    #[deprecated(note = "use `min_nodes`")]
    pub fn least_nodes(&self) -> usize {
        self.min_nodes()
    }
}

impl PartitionKind {
    #[doc(hidden)]
    #[deprecated(note = "use `min_nodes`")]
    pub const fn least_nodes(self) -> usize {
        self.min_nodes()
    }
}

impl Profile {
    #[doc(hidden)]
    #[deprecated(note = "use `frequency_factor`")]
    pub const fn haste(self) -> f64 {
        self.frequency_factor()
    }
}

impl FaultRunner {
    #[doc(hidden)]
    #[deprecated(note = "use `active_faults`")]
    pub fn in_force(&self) -> Vec<String> {
        self.active_faults()
    }

    #[doc(hidden)]
    #[deprecated(note = "use `run`")]
    pub async fn rage(
        self: Arc<Self>,
        schedule: Schedule,
        stop: watch::Receiver<bool>,
    ) -> Result<(), JoinError> {
        self.run(schedule, stop).await
    }
}

impl ExpectedCrashes {
    #[doc(hidden)]
    #[deprecated(note = "use `reason`")]
    pub fn of(&self, node: &str, exit: Option<&UnexpectedExit>) -> Option<String> {
        self.reason(node, exit)
    }
}

impl PreparedBackend {
    #[doc(hidden)]
    #[deprecated(note = "use `create_environment`")]
    pub fn make_world(
        self,
        nodes: &[(String, PathBuf)],
        on_crash: &OnCrash,
        runtime: &Runtime,
        interrupt: &Interrupt,
    ) -> Result<Environment, Box<dyn std::error::Error>> {
        self.create_environment(nodes, on_crash, runtime, interrupt)
    }
}
