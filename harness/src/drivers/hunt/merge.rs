//! Merges the shards of a hunt.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use machines::exit::Exit;
use machines::output::print_error;
use results::compose::exit_code;
use results::internal::{HUNT, Hunt};
use results::suite::campaign::{CampaignError, shard_directories};

use super::summary::{self, Form};
use super::{Stop, folder, store};
use crate::drivers::failure_search::shrink::case::{KeptData, copy_without_data};
use crate::drivers::flags::MergeArgs;

const MAX_DEPTH: usize = 5;

/// Returns the directories of the hunts to merge.
pub(crate) fn shards(args: &MergeArgs) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for path in &args.results {
        walk(if path.ends_with(HUNT) { path.parent().unwrap_or(path) } else { path }, MAX_DEPTH, &mut found);
    }
    // A damaged shard stays, so that it is reported.
    let is_wanted = |hunt: Hunt| !hunt.merged && (args.campaign.is_none() || hunt.campaign == args.campaign);
    found.retain(|dir| Hunt::read(dir).map_or(true, is_wanted));
    found
}

fn walk(dir: &Path, depth: usize, found: &mut Vec<PathBuf>) {
    if dir.join(HUNT).exists() {
        return found.push(dir.to_owned());
    }
    let entries = dir.read_dir().into_iter().flatten().flatten();
    for entry in entries.filter(|entry| depth > 0 && entry.file_type().is_ok_and(|kind| kind.is_dir())) {
        walk(&entry.path(), depth - 1, found);
    }
}

/// Joins the `shards` by fingerprint, and writes the reports. `problems` make a hunt without findings inconclusive.
pub(crate) fn merge_and_print(args: &MergeArgs, shards: &[PathBuf], problems: Vec<String>) -> Exit {
    match merge(args, shards, problems) {
        Ok(hunt) => summary::print(&hunt, &args.out, if args.json { Form::Json } else { Form::Summary }),
        Err((exit, error)) => print_error(exit, &error),
    }
}

fn merge(args: &MergeArgs, shards: &[PathBuf], mut problems: Vec<String>) -> Result<Hunt, Stop> {
    if let Some(suite) = shard_directories(&args.results, args.campaign.as_deref()).first() {
        let message = format!(
            "{} has the results of a suite, beside those of a hunt; merge each apart",
            suite.display()
        );
        return Err((Exit::BadInput, message));
    }
    let missing = args.results.iter().filter(|path| !path.exists());
    problems.extend(missing.map(|path| format!("{} does not exist", path.display())));
    // Of the copies of one shard, that with the most runs has the others' too.
    let mut distinct = BTreeMap::<_, (&PathBuf, Hunt)>::new();
    for dir in shards {
        if dir.canonicalize().ok() == args.out.canonicalize().ok() {
            return Err((
                Exit::BadInput,
                format!("{} is one of the shards; choose another --out", dir.display()),
            ));
        }
        let Some(hunt) = Hunt::read(dir).map_err(|error| problems.push(error)).ok() else { continue };
        if let Some((first_dir, first)) = distinct.values().next() {
            check_plans((first_dir, first), (dir, &hunt))?;
        }
        // Without a campaign, equal flags do not make two hunts copies.
        let place = hunt.campaign.is_none().then(|| dir.canonicalize().ok());
        let key = (hunt.shard.map(|shard| (shard.count, shard.index)), hunt.seed, place);
        let rank = |hunt: &Hunt| (hunt.exit_code == exit_code::INVALID, hunt.runs, hunt.finished);
        if distinct.get(&key).is_none_or(|(_, known)| rank(known) < rank(&hunt)) {
            distinct.insert(key, (dir, hunt));
        }
    }
    let first = distinct.values().next().map(|(_, hunt)| hunt.clone()).unwrap_or_default();
    let mut numbers = BTreeMap::<usize, Vec<usize>>::new();
    distinct
        .keys()
        .filter_map(|(shard, ..)| *shard)
        .for_each(|(count, index)| numbers.entry(count).or_default().push(index));
    for (count, present) in numbers {
        let absent = (1..=count.min(crate::drivers::flags::shard::MAX_SHARDS))
            .filter(|index| !present.contains(index));
        problems.extend(absent.map(|index| format!("the results of shard {index} of {count} are missing")));
    }
    let Hunt { target, command, program, inputs, campaign, seed, absent_known, undrawn_values, .. } = first;
    let mut all = Hunt {
        format: Hunt::FORMAT,
        target,
        command,
        program,
        inputs,
        campaign,
        seed,
        absent_known,
        undrawn_values,
        waits_longer: true,
        merged: true,
        finished: true,
        problems,
        ..Hunt::default()
    };
    let failed = |error: String| (Exit::HarnessFailure, error);
    std::fs::create_dir_all(&args.out)
        .map_err(|error| failed(format!("cannot create {}: {error}", args.out.display())))?;
    for (dir, mut hunt) in distinct.into_values() {
        all.problems.extend(
            (!hunt.finished).then(|| format!("{} has not finished; --resume continues it", dir.display())),
        );
        // The runs of other shards say nothing about the machine on which this one tested little.
        if hunt.finished && !hunt.is_mostly_tested() {
            all.problems.push(format!(
                "in {}, {} of {} runs tested the system",
                dir.display(),
                hunt.tested,
                hunt.runs
            ));
        }
        for run in hunt.cut_off_runs.iter_mut().filter(|run| run.folder.is_some()) {
            let name = results::internal::CutOffRun::folder_of(run.seed);
            run.folder = copy_without_data(&dir.join(&name), &args.out.join(&name), KeptData::Withheld)
                .ok()
                .map(|()| name);
        }
        for at in all.join(hunt) {
            // The stored path is not trusted.
            let (finding, name) = (&all.findings[at], folder::name(&all.findings[at].fingerprint));
            let _ = std::fs::remove_dir_all(args.out.join(&name));
            let is_copied = finding.folder.is_some()
                && copy_without_data(&dir.join(&name), &args.out.join(&name), KeptData::Shared).is_ok();
            all.findings[at].folder = is_copied.then_some(name);
        }
    }
    store::write(&args.out, &mut all).map_err(failed)?;
    Ok(all)
}

/// Refuses two hunts that do not belong together. Whole hunts without a campaign only need the same target.
fn check_plans((one_dir, one): (&Path, &Hunt), (other_dir, other): (&Path, &Hunt)) -> Result<(), Stop> {
    if one.target != other.target {
        let message = format!(
            "{} is a hunt of {}, and another is of {}; merge each target apart",
            other_dir.display(),
            other.target,
            one.target
        );
        return Err((Exit::BadInput, message));
    }
    let has_part = [one, other].iter().any(|hunt| hunt.campaign.is_some() || hunt.shard.is_some());
    let Some(difference) = one.difference(other).filter(|_| has_part) else { return Ok(()) };
    let error = CampaignError::OtherPlan { one: one_dir.to_owned(), other: other_dir.to_owned(), difference };
    Err((Exit::BadInput, error.to_string()))
}
