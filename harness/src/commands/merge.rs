//! `stormglass merge`.

use std::process::ExitCode;

pub use crate::compat::cli::functions::{merge, merge_with};
use crate::drivers::flags::MergeArgs;
use crate::drivers::hunt;
use crate::drivers::suite::merge::merge_into;
use crate::drivers::suite::reports;

/// Combines the results of the shards of a suite or a hunt.
pub(crate) fn command(args: &MergeArgs) -> ExitCode {
    let hunts = hunt::merge::shards(args);
    if !hunts.is_empty() {
        return hunt::merge::merge_and_print(args, &hunts, Vec::new()).into();
    }
    match merge_into(args, &|_| {}) {
        Ok(results) => reports::print(&results, &args.out, args.json),
        Err(exit) => exit.into(),
    }
}
