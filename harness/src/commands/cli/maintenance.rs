//! The arguments of `doctor` and `clean`.

use std::path::PathBuf;

use clap::Args;
use machines::backend::ssh::SshHost;

use crate::engine::flags::LoginArgs;

/// Show which faults work on this machine and how to enable the rest
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  stormglass doctor
  stormglass doctor --node root@db1")]
pub struct DoctorArgs {
    /// Print the findings as JSON
    #[arg(long)]
    pub json: bool,
    /// Examine this SSH host (`user@host`) instead of the local machine (repeatable)
    #[arg(long = "node", value_name = "HOST", help_heading = "SSH")]
    pub hosts: Vec<SshHost>,
    /// The SSH settings for `hosts`.
    #[command(flatten)]
    pub login: LoginArgs,
    /// Report which faults this machine supports as an SSH host
    #[arg(long, hide = true)]
    pub as_node: bool,
}

/// Remove what aborted runs left in Docker, on hosts, in Redis or etcd
#[derive(Debug, Clone, Args)]
#[command(group = clap::ArgGroup::new("servers").multiple(true).conflicts_with_all(["images", "hosts"]))]
#[command(after_help = "Examples:
  stormglass clean --dry-run
  stormglass clean --endpoint redis://db1:6379")]
pub(crate) struct CleanArgs {
    /// Remove the resources of this run, even if it is still running
    #[arg(long, value_name = "ID")]
    pub(crate) run: Option<String>,
    /// Remove the resources of all runs, even those that are still running
    #[arg(long, conflicts_with = "run")]
    pub(crate) all: bool,
    /// Also remove the images that Stormglass built
    #[arg(long)]
    pub(crate) images: bool,
    /// Show what would be removed without removing it
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// The system at --endpoint: redis, redis-lock or etcd [default: redis, then etcd]
    #[arg(requires = "servers")]
    pub(crate) target: Option<String>,
    /// Remove the copies of clusters that targets with `keep` have stored
    #[arg(long, conflicts_with_all = ["servers", "hosts", "images", "run", "all"])]
    pub(crate) kept: bool,

    /// Remove the keys of aborted runs from this Redis or etcd, given as for `run`
    ///
    /// --run then also accepts the directory of a run.
    #[arg(long, value_name = "ADDRESS", num_args = 0..=1, default_missing_value = targets::endpoints::FROM_ENVIRONMENT, group = "servers", help_heading = "Existing servers")]
    pub(crate) endpoint: Vec<String>,
    /// Set an option of the connection, or the runs' `prefix` (repeatable)
    #[arg(long, value_name = "NAME=VALUE", requires = "servers", help_heading = "Existing servers")]
    pub(crate) opt: Vec<String>,
    /// Read endpoints and options from a TOML file
    #[arg(long, value_name = "FILE", group = "servers", help_heading = "Existing servers")]
    pub(crate) opt_file: Option<PathBuf>,

    /// Remove node directories and uploaded binaries from this SSH host (repeatable)
    #[arg(long = "node", value_name = "HOST", conflicts_with = "images", help_heading = "SSH")]
    pub(crate) hosts: Vec<SshHost>,
    /// The SSH settings for `hosts`.
    #[command(flatten)]
    pub(crate) login: LoginArgs,
}
