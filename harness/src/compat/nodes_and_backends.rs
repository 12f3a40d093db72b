//! Former names in the nodes and backends.

use std::path::PathBuf;

use tokio::runtime::Runtime;

use crate::backend::{Environment, PreparedBackend};
use crate::interrupt::Interrupt;
use crate::nodes::OnCrash;

pub(crate) mod root {
    #[deprecated(note = "use `backend`")]
    pub use crate::backend as world;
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
