//! The flags that [`CommandLine`](super::CommandLine) adds to the commands. A new flag is a new field here.

use std::path::PathBuf;

use clap::Args;

/// Further flags of `stormglass run`.
#[derive(Debug, Clone, Default, Args)]
#[non_exhaustive]
pub struct RunOptions {
    /// What your system holds before the first operation, as JSON: `0`, `[1,2]`, or `KEY=VALUE` once per key [default: nothing]
    #[arg(long, value_name = "VALUE", allow_negative_numbers = true)]
    pub initial: Vec<String>,
}

/// Further flags of `stormglass check`.
#[derive(Debug, Clone, Default, Args)]
#[non_exhaustive]
pub struct CheckOptions {
    /// What the system held before the first operation, as JSON: `0`, `[1,2]`, or `KEY=VALUE` once per key [default: the run's own, or nothing]
    #[arg(long, value_name = "VALUE", allow_negative_numbers = true)]
    pub initial: Vec<String>,
    /// An option of the workload, such as `promise=durable` (see `stormglass list workloads`)
    #[arg(long, value_name = "NAME=VALUE")]
    pub opt: Vec<String>,
    /// Store this judgement in a new folder under `checks/` in the run; the run's own stays as it is
    #[arg(long, conflicts_with = "out")]
    pub save: bool,
    /// Store this judgement (results, report, summary, counterexample) in this folder
    #[arg(short, long, value_name = "DIR")]
    pub out: Option<PathBuf>,
}
