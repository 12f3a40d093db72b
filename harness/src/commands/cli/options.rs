//! The flags that [`CommandLine`](super::CommandLine) adds to the commands. A new flag is a new field here.

mod search;
mod trial;

use std::path::PathBuf;

use clap::Args;
use machines::backend::ssh::SshHost;

use crate::engine::flags::LoginArgs;
pub use search::{ConfirmArgs, ExploreArgs, ShrinkArgs};
pub use trial::TryArgs;

pub use crate::drivers::flags::{BaseSeed, MergeOptions, SuiteOptions};
pub use crate::engine::flags::{Resilience, RunOptions};

/// Additional flags of `stormglass check`.
#[derive(Debug, Clone, Default, Args)]
#[non_exhaustive]
pub struct CheckOptions {
    /// State of the system before the first operation, as JSON: `0`, `[1,2]`, or `KEY=VALUE` once per
    /// key [default: as recorded in the run, otherwise empty]
    #[arg(long, value_name = "VALUE", allow_negative_numbers = true, help_heading = "What to check")]
    pub initial: Vec<String>,
    /// Set a workload option, such as `promise=durable` (repeatable; see `stormglass list workloads`)
    #[arg(long, value_name = "NAME=VALUE", help_heading = "What to check")]
    pub opt: Vec<String>,
    /// Store the result under `checks/` in the run's directory, keeping the original result
    #[arg(long, conflicts_with = "out", help_heading = "Output")]
    pub save: bool,
    /// Store the results, report, summary and counterexample in DIR
    #[arg(short, long, value_name = "DIR", help_heading = "Output")]
    pub out: Option<PathBuf>,
    /// Write a JUnit report to FILE, with one test that passes if the exit code is 0
    #[arg(long, value_name = "FILE", help_heading = "Output")]
    pub junit: Option<PathBuf>,
}

/// Additional flags of `stormglass serve`.
#[derive(Debug, Clone, Default, Args)]
#[non_exhaustive]
pub struct ServeOptions {
    /// Let visitors stop runs, also on a non-loopback address or through a proxy
    #[arg(long)]
    pub allow_stop: bool,
    /// Do not let visitors stop runs, even on a loopback address
    #[arg(long, conflicts_with = "allow_stop")]
    pub read_only: bool,
}

/// Additional flags of `stormglass clean`.
#[derive(Debug, Clone, Default, Args)]
#[non_exhaustive]
#[command(group = clap::ArgGroup::new("servers").multiple(true).conflicts_with_all(["images", "hosts"]))]
pub struct CleanOptions {
    /// The system at --endpoint: redis, redis-lock or etcd [default: redis, then etcd]
    #[arg(requires = "servers")]
    pub target: Option<String>,
    /// Remove the copies of clusters that targets with `keep` have stored
    #[arg(long, conflicts_with_all = ["servers", "hosts", "images", "run", "all"])]
    pub kept: bool,
    /// Remove the keys of aborted runs from this Redis or etcd, given as for `run`
    ///
    /// --run then also accepts the directory of a run.
    #[arg(long, value_name = "ADDRESS", num_args = 0..=1, default_missing_value = targets::endpoints::FROM_ENVIRONMENT, group = "servers", help_heading = "Existing servers")]
    pub endpoint: Vec<String>,
    /// Set an option of the connection, or the runs' `prefix` (repeatable)
    #[arg(long, value_name = "NAME=VALUE", requires = "servers", help_heading = "Existing servers")]
    pub opt: Vec<String>,
    /// Read endpoints and options from a TOML file
    #[arg(long, value_name = "FILE", group = "servers", help_heading = "Existing servers")]
    pub opt_file: Option<PathBuf>,
    /// Remove node directories and uploaded binaries from this SSH host (repeatable)
    #[arg(long = "node", value_name = "HOST", conflicts_with = "images", help_heading = "SSH")]
    pub hosts: Vec<SshHost>,
    /// The SSH settings for `hosts`.
    #[command(flatten)]
    pub login: LoginArgs,
}

/// Additional arguments of `list`.
#[derive(Debug, Clone, Default, Args)]
#[non_exhaustive]
pub struct ListOptions {
    /// With `workloads`: list those of this workload file or target file
    pub file: Option<String>,
}

/// Say briefly what happened in a stored run or suite
#[derive(Debug, Clone, Args)]
#[non_exhaustive]
#[command(after_help = "Examples:
  stormglass explain runs/latest
  stormglass explain runs/suite-night --json")]
pub struct ExplainArgs {
    /// The directory of the run or suite
    #[arg(default_value = "runs/latest")]
    pub run: PathBuf,
    /// Print one line of JSON
    #[arg(long)]
    pub json: bool,
}
