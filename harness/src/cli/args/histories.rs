//! What is typed for histories that are there already, and for what there is to judge them by.

use std::path::PathBuf;
use std::time::Duration;

use checkers::formats::Format;
use clap::{Args, ValueEnum};

use super::duration;

/// `stormglass check`.
#[derive(Debug, Args)]
pub struct CheckArgs {
    /// A run's directory, a test in Jepsen's store, a history in any known format, or `-` for standard input
    pub path: PathBuf,
    /// Check this model (see `stormglass list models`), for linearizability unless --consistency says otherwise
    #[arg(long, value_name = "NAME", conflicts_with_all = ["workload", "checker"])]
    pub model: Option<String>,
    /// Use this workload's checkers, or this checker [default: the run's own]
    #[arg(short, long, value_name = "NAME")]
    pub workload: Option<String>,
    /// Use this checker (see `stormglass list checkers`)
    #[arg(long, value_name = "NAME", conflicts_with = "workload")]
    pub checker: Option<String>,
    /// Consistency models that should hold, by comma (see `stormglass list consistency`): of transactions [default: strict-serializable]; of a model [default: linearizable]
    #[arg(short, long, value_name = "MODEL", value_delimiter = ',')]
    pub consistency: Vec<String>,
    /// Anomalies that should not occur, whatever the consistency models say, by comma: `G0`, `lost-update`
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    pub anomalies: Vec<String>,
    /// The format of the file (see `stormglass list formats`) [default: detected]
    #[arg(long, value_name = "NAME")]
    pub format: Option<Format>,
    /// Decide snapshot isolation and serializability by search as well: proved, refuted or unknown
    #[arg(long)]
    pub prove: bool,
    /// Registers of transactions: whoever read a version and wrote the key has overwritten that version
    #[arg(long)]
    pub wfr_keys: bool,
    /// Registers of transactions: each key by itself is sequentially consistent
    #[arg(long)]
    pub sequential_keys: bool,
    /// Registers of transactions: each key by itself is linearizable
    #[arg(long)]
    pub linearizable_keys: bool,
    /// Bank: the sum of all balances [default: inferred]
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    pub total_amount: Option<i64>,
    /// Bank: balances may be below zero
    #[arg(long)]
    pub negative_balances: bool,
    /// Long fork: how many keys a group has [default: any number]
    #[arg(long, value_name = "N")]
    pub group_size: Option<usize>,
    /// Staleness: how many versions a read may be behind, where 1 is none [default: only measured]
    #[arg(long, value_name = "K")]
    pub max_k: Option<usize>,
    /// Staleness: for how long what a read finds may have been overwritten [default: only measured]
    #[arg(long, value_parser = duration, value_name = "TIME")]
    pub max_stale: Option<Duration>,
    /// Longest time for the checkers
    #[arg(long, default_value = "5m", value_parser = duration, value_name = "TIME")]
    pub check_limit: Duration,
    /// Write an HTML report of the history and the verdict to this file
    #[arg(long, value_name = "FILE")]
    pub report: Option<PathBuf>,
    /// Write the smallest part of the history that is still not linearizable to this file, as a history of its own
    #[arg(long, value_name = "FILE")]
    pub counterexample: Option<PathBuf>,
    /// The result as one JSON object on standard output
    #[arg(long)]
    pub json: bool,
}

/// `stormglass convert`.
#[derive(Debug, Args)]
pub struct ConvertArgs {
    /// A run's directory, a history in any known format, or `-` for standard input
    pub path: PathBuf,
    /// The format to write
    #[arg(long, value_enum, value_name = "FORMAT")]
    pub to: OutputFormat,
    /// Only the operations on this key, with the key taken off: what Knossos reads, which knows one object
    #[arg(long, value_name = "KEY")]
    pub key: Option<String>,
    /// The format of the file [default: detected]
    #[arg(long, value_name = "NAME")]
    pub format: Option<Format>,
    /// Where to write [default: standard output]
    #[arg(short, long, value_name = "FILE")]
    pub out: Option<PathBuf>,
}

/// Formats that can be written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum OutputFormat {
    /// Our own, a JSON object per line
    Jsonl,
    /// Jepsen's, for Elle and Knossos
    Edn,
}

/// `stormglass list`.
#[derive(Debug, Args)]
pub struct ListArgs {
    /// What to list [default: everything]
    #[arg(value_enum)]
    pub what: Option<Listing>,
    /// As JSON
    #[arg(long)]
    pub json: bool,
}

/// What can be listed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Listing {
    /// Systems under test, with their options
    Targets,
    /// Kinds of load
    Workloads,
    /// Faults and their parameters
    Faults,
    /// Seeded bugs
    Bugs,
    /// Models for `check --model`
    Models,
    /// Checkers for `check --checker`
    Checkers,
    /// What checkers can find to be wrong, and what it means
    Anomalies,
    /// Consistency models for `check --consistency`
    Consistency,
    /// Formats of histories for `check --format`
    Formats,
}

/// `stormglass report`.
#[derive(Debug, Args)]
pub struct ReportArgs {
    /// A run's directory
    pub run: PathBuf,
}
