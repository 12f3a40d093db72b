//! Merges the results of a suite's shards.

use std::path::Path;

use machines::exit::Exit;
use machines::output::print_error;
use results::internal::Handover;
use results::suite::campaign::{CampaignError, CampaignResults, merge_directories, shard_directories};

use super::{recover, reports};
use crate::drivers::flags::MergeArgs;
use crate::drivers::suite::junit::report_error;
use crate::engine::memory;

fn refuse(out: &Path, error: &CampaignError) -> Exit {
    if matches!(error, CampaignError::Overlap { .. }) {
        return print_error(Exit::BadInput, error);
    }
    // The reports of an earlier merge must not pass for those of this one.
    if let Ok(earlier) = CampaignResults::read(out) {
        let mut results = CampaignResults::default();
        (results.suite.format, results.suite.title) = (earlier.suite.format, earlier.suite.title.clone());
        results.problems.push(error.to_string());
        results.follow(&earlier);
        let _ = reports::write(out, &results);
    }
    report_error(out, Exit::BadInput, error)
}

/// Reads the previous campaign, and frees its runs while the merge is still reading its own.
fn read_handover(path: &Path) -> Result<Handover, CampaignError> {
    let handover = Handover::of(&CampaignResults::read(path)?);
    memory::release_unused();
    Ok(handover)
}

/// Merges the results below the directories, applies `amend`, and writes the reports. Prints any error.
pub(crate) fn merge_into(
    args: &MergeArgs,
    amend: &dyn Fn(&mut CampaignResults),
) -> Result<CampaignResults, Exit> {
    let (dirs, out) = (args.results.as_slice(), args.out.as_path());
    let shards = shard_directories(dirs, args.campaign.as_deref());
    let unstored: Vec<String> = shards.iter().flat_map(|dir| recover::check_unfinished(dir, &[])).collect();
    let (merged, previous) = reports::in_parallel(
        || merge_directories(dirs, args.campaign.as_deref(), out),
        || args.previous.as_ref().map(|path| (path, read_handover(path))),
    );
    let mut results = merged.map_err(|error| refuse(out, &error))?;
    results.problems.extend(unstored);
    amend(&mut results);
    if let Some((previous, read)) = previous {
        reports::follow(&mut results, previous, read);
        reports::inherit_trend(previous, out);
    }
    let written = reports::write(out, &results);
    // A campaign whose shards all failed to start is inconclusive. Without one, the paths are wrong.
    if results.is_empty() && args.campaign.is_none() {
        return Err(print_error(Exit::BadInput, &results.problems.join("\n")));
    }
    written.map_err(|error| {
        report_error(
            out,
            Exit::HarnessFailure,
            &format_args!("{error}\nthe result is: {}", results.summary_line()),
        )
    })?;
    Ok(results)
}
