//! The workers of the reference store, which run its jobs and keep their reports for the harness.
//!
//! They are idempotent: an attempt skips a job that already had its effect. All attempts are planned when a job is
//! delivered, and each report becomes visible at its time.

use std::collections::BTreeMap;
use std::time::Duration;

use checkers::internal::{JobEvent, JobState};

use super::behavior::Behavior;

/// The operation that returns the workers' reports. Its value is the number of those that the caller already has.
pub const REPORTS: &str = "reports";

/// How long `holds-messages` keeps a job, or an element of a queue.
pub(super) const MESSAGE_HOLD: Duration = Duration::from_secs(10);
/// The time from a delivery, or from the end of an attempt, until the next attempt starts. The harness asks for
/// reports more often than this, so that each gets a time of its own.
const PICKUP: Duration = Duration::from_millis(15);
const WORK: Duration = Duration::from_millis(45);
/// The time until the job of a dead worker is delivered again.
const VISIBILITY_TIMEOUT: Duration = Duration::from_secs(5);
/// A job that others overtake waits this long.
const OVERTAKEN_FOR: Duration = Duration::from_millis(50);
/// No run lasts this long.
const FOREVER: Duration = Duration::from_secs(1 << 32);

#[derive(Debug)]
pub(super) struct Workers {
    nodes: u64,
    attempts: u64,
    /// When the last planned attempt at each job ends. A job in here has its effect by then.
    busy_until: BTreeMap<i64, Duration>,
    /// Each effect of a job, with its time.
    effects: Vec<(Duration, i64)>,
    planned: BTreeMap<Duration, Vec<JobEvent>>,
    reported: Vec<(Duration, JobEvent)>,
}

impl Workers {
    pub(super) fn on_nodes(nodes: usize) -> Self {
        Workers {
            nodes: nodes as u64,
            attempts: 0,
            busy_until: BTreeMap::new(),
            effects: Vec::new(),
            planned: BTreeMap::new(),
            reported: Vec::new(),
        }
    }

    /// Plans the attempts at a job that the store delivers at `now`. `behavior` applies to this delivery.
    pub(super) fn deliver(&mut self, now: Duration, job: i64, behavior: Behavior) {
        let earlier = self.busy_until.get(&job).copied();
        let start = earlier.unwrap_or_default().max(now) + PICKUP;
        let end = if earlier.is_some() { JobState::Skipped } else { JobState::Done };
        let mut run = |start, end| self.run(job, start, end);
        let last_end = match behavior {
            Behavior::AnyOrder => run(start + OVERTAKEN_FOR, end),
            Behavior::HoldsMessages => run(start + MESSAGE_HOLD, end),
            // The worker dies after the effect and before its report.
            Behavior::LongHolds => {
                let died = run(start, JobState::Died);
                run(died + VISIBILITY_TIMEOUT, JobState::Skipped)
            }
            Behavior::RepeatsAndDeletes => {
                let finished = run(start, end);
                run(finished + PICKUP, JobState::Skipped)
            }
            Behavior::GrantsTwice => {
                run(start, end);
                run(start + PICKUP, JobState::Skipped)
            }
            // Both workers look for the key before either has stored it.
            Behavior::NoIsolation => {
                run(start, end);
                run(start + PICKUP, end)
            }
            Behavior::NeverFinishes => {
                self.start(job, start);
                FOREVER
            }
            _ => run(start, end),
        };
        self.busy_until.insert(job, last_end);
    }

    /// Returns the jobs that are waiting or running.
    pub(super) fn pending(&self, now: Duration) -> impl Iterator<Item = i64> {
        self.busy_until.iter().filter(move |(_, end)| **end > now).map(|(job, _)| *job)
    }

    /// Returns a job for each effect up to `now`.
    pub(super) fn effects(&self, now: Duration) -> impl Iterator<Item = i64> {
        self.effects.iter().filter(move |(time, _)| *time <= now).map(|(_, job)| *job)
    }

    /// Returns all reports up to `now`, each with its time.
    pub(super) fn reports(&mut self, now: Duration) -> &[(Duration, JobEvent)] {
        while let Some(due) = self.planned.first_entry().filter(|due| *due.key() <= now) {
            let (time, events) = due.remove_entry();
            self.reported.extend(events.into_iter().map(|event| (time, event)));
        }
        &self.reported
    }

    /// Plans a whole attempt, and returns the time of its end.
    fn run(&mut self, job: i64, start: Duration, end: JobState) -> Duration {
        let started = self.start(job, start);
        self.planned.entry(start + WORK).or_default().push(JobEvent { state: end, ..started });
        // A worker dies only after the effect, unless the job had it already.
        let is_first = !self.busy_until.contains_key(&job);
        if end == JobState::Done || end == JobState::Died && is_first {
            self.effects.push((start + WORK, job));
        }
        start + WORK
    }

    fn start(&mut self, job: i64, time: Duration) -> JobEvent {
        self.attempts += 1;
        let node = format!("n{}", 1 + self.attempts % self.nodes);
        let started = JobEvent { job, attempt: self.attempts, node, state: JobState::Started };
        self.planned.entry(time).or_default().push(started.clone());
        started
    }
}
