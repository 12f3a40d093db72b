//! The standard input and output of one process. Nothing here blocks, so a paused node cannot stop the router.

use std::collections::VecDeque;
use std::io::{self, ErrorKind, PipeReader, PipeWriter, Read, Write};
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::path::PathBuf;
use std::sync::Arc;

use nix::fcntl::{FcntlArg, OFlag, fcntl};

/// One read takes at most this much, so that no node keeps the others waiting.
pub(super) const READ_BYTES: usize = 64 << 10;

pub(super) fn set_nonblocking(fd: impl AsFd) -> io::Result<()> {
    Ok(fcntl(fd, FcntlArg::F_SETFL(OFlag::O_NONBLOCK)).map(drop)?)
}

/// The router's ends. They are shared, so that they stay open while its thread polls them.
pub(super) struct Pipes {
    pub(super) input: Arc<PipeWriter>,
    pub(super) output: Arc<PipeReader>,
    /// The start of a line whose end has not arrived.
    pub(super) partial: Vec<u8>,
    /// The file that gets the standard error.
    pub(super) log: PathBuf,
    /// The size of the finished lines. It tells one unfinished line from the next.
    pub(super) finished_bytes: u64,
    written: u64,
}

impl Pipes {
    /// Also returns the standard input and output for the process.
    pub(super) fn new(log: PathBuf) -> io::Result<(Self, [OwnedFd; 2])> {
        let ((stdin, input), (output, stdout)) = (io::pipe()?, io::pipe()?);
        set_nonblocking(&input)?;
        set_nonblocking(&output)?;
        let pipes = Pipes {
            input: Arc::new(input),
            output: Arc::new(output),
            partial: Vec::new(),
            log,
            finished_bytes: 0,
            written: 0,
        };
        Ok((pipes, [stdin.into(), stdout.into()]))
    }

    /// Returns the whole lines that have arrived with their newlines, or `None` once the process has closed its output.
    pub(super) fn read(&mut self, buffer: &mut [u8]) -> Option<Vec<u8>> {
        let new = match (&*self.output).read(buffer) {
            Ok(0) => return None,
            Ok(length) => &buffer[..length],
            Err(error) => {
                return matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted).then(Vec::new);
            }
        };
        let Some(end) = new.iter().rposition(|byte| *byte == b'\n') else {
            self.partial.extend_from_slice(new);
            return Some(Vec::new());
        };
        let mut lines = std::mem::replace(&mut self.partial, new[end + 1..].to_vec());
        lines.extend_from_slice(&new[..=end]);
        self.finished_bytes += lines.len() as u64;
        Some(lines)
    }

    /// Writes as much as the pipe takes. What a process can no longer read is discarded.
    pub(super) fn write(&mut self, waiting: &mut VecDeque<u8>) {
        while !waiting.is_empty() {
            match (&*self.input).write(waiting.as_slices().0) {
                Ok(length) => {
                    waiting.drain(..length);
                    self.written += length as u64;
                }
                Err(error) if error.kind() == ErrorKind::BrokenPipe => waiting.clear(),
                Err(_) => return,
            }
        }
    }

    /// Returns the bytes that the process has read, if more are waiting for it.
    pub(super) fn behind_at(&self) -> Option<u64> {
        let mut unread: nix::libc::c_int = 0;
        // SAFETY: FIONREAD writes one `int`, and the descriptor is open.
        unsafe { nix::libc::ioctl(self.input.as_raw_fd(), nix::libc::FIONREAD, &raw mut unread) };
        (unread > 0).then(|| self.written - unread as u64)
    }
}
