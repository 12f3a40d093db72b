//! Reads server logs and estimates when each line was written.
//!
//! Server timestamps are unusable: clocks may be skewed and formats differ. Instead, the harness samples
//! the length of each log many times per second, so the byte offset of a line determines its time.

use std::collections::HashMap;
use std::fs::{self, File};
use std::io::{Read, Seek, SeekFrom};

use checkers::History;
use serde::Deserialize;

use super::columns::Column;
use super::operations::TimeScale;
use crate::record::store::{RunDir, file};
use crate::text::colors::without_colors;
use crate::text::{shorten, visible};

/// The size limit for all logs together.
const MAX_TOTAL_BYTES: u64 = 2 << 20;
/// The minimum share of that limit for each log.
const MIN_BYTES: u64 = 24 << 10;
const MAX_LOGS: usize = 40;
const MAX_LINE_CHARS: usize = 1000;

/// An excerpt from a server log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Log {
    /// The name of the node that wrote the log.
    pub node: String,
    /// The file, relative to the report.
    pub file: String,
    /// The lines, escaped and shortened for display.
    pub lines: Vec<String>,
    /// The time of each line in ns since the start of the run. Empty if the log length was not sampled.
    pub times: Vec<u64>,
    /// Whether the file has more lines than the excerpt.
    pub cut: bool,
}

/// A sample of a log's length.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Length {
    bytes: u64,
    time: u64,
}

/// The length samples by node.
type Lengths = HashMap<String, Vec<Length>>;

#[derive(Deserialize)]
struct LengthRecord {
    time: u64,
    bytes: HashMap<String, u64>,
}

/// Reads the logs at `paths`, relative to the run directory. A log that is too long is cut to the part
/// around the time `around`, or else to its end.
pub(super) fn read(run: &RunDir, history: &History, paths: &[String], around: Option<u64>) -> Vec<Log> {
    let mut lengths = lengths(&fs::read_to_string(run.join(file::LOG_TIMES)).unwrap_or_default());
    // Sampling stops when the history ends, so lines that no sample saw are from that time.
    let end = history.events().next_back().map_or(0, |event| event.time);
    for known in lengths.values_mut() {
        let time = known.last().map_or(end, |last| last.time.max(end));
        known.push(Length { bytes: u64::MAX, time });
    }
    let paths = &paths[..paths.len().min(MAX_LOGS)];
    let budget = (MAX_TOTAL_BYTES / paths.len().max(1) as u64).max(MIN_BYTES);
    paths.iter().filter_map(|path| read_log(run, path, &lengths, budget, around)).collect()
}

/// Parses the length samples. The last line may be truncated if the run was killed.
fn lengths(text: &str) -> Lengths {
    let mut lengths = Lengths::new();
    for record in text.lines().filter_map(|line| serde_json::from_str::<LengthRecord>(line).ok()) {
        for (node, bytes) in record.bytes {
            let known = lengths.entry(node).or_default();
            // A shorter file has been recreated, so earlier samples no longer apply.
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
            offset.saturating_add(budget / 2).clamp(budget.min(length), length)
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
        // An excerpt usually starts in the middle of a line.
        if number == 0 && from > 0 {
            continue;
        }
        let text = without_colors(&String::from_utf8_lossy(line));
        let text = text.trim_end_matches(['\n', '\r']).replace('\t', "    ");
        found.lines.push(visible(&shorten(&text, MAX_LINE_CHARS)).into_owned());
        found.times.extend(time_of(lengths, begins));
    }
    (!found.lines.is_empty()).then_some(found)
}

/// Returns the time of the first sample that includes the byte at `offset`. The sample before it says
/// nothing about that time, because only changes are recorded.
fn time_of(lengths: &[Length], offset: u64) -> Option<u64> {
    lengths.get(lengths.partition_point(|length| length.bytes <= offset)).map(|seen| seen.time)
}

impl Log {
    /// Returns the log in the format that the page's scripts read.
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
        // The file was recreated at time 300.
        let n1 = &lengths["n1"];
        let times = [0, 3, 4, 13].map(|offset| time_of(n1, offset));
        assert_eq!(times, [Some(300), Some(300), Some(500), Some(500)]);
        assert_eq!(time_of(&[], 3), None);
    }
}
