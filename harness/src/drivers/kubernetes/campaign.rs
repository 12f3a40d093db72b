//! Takes a campaign through the cluster: submit, wait, stop, collect, clean up.
//!
//! A temporary volume claim is deleted only after its results are downloaded.

use std::path::Path;
use std::time::{Duration, Instant, SystemTime};

use super::collect::collect;
use super::kubectl::{Kubectl, text};
use super::manifest::{GRACE, Manifest, SHARDS};
use super::preflight::Existing;
use super::progress::Progress;
use super::snapshot::container_state;
use super::watch::Watch;
use super::{note, signals};

/// How often the shards' logs are read.
const LOG_INTERVAL: Duration = Duration::from_secs(30);
/// The time for a pod to stop and for Kubernetes to notice.
const STOP_LIMIT: Duration = GRACE.saturating_add(Duration::from_secs(30));
/// A gap between two polls in which a pod could have come, run and gone.
const LONG_GAP: Duration = Duration::from_secs(20);

/// How the Job ended.
#[derive(PartialEq)]
pub(super) enum End {
    /// Every shard exited with 0.
    Complete,
    /// A shard failed, or the deadline passed.
    Failed,
    Interrupted,
    /// The cluster could not do the work, for this reason.
    Broken(String),
}

/// Runs the campaign and downloads its results to `into`. After an error they are still on the volume.
pub(super) fn run(
    kubectl: &Kubectl,
    manifest: &Manifest,
    existing: &Existing,
    into: &Path,
) -> Result<End, String> {
    let (claim, files, job) = (manifest.claim(), manifest.config_map(), manifest.job());
    if !existing.job {
        for object in claim.iter().filter(|_| !existing.claim).chain(&files).chain([&job]) {
            kubectl.create(object)?;
        }
    }
    let mut progress = Progress::default();
    progress.may_have_results = existing.job || existing.claim && claim.is_some();
    let may_run = |error| format!("{error}; the Job {} may still be running", manifest.name);
    let mut end = wait(kubectl, manifest, &mut progress).map_err(may_run)?;
    if end == End::Interrupted {
        note(
            "removing the Job, which can take 2 minutes; interrupt again to leave the results on the volume",
        );
    }
    kubectl.delete(&job).map_err(may_run)?;
    let remove = |object| {
        if let Err(error) = kubectl.delete(object) {
            note(&format!(
                "warning: {error}; delete the objects with the label app.kubernetes.io/instance={}",
                manifest.name
            ));
        }
    };
    files.iter().for_each(remove);
    let mut is_whole = await_stop(kubectl, manifest, &mut progress)?;
    if progress.may_have_results {
        let found = collect(kubectl, manifest, into).map_err(|error| match &end {
            End::Broken(problem) => format!("{problem}\ncannot collect the results: {error}"),
            _ => format!("cannot collect the results: {error}"),
        })?;
        if let Some(pod) = progress.writers.difference(&found).next() {
            is_whole = false;
            end = End::Broken(format!(
                "the volume lacks the results of the pod {pod}; use writable storage that all nodes share"
            ));
        }
    }
    if is_whole {
        claim.iter().for_each(remove);
    } else {
        note(&format!(
            "warning: keeping the volume claim {}, which may have more results",
            manifest.claim_name()
        ));
    }
    Ok(end)
}

fn wait(kubectl: &Kubectl, manifest: &Manifest, progress: &mut Progress) -> Result<End, String> {
    let mut watch = Watch::new(kubectl, manifest, SHARDS);
    // Unlike `Instant`, the wall clock advances while this machine is suspended.
    let (mut polled, mut logs_read) = (SystemTime::now(), Instant::now());
    while watch.began.elapsed() < manifest.options.deadline + STOP_LIMIT {
        let now = watch.poll()?;
        progress.may_have_results |= polled.elapsed().is_ok_and(|gap| gap > LONG_GAP);
        polled = SystemTime::now();
        if progress.update(&now, manifest.options.shards) {
            watch.progressed();
        }
        if now.condition("Complete").is_some() {
            return Ok(End::Complete);
        }
        if let Some(failed) = now.condition("Failed") {
            if text(&failed["reason"]) == "DeadlineExceeded" {
                break;
            }
            return Ok(progress.failed_start.take().map_or(End::Failed, End::Broken));
        }
        if signals::count() > 0 {
            return Ok(End::Interrupted);
        }
        if now.job.is_null() {
            progress.may_have_results = true;
            return Ok(End::Broken(format!(
                "the Job {} was deleted before it finished; run the command again",
                manifest.name
            )));
        }
        if let Some(problem) = watch.stuck(&now)? {
            return Ok(End::Broken(problem));
        }
        if logs_read.elapsed() >= LOG_INTERVAL && progress.may_have_results {
            progress.read_logs(kubectl, manifest);
            logs_read = Instant::now();
        }
        watch.pause();
    }
    note("warning: the Job reached its deadline; raise --deadline or --shards, or set a --budget");
    Ok(End::Failed)
}

/// Waits for the pods of the deleted Job to record their last runs. Returns whether all have stopped.
fn await_stop(kubectl: &Kubectl, manifest: &Manifest, progress: &mut Progress) -> Result<bool, String> {
    let watch = Watch::new(kubectl, manifest, SHARDS);
    while watch.began.elapsed() < STOP_LIMIT && signals::count() < 2 {
        let now = watch.poll()?;
        progress.may_have_results |= now
            .pods
            .iter()
            .map(container_state)
            .any(|state| state["running"].is_object() || state["terminated"]["startedAt"].is_string());
        if now.is_quiet() {
            return Ok(true);
        }
        watch.pause();
    }
    Ok(false)
}
