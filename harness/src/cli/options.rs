//! The flags that [`CommandLine`](super::CommandLine) adds to the commands. A new flag is a new field here.

mod merge;
mod resilience;
mod search;
mod suite;
mod trial;

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

pub use merge::MergeOptions;
pub use resilience::Resilience;
pub use search::{ConfirmArgs, ExploreArgs, ShrinkArgs};
pub use suite::{BaseSeed, SuiteOptions};
pub use trial::TryArgs;

use super::args::LoginArgs;
use super::values::{FieldValues, field_values};
use crate::backend::ssh::SshHost;

/// Additional flags of `stormglass run`.
#[derive(Debug, Clone, Default, Args)]
#[non_exhaustive]
pub struct RunOptions {
    /// Run this program in place of the target's client, such as 'python3 lock.py' (see
    /// docs/own/clients.md)
    #[arg(long, value_name = "COMMAND", help_heading = "Workload")]
    pub client: Option<String>,
    /// Read `endpoint` and options from a TOML file; `--endpoint` and `--opt` take precedence
    #[arg(long, value_name = "FILE", help_heading = "Cluster")]
    pub opt_file: Option<PathBuf>,
    /// Set up a new cluster, and neither use nor store the copy that the target's `keep` asks for
    #[arg(long, help_heading = "Cluster")]
    pub fresh: bool,
    /// Timeout for a client's connection, including TLS and login [default: a quarter of --op-timeout, or
    /// half with --endpoint, and at least 500ms]
    #[arg(long, value_parser = super::args::duration, value_name = "TIME", help_heading = "Workload")]
    pub connect_timeout: Option<Duration>,
    /// Read `[fault.NAME]` tables from a TOML file, for `--faults command:NAME` (repeatable)
    #[arg(long, value_name = "FILE", help_heading = "Faults")]
    pub fault_file: Vec<PathBuf>,
    /// With --endpoint, connect the clients directly instead of through the proxy that injects faults
    #[arg(long, help_heading = "Faults")]
    pub no_proxy: bool,
    /// State of the system before the first operation, as JSON: `0`, `[1,2]`, or `KEY=VALUE` once per
    /// key [default: empty]
    #[arg(long, value_name = "VALUE", allow_negative_numbers = true, help_heading = "Checking")]
    pub initial: Vec<String>,
    /// The behavior of the clients.
    #[command(flatten)]
    pub resilience: Resilience,
    /// Run to the end even after a violation is proven
    #[arg(long, help_heading = "Checking")]
    pub keep_going: bool,
    /// End early only at this anomaly (repeatable)
    #[arg(long, value_name = "ANOMALY", hide = true)]
    pub(crate) stop_at: Vec<String>,
    /// Whether `--backend` is `simulated`.
    #[arg(skip)]
    pub(crate) is_simulated: bool,
    /// Takes the place of a file for `--schedule`.
    #[arg(skip)]
    pub(crate) timeline: Option<crate::nemesis::schedule::Timeline>,
    /// Write Prometheus metrics to FILE every second, for node_exporter's textfile collector
    #[arg(long, value_name = "FILE", help_heading = "Output")]
    pub metrics_file: Option<PathBuf>,
    /// Write a JUnit report to FILE, with one test that passes if the exit code is 0
    #[arg(long, value_name = "FILE", help_heading = "Output")]
    pub junit: Option<PathBuf>,
}

impl RunOptions {
    /// Returns the values that "run again" must repeat.
    pub(super) fn values(&self) -> FieldValues {
        field_values!(self, RunOptions { client, opt_file, fresh, connect_timeout, fault_file, no_proxy, initial, keep_going } skip { metrics_file, junit, stop_at, is_simulated, timeline, resilience })
    }

    /// Reads what the types of [`RunArgs`](super::args::RunArgs) cannot hold.
    pub(super) fn complete(&mut self, matches: &clap::ArgMatches) {
        let mut backend = matches.get_raw("backend").into_iter().flatten();
        self.is_simulated = backend.any(|name| name == crate::backend::simulated::NAME);
    }
}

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
