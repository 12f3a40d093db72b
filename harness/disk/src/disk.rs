//! The disk under one node's data directory, as the rest of the harness sees it.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;

use thiserror::Error;

use super::conditions::DiskCounts;
use super::fault::{DiskConditions, NameRule, PowerFailure};
use super::layer::Device;
use super::mount::{self, Mounted};
use super::power::Lost;

/// Why a disk cannot be had, or cannot be made to fail.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum DiskError {
    /// The device of the kernel's protocol is out of reach.
    #[error(
        "cannot open /dev/fuse: {0}; load the module fuse and `chmod 666 /dev/fuse` as root, or run as root; \
         a container needs `--device /dev/fuse`"
    )]
    Device(#[source] io::Error),
    /// The kernel refused the mount.
    #[error("cannot mount the disk layer: {0}; run inside the sandbox, or as root with CAP_SYS_ADMIN")]
    Mount(#[source] io::Error),
    /// The data directory is no good.
    #[error("cannot lay a disk over {path}: {source}; name a directory that this user may write to")]
    Directory {
        /// Which.
        path: PathBuf,
        /// The operating system's word.
        source: io::Error,
    },
    /// A thread could not be had.
    #[error("cannot start the threads of a disk: {0}; try again when the machine has memory to spare")]
    Thread(#[source] io::Error),
    /// Files below the layer could not be changed as they should.
    #[error("cannot {action}: {source}; the files in the data directory are as far as it came")]
    Files {
        /// What was being done.
        action: &'static str,
        /// The operating system's word.
        source: io::Error,
    },
    /// A glob is none.
    #[error("{glob:?} is no glob: {source}; write for example `**/*.wal`")]
    Glob {
        /// What was given.
        glob: String,
        /// What is wrong with it.
        source: glob::PatternError,
    },
    /// There is nothing to put back.
    #[error("no copy of the data directory was kept that could be put back; keep one first")]
    NoCopy,
    /// The threads of the disk have ended.
    #[error("the disk over {0} does not answer any more; lay a new one over the directory")]
    Gone(PathBuf),
}

/// Something to be done on the thread where the descriptors of the disk are.
type Job = Box<dyn FnOnce(&mut Mounted) + Send>;

/// The disk under one node's data directory.
///
/// While it exists everything in the directory goes through it. When it is dropped, the directory is as the
/// node saw it last. It must be made inside the sandbox: then a controller that is killed
/// leaves no mount behind.
#[derive(Debug)]
pub struct Disk {
    directory: PathBuf,
    device: Arc<Device>,
    jobs: Mutex<Option<Sender<Job>>>,
    thread: Option<JoinHandle<()>>,
}

impl Disk {
    /// Lays the layer over `directory`: what is there stays there, and everything goes through us from now
    /// on. `seed` fixes our chances.
    ///
    /// The limit of open files of this process is raised as far as it may be, to 65,536 at the most.
    ///
    /// # Errors
    /// When the kernel does not let us, with what would help.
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

    /// The directory.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Whether it is in its place. After a power failure it may not have come back.
    pub fn is_mounted(&self) -> bool {
        self.device.shared_scratch().is_some()
    }

    /// From now on it behaves so, instead of as before. Requests that waited for the end of a fault go on.
    pub fn set(&self, conditions: &DiskConditions) {
        let conditions = *conditions;
        // A disk that does not answer fails whoever uses it, which is more than was asked for.
        let _ = self.execute(move |mounted| mounted.layer.set_conditions(conditions));
    }

    /// Says what an fsync does for names. A new disk does what Linux does.
    pub fn set_name_rule(&self, rule: NameRule) {
        self.device.is_journaled.store(rule == NameRule::Journaled, Relaxed);
    }

    /// Takes away what a power failure would. The server must be dead: whatever is still open answers EIO
    /// from now on.
    ///
    /// # Errors
    /// When files below could not be changed as they should, or the disk does not come back.
    pub fn power_failure(&self, failure: PowerFailure) -> Result<Lost, DiskError> {
        self.execute_unmounted(move |mounted| {
            mounted.while_unmounted(|layer, _| {
                let action = "take from the files what a power failure takes";
                layer.lose(failure).map_err(|source| DiskError::Files { action, source })
            })
        })
    }

    /// How often the disk was used, and how often it failed.
    pub fn counts(&self) -> DiskCounts {
        let written_back = self.device.journal.written_back.load(Relaxed);
        DiskCounts { written_back, ..self.device.state.counts() }
    }

    /// A directory in which a program of ours finds a new file under any name. No node sees any of them.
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

    /// How many fsyncs of such files wait for their time or for the end of a fault.
    pub(super) fn waiting_observers(&self) -> usize {
        self.device.waiting_observers.load(Relaxed)
    }

    /// Has something done for which the power is taken away and given back.
    pub(super) fn execute_unmounted<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Mounted) -> Result<T, DiskError> + Send + 'static,
    ) -> Result<T, DiskError> {
        self.close_scratch();
        let done = self.execute(work)?;
        self.open_scratch()?;
        done
    }

    /// Has something done on the thread of the disk. Nothing that holds a descriptor may come back from
    /// there: its number means another file here.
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
            // One that panicked has nothing mounted either.
            let _ = thread.join();
        }
    }
}

fn run_jobs(mut mounted: Mounted, jobs: &Receiver<Job>) {
    while let Ok(job) = jobs.recv() {
        job(&mut mounted);
    }
}
