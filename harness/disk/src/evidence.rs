//! Whether the conditions are in force, seen by a program that uses the disk.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::{Duration, Instant};

use nix::fcntl::{OFlag, openat};
use nix::sys::stat::Mode;
use serde::Serialize;

use super::disk::{Disk, DiskError};
use super::fault::{DiskConditions, FsyncError};
use super::scratch::FILLED_BYTES;

/// So often something is tried that should never fail.
const HEALTHY_ATTEMPTS: u32 = 8;
/// So often at the most is tried what should fail now and then. One in a thousand is seen almost surely.
const MAX_ATTEMPTS: u32 = 16_384;
/// So often a write that may fail is tried, to see whether there is room.
const MAX_WRITES: u32 = 256;
/// An fsync that takes longer is left alone; it returns when its time has come or the fault ends.
const MAX_AWAITED_DELAY: Duration = Duration::from_millis(250);
/// No disk in good order takes longer.
const LIMIT: Duration = Duration::from_secs(10);

/// What was seen of a disk.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct DiskEvidence {
    /// How it should have been.
    pub expected: DiskConditions,
    /// Reads, and those that failed with EIO.
    pub reads: Attempts,
    /// Reads, and those that returned something else than was written.
    pub flips: Attempts,
    /// Writes, and those that failed with EIO.
    pub writes: Attempts,
    /// Whether there was no room for more; nobody knows if each write fails anyway.
    pub full: Option<bool>,
    /// What became of one fsync after the other, of one file.
    pub fsyncs: Vec<FsyncSeen>,
}

/// Tries, until the first that the fault struck.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Attempts {
    /// How often it was tried.
    pub tried: u32,
    /// How often the fault struck.
    pub struck: u32,
}

/// What became of an fsync.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum FsyncSeen {
    /// It worked.
    Worked {
        /// After so long.
        after_ms: u64,
    },
    /// It failed with EIO.
    Failed {
        /// After so long.
        after_ms: u64,
    },
    /// It had reached the disk and did not return while we looked.
    Waits,
}

impl DiskEvidence {
    /// Whether the disk was found as it should be. Of a fault that strikes less than once in a thousand
    /// times there may be no proof.
    pub fn holds(&self) -> bool {
        let expected = &self.expected;
        self.reads.matches(expected.read_error)
            && self.flips.matches(expected.flip_on_read)
            && self.writes.matches(expected.write_error)
            && self.full.is_none_or(|full| full == expected.full)
            && self.fsyncs_hold()
    }

    fn fsyncs_hold(&self) -> bool {
        let late = |after_ms| after_ms >= self.expected.fsync_delay_ms;
        let worked = |seen: &FsyncSeen| matches!(seen, FsyncSeen::Worked { after_ms } if late(*after_ms));
        let failed = |seen: &FsyncSeen| matches!(seen, FsyncSeen::Failed { after_ms } if late(*after_ms));
        if waits(&self.expected) {
            return self.fsyncs == [FsyncSeen::Waits];
        }
        match (self.expected.fsync_error, self.fsyncs.as_slice()) {
            (FsyncError::None, [first, second]) => worked(first) && worked(second),
            (FsyncError::Once, [first, second]) => failed(first) && worked(second),
            (FsyncError::Always, [first, second]) => failed(first) && failed(second),
            _ => false,
        }
    }
}

impl Attempts {
    fn matches(self, share: f64) -> bool {
        (self.struck > 0) == (share > 0.0)
    }
}

/// Whether an fsync takes too long to be waited for.
fn waits(conditions: &DiskConditions) -> bool {
    conditions.fsync_hangs || Duration::from_millis(conditions.fsync_delay_ms) > MAX_AWAITED_DELAY
}

impl Disk {
    /// Looks whether the conditions are in force, by using the disk as a program would: in a file that the
    /// node never sees, and that is not counted.
    ///
    /// # Errors
    /// When something failed that no fault explains.
    pub fn observe(&self, conditions: &DiskConditions) -> Result<DiskEvidence, DiskError> {
        let scratch = self.scratch()?;
        let observe = || -> io::Result<DiskEvidence> {
            let file = open(&scratch)?;
            Ok(DiskEvidence {
                expected: *conditions,
                reads: repeat_until_affected(conditions.read_error, || read(&file).map(|_| false))?,
                flips: find_bit_flips(&file, conditions.flip_on_read)?,
                writes: repeat_until_affected(conditions.write_error, || write(&file, 0).map(|()| false))?,
                full: is_full(&file)?,
                fsyncs: self.fsyncs(conditions, Arc::clone(&scratch))?,
            })
        };
        observe()
            .map_err(|source| DiskError::Files { action: "look at the disk with a file of our own", source })
    }

    fn fsyncs(&self, conditions: &DiskConditions, scratch: Arc<File>) -> io::Result<Vec<FsyncSeen>> {
        let waited_before = self.waiting_observers();
        let (report, reported) = channel();
        // Not on this thread: it may take as long as the fault does.
        std::thread::Builder::new().name("disk-observer".to_owned()).spawn(move || {
            let fsync = |file: &File| {
                let started = Instant::now();
                let done = file.sync_all();
                let after_ms = started.elapsed().as_millis() as u64;
                match done {
                    Ok(()) => Ok(FsyncSeen::Worked { after_ms }),
                    Err(error) if is_eio(&error) => Ok(FsyncSeen::Failed { after_ms }),
                    Err(error) => Err(error),
                }
            };
            let seen = open(&scratch).and_then(|file| Ok(vec![fsync(&file)?, fsync(&file)?]));
            // Nobody listens any more if it took too long.
            let _ = report.send(seen);
        })?;
        let started = Instant::now();
        loop {
            match reported.recv_timeout(Duration::from_millis(1)) {
                Ok(seen) => return seen,
                Err(RecvTimeoutError::Timeout)
                    if waits(conditions) && self.waiting_observers() > waited_before =>
                {
                    return Ok(vec![FsyncSeen::Waits]);
                }
                Err(RecvTimeoutError::Timeout) if started.elapsed() < LIMIT => {}
                Err(_) => return Err(ErrorKind::TimedOut.into()),
            }
        }
    }
}

fn open(scratch: &File) -> io::Result<File> {
    // Past the kernel's memory, so that each read and write reaches the disk.
    let flags = OFlag::O_RDWR | OFlag::O_DIRECT | OFlag::O_CLOEXEC;
    Ok(File::from(openat(scratch, "file", flags, Mode::empty())?))
}

fn read(file: &File) -> io::Result<[u8; FILLED_BYTES]> {
    let mut bytes = [0; FILLED_BYTES];
    file.read_exact_at(&mut bytes, 0)?;
    Ok(bytes)
}

fn write(file: &File, at: u64) -> io::Result<()> {
    file.write_all_at(&[0; FILLED_BYTES], at)
}

/// Tries until the fault strikes, if it should at all: `attempt` says so, or fails with EIO.
fn repeat_until_affected(share: f64, mut attempt: impl FnMut() -> io::Result<bool>) -> io::Result<Attempts> {
    let mut seen = Attempts::default();
    let tries = if share > 0.0 { MAX_ATTEMPTS } else { HEALTHY_ATTEMPTS };
    while seen.tried < tries && seen.struck == 0 {
        seen.tried += 1;
        match attempt() {
            Ok(struck) => seen.struck += u32::from(struck),
            Err(error) if is_eio(&error) => seen.struck += 1,
            Err(error) => return Err(error),
        }
    }
    Ok(seen)
}

fn find_bit_flips(file: &File, share: f64) -> io::Result<Attempts> {
    repeat_until_affected(share, || match read(file) {
        Ok(bytes) => Ok(bytes.iter().any(|byte| *byte != 0)),
        // Another fault, which is looked at by itself.
        Err(error) if is_eio(&error) => Ok(false),
        Err(error) => Err(error),
    })
}

fn is_full(file: &File) -> io::Result<Option<bool>> {
    for _ in 0..MAX_WRITES {
        match write(file, FILLED_BYTES as u64) {
            Ok(()) => return Ok(Some(false)),
            Err(error) if error.kind() == ErrorKind::StorageFull => return Ok(Some(true)),
            Err(error) if is_eio(&error) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(None)
}

fn is_eio(error: &io::Error) -> bool {
    error.raw_os_error() == Some(libc::EIO)
}
