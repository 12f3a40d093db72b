//! The optional parts of an adapter, one small trait each.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use checkers::Name;
use model::key_group::Layout;
use serving::server::ServerError;
use serving::simulator::World;

use super::guarantees::Guarantees;
use super::hunting::Hunting;
use crate::adapter::attachment::Attachment;
use crate::adapter::formation::Formation;
use crate::adapter::membership::Membership;
use crate::adapter::own_requests::OwnRequests;
use crate::adapter::service::{RestartPolicy, Service};
use crate::existing_servers::footprint::Footprint;
use crate::types::drill::{Drill, DrillOutcome, DrillRequest};
use crate::types::fault_command::CommandContext;
use crate::types::given_server::GivenServer;
use crate::types::{
    Access, ChangedSetting, Contact, Failpoint, NodeAddress, OptionError, ServerInfo, Stage, TargetOptions,
};

/// What a system can do beyond the core of an [`Adapter`](super::Adapter). The default is nothing.
#[derive(Clone, Copy, Default)]
#[non_exhaustive]
pub struct Capabilities<'a> {
    /// Its guarantees differ from those that the workloads assume.
    pub guarantees: Option<&'a dyn Guarantees>,
    /// It says which faults it must survive, and which options a hunt may vary.
    pub hunting: Option<&'a dyn Hunting>,
    /// Its servers are programs that must be installed.
    pub installation: Option<&'a dyn Installation>,
    /// Its servers, or models of them, are compiled into this program.
    pub embedded: Option<&'a dyn Embedded>,
    /// Its servers already run, and have other users.
    pub existing_servers: Option<&'a dyn ExistingServers>,
    /// Its nodes run more than one command.
    pub processes: Option<&'a dyn Processes>,
    /// It has something to do or check between the phases of a run.
    pub lifecycle: Option<&'a dyn Lifecycle>,
    /// It becomes a cluster in several steps, which replace [`Lifecycle::assemble`].
    pub formation: Option<&'a dyn Formation>,
    /// Its servers report their versions or their data.
    pub inspection: Option<&'a dyn Inspection>,
    /// Client programs and fault commands can reach its servers.
    pub user_programs: Option<&'a dyn UserPrograms>,
    /// Its servers can crash at chosen points.
    pub failpoints: Option<&'a dyn Failpoints>,
    /// It performs maintenance actions on request.
    pub drills: Option<&'a dyn Drills>,
    /// It can add and remove members.
    pub membership: Option<&'a dyn Membership>,
    /// Its nodes have different roles.
    #[doc(hidden)]
    pub service: Option<&'a dyn Service>,
    /// Its file can list requests of the tested service.
    #[doc(hidden)]
    pub own_requests: Option<&'a dyn OwnRequests>,
    /// A platform starts its nodes.
    #[doc(hidden)]
    pub attachment: Option<&'a dyn Attachment>,
    /// Its servers talk through their standard input and output. The backend starts a router and passes it here.
    #[doc(hidden)]
    pub routed: Option<&'a (dyn std::any::Any + Send + Sync)>,
}

/// Servers that are installed programs.
pub trait Installation: Send + Sync {
    /// Returns a message if a required program is not installed, naming the package that provides it.
    fn missing(&self, options: &TargetOptions) -> Option<String>;

    /// Returns the package that would provide the missing program, with its channel.
    #[doc(hidden)]
    fn missing_package(&self, _options: &TargetOptions) -> Option<String> {
        None
    }

    /// Returns the settings that differ from the server's own defaults and can affect a result.
    #[doc(hidden)]
    fn changed_settings(&self, _options: &TargetOptions) -> Vec<ChangedSetting> {
        Vec::new()
    }

    /// Returns the isolation level that the target's own clients ask the database for.
    #[doc(hidden)]
    fn client_isolation(&self, _options: &TargetOptions) -> Option<String> {
        None
    }
}

/// Servers that are compiled into this program. They take the arguments of their
/// [`process`](super::Adapter::process) after `node`.
pub trait Embedded: Send + Sync {
    /// Creates the machines of a simulated run.
    fn world(&self, options: &TargetOptions) -> World;

    /// Runs a server in this process until it fails. Returns `None` if real runs start it in another way.
    fn serve(&self, _words: &[String]) -> Option<Result<(), ServerError>> {
        None
    }
}

/// Servers that the harness neither starts nor stops.
#[async_trait]
pub trait ExistingServers: Send + Sync {
    /// Contacts the servers to find the nodes of the run, before the faults are planned. The runtime ends after
    /// this call.
    ///
    /// # Errors
    /// Fails on bad input, such as a wrong password or address.
    async fn connect(&self, options: &TargetOptions) -> Result<Option<Contact>, OptionError>;

    /// Returns the address of a server, without credentials. Output shows it instead of the node's name.
    fn endpoint(&self, node: &NodeAddress) -> Option<String>;

    /// Returns the address at which clients reach the server that announces `address`.
    fn resolve_announced(&self, address: &str) -> String;

    /// Returns the list of the run's keys.
    fn footprint(&self, options: &TargetOptions) -> Option<Arc<Footprint>>;

    /// Deletes the run's data after the last operation.
    ///
    /// # Errors
    /// The error says which data may remain.
    async fn leave(&self, options: &TargetOptions) -> Result<(), String>;

    /// Returns the servers if a test has named them, and only that test speaks their protocols.
    #[doc(hidden)]
    fn given(&self) -> &[GivenServer] {
        &[]
    }
}

/// Nodes that run an `init` command or several processes.
pub trait Processes: Send + Sync {
    /// Returns the stages of the start that [`process`](super::Adapter::process) last prepared for a node, or
    /// `None` if running that one process is all there is to do.
    fn stages(&self, node: &str) -> Option<Arc<[Stage]>>;

    /// Returns the names of a node's processes in start order, if any node has more than its server.
    fn process_names(&self, node: &str) -> Vec<String>;

    /// Returns the processes of a node that are started again when they end, each by its name.
    #[doc(hidden)]
    fn restart_policies(&self, _node: &str) -> Vec<(String, RestartPolicy)> {
        Vec::new()
    }
}

/// The points of a run at which a target can act, in the order in which the harness reaches them.
#[async_trait]
pub trait Lifecycle: Send + Sync {
    /// Receives the number of clients before any server starts, so that connection limits can allow them.
    fn expect_clients(&self, _clients: u32) {}

    /// Returns a configuration error, with its remedy, if it makes [`status`](super::Adapter::status) fail no
    /// matter how long the harness waits.
    fn misconfigured(&self) -> Option<String> {
        None
    }

    /// Forms a cluster from running servers that do not discover each other. The harness calls this
    /// once, before it opens any client.
    ///
    /// # Errors
    /// Fails on timeout, with the condition that is still unmet.
    async fn assemble(&self, _cluster: &[NodeAddress], _options: &TargetOptions) -> Result<(), String> {
        Ok(())
    }

    /// Checks that a client can start. The harness calls this after the cluster is ready and before the
    /// workload, because a run without working clients tests nothing.
    ///
    /// # Errors
    /// The error says why clients cannot work.
    async fn try_client(&self, _cluster: &[NodeAddress], _options: &TargetOptions) -> Result<(), String> {
        Ok(())
    }

    /// Checks once whether failovers and replication among these running nodes are complete. Final reads wait for
    /// it. The harness itself checks that each node answers and that the number of primaries is right.
    ///
    /// # Errors
    /// The error says what is still in progress.
    async fn settled(&self, _nodes: &[NodeAddress], _options: &TargetOptions) -> Result<(), String> {
        Ok(())
    }
}

/// What the harness can learn about the servers besides their status.
#[async_trait]
pub trait Inspection: Send + Sync {
    /// Asks a node for its product, version and role. Returns `None` if it does not answer or cannot
    /// tell. The harness calls this every few seconds and limits the time.
    async fn describe(&self, node: &NodeAddress, options: &TargetOptions) -> Option<ServerInfo>;

    /// Returns a digest of each replica's data at the end of the run, or `None` if the system has no
    /// digests. Equal data gives equal digests. A node that provides none maps to an error.
    async fn digests(&self, _cluster: &[NodeAddress]) -> Option<BTreeMap<Name, Result<String, String>>> {
        None
    }

    /// Returns the shards with the `known` key groups, and one more for each shard that has none.
    #[doc(hidden)]
    async fn shards(
        &self,
        _cluster: &[NodeAddress],
        _options: &TargetOptions,
        _known: &Layout,
    ) -> Option<Layout> {
        None
    }

    /// Returns the nodes through which all clients go, if those are balancers or proxies.
    #[doc(hidden)]
    fn fronts(&self) -> Vec<String> {
        Vec::new()
    }

    /// Returns whether a front has left a connection on a former primary.
    #[doc(hidden)]
    fn has_demoted_connection(&self) -> bool {
        false
    }

    /// Returns whether a client has received a body that only the end of its HTTP connection delimited.
    #[doc(hidden)]
    fn has_sent_unmarked_body(&self) -> bool {
        false
    }
}

/// How the programs that a user supplies reach the servers.
pub trait UserPrograms: Send + Sync {
    /// Returns how the program of `--client` connects to these nodes.
    ///
    /// # Errors
    /// Fails if the options do not yield addresses.
    fn access(&self, cluster: &[NodeAddress], options: &TargetOptions) -> Result<Access, String>;

    /// Returns the values that the commands of a `[fault.NAME]` table receive.
    fn command_context(&self, _cluster: &[NodeAddress], _options: &TargetOptions) -> CommandContext {
        CommandContext::default()
    }
}

/// Servers that can be made to crash at named points, as if by SIGKILL.
#[async_trait]
pub trait Failpoints: Send + Sync {
    /// Returns the points.
    fn failpoints(&self) -> Vec<Failpoint>;

    /// Makes a node's server crash the next time it reaches `failpoint`.
    ///
    /// # Errors
    /// Fails if the failpoint is unknown or the server does not respond.
    async fn arm(&self, node: &NodeAddress, failpoint: &str) -> Result<(), String>;

    /// Disarms all failpoints on a node's server.
    ///
    /// # Errors
    /// Fails if the server does not respond.
    async fn disarm(&self, node: &NodeAddress) -> Result<(), String>;
}

/// A system that performs [drills](crate::drill).
#[async_trait]
pub trait Drills: Send + Sync {
    /// Returns the drills that the system can perform.
    fn drills(&self, options: &TargetOptions) -> Vec<Drill>;

    /// Performs one of them and observes its effect.
    async fn drill(
        &self,
        request: &DrillRequest,
        cluster: &[NodeAddress],
        options: &TargetOptions,
    ) -> DrillOutcome;
}
