//! The servers' logs, each line with the time at which it was written.
//!
//! Servers' own clocks may be wrong, and each writes times in its own way. But a run notes how long each log is, many
//! times a second, so that the place of a line tells when it was written.

use std::collections::HashMap;
use std::fs::{self, File};
use std::io::{Read, Seek, SeekFrom};

use serde::Deserialize;

use super::columns::Column;
use super::operations::TimeScale;
use crate::store::{RunDir, file};
use crate::text::{shorten, visible};

/// How much of all logs together is shown.
const MAX_TOTAL_BYTES: u64 = 2 << 20;
/// The least that is shown of one.
const MIN_BYTES: u64 = 24 << 10;
/// How many logs are shown.
const MAX_LOGS: usize = 40;
/// How long a line may be.
const MAX_LINE_CHARS: usize = 1000;

/// A part of a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Log {
    /// Whose.
    pub node: String,
    /// The file, relative to the report.
    pub file: String,
    /// Its lines, fit to be shown.
    pub lines: Vec<String>,
    /// When each of them was written, ns since the run began; empty if nobody knows.
    pub times: Vec<u64>,
    /// Whether there is more of it.
    pub cut: bool,
}

/// How long a log was at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Length {
    bytes: u64,
    time: u64,
}

/// The lengths of each node's log.
type Lengths = HashMap<String, Vec<Length>>;

#[derive(Deserialize)]
struct LengthRecord {
    time: u64,
    bytes: HashMap<String, u64>,
}

/// The logs at these paths, relative to the run. Of one that is too long, the part around a time is read, or the end.
pub(super) fn read(run: &RunDir, paths: &[String], around: Option<u64>) -> Vec<Log> {
    let lengths = lengths(&fs::read_to_string(run.join(file::LOG_TIMES)).unwrap_or_default());
    let paths = &paths[..paths.len().min(MAX_LOGS)];
    let budget = (MAX_TOTAL_BYTES / paths.len().max(1) as u64).max(MIN_BYTES);
    paths.iter().filter_map(|path| read_log(run, path, &lengths, budget, around)).collect()
}

/// Reads what was measured. The last line of a run that was killed may be torn.
fn lengths(text: &str) -> Lengths {
    let mut lengths = Lengths::new();
    for record in text.lines().filter_map(|line| serde_json::from_str::<LengthRecord>(line).ok()) {
        for (node, bytes) in record.bytes {
            let known = lengths.entry(node).or_default();
            // What was there before a file was made anew is gone.
            if known.last().is_some_and(|last| last.bytes > bytes) {
                known.clear();
            }
            known.push(Length { bytes, time: record.time });
        }
    }
    lengths
}

fn read_log(run: &RunDir, path: &str, lengths: &Lengths, budget: u64, around: Option<u64>) -> Option<Log> {
    let node = path.split('/').nth(1).unwrap_or_default().to_owned();
    let is_measured = path.ends_with("/server.log");
    let lengths = lengths.get(&node).filter(|_| is_measured).map_or(&[][..], Vec::as_slice);
    let mut log = File::open(run.join(path)).ok()?;
    let length = log.metadata().ok()?.len();
    let end = match around.filter(|_| !lengths.is_empty()) {
        Some(time) => {
            let written = lengths.partition_point(|length| length.time <= time);
            let offset = written.checked_sub(1).map_or(0, |at| lengths[at].bytes);
            (offset + budget / 2).clamp(budget.min(length), length)
        }
        None => length,
    };
    let from = end.saturating_sub(budget);
    log.seek(SeekFrom::Start(from)).ok()?;
    let mut bytes = Vec::new();
    log.take(end - from).read_to_end(&mut bytes).ok()?;
    let mut at = from;
    let mut found =
        Log { node, file: path.to_owned(), lines: Vec::new(), times: Vec::new(), cut: end - from < length };
    for (number, line) in bytes.split_inclusive(|byte| *byte == b'\n').enumerate() {
        let begins = at;
        at += line.len() as u64;
        // The first line is seldom whole.
        if number == 0 && from > 0 {
            continue;
        }
        let text = String::from_utf8_lossy(line);
        let text = text.trim_end_matches(['\n', '\r']).replace('\t', "    ");
        found.lines.push(visible(&shorten(&text, MAX_LINE_CHARS)).into_owned());
        found.times.extend(time_of(lengths, begins));
    }
    (!found.lines.is_empty()).then_some(found)
}

/// When the byte at this place was written; `None` if nothing was measured.
fn time_of(lengths: &[Length], offset: u64) -> Option<u64> {
    let after = lengths.partition_point(|length| length.bytes <= offset);
    let Some(seen) = lengths.get(after) else { return lengths.last().map(|last| last.time) };
    let Some(before) = after.checked_sub(1).map(|at| lengths[at]) else { return Some(seen.time) };
    // Several lines between two measurements are spread over the time between them.
    let share = (offset - before.bytes) as f64 / (seen.bytes - before.bytes) as f64;
    let between = seen.time.saturating_sub(before.time) as f64 * share;
    Some(before.time.saturating_add(between as u64))
}

impl Log {
    /// As the page reads it.
    pub(super) fn json(&self, scale: TimeScale) -> serde_json::Value {
        let mut at = Column::default();
        self.times.iter().for_each(|time| at.push_delta(time / scale.tick_ns));
        serde_json::json!({
            "node": visible(&self.node),
            "file": self.file,
            "lines": self.lines,
            "at": (self.times.len() == self.lines.len() && scale.timed).then(|| at.base64()),
            "cut": self.cut,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn byte_offset_determines_line_time() {
        let record = r#"{"time":100,"bytes":{"n1":10,"n2":5}}
{"time":200,"bytes":{"n1":30}}
{"time":300,"bytes":{"n1":4}}
{"time":500,"bytes":{"n1":14}}
{"time":7"#;
        let lengths = lengths(record);
        assert_eq!(lengths["n2"], [Length { bytes: 5, time: 100 }]);
        // The file was made anew at 300.
        let n1 = &lengths["n1"];
        let times = [0, 4, 9, 14, 99].map(|offset| time_of(n1, offset));
        assert_eq!(times, [Some(300), Some(300), Some(400), Some(500), Some(500)]);
        assert_eq!(time_of(&[], 3), None);
    }
}
