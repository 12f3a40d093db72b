//! The simulated disk under a node's data directory, for runs with disk faults.

use std::path::Path;
use std::sync::Arc;

use disk::internal::Fate;
use disk::{Damage, Disk, DiskConditions, DiskCounts, DiskError, NameRule, PowerFailure};
use serde_json::{Value as Json, json};

use super::node::{Answer, FileTask};

/// The reason for skipping a disk fault on a node without a simulated disk.
pub(super) const NO_DISK: &str =
    "the data directory is not on a simulated disk; request disk faults when starting the run";

pub(super) const NEVER_WRITTEN: &str = "the server has never written to its data directory, so disk faults cannot affect it; configure \
     it to store its data there";

/// The options for a node's simulated disk.
#[derive(Clone, Copy, Debug)]
pub struct DiskOptions {
    /// The seed for the disk's random choices.
    pub seed: u64,
    /// Whether to copy the data before each server start, so that it can be rolled back.
    pub keeps_copies: bool,
    /// The rule for when directory entries become durable.
    pub names: NameRule,
}

/// The state of a node's simulated disk.
#[derive(Default)]
pub(super) enum NodeDisk {
    /// The node uses the machine's disk directly.
    #[default]
    None,
    /// The disk will be mounted before the first server start.
    Wanted(DiskOptions),
    Mounted(MountedDisk),
}

pub(super) struct MountedDisk {
    disk: Arc<Disk>,
    options: DiskOptions,
    /// The number of writes made by the harness rather than the server.
    harness_writes: u64,
    /// The current conditions, and the counters at the time when they were set.
    since: (DiskConditions, DiskCounts),
}

impl NodeDisk {
    pub(super) fn mounted(&self) -> Option<Arc<Disk>> {
        match self {
            NodeDisk::Mounted(mounted) => Some(Arc::clone(&mounted.disk)),
            _ => None,
        }
    }

    /// Prepares for a server start: mounts the disk if needed, and saves the copy that a rollback
    /// returns to.
    pub(super) async fn prepare(&mut self, data: &Path) -> Result<(), DiskError> {
        if self.mounted().is_some_and(|disk| !disk.is_mounted()) {
            // The remount after a power failure failed, so the server would bypass the disk.
            return Err(DiskError::Gone(data.to_owned()));
        }
        if let NodeDisk::Wanted(options) = *self {
            let data = data.to_owned();
            let disk = Arc::new(blocking(move || Disk::mount(&data, options.seed)).await?);
            disk.set_name_rule(options.names);
            *self = NodeDisk::Mounted(MountedDisk {
                disk,
                options,
                harness_writes: 0,
                since: Default::default(),
            });
        }
        self.mounted().inspect(|disk| disk.note_start());
        match self {
            NodeDisk::Mounted(MountedDisk { disk, options, .. }) if options.keeps_copies => {
                let disk = Arc::clone(disk);
                blocking(move || disk.keep_copy()).await
            }
            _ => Ok(()),
        }
    }

    /// Unmounts the disk until the next start. The files that exist at that time count as synced.
    pub(super) async fn unmount(&mut self) {
        if let NodeDisk::Mounted(MountedDisk { options, .. }) = *self {
            let mounted = std::mem::replace(self, NodeDisk::Wanted(options));
            blocking(move || drop(mounted)).await;
        }
    }

    /// Runs `write` without attributing its writes to the server.
    pub(super) fn write_as_harness<T>(&mut self, write: impl FnOnce() -> T) -> T {
        let NodeDisk::Mounted(MountedDisk { disk, harness_writes, .. }) = self else { return write() };
        let before = disk.counts().writes;
        let done = write();
        *harness_writes += disk.counts().writes - before;
        done
    }

    /// Applies the conditions and verifies them on a probe file. When a fault ends, the evidence also
    /// has the server's own counters, because the probe does not show that the server used the disk.
    pub(super) async fn change(&mut self, conditions: DiskConditions) -> Result<Answer, String> {
        let is_fault = conditions != DiskConditions::default();
        if is_fault && let Some(reason) = self.never_written().await {
            return Ok(Answer::Cannot(reason));
        }
        let NodeDisk::Mounted(mounted) = self else { return Ok(Answer::Cannot(NO_DISK.to_owned())) };
        let disk = Arc::clone(&mounted.disk);
        let observe = move || {
            // Read the counters first, so that the new fault is counted in full. Requests that the
            // previous fault blocked were counted on arrival.
            let counts = disk.counts();
            disk.set(&conditions);
            (counts, disk.observe(&conditions))
        };
        let (counts, seen) = blocking(observe).await;
        let (before, counts_before) = std::mem::replace(&mut mounted.since, (conditions, counts));
        let seen = seen.map_err(|error| error.to_string())?;
        if !seen.holds() {
            return Err(format!("the disk does not behave as requested: {}", json!(seen)));
        }
        let mut evidence = json!({"disk": seen});
        if before != DiskConditions::default() {
            let server = counts.since(counts_before);
            evidence["server"] = json!({"suffered": server.affected(), "counts": server});
        }
        Ok(Answer::Done(evidence))
    }

    pub(super) async fn watch(&self, task: FileTask) -> Result<Answer, DiskError> {
        let Some(disk) = self.mounted() else { return Ok(Answer::Cannot(NO_DISK.to_owned())) };
        let nothing = |reason: &str| Answer::Nothing(reason.to_owned());
        Ok(match task {
            FileTask::Arm(step, point) if disk.arm(step, &point)? => {
                Answer::Done(json!({"call": disk.caught(step)}))
            }
            FileTask::Arm(..) => nothing("another fault waits for a file operation"),
            FileTask::Resolve(step, fate) => match blocking(move || disk.resolve(step, fate)).await {
                false if fate != Fate::Proceed => nothing("no call of the server is caught"),
                _ => Answer::Done(json!({})),
            },
            FileTask::Ready => {
                disk.note_ready();
                Answer::Done(json!({}))
            }
            FileTask::TakeCounts => Answer::Done(json!({"counts": disk.take_call_counts()})),
        })
    }

    /// Adds to the evidence of a kill what the server did last, and what is not durable.
    pub(super) async fn describe_crash(&self, killed: &mut Answer) {
        if let (Some(disk), Answer::Done(evidence)) = (self.mounted(), killed)
            && let Ok(calls) = blocking(move || disk.last_calls()).await
        {
            evidence["file_operations"] = json!(calls);
        }
    }

    /// Returns a reason to skip disk faults if the server has never written to the disk.
    pub(super) async fn never_written(&self) -> Option<String> {
        let NodeDisk::Mounted(MountedDisk { disk, harness_writes, .. }) = self else { return None };
        let has_written = || disk.counts().writes > *harness_writes;
        if has_written() || !see_mapped_writes(disk).await {
            return None;
        }
        (!has_written()).then(|| NEVER_WRITTEN.to_owned())
    }

    /// Returns a reason to skip the damage if it would change nothing.
    pub(super) async fn damage_skip_reason(&self, damage: &Damage) -> Result<Option<String>, DiskError> {
        let Some(disk) = self.mounted() else { return Ok(None) };
        if let Some(reason) = self.never_written().await {
            return Ok(Some(reason));
        }
        if matches!(damage, Damage::Restore { .. }) && !see_mapped_writes(&disk).await {
            return Ok(None);
        }
        let wanted = damage.clone();
        let found = blocking(move || disk.has_files_for(&wanted)).await?;
        let files = damage.files();
        Ok((!found).then(|| match damage {
            Damage::Restore { .. } => {
                format!("no file that matches `{files}` has changed since the server started")
            }
            Damage::Flip { bits: 0, .. } | Damage::Truncate { bytes: 0, .. } => "its amount is 0".to_owned(),
            _ => format!(
                "no non-empty file matches `{files}`; for example, `**/*.log` matches logs in all \
                 directories"
            ),
        }))
    }
}

/// Returns the evidence of the power failure: what it has lost, and which calls the disk could not observe.
pub(super) fn fail_power(disk: &Disk, failure: PowerFailure) -> Result<Json, DiskError> {
    let mut evidence = json!({"lost": disk.power_failure(failure)?});
    let unobserved = disk.unobserved();
    if !unobserved.is_empty() {
        evidence["unobserved"] = json!(unobserved);
    }
    Ok(evidence)
}

/// Shows the disk what the server has written through `mmap`. Returns false if a trap holds a change of the server,
/// which may have locked the pages.
async fn see_mapped_writes(disk: &Arc<Disk>) -> bool {
    if disk.holds_a_call() {
        return false;
    }
    let disk = Arc::clone(disk);
    blocking(move || disk.collect_mapped_writes()).await;
    true
}

/// Runs blocking disk I/O off the async runtime and propagates panics.
async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match tokio::task::spawn_blocking(work).await {
        Ok(done) => done,
        Err(error) => std::panic::resume_unwind(error.into_panic()),
    }
}
