//! An in-memory disk that can lose unsynced writes in a crash.

use std::collections::VecDeque;

use rand::Rng;
use rand_chacha::ChaCha8Rng;

use raft_kv::bugs::{Bug, Bugs};
use raft_kv::core::{Durable, Log, Persist};
use raft_kv::types::{Entry, Snapshot};

#[derive(Default)]
pub struct Disk {
    /// All submitted writes or, while the server is down, the state that a restart would find.
    pub written: Durable,
    /// The state that survives a power failure.
    pub fsynced: Durable,
    waiting: VecDeque<(u64, Vec<Persist>)>,
    /// The last batch reported as durable. It has at least reached the page cache.
    reported: u64,
    /// Whether every fsync fails until the next crash.
    pub is_bad: bool,
}

/// An fsync failed.
#[derive(Debug)]
pub struct BadDisk;

impl Disk {
    pub fn write(&mut self, batch: u64, ops: Vec<Persist>) {
        for op in &ops {
            replay(&mut self.written, op);
        }
        self.waiting.push_back((batch, ops));
    }

    /// Syncs up to `batch`, with the same seeded bugs as the real storage.
    pub fn fsync(&mut self, batch: u64, bugs: Bugs) -> Result<(), BadDisk> {
        let ops = self.waiting.iter().take_while(|(number, _)| *number <= batch).flat_map(|(_, ops)| ops);
        let only_entries = ops.into_iter().all(|op| matches!(op, Persist::Entries(_)));
        let is_skipped = only_entries && bugs.has(Bug::ReplyBeforeFsync);
        if self.is_bad && !is_skipped && !bugs.has(Bug::IgnoresFsyncError) {
            return Err(BadDisk);
        }
        self.reported = batch;
        if self.is_bad || is_skipped {
            return Ok(());
        }
        while let Some((number, _)) = self.waiting.front()
            && *number <= batch
        {
            let (_, ops) = self.waiting.pop_front().expect("the queue is not empty");
            for op in &ops {
                replay(&mut self.fsynced, op);
            }
        }
        Ok(())
    }

    /// Returns the state at startup and makes it durable, as the real storage does.
    pub fn open(&mut self) -> Durable {
        self.fsynced = self.written.clone();
        self.written.clone()
    }

    /// Simulates a crash. A power failure keeps only synced writes. A kill also keeps a prefix of the
    /// other operations, and may interrupt a snapshot between its two renames.
    pub fn crash(&mut self, power_cut: bool, rng: &mut ChaCha8Rng) {
        self.is_bad = false;
        let reported = std::mem::take(&mut self.reported);
        let waiting = std::mem::take(&mut self.waiting);
        self.written = self.fsynced.clone();
        if !power_cut {
            let sure = waiting.iter().take_while(|(number, _)| *number <= reported);
            let sure = sure.map(|(_, ops)| ops.len()).sum();
            let ops: Vec<_> = waiting.into_iter().flat_map(|(_, ops)| ops).collect();
            let done = rng.random_range(sure..=ops.len());
            for op in &ops[..done] {
                replay(&mut self.written, op);
            }
            if let Some(Persist::Snapshot { snapshot, .. }) = ops.get(done)
                && rng.random_bool(0.5)
            {
                replace_snapshot_only(&mut self.written, snapshot);
            }
        }
    }
}

/// Mirrors recovery after a crash between the snapshot rename and the log rename.
fn replace_snapshot_only(disk: &mut Durable, snapshot: &Snapshot) {
    let (index, term) = (snapshot.meta.index, snapshot.meta.term);
    if disk.log.term(index) != Some(term) {
        disk.log.reset(index, term);
    }
    disk.snapshot = Some(snapshot.clone());
}

fn replay(disk: &mut Durable, op: &Persist) {
    match op {
        Persist::HardState(hard) => disk.hard = *hard,
        Persist::Entries(entries) => append(&mut disk.log, entries),
        Persist::Snapshot { snapshot, base, tail } => {
            disk.snapshot = Some(snapshot.clone());
            disk.log = Log::new(*base, tail.clone());
        }
    }
}

fn append(log: &mut Log, entries: &[Entry]) {
    for entry in entries {
        assert!(entry.index <= log.last_index() + 1, "a gap on disk");
        log.truncate_from(entry.index);
        log.push(entry.clone());
    }
}
