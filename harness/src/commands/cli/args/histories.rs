//! The arguments of `check`, `convert`, `list` and `report`.

use std::path::PathBuf;
use std::time::Duration;

use checkers::formats::Format;
use clap::{Args, ValueEnum};

use crate::engine::flags::duration;

/// The arguments of `stormglass check`.
#[derive(Debug, Args)]
pub struct CheckArgs {
    /// Run directory, Jepsen test directory, history file, or `-` for stdin
    pub path: PathBuf,
    /// Check against this model (see `stormglass list models`); checks linearizability unless
    /// --consistency is given
    #[arg(long, value_name = "NAME", conflicts_with_all = ["workload", "checker"], help_heading = "What to check")]
    pub model: Option<String>,
    /// Use the checkers of this workload, workload file or TARGET.toml:NAME; also accepts a checker name
    /// [default: the run's workload]
    #[arg(short, long, value_name = "NAME", help_heading = "What to check")]
    pub workload: Option<String>,
    /// Use this checker (see `stormglass list checkers`)
    #[arg(long, value_name = "NAME", conflicts_with = "workload", help_heading = "What to check")]
    pub checker: Option<String>,
    /// Consistency models to check, comma-separated (see `stormglass list consistency`) [default:
    /// strict-serializable for transactions, linearizable for a model]
    #[arg(short, long, value_name = "MODEL", value_delimiter = ',', help_heading = "What to check")]
    pub consistency: Vec<String>,
    /// Anomalies to prohibit regardless of --consistency, comma-separated, such as `G0,lost-update`
    #[arg(long, value_name = "NAME", value_delimiter = ',', help_heading = "Transactions")]
    pub anomalies: Vec<String>,
    /// Format of the history file (see `stormglass list formats`) [default: auto-detect]
    #[arg(long, value_name = "NAME")]
    pub format: Option<Format>,
    /// Also search for a proof or refutation of snapshot isolation or serializability; the result may be
    /// unknown
    #[arg(long, help_heading = "Transactions")]
    pub prove: bool,
    /// For rw-register: assume that writes follow reads, so a transaction overwrites the version of a
    /// key that it read
    #[arg(long, help_heading = "Transactions")]
    pub wfr_keys: bool,
    /// For rw-register: assume that each key is sequentially consistent
    #[arg(long, help_heading = "Transactions")]
    pub sequential_keys: bool,
    /// For rw-register: assume that each key is linearizable
    #[arg(long, help_heading = "Transactions")]
    pub linearizable_keys: bool,
    /// For bank: expected sum of all balances [default: inferred]
    #[arg(long, value_name = "N", allow_negative_numbers = true, help_heading = "Other checkers")]
    pub total_amount: Option<i64>,
    /// For bank: allow negative balances
    #[arg(long, help_heading = "Other checkers")]
    pub negative_balances: bool,
    /// For long-fork: number of keys in a group [default: any]
    #[arg(long, value_name = "N", help_heading = "Other checkers")]
    pub group_size: Option<usize>,
    /// For staleness: require each read to return one of the K latest versions [default: measure only]
    #[arg(long, value_name = "K", help_heading = "Other checkers")]
    pub max_k: Option<usize>,
    /// For staleness: how long after being overwritten a value may still be read [default: measure only]
    #[arg(long, value_parser = duration, value_name = "TIME", help_heading = "Other checkers")]
    pub max_stale: Option<Duration>,
    /// Time limit for checking the history
    #[arg(long, default_value = "5m", value_parser = duration, value_name = "TIME")]
    pub check_limit: Duration,
    /// Write an HTML report to FILE
    #[arg(long, value_name = "FILE", help_heading = "Output")]
    pub report: Option<PathBuf>,
    /// Write the smallest non-linearizable part of the history to FILE
    #[arg(long, value_name = "FILE", help_heading = "Output")]
    pub counterexample: Option<PathBuf>,
    /// Print the result as JSON
    #[arg(long, help_heading = "Output")]
    pub json: bool,
}

/// The arguments of `stormglass convert`.
#[derive(Debug, Args)]
pub struct ConvertArgs {
    /// Run directory, history file, or `-` for stdin
    pub path: PathBuf,
    /// Output format
    #[arg(long, value_enum, value_name = "FORMAT")]
    pub to: OutputFormat,
    /// Keep only the operations on KEY and strip the key from their values, for single-object checkers
    /// such as Knossos
    #[arg(long, value_name = "KEY")]
    pub key: Option<String>,
    /// Input format (see `stormglass list formats`) [default: auto-detect]
    #[arg(long, value_name = "NAME")]
    pub format: Option<Format>,
    /// Output file [default: stdout]
    #[arg(short, long, value_name = "FILE")]
    pub out: Option<PathBuf>,
}

/// The output formats of `stormglass convert`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum OutputFormat {
    /// Stormglass's format, one JSON object per line
    Jsonl,
    /// Jepsen's format, for Elle and Knossos
    Edn,
}

/// The arguments of `stormglass list`.
#[derive(Debug, Args)]
pub struct ListArgs {
    /// What to list [default: everything]
    #[arg(value_enum)]
    pub what: Option<Listing>,
    /// Print the list as JSON
    #[arg(long)]
    pub json: bool,
}

/// The topics of `stormglass list`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Listing {
    /// Systems under test, with their options
    Targets,
    /// Workloads, with their options
    Workloads,
    /// Faults and their parameters
    Faults,
    /// Seeded bugs
    Bugs,
    /// Models for `check --model`
    Models,
    /// Checkers for `check --checker`
    Checkers,
    /// Anomalies that the checkers report
    Anomalies,
    /// Consistency models for `check --consistency`
    Consistency,
    /// History formats for `check --format`
    Formats,
}

/// The arguments of `stormglass report`.
#[derive(Debug, Args)]
pub struct ReportArgs {
    /// Directory of the run
    pub run: PathBuf,
}
