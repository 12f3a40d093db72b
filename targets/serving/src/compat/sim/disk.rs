//! An in-memory disk that can lose unsynced writes in a crash.

use std::collections::VecDeque;

use rand::Rng;
use rand_chacha::ChaCha8Rng;

use super::CrashKind;
use crate::store::{Stored, Syncing, Write};

/// Tracks synced and unsynced writes. Each batch is atomic.
#[derive(Default)]
pub(super) struct Disk {
    fsynced: Stored,
    waiting: VecDeque<(u64, Vec<Write>)>,
    last_batch: u64,
    /// The last batch reported as durable. It has at least reached the page cache.
    reported: u64,
}

impl Disk {
    /// Queues a batch and returns its number.
    pub(super) fn write(&mut self, writes: Vec<Write>) -> u64 {
        self.last_batch += 1;
        self.waiting.push_back((self.last_batch, writes));
        self.last_batch
    }

    pub(super) fn last_batch(&self) -> u64 {
        self.last_batch
    }

    pub(super) fn fsync(&mut self, batch: u64, syncing: Syncing) {
        self.reported = batch;
        if syncing == Syncing::Always {
            self.settle(batch);
        }
    }

    /// Returns the state at startup and makes it durable, as the real storage does.
    pub(super) fn open(&mut self) -> &Stored {
        self.settle(u64::MAX);
        self.last_batch = 0;
        self.reported = 0;
        &self.fsynced
    }

    /// A kill keeps all reported batches and a random prefix of the rest. A power failure keeps only
    /// synced ones.
    pub(super) fn crash(&mut self, crash: CrashKind, rng: &mut ChaCha8Rng) {
        if crash == CrashKind::Kill {
            let last = rng.random_range(self.reported..=self.last_batch);
            self.settle(last);
        }
        self.waiting.clear();
    }

    fn settle(&mut self, last: u64) {
        while let Some((number, _)) = self.waiting.front()
            && *number <= last
            && let Some((_, writes)) = self.waiting.pop_front()
        {
            writes.iter().for_each(|write| write.apply(&mut self.fsynced));
        }
    }
}
