//! Tells a standby from a worker that is stuck: stops the workers that take jobs, and waits for the others.
//!
//! A pause would not do, because a paused worker keeps its locks and its prefetched jobs. A silent worker is never
//! stopped, because its restart would cure it.

use std::sync::PoisonError;
use std::time::Duration;

use machines::nodes::Task;
use results::internal::{StuckPart, StuckPartEvent, WorkerTestEvent};
use results::nemesis::events::WarningEvent;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::{Demand, POLL_INTERVAL, PartFailure, PartSettings, Since, nanoseconds};
use crate::faults::runner::{FaultRunner, record_event};
use results::internal::thresholds::workers::{IDLE_TIME, MIN_JOBS};

/// The time that a test usually needs besides the recovery limit.
pub(super) const TEST_OVERHEAD: Duration = Duration::from_secs(2);
/// The time that an idle worker has to exit before it receives SIGKILL.
const GRACE_MS: u64 = 5_000;
/// So many stranded jobs are recorded.
const MAX_STRANDED: usize = 100;
/// The id under which the test holds workers down. No step has it.
const TEST_STEP: u64 = u64::MAX - 1;

/// The workers that must work.
pub(super) enum Subjects {
    /// All that have ever finished a job.
    All,
    One(String),
}

pub(super) enum TestResult {
    Working,
    /// These finished no job in this time.
    Stuck(Vec<String>, Duration),
    /// The test could not be made, or the load ended first.
    Undecided,
}

/// The state of one test.
struct Test<'a> {
    settings: &'a PartSettings,
    subjects: &'a Subjects,
    since: Since,
    stop: &'a watch::Receiver<bool>,
    stopped: Vec<String>,
    stranded: Vec<i64>,
}

impl FaultRunner {
    /// Returns the subjects that have not worked. One that has exited for good, or whose files a fault has damaged,
    /// is judged by other rules.
    pub(super) async fn silent_workers(&self, subjects: &Subjects, since: Since) -> Vec<String> {
        let candidates = match subjects {
            Subjects::All => self.parts.work().workers(),
            Subjects::One(node) => vec![node.clone()],
        };
        let mut silent = Vec::new();
        for node in candidates {
            let has_worked = self.parts.work().has_worked(&node, since);
            if has_worked || self.expected_crashes.damage_reason(&node).is_some() {
                continue;
            }
            let can_exit_for_good = matches!(subjects, Subjects::All)
                && self.cluster.names().contains(&node)
                && !self.restarts.has_policy(&node);
            if !can_exit_for_good || self.cluster.server_state(&node).await.is_ok_and(|state| state.running) {
                silent.push(node);
            }
        }
        silent
    }

    /// After the last fault, waits until each worker has finished a job that was submitted at `healed_at` or later.
    pub(crate) async fn check_workers(&self, healed_at: u64, stop: &watch::Receiver<bool>) {
        let Some(settings) = &self.parts.settings else { return };
        let since = Since::sent(healed_at);
        let deadline = Instant::now() + self.parts.grace(settings);
        while !*stop.borrow() && !self.silent_workers(&Subjects::All, since).await.is_empty() {
            if Instant::now() >= deadline {
                self.judge_workers(since, stop).await;
                break;
            }
            sleep(POLL_INTERVAL).await;
        }
        self.warn_of_idle_nodes();
    }

    /// Names the nodes that have never finished a job, although another of their role has.
    fn warn_of_idle_nodes(&self) {
        let has_finished = |node: &String| self.parts.work().has_worked(node, Since::sent(0));
        let roles = self.cluster.adapter().roles().iter().filter(|role| role.nodes.iter().any(has_finished));
        let idle: Vec<&str> = roles
            .flat_map(|role| &role.nodes)
            .filter(|node| !has_finished(node))
            .map(String::as_str)
            .collect();
        if !idle.is_empty() {
            self.warn(format!(
                "{} finished no job in the whole run; unless that is a standby, check that it starts and connects",
                idle.join(" and ")
            ));
        }
    }

    /// Tests all silent workers, and notes those that are stuck.
    pub(super) async fn judge_workers(&self, since: Since, stop: &watch::Receiver<bool>) {
        if let TestResult::Stuck(nodes, time) = self.test_workers(&Subjects::All, since, stop).await {
            let part = StuckPart::Workers(nodes);
            let event = StuckPartEvent { part, since: since.sent, seconds: time.as_secs_f64() };
            self.parts.fail(PartFailure::Stuck(event));
        }
    }

    pub(super) async fn test_workers(
        &self,
        subjects: &Subjects,
        since: Since,
        stop: &watch::Receiver<bool>,
    ) -> TestResult {
        let Some(settings) = &self.parts.settings else { return TestResult::Undecided };
        self.parts.set_demand(Demand::Nothing);
        let tested = self.silent_workers(subjects, since).await;
        let mut event = WorkerTestEvent { tested, ..WorkerTestEvent::default() };
        record_event(&self.recorder, &event);
        let mut test = Test { settings, subjects, since, stop, stopped: Vec::new(), stranded: Vec::new() };
        let result = self.stop_others_in_turn(&mut test).await;
        if let Some(error) = self.processes.restart(TEST_STEP).await.error {
            self.warn(format!("a worker that the run had stopped for a test did not start again: {error}"));
        }
        self.active_faults.lock().unwrap_or_else(PoisonError::into_inner).remove(&TEST_STEP);
        event.is_over = true;
        event.stopped = test.stopped;
        event.stranded = test.stranded;
        record_event(&self.recorder, &event);
        self.parts.set_demand(Demand::Usual);
        result
    }

    /// A standby that takes over hides the next one, so it is stopped too.
    async fn stop_others_in_turn(&self, test: &mut Test<'_>) -> TestResult {
        let mut limit = test.settings.limit + test.settings.job_time;
        let mut may_wait_longer = true;
        let mut began = Instant::now();
        let mut jobs_since = self.recorder.now();
        let mut accepted_before = self.parts.work().acknowledged();
        while !*test.stop.borrow() {
            let silent = self.silent_workers(test.subjects, test.since).await;
            if silent.is_empty() {
                return TestResult::Working;
            }
            let mut others = self.parts.work().active_since(test.since.sent);
            others.retain(|node| !silent.contains(node) && !test.stopped.contains(node));
            others.retain(|node| silent.iter().any(|subject| self.could_cover_for(node, subject)));
            if let Some(other) = others.iter().find(|node| !test.settings.stoppable.contains(*node)) {
                self.warn_of_untested(&silent, &format!("The run may not stop {other}"));
                return TestResult::Undecided;
            }
            if !others.is_empty() {
                if let Err(busy) = self.stop_when_idle(test, others).await {
                    self.warn_of_untested(&silent, &format!("The run may not interrupt the job on {busy}"));
                    return TestResult::Undecided;
                }
                began = Instant::now();
                jobs_since = self.recorder.now();
                accepted_before = self.parts.work().acknowledged();
                continue;
            }
            self.parts.set_demand(Demand::Trickle);
            let has_jobs = self.parts.work().acknowledged() - accepted_before >= MIN_JOBS;
            if !has_jobs && began.elapsed() >= limit.saturating_mul(MIN_JOBS as u32) {
                self.warn_of_untested(&silent, "The run could submit too few jobs");
                return TestResult::Undecided;
            }
            if has_jobs && began.elapsed() >= limit {
                let by_half = self.recorder.now().saturating_sub(nanoseconds(limit / 2));
                if self.parts.work().left_waiting(jobs_since, by_half) < MIN_JOBS as usize {
                    self.warn_of_untested(&silent, "Other roles took the new jobs");
                    return TestResult::Undecided;
                }
                let since_healing = Duration::from_nanos(self.recorder.now().saturating_sub(test.since.sent));
                if since_healing < test.settings.slow_limit {
                    sleep(POLL_INTERVAL).await;
                    continue;
                }
                let more = if may_wait_longer { (test.settings.longer_wait)().await } else { None };
                let Some(more) = more else { return TestResult::Stuck(silent, began.elapsed()) };
                may_wait_longer = false;
                limit = began.elapsed() + more;
            }
            sleep(POLL_INTERVAL).await;
        }
        TestResult::Undecided
    }

    /// A role that has had few jobs may have a queue of its own, which the jobs of a test would not reach.
    fn could_cover_for(&self, other: &str, subject: &str) -> bool {
        let roles = self.cluster.adapter().roles();
        let role_of = |node: &str| roles.iter().position(|role| role.has(node));
        role_of(other) == role_of(subject) || self.parts.work().has_large_share(subject)
    }

    /// Stops the workers once they have no job, so that the test loses none. The error names one whose job hangs,
    /// which a restart would cure.
    ///
    /// A restart can also free a job that a worker has stranded, so each unfinished job gets its whole time first.
    async fn stop_when_idle(&self, test: &mut Test<'_>, nodes: Vec<String>) -> Result<(), String> {
        self.parts.set_demand(Demand::Nothing);
        let held_at = self.recorder.now();
        loop {
            if *test.stop.borrow() || self.silent_workers(test.subjects, test.since).await.is_empty() {
                return Ok(());
            }
            let busy = nodes.iter().find(|node| self.parts.work().is_in_job(node));
            let last_activity = self.parts.work().last_arrival_at().max(held_at);
            let quiet = Duration::from_nanos(self.recorder.now().saturating_sub(last_activity));
            match busy {
                None if quiet >= IDLE_TIME && !self.has_job_with_time_left(test) => break,
                Some(node) if quiet >= test.settings.limit + test.settings.job_time => {
                    return Err(node.clone());
                }
                _ => {}
            }
            sleep(POLL_INTERVAL).await;
        }
        if test.stopped.is_empty() {
            test.stranded = self.parts.work().unfinished().map(|(job, _)| job).collect();
            test.stranded.sort_unstable_by(|a, b| b.cmp(a));
            test.stranded.truncate(MAX_STRANDED);
        }
        self.processes.bring_down(TEST_STEP, &nodes, &Task::Terminate { grace_ms: GRACE_MS }).await;
        test.stopped.extend(nodes);
        let label = format!("a test of workers has stopped {}", test.stopped.join(" and "));
        self.active_faults.lock().unwrap_or_else(PoisonError::into_inner).insert(TEST_STEP, label);
        Ok(())
    }

    fn has_job_with_time_left(&self, test: &Test<'_>) -> bool {
        let limit = nanoseconds(test.settings.limit + test.settings.job_time);
        let latest = self.parts.work().unfinished().map(|(_, sent)| sent.max(test.since.sent)).max();
        test.stopped.is_empty()
            && latest.is_some_and(|since| self.recorder.now() < since.saturating_add(limit))
    }

    /// Another test would meet the same obstacle, so these workers get none until they take a job again.
    fn warn_of_untested(&self, silent: &[String], obstacle: &str) {
        silent.iter().for_each(|node| self.parts.work().excuse(node));
        self.warn(format!(
            "{} took jobs earlier, and then no more. {obstacle}, so it cannot tell a standby from a worker that is \
             stuck",
            silent.join(" and ")
        ));
    }

    pub(super) fn warn(&self, warning: String) {
        record_event(&self.recorder, &WarningEvent::new(warning));
    }
}
