//! Copies the output of a named process to its node's log, with the name in front of each line.

use std::fs::File;
use std::io::{self, BufRead, BufReader, PipeWriter, Read, Write};

use nix::sys::stat::{Mode, fchmod};
use tokio::sync::oneshot;

/// A longer line is split.
const MAX_LINE_BYTES: u64 = 64 << 10;

/// Returns what the lines of a process start with.
pub(super) fn prefix(name: &str) -> String {
    format!("[{name}] ")
}

/// Returns the pipe for the process, and a channel that closes once all its output is in `log`.
pub(super) fn start(name: &str, mut log: File) -> io::Result<(PipeWriter, oneshot::Receiver<()>)> {
    let (reader, writer) = io::pipe()?;
    // A process of another user may open /dev/stderr.
    fchmod(&writer, Mode::from_bits_truncate(0o622))?;
    let (copying, copied) = oneshot::channel();
    let (mut reader, mut line) = (BufReader::new(reader), prefix(name).into_bytes());
    std::thread::Builder::new().name("log-relay".to_owned()).spawn(move || {
        let prefix = line.len();
        while reader.by_ref().take(MAX_LINE_BYTES).read_until(b'\n', &mut line).is_ok_and(|read| read > 0) {
            if !line.ends_with(b"\n") {
                line.push(b'\n');
            }
            // Keep reading when the disk is full, or the process would die of SIGPIPE.
            let _ = log.write_all(&line);
            line.truncate(prefix);
        }
        drop(copying);
    })?;
    Ok((writer, copied))
}
