//! The public handle to a node's disk.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;

use super::conditions::{DiskConditions, DiskCounts};
use super::error::DiskError;
use super::fault::{NameRule, PowerFailure};
use super::layer::Device;
use super::mount::{self, Mounted};
use super::power::Lost;

/// Work for the thread that owns the disk's descriptors.
type Job = Box<dyn FnOnce(&mut Mounted) + Send>;

/// A fault-injecting file system mounted on a node's data directory.
///
/// Dropping it unmounts the file system and leaves the directory as the node last saw it. Create it
/// inside the sandbox, so that a killed controller leaves no mount behind.
#[derive(Debug)]
pub struct Disk {
    directory: PathBuf,
    pub(super) device: Arc<Device>,
    jobs: Mutex<Option<Sender<Job>>>,
    thread: Option<JoinHandle<()>>,
}

impl Disk {
    /// Mounts the file system on `directory`, keeping the existing files. `seed` determines all random
    /// choices.
    ///
    /// This raises the process's open file limit to 65,536, or to the hard limit if that is lower.
    ///
    /// # Errors
    /// Fails if FUSE is unavailable, mounting is not permitted, or the directory cannot be used.
    pub fn mount(directory: &Path, seed: u64) -> Result<Disk, DiskError> {
        mount::raise_file_limit().map_err(DiskError::Thread)?;
        let (jobs, received) = channel::<Job>();
        let (report, started) = channel();
        let path = directory.to_owned();
        let device = Arc::new(Device::new(seed).map_err(DiskError::Thread)?);
        let shared = Arc::clone(&device);
        let serve = move || {
            let alone = mount::unshare_descriptors().map_err(DiskError::Thread);
            let (mounted, outcome) = match alone.and_then(|()| Mounted::new(&path, shared)) {
                Ok(mounted) => (Some(mounted), Ok(())),
                Err(error) => (None, Err(error)),
            };
            let _ = report.send(outcome);
            if let Some(mounted) = mounted {
                run_jobs(mounted, &received);
            }
        };
        let thread = std::thread::Builder::new().name("disk".to_owned()).spawn(serve);
        let thread = thread.map_err(DiskError::Thread)?;
        started.recv().unwrap_or_else(|_| Err(DiskError::Gone(directory.to_owned())))?;
        let disk = Disk {
            directory: directory.to_owned(),
            device,
            jobs: Mutex::new(Some(jobs)),
            thread: Some(thread),
        };
        disk.open_scratch()?;
        Ok(disk)
    }

    /// Returns the mount point.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Returns whether the disk is mounted. Remounting after a power failure can fail.
    pub fn is_mounted(&self) -> bool {
        self.device.shared_scratch().is_some()
    }

    /// Replaces the active conditions. Requests that were blocked until the end of a fault continue.
    pub fn set(&self, conditions: &DiskConditions) {
        let conditions = *conditions;
        // If the disk's thread has exited, every request fails anyway.
        let _ = self.execute(move |mounted| mounted.layer.set_conditions(conditions));
    }

    /// Sets which directory changes an fsync makes durable. The default is [`NameRule::Journaled`].
    pub fn set_name_rule(&self, rule: NameRule) {
        self.device.is_journaled.store(rule == NameRule::Journaled, Relaxed);
    }

    /// Simulates a power failure. The server must be down, because files that are still open fail with
    /// EIO afterwards.
    ///
    /// # Errors
    /// Fails if the backing files cannot be changed or the disk cannot be remounted.
    pub fn power_failure(&self, failure: PowerFailure) -> Result<Lost, DiskError> {
        self.execute_unmounted(move |mounted| {
            mounted.while_unmounted(|layer, _| {
                let action = "simulate a power failure";
                layer.lose(failure).map_err(|source| DiskError::Files { action, source })
            })
        })
    }

    /// Returns the counts of requests and injected failures.
    pub fn counts(&self) -> DiskCounts {
        let written_back = self.device.journal.written_back.load(Relaxed);
        DiskCounts { written_back, ..self.device.state.counts() }
    }

    /// Returns the hidden scratch directory, in which opening a name yields a new file.
    pub(super) fn scratch(&self) -> Result<Arc<File>, DiskError> {
        self.device.shared_scratch().ok_or_else(|| DiskError::Gone(self.directory.clone()))
    }

    fn open_scratch(&self) -> Result<(), DiskError> {
        let path = self.directory.join(&self.device.scratch);
        let opened = File::open(&path).map_err(|source| DiskError::Directory { path, source })?;
        *self.device.scratch_directory.lock().unwrap_or_else(PoisonError::into_inner) =
            Some(Arc::new(opened));
        Ok(())
    }

    fn close_scratch(&self) {
        self.device.scratch_directory.lock().unwrap_or_else(PoisonError::into_inner).take();
    }

    /// Returns the number of fsyncs of scratch files that have had to wait.
    pub(super) fn delayed_probes(&self) -> usize {
        self.device.delayed_probes.load(Relaxed)
    }

    /// Like [`Disk::execute`], for work that remounts the disk.
    pub(super) fn execute_unmounted<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Mounted) -> Result<T, DiskError> + Send + 'static,
    ) -> Result<T, DiskError> {
        self.close_scratch();
        let done = self.execute(work)?;
        self.open_scratch()?;
        done
    }

    /// Runs `work` on the disk's thread. The result must not contain file descriptors, because that
    /// thread has a separate descriptor table.
    pub(super) fn execute<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Mounted) -> T + Send + 'static,
    ) -> Result<T, DiskError> {
        let (answer, answered) = channel();
        let job: Job = Box::new(move |mounted| {
            let _ = answer.send(work(mounted));
        });
        let jobs = self.jobs.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let gone = || DiskError::Gone(self.directory.clone());
        jobs.ok_or_else(gone)?.send(job).map_err(|_| gone())?;
        answered.recv().map_err(|_| gone())
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        self.close_scratch();
        self.jobs.lock().unwrap_or_else(PoisonError::into_inner).take();
        if let Some(thread) = self.thread.take() {
            // The thread unmounts the disk even if it panics.
            let _ = thread.join();
        }
    }
}

fn run_jobs(mut mounted: Mounted, jobs: &Receiver<Job>) {
    while let Ok(job) = jobs.recv() {
        job(&mut mounted);
    }
}
