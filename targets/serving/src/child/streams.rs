//! A child whose streams belong to the current Tokio runtime.

use std::io::{self, ErrorKind};
use std::process::{Command, Stdio};

use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncReadExt};
use tokio::process::{ChildStderr, ChildStdin, ChildStdout};

use super::group::ProcessGroup;

const MAX_LINE_BYTES: u64 = 16 << 20;

/// The standard streams of a child.
pub struct Streams {
    /// `None` unless the command has asked for a pipe.
    pub stdin: Option<ChildStdin>,
    /// The standard output.
    pub stdout: ChildStdout,
    /// The standard error.
    pub stderr: ChildStderr,
}

impl ProcessGroup {
    /// Starts a child. The caller must be a thread of a runtime, which lives as long as the run.
    pub fn with_streams(mut command: Command) -> io::Result<(Self, Streams)> {
        let mut group = Self::start(command.stdout(Stdio::piped()).stderr(Stdio::piped()))?;
        let child = &mut group.leader;
        let streams = Streams {
            stdin: child.stdin.take().map(ChildStdin::from_std).transpose()?,
            stdout: ChildStdout::from_std(child.stdout.take().ok_or(ErrorKind::BrokenPipe)?)?,
            stderr: ChildStderr::from_std(child.stderr.take().ok_or(ErrorKind::BrokenPipe)?)?,
        };
        Ok((group, streams))
    }
}

/// Replaces `line` by the next line. Returns `false` at the end of the stream.
pub async fn read_line(stream: &mut (impl AsyncBufRead + Unpin), line: &mut Vec<u8>) -> io::Result<bool> {
    line.clear();
    stream.take(MAX_LINE_BYTES).read_until(b'\n', line).await?;
    if line.len() as u64 >= MAX_LINE_BYTES && line.last() != Some(&b'\n') {
        return Err(io::Error::other(format!("the line is longer than {MAX_LINE_BYTES} bytes")));
    }
    Ok(!line.is_empty())
}
