//! What is typed for many runs: suites, their shards, all of them on a page.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use clap::builder::TypedValueParser as _;
use results::suite::Shard;

use super::duration;
use crate::suite::Keep;
use crate::suite::limits::{MAX_CASES, MAX_JOBS};

/// `stormglass suite`.
#[derive(Debug, Args)]
pub struct SuiteArgs {
    /// The suite, such as `ci/suites/bugs.toml`
    pub file: PathBuf,
    /// Only cases with such a name: `raft.*`; may be repeated
    #[arg(long, value_name = "PATTERN")]
    pub only: Vec<glob::Pattern>,
    /// How many seeds each case runs with [default: as the suite has it]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..).map(|n| n as usize))]
    pub runs: Option<usize>,
    /// How often each run is done, with the same seed, to know a rate
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..).map(|n| n as usize))]
    pub repeat: Option<usize>,
    /// How often each control runs [default: as the suite has it]
    #[arg(long, value_name = "N")]
    pub controls: Option<usize>,
    /// How many runs go on at once
    #[arg(short, long, default_value_t = 1, value_name = "N", value_parser = clap::value_parser!(u64).range(..=MAX_JOBS as u64).map(|n| n as usize))]
    pub jobs: usize,
    /// Only this part of the suite: `2/4` is the second of four; `stormglass merge` joins them
    #[arg(long, value_parser = shard, value_name = "I/N")]
    pub shard: Option<Shard>,
    /// Begin no run that would end after this time; what tells most comes first
    #[arg(long, value_parser = duration, value_name = "TIME")]
    pub budget: Option<Duration>,
    /// Whose files are kept
    #[arg(long, value_enum, default_value = "on-failure", value_name = "WHEN")]
    pub keep: Keep,
    /// How often a run is tried again in which the harness failed; one that found a violation never is
    #[arg(long, default_value_t = 0, value_name = "N")]
    pub retry_harness: usize,
    /// Go on where this suite was cut off
    #[arg(long)]
    pub resume: bool,
    /// Only list the cases
    #[arg(long)]
    pub list: bool,
    /// Where results are stored
    #[arg(long, default_value = "runs", value_name = "DIR")]
    pub out: PathBuf,
    /// The results as one JSON object on standard output
    #[arg(long)]
    pub json: bool,
}

/// `stormglass merge`.
#[derive(Debug, Args)]
pub struct MergeArgs {
    /// The folders of the shards, or their `results.json`
    #[arg(required = true, value_name = "DIR")]
    pub results: Vec<PathBuf>,
    /// Where the whole is stored
    #[arg(long, default_value = "runs/merged", value_name = "DIR")]
    pub out: PathBuf,
    /// The results as one JSON object on standard output
    #[arg(long)]
    pub json: bool,
}

/// `stormglass serve`.
#[derive(Debug, Args)]
pub struct ServeArgs {
    /// The folder of runs
    #[arg(default_value = "runs")]
    pub dir: PathBuf,
    /// Where to listen; an address that others reach needs a token
    #[arg(long, default_value = "127.0.0.1:7878", value_name = "ADDRESS")]
    pub listen: SocketAddr,
    /// What whoever asks must know [default: STORMGLASS_TOKEN]
    #[arg(long, value_name = "TEXT")]
    pub token: Option<String>,
}

/// `2/4`.
pub fn shard(text: &str) -> Result<Shard, String> {
    let parts =
        text.split_once('/').and_then(|(index, count)| Some((index.parse().ok()?, count.parse().ok()?)));
    match parts {
        Some((_, count)) if count > MAX_CASES => Err(format!("a suite has at most {MAX_CASES} shards")),
        Some((index, count)) if 1 <= index && index <= count => Ok(Shard { index, count }),
        _ => Err(format!("`{text}` is no shard; the second of four is `2/4`")),
    }
}
