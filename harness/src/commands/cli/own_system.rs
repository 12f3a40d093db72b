//! The arguments of `new` and `try`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use machines::backend::attached::{Allowance, LeftOut};
use targets::internal::attached::NamedService;

use crate::engine::flags::duration;

/// Write a target file, a client, a suite and a pipeline for a system
#[derive(Debug, Clone, Args)]
#[non_exhaustive]
#[command(after_help = "Examples:
  stormglass new my-store --client go --ci gitlab
  stormglass new tests/shop --compose . --openapi api.yaml")]
pub struct NewArgs {
    /// The directory to write to; its last part names the system
    #[arg(value_name = "NAME")]
    pub(crate) dir: PathBuf,
    /// The language of the client
    #[arg(long, value_name = "LANGUAGE", default_value = "python")]
    pub(crate) client: Language,
    /// The CI system of the pipeline
    #[arg(long, value_name = "SYSTEM", default_value = "github")]
    pub(crate) ci: Pipeline,
    /// Write a job queue with workers, in Python
    #[arg(long, conflicts_with_all = ["client", "simulated"])]
    pub(crate) service: bool,
    /// Write the tests of this Compose project
    #[arg(long, value_name = "PATH", conflicts_with_all = ["client", "simulated", "service"])]
    pub(crate) compose: Vec<PathBuf>,
    /// Draft scenarios from this OpenAPI file
    #[arg(long, value_name = "FILE", conflicts_with_all = ["client", "simulated", "service"])]
    pub(crate) openapi: Option<PathBuf>,
    /// Write a program for the simulator, with a test
    #[arg(long, value_name = "LANGUAGE", conflicts_with_all = ["client", "ci"])]
    pub(crate) simulated: Option<SimulatedLanguage>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum SimulatedLanguage {
    Rust,
    Go,
    Python,
    Node,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum Language {
    Python,
    Go,
    Node,
    Java,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum Pipeline {
    Github,
    Gitlab,
    None,
}

/// Ask each operation once, and test how the client reports errors
#[derive(Debug, Clone, Args)]
#[command(
    after_help = "Exit codes: 0 passed, 1 the client has an error, 2 it could not be tested, 255 the servers or commands do not start"
)]
#[non_exhaustive]
pub struct TryArgs {
    /// System to start: a built-in target or the path of a target file
    pub target: String,
    /// Workload to try (repeatable) [default: all of the target; with --client, its first]
    #[arg(short, long, value_name = "NAME")]
    pub workload: Vec<String>,
    /// Try this program in place of the target's client, such as 'python3 lock.py'
    #[arg(long, value_name = "COMMAND")]
    pub client: Option<String>,
    /// Number of nodes [default: 3, or the nearest number that the target supports]
    #[arg(short, long, value_name = "N")]
    pub nodes: Option<usize>,
    /// Start a private copy of the Compose project in this directory or file (repeat for override files)
    #[arg(long, value_name = "PATH")]
    pub(crate) compose: Vec<PathBuf>,
    /// Service of the project that serves clients (repeatable)
    #[arg(long, value_name = "NAME[:PORT]")]
    pub(crate) service: Vec<NamedService>,
    /// Leave a service, or its mount at PATH, out of the copy (comma-separated)
    #[arg(long, value_name = "SERVICE[:PATH]", value_delimiter = ',')]
    pub(crate) without: Vec<LeftOut>,
    /// Allow what the copy of a project may not do by default (comma-separated)
    #[arg(long, value_enum, value_name = "WHAT", value_delimiter = ',')]
    pub(crate) allow: Vec<Allowance>,
    /// Set up a new cluster, even if the target keeps one
    #[arg(long)]
    pub fresh: bool,
    /// Set a target or workload option (repeatable)
    #[arg(long, value_name = "NAME=VALUE")]
    pub opt: Vec<String>,
    /// Timeout for one operation
    #[arg(long, default_value = "2s", value_parser = duration, value_name = "TIME")]
    pub op_timeout: Duration,
    /// Time allowed for the system and the client to recover from a fault
    #[arg(long, default_value = "20s", value_parser = duration, value_name = "TIME")]
    pub recovery_limit: Duration,
    /// Directory in which to keep the logs if the client does not pass
    #[arg(long, default_value = "runs", value_name = "DIR")]
    pub out: PathBuf,
    /// Print the result as JSON to stdout, and all other output to stderr
    #[arg(long)]
    pub json: bool,
}
