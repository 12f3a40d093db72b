//! Tells a slow start from one that is stuck.
//!
//! Progress is something that a node has not shown before: a kind of log line, a program, a port, or much new data.
//! Retries and health checks repeat themselves, and so do not count.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use targets::internal::attached::Activity;
use tokio::time::Instant;

use crate::nodes::cluster::{DeployEvent, DeployOptions};
use crate::nodes::process::read_log;

/// How long a start may make no progress.
pub(super) const QUIET_LIMIT: Duration = Duration::from_secs(60);
/// Later progress does not count, because a service can also be busy for ever.
const PROGRESS_LIMIT: Duration = Duration::from_secs(540);
pub(super) const START_LIMIT: Duration = PROGRESS_LIMIT.saturating_add(QUIET_LIMIT);
const NOTICE_AFTER: Duration = Duration::from_secs(8);
/// More than a server writes while it waits.
const MUCH_DATA: u64 = 8 << 20;
const MAX_KINDS: usize = 10_000;

pub(super) struct Progress {
    began: Instant,
    latest: Instant,
    nodes: BTreeMap<String, Seen>,
    has_announced: bool,
}

#[derive(Default)]
struct Seen {
    log_offset: u64,
    kinds: BTreeSet<String>,
    ports: BTreeSet<u16>,
    written: u64,
}

/// Leaves out the times, counters and ids of a text.
fn kind_of(text: &str) -> String {
    let words = text.split(|c: char| !c.is_alphanumeric());
    words.filter(|word| !word.contains(|c: char| c.is_ascii_digit())).collect()
}

impl Seen {
    /// Returns whether anything is new.
    fn add(&mut self, log: &str, activity: Option<&Activity>) -> bool {
        let before = (self.kinds.len(), self.ports.len(), self.written);
        let commands = activity.iter().flat_map(|activity| &activity.commands).map(String::as_str);
        let room = MAX_KINDS.saturating_sub(self.kinds.len());
        self.kinds.extend(log.lines().chain(commands).take(room).map(kind_of));
        if let Some(activity) = activity {
            self.ports.extend(&activity.listening);
            if activity.written >= self.written + MUCH_DATA {
                self.written = activity.written;
            }
        }
        before != (self.kinds.len(), self.ports.len(), self.written)
    }
}

impl Progress {
    pub(super) fn new() -> Self {
        let now = Instant::now();
        Progress { began: now, latest: now, nodes: BTreeMap::new(), has_announced: false }
    }

    /// Counts the end of a wait as progress.
    pub(super) fn begin_stage(&mut self) {
        self.began = Instant::now();
        self.latest = self.began;
    }

    pub(super) fn note(&mut self, node: &str, log: &Path, activity: Option<&Activity>) {
        let seen = self.nodes.entry(node.to_owned()).or_default();
        let (text, next) = read_log(log, Some(seen.log_offset)).unwrap_or((String::new(), seen.log_offset));
        seen.log_offset = next;
        if seen.add(&text, activity) && self.began.elapsed() < PROGRESS_LIMIT {
            self.latest = Instant::now();
        }
    }

    /// Returns the time since the last progress.
    pub(super) fn quiet(&self) -> Duration {
        self.latest.elapsed()
    }

    pub(super) fn waited(&self) -> Duration {
        self.began.elapsed()
    }

    /// Says once what a long wait is for.
    pub(super) fn announce(&mut self, options: &DeployOptions, subject: &str, reason: &str) {
        if self.waited() >= NOTICE_AFTER && !std::mem::replace(&mut self.has_announced, true) {
            (options.report)(DeployEvent::Notice(format!("waiting for {subject}: {reason}")));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_a_node_has_not_shown_before_is_progress() {
        let mut seen = Seen::default();
        let running = |command: &str, listening: &[u16], written| Activity {
            commands: vec![command.to_owned()],
            listening: listening.to_vec(),
            written,
            ..Activity::default()
        };
        assert!(
            seen.add("12:00:01 waiting for db (attempt 1, id 4fa1)\n", Some(&running("sleep 1", &[], 0)))
        );
        assert!(
            !seen.add("12:00:02 waiting for db (attempt 2, id 9c0e)\n", Some(&running("sleep 2", &[], 90)))
        );
        assert!(seen.add("12:00:03 copying the primary\n", None));
        assert!(seen.add("", Some(&running("pg_basebackup", &[], 90))));
        assert!(seen.add("", Some(&running("pg_basebackup", &[], MUCH_DATA))));
        assert!(seen.add("", Some(&running("pg_basebackup", &[5432], MUCH_DATA))));
        assert!(!seen.add("", Some(&running("pg_basebackup", &[5432], MUCH_DATA + 1))));
    }

    #[tokio::test(start_paused = true)]
    async fn a_start_that_never_ends_becomes_quiet() {
        let mut progress = Progress::new();
        let mut port = 0;
        while progress.quiet() < QUIET_LIMIT {
            tokio::time::sleep(QUIET_LIMIT / 2).await;
            port += 1;
            let activity = Activity { listening: vec![port], ..Activity::default() };
            progress.note("db-1", Path::new(""), Some(&activity));
        }
        assert!((PROGRESS_LIMIT..=START_LIMIT).contains(&progress.waited()));
    }
}
