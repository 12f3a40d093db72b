//! The arguments of `suite`, `merge` and `serve`.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use clap::builder::TypedValueParser as _;
use results::suite::Shard;

use crate::engine::flags::duration;

/// The maximum number of parallel runs. Each needs a thread and a cluster.
const MAX_JOBS: usize = 1_024;
/// The maximum number of shards.
pub(crate) const MAX_SHARDS: usize = 10_000;

/// The arguments of `stormglass suite`.
#[derive(Debug, Args)]
pub struct SuiteArgs {
    /// Suite file, such as `ci/suites/smoke.toml`
    pub file: PathBuf,
    /// Run only the cases whose names match this glob, such as `raft.*` (repeatable)
    #[arg(long, value_name = "PATTERN")]
    pub only: Vec<glob::Pattern>,
    /// Number of seeds per case [default: from the suite file]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..).map(|n| n as usize))]
    pub runs: Option<usize>,
    /// Run each seed N times, to measure how often a result occurs
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..).map(|n| n as usize))]
    pub repeat: Option<usize>,
    /// Number of control runs per case [default: from the suite file]
    #[arg(long, value_name = "N")]
    pub controls: Option<usize>,
    /// Number of runs to execute in parallel
    #[arg(short, long, default_value_t = 1, value_name = "N", value_parser = clap::value_parser!(u64).range(..=MAX_JOBS as u64).map(|n| n as usize))]
    pub jobs: usize,
    /// Run one shard of the suite: `2/4` is the second of four; combine the results with
    /// `stormglass merge`
    #[arg(long, value_parser = shard, value_name = "I/N")]
    pub shard: Option<Shard>,
    /// Time budget for the suite; every case runs once before any runs twice, and runs that would
    /// exceed the budget are skipped
    #[arg(long, value_parser = duration, value_name = "TIME")]
    pub budget: Option<Duration>,
    /// When to keep the files of a run
    #[arg(long, value_enum, default_value = "on-failure", value_name = "WHEN")]
    pub keep: Keep,
    /// Retry a run up to N times if the harness fails; a run that found a violation is never retried
    #[arg(long, default_value_t = 0, value_name = "N")]
    pub retry_harness: usize,
    /// Continue an interrupted suite
    #[arg(long)]
    pub resume: bool,
    /// List the cases without running them
    #[arg(long)]
    pub list: bool,
    /// Directory in which to store the results
    #[arg(long, default_value = "runs", value_name = "DIR")]
    pub out: PathBuf,
    /// Print the results as JSON
    #[arg(long)]
    pub json: bool,
}

/// When to keep the files of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Keep {
    /// Keep runs with an unexpected result
    OnFailure,
    /// Keep every run
    Always,
    /// Keep no runs
    Never,
}

/// The arguments of `stormglass merge`.
#[derive(Debug, Args)]
pub struct MergeArgs {
    /// Directories to search for the results of shards, or `results.json` files
    #[arg(required = true, value_name = "DIR")]
    pub results: Vec<PathBuf>,
    /// Directory in which to store the combined results
    #[arg(long, default_value = "runs/merged", value_name = "DIR")]
    pub out: PathBuf,
    /// Print the results as JSON
    #[arg(long)]
    pub json: bool,
}

/// The arguments of `stormglass serve`.
#[derive(Debug, Args)]
pub struct ServeArgs {
    /// Directory that contains the runs
    #[arg(default_value = "runs")]
    pub dir: PathBuf,
    /// Address to listen on; a non-loopback address requires a token
    #[arg(long, default_value = "127.0.0.1:7878", value_name = "ADDRESS")]
    pub listen: SocketAddr,
    /// Access token that visitors must present [default: $STORMGLASS_TOKEN]
    #[arg(long, value_name = "TEXT")]
    pub token: Option<String>,
}

/// Parses a shard such as `2/4`.
pub fn shard(text: &str) -> Result<Shard, String> {
    let parts =
        text.split_once('/').and_then(|(index, count)| Some((index.parse().ok()?, count.parse().ok()?)));
    match parts {
        Some((_, count)) if count > MAX_SHARDS => Err(format!("a suite has at most {MAX_SHARDS} shards")),
        Some((index, count)) if 1 <= index && index <= count => Ok(Shard { index, count }),
        _ => Err(format!("`{text}` is not a shard; write `2/4` for the second of four")),
    }
}
