//! Verifies disk conditions by using the disk as a program would.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::{Duration, Instant};

use nix::fcntl::{OFlag, openat};
use nix::sys::stat::Mode;
use serde::Serialize;

use super::conditions::{DiskConditions, FsyncError};
use super::disk::Disk;
use super::error::DiskError;
use super::scratch::FILLED_BYTES;

/// The number of attempts for an operation that should never fail.
const HEALTHY_ATTEMPTS: u32 = 8;
/// The maximum number of attempts for an operation that should sometimes fail. This almost certainly
/// detects a probability of 1 in 1,000.
const MAX_ATTEMPTS: u32 = 16_384;
/// The maximum number of writes used to test for a full disk while writes can also fail with EIO.
const MAX_WRITES: u32 = 256;
/// An fsync that is expected to take longer is left to finish in the background.
const MAX_AWAITED_DELAY: Duration = Duration::from_millis(250);
/// A healthy disk always responds within this time.
const LIMIT: Duration = Duration::from_secs(10);

/// The observed behaviour of a disk.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct DiskEvidence {
    /// The conditions that should be active.
    pub expected: DiskConditions,
    /// Reads attempted, and how many failed with EIO.
    pub reads: Attempts,
    /// Reads attempted, and how many returned corrupted data.
    pub flips: Attempts,
    /// Writes attempted, and how many failed with EIO.
    pub writes: Attempts,
    /// Whether the disk was full, or `None` if every write failed with EIO.
    pub full: Option<bool>,
    /// The outcomes of consecutive fsyncs of one file.
    pub fsyncs: Vec<FsyncSeen>,
}

/// The result of repeating an operation until a fault first affects it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Attempts {
    /// The number of attempts.
    pub tried: u32,
    /// The number of attempts that the fault affected.
    pub struck: u32,
}

/// The observed outcome of an fsync.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum FsyncSeen {
    /// The fsync succeeded.
    Worked {
        /// The duration of the call.
        after_ms: u64,
    },
    /// The fsync failed with EIO.
    Failed {
        /// The duration of the call.
        after_ms: u64,
    },
    /// The fsync reached the disk and was still blocked when the observation ended.
    Waits,
}

impl DiskEvidence {
    /// Returns whether the disk behaved as expected. A fault with a probability below 1 in 1,000 may go
    /// undetected.
    pub fn holds(&self) -> bool {
        // `fsyncs_hold` checks the ignored fields.
        let DiskConditions {
            read_error,
            write_error,
            fsync_error: _,
            full,
            fsync_delay_ms: _,
            fsync_hangs: _,
            flip_on_read,
        } = self.expected;
        self.reads.matches(read_error)
            && self.flips.matches(flip_on_read)
            && self.writes.matches(write_error)
            && self.full.is_none_or(|observed| observed == full)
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

/// Returns whether an fsync takes too long to wait for.
fn waits(conditions: &DiskConditions) -> bool {
    conditions.fsync_hangs || Duration::from_millis(conditions.fsync_delay_ms) > MAX_AWAITED_DELAY
}

impl Disk {
    /// Verifies that `conditions` are active. It uses a scratch file that is hidden from the server and
    /// excluded from the counts.
    ///
    /// # Errors
    /// Fails on an I/O error that no fault explains.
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
        observe().map_err(|source| DiskError::Files { action: "probe the disk with a scratch file", source })
    }

    fn fsyncs(&self, conditions: &DiskConditions, scratch: Arc<File>) -> io::Result<Vec<FsyncSeen>> {
        let waited_before = self.delayed_probes();
        // A probe that waits is left behind. A second fsync would run after the healing, and could hold the file's
        // lock under the next fault.
        let attempts = if waits(conditions) { 1 } else { 2 };
        let (report, reported) = channel();
        // Use another thread, because the fsync may block until the fault is healed.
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
            let seen = open(&scratch).and_then(|file| (0..attempts).map(|_| fsync(&file)).collect());
            // The receiver is gone if the fsync took too long.
            let _ = report.send(seen);
        })?;
        let started = Instant::now();
        loop {
            match reported.recv_timeout(Duration::from_millis(1)) {
                Ok(seen) => return seen,
                Err(RecvTimeoutError::Timeout)
                    if waits(conditions) && self.delayed_probes() > waited_before =>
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
    // Bypass the page cache, so that every read and write reaches the disk.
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

/// Repeats `attempt` until it returns `true`, fails with EIO, or reaches the attempt limit.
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
        // Read errors are verified separately.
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
