//! The arguments of `run`, by subject. The doc comments here are the help text.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use machines::agent::HostClockUse;
use machines::backend::ssh::{SshHost, SshOptions};
use network::Partition;
use results::internal::TimeoutScope;

use super::containers::ContainerArgs;
use super::given::Given;
use super::limits::LimitArgs;
use super::quantities::{Concurrency, duration, duration_or_auto};
use super::resilience::Resilience;
use crate::engine::backend::BackendKind;
use crate::faults::profile::Profile;
use crate::faults::{Schedule, Trigger};

/// The rate of a run without `--rate`.
pub(crate) const DEFAULT_RATE: f64 = 1000.0;
/// The defaults of `--time-limit` and `--concurrency`.
const DEFAULT_TIME_LIMIT: Duration = Duration::from_secs(30);
const DEFAULT_RECOVERY_LIMIT: Duration = Duration::from_secs(20);
const DEFAULT_CONCURRENCY: Concurrency = Concurrency::PerNode(2);

fn timeout_scope() -> impl TypedValueParser<Value = TimeoutScope> {
    let names = [TimeoutScope::WithoutFault, TimeoutScope::Any].map(TimeoutScope::name);
    PossibleValuesParser::new(names).try_map(|name| serde_json::from_value(name.into()))
}

/// Start a system, inject faults under load, and check the history
#[derive(Debug, Clone, Args)]
#[command(after_help = "Examples:
  stormglass run raft-kv
  stormglass run raft-kv --bug raft.leader-reads-locally -f partition@primaries
  stormglass run redis --faults kill,disk:lose-unsynced --workload set
  stormglass run etcd --nodes 3 --workload append --profile brutal
  stormglass run redis --endpoint db1:6379
  stormglass run etcd --compose compose.yaml --faults partition,replace
  stormglass run raft-kv --schedule runs/latest/schedule.json --seed 7")]
pub(crate) struct RunArgs {
    // It comes first, because clap removes each value that it has read.
    #[command(flatten)]
    pub(crate) given: Given,
    /// System to test: a built-in target (see `stormglass list targets`) or the path of a target file
    pub(crate) target: String,
    /// Seed for the workload and the faults [default: random]
    ///
    /// A seed repeats a simulated run exactly. On real nodes, it does not control thread scheduling, so
    /// reproducing a violation may take several runs.
    #[arg(long, value_name = "N")]
    pub(crate) seed: Option<u64>,
    /// Set a target or workload option (repeatable; see `stormglass list targets NAME` and
    /// `stormglass list workloads`)
    #[arg(long, value_name = "NAME=VALUE")]
    pub(crate) opt: Vec<String>,

    /// Workload to run: a name (see `stormglass list workloads`) or the path of a workload file
    /// [default: the target's first workload]
    #[arg(short, long, value_name = "NAME", help_heading = "Workload")]
    pub(crate) workload: Option<String>,
    /// Number of clients: `10` in total, or `2n` for two per node
    ///
    /// Without this flag, a system that Stormglass starts gets further clients before the first fault, up to
    /// ten in all, as long as it serves them.
    #[arg(short, long, default_value = "2n", value_name = "N", help_heading = "Workload")]
    pub(crate) concurrency: Concurrency,
    /// Operations per second across all clients; 0 means unlimited
    ///
    /// At the default rate, clients slow down while the workers of a service have a backlog.
    #[arg(
        short,
        long,
        default_value_t = DEFAULT_RATE,
        value_name = "OPS",
        allow_negative_numbers = true,
        help_heading = "Workload"
    )]
    pub(crate) rate: f64,
    /// Duration of the workload, such as `500ms`, `30s` or `5m`
    ///
    /// The workload runs up to 60s longer if the system recovers too slowly for every requested fault to
    /// be injected in time. Without this flag, it also runs until the first round of the default faults is
    /// complete, for at most 90s.
    #[arg(short, long, default_value = "30s", value_parser = duration, value_name = "TIME", help_heading = "Workload")]
    pub(crate) time_limit: Duration,
    /// Continue past --time-limit, by at most 60s, until N operations have completed
    #[arg(long, value_name = "N", help_heading = "Workload")]
    pub(crate) min_operations: Option<u64>,
    /// Timeout for one operation; after it, the outcome is unknown
    #[arg(long, default_value = "2s", value_parser = duration, value_name = "TIME", help_heading = "Workload")]
    pub(crate) op_timeout: Duration,
    /// Run this program in place of the target's client, such as 'python3 lock.py' (see
    /// docs/own/clients.md)
    #[arg(long, value_name = "COMMAND", help_heading = "Workload")]
    pub(crate) client: Option<String>,
    /// Timeout for a client's connection, including TLS and login [default: a quarter of --op-timeout, or
    /// half with --endpoint, and at least 500ms]
    #[arg(long, value_parser = duration, value_name = "TIME", help_heading = "Workload")]
    pub(crate) connect_timeout: Option<Duration>,

    /// The behavior of the clients.
    #[command(flatten)]
    pub(crate) resilience: Resilience,

    /// Number of nodes [default: 5, or the nearest number that the target supports]
    #[arg(short, long, value_name = "N", help_heading = "Cluster")]
    pub(crate) nodes: Option<usize>,
    /// Test a running Redis or etcd instead of starting nodes: HOST:PORT, a URL, a socket path, a
    /// comma-separated list, or `env:NAME` (repeatable)
    ///
    /// Without a value, reads REDIS_URL or ETCDCTL_ENDPOINTS. The other servers of the system are
    /// discovered. Configure the connection with options such as `user`, `password`, `tls`, `sentinel` and
    /// `discover`, for example `--opt password=env:DB_PASSWORD`.
    #[arg(long, value_name = "ADDRESS", num_args = 0..=1, default_missing_value = targets::endpoints::FROM_ENVIRONMENT, conflicts_with_all = ["nodes", "hosts", "backend", "image", "bug", "when", "at_elections", "pcap", "mtu"], help_heading = "Cluster")]
    pub(crate) endpoint: Vec<String>,
    /// Enable a seeded bug (repeatable; see `stormglass list bugs`)
    #[arg(long, value_name = "NAME", help_heading = "Cluster")]
    pub(crate) bug: Vec<String>,
    /// Where to run the nodes [default: ssh with --node, docker with --image, otherwise local]
    #[arg(long, value_enum, help_heading = "Cluster")]
    pub(crate) backend: Option<BackendKind>,
    /// Docker image that contains the system under test [default: an image built from this binary]
    #[arg(long, value_name = "NAME", help_heading = "Cluster")]
    pub(crate) image: Option<String>,
    /// MTU of the network between local nodes [default: 1500]
    #[arg(long, value_name = "BYTES", value_parser = clap::value_parser!(u32).range(i64::from(network::MIN_MTU)..=i64::from(network::MAX_MTU)), help_heading = "Cluster")]
    pub(crate) mtu: Option<u32>,
    /// Read `endpoint` and options from a TOML file; `--endpoint` and `--opt` take precedence
    #[arg(long, value_name = "FILE", help_heading = "Cluster")]
    pub(crate) opt_file: Option<PathBuf>,
    /// Set up a new cluster, and neither use nor store the copy that the target's `keep` asks for
    #[arg(long, help_heading = "Cluster")]
    pub(crate) fresh: bool,

    /// The Compose project, the containers or the pods to test.
    #[command(flatten)]
    pub(crate) containers: ContainerArgs,

    /// Run a node on this SSH host (repeat for each node)
    ///
    /// Write `user@host`, `user@host:2222`, or `user@host,peer=10.0.0.1` if the other nodes reach the
    /// host at a different address.
    #[arg(long = "node", value_name = "HOST", conflicts_with = "nodes", help_heading = "SSH")]
    pub(crate) hosts: Vec<SshHost>,
    /// The SSH settings for `hosts`.
    #[command(flatten)]
    pub(crate) login: LoginArgs,
    /// Allow clock faults to change a host's system clock
    ///
    /// This affects every process on the host. Stormglass restores the clock afterwards. Without a
    /// value, the flag means `needed`.
    #[arg(long, value_enum, value_name = "WHEN", requires = "hosts", num_args = 0..=1, require_equals = true, default_missing_value = "needed", help_heading = "SSH")]
    pub(crate) allow_host_clock: Option<HostClockUse>,

    /// Faults to inject: a comma-separated list, `all` or `none` [default: partition,kill,pause]
    ///
    /// Write each fault as `CLASS[:VARIETY][=AMOUNT][@PLACE][/for=LENGTH]`, for example `kill=10s@broker`,
    /// `partition@primaries` or `network:delay=500ms@api+db/for=5s`. If a fault has no amount, `=` gives its
    /// length. See `stormglass list faults`.
    #[arg(short, long, value_name = "LIST", help_heading = "Faults")]
    pub(crate) faults: Option<String>,
    /// Use a predefined set of faults instead of --faults
    #[arg(long, value_enum, conflicts_with = "faults", help_heading = "Faults")]
    pub(crate) profile: Option<Profile>,
    /// Maximum number of faults active at once [default: one per class]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..), help_heading = "Faults")]
    pub(crate) max_faults: Option<u32>,
    /// Exit with an error before the run if a requested fault is unavailable
    #[arg(long, help_heading = "Faults")]
    pub(crate) require_faults: bool,
    /// Average duration of a fault
    ///
    /// The pause between two faults of one class is slightly shorter. `auto` means 5s, or less if the
    /// time limit is short.
    #[arg(long, default_value = "auto", value_parser = duration_or_auto, value_name = "TIME", help_heading = "Faults")]
    pub(crate) fault_interval: Duration,
    /// Inject a custom partition, such as `n1:n2,n3;n2:n1` (repeatable)
    ///
    /// In this example, n1 drops packets from n2 and n3, and n2 drops packets from n1. Use `clients` in
    /// place of a node name to cut off the clients.
    #[arg(long = "partition", alias = "grudge", value_name = "LINKS", help_heading = "Faults")]
    pub(crate) grudge: Vec<Partition>,
    /// Draw no fault on this role or node, and never stop it to test another worker (repeatable)
    #[arg(long, value_name = "ROLE", help_heading = "Faults")]
    pub(crate) spare: Vec<String>,
    /// Delay each fault until an event: `election`, `recovery` (a server restarts), `log:TEXT` (a
    /// server logs TEXT), `connection` or `transfer[:BYTES]` between nodes, `job` or `job-end` in a worker, `lock` (a client holds it),
    /// `request` (each point inside the requests of scenarios), a network
    /// call such as `after:call(EXEC)`, or a file operation such as `after:rename(snap/*)#2`
    #[arg(long, value_name = "EVENT", help_heading = "Faults")]
    pub(crate) when: Option<Trigger>,
    /// Same as `--when election`
    #[arg(long, conflicts_with = "when", help_heading = "Faults")]
    pub(crate) at_elections: bool,
    /// Replay the faults in a schedule file instead of generating them
    #[arg(long, value_name = "FILE", conflicts_with_all = ["faults", "profile", "max_faults", "grudge", "when", "at_elections"], help_heading = "Faults")]
    pub(crate) schedule: Option<PathBuf>,
    /// Read `[fault.NAME]` tables from a TOML file, for `--faults command:NAME` (repeatable)
    #[arg(long, value_name = "FILE", help_heading = "Faults")]
    pub(crate) fault_file: Vec<PathBuf>,
    /// With --endpoint, connect the clients directly instead of through the proxy that injects faults
    #[arg(long, help_heading = "Faults")]
    pub(crate) no_proxy: bool,
    /// Takes the place of a file for `--schedule`.
    #[arg(skip)]
    pub(crate) replayed: Option<Schedule>,
    /// Whether the user's own tests inject the faults and end the run.
    #[arg(skip)]
    pub(crate) is_driven: bool,

    /// Time allowed for the system to recover after all faults are healed. Without this flag, a slower system
    /// passes if it is back within 70 s
    #[arg(long, default_value = "20s", value_parser = duration, value_name = "TIME", help_heading = "Checking")]
    pub(crate) recovery_limit: Duration,
    /// Time limit for checking the history
    #[arg(long, default_value = "5m", value_parser = duration, value_name = "TIME", help_heading = "Checking")]
    pub(crate) check_limit: Duration,
    /// State of the system before the first operation, as JSON: `0`, `[1,2]`, or `KEY=VALUE` once per
    /// key [default: empty]
    #[arg(long, value_name = "VALUE", allow_negative_numbers = true, help_heading = "Checking")]
    pub(crate) initial: Vec<String>,
    /// Run to the end even after a violation is proven
    #[arg(long, help_heading = "Checking")]
    pub(crate) keep_going: bool,
    /// Count a panic, a race report or a similar error in the log of a running server as a violation
    #[arg(long, help_heading = "Checking")]
    pub(crate) fail_on_log_errors: bool,
    /// Count an operation that times out as a violation: only if no fault explains it, or in any case
    #[arg(long, value_name = "WHICH", value_parser = timeout_scope(), help_heading = "Checking")]
    pub(crate) fail_on_timeout: Option<TimeoutScope>,
    /// End early only at this anomaly (repeatable)
    #[arg(long, value_name = "ANOMALY", hide = true)]
    pub(crate) stop_at: Vec<String>,

    /// The limits on outages and latency.
    #[command(flatten)]
    pub(crate) limits: LimitArgs,

    /// Directory in which to store the run
    #[arg(long, default_value = "runs", value_name = "DIR", help_heading = "Output")]
    pub(crate) out: PathBuf,
    /// Capture the traffic between local nodes in DIR, one pcapng file per node
    #[arg(long, value_name = "DIR", help_heading = "Output")]
    pub(crate) pcap: Option<PathBuf>,
    /// Print the result as JSON to stdout, and all other output to stderr
    #[arg(long, help_heading = "Output")]
    pub(crate) json: bool,
    /// Also print the harness log
    #[arg(short, long, conflicts_with = "quiet", help_heading = "Output")]
    pub(crate) verbose: bool,
    /// Print only the verdict
    #[arg(short, long, help_heading = "Output")]
    pub(crate) quiet: bool,
    /// Write Prometheus metrics to FILE every second, for node_exporter's textfile collector
    #[arg(long, value_name = "FILE", help_heading = "Output")]
    pub(crate) metrics_file: Option<PathBuf>,
    /// Write a JUnit report to FILE, with one test that passes if the exit code is 0
    #[arg(long, value_name = "FILE", help_heading = "Output")]
    pub(crate) junit: Option<PathBuf>,
}

impl RunArgs {
    /// Returns whether the user or a search has chosen the length of the load.
    pub(crate) fn has_time_limit(&self) -> bool {
        self.given.time_limit || self.time_limit != DEFAULT_TIME_LIMIT
    }

    /// Returns whether the user or a search has stated how soon the system must recover.
    pub(crate) fn has_recovery_limit(&self) -> bool {
        self.given.recovery_limit || self.recovery_limit != DEFAULT_RECOVERY_LIMIT
    }

    /// Returns whether the user or a search has chosen the number of clients.
    pub(crate) fn has_concurrency(&self) -> bool {
        self.given.concurrency || self.concurrency != DEFAULT_CONCURRENCY
    }

    /// Returns whether the faults come from a file or from a search.
    pub(crate) fn has_schedule(&self) -> bool {
        self.schedule.is_some() || self.replayed.is_some()
    }

    /// Returns whether no flag chooses the faults or their timing.
    pub(crate) fn has_default_faults(&self) -> bool {
        let is_chosen = self.faults.is_some() || !self.grudge.is_empty() || self.has_schedule();
        let is_timed = self.when.is_some() || self.at_elections || !self.fault_interval.is_zero();
        !is_chosen && !is_timed && self.profile.is_none_or(|profile| profile == Profile::Default)
    }
}

/// The SSH settings for the hosts given with `--node`.
#[derive(Debug, Clone, Default, Args)]
pub struct LoginArgs {
    /// Private key to log in with (repeatable) [default: the keys in ssh-agent and the standard keys in
    /// ~/.ssh]
    #[arg(long, value_name = "FILE", help_heading = "SSH")]
    pub identity: Vec<PathBuf>,
    /// Trust and remember the keys of unknown hosts instead of rejecting them
    #[arg(long, help_heading = "SSH")]
    pub accept_new_hosts: bool,
    /// Use `sudo` to become root on the hosts
    #[arg(long, help_heading = "SSH")]
    pub sudo: bool,
    /// Stormglass binary to upload, for hosts with a different architecture [default: this binary]
    #[arg(long, value_name = "FILE", requires = "hosts", help_heading = "SSH")]
    pub agent_binary: Option<PathBuf>,
    /// Directory on the hosts for the binary and the node data [default: ~/.cache/stormglass]
    #[arg(long, value_name = "DIR", requires = "hosts", help_heading = "SSH")]
    pub remote_dir: Option<String>,
}

impl From<&LoginArgs> for SshOptions {
    fn from(args: &LoginArgs) -> Self {
        SshOptions {
            accept_new: args.accept_new_hosts,
            identities: args.identity.clone(),
            sudo: args.sudo,
            program: args.agent_binary.clone(),
            folder: args.remote_dir.clone(),
            ..SshOptions::default()
        }
    }
}
