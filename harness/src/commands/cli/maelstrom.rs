//! The arguments of `maelstrom`. They have the names and defaults of Maelstrom's.

use std::path::PathBuf;

use clap::{Args, Subcommand};

/// Test a program for Maelstrom, with the flags of Maelstrom
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  stormglass maelstrom test -w echo --bin ./echo.py --time-limit 5
  stormglass maelstrom test -w lin-kv --bin ./raft --node-count 3 --concurrency 4n --nemesis partition
  stormglass hunt maelstrom --opt bin=./raft -w lin-kv

A link named `maelstrom` to this program runs this command.")]
pub(crate) struct MaelstromArgs {
    #[command(subcommand)]
    pub(crate) command: MaelstromCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum MaelstromCommand {
    /// Run a workload on a program and check the result
    Test(Box<TestArgs>),
    /// Check the latest run in store/ again
    Analyze,
    /// Serve a web page with the runs in store/
    Serve {
        /// Port to listen on
        #[arg(short, long, default_value_t = 8080)]
        port: u16,
        /// Address to listen on; a non-loopback address needs $STORMGLASS_TOKEN
        #[arg(short = 'b', long, default_value = "127.0.0.1")]
        host: std::net::IpAddr,
    },
}

const EXTRAS_HEADING: &str = "Beyond Maelstrom";

#[derive(Debug, Args)]
#[command(args_override_self = true)]
pub(crate) struct TestArgs {
    /// The program of each node
    #[arg(long, value_name = "FILE")]
    pub(crate) bin: String,
    /// Arguments for the program
    pub(crate) args: Vec<String>,
    /// The workload
    #[arg(short, long, default_value = "lin-kv", value_name = "NAME", value_parser = [
        "broadcast", "echo", "g-counter", "g-set", "kafka", "lin-kv", "pn-counter", "txn-list-append", "txn-rw-register", "unique-ids",
    ])]
    pub(crate) workload: String,
    /// Number of nodes, named from n0 [default: 5, named n1 to n5]
    #[arg(long, value_name = "N")]
    pub(crate) node_count: Option<usize>,
    /// Names of the nodes, separated by commas (repeatable)
    #[arg(short, long, visible_alias = "node", value_delimiter = ',', value_name = "NAMES")]
    pub(crate) nodes: Vec<String>,
    /// File with the names of further nodes, one on each line
    #[arg(long, value_name = "FILE")]
    pub(crate) nodes_file: Option<PathBuf>,
    /// Number of clients: `10` in total, or `2n` for two per node
    #[arg(long, default_value = "1n", value_name = "N")]
    pub(crate) concurrency: String,
    /// Requests per second across all clients; 0 only lets the nodes run, and gives no verdict
    #[arg(long, default_value_t = 5.0, value_name = "N")]
    pub(crate) rate: f64,
    /// Duration of the workload
    #[arg(long, default_value = "60", value_name = "SECONDS", value_parser = seconds)]
    pub(crate) time_limit: f64,
    /// Number of runs; they end at the first that fails
    #[arg(long, default_value_t = 1, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) test_count: u32,
    /// Faults, separated by commas
    #[arg(long, value_delimiter = ',', value_name = "FAULTS", value_parser = ["partition", "kill", "pause"])]
    pub(crate) nemesis: Vec<String>,
    /// Average duration of a fault
    #[arg(long, default_value = "10", value_name = "SECONDS", value_parser = seconds)]
    pub(crate) nemesis_interval: f64,
    /// Mean delay between nodes and to services [default: 0]
    #[arg(long, value_name = "MS")]
    pub(crate) latency: Option<String>,
    /// Its distribution: constant (default), uniform or exponential
    #[arg(long, value_name = "NAME")]
    pub(crate) latency_dist: Option<String>,
    /// For broadcast: grid (default), line, total, tree, tree2, tree3 or tree4
    #[arg(long, value_name = "NAME")]
    pub(crate) topology: Option<String>,
    /// Share of the requests that must succeed: `total`, or 0 to 1
    #[arg(long, value_name = "SHARE")]
    pub(crate) availability: Option<String>,
    /// Isolation levels to check, separated by commas [default: strict-serializable]
    #[arg(long, value_name = "LEVELS")]
    pub(crate) consistency_models: Option<String>,
    /// Number of keys in use at once, for transactions and kafka
    #[arg(long, value_name = "N")]
    pub(crate) key_count: Option<u32>,
    /// Most steps in a transaction
    #[arg(long, default_value_t = 4, value_name = "N")]
    pub(crate) max_txn_length: u32,
    /// Writes after which a key is retired
    #[arg(long, default_value_t = 16, value_name = "N")]
    pub(crate) max_writes_per_key: u32,
    /// Print the standard error of the nodes
    #[arg(long)]
    pub(crate) log_stderr: bool,
    /// Print every message that is sent
    #[arg(long)]
    pub(crate) log_net_send: bool,
    /// Print every message that arrives
    #[arg(long)]
    pub(crate) log_net_recv: bool,
    /// Flags of Jepsen that change nothing here.
    #[arg(long, hide = true, aliases = ["leave-db-running", "logging-json", "strict-host-key-checking"])]
    no_ssh: bool,
    /// The same, with a value.
    #[arg(long, hide = true, aliases = ["password", "ssh-private-key"])]
    username: Option<String>,

    /// Further faults, such as `network:duplicate,clock` (see `stormglass list faults`)
    #[arg(short, long, value_name = "LIST", help_heading = EXTRAS_HEADING)]
    pub(crate) faults: Option<String>,
    /// Set an option, such as a stricter `promise` (repeatable; see `stormglass list workloads`)
    #[arg(long, value_name = "NAME=VALUE", help_heading = EXTRAS_HEADING)]
    pub(crate) opt: Vec<String>,
    /// Seed for the workload, the faults and the latencies [default: random]
    #[arg(long, value_name = "N", help_heading = EXTRAS_HEADING)]
    pub(crate) seed: Option<u64>,
    /// Run to the end even after a violation is proven
    #[arg(long, help_heading = EXTRAS_HEADING)]
    pub(crate) keep_going: bool,
    /// Write a JUnit report to FILE
    #[arg(long, value_name = "FILE", help_heading = EXTRAS_HEADING)]
    pub(crate) junit: Option<PathBuf>,
}

fn seconds(text: &str) -> Result<f64, durations::DurationError> {
    durations::parse_or_seconds(text, durations::POSITIVE).map(|time| time.as_secs_f64())
}
