//! Finds the error that a run's logs repeat most often.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use serde_json::Value as Json;

use crate::record::nemesis::NemesisLog;
use crate::record::nemesis::events::phase;
use crate::record::server_reports::logs::is_complaint;
use crate::record::store::{file, read_file};
use crate::text::colors::without_colors;
use crate::text::stable::stable;
use crate::text::words::{clean, number};

/// Only the end of a longer log is read.
const MAX_BYTES: u64 = 256 << 10;
const MAX_NODES: usize = 40;
const MIN_REPEATS: u64 = 5;
const MAX_QUOTE_BYTES: usize = 240;
/// Servers report these about every peer that a fault has stopped or cut off.
const ABOUT_PEERS: [&str; 12] = [
    "connect",
    "timeout",
    "timed out",
    "deadline",
    "unreachable",
    "broken pipe",
    "eof",
    "dial",
    "no route",
    "leader",
    "heartbeat",
    "peer",
];
/// The built-in SQL clients create their tables when a statement first misses them, and compete in doing so.
const ABOUT_TABLES: [&str; 2] = ["relation \"stormglass_", "duplicate key"];
/// A server that recovers from damaged files often only warns.
const DOUBTS: [&str; 6] = ["warn", "unexpected", "truncat", "invalid", "missing", "checksum"];
/// SQL servers log each transaction that loses against another.
const ABOUT_TRANSACTIONS: [&str; 4] =
    ["could not serialize", "deadlock detected", "deadlock found", "conflict with recovery"];
/// Structured logs have a field `error` at these levels too.
const ROUTINE: [&str; 6] = ["level=info", "level=debug", "\"info\"", "\"debug\"", "[info]", "[debug]"];

/// Returns a sentence that quotes the error which a log in the run `dir` repeats most often from the load on.
pub(crate) fn repeated(dir: &Path, nodes: &[String], log: &NemesisLog) -> Option<String> {
    let load = log.phases.iter().find(|it| it.name == phase::LOAD)?.time;
    let before = samples_until(dir, load);
    let nodes = nodes.iter().map(String::as_str);
    let found =
        nodes.filter(|node| node.chars().all(char::is_alphanumeric)).take(MAX_NODES).filter_map(|node| {
            let (text, is_cut) = tail(&server_log(dir, node), last_length(&before, node))?;
            let (count, line) = most_frequent(&text, !log.attempts.is_empty())?;
            Some((count, node, is_cut, clean(line.trim(), MAX_QUOTE_BYTES)))
        });
    let (count, node, is_cut, line) = found.min_by_key(|(count, ..)| std::cmp::Reverse(*count))?;
    let least = if is_cut { "at least " } else { "" };
    Some(format!("The log of {node} repeats this error {least}{} times: \"{line}\".", number(count)))
}

/// Returns the first line after `time` in a node's log that reports a problem, or that names one of the `files`.
pub(crate) fn first_complaint(dir: &Path, node: &str, time: u64, files: &[&str]) -> Option<String> {
    let from = last_length(&samples_until(dir, time), node);
    let text = read_from(&server_log(dir, node), from)?;
    let line = text.lines().find(|line| {
        let lower = line.to_lowercase();
        let has = |parts: &[&str]| parts.iter().any(|part| lower.contains(part));
        let names_file = files.iter().any(|file| line.contains(file));
        let is_problem = (is_complaint(line) || has(&DOUBTS)) && !has(&ABOUT_PEERS);
        (names_file || is_problem) && !is_routine(line)
    })?;
    Some(clean(line.trim(), MAX_QUOTE_BYTES))
}

fn server_log(dir: &Path, node: &str) -> PathBuf {
    dir.join(file::NODES).join(node).join("server.log")
}

/// Returns the samples of the logs' lengths up to `time`.
fn samples_until(dir: &Path, time: u64) -> Vec<Json> {
    let text = read_file(&dir.join(file::LOG_TIMES)).unwrap_or_default();
    let samples = text.split(|byte| *byte == b'\n').filter_map(|it| serde_json::from_slice::<Json>(it).ok());
    samples.take_while(|it| it["time"].as_u64() <= Some(time)).collect()
}

fn last_length(samples: &[Json], node: &str) -> u64 {
    samples.iter().rev().find_map(|it| it["bytes"][node].as_u64()).unwrap_or(0)
}

fn is_routine(line: &str) -> bool {
    let lower = line.to_lowercase();
    line.contains(" INFO ") || line.contains(" DEBUG ") || ROUTINE.iter().any(|part| lower.contains(part))
}

/// Returns the text from the offset `from` on, and whether its beginning is missing.
fn tail(path: &Path, from: u64) -> Option<(String, bool)> {
    let length = fs::metadata(path).ok().filter(fs::Metadata::is_file)?.len();
    let start = from.max(length.saturating_sub(MAX_BYTES));
    Some((read_from(path, start)?, start > from))
}

fn read_from(path: &Path, start: u64) -> Option<String> {
    let mut bytes = Vec::new();
    let mut log = File::open(path).ok()?;
    log.seek(SeekFrom::Start(start)).and_then(|_| log.take(MAX_BYTES).read_to_end(&mut bytes)).ok()?;
    Some(without_colors(&String::from_utf8_lossy(&bytes)))
}

fn most_frequent(text: &str, has_faults: bool) -> Option<(u64, &str)> {
    let mut counts = BTreeMap::<String, (u64, &str)>::new();
    for line in text.lines().filter(|line| is_complaint(line) && !is_routine(line)) {
        let lower = line.to_lowercase();
        let has = |parts: &[&str]| parts.iter().any(|part| lower.contains(part));
        if !(has(&ABOUT_TRANSACTIONS) || has(&ABOUT_TABLES) || has_faults && has(&ABOUT_PEERS)) {
            counts.entry(stable(line)).or_insert((0, line)).0 += 1;
        }
    }
    counts.into_values().max().filter(|(count, _)| *count >= MIN_REPEATS)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::testing::history;

    #[test]
    fn quotes_an_error_that_neither_the_start_nor_faults_nor_contention_explain() {
        let lines = |count: usize, text: &str| {
            (0..count).map(|n| format!("10:0{n} {text}\n")).collect::<Vec<_>>().concat()
        };
        let start_up = lines(9, "error: no cluster yet");
        let noise = lines(9, "ERROR: could not serialize access")
            + &lines(9, "failed to dial n2")
            + &lines(9, "INFO the vote failed");
        let log = NemesisLog::of(&history(
            r#"{"time":5,"process":"nemesis","type":"info","f":"phase","value":{"phase":"load"}}
{"time":6,"process":"nemesis","type":"info","f":"kill","value":{"action":"install"}}"#,
        ));
        let quoted = r#"The log of n1 repeats this error 5 times: "10:00 cannot apply entry 7"."#;
        for (count, expected) in [(4, None), (5, Some(quoted))] {
            let dir = tempfile::tempdir().unwrap();
            fs::create_dir_all(dir.path().join("nodes/n1")).unwrap();
            let text = format!("{start_up}{noise}{}", lines(count, "cannot apply entry 7"));
            fs::write(dir.path().join("nodes/n1/server.log"), text).unwrap();
            let sample = json!({"time": 4, "bytes": {"n1": start_up.len()}});
            fs::write(dir.path().join(file::LOG_TIMES), sample.to_string()).unwrap();
            assert_eq!(repeated(dir.path(), &["n1", "n2"].map(String::from), &log).as_deref(), expected);
        }
    }
}
