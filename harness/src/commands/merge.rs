//! `stormglass merge`.

use std::process::ExitCode;

pub use crate::compat::cli::functions::{merge, merge_with};
use crate::drivers::flags::MergeArgs;
use crate::drivers::suite::merge::merge_into;
use crate::drivers::suite::reports;

/// Combines the results of a suite's shards.
pub(crate) fn command(args: &MergeArgs) -> ExitCode {
    match merge_into(args, &|_| {}) {
        Ok(results) => reports::print(&results, &args.out, args.json),
        Err(exit) => exit.into(),
    }
}
