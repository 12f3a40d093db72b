//! The standard error of a child.

use std::fs::File;
use std::io::Write;

const TAIL_BYTES: usize = 4096;

/// Copies the start of a standard error to a file, and keeps its end for messages.
#[derive(Default)]
pub struct ErrorLog {
    file: Option<File>,
    /// How many more bytes the file takes.
    room: usize,
    tail: Vec<u8>,
}

impl ErrorLog {
    /// Creates a log that writes up to `limit` bytes to `file`.
    pub fn new(file: Option<File>, limit: usize) -> Self {
        ErrorLog { file, room: limit, tail: Vec::new() }
    }

    /// Adds output, all of which stays in the tail until the next call.
    pub fn append(&mut self, bytes: &[u8]) {
        self.tail.drain(..self.tail.len().saturating_sub(TAIL_BYTES));
        self.tail.extend_from_slice(bytes);
        let logged = &bytes[..bytes.len().min(self.room)];
        self.room -= logged.len();
        if let Some(file) = &mut self.file {
            // A failure to log must not stop the program.
            _ = file.write_all(logged);
        }
    }

    /// Returns the last lines that are not blank.
    pub fn last_lines(&self) -> Vec<String> {
        let text = String::from_utf8_lossy(&self.tail);
        text.lines().filter(|line| !line.trim().is_empty()).map(str::to_owned).collect()
    }
}
