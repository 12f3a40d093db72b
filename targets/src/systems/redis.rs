//! The Redis target: a single server, a primary with replicas, a Sentinel deployment, or a cluster.
//!
//! It runs the installed `redis-server` unless `--opt binary` names another. Replication is
//! asynchronous, so `--workload set` can reveal lost acknowledged writes.

mod assembly;
pub(crate) mod binary;
mod config;
pub(crate) mod drills;
pub(crate) mod login;
mod processes;
mod redirects;
mod reshard;
mod settled;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, LazyLock, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use checkers::Process;
use model::key_group::Layout;
use tokio::time::timeout;
use workloads::{Capability, Client};

use crate::adapter::{
    About, Adapter, Basis, Capabilities, Drills, Guarantees, HuntSettings, Hunting, Inspection, Installation,
    Lifecycle, UserPrograms, WorkloadDefault,
};
use crate::clients::locks::StoreAndLock;
use crate::clients::protocol::Protocol;
use crate::clients::redis::shards::Slots;
use crate::clients::redis::usage::{self, Usage};
use crate::clients::redis::{DRIVER, RedisProtocol};
use crate::clients::store_client::{Directory, Route, StoreClient};
use crate::types::drill::{Drill, DrillOutcome, DrillRequest};
use crate::types::fault_command::CommandContext;
use crate::types::unsandboxed::Needs;
use crate::types::{
    Access, ChangedSetting, Kind, NodeAddress, NodeStatus, OptionError, ProcessSpec, Program, SentinelAccess,
    ServerInfo, Stage, TargetOption, TargetOptions, free_settings,
};
pub(crate) use config::DEFAULT_SAVE;
use config::{Reads, Settings, Topology};

const PORT: u16 = 6379;
const SENTINEL_PORT: u16 = 26379;
const CLUSTER_BUS_PORT: u16 = PORT + 10_000;
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);
/// Starts a sentinel in the background, then replaces the shell with the server. It serves programs that run
/// [`Adapter::process`] themselves; the harness runs the stages.
const WITH_SENTINEL: &str = r#""$0" "$2" --sentinel & exec "$0" "$1""#;

/// The targets `redis` and `valkey`.
#[derive(Default)]
pub struct Redis {
    /// The topology of the run, kept because `status` and `process_names` receive no options.
    topology: Mutex<Option<Topology>>,
    /// The stages of the last start of each node that has a Sentinel.
    stages: Mutex<BTreeMap<String, Arc<[Stage]>>>,
    /// The changeable directives of the first start, or `None` once they have changed.
    first_directives: OnceLock<Mutex<Option<Directives>>>,
    is_valkey: bool,
}

type Directives = Vec<(&'static str, String)>;

impl Redis {
    pub(crate) fn valkey() -> Self {
        Redis { is_valkey: true, ..Redis::default() }
    }

    /// Parses the options and remembers their topology.
    fn configure(&self, options: &TargetOptions) -> Result<Settings, OptionError> {
        let settings = Settings::read(options)?;
        *self.topology.lock().unwrap_or_else(PoisonError::into_inner) = Some(settings.topology);
        Ok(settings)
    }

    /// Returns the arguments that override the configuration file after a rolling change. The file is written only
    /// once.
    fn changed_directives(&self, settings: &Settings) -> Vec<String> {
        let directives = config::changeable(settings);
        let first = self.first_directives.get_or_init(|| Mutex::new(Some(directives.clone())));
        let mut first = first.lock().unwrap_or_else(PoisonError::into_inner);
        first.take_if(|first| *first != directives);
        if first.is_some() {
            return Vec::new();
        }
        let words = |(name, value): (&str, String)| {
            Vec::from_iter([format!("--{name}")].into_iter().chain(value.split(' ').map(str::to_owned)))
        };
        directives.into_iter().flat_map(words).collect()
    }

    fn topology(&self) -> Option<Topology> {
        *self.topology.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn binary(&self, options: &TargetOptions) -> String {
        binary::chosen(options, self.package())
    }

    fn package(&self) -> &'static str {
        if self.is_valkey { binary::VALKEY } else { binary::REDIS }
    }
}

static WORKLOADS: LazyLock<Vec<&str>> = LazyLock::new(|| {
    // `set` is the default because it shows lost writes. Sentinels report elections.
    let coordination = vec![Capability::Election, Capability::Lock, Capability::NamedLocks];
    let capabilities = [vec![Capability::Set], DRIVER.capabilities.to_vec(), coordination];
    workloads::supported_by(&capabilities.concat())
});

const OPTIONS: &[TargetOption] = &[
    TargetOption::new(
        "topology",
        "single, replicas (of the first node), sentinel (automatic failover) or cluster (default: \
         single for one node, otherwise sentinel)",
    ),
    TargetOption::new(
        "appendfsync",
        "when the append-only file is fsynced: always (default), everysec or no; snapshots saves a \
         snapshot every second instead, and off disables persistence",
    ),
    TargetOption::new("reads", "node that serves reads: primary (default) or home (may be a stale replica)"),
    TargetOption::new(
        "min-replicas",
        "number of connected replicas that a primary needs to accept writes (default: 0)",
    ),
    TargetOption::new(
        "down-after",
        "time without contact after which a primary is considered down (default: 1s)",
    ),
];

/// Returns the workload settings that check what Redis guarantees when the built-in client has these options.
pub(crate) fn own_client_defaults(workload: &str, options: &TargetOptions) -> Vec<WorkloadDefault> {
    let settings = Usage::read(options).unwrap_or_default().implied_settings(workload);
    settings.iter().map(|(name, value)| WorkloadDefault::new(name, value, Basis::OwnClients)).collect()
}

fn client_address(node: &NodeAddress) -> String {
    format!("{}:{PORT}", node.client)
}

#[async_trait]
impl Adapter for Redis {
    fn about(&self) -> About<'_> {
        let (name, summary) = match self.is_valkey {
            true => ("valkey", "Valkey: standalone, with replicas or Sentinel, or a cluster"),
            false => ("redis", "Redis: standalone, with replicas or Sentinel, or a cluster"),
        };
        About {
            // Redis rejects an append-only file with a hole until an operator runs `redis-check-aof`.
            restarts_after_fsync_error: false,
            endpoint_kind: Some(Kind::Redis),
            ..About::new(name, summary, &WORKLOADS)
        }
    }

    fn process(
        &self,
        node: &NodeAddress,
        cluster: &[NodeAddress],
        data_dir: &Path,
        options: &TargetOptions,
    ) -> Result<ProcessSpec, OptionError> {
        let settings = self.configure(options)?;
        let binary = &*self.binary(options);
        let (program, args) = match settings.topology {
            Topology::Sentinel => ("sh", vec!["-c", WITH_SENTINEL, binary]),
            _ => (binary, Vec::new()),
        };
        let files = config::files(&settings, node, cluster, data_dir)?;
        let changed = self.changed_directives(&settings);
        if settings.topology == Topology::Sentinel {
            let stages = processes::with_sentinel(binary, &files, &changed);
            self.stages.lock().unwrap_or_else(PoisonError::into_inner).insert(node.name.to_string(), stages);
        }
        let paths = files.iter().map(|file| file.path.as_str());
        let args = args.into_iter().chain(paths).map(str::to_owned).chain(changed).collect();
        Ok(ProcessSpec { files, ..ProcessSpec::new(Program::Path(program.into()), args) })
    }

    async fn status(&self, node: &NodeAddress) -> Result<NodeStatus, String> {
        let topology = self.topology();
        let asked = async {
            let status = login::protocol(node).status(&client_address(node)).await?;
            if topology != Some(Topology::Sentinel) {
                return Ok(status);
            }
            let view = assembly::sentinel_view(node).await?;
            Ok(NodeStatus { term: Some(view.epoch), leader: Some(view.primary), ..status })
        };
        let status = timeout(STATUS_TIMEOUT, asked).await.map_err(|_| "no response".to_owned())?;
        status.map_err(|error: crate::clients::error::ClientError| error.reason)
    }

    async fn open(
        &self,
        cluster: &[NodeAddress],
        home: usize,
        process: Process,
        options: &TargetOptions,
    ) -> Result<Box<dyn Client>, String> {
        let settings = Settings::read(options).map_err(|error| error.reason)?;
        // In a cluster, replicas redirect clients to the primary.
        let (primaries_only, route) = match (settings.topology, settings.reads) {
            (Topology::Single, _) => (false, Route::Home),
            (Topology::Cluster, _) => (false, Route::Primary),
            (_, Reads::Primary) => (true, Route::Primary),
            (_, Reads::Home) => (false, Route::Anywhere),
        };
        let node = cluster.get(home).ok_or("the cluster has no such node")?;
        let protocol =
            RedisProtocol { primaries_only, usage: settings.usage, ..login::protocol(node).protocol() };
        let nodes: Vec<_> = cluster.iter().map(|node| (node.name.clone(), client_address(node))).collect();
        let shared: Arc<dyn Protocol> = Arc::new(protocol.clone());
        let announced = (settings.topology == Topology::Cluster)
            .then(|| Arc::new(redirects::Announced(cluster.to_vec())));
        let store = move |timeout| {
            let store = StoreClient::with_protocol(Arc::clone(&shared), nodes.clone(), home, route, timeout);
            match announced.clone() {
                Some(announced) => store.with_directory(announced),
                None => store,
            }
        };
        Ok(Box::new(StoreAndLock::with_redis_locks(store, protocol, process, options.op_timeout)))
    }

    fn options(&self) -> Vec<TargetOption<'_>> {
        let binary = if self.is_valkey { binary::VALKEY_OPTION } else { binary::OPTION };
        [OPTIONS, &[binary, free_settings::OPTION], usage::OPTIONS].concat()
    }

    fn validate(&self, options: &TargetOptions) -> Result<(), OptionError> {
        self.configure(options).map(drop)
    }

    fn without_sandbox(&self, _: &TargetOptions) -> Needs {
        Needs::of_ports(match self.topology() {
            Some(Topology::Sentinel) => &[PORT, SENTINEL_PORT],
            Some(Topology::Cluster) => &[PORT, CLUSTER_BUS_PORT],
            _ => &[PORT],
        })
    }

    fn capabilities(&self) -> Capabilities<'_> {
        Capabilities {
            guarantees: Some(self),
            hunting: Some(self),
            installation: Some(self),
            processes: Some(self),
            lifecycle: Some(self),
            inspection: Some(self),
            user_programs: Some(self),
            drills: Some(self),
            ..Capabilities::default()
        }
    }
}

impl Guarantees for Redis {
    fn workload_defaults(&self, workload: &str, options: &TargetOptions) -> Vec<WorkloadDefault> {
        own_client_defaults(workload, options)
    }

    fn validate_workload(&self, workload: &str, options: &TargetOptions) -> Result<(), OptionError> {
        let is_cluster = options.options.iter().any(|(name, value)| name == "topology" && value == "cluster");
        if workload == "convergence" && is_cluster {
            let reason =
                "`convergence` needs every key on every node; use --opt topology=sentinel or replicas";
            return Err(OptionError { reason: reason.to_owned() });
        }
        Ok(())
    }
}

impl Hunting for Redis {
    /// A hunt leaves out what the topology lacks.
    fn hunt_settings(&self) -> HuntSettings {
        // The second restarts a primary before any Sentinel misses it.
        let own = ["old-primary-returns", "kill:server=100ms@primaries", "kill:server", "pause:server"];
        HuntSettings::new(&[&["default", "drill:reshard"], &own[..]].concat(), &[])
    }
}

impl Installation for Redis {
    fn missing(&self, options: &TargetOptions) -> Option<String> {
        let (usage, binary) = (Settings::read(options).ok()?.usage, self.binary(options));
        binary::missing(&binary, self.package())
            .or_else(|| usage.acknowledgements.needs_fsync().then(|| binary::lacks_waitaof(&binary))?)
    }

    fn missing_package(&self, _options: &TargetOptions) -> Option<String> {
        Some(self.package().to_owned())
    }

    fn changed_settings(&self, options: &TargetOptions) -> Vec<ChangedSetting> {
        Settings::read(options).map(|settings| config::changed(&settings, options.nodes)).unwrap_or_default()
    }
}

#[async_trait]
impl Lifecycle for Redis {
    async fn assemble(&self, cluster: &[NodeAddress], options: &TargetOptions) -> Result<(), String> {
        let topology = Settings::read(options).map_err(|error| error.reason)?.topology;
        assembly::assemble(topology, cluster).await
    }

    async fn try_client(&self, cluster: &[NodeAddress], options: &TargetOptions) -> Result<(), String> {
        let Some(first) = cluster.first() else { return Ok(()) };
        let usage = Usage::read(options).map_err(|error| error.reason)?;
        let addresses: Vec<_> = cluster.iter().map(client_address).collect();
        usage.acknowledgements.check_servers(&login::protocol(first).protocol().dialer, &addresses).await
    }

    async fn settled(&self, nodes: &[NodeAddress], options: &TargetOptions) -> Result<(), String> {
        settled::check(Settings::read(options).map_err(|error| error.reason)?.topology, nodes).await
    }
}

#[async_trait]
impl Inspection for Redis {
    async fn describe(&self, node: &NodeAddress, _options: &TargetOptions) -> Option<ServerInfo> {
        login::protocol(node).describe(&client_address(node)).await
    }

    async fn shards(
        &self,
        cluster: &[NodeAddress],
        options: &TargetOptions,
        known: &Layout,
    ) -> Option<Layout> {
        Settings::read(options).ok().filter(|settings| settings.topology == Topology::Cluster)?;
        let redis = login::protocol(cluster.first()?).protocol();
        let nodes = redirects::Announced(cluster.to_vec());
        let name_of =
            |announced: String| nodes.locate(&announced).map_or(announced, |(name, _)| name.to_string());
        let servers = Vec::from_iter(cluster.iter().map(client_address));
        Slots::ask(&redis.dialer, &servers, &name_of).await?.layout(&redis.prefix, &known.groups)
    }
}

impl UserPrograms for Redis {
    fn access(&self, cluster: &[NodeAddress], options: &TargetOptions) -> Result<Access, String> {
        let topology = Settings::read(options).map_err(|error| error.reason)?.topology;
        let access = login::access(cluster, client_address);
        let sentinel = (topology == Topology::Sentinel).then(|| SentinelAccess {
            name: config::PRIMARY.to_owned(),
            addresses: cluster.iter().map(|node| format!("{}:{SENTINEL_PORT}", node.client)).collect(),
            user: None,
            password: access.password.clone(),
        });
        let is_sharded = topology == Topology::Cluster;
        Ok(Access { primary: (!is_sharded).then_some(0), is_sharded, sentinel, ..access })
    }

    fn command_context(&self, cluster: &[NodeAddress], _: &TargetOptions) -> CommandContext {
        drills::command_context(cluster)
    }
}

#[async_trait]
impl Drills for Redis {
    fn drills(&self, options: &TargetOptions) -> Vec<Drill> {
        drills::offered(options).to_vec()
    }

    async fn drill(
        &self,
        request: &DrillRequest,
        cluster: &[NodeAddress],
        _: &TargetOptions,
    ) -> DrillOutcome {
        drills::perform(request, cluster).await
    }
}
