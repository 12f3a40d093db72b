//! The arguments of `merge`.

use std::path::PathBuf;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;

/// Combine the results of the shards of a suite or a hunt
#[derive(Debug, Clone, Args)]
#[command(after_help = "Examples:
  stormglass merge shard-*/suite-night --out runs/night")]
pub(crate) struct MergeArgs {
    /// Directories to search for the results of shards, or `results.json` files
    #[arg(required = true, value_name = "DIR")]
    pub(crate) results: Vec<PathBuf>,
    /// Directory in which to store the combined results
    #[arg(long, default_value = "runs/merged", value_name = "DIR")]
    pub(crate) out: PathBuf,
    /// Print the results as JSON
    #[arg(long)]
    pub(crate) json: bool,
    /// Merge only the results of this campaign, and ignore all others
    #[arg(long, value_name = "ID", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) campaign: Option<String>,
    /// Merged results of the previous campaign, for the trend. The directory need not exist
    #[arg(long, value_name = "DIR")]
    pub(crate) previous: Option<PathBuf>,
}
