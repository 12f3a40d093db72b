//! Locks on independent Redis servers. The system under test is the client-side locking algorithm.

mod bugs;
mod clients;
mod model;
mod resource;
mod service;

use std::path::Path;
use std::sync::LazyLock;
use std::time::Duration;

use async_trait::async_trait;
use checkers::Process;
use serving::bugs::Bug as _;
use serving::server::parse_duration;
use serving::simple::{Node, System};
use serving::simulator::{self, World};
use tokio::time::timeout;
use workloads::{Capability, Client};

use crate::adapter::{
    About, Adapter, Capabilities, Embedded, HuntSettings, Hunting, Inspection, Installation, UserPrograms,
};
use crate::clients::protocol::Protocol;
use crate::systems::in_repo;
use crate::systems::in_repo::servers::Servers;
use crate::systems::redis::{binary, drills, login};
use crate::types::fault_command::CommandContext;
use crate::types::unsandboxed::Needs;
use crate::types::{
    Access, Bug, ChangedSetting, Kind, NodeAddress, NodeStatus, OptionError, ProcessSpec, Program,
    ServerInfo, TargetOption, TargetOptions,
};
use bugs::LockBug;
pub(crate) use clients::RedlockClients;
use service::Rules;

/// The name of the target.
pub const NAME: &str = "redis-lock";
const PORT: u16 = 6379;
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);
/// With a longer delay, the harness would conclude that the server failed to start.
const MAX_RESTART_DELAY: Duration = Duration::from_secs(10);
/// Replaces the shell with the server, after a delay if this is a restart. A restarted server has
/// forgotten its grants, so it must not serve until they have expired.
const START: &str = r#"if [ -e started ]; then sleep "$1"; fi; : > started; exec "$0" "$2""#;

/// The target `redis-lock`.
#[derive(Default)]
pub struct RedisLock {
    clients: RedlockClients,
}

static WORKLOADS: LazyLock<Vec<&str>> = LazyLock::new(|| workloads::supported_by(&[Capability::Lock]));

pub(crate) const CLIENT_OPTIONS: &[TargetOption] = &[
    TargetOption::new(
        "algorithm",
        "redlock (a majority of nodes; default) or, on one server, owned or naive (releases without \
         checking the owner)",
    ),
    TargetOption::new("ttl", "time after which a server expires a lock that is not renewed (default: 1s)"),
    TargetOption::new("drift", "part of the ttl that a holder reserves for clock drift (default: a tenth)"),
    TargetOption::new(
        "server-timeout",
        "time that a client waits for one server (default: a twentieth of the ttl)",
    ),
];

const SERVER_OPTIONS: &[TargetOption] = &[
    binary::OPTION,
    TargetOption::new(
        "restart-delay",
        "time that a restarted server waits before serving; 0 disables the wait (default: 1.2 times the \
         ttl)",
    ),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Algorithm {
    Naive,
    Owned,
    Redlock,
}

const ALGORITHMS: [(&str, Algorithm); 3] =
    [("naive", Algorithm::Naive), ("owned", Algorithm::Owned), ("redlock", Algorithm::Redlock)];

/// The parsed options.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Settings {
    algorithm: Algorithm,
    restart_delay: Duration,
    rules: Rules,
}

impl Settings {
    fn read(options: &TargetOptions) -> Result<Self, OptionError> {
        let reject = |reason: String| Err(OptionError { reason });
        let time = |name: &str, default: Duration| match options.get(name) {
            None => Ok(default),
            Some("0" | "0s" | "0ms") => Ok(Duration::ZERO),
            Some(text) => {
                parse_duration(text).map_err(|error| OptionError { reason: format!("--opt {name}: {error}") })
            }
        };
        let algorithm = options.choice("algorithm", &ALGORITHMS)?.unwrap_or(Algorithm::Redlock);
        let ttl = time("ttl", Duration::from_secs(1))?;
        let drift = time("drift", ttl / 10)?;
        let restart_delay = time("restart-delay", ttl + ttl / 5)?;
        if algorithm != Algorithm::Redlock && options.nodes > 1 {
            let nodes = options.nodes;
            return reject(format!(
                "this algorithm needs one server, not {nodes}; use --nodes 1, one --endpoint or \
                 --opt algorithm=redlock"
            ));
        }
        if drift >= ttl {
            return reject("--opt drift must be less than the ttl".to_owned());
        }
        let server_timeout = time("server-timeout", ttl / 20)?;
        if server_timeout.is_zero() || server_timeout >= ttl {
            return reject("--opt server-timeout must be more than 0 and less than the ttl".to_owned());
        }
        let named = |name: &String| LockBug::named(name).map_err(|reason| OptionError { reason });
        let bugs = options.bugs.iter().map(named).collect::<Result<_, _>>()?;
        let rules = Rules { ttl, drift, server_timeout, checks_owner: algorithm != Algorithm::Naive, bugs };
        Ok(Settings { algorithm, restart_delay, rules })
    }
}

fn client_address(node: &NodeAddress) -> String {
    format!("{}:{PORT}", node.client)
}

#[async_trait]
impl Adapter for RedisLock {
    fn about(&self) -> About<'_> {
        let summary = "Redlock or a single-server Redis lock, with a fenced resource";
        About {
            elects_primary: false,
            has_independent_servers: true,
            uses_disk: false,
            endpoint_kind: Some(Kind::Redis),
            ..About::new(NAME, summary, &WORKLOADS)
        }
    }

    fn process(
        &self,
        node: &NodeAddress,
        cluster: &[NodeAddress],
        data_dir: &Path,
        options: &TargetOptions,
    ) -> Result<ProcessSpec, OptionError> {
        let delay = Settings::read(options)?.restart_delay;
        if simulator::is_active() {
            let delay =
                (!delay.is_zero()).then(|| ("restart-delay".to_owned(), format!("{}ms", delay.as_millis())));
            let options = TargetOptions { options: delay.into_iter().collect(), ..TargetOptions::default() };
            return Ok(in_repo::simple::process(NAME, node, cluster, data_dir, &options));
        }
        let delay = delay.as_secs_f64().to_string();
        let lines = vec![format!("bind {}", node.client), format!("port {PORT}"), "save \"\"".to_owned()];
        let config = login::config_file(node, "redis.conf", lines, &[])?;
        let args = vec![
            "-c".to_owned(),
            START.to_owned(),
            binary::chosen(options, binary::REDIS),
            delay,
            config.path.clone(),
        ];
        Ok(ProcessSpec { files: vec![config], ..ProcessSpec::new(Program::Path("sh".into()), args) })
    }

    async fn status(&self, node: &NodeAddress) -> Result<NodeStatus, String> {
        if simulator::is_active() {
            return Servers::<Node>::status(node).await;
        }
        let redis = login::protocol(node);
        let status = timeout(STATUS_TIMEOUT, redis.status(&client_address(node))).await;
        match status.map_err(|_| "no response".to_owned())? {
            // Every independent server reports itself as primary, so the role is meaningless.
            Ok(_) => Ok(NodeStatus { primary: false, term: None, leader: None, applied: None }),
            Err(error) => Err(error.reason),
        }
    }

    async fn open(
        &self,
        cluster: &[NodeAddress],
        _home: usize,
        process: Process,
        options: &TargetOptions,
    ) -> Result<Box<dyn Client>, String> {
        let protocol = login::protocol(cluster.first().ok_or("the cluster has no nodes")?).protocol();
        let servers = cluster.iter().map(|node| (node.name.clone(), client_address(node))).collect();
        self.clients.open(servers, &protocol, process, options)
    }

    fn options(&self) -> Vec<TargetOption<'_>> {
        [CLIENT_OPTIONS, SERVER_OPTIONS].concat()
    }

    fn bugs(&self) -> Vec<Bug> {
        in_repo::bugs::<LockBug>()
    }

    fn validate(&self, options: &TargetOptions) -> Result<(), OptionError> {
        if Settings::read(options)?.restart_delay > MAX_RESTART_DELAY {
            let most = MAX_RESTART_DELAY.as_secs();
            let reason = format!("--opt restart-delay exceeds {most} s; lower it, or use a ttl below 8 s");
            return Err(OptionError { reason });
        }
        Ok(())
    }

    fn without_sandbox(&self, _: &TargetOptions) -> Needs {
        Needs::of_ports(&[PORT])
    }

    fn capabilities(&self) -> Capabilities<'_> {
        Capabilities {
            installation: Some(self),
            embedded: Some(self),
            hunting: Some(self),
            inspection: Some(self),
            user_programs: Some(self),
            ..Capabilities::default()
        }
    }
}

impl Installation for RedisLock {
    fn missing(&self, options: &TargetOptions) -> Option<String> {
        binary::missing(&binary::chosen(options, binary::REDIS), binary::REDIS)
    }

    fn missing_package(&self, _options: &TargetOptions) -> Option<String> {
        Some(binary::REDIS.to_owned())
    }

    fn changed_settings(&self, _options: &TargetOptions) -> Vec<ChangedSetting> {
        ChangedSetting::new("save", "\"\"", crate::systems::redis::DEFAULT_SAVE).into_iter().collect()
    }
}

impl Hunting for RedisLock {
    fn hunt_settings(&self) -> HuntSettings {
        // By default, a holder reserves a tenth of the lease for the drift of clocks. Jumps break any lease.
        HuntSettings::new(&["default", "clock:drift=50000ppm"], &[])
    }
}

impl Embedded for RedisLock {
    fn world(&self, options: &TargetOptions) -> World {
        System::of::<model::RedisModel>().world(options.seed, options.nodes)
    }
}

#[async_trait]
impl Inspection for RedisLock {
    async fn describe(&self, node: &NodeAddress, _options: &TargetOptions) -> Option<ServerInfo> {
        if simulator::is_active() {
            return None;
        }
        let server = login::protocol(node).describe(&client_address(node)).await?;
        Some(ServerInfo { role: None, ..server })
    }
}

impl UserPrograms for RedisLock {
    fn access(&self, cluster: &[NodeAddress], _options: &TargetOptions) -> Result<Access, String> {
        Ok(login::access(cluster, client_address))
    }

    fn command_context(&self, cluster: &[NodeAddress], _: &TargetOptions) -> CommandContext {
        drills::command_context(cluster)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(nodes: usize, options: &[(&str, &str)]) -> Result<Settings, OptionError> {
        let pairs = options.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        let options = TargetOptions { nodes, options: pairs.collect(), ..TargetOptions::default() };
        RedisLock::default().validate(&options).and_then(|()| Settings::read(&options))
    }

    #[test]
    fn defaults_derive_from_the_ttl() {
        let default = settings(5, &[]).unwrap();
        assert_eq!((default.algorithm, default.rules.checks_owner), (Algorithm::Redlock, true));
        let short = settings(5, &[("ttl", "500ms"), ("restart-delay", "0")]).unwrap();
        assert_eq!(short.rules.drift, Duration::from_millis(50));
        assert_eq!(short.restart_delay, Duration::ZERO);
        assert!(default.restart_delay > default.rules.ttl);
    }

    #[test]
    fn rejects_invalid_options_with_a_remedy() {
        for (nodes, option, value, expected) in [
            (5, "algorithm", "paxos", "redlock"),
            (5, "algorithm", "owned", "--nodes 1"),
            (1, "ttl", "soon", "500ms"),
            (1, "drift", "2s", "less than the ttl"),
            (3, "server-timeout", "0", "more than 0"),
            (3, "restart-delay", "1000s", "10 s"),
        ] {
            let error = settings(nodes, &[(option, value)]).unwrap_err().reason;
            assert!(error.contains(expected), "{option}={value}: {error}");
        }
    }
}
