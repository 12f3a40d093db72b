//! Reads the log of a server.

use std::io::{Read, Seek, SeekFrom};
use std::path::Path;

/// The maximum size of a quoted log tail.
const TAIL_BYTES: u64 = 16 << 10;
const TAIL_LINES: usize = 12;
/// The maximum size of one incremental log read.
const READ_BYTES: u64 = 1 << 20;

/// Reads up to [`READ_BYTES`] of a log from offset `from`. Returns the text and the next offset.
pub(crate) fn read_log(log: &Path, from: Option<u64>) -> std::io::Result<(String, u64)> {
    let mut file = std::fs::File::open(log)?;
    let Some(from) = from else { return Ok((String::new(), file.metadata()?.len())) };
    file.seek(SeekFrom::Start(from))?;
    let mut new = Vec::new();
    file.take(READ_BYTES).read_to_end(&mut new)?;
    Ok((String::from_utf8_lossy(&new).into_owned(), from + new.len() as u64))
}

/// Returns the last lines of a log, or an empty string if it cannot be read.
pub fn log_tail(log: &Path) -> String {
    tail_until(log, u64::MAX)
}

/// Returns the last lines of a process whose successor was started when the log had `length` bytes. `successor`
/// is the offset of the first line that is known to be from that successor.
pub(crate) fn log_tail_before(log: &Path, length: u64, successor: Option<u64>) -> String {
    let end = successor.unwrap_or(u64::MAX);
    let (later, _) = read_log(log, Some(length)).unwrap_or_default();
    let own_bytes = usize::try_from(end.saturating_sub(length)).unwrap_or(usize::MAX);
    let later = later.get(..own_bytes).unwrap_or(&later);
    // The last lines can reach the log after the news of the next start.
    tail_until(log, if model::text::stack_trace::has_trace(later) { end } else { length.min(end) })
}

fn tail_until(log: &Path, end: u64) -> String {
    let read = || -> std::io::Result<Vec<u8>> {
        let mut file = std::fs::File::open(log)?;
        let length = file.metadata()?.len().min(end);
        file.seek(SeekFrom::Start(length.saturating_sub(TAIL_BYTES)))?;
        let mut tail = Vec::new();
        file.take(length.min(TAIL_BYTES)).read_to_end(&mut tail)?;
        Ok(tail)
    };
    let tail = read().unwrap_or_default();
    let text = String::from_utf8_lossy(&tail);
    let lines: Vec<&str> = text.lines().collect();
    model::text::stack_trace::last_with_traces(&lines, TAIL_LINES).join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lines_of_the_next_start_hide_no_last_words() {
        let log = tempfile::NamedTempFile::new().unwrap();
        let crash = "w.rb:3: no such job (RuntimeError)\n\tfrom w.rb:9";
        std::fs::write(&log, format!("{crash}\n{}", "starting\n".repeat(20))).unwrap();
        assert_eq!(log_tail_before(log.path(), crash.len() as u64 + 1, None), crash);

        std::fs::write(&log, format!("ready\n{crash}\n")).unwrap();
        assert!(log_tail_before(log.path(), "ready\n".len() as u64, None).ends_with(crash));

        std::fs::write(&log, format!("{crash}\nw.rb:1: refused (IOError)\n\tfrom w.rb:2\n")).unwrap();
        let successor = crash.len() as u64 + 1;
        for news in [0, successor, successor + 9] {
            assert_eq!(log_tail_before(log.path(), news, Some(successor)), crash);
        }
    }
}
