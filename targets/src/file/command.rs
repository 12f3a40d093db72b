//! Runs the command of a probe or a setup step on this machine.

use std::path::Path;
use std::process::{Command, ExitStatus, Stdio};
use std::time::Duration;

use serving::internal::child::ProcessGroup;
use tokio::io::{AsyncRead, AsyncReadExt};

/// Only the end of a longer stream is kept.
const MAX_OUTPUT_BYTES: usize = 4 << 20;
const MAX_CAUSE_CHARS: usize = 500;

/// The outcome of a command.
pub(super) struct Output {
    /// `None` if the command was killed at its time limit.
    pub status: Option<ExitStatus>,
    pub stdout: String,
    pub stderr: String,
}

impl Output {
    /// Returns whether the beginning of the standard output may be missing.
    pub fn is_cut(&self) -> bool {
        self.stdout.len() >= MAX_OUTPUT_BYTES
    }

    /// Returns the last line, because warnings and stack traces come before the cause.
    pub fn cause(&self) -> String {
        let last = [&self.stderr, &self.stdout].into_iter().find_map(|text| text.trim().lines().next_back());
        match last {
            Some(line) => line.chars().take(MAX_CAUSE_CHARS).collect(),
            None => self.status.map(|status| format!("{status}, no output")).unwrap_or_default(),
        }
    }
}

/// Runs a command in `dir` for at most `limit`. Fails if it cannot be started. The error omits the
/// arguments, which may contain secrets.
pub(super) async fn run(command: &[String], dir: &Path, limit: Duration) -> Result<Output, String> {
    run_with(command, &[], dir, limit).await
}

/// Like [`run`], with further environment variables.
pub(super) async fn run_with(
    command: &[String],
    env: &[(String, String)],
    dir: &Path,
    limit: Duration,
) -> Result<Output, String> {
    let (name, args) = command.split_first().ok_or("the command is empty")?;
    let mut command = Command::new(name);
    command.args(args).envs(env.iter().cloned()).current_dir(dir).stdin(Stdio::null());
    let (mut process, pipes) =
        ProcessGroup::with_streams(command).map_err(|error| format!("cannot start `{name}`: {error}"))?;
    let (mut status, mut stdout, mut stderr) = (None, Vec::new(), Vec::new());
    // Leftover child processes could hold the pipes open, but `wait` kills them.
    let exit = async { status = process.wait().await.ok() };
    let all = async {
        tokio::join!(exit, read_end(pipes.stdout, &mut stdout), read_end(pipes.stderr, &mut stderr))
    };
    let _ = tokio::time::timeout(limit, all).await;
    let [stdout, stderr] = [stdout, stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    Ok(Output { status, stdout, stderr })
}

async fn read_end(mut stream: impl AsyncRead + Unpin, bytes: &mut Vec<u8>) {
    while let Ok(1..) = stream.read_buf(bytes).await {
        if bytes.len() > 2 * MAX_OUTPUT_BYTES {
            bytes.drain(..bytes.len() - MAX_OUTPUT_BYTES);
        }
    }
}
