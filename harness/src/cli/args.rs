//! What was typed. The second step, a validated plan, is [`Plan`](crate::plan::Plan).

mod histories;
mod suites;

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Parser, Subcommand, ValueEnum};

use crate::agent::HostClockUse;
use crate::nemesis::profile::Profile;
use crate::nemesis::{Grudge, Trigger};
use crate::world::ssh::SshHost;

pub use histories::{CheckArgs, ConvertArgs, ListArgs, Listing, OutputFormat, ReportArgs};
pub use suites::{MergeArgs, ServeArgs, SuiteArgs, shard};

#[doc(hidden)]
pub use crate::compat::commands::args::*;

/// Breaks distributed systems and judges what their clients saw.
#[derive(Debug, Parser)]
#[command(
    name = "stormglass",
    version,
    propagate_version = true,
    after_help = "Examples:\n  stormglass run raft-kv\n  stormglass run raft-kv --bug raft.leader-reads-locally --faults partition:primaries\n  stormglass check runs/latest\n\nExit codes: 0 valid, 1 invalid, 2 unknown, 3 safe but not recovered, 254 bad input, 255 harness failure, 130 interrupted."
)]
pub struct Cli {
    /// The command.
    #[command(subcommand)]
    pub command: Command,
}

/// The commands.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Deploy a system, break its world, judge what its clients saw
    #[command(
        after_help = "Examples:\n  stormglass run raft-kv\n  stormglass run raft-kv --bug raft.leader-reads-locally --faults partition:primaries\n  stormglass run redis --faults kill,disk:lose-unsynced --workload set\n  stormglass run etcd --nodes 3 --workload append --profile brutal\n  stormglass run redis --endpoint db1:6379\n  stormglass run raft-kv --schedule runs/latest/schedule.json --seed 7"
    )]
    Run(Box<RunArgs>),
    /// Run many times what a file has, and compare with what is expected
    #[command(
        after_help = "Examples:\n  stormglass suite ci/suites/smoke.toml --jobs 2\n  stormglass suite night.toml --shard 2/4 --budget 50m --retry-harness 1\n  stormglass suite night.toml --resume\n  stormglass suite night.toml --only \"redis/*\" --repeat 10 --keep always"
    )]
    Suite(SuiteArgs),
    /// Join the results of a suite's shards
    #[command(after_help = "Examples:\n  stormglass merge shard-*/suite-night --out runs/night")]
    Merge(MergeArgs),
    /// Judge a stored run, or a history file, again
    #[command(
        after_help = "Examples:\n  stormglass check runs/latest\n  stormglass check history.edn --model cas-register --report page.html\n  stormglass check store/test/latest --workload list-append -c serializable\n  stormglass check history.jsonl --model per-key-register --counterexample small.jsonl"
    )]
    Check(CheckArgs),
    /// Write a history in another format
    #[command(
        after_help = "Examples:\n  stormglass convert runs/latest --to edn --out history.edn\n  stormglass convert runs/latest --to edn --key r6 --out r6.edn"
    )]
    Convert(ConvertArgs),
    /// Show what there is to choose from
    #[command(
        after_help = "Examples:\n  stormglass list faults\n  stormglass list anomalies\n  stormglass list bugs --json"
    )]
    List(ListArgs),
    /// Write the HTML report of a stored run again
    #[command(after_help = "Examples:\n  stormglass report runs/latest")]
    Report(ReportArgs),
    /// Show all runs on a local web page
    #[command(
        after_help = "Examples:\n  stormglass serve\n  STORMGLASS_TOKEN=$(openssl rand -hex 16) stormglass serve runs --listen 0.0.0.0:7878"
    )]
    Serve(ServeArgs),
    /// Tell what this machine allows, and how to get what is missing
    #[command(after_help = "Examples:\n  stormglass doctor\n  stormglass doctor --node root@db1")]
    Doctor(DoctorArgs),
    /// Remove containers and networks of runs that were cut off
    #[command(after_help = "Examples:\n  stormglass clean --dry-run")]
    Clean(CleanArgs),
    /// Print a shell's completions, or write the man pages
    #[command(
        after_help = "Examples:\n  stormglass manual completions bash > /etc/bash_completion.d/stormglass\n  stormglass manual pages /usr/local/share/man/man1"
    )]
    Manual(ManualArgs),
    /// Run one of the systems under test as a server
    #[command(hide = true)]
    Node(NodeArgs),
    /// Live on another machine as the hands and eyes of a run, or clean up after such an agent
    #[command(hide = true)]
    Agent(AgentArgs),
    /// Measure the harness itself
    #[command(hide = true)]
    Bench(BenchArgs),
}

/// `stormglass run`.
#[derive(Debug, Clone, Args)]
pub struct RunArgs {
    /// The system under test (see `stormglass list targets`)
    pub target: String,
    /// The workload (see `stormglass list workloads`) [default: the target's first]
    #[arg(short, long, value_name = "NAME")]
    pub workload: Option<String>,
    /// Number of nodes [default: 5, or as many as the system can have]
    #[arg(short, long, value_name = "N")]
    pub nodes: Option<usize>,
    /// A server that is there already, `host:port`, instead of nodes of ours; once for each. For Redis and etcd; `--opt user`, `password`, `tls`, `prefix` say more
    #[arg(long, value_name = "ADDRESS", conflicts_with_all = ["nodes", "hosts", "backend", "image", "bug", "profile", "grudge", "when", "at_elections", "schedule", "pcap", "mtu", "require_faults"])]
    pub endpoint: Vec<String>,
    /// Number of clients: a number, or `2n` for two per node
    #[arg(short, long, default_value = "2n", value_name = "N")]
    pub concurrency: Concurrency,
    /// Operations per second over all clients; 0 for as many as they can
    #[arg(short, long, default_value_t = 1000.0, value_name = "OPS", allow_negative_numbers = true)]
    pub rate: f64,
    /// How long the load lasts; up to 60s more if the system recovers too slowly to meet every requested fault
    #[arg(short, long, default_value = "30s", value_parser = duration, value_name = "TIME")]
    pub time_limit: Duration,
    /// Faults, by comma: `partition`, `clock:strobe=200ms`, `disk:full@primaries`; `none`; `all` (see `stormglass list faults`) [default: partition, kill, pause]
    #[arg(short, long, value_name = "LIST")]
    pub faults: Option<String>,
    /// A storm with a name instead of a list of faults
    #[arg(long, value_enum, conflicts_with = "faults")]
    pub profile: Option<Profile>,
    /// The most faults at once [default: no limit; one of each class]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub max_faults: Option<u32>,
    /// Refuse to run if a fault that is asked for cannot happen here
    #[arg(long)]
    pub require_faults: bool,
    /// How long a fault of a class lasts, about, and a little more than the pause between two; `auto` is 5s, or less if the time limit is short
    #[arg(long, default_value = "auto", value_parser = duration_or_auto, value_name = "TIME")]
    pub fault_interval: Duration,
    /// Adds this partition to the faults: `n1:n2,n3;n2:n1` has n1 refuse what n2 and n3 send, n2 what n1 sends; `clients` is a name too
    #[arg(long, value_name = "GRUDGE")]
    pub grudge: Vec<Grudge>,
    /// Begin each fault at the moment when this is seen: `election`, `recovery` of a server, or `log:TEXT`, a text in a server's log
    #[arg(long, value_name = "EVENT")]
    pub when: Option<Trigger>,
    /// The same as `--when election`
    #[arg(long, conflicts_with = "when")]
    pub at_elections: bool,
    /// Replay this schedule instead of drawing one
    #[arg(long, value_name = "FILE", conflicts_with_all = ["faults", "profile", "max_faults", "grudge", "when", "at_elections"])]
    pub schedule: Option<PathBuf>,
    /// Seed of every choice of ours [default: drawn and printed]
    #[arg(long, value_name = "N")]
    pub seed: Option<u64>,
    /// Switch on a seeded bug (see `stormglass list bugs`); may be repeated
    #[arg(long, value_name = "NAME")]
    pub bug: Vec<String>,
    /// An option of the target or of the workload, `name=value` (see `stormglass list targets` and `list workloads`); may be repeated
    #[arg(long, value_name = "NAME=VALUE")]
    pub opt: Vec<String>,
    /// Where nodes live [default: ssh if hosts are named, docker if an image is, else local]
    #[arg(long, value_enum)]
    pub backend: Option<Place>,
    /// A host for a node: `user@host`, `user@host:2222`, `user@host,peer=10.0.0.1`; once for each node
    #[arg(long = "node", value_name = "HOST", conflicts_with = "nodes")]
    pub hosts: Vec<SshHost>,
    /// How to log in there.
    #[command(flatten)]
    pub login: LoginArgs,
    /// Let the clocks of the hosts themselves go wrong, and everything there with them; put right afterwards: where that of the server alone cannot, or `always`
    #[arg(long, value_enum, value_name = "WHEN", requires = "hosts", num_args = 0..=1, require_equals = true, default_missing_value = "needed")]
    pub allow_host_clock: Option<HostClockUse>,
    /// The container image that holds the system under test [default: one made of this program]
    #[arg(long, value_name = "NAME")]
    pub image: Option<String>,
    /// Capture what nodes send each other into this folder, a pcapng file for each
    #[arg(long, value_name = "DIR")]
    pub pcap: Option<PathBuf>,
    /// The longest packet between nodes, bytes [default: 1500]
    #[arg(long, value_name = "BYTES", value_parser = clap::value_parser!(u32).range(i64::from(crate::net::MIN_MTU)..=i64::from(crate::net::MAX_MTU)))]
    pub mtu: Option<u32>,
    /// Longest time for one call; it is indefinite then
    #[arg(long, default_value = "2s", value_parser = duration, value_name = "TIME")]
    pub op_timeout: Duration,
    /// How long the system may take to serve again after the faults
    #[arg(long, default_value = "20s", value_parser = duration, value_name = "TIME")]
    pub recovery_limit: Duration,
    /// Longest time for the checkers
    #[arg(long, default_value = "5m", value_parser = duration, value_name = "TIME")]
    pub check_limit: Duration,
    /// Where runs are stored
    #[arg(long, default_value = "runs", value_name = "DIR")]
    pub out: PathBuf,
    /// The result as one JSON object on standard output, everything else on standard error
    #[arg(long)]
    pub json: bool,
    /// Say more
    #[arg(short, long, conflicts_with = "quiet")]
    pub verbose: bool,
    /// Say nothing but the verdict
    #[arg(short, long)]
    pub quiet: bool,
}

/// `stormglass manual`.
#[derive(Debug, Args)]
pub struct ManualArgs {
    /// What of it.
    #[command(subcommand)]
    pub part: Manual,
}

/// What can be made of the command line.
#[derive(Debug, Subcommand)]
pub enum Manual {
    /// Print the completions for a shell
    Completions {
        /// Which.
        shell: clap_complete::Shell,
    },
    /// Write a man page for each command
    Pages {
        /// Where.
        dir: PathBuf,
    },
}

/// `stormglass doctor`.
#[derive(Debug, Args)]
pub struct DoctorArgs {
    /// As JSON
    #[arg(long)]
    pub json: bool,
    /// Ask this host instead, `user@host`, what can happen on a node there; may be repeated
    #[arg(long = "node", value_name = "HOST")]
    pub hosts: Vec<SshHost>,
    /// How to log in there.
    #[command(flatten)]
    pub login: LoginArgs,
    /// Tell what can happen on a node that is this machine
    #[arg(long, hide = true)]
    pub as_node: bool,
}

/// How hosts are used that a command names with `--node`.
#[derive(Debug, Clone, Args)]
pub struct LoginArgs {
    /// A key to log in with [default: those of ssh-agent, and your usual ones]
    #[arg(long, value_name = "FILE")]
    pub identity: Vec<PathBuf>,
    /// Remember hosts that are unknown, instead of refusing them
    #[arg(long)]
    pub accept_new_hosts: bool,
    /// Be root on the hosts, by `sudo`
    #[arg(long)]
    pub sudo: bool,
    /// The program that is brought to the hosts, for those with another processor [default: this one]
    #[arg(long, value_name = "FILE", requires = "hosts")]
    pub agent_binary: Option<PathBuf>,
    /// The folder on the hosts for the program and the nodes' files [default: ~/.cache/stormglass]
    #[arg(long, value_name = "DIR", requires = "hosts")]
    pub remote_dir: Option<String>,
}

/// `stormglass clean`.
#[derive(Debug, Args)]
pub struct CleanArgs {
    /// Remove what this run has, even if it is going on
    #[arg(long, value_name = "ID")]
    pub run: Option<String>,
    /// Remove what every run has, even those that are going on
    #[arg(long, conflicts_with = "run")]
    pub all: bool,
    /// Remove also the images that were made from this program
    #[arg(long)]
    pub images: bool,
    /// Only tell what would be removed
    #[arg(long)]
    pub dry_run: bool,
}

/// `stormglass node`.
#[derive(Debug, Args)]
pub struct NodeArgs {
    /// Which server.
    #[command(subcommand)]
    pub server: Server,
}

/// Servers that this binary contains.
#[derive(Debug, Subcommand)]
pub enum Server {
    /// The Raft key-value store
    RaftKv(raft_kv::server::Args),
    /// The quorum store
    QuorumKv(quorum_kv::server::Args),
    /// The store with a primary and backups
    PrimaryBackup(primary_backup::server::Args),
}

/// `stormglass agent`.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct AgentArgs {
    /// What else than to live.
    #[command(subcommand)]
    pub command: Option<AgentCommand>,
    /// How to live.
    #[command(flatten)]
    pub life: Option<AgentStartArgs>,
}

/// What an agent is told at its start.
#[derive(Debug, Args)]
pub struct AgentStartArgs {
    /// The node's folder, made at the beginning and removed at the end
    #[arg(long, value_name = "DIR")]
    pub dir: PathBuf,
    /// The node's name
    #[arg(long, value_name = "NAME")]
    pub name: String,
    /// Clean up and end when nothing was heard for this long
    #[arg(long, default_value = "5s", value_parser = duration, value_name = "TIME")]
    pub lease: Duration,
    /// The connection that no fault may cut, as sshd has it in SSH_CONNECTION
    #[arg(long, value_name = "ADDRESSES")]
    pub spare: Option<String>,
    /// Let the machine's own clock go wrong
    #[arg(long, value_enum, value_name = "WHEN")]
    pub host_clock: Option<HostClockUse>,
}

/// What can be done about agents.
#[derive(Debug, Subcommand)]
pub enum AgentCommand {
    /// End the agent of a folder, if it lives, and remove everything that it has left
    Clean {
        /// The folder.
        #[arg(long, value_name = "DIR")]
        dir: PathBuf,
    },
    /// Put the machine's clock right, as an agent has noted it
    #[command(hide = true)]
    MendClock {
        /// The start of the machine that the note is of.
        #[arg(long)]
        boot: String,
        /// What a clock that is right shows beyond the time since that start.
        #[arg(long, allow_negative_numbers = true)]
        ahead_ns: i64,
    },
}

/// `stormglass bench`.
#[derive(Debug, Args)]
pub struct BenchArgs {
    /// What to measure.
    #[command(subcommand)]
    pub what: Bench,
}

/// What can be measured.
#[derive(Debug, Subcommand)]
pub enum Bench {
    /// Generator, workers and recorder against a client that answers at once
    Noop {
        /// How long.
        #[arg(long, default_value = "5s", value_parser = duration)]
        time_limit: Duration,
        /// Number of clients.
        #[arg(long, default_value_t = 100)]
        concurrency: u32,
    },
    /// The same against a TCP echo server on the loopback interface
    Echo {
        /// How long.
        #[arg(long, default_value = "5s", value_parser = duration)]
        time_limit: Duration,
        /// Number of clients.
        #[arg(long, default_value_t = 100)]
        concurrency: u32,
    },
    /// What the network between nodes costs, and how well it keeps to delay and loss
    Network {
        /// As JSON.
        #[arg(long)]
        json: bool,
    },
    /// What reading the time costs in a process whose clock is in our hands
    Clock {
        /// Be such a process.
        #[arg(long, hide = true)]
        caller: bool,
    },
    /// The disk layer beside the directory that it lies over
    #[command(hide = true)]
    Disk,
}

/// Where nodes live.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Place {
    /// Sandboxed processes on this machine
    Local,
    /// Containers
    Docker,
    /// Real hosts, named with --node
    Ssh,
    /// Servers that are there already, named with --endpoint
    #[value(skip)]
    Endpoints,
}

/// How many clients: a number, or so many per node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Concurrency {
    /// That many.
    Clients(u32),
    /// That many for each node.
    PerNode(u32),
}

impl std::str::FromStr for Concurrency {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (digits, per_node) = match text.strip_suffix('n') {
            Some(digits) => (digits, true),
            None => (text, false),
        };
        let count: u32 = digits
            .parse()
            .map_err(|_| format!("`{text}` is no number of clients; write `10`, or `2n` for two per node"))?;
        if count == 0 {
            return Err("at least one client is needed; write `10`, or `2n` for two per node".to_owned());
        }
        Ok(if per_node { Concurrency::PerNode(count) } else { Concurrency::Clients(count) })
    }
}

/// `200ms`, `30s`, `5m`, `1h`.
pub fn duration(text: &str) -> Result<Duration, String> {
    let bad = || format!("`{text}` is no time; write a number with a unit: `500ms`, `30s`, `5m`, `1h`");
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
        return Err(format!("`{text}` is out of range; between 1ms and 24h make sense"));
    }
    Ok(Duration::from_secs_f64(seconds))
}

/// A time, or zero for `auto`.
fn duration_or_auto(text: &str) -> Result<Duration, String> {
    if text == "auto" { Ok(Duration::ZERO) } else { duration(text) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }

    #[test]
    fn times_and_numbers_of_clients() {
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
