//! A disk in memory that forgets at a crash what was not fsynced.

use std::collections::VecDeque;

use rand::Rng;
use rand_chacha::ChaCha8Rng;

use super::CrashKind;
use crate::store::{Stored, Syncing, Write};

/// What was written, and what of it is on the platter. A batch is written as a whole or not at all.
#[derive(Default)]
pub(super) struct Disk {
    fsynced: Stored,
    waiting: VecDeque<(u64, Vec<Write>)>,
    last_batch: u64,
    /// The last batch that the server takes for durable. It is in the page cache at least.
    reported: u64,
}

impl Disk {
    /// Takes a batch, and gives its number.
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

    /// What a server finds that starts. It writes that anew before it relies on it.
    pub(super) fn open(&mut self) -> &Stored {
        self.settle(u64::MAX);
        self.last_batch = 0;
        self.reported = 0;
        &self.fsynced
    }

    /// A killed process leaves what it had written, and perhaps what it was about to write.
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
