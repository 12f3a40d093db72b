//! Disk conditions, their effect on each request, and the counters of injected failures.
//!
//! To add a condition, add a field to [`DiskConditions`]. The functions here and in `evidence`
//! destructure it without `..`, so the compiler reports each one that must handle the field.

use std::io;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Mutex, PoisonError, RwLock};
use std::time::{Duration, Instant};

use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use super::inode::Inode;

/// How a disk behaves while a fault is active. The default is a healthy disk.
///
/// Probabilities range from 0 to 1. They are sampled per request, from the seed of the run.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub struct DiskConditions {
    /// The probability that a read fails with EIO.
    pub read_error: f64,
    /// The probability that a write fails with EIO.
    pub write_error: f64,
    /// Whether and how often fsync fails.
    pub fsync_error: FsyncError,
    /// Whether requests that allocate space fail with ENOSPC.
    pub full: bool,
    /// The latency added to each fsync.
    pub fsync_delay_ms: u64,
    /// Whether fsync blocks until the fault is healed.
    pub fsync_hangs: bool,
    /// The probability that a read returns one flipped bit. The stored data is unchanged.
    pub flip_on_read: f64,
}

impl DiskConditions {
    /// Returns whether fsync can fail or be delayed.
    pub(super) fn affects_fsync(&self) -> bool {
        let Self {
            read_error: _,
            write_error: _,
            fsync_error,
            full: _,
            fsync_delay_ms,
            fsync_hangs,
            flip_on_read: _,
        } = *self;
        fsync_error != FsyncError::None || fsync_hangs || fsync_delay_ms > 0
    }

    /// Returns whether reads are affected, in which case the page cache would hide the fault.
    pub(super) fn affects_reads(&self) -> bool {
        let Self {
            read_error,
            write_error: _,
            fsync_error: _,
            full: _,
            fsync_delay_ms: _,
            fsync_hangs: _,
            flip_on_read,
        } = *self;
        read_error > 0.0 || flip_on_read > 0.0
    }
}

/// How fsync fails.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FsyncError {
    /// Every fsync succeeds.
    #[default]
    None,
    /// The first fsync of each file fails with EIO and discards the unsynced data. The next one
    /// succeeds, as on Linux ("fsyncgate"; Rebello et al., ATC 2020).
    Once,
    /// Every fsync fails with EIO.
    Always,
}

/// The counts of requests and injected failures since the disk was first mounted, excluding probes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct DiskCounts {
    /// Reads that reached the disk. Most reads are served from the page cache instead.
    pub reads: u64,
    /// Reads that failed with EIO.
    pub failed_reads: u64,
    /// Reads that returned a flipped bit.
    pub flipped_reads: u64,
    /// Write requests, including failed ones.
    pub writes: u64,
    /// Writes that failed with EIO.
    pub failed_writes: u64,
    /// Requests that failed with ENOSPC.
    pub without_room: u64,
    /// Queries of the free space that found none. A server may refuse writes after one.
    pub(super) reported_full: u64,
    /// Calls to fsync and fdatasync, on files and directories.
    pub fsyncs: u64,
    /// Fsyncs that failed with EIO.
    pub failed_fsyncs: u64,
    /// Fsyncs that were delayed or blocked.
    pub delayed_fsyncs: u64,
    /// Files made durable without an fsync to keep the undo logs within their limits.
    pub written_back: u64,
}

impl DiskCounts {
    /// Returns the increase in each counter since `before`.
    #[must_use]
    pub fn since(self, before: DiskCounts) -> DiskCounts {
        DiskCounts {
            reads: self.reads - before.reads,
            failed_reads: self.failed_reads - before.failed_reads,
            flipped_reads: self.flipped_reads - before.flipped_reads,
            writes: self.writes - before.writes,
            failed_writes: self.failed_writes - before.failed_writes,
            without_room: self.without_room - before.without_room,
            reported_full: self.reported_full - before.reported_full,
            fsyncs: self.fsyncs - before.fsyncs,
            failed_fsyncs: self.failed_fsyncs - before.failed_fsyncs,
            delayed_fsyncs: self.delayed_fsyncs - before.delayed_fsyncs,
            written_back: self.written_back - before.written_back,
        }
    }

    /// Returns the number of requests that a fault affected. An fsync that was delayed and then failed
    /// counts twice.
    pub fn affected(self) -> u64 {
        self.failed_reads
            + self.flipped_reads
            + self.failed_writes
            + self.without_room
            + self.reported_full
            + self.failed_fsyncs
            + self.delayed_fsyncs
    }
}

/// Identifies a counter.
#[derive(Clone, Copy, Debug)]
pub(super) enum Event {
    Read,
    ReadFailed,
    ReadFlipped,
    Write,
    WriteFailed,
    NoSpace,
    ReportedFull,
    Fsync,
    FsyncFailed,
    FsyncDelayed,
}

/// The active conditions, random number generator and counters of a disk.
#[derive(Debug)]
pub(super) struct DiskState {
    active: RwLock<Active>,
    rng: Mutex<ChaCha8Rng>,
    counts: [AtomicU64; Event::FsyncDelayed as usize + 1],
}

#[derive(Debug)]
struct Active {
    /// Incremented on each change, which resets `FsyncError::Once` for all files.
    generation: u64,
    conditions: DiskConditions,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FsyncOutcome {
    pub fails: bool,
    pub completion: Completion,
}

/// When an fsync returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Completion {
    Immediate,
    At(Instant),
    OnHeal,
}

impl DiskState {
    pub(super) fn new(seed: u64) -> Self {
        DiskState {
            active: RwLock::new(Active { generation: 1, conditions: DiskConditions::default() }),
            rng: Mutex::new(ChaCha8Rng::seed_from_u64(seed)),
            counts: Default::default(),
        }
    }

    /// Replaces the active conditions and returns the previous ones.
    pub(super) fn change(&self, conditions: DiskConditions) -> DiskConditions {
        let mut active = self.active.write().unwrap_or_else(PoisonError::into_inner);
        active.generation += 1;
        std::mem::replace(&mut active.conditions, conditions)
    }

    pub(super) fn conditions(&self) -> DiskConditions {
        self.active.read().unwrap_or_else(PoisonError::into_inner).conditions
    }

    /// Returns `true` with probability `share`.
    fn draw(&self, share: f64) -> bool {
        // Draw nothing for probability 0, so that healthy I/O does not change what later faults draw.
        share > 0.0 && self.with_rng(|rng| rng.random_bool(share.min(1.0)))
    }

    pub(super) fn with_rng<T>(&self, draw: impl FnOnce(&mut ChaCha8Rng) -> T) -> T {
        draw(&mut self.rng.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Performs a read under the active conditions. `read` returns the stored data.
    pub(super) fn read(
        &self,
        inode: &Inode,
        read: impl FnOnce() -> io::Result<Vec<u8>>,
    ) -> io::Result<Vec<u8>> {
        let DiskConditions {
            read_error,
            write_error: _,
            fsync_error: _,
            full: _,
            fsync_delay_ms: _,
            fsync_hangs: _,
            flip_on_read,
        } = self.conditions();
        self.count(inode, Event::Read);
        if self.draw(read_error) {
            self.count(inode, Event::ReadFailed);
            return Err(io::Error::from_raw_os_error(libc::EIO));
        }
        let mut data = read()?;
        if !data.is_empty() && self.draw(flip_on_read) {
            self.count(inode, Event::ReadFlipped);
            let bit = self.with_rng(|rng| rng.random_range(0..data.len() * 8));
            data[bit / 8] ^= 1 << (bit % 8);
        }
        Ok(data)
    }

    /// Applies `conditions` before a write. The caller handles `full`, which depends on the file's blocks.
    pub(super) fn before_write(&self, inode: &Inode, conditions: DiskConditions) -> io::Result<()> {
        let DiskConditions {
            read_error: _,
            write_error,
            fsync_error: _,
            full: _,
            fsync_delay_ms: _,
            fsync_hangs: _,
            flip_on_read: _,
        } = conditions;
        self.count(inode, Event::Write);
        if self.draw(write_error) {
            self.count(inode, Event::WriteFailed);
            return Err(io::Error::from_raw_os_error(libc::EIO));
        }
        Ok(())
    }

    /// Decides the outcome of an fsync of this file.
    pub(super) fn fsync(&self, inode: &Inode) -> FsyncOutcome {
        let active = self.active.read().unwrap_or_else(PoisonError::into_inner);
        let DiskConditions {
            read_error: _,
            write_error: _,
            fsync_error,
            full: _,
            fsync_delay_ms,
            fsync_hangs,
            flip_on_read: _,
        } = active.conditions;
        let fails = match fsync_error {
            FsyncError::None => false,
            FsyncError::Once => inode.failed_generation.swap(active.generation, Relaxed) != active.generation,
            FsyncError::Always => true,
        };
        let completion = match fsync_delay_ms {
            _ if fsync_hangs => Completion::OnHeal,
            0 => Completion::Immediate,
            delay_ms => Completion::At(Instant::now() + Duration::from_millis(delay_ms)),
        };
        FsyncOutcome { fails, completion }
    }

    pub(super) fn count(&self, inode: &Inode, event: Event) {
        if !inode.is_scratch {
            self.counts[event as usize].fetch_add(1, Relaxed);
        }
    }

    pub(super) fn counts(&self) -> DiskCounts {
        let count = |event: Event| self.counts[event as usize].load(Relaxed);
        DiskCounts {
            reads: count(Event::Read),
            failed_reads: count(Event::ReadFailed),
            flipped_reads: count(Event::ReadFlipped),
            writes: count(Event::Write),
            failed_writes: count(Event::WriteFailed),
            without_room: count(Event::NoSpace),
            reported_full: count(Event::ReportedFull),
            fsyncs: count(Event::Fsync),
            failed_fsyncs: count(Event::FsyncFailed),
            delayed_fsyncs: count(Event::FsyncDelayed),
            written_back: 0,
        }
    }
}
