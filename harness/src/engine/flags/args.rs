//! The arguments of `run`. The doc comments here are the help text.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use machines::agent::HostClockUse;
use machines::backend::ssh::{SshHost, SshOptions};
use network::Partition;

use crate::compat::backend::BackendKind;
use crate::faults::Trigger;
use crate::faults::profile::Profile;

/// The arguments of `stormglass run`.
#[derive(Debug, Clone, Args)]
pub struct RunArgs {
    /// System to test: a built-in target (see `stormglass list targets`) or the path of a target file
    pub target: String,
    /// Workload to run: a name (see `stormglass list workloads`) or the path of a workload file
    /// [default: the target's first workload]
    #[arg(short, long, value_name = "NAME", help_heading = "Workload")]
    pub workload: Option<String>,
    /// Number of nodes [default: 5, or the nearest number that the target supports]
    #[arg(short, long, value_name = "N", help_heading = "Cluster")]
    pub nodes: Option<usize>,
    /// Test a running Redis or etcd instead of starting nodes: HOST:PORT, a URL, a socket path, a
    /// comma-separated list, or `env:NAME` (repeatable)
    ///
    /// Without a value, reads REDIS_URL or ETCDCTL_ENDPOINTS. The other servers of the system are
    /// discovered. Configure the connection with options such as `user`, `password`, `tls`, `sentinel` and
    /// `discover`, for example `--opt password=env:DB_PASSWORD`.
    #[arg(long, value_name = "ADDRESS", num_args = 0..=1, default_missing_value = targets::endpoints::FROM_ENVIRONMENT, conflicts_with_all = ["nodes", "hosts", "backend", "image", "bug", "when", "at_elections", "pcap", "mtu"], help_heading = "Cluster")]
    pub endpoint: Vec<String>,
    /// Number of clients: `10` in total, or `2n` for two per node
    #[arg(short, long, default_value = "2n", value_name = "N", help_heading = "Workload")]
    pub concurrency: Concurrency,
    /// Operations per second across all clients; 0 means unlimited
    #[arg(
        short,
        long,
        default_value_t = 1000.0,
        value_name = "OPS",
        allow_negative_numbers = true,
        help_heading = "Workload"
    )]
    pub rate: f64,
    /// Duration of the workload, such as `500ms`, `30s` or `5m`
    ///
    /// The workload runs up to 60s longer if the system recovers too slowly for every requested fault to
    /// be injected in time.
    #[arg(short, long, default_value = "30s", value_parser = duration, value_name = "TIME", help_heading = "Workload")]
    pub time_limit: Duration,
    /// Faults to inject: a comma-separated list, `all` or `none` [default: partition,kill,pause]
    ///
    /// Write each fault as `CLASS[:VARIETY][=AMOUNT][@NODES]`, for example `kill`, `clock:strobe=200ms`
    /// or `disk:full@primaries`. See `stormglass list faults`.
    #[arg(short, long, value_name = "LIST", help_heading = "Faults")]
    pub faults: Option<String>,
    /// Use a predefined set of faults instead of --faults
    #[arg(long, value_enum, conflicts_with = "faults", help_heading = "Faults")]
    pub profile: Option<Profile>,
    /// Maximum number of faults active at once [default: one per class]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..), help_heading = "Faults")]
    pub max_faults: Option<u32>,
    /// Exit with an error before the run if a requested fault is unavailable
    #[arg(long, help_heading = "Faults")]
    pub require_faults: bool,
    /// Average duration of a fault
    ///
    /// The pause between two faults of one class is slightly shorter. `auto` means 5s, or less if the
    /// time limit is short.
    #[arg(long, default_value = "auto", value_parser = duration_or_auto, value_name = "TIME", help_heading = "Faults")]
    pub fault_interval: Duration,
    /// Inject a custom partition, such as `n1:n2,n3;n2:n1` (repeatable)
    ///
    /// In this example, n1 drops packets from n2 and n3, and n2 drops packets from n1. Use `clients` in
    /// place of a node name to cut off the clients.
    #[arg(long = "partition", alias = "grudge", value_name = "LINKS", help_heading = "Faults")]
    pub grudge: Vec<Partition>,
    /// Delay each fault until an event: `election`, `recovery` (a server restarts) or `log:TEXT` (a
    /// server logs TEXT)
    #[arg(long, value_name = "EVENT", help_heading = "Faults")]
    pub when: Option<Trigger>,
    /// Same as `--when election`
    #[arg(long, conflicts_with = "when", help_heading = "Faults")]
    pub at_elections: bool,
    /// Replay the faults in a schedule file instead of generating them
    #[arg(long, value_name = "FILE", conflicts_with_all = ["faults", "profile", "max_faults", "grudge", "when", "at_elections"], help_heading = "Faults")]
    pub schedule: Option<PathBuf>,
    /// Seed for the workload and the faults [default: random]
    ///
    /// A seed repeats a simulated run exactly. On real nodes, it does not control thread scheduling, so
    /// reproducing a violation may take several runs.
    #[arg(long, value_name = "N")]
    pub seed: Option<u64>,
    /// Enable a seeded bug (repeatable; see `stormglass list bugs`)
    #[arg(long, value_name = "NAME", help_heading = "Cluster")]
    pub bug: Vec<String>,
    /// Set a target or workload option (repeatable; see `stormglass list targets` and
    /// `stormglass list workloads`)
    #[arg(long, value_name = "NAME=VALUE")]
    pub opt: Vec<String>,
    /// Where to run the nodes [default: ssh with --node, docker with --image, otherwise local]
    #[arg(long, value_enum, help_heading = "Cluster")]
    pub backend: Option<BackendKind>,
    /// Run a node on this SSH host (repeat for each node)
    ///
    /// Write `user@host`, `user@host:2222`, or `user@host,peer=10.0.0.1` if the other nodes reach the
    /// host at a different address.
    #[arg(long = "node", value_name = "HOST", conflicts_with = "nodes", help_heading = "SSH")]
    pub hosts: Vec<SshHost>,
    /// The SSH settings for `hosts`.
    #[command(flatten)]
    pub login: LoginArgs,
    /// Allow clock faults to change a host's system clock
    ///
    /// This affects every process on the host. Stormglass restores the clock afterwards. Without a
    /// value, the flag means `needed`.
    #[arg(long, value_enum, value_name = "WHEN", requires = "hosts", num_args = 0..=1, require_equals = true, default_missing_value = "needed", help_heading = "SSH")]
    pub allow_host_clock: Option<HostClockUse>,
    /// Docker image that contains the system under test [default: an image built from this binary]
    #[arg(long, value_name = "NAME", help_heading = "Cluster")]
    pub image: Option<String>,
    /// MTU of the network between local nodes [default: 1500]
    #[arg(long, value_name = "BYTES", value_parser = clap::value_parser!(u32).range(i64::from(network::MIN_MTU)..=i64::from(network::MAX_MTU)), help_heading = "Cluster")]
    pub mtu: Option<u32>,
    /// Timeout for one operation; after it, the outcome is unknown
    #[arg(long, default_value = "2s", value_parser = duration, value_name = "TIME", help_heading = "Workload")]
    pub op_timeout: Duration,
    /// Time allowed for the system to recover after all faults are healed
    #[arg(long, default_value = "20s", value_parser = duration, value_name = "TIME", help_heading = "Checking")]
    pub recovery_limit: Duration,
    /// Time limit for checking the history
    #[arg(long, default_value = "5m", value_parser = duration, value_name = "TIME", help_heading = "Checking")]
    pub check_limit: Duration,
    /// Directory in which to store the run
    #[arg(long, default_value = "runs", value_name = "DIR", help_heading = "Output")]
    pub out: PathBuf,
    /// Capture the traffic between local nodes in DIR, one pcapng file per node
    #[arg(long, value_name = "DIR", help_heading = "Output")]
    pub pcap: Option<PathBuf>,
    /// Print the result as JSON to stdout, and all other output to stderr
    #[arg(long, help_heading = "Output")]
    pub json: bool,
    /// Also print the harness log
    #[arg(short, long, conflicts_with = "quiet", help_heading = "Output")]
    pub verbose: bool,
    /// Print only the verdict
    #[arg(short, long, help_heading = "Output")]
    pub quiet: bool,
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

/// The number of clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Concurrency {
    /// A total for the whole cluster.
    Clients(u32),
    /// A number for each node.
    PerNode(u32),
}

impl std::str::FromStr for Concurrency {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (digits, per_node) = match text.strip_suffix('n') {
            Some(digits) => (digits, true),
            None => (text, false),
        };
        let count: u32 = digits.parse().map_err(|_| {
            format!("`{text}` is not a number of clients; write `10`, or `2n` for two per node")
        })?;
        if count == 0 {
            return Err("at least one client is needed; write `10`, or `2n` for two per node".to_owned());
        }
        Ok(if per_node { Concurrency::PerNode(count) } else { Concurrency::Clients(count) })
    }
}

/// Parses a duration such as `200ms`, `30s`, `5m` or `1h`.
pub fn duration(text: &str) -> Result<Duration, String> {
    let bad =
        || format!("`{text}` is not a duration; write a number with a unit: `500ms`, `30s`, `5m`, `1h`");
    let split = text.find(|c: char| !c.is_ascii_digit() && c != '.').ok_or_else(bad)?;
    let (number, unit) = text.split_at(split);
    let number: f64 = number.parse().map_err(|_| bad())?;
    let seconds = match unit {
        "ms" => number / 1000.0,
        "s" => number,
        "m" => number * 60.0,
        "h" => number * 3600.0,
        _ => return Err(bad()),
    };
    if seconds <= 0.0 || seconds > 86_400.0 {
        return Err(format!("`{text}` is out of range; use a duration between 1ms and 24h"));
    }
    Ok(Duration::from_secs_f64(seconds))
}

/// Parses a duration, or `auto` as zero.
fn duration_or_auto(text: &str) -> Result<Duration, String> {
    if text == "auto" { Ok(Duration::ZERO) } else { duration(text) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_durations_and_concurrency() {
        assert_eq!(duration("250ms"), Ok(Duration::from_millis(250)));
        assert_eq!(duration("1.5m"), Ok(Duration::from_secs(90)));
        for bad in ["5x", "5", "s", "", "-1s", "0s", "99999h", "1e3s"] {
            assert!(duration(bad).is_err(), "{bad}");
        }
        assert_eq!("2n".parse(), Ok(Concurrency::PerNode(2)));
        assert_eq!("10".parse(), Ok(Concurrency::Clients(10)));
        for bad in ["", "n", "0", "0n", "-1", "2m"] {
            assert!(bad.parse::<Concurrency>().is_err(), "{bad}");
        }
    }
}
