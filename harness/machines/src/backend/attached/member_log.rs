//! The log of a member, which has the output of all its starts.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

#[derive(Clone)]
pub(super) struct MemberLog {
    path: PathBuf,
    latest: Arc<Mutex<Option<FirstLine>>>,
}

struct FirstLine {
    life: String,
    offset: u64,
}

impl MemberLog {
    pub(super) fn new(path: PathBuf) -> Self {
        MemberLog { path, latest: Arc::default() }
    }

    pub(super) fn append(&self, line: &[u8]) {
        append(&self.path, line);
    }

    /// Notes that the next line is the first of this life of the member. The news of a start cannot tell that, because
    /// it takes another way than the lines.
    pub(super) fn begin(&self, life: String) {
        let offset = self.path.metadata().map_or(0, |log| log.len());
        *self.latest.lock().unwrap_or_else(PoisonError::into_inner) = Some(FirstLine { life, offset });
    }

    /// Returns the offset of the first line of a life, if that is the latest with any output.
    pub(super) fn beginning_of(&self, life: &str) -> Option<u64> {
        let latest = self.latest.lock().unwrap_or_else(PoisonError::into_inner);
        latest.as_ref().filter(|first| first.life == life).map(|first| first.offset)
    }
}

/// Appends a line to a log. A log that cannot be written must not end the run.
pub(super) fn append(log: &Path, line: &[u8]) {
    let file = std::fs::File::options().create(true).append(true).open(log);
    let _ = file.and_then(|mut file| file.write_all(line));
}
