//! Judges the growing history of a real run, so that the run can end at the first proven violation.
//!
//! A run ends early only at an anomaly that no later event can undo, and the final check gives the verdict.

use std::path::{Path, PathBuf};
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use checkers::History;
use checkers::initial::Initial;
use checkers::internal::{Facts, Standing, UndoneBy};
use checkers::jsonl::{self, TruncatedTail};
use checkers::registry::anomaly_matches;
use disk::internal::Fate;
use machines::interrupt::Interrupt;
use machines::nodes::cluster::futures_all;
use machines::nodes::node::FileTask;
use machines::nodes::{Cluster, Task};
use nix::time::{ClockId, clock_gettime};
use results::nemesis::events::{Payload, ProofEvent};
use results::suite::SuiteRun;
use serde_json::{Value as Json, json};
use workloads::Workload;

use crate::engine::check::{CheckInput, Detail, Options, check_history_with};
use crate::engine::plan::Plan;
use crate::faults::{Fault, FaultRunner, runner};
use crate::recorder::Recorder;

const MIN_PAUSE: Duration = Duration::from_millis(200);
/// After each check, the thread pauses this many times as long. It thus takes at most 5 % of one core.
const PAUSE_FACTOR: u32 = 19;
const CHECK_LIMIT: Duration = Duration::from_secs(10);
/// A longer history is judged only at the end, so that it is not held in memory during the run.
const MAX_BYTES: u64 = 64 << 20;
/// Servers that take longer are frozen without their status.
const STATUS_LIMIT: Duration = Duration::from_millis(100);
const FREEZE_LIMIT: Duration = Duration::from_secs(2);

/// Watches a history until it is dropped.
pub(super) struct Prover {
    found: Interrupt,
    anomaly: Arc<OnceLock<String>>,
    _alive: Sender<()>,
}

impl Prover {
    /// Returns `None` if the run must not end early.
    pub(super) fn start(plan: &Plan, history: PathBuf) -> Option<Self> {
        let wanted = plan.stop_at.clone()?;
        let (alive, dropped) = channel();
        let prover = Prover { found: Interrupt::default(), anomaly: Arc::default(), _alive: alive };
        let (found, anomaly) = (prover.found.clone(), Arc::clone(&prover.anomaly));
        let (workload, initial) = (Arc::clone(&plan.workload), plan.initial.clone());
        let watch = move || {
            // SAFETY: the call takes no pointers. On Linux, it affects only this thread.
            unsafe {
                libc::setpriority(libc::PRIO_PROCESS, nix::unistd::gettid().as_raw().cast_unsigned(), 19)
            };
            let cpu_time =
                || clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID).map_or(Duration::ZERO, Duration::from);
            let mut pause = MIN_PAUSE;
            while dropped.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
                let began = cpu_time();
                let Some(prefix) = read(&history) else { return };
                let is_wanted =
                    |name: &String| wanted.is_empty() || wanted.iter().any(|it| anomaly_matches(it, name));
                if let Some(name) = proven(prefix, workload.as_ref(), &initial).into_iter().find(is_wanted) {
                    anomaly.get_or_init(|| name);
                    return found.raise();
                }
                pause = MIN_PAUSE.max(cpu_time().saturating_sub(began) * PAUSE_FACTOR);
            }
        };
        // Without the thread, the run only takes longer.
        std::thread::Builder::new()
            .name("proof".to_owned())
            .stack_size(8 << 20)
            .spawn(watch)
            .ok()
            .map(|_| prover)
    }

    /// Waits for a proof and returns the name of its anomaly.
    pub(super) async fn anomaly(&self) -> String {
        self.found.raised().await;
        self.anomaly.get().cloned().unwrap_or_default()
    }
}

fn read(path: &Path) -> Option<History> {
    path.metadata().ok().filter(|file| file.len() <= MAX_BYTES)?;
    let bytes = std::fs::read(path).ok()?;
    // The recorder may be in the middle of a line.
    let complete = bytes.iter().rposition(|byte| *byte == b'\n').map_or(0, |at| at + 1);
    Some(jsonl::read(&bytes[..complete], TruncatedTail::Refuse).map(|it| it.history).unwrap_or_default())
}

/// Returns the anomalies that this beginning of a history proves. Its open operations may or may not take effect.
pub(crate) fn proven(prefix: History, workload: &dyn Workload, initial: &Initial) -> Vec<String> {
    let mut checkers = workload.checkers();
    checkers.retain(|checker| Facts::of(checker.as_ref()).undone_by != UndoneBy::Anything);
    let history = Arc::new(prefix);
    let (shared, initial) = (Some(Arc::clone(&history)), initial.clone());
    let options = Options { shared, initial, detail: Detail::Summary, is_inline: true, ..Options::default() };
    let input = CheckInput::of_history(&history, checkers, CHECK_LIMIT).recorded_by_run(true);
    let mut names = SuiteRun::from(&check_history_with(&options, input).results).anomalies;
    names.retain(|name| Standing::of(name).is_final);
    names
}

/// Records a proof. Freezes the cluster and returns `true`, unless its faults must be healed first.
pub(super) async fn conclude(
    plan: &Plan,
    cluster: &Cluster,
    runner: &FaultRunner,
    recorder: &Recorder,
    anomaly: String,
) -> bool {
    // A command may have changed something outside the nodes.
    let can_freeze = !plan.schedule.faults().any(|fault| matches!(fault, Fault::Command(_)));
    let mut evidence = None;
    if can_freeze {
        runner.frozen.raise();
        evidence = Some(json!({"frozen": freeze(cluster).await}));
    }
    let mut event = ProofEvent::default();
    event.anomaly = anomaly;
    runner::record(recorder, ProofEvent::NAME, json!(event), None, evidence);
    can_freeze
}

/// Pauses all servers, and returns the status that each had just before.
async fn freeze(cluster: &Cluster) -> Json {
    let status = async |name: &String| match tokio::time::timeout(STATUS_LIMIT, cluster.status(name)).await {
        Ok(Ok(status)) => (name.clone(), json!(status)),
        _ => (name.clone(), Json::Null),
    };
    let statuses = futures_all(cluster.names().iter().map(status)).await;
    // Teardown kills the servers in a moment, so a pause that fails needs no handling.
    let paused = futures_all(cluster.names().iter().map(|name| cluster.perform(name, Task::Pause)));
    let _ = tokio::time::timeout(FREEZE_LIMIT, paused).await;
    statuses.into_iter().collect()
}

/// Ends the disk faults of a frozen cluster, because a server in a hanging fsync cannot be killed.
pub(super) async fn release_disks(cluster: &Cluster) {
    for task in [Task::Files(FileTask::Resolve(None, Fate::Proceed)), Task::Disk(Default::default())] {
        futures_all(cluster.names().iter().map(|name| cluster.perform(name, task.clone()))).await;
    }
}

#[cfg(test)]
mod tests;
