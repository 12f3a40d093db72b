//! Holds a worker inside a job until a fault is in force, for `--when job` and `--when job-end`.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::faults::trigger::JobPoint;

/// A shutdown waits for the job, so the job cannot wait for the end of the injection.
const MAX_HOLD: Duration = Duration::from_millis(500);

#[derive(Default)]
pub(crate) struct JobGate(Mutex<State>);

#[derive(Default)]
struct State {
    waiting: Vec<Waiting>,
    /// The nodes that have reported a job.
    workers: BTreeSet<String>,
}

/// A step that waits for a job.
struct Waiting {
    point: JobPoint,
    /// The nodes of its fault.
    nodes: Vec<String>,
    caught: oneshot::Sender<HeldJob>,
}

/// A job whose worker goes on when this is dropped.
pub(super) struct HeldJob {
    pub(super) job: i64,
    _release: oneshot::Sender<()>,
}

impl JobGate {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits for a job on one of `nodes`. If none of them runs jobs, as a broker does not, any job will do.
    pub(super) async fn catch(&self, point: JobPoint, nodes: &[String]) -> Option<HeldJob> {
        let (caught, held) = oneshot::channel();
        self.state().waiting.push(Waiting { point, nodes: nodes.to_vec(), caught });
        held.await.ok()
    }

    /// Waits until the worker on `node` may go on with its job, and returns whether a fault was due.
    pub(crate) async fn pass(&self, point: JobPoint, node: &str, job: i64) -> bool {
        let Some(caught) = self.take_waiting(point, node) else { return false };
        let (release, released) = oneshot::channel();
        if caught.send(HeldJob { job, _release: release }).is_ok() {
            let _ = timeout(MAX_HOLD, released).await;
        }
        true
    }

    fn take_waiting(&self, point: JobPoint, node: &str) -> Option<oneshot::Sender<HeldJob>> {
        let State { waiting, workers } = &mut *self.state();
        if !workers.contains(node) {
            workers.insert(node.to_owned());
        }
        waiting.retain(|step| !step.caught.is_closed());
        let wants = |step: &Waiting| {
            let hits_workers = step.nodes.iter().any(|it| workers.contains(it));
            step.point == point && (!hits_workers || step.nodes.iter().any(|it| it == node))
        };
        let at = waiting.iter().position(wants)?;
        Some(waiting.remove(at).caught)
    }
}
