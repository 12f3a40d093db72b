//! The folder of a finding: a case that `confirm` repeats, its run, and the text of an issue.

use std::fs;
use std::ops::ControlFlow;
use std::path::Path;
use std::time::{Duration, Instant};

use machines::nodes::local::DATA;
use results::internal::{Failure, Finding};
use results::store::RunDir;
use results::store::file::NODES;
use sha2::{Digest, Sha256};

use super::Hunter;
use super::issue::{self, Issue, LAST};
use super::store::SCRATCH;
use crate::drivers::failure_search::pool::{self, Order};
use crate::drivers::failure_search::sample::{Sample, Sampler};
use crate::drivers::failure_search::scenario::Scenario;
use crate::drivers::failure_search::shrink::case::KeptData;
use crate::drivers::failure_search::shrink::start::Start;
use crate::drivers::failure_search::shrink::{Best, CrashLoops, Shrinker, case, subject};
use crate::drivers::suite::rate::Rate;
use crate::drivers::suite::shrunk::RUN;
use crate::faults::choice::on_nodes;
use crate::faults::runner::{KEPT_DATA, copy_data};
use crate::faults::{Fault, FaultClass};

type AnyError = Box<dyn std::error::Error>;

/// The share of a finding's time that is left for its files, and for a run that shows whether the damage lasts.
const RESERVE: f64 = 0.15;
/// A failure in one of the first runs says little about its rate, so the estimate assumes this many runs.
const MIN_RUNS: u64 = 20;
const MAX_NAME_CHARS: usize = 40;

/// Returns the folder of a fingerprint, which is the same in every hunt.
pub(super) fn name(fingerprint: &str) -> String {
    let words = fingerprint.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    let mut name = words.collect::<Vec<_>>().join("-").to_lowercase();
    name.truncate(MAX_NAME_CHARS);
    format!(
        "findings/{}-{}",
        name.trim_end_matches('-'),
        data_encoding::HEXLOWER.encode(&Sha256::digest(fingerprint)[..3])
    )
}

/// Estimates the rate of a case that has none by the share of all runs that showed its failure. That is usually
/// lower, so `confirm` errs towards more runs.
fn rate(hunter: &Hunter<'_>, finding: &Finding) -> Rate {
    if finding.is_of_scenario() {
        return Rate::estimate(subject::RATE);
    }
    let runs = hunter.hunt.runs.max(finding.count).max(MIN_RUNS);
    Rate::estimate(finding.count.max(1) as f64 / runs as f64)
}

/// Replaces the estimate in a case by that of the whole hunt, unless an attempt to shrink it knows better.
pub(super) fn update_rate(hunter: &Hunter<'_>, finding: &Finding) {
    if finding.not_shrunk.is_none() {
        case::replace_estimate(&hunter.dir.join(name(&finding.fingerprint)), rate(hunter, finding));
    }
}

/// Writes the folder from the first run with a failure, so that an interruption loses nothing.
pub(super) fn create(
    hunter: &Hunter<'_>,
    finding: &mut Finding,
    scenario: &Scenario,
    sample: &Sample,
) -> Result<(), AnyError> {
    let folder = name(&finding.fingerprint);
    let out = hunter.dir.join(&folder);
    let _ = fs::remove_dir_all(&out);
    match &sample.files {
        Some((files, _)) => {
            let kept = KeptData::of(scenario);
            case::copy_without_data(files, &out.join(RUN), kept)?;
            let has_crashes =
                scenario.plan().is_ok_and(|plan| plan.schedule.faults().any(Fault::brings_down));
            if kept == KeptData::Shared && has_crashes {
                keep_last_data(files, &out.join(RUN));
            }
        }
        None if scenario.repeats_exactly() => case::keep_simulated(&out, scenario)?,
        None => return Err("the run did not begin".into()),
    }
    finding.folder = Some(folder);
    let start = Start::read(&out.join(RUN), Some(finding.failure()), Some(&hunter.base.args))?;
    // Only its own flags repeat a simulation exactly. A real case runs with many seeds, which would draw other faults.
    let kept = start.scenarios.first().filter(|_| !scenario.repeats_exactly()).unwrap_or(scenario);
    let best = Best::new(kept.clone(), start.moment.clone());
    case::write(&out, &start.wanted, &start.serial, &best, Some(rate(hunter, finding)))?;
    let case_run = case::tell(&out, &start.wanted, &best, false)?;
    let secrets = hunter.menu.plan().secrets();
    finding.sentence = secrets.starred(&case_run.account.line);
    finding.title = secrets.starred(&case_run.account.statement);
    if scenario.args.replayed.is_some() || finding.is_of_scenario() {
        finding.rerun = case_run.results.rerun().unwrap_or_default().to_owned();
    }
    let aftermath = issue::aftermath(&case_run.failure, &case_run.results, &case_run.history);
    Issue { hunter, finding, case_run: &case_run, shrunk: None, aftermath }.write(&out)?;
    Ok(secrets.mask_files(&out)?)
}

/// A finding that is not shrunk has no copy from the moment of its crash, so it gets the data as the run has left it.
fn keep_last_data(run: &Path, copy: &Path) {
    for node in fs::read_dir(run.join(NODES)).into_iter().flatten().flatten() {
        let place = copy.join(NODES).join(node.file_name()).join(format!("{KEPT_DATA}{LAST}"));
        // The finding is complete without data that is too large.
        let _ = copy_data(&node.path().join(DATA), &place);
    }
}

pub(super) struct Shrunk {
    /// The size and the rate of the case.
    pub(super) summary: String,
    /// The command of the case, if that of the finding names the schedule which the case has replaced.
    pub(super) rerun: Option<String>,
}

/// Replaces the case by a small one.
pub(super) fn shrink(hunter: &Hunter<'_>, finding: &Finding, time: Duration) -> Result<Shrunk, AnyError> {
    let (began, out) = (Instant::now(), hunter.dir.join(name(&finding.fingerprint)));
    // After an interrupted attempt, the run may show the same anomaly or outage under another fingerprint.
    let read = |wanted| Start::read(&out.join(RUN), wanted, Some(&hunter.base.args));
    let start = read(Some(finding.failure())).or_else(|_| read(finding.fingerprint.split(':').next()))?;
    let scratch = hunter.dir.join(SCRATCH);
    let limit = time.mul_f64(1.0 - RESERVE);
    let crash_loops = match hunter.menu.promised(&on_nodes(FaultClass::CrashLoop, None, None)) {
        Some(_) => CrashLoops::Promised,
        None => CrashLoops::Unknown,
    };
    let shrinker = Shrinker {
        start: &start,
        jobs: hunter.jobs(),
        budget: if start.drawn.repeats_exactly() { limit.mul_f64(1.0 - RESERVE) } else { limit },
        limit,
        assumed_rate: Some(rate(hunter, finding)),
        crash_loops,
        out: &out,
        scratch: Some(&scratch),
        interrupt: hunter.interrupt,
        say: &|line| hunter.display.status(line),
        began,
    };
    let best = shrinker.run();
    let secrets = hunter.menu.plan().secrets();
    secrets.mask_files(&out)?;
    let best = best?;
    let case_run = case::finish(&out, &start.wanted, &best)?;
    let shrunk = [Some(best.size()), best.frequency(), best.advice.clone()]
        .into_iter()
        .flatten()
        .collect::<Vec<_>>()
        .join("; ");
    let aftermath = issue::aftermath(&case_run.failure, &case_run.results, &case_run.history)
        .or_else(|| run_to_the_end(hunter, &best, &case_run.failure, &scratch, began + time));
    Issue { hunter, finding, case_run: &case_run, shrunk: Some(&shrunk), aftermath }.write(&out)?;
    secrets.mask_files(&out)?;
    let rerun = case_run.results.rerun().filter(|_| start.drawn.args.schedule.is_some());
    Ok(Shrunk { summary: shrunk, rerun: rerun.map(str::to_owned) })
}

/// Repeats a case that ended at the proof of its violation, to see what remains after healing.
fn run_to_the_end(
    hunter: &Hunter<'_>,
    best: &Best,
    failure: &Failure,
    scratch: &Path,
    deadline: Instant,
) -> Option<String> {
    let (mut scenario, found) = (best.scenario.clone(), std::sync::OnceLock::new());
    scenario.args.keep_going = true;
    let is_cancelled = || found.get().is_some() || Instant::now() >= deadline;
    let sampler = Sampler { stop_at: &[], scratch, interrupt: hunter.interrupt, is_cancelled: &is_cancelled };
    let seeds = (0..2 * hunter.jobs() as u64).map(|n| scenario.with_seed(scenario.seed().wrapping_add(n)));
    pool::each(
        seeds,
        hunter.jobs(),
        Order::Arrival,
        |scenario| sampler.take(scenario),
        |_, sample| {
            let read = |sample: Sample| {
                let dir =
                    RunDir::open(&sample.files.as_ref().filter(|_| !sample.anomalies.is_empty())?.0).ok()?;
                issue::aftermath(failure, &dir.read_results().ok()??, &dir.read_history().ok()??.0)
            };
            sample
                .and_then(read)
                .map_or(ControlFlow::Continue(()), |text| ControlFlow::Break(_ = found.set(text)))
        },
    );
    found.into_inner()
}
