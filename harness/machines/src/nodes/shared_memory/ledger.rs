//! What the processes of a run know about shared memory, in a file without a name that they all inherit.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::Write;
use std::os::unix::fs::FileExt;
use std::time::SystemTime;

use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::sys::memfd::{MFdFlags, memfd_create};
use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Object {
    Segment(Segment),
    File(FileId),
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Segment {
    pub(super) id: i32,
    /// A pid.
    pub(super) creator: i32,
}

/// Unlike a name, this does not pass to a later file.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct FileId {
    pub(super) inode: u64,
    pub(super) created: Option<SystemTime>,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) enum Entry {
    Own(Object),
    Foreign(Object),
    Started(i32),
    Controller(i32),
}

pub(super) struct Ledger {
    /// It has one line for each entry.
    file: File,
    bytes_read: u64,
    is_own: BTreeMap<Object, bool>,
    started: BTreeSet<i32>,
    controller: Option<i32>,
}

impl Ledger {
    pub(super) fn create() -> nix::Result<Self> {
        let file = File::from(memfd_create(c"shared-memory", MFdFlags::MFD_CLOEXEC)?);
        fcntl(&file, FcntlArg::F_SETFL(OFlag::O_APPEND))?;
        Ok(Ledger {
            file,
            bytes_read: 0,
            is_own: BTreeMap::new(),
            started: BTreeSet::new(),
            controller: None,
        })
    }

    /// An entry that cannot be written only leaves an object behind.
    pub(super) fn add(&mut self, entry: Entry) {
        let Ok(line) = serde_json::to_string(&entry) else { return };
        // One write, so that the lines of several processes do not mix.
        let _ = self.file.write_all((line + "\n").as_bytes());
    }

    /// Reads the entries that any process has added since the last call.
    pub(super) fn catch_up(&mut self) {
        let length = self.file.metadata().map_or(0, |file| file.len());
        let mut new = vec![0; length.saturating_sub(self.bytes_read) as usize];
        if self.file.read_exact_at(&mut new, self.bytes_read).is_err() {
            return;
        }
        for line in new.split_inclusive(|byte| *byte == b'\n').filter(|line| line.ends_with(b"\n")) {
            self.bytes_read += line.len() as u64;
            // Of two looks at once, the earlier one has seen more of the creator.
            match serde_json::from_slice(line) {
                Ok(Entry::Own(object)) => _ = self.is_own.entry(object).or_insert(true),
                Ok(Entry::Foreign(object)) => _ = self.is_own.entry(object).or_insert(false),
                Ok(Entry::Started(pid)) => _ = self.started.insert(pid),
                Ok(Entry::Controller(pid)) => self.controller = Some(pid),
                Err(_) => {}
            }
        }
    }

    /// Returns `None` for an object that is not judged yet.
    pub(super) fn is_own(&self, object: Object) -> Option<bool> {
        self.is_own.get(&object).copied()
    }

    pub(super) fn has_started(&self, pid: i32) -> bool {
        self.started.contains(&pid)
    }

    pub(super) fn controller(&self) -> Option<i32> {
        self.controller
    }
}
