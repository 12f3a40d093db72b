//! A child whose pipes are all served by the thread that started it, so that no wait lacks a time limit.
//!
//! A simulation makes a round trip for each event, so [`Child::ask`] usually needs only a write, a poll and a read.
//! A socket has a timeout built in, but a round trip through it costs 70 % more.

use std::fs::File;
use std::io::{self, PipeReader, PipeWriter, Read, Write};
use std::os::fd::AsFd;
use std::process::{Command, ExitStatus};
use std::time::{Duration, Instant};

use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::poll::{PollFd, PollFlags, poll};

use super::error_log::ErrorLog;
use super::group::ProcessGroup;
use super::separators::escape_separators;

/// The default capacity of a pipe.
pub const CHUNK_BYTES: usize = 64 << 10;
/// This many reads empty a pipe of the largest default size, 1 MiB.
const DRAINING_READS: usize = 17;
const POLL_MS: u8 = 10;
/// The output of a program closes just before the process has its status.
const EXIT_WAIT: Duration = Duration::from_millis(500);

/// Why a child gave no answer. The message completes a sentence that begins with the program.
#[derive(Debug, thiserror::Error)]
pub enum ChildError {
    /// It has ended.
    #[error("ended ({0})")]
    Ended(ExitStatus),
    /// It runs, but can no longer answer.
    #[error("closed its standard output")]
    Closed,
    /// It has written no whole line in this time.
    #[error("did not answer within {0:?}")]
    Silent(Duration),
    /// Its output has exceeded this many MiB.
    #[error("printed more than the limit of {0} MiB for an answer")]
    TooLong(usize),
    /// Its status cannot be read.
    #[error("ended with an unknown status ({0})")]
    Lost(io::Error),
}

/// Where a child writes its standard error.
pub enum Errors {
    /// Through a pipe to [`Child::errors`].
    Log(ErrorLog),
    /// To a file, which spares this thread a wake-up for each write.
    File(File),
}

/// A running program. Dropping it ends the program and its descendants.
pub struct Child {
    group: ProcessGroup,
    stdin: Option<PipeWriter>,
    /// The program's end of its input, which shows whether it has read everything.
    unread: PipeReader,
    stdout: Option<PipeReader>,
    stderr: Option<PipeReader>,
    buffer: Vec<u8>,
    max_answer_mib: usize,
    /// The bytes that have yet to be written to the program.
    pub input: Vec<u8>,
    /// The standard output that the caller has not taken.
    pub output: Vec<u8>,
    /// The standard error, unless it goes to a file.
    pub errors: ErrorLog,
}

impl Child {
    /// Starts a program whose answers have up to `max_answer_mib` MiB.
    pub fn start(mut command: Command, errors: Errors, max_answer_mib: usize) -> io::Result<Self> {
        let (unread, stdin) = io::pipe()?;
        let (stdout, its_stdout) = io::pipe()?;
        command.stdin(unread.try_clone()?).stdout(its_stdout);
        let (stderr, errors) = match errors {
            Errors::Log(log) => {
                let (stderr, its_stderr) = io::pipe()?;
                command.stderr(its_stderr);
                (Some(stderr), log)
            }
            Errors::File(file) => {
                command.stderr(file);
                (None, ErrorLog::default())
            }
        };
        for pipe in [stdin.as_fd(), stdout.as_fd()].into_iter().chain(stderr.as_ref().map(AsFd::as_fd)) {
            fcntl(pipe, FcntlArg::F_SETFL(OFlag::O_NONBLOCK))?;
        }
        let mut group = ProcessGroup::start(&mut command)?;
        group.guard();
        Ok(Child {
            group,
            stdin: Some(stdin),
            unread,
            stdout: Some(stdout),
            stderr,
            buffer: vec![0; CHUNK_BYTES],
            max_answer_mib,
            input: Vec::new(),
            output: Vec::new(),
            errors,
        })
    }

    /// Returns the ID of the process.
    pub fn id(&self) -> u32 {
        self.group.id()
    }

    /// Sends `request`, and returns the next line of the output with its newline.
    pub fn ask(&mut self, request: &[u8], limit: Duration) -> Result<Vec<u8>, ChildError> {
        let began = Instant::now();
        self.input.extend(escape_separators(request));
        let mut searched = 0;
        let mut status = None;
        let mut closed_at = None;
        let mut is_late = false;
        loop {
            if let Some(end) = memchr::memchr(b'\n', &self.output[searched..]) {
                let rest = self.output.split_off(searched + end + 1);
                return Ok(std::mem::replace(&mut self.output, rest));
            }
            searched = self.output.len();
            if let Some(status) = status {
                return Err(ChildError::Ended(status));
            }
            if self.stdout.is_none() && closed_at.get_or_insert_with(Instant::now).elapsed() >= EXIT_WAIT {
                return Err(ChildError::Closed);
            }
            if is_late {
                return Err(ChildError::Silent(limit));
            }
            // One more read follows the limit, in case it is this thread that was delayed.
            is_late = began.elapsed() >= limit;
            self.write();
            self.wait();
            self.read()?;
            // The status costs a system call, so it is read only if no output has come.
            if self.output.len() == searched {
                status = self.status()?;
            }
        }
    }

    /// Moves data through the pipes, after a short wait for some. Returns the status of a program that has ended,
    /// whose output is then complete.
    pub fn advance(&mut self) -> Result<Option<ExitStatus>, ChildError> {
        let had_input = !self.input.is_empty();
        self.write();
        // A caller whose input has all been written may have more, or want to close it.
        if !had_input || !self.input.is_empty() {
            self.wait();
        }
        self.read()?;
        self.status()
    }

    fn status(&mut self) -> Result<Option<ExitStatus>, ChildError> {
        if !self.group.has_ended() {
            return Ok(None);
        }
        let status = self.group.end().map_err(ChildError::Lost)?;
        self.read()?;
        Ok(Some(status))
    }

    fn write(&mut self) {
        if let Some(stdin) = self.stdin.as_mut().filter(|_| !self.input.is_empty())
            && let Ok(count) = stdin.write(&self.input)
        {
            self.input.drain(..count);
        }
    }

    fn wait(&self) {
        let outputs = self.stdout.iter().chain(&self.stderr);
        let mut pipes = Vec::from_iter(outputs.map(|pipe| PollFd::new(pipe.as_fd(), PollFlags::POLLIN)));
        let writable = self.stdin.iter().filter(|_| !self.input.is_empty());
        pipes.extend(writable.map(|pipe| PollFd::new(pipe.as_fd(), PollFlags::POLLOUT)));
        _ = poll(&mut pipes, POLL_MS);
    }

    fn read(&mut self) -> Result<(), ChildError> {
        drain(&mut self.stdout, &mut self.buffer, |bytes| self.output.extend_from_slice(bytes));
        drain(&mut self.stderr, &mut self.buffer, |bytes| self.errors.append(bytes));
        if self.output.len() > self.max_answer_mib << 20 {
            return Err(ChildError::TooLong(self.max_answer_mib));
        }
        Ok(())
    }

    /// Ends the program's input. Whatever is still in [`input`](Self::input) is not sent.
    pub fn close_input(&mut self) {
        self.stdin = None;
    }

    /// Returns whether the input has ended, and the program has read all of it.
    pub fn has_read_everything(&self) -> bool {
        let mut pipe = [PollFd::new(self.unread.as_fd(), PollFlags::POLLIN)];
        self.stdin.is_none()
            && poll(&mut pipe, 0_u8).is_ok()
            && pipe[0].revents().is_some_and(|events| !events.contains(PollFlags::POLLIN))
    }
}

impl Drop for Child {
    fn drop(&mut self) {
        _ = self.group.end();
    }
}

/// Passes on what a pipe holds, and closes it at its end.
fn drain(pipe: &mut Option<PipeReader>, buffer: &mut [u8], mut take: impl FnMut(&[u8])) {
    for _ in 0..DRAINING_READS {
        let Some(Ok(count)) = pipe.as_mut().map(|pipe| pipe.read(buffer)) else { return };
        match count {
            0 => *pipe = None,
            _ => take(&buffer[..count]),
        }
        if count < buffer.len() {
            return;
        }
    }
}
