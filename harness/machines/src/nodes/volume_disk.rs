//! The simulated disk under the volumes of a container. An agent in a container of its own serves it.

use std::fs::File;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use async_trait::async_trait;
use disk::internal::SyncWitness;
use disk::{Disk, DiskError, PowerFailure};
use nix::sys::stat::{major, minor};
use serde_json::{Value as Json, json};
use tokio::sync::Mutex;

use super::disk::fail_power;
use super::node::{Answer, MemberTask, Node, NodeError, Task};
use super::proc_scan::ProcessInfo;

pub(super) const NEVER_WRITTEN: &str =
    "the container has written nothing to its volumes during the run, so a power failure would lose nothing";
/// Why an engine can have no simulated disks.
pub(crate) const NO_PROPAGATION: &str = "the engine does not pass mounts from one container to another, which a \
     simulated disk needs; use an engine that runs as root on Linux, or leave out the disk faults";

pub(crate) struct VolumeDisk {
    name: String,
    disk: Arc<Disk>,
    state: Mutex<State>,
}

struct State {
    /// The number of writes before the test began.
    earlier_writes: u64,
    /// `None` during a power failure, and after one that has failed.
    witness: Option<SyncWitness>,
}

impl VolumeDisk {
    pub(crate) fn mount(name: &str, dir: &Path, seed: u64) -> Result<Self, DiskError> {
        let disk = Arc::new(Disk::mount(dir, seed)?);
        let witness = Some(SyncWitness::start(Arc::clone(&disk)));
        let state = Mutex::new(State { earlier_writes: 0, witness });
        Ok(VolumeDisk { name: name.to_owned(), disk, state })
    }

    async fn answer(&self, task: Task) -> Result<Answer, Box<dyn std::error::Error + Send + Sync>> {
        let mut state = self.state.lock().await;
        let disk = Arc::clone(&self.disk);
        Ok(match task {
            Task::Member(MemberTask::BeginTest) => {
                // The engine does not sync what it copies from an image into a volume.
                tokio::task::spawn_blocking(move || sync_tree(disk.directory())).await?;
                state.earlier_writes = self.disk.counts().writes;
                Answer::Done(json!({}))
            }
            Task::FindData => {
                tokio::task::spawn_blocking(move || disk.collect_mapped_writes()).await?;
                match self.disk.counts().writes > state.earlier_writes {
                    true => Answer::Done(json!({})),
                    false if !is_mounted_elsewhere(self.disk.directory()) => {
                        Answer::Cannot(NO_PROPAGATION.to_owned())
                    }
                    false => Answer::Cannot(NEVER_WRITTEN.to_owned()),
                }
            }
            Task::PowerFailure(failure) => {
                let witness = state.witness.take();
                let restart = move || lose_power(disk, witness, failure);
                let (evidence, witness) = tokio::task::spawn_blocking(restart).await??;
                state.witness = Some(witness);
                Answer::Done(evidence)
            }
            _ => Answer::Cannot("the disk of a container has only power failures".to_owned()),
        })
    }
}

/// Returns the evidence, and the witness of the new mount.
fn lose_power(
    disk: Arc<Disk>,
    witness: Option<SyncWitness>,
    failure: PowerFailure,
) -> Result<(Json, SyncWitness), DiskError> {
    let syncs = witness.ok_or_else(|| DiskError::Gone(disk.directory().to_owned()))?.finish();
    let mut evidence = fail_power(&disk, failure)?;
    evidence["whole_disk_syncs"] = json!(syncs);
    Ok((evidence, SyncWitness::start(disk)))
}

/// Returns whether another mount namespace has the file system of `dir`. This agent sees the engine's processes.
fn is_mounted_elsewhere(dir: &Path) -> bool {
    let Ok(found) = dir.metadata() else { return true };
    let device = format!("{}:{}", major(found.dev()), minor(found.dev()));
    // A line begins with the id of the mount, that of its parent, and the device.
    let mount_in = |process: &str| {
        let mounts = std::fs::read_to_string(format!("/proc/{process}/mountinfo")).ok()?;
        let mount = mounts.lines().find(|line| line.split(' ').nth(2) == Some(&device))?;
        mount.split(' ').next().map(str::to_owned)
    };
    let own = mount_in("self");
    let processes = ProcessInfo::all().into_iter().map(|process| process.identity.pid.to_string());
    processes.filter_map(|process| mount_in(&process)).any(|mount| Some(mount) != own)
}

/// Files can disappear meanwhile, so errors are ignored.
fn sync_tree(root: &Path) {
    let mut waiting = vec![PathBuf::from(root)];
    while let Some(path) = waiting.pop() {
        let entries = std::fs::read_dir(&path).into_iter().flatten().flatten();
        let is_plain =
            |entry: &std::fs::DirEntry| entry.file_type().is_ok_and(|it| it.is_file() || it.is_dir());
        waiting.extend(entries.filter(is_plain).map(|entry| entry.path()));
        let _ = File::open(&path).and_then(|file| file.sync_all());
    }
}

#[async_trait]
impl Node for VolumeDisk {
    async fn perform(&self, task: Task) -> Result<Answer, NodeError> {
        self.answer(task)
            .await
            .map_err(|error| NodeError { node: self.name.clone(), reason: error.to_string() })
    }
}
