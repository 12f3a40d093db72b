//! The disk of ours under a node's data, where a run wants one.

use std::path::Path;
use std::sync::Arc;

use serde_json::json;

use super::node::Answer;
use crate::disk::{Damage, Disk, DiskConditions, DiskCounts, DiskError, NameRule};

/// What is said where something needs a disk of ours.
pub(super) const NO_DISK: &str = "the data is on the machine's own disk, which we leave alone; ask for the disk fault when the run is planned";

/// What is said of a server that no trouble with its disk can reach.
const NEVER_WRITTEN: &str = "the server has never written anything to its data directory, so no trouble with that disk reaches it; let it keep its data there";

/// What a node wants of its disk.
#[derive(Clone, Copy, Debug)]
pub struct DiskOptions {
    /// What it does by chance follows from it.
    pub seed: u64,
    /// Whether what is there before each start is copied, so that it can be put back.
    pub keeps_copies: bool,
    /// When names are durable.
    pub names: NameRule,
}

/// Whether a node has one.
#[derive(Default)]
pub(super) enum NodeDisk {
    /// None is wanted.
    #[default]
    None,
    /// It is laid over the data before the first start.
    Wanted(DiskOptions),
    /// It is there.
    Mounted(MountedDisk),
}

/// A disk that is there.
pub(super) struct MountedDisk {
    disk: Arc<Disk>,
    keeps_copies: bool,
    /// How often we have written to it ourselves.
    harness_writes: u64,
    /// How the disk behaves, and how often it had been used when that began.
    since: (DiskConditions, DiskCounts),
}

impl NodeDisk {
    /// The disk, if it is there.
    pub(super) fn mounted(&self) -> Option<Arc<Disk>> {
        match self {
            NodeDisk::Mounted(mounted) => Some(Arc::clone(&mounted.disk)),
            _ => None,
        }
    }

    /// Before a server starts: lays the disk over its data, and keeps a copy of what it finds there, which
    /// is what amnesia goes back to.
    pub(super) async fn prepare(&mut self, data: &Path) -> Result<(), DiskError> {
        if self.mounted().is_some_and(|disk| !disk.is_mounted()) {
            // After a power failure it did not come back. Nothing of the server's would go through it.
            return Err(DiskError::Gone(data.to_owned()));
        }
        if let NodeDisk::Wanted(DiskOptions { seed, keeps_copies, names }) = *self {
            let data = data.to_owned();
            let disk = Arc::new(blocking(move || Disk::mount(&data, seed)).await?);
            disk.set_name_rule(names);
            *self = NodeDisk::Mounted(MountedDisk {
                disk,
                keeps_copies,
                harness_writes: 0,
                since: Default::default(),
            });
        }
        match self {
            NodeDisk::Mounted(MountedDisk { disk, keeps_copies: true, .. }) => {
                let disk = Arc::clone(disk);
                blocking(move || disk.keep_copy()).await
            }
            _ => Ok(()),
        }
    }

    /// Has something written that the server is not to be held to account for.
    pub(super) fn write_as_harness<T>(&mut self, write: impl FnOnce() -> T) -> T {
        let NodeDisk::Mounted(MountedDisk { disk, harness_writes, .. }) = self else { return write() };
        let before = disk.counts().writes;
        let done = write();
        *harness_writes += disk.counts().writes - before;
        done
    }

    /// Makes the disk behave so, and looks whether it does. When a fault ends, says what the server had of
    /// it: that our own file suffers does not show that the server used the disk at all.
    pub(super) async fn change(&mut self, conditions: DiskConditions) -> Result<Answer, String> {
        let is_fault = conditions != DiskConditions::default();
        if let Some(reason) = self.never_written().filter(|_| is_fault) {
            return Ok(Answer::Cannot(reason));
        }
        let NodeDisk::Mounted(mounted) = self else { return Ok(Answer::Cannot(NO_DISK.to_owned())) };
        let disk = Arc::clone(&mounted.disk);
        let observe = move || {
            // Before the conditions change, so that nothing is missed of the fault that begins; what waited
            // for the end of the last one was counted when it came.
            let counts = disk.counts();
            disk.set(&conditions);
            (counts, disk.observe(&conditions))
        };
        let (counts, seen) = blocking(observe).await;
        let (before, counts_before) = std::mem::replace(&mut mounted.since, (conditions, counts));
        let seen = seen.map_err(|error| error.to_string())?;
        if !seen.holds() {
            return Err(format!("the disk was not found as it should be: {}", json!(seen)));
        }
        let mut evidence = json!({"disk": seen});
        if before != DiskConditions::default() {
            let server = counts.since(counts_before);
            evidence["server"] = json!({"suffered": server.suffered(), "counts": server});
        }
        Ok(Answer::Done(evidence))
    }

    /// Why trouble with the disk would be none for the server, if so.
    pub(super) fn never_written(&self) -> Option<String> {
        let NodeDisk::Mounted(MountedDisk { disk, harness_writes, .. }) = self else { return None };
        (disk.counts().writes <= *harness_writes).then(|| NEVER_WRITTEN.to_owned())
    }

    /// Why this damage would change nothing, if so.
    pub(super) async fn damage_skip_reason(&self, damage: &Damage) -> Result<Option<String>, DiskError> {
        let Some(disk) = self.mounted() else { return Ok(None) };
        if let Some(reason) = self.never_written() {
            return Ok(Some(reason));
        }
        let wanted = damage.clone();
        let found = blocking(move || disk.has_files_for(&wanted)).await?;
        let files = damage.files();
        Ok((!found).then(|| {
            format!("no file with anything in it fits `{files}`; `**/*.log` are such files in all folders")
        }))
    }
}

/// Disks are used as programs use them: the caller waits.
async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match tokio::task::spawn_blocking(work).await {
        Ok(done) => done,
        Err(error) => std::panic::resume_unwind(error.into_panic()),
    }
}
