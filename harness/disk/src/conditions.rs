//! Disk conditions, their effect on each request, and the counters of injected failures.
//!
//! To add a condition, add a field to [`DiskConditions`]. The functions here and in `evidence`
//! destructure it without `..`, so the compiler reports each one that must handle the field.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Mutex, PoisonError, RwLock};
use std::time::{Duration, Instant};

use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde::Serialize;

use super::fault::{DiskConditions, FsyncError};
use super::inode::Inode;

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
    pub(super) fn draw(&self, share: f64) -> bool {
        // Draw nothing for probability 0, so that healthy I/O does not change what later faults draw.
        share > 0.0 && self.with_rng(|rng| rng.random_bool(share.min(1.0)))
    }

    pub(super) fn with_rng<T>(&self, draw: impl FnOnce(&mut ChaCha8Rng) -> T) -> T {
        draw(&mut self.rng.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Decides the outcome of an fsync of this file.
    pub(super) fn fsync(&self, inode: &Inode) -> FsyncOutcome {
        let active = self.active.read().unwrap_or_else(PoisonError::into_inner);
        let fails = match active.conditions.fsync_error {
            FsyncError::None => false,
            FsyncError::Once => inode.failed_generation.swap(active.generation, Relaxed) != active.generation,
            FsyncError::Always => true,
        };
        let completion = match active.conditions.fsync_delay_ms {
            _ if active.conditions.fsync_hangs => Completion::OnHeal,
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
            fsyncs: count(Event::Fsync),
            failed_fsyncs: count(Event::FsyncFailed),
            delayed_fsyncs: count(Event::FsyncDelayed),
            written_back: 0,
        }
    }
}
