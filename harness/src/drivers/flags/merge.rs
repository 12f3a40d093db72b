//! The additional flags of `merge`.

use std::path::PathBuf;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;

/// Additional flags of `stormglass merge`.
#[derive(Debug, Clone, Default, Args)]
#[non_exhaustive]
pub struct MergeOptions {
    /// Merge only the results of this campaign, and ignore all others
    #[arg(long, value_name = "ID", value_parser = NonEmptyStringValueParser::new())]
    pub campaign: Option<String>,
    /// Merged results of the previous campaign, for the trend. The directory need not exist
    #[arg(long, value_name = "DIR")]
    pub previous: Option<PathBuf>,
}
