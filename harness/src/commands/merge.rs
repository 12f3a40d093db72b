//! `stormglass merge`.

use std::process::ExitCode;

use crate::drivers::flags::{MergeArgs, MergeOptions};
use crate::drivers::suite::merge::merge_into;
use crate::drivers::suite::reports;

/// Combines the results of a suite's shards.
pub fn merge(args: &MergeArgs) -> ExitCode {
    merge_with(args, &MergeOptions::default())
}

/// Like [`merge`], with the additional flags.
pub fn merge_with(args: &MergeArgs, options: &MergeOptions) -> ExitCode {
    match merge_into(&args.results, &args.out, options, &|_| {}) {
        Ok(results) => reports::print(&results, &args.out, args.json),
        Err(exit) => exit.into(),
    }
}
