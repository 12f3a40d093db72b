//! Applies the restart policies of a target, as a supervisor would, and injects the fault `crash`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use machines::nodes::cluster::futures_all;
use machines::nodes::node::{ProcessAction, ProcessState};
use machines::nodes::{Answer, Cluster, NodeError, Task};
use results::internal::cause_line;
use results::text::shorten;
use targets::internal::RestartPolicy;
use tokio::time::{Instant, sleep};

use super::expected_crashes::{CrashScope, ExpectedCrashes};
use super::outcome::{Answers, Injection};
use super::processes::Processes;

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The pause before a restart doubles from the first to the second while a process keeps failing.
const FIRST_DELAY: Duration = Duration::from_millis(100);
const MAX_DELAY: Duration = Duration::from_secs(2);
/// After a failure, a process must run twice as long as it did before, within these limits, to count as up.
const MIN_TRIAL: Duration = Duration::from_secs(1);
const MAX_TRIAL: Duration = Duration::from_secs(5);
const MAX_QUOTE: usize = 200;
/// The policies belong to no step.
const NO_STEP: u64 = u64::MAX;

pub(crate) struct Restarts {
    cluster: Arc<Cluster>,
    processes: Arc<Processes>,
    /// The processes that have a policy, by node.
    policies: BTreeMap<String, Vec<(String, RestartPolicy)>>,
    nodes: Mutex<BTreeMap<String, Watched>>,
}

/// What is known about the processes of one node.
#[derive(Default)]
struct Watched {
    /// The pids that the fault `crash` has killed. Any other fault restarts what it has stopped.
    crashed: BTreeSet<i32>,
    /// Since when all processes have been running.
    up_since: Option<Instant>,
    failure: Option<LastFailure>,
}

struct LastFailure {
    /// How it ended, such as `exit code 1`.
    end: String,
    /// How long the next process must run.
    trial: Duration,
    /// The number of failures without such a run between them.
    in_a_row: u32,
}

impl Watched {
    fn is_on_trial(&self) -> bool {
        let uptime = self.up_since.map_or(Duration::ZERO, |since| since.elapsed());
        self.failure.as_ref().is_some_and(|failure| uptime < failure.trial)
    }

    /// Notes an end that the policy answers, and returns the pause before the restart.
    fn note_end(&mut self, process: &ProcessState) -> Duration {
        let earlier =
            self.failure.as_ref().filter(|_| self.is_on_trial()).map_or(0, |failure| failure.in_a_row);
        let uptime = self.up_since.take().map_or(Duration::ZERO, |since| since.elapsed());
        if process.seen.ended_by_us || process.has_succeeded() {
            return FIRST_DELAY;
        }
        self.failure = Some(LastFailure {
            end: process.seen.end.clone().unwrap_or_default(),
            trial: (2 * uptime).clamp(MIN_TRIAL, MAX_TRIAL),
            in_a_row: earlier + 1,
        });
        FIRST_DELAY.saturating_mul(2_u32.saturating_pow(earlier)).min(MAX_DELAY)
    }
}

impl Restarts {
    pub(super) fn new(cluster: Arc<Cluster>, processes: Arc<Processes>) -> Self {
        let all = cluster.names().iter().map(|node| (node.clone(), cluster.adapter().restart_policies(node)));
        let policies = all.filter(|(_, policies)| !policies.is_empty()).collect();
        Restarts { cluster, processes, policies, nodes: Mutex::default() }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.policies.is_empty()
    }

    pub(super) fn has_policy(&self, node: &str) -> bool {
        self.policies.contains_key(node)
    }

    fn nodes(&self) -> MutexGuard<'_, BTreeMap<String, Watched>> {
        self.nodes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Makes the exits that a policy answers expected.
    pub(super) fn expect_exits(&self, expected: &ExpectedCrashes) {
        for (node, policies) in &self.policies {
            for (process, policy) in policies {
                let scope =
                    CrashScope::Policy { process: process.clone(), after_success: policy.after_success };
                expected.begin(
                    NO_STEP,
                    std::slice::from_ref(node),
                    "its restart policy starts it again",
                    &scope,
                );
            }
        }
    }

    /// Restarts the processes that end, until the future is dropped.
    pub(super) async fn supervise(&self) {
        let watch = async |node: &String| {
            loop {
                if let Some(delay) = self.delay_before_restart(node).await {
                    sleep(delay).await;
                    self.restart(node).await;
                }
                sleep(POLL_INTERVAL).await;
            }
        };
        let _: Vec<()> = futures_all(self.policies.keys().map(watch)).await;
    }

    /// Returns `None` if no process of the node is due for a restart.
    async fn delay_before_restart(&self, node: &str) -> Option<Duration> {
        let processes = self.cluster.survey(node).await.ok()?.processes;
        let mut nodes = self.nodes();
        let watched = nodes.entry(node.to_owned()).or_default();
        let mut is_up = true;
        for (name, policy) in &self.policies[node] {
            let process = processes.iter().find(|process| process.name == *name);
            is_up &= process.is_some_and(|process| process.seen.running);
            let Some(ended) = process.filter(|process| !process.seen.running && !process.held) else {
                continue;
            };
            let is_due = match ended.seen.ended_by_us {
                true => ended.seen.pid.is_some_and(|pid| watched.crashed.contains(&pid)),
                false => policy.after_success || !ended.has_succeeded(),
            };
            if is_due && !self.processes.is_wanted_down(node) {
                let growing = watched.note_end(ended);
                return Some(policy.delay.unwrap_or(growing));
            }
        }
        watched.up_since = is_up.then(|| watched.up_since.unwrap_or_else(Instant::now));
        None
    }

    async fn restart(&self, node: &str) {
        if self.processes.is_wanted_down(node) {
            return;
        }
        self.nodes().entry(node.to_owned()).or_default().up_since = Some(Instant::now());
        // The next survey shows a start that has failed.
        let _ = self.processes.start_one(node).await;
    }

    /// Kills the processes that have a policy, and leaves their restart to it.
    pub(super) async fn crash(&self, step: u64, nodes: &[String]) -> Injection {
        let mut answers = Answers::default();
        for node in nodes {
            for (process, _) in self.policies.get(node).into_iter().flatten() {
                answers.extend([self.crash_process(step, node, process).await]);
            }
        }
        answers.injection("none of the nodes runs a process that has a restart policy")
    }

    async fn crash_process(&self, step: u64, node: &str, process: &str) -> Result<Answer, NodeError> {
        let task = |action| Task::Process { name: process.to_owned(), step, action };
        let killed = self.cluster.perform(node, task(ProcessAction::Kill)).await;
        if let Ok(Answer::Done(evidence)) = &killed {
            let pid = evidence["pid"].as_i64().and_then(|pid| i32::try_from(pid).ok());
            self.nodes().entry(node.to_owned()).or_default().crashed.extend(pid);
        }
        self.cluster.perform(node, task(ProcessAction::Release)).await?;
        killed
    }

    /// Waits until the processes of the nodes run again.
    pub(super) async fn await_running(&self, nodes: &[String]) {
        for node in nodes {
            while !self.cluster.server_state(node).await.is_ok_and(|state| state.running) {
                sleep(POLL_INTERVAL).await;
            }
        }
    }

    /// Notes that a node has done useful work, so that its last exit was no failure to start.
    pub(crate) fn note_work(&self, node: &str) {
        if let Some(watched) = self.nodes().get_mut(node) {
            watched.failure = None;
        }
    }

    /// Returns the nodes that have failed and have not stayed up since.
    pub(crate) fn failing(&self) -> Vec<String> {
        self.nodes()
            .iter()
            .filter(|(_, watched)| watched.is_on_trial())
            .map(|(node, _)| node.clone())
            .collect()
    }

    /// Waits until every node with a policy stays up and is ready, except those in `lost`. At `limit`, returns the
    /// first that is not, with what is wrong.
    pub(crate) async fn await_stable(&self, lost: &[String], limit: Duration) -> Option<String> {
        let deadline = Instant::now() + limit.max(2 * MAX_TRIAL);
        loop {
            let mut problem = None;
            for node in self.policies.keys().filter(|node| !lost.contains(node)) {
                problem = problem.or(self.problem_of(node).await);
            }
            if problem.is_none() || Instant::now() >= deadline {
                return problem;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn problem_of(&self, node: &str) -> Option<String> {
        let failure = self.nodes().get(node).filter(|watched| watched.is_on_trial()).and_then(|watched| {
            let LastFailure { end, in_a_row, .. } = watched.failure.as_ref()?;
            Some(format!("{node} does not stay up: it exited {in_a_row} times in a row, last with {end}"))
        });
        if let Some(failure) = failure {
            return Some(failure + &self.quote_log(node).await.unwrap_or_default());
        }
        let unready = self.cluster.status(node).await.err()?;
        Some(format!("{node} did not become ready again ({unready})"))
    }

    async fn quote_log(&self, node: &str) -> Option<String> {
        let Answer::Done(tail) = self.cluster.perform(node, Task::LogTail).await.ok()? else { return None };
        Some(format!(" (its log says: {})", shorten(cause_line(tail.as_str()?.lines())?, MAX_QUOTE)))
    }
}
