//! Systems whose nodes have different roles, such as an API, its workers and a database.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;

use super::Adapter;
use crate::types::given_server::GivenServer;
use crate::types::{Access, NodeAddress, TargetOptions};

/// A group of nodes that run the same thing.
#[derive(Clone, Debug, Default)]
pub struct Role {
    /// The name, such as `worker`.
    pub name: String,
    /// The names of its nodes, such as `worker-1`. A step that runs once has none.
    pub nodes: Vec<String>,
    /// The file and the line that define it.
    pub place: String,
    /// Whether it runs a command of the user's, and not another target.
    pub is_own: bool,
    /// Whether it gets no faults.
    pub is_spared: bool,
    /// Whether its nodes are further containers in the pods of another role. They get only the faults that name them.
    pub is_part: bool,
    /// Whether anything shows that a node of it is ready, except that its process runs.
    pub has_readiness: bool,
    /// Whether it stores data in its nodes' data directories.
    pub has_data: bool,
    /// Whether its nodes elect a primary among them.
    pub elects_primary: bool,
    /// Whether its members can change.
    pub has_membership: bool,
    /// Whether its servers can crash at chosen points.
    pub has_failpoints: bool,
}

impl Role {
    /// Returns whether the node has this role.
    pub fn has(&self, node: &str) -> bool {
        self.nodes.iter().any(|own| own == node)
    }
}

/// The nodes of one role, as a system of their own.
pub struct Servers {
    /// The role.
    pub role: Role,
    /// Starts and queries its nodes.
    pub adapter: Arc<dyn Adapter>,
    /// The options of that adapter.
    pub options: TargetOptions,
}

/// One step in the first start of a service.
pub enum StartStep {
    /// Deploys these servers.
    Servers(Servers),
    /// Runs the command of the role with this name to its end.
    Once(String),
}

/// A system with roles.
#[async_trait]
pub trait Service: Send + Sync {
    /// Returns the roles that have nodes, in the order of the nodes.
    fn roles(&self) -> &[Role];

    /// Returns the names of the nodes that serve clients. By default they are those of the first role.
    fn serving_nodes(&self) -> &[String] {
        self.roles().first().map_or(&[], |role| &role.nodes)
    }

    /// Returns the running servers that a test has named beside built-in ones. Each is a role with one node of its name.
    fn running_servers(&self) -> &[GivenServer] {
        &[]
    }

    /// Returns the addresses of a role's nodes, in their order, and its login.
    fn access_to_role(&self, role: &Role, cluster: &[NodeAddress], options: &TargetOptions)
    -> Option<Access>;

    /// Returns the steps of the first start. Each begins when the previous one is complete.
    ///
    /// # Errors
    /// Fails if the options of a role cannot be rendered.
    fn start_order(&self, cluster: &[NodeAddress], options: &TargetOptions)
    -> Result<Vec<StartStep>, String>;

    /// Performs a [`StartStep::Once`], and appends its output to `log`.
    ///
    /// # Errors
    /// Fails if the command does not succeed in time.
    async fn run_once(&self, role: &str, options: &TargetOptions, log: Option<&Path>) -> Result<(), String>;
}

/// When a process that has ended is started again, as its supervisor would do in production.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RestartPolicy {
    /// Whether that also follows an exit with code 0.
    pub after_success: bool,
    /// The pause before each restart. Without one, it grows while the process keeps failing.
    pub delay: Option<Duration>,
}
