//! A generator or checker program. One thread serves all of its pipes, so no wait lacks a time limit.

use std::fs::File;
use std::io::{self, PipeReader, PipeWriter, Read, Write};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::poll::{PollFd, PollFlags, poll};
use nix::sys::prctl::set_pdeathsig;
use nix::sys::signal::{Signal, killpg};
use nix::sys::wait::{Id, WaitPidFlag, WaitStatus, waitid};
use nix::unistd::Pid;
use results::text::shorten;
use serde::de::DeserializeOwned;
use workloads::file::Program;

use crate::engine::secrets::mask_urls;

const MAX_ANSWER_MIB: usize = 16;
const MAX_LOG_BYTES: usize = 16 << 20;
const TAIL_BYTES: usize = 4096;
const TAIL_LINES: usize = 10;
const POLL_MS: u8 = 10;
pub(super) const CHUNK_BYTES: usize = 64 << 10;
/// Kills the process group `$1` when the harness dies. The parent-death signal reaches only its leader.
const GUARD: &str = r#"read -r line; kill -s KILL -- "-$1""#;

/// A relative path starts at `dir`. A bare name is looked up in `PATH`.
pub(super) fn executable(program: &Program, dir: &Path) -> PathBuf {
    let word = program.command.first().map_or("", String::as_str);
    if word.contains('/') { dir.join(word).components().collect() } else { word.into() }
}

/// Parses an answer. The error completes a sentence that begins with the program.
pub(super) fn parse<T: DeserializeOwned>(answer: &[u8]) -> Result<T, String> {
    let answer = answer.trim_ascii();
    // Serde would also read a struct from a list.
    if !answer.starts_with(b"{") {
        let text = shorten(&String::from_utf8_lossy(answer), 80);
        return Err(format!(
            "printed `{text}` instead of a JSON object; write other output to standard error"
        ));
    }
    serde_json::from_slice(answer)
        .map_err(|error| format!("gave a malformed answer: {}", shorten(&error.to_string(), 300)))
}

/// Dropping it kills its process group. It must stay on the thread that started it.
pub(super) struct Process {
    child: Child,
    guard: Option<Child>,
    stdin: Option<PipeWriter>,
    /// The program's end of its input, which shows whether it has read everything.
    unread: PipeReader,
    outputs: [Option<PipeReader>; 2],
    buffer: Vec<u8>,
    /// The bytes that have yet to be written to the program.
    pub(super) input: Vec<u8>,
    /// The standard output that the caller has not taken.
    pub(super) output: Vec<u8>,
    tail: Vec<u8>,
    log: Option<File>,
    logged: usize,
}

impl Process {
    /// Starts the program. `log` receives its standard error.
    pub(super) fn start(program: &Program, dir: &Path, log: Option<File>) -> io::Result<Self> {
        let ((unread, stdin), (stdout, out), (stderr, err)) = (io::pipe()?, io::pipe()?, io::pipe()?);
        for pipe in [stdin.as_fd(), stdout.as_fd(), stderr.as_fd()] {
            fcntl(pipe, FcntlArg::F_SETFL(OFlag::O_NONBLOCK))?;
        }
        let mut command = Command::new(executable(program, dir));
        command.args(program.command.iter().skip(1)).current_dir(dir).process_group(0);
        command.stdin(unread.try_clone()?).stdout(out).stderr(err);
        // SAFETY: between fork and exec, the closure makes one system call and does not allocate.
        unsafe { command.pre_exec(|| Ok(set_pdeathsig(Signal::SIGKILL)?)) };
        let child = command.spawn()?;
        let mut guard = Command::new("/bin/sh");
        guard.args(["-c", GUARD, "stormglass-program-guard", &child.id().to_string()]).process_group(0);
        let guard = guard.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
        Ok(Process {
            child,
            // An image may have no shell.
            guard: guard.inspect_err(|error| tracing::warn!(%error, "cannot guard a program")).ok(),
            stdin: Some(stdin),
            unread,
            outputs: [Some(stdout), Some(stderr)],
            buffer: vec![0; CHUNK_BYTES],
            input: Vec::new(),
            output: Vec::new(),
            tail: Vec::new(),
            log,
            logged: 0,
        })
    }

    /// Moves data through the pipes, after a short wait for some. Returns whether the program has exited
    /// with status 0, in which case its output is complete. Any other end is an error.
    pub(super) fn advance(&mut self) -> Result<bool, String> {
        let writable = self.stdin.iter().filter(|_| !self.input.is_empty());
        let mut pipes: Vec<_> = writable.map(|pipe| PollFd::new(pipe.as_fd(), PollFlags::POLLOUT)).collect();
        pipes.extend(self.outputs.iter().flatten().map(|pipe| readable(pipe.as_fd())));
        _ = poll(&mut pipes, POLL_MS);
        if let Some(stdin) = self.stdin.as_mut().filter(|_| !self.input.is_empty())
            && let Ok(count) = stdin.write(&self.input)
        {
            self.input.drain(..count);
        }
        // The program is not reaped, so that its group ID cannot be reused before the group is killed.
        let flags = WaitPidFlag::WEXITED | WaitPidFlag::WNOWAIT | WaitPidFlag::WNOHANG;
        let status = waitid(Id::Pid(self.pid()), flags);
        // This empties a pipe of the largest default size, 1 MiB.
        for _ in 0..=16 {
            if self.read(0).max(self.read(1)) < CHUNK_BYTES {
                break;
            }
        }
        match status {
            _ if self.output.len() > MAX_ANSWER_MIB << 20 => {
                Err(format!("printed more than the limit of {MAX_ANSWER_MIB} MiB for an answer"))
            }
            Ok(WaitStatus::StillAlive) => Ok(false),
            Ok(WaitStatus::Exited(_, 0)) => Ok(true),
            Ok(WaitStatus::Exited(_, code)) => Err(format!("exited with status {code}")),
            Ok(WaitStatus::Signaled(_, signal, _)) => Err(format!("was killed by {signal}")),
            _ => Err("ended with an unknown status".to_owned()),
        }
    }

    fn read(&mut self, stream: usize) -> usize {
        let Some(Ok(count)) = self.outputs[stream].as_mut().map(|pipe| pipe.read(&mut self.buffer)) else {
            return 0;
        };
        let bytes = &self.buffer[..count];
        if count == 0 {
            self.outputs[stream] = None;
        } else if stream == 0 {
            self.output.extend_from_slice(bytes);
        } else {
            self.tail.extend_from_slice(bytes);
            self.tail.drain(..self.tail.len().saturating_sub(TAIL_BYTES));
            if let Some(log) = self.log.as_mut().filter(|_| self.logged < MAX_LOG_BYTES) {
                self.logged += count;
                _ = log.write_all(bytes);
            }
        }
        count
    }

    pub(super) fn close_input(&mut self) {
        self.stdin = None;
    }

    pub(super) fn has_read_everything(&self) -> bool {
        let mut pipe = [readable(self.unread.as_fd())];
        self.stdin.is_none()
            && poll(&mut pipe, 0_u8).is_ok()
            && pipe[0].revents().is_some_and(|events| !events.contains(PollFlags::POLLIN))
    }

    /// Returns the last lines of standard error.
    pub(super) fn last_lines(&self) -> Vec<String> {
        let lines = self.error_lines();
        lines[lines.len().saturating_sub(TAIL_LINES)..].to_vec()
    }

    fn error_lines(&self) -> Vec<String> {
        let text = mask_urls(&String::from_utf8_lossy(&self.tail));
        text.lines().filter(|line| !line.trim().is_empty()).map(|line| shorten(line, 200)).collect()
    }

    /// Appends to `problem` the line of standard error that most likely states its cause. Python prints
    /// that line after its stack trace, but Go, Java and Node.js before it.
    pub(super) fn with_cause(&self, problem: &str) -> String {
        let lines = self.error_lines();
        let is_cause = |line: &&String| {
            !line.starts_with([' ', '\t'])
                && ["Error", "Exception", "panic:"].iter().any(|it| line.contains(it))
        };
        match lines.iter().rfind(is_cause).or(lines.last()) {
            Some(line) => format!("{problem} (standard error: {})", line.trim()),
            None => problem.to_owned(),
        }
    }

    fn pid(&self) -> Pid {
        Pid::from_raw(self.child.id() as i32)
    }
}

fn readable(pipe: BorrowedFd<'_>) -> PollFd<'_> {
    PollFd::new(pipe, PollFlags::POLLIN)
}

impl Drop for Process {
    fn drop(&mut self) {
        _ = killpg(self.pid(), Signal::SIGKILL);
        for child in self.guard.iter_mut().chain([&mut self.child]) {
            _ = child.kill().and_then(|()| child.wait());
        }
    }
}
