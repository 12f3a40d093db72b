//! Real Redis: one server, a primary with replicas, the same under Sentinel, or a cluster.
//!
//! Servers are Debian's `redis-server`, unless `--opt binary` names another. `--workload set` shows what is
//! acknowledged and lost: replication is asynchronous.

mod assembly;
mod config;
mod settled;

use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use checkers::Process;
use tokio::time::timeout;
use workloads::Client;

use crate::clients::redis::Redis as RedisProtocol;
use crate::clients::store::Protocol;
use crate::clients::store_client::{Route, StoreClient};
use crate::endpoints::Kind;
use crate::target::{
    Bug, NodeAddress, NodeStatus, OptionError, ProcessSpec, Program, Target, TargetOption, TargetOptions,
    is_installed,
};
use config::{Reads, Settings, Topology};

/// Where servers listen.
const PORT: u16 = 6379;
/// Where sentinels listen.
const SENTINEL_PORT: u16 = 26379;
/// How long a server may take to say how it is.
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);
/// Lets a sentinel run beside the server; the shell becomes the server.
const WITH_SENTINEL: &str = "\"$0\" sentinel.conf --sentinel & exec \"$0\" redis.conf";

/// The target `redis`.
#[derive(Default)]
pub struct Redis {
    /// What was started: who is asked later is not told again.
    topology: Mutex<Option<Topology>>,
}

const OPTIONS: &[TargetOption] = &[
    TargetOption::new(
        "topology",
        "single; replicas (of the first node); sentinel, which replaces a primary that is gone; cluster. With \
         one node single by default, else sentinel",
    ),
    TargetOption::new(
        "appendfsync",
        "when the append-only file is fsynced: always (the default), everysec, no; snapshots for one each second \
         instead, off for nothing at all",
    ),
    TargetOption::new(
        "reads",
        "whom reads are asked of: primary (the default), or home, which may be a replica that is behind",
    ),
    TargetOption::new(
        "min-replicas",
        "how many replicas a primary must hear of to accept writes: 0 by default",
    ),
    TargetOption::new("down-after", "how long a primary is silent before it is given up: 1s by default"),
    TargetOption::new("binary", "which redis-server to run"),
];

fn client_address(node: &NodeAddress) -> String {
    format!("{}:{PORT}", node.client)
}

#[async_trait]
impl Target for Redis {
    fn name(&self) -> &'static str {
        "redis"
    }

    fn summary(&self) -> &'static str {
        "real Redis: one server, with replicas, under Sentinel, or a cluster"
    }

    fn workloads(&self) -> &'static [&'static str] {
        &["set", "register", "counter", "queue", "append", "election"]
    }

    /// It refuses an append-only file with a hole until an operator runs `redis-check-aof`.
    fn restarts_after_fsync_error(&self) -> bool {
        false
    }

    fn bugs(&self) -> Vec<Bug> {
        Vec::new()
    }

    fn elsewhere(&self) -> Option<Kind> {
        Some(Kind::Redis)
    }

    fn options(&self) -> Vec<TargetOption<'_>> {
        OPTIONS.to_vec()
    }

    fn validate(&self, options: &TargetOptions) -> Result<(), OptionError> {
        Settings::read(options).map(drop)
    }

    fn missing(&self, options: &TargetOptions) -> Option<String> {
        let binary = Settings::read(options).ok()?.binary;
        let installed = is_installed(&binary);
        (!installed).then(|| format!("there is no `{binary}`; install the package `redis-server`"))
    }

    fn process(
        &self,
        node: &NodeAddress,
        cluster: &[NodeAddress],
        data_dir: &Path,
        options: &TargetOptions,
    ) -> Result<ProcessSpec, OptionError> {
        let settings = Settings::read(options)?;
        *self.topology.lock().unwrap_or_else(PoisonError::into_inner) = Some(settings.topology);
        let binary = settings.binary.as_str();
        let (program, args) = match settings.topology {
            Topology::Sentinel => ("sh", vec!["-c", WITH_SENTINEL, binary]),
            _ => (binary, vec!["redis.conf"]),
        };
        let args = args.into_iter().map(str::to_owned).collect();
        let files = config::files(&settings, node, cluster, data_dir);
        Ok(ProcessSpec { files, ..ProcessSpec::new(Program::Path(program.into()), args) })
    }

    async fn status(&self, node: &NodeAddress) -> Result<NodeStatus, String> {
        let topology = *self.topology.lock().unwrap_or_else(PoisonError::into_inner);
        let asked = async {
            let status = RedisProtocol::default().status(&client_address(node)).await?;
            if topology != Some(Topology::Sentinel) {
                return Ok(status);
            }
            let view = assembly::sentinel_view(node).await?;
            Ok(NodeStatus { term: Some(view.epoch), leader: Some(view.primary), ..status })
        };
        let status = timeout(STATUS_TIMEOUT, asked).await.map_err(|_| "no answer".to_owned())?;
        status.map_err(|error: crate::clients::ClientError| error.reason)
    }

    async fn assemble(&self, cluster: &[NodeAddress], options: &TargetOptions) -> Result<(), String> {
        let topology = Settings::read(options).map_err(|error| error.reason)?.topology;
        assembly::assemble(topology, cluster).await
    }

    async fn settled(&self, nodes: &[NodeAddress], options: &TargetOptions) -> Result<(), String> {
        settled::check(Settings::read(options).map_err(|error| error.reason)?.topology, nodes).await
    }

    async fn open(
        &self,
        cluster: &[NodeAddress],
        home: usize,
        _process: Process,
        options: &TargetOptions,
    ) -> Result<Box<dyn Client>, String> {
        let settings = Settings::read(options).map_err(|error| error.reason)?;
        // Replicas of a cluster send clients to the primary by themselves.
        let (primaries_only, route) = match (settings.topology, settings.reads) {
            (Topology::Single, _) => (false, Route::Home),
            (Topology::Cluster, _) => (false, Route::Primary),
            (_, Reads::Primary) => (true, Route::Primary),
            (_, Reads::Home) => (false, Route::Anywhere),
        };
        let protocol = RedisProtocol { primaries_only, ..RedisProtocol::default() };
        let nodes = cluster.iter().map(|node| (node.name.clone(), client_address(node)));
        Ok(Box::new(StoreClient::new(Arc::new(protocol), nodes, home, route, options.op_timeout)))
    }
}
