//! Joins the scenarios of a run to its fault runner.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use checkers::internal::scenarios::{Answer, Call, Ledger, Step, TrialKind};
use checkers::{Event, Process};
use machines::interrupt::Interrupt;
use tokio::time::{Instant, sleep};
use workloads::internal::scenarios::{Director, Nemesis, Phase, Wish};
use workloads::internal::{Outcome, Perform};
use workloads::{Client, Context, Generator, Next, Op, Thread};

use super::failure::ExecuteError;
use crate::engine::load::{Load, OpenClient};
use crate::engine::plan::Plan;
use crate::faults::FaultRunner;

/// The second request may be waiting for a lock of the first. This limit decides no verdict.
const MAX_HOLD: Duration = Duration::from_millis(300);
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// The faults of a run, as its scenarios see them.
struct Faults {
    runner: Arc<FaultRunner>,
    load_end: Interrupt,
    nodes: Vec<String>,
    /// The number of changes to the faults at the previous `ok`.
    changes_seen: AtomicU64,
    /// The number of operations that have ended.
    completions: AtomicU64,
    is_holding: AtomicBool,
}

impl Nemesis for Faults {
    fn is_calm(&self) -> bool {
        self.runner.is_calm()
    }

    fn wish(&self) -> Option<Wish> {
        self.runner.requests.wish()
    }

    fn decline(&self) {
        self.runner.requests.decline();
    }

    fn is_holding(&self) -> bool {
        self.is_holding.load(SeqCst)
    }

    fn end_load(&self) {
        self.load_end.raise();
    }
}

impl Faults {
    /// Holds the next request before this call, until it or the other request of its race has ended.
    async fn hold(self: &Arc<Self>, call: Call, limit: Duration) -> tokio::task::JoinHandle<()> {
        self.runner.hold_before(&call).await;
        let before = self.completions.load(SeqCst);
        let faults = Arc::clone(self);
        // A task ends the hold even if the request is cancelled.
        tokio::spawn(async move {
            let mut end = Instant::now() + limit;
            while faults.completions.load(SeqCst) == before && Instant::now() < end {
                if !faults.is_holding() && faults.runner.hold_before(&call).await {
                    faults.runner.requests.is_struck.store(true, SeqCst);
                    faults.is_holding.store(true, SeqCst);
                    end = Instant::now() + MAX_HOLD;
                }
                sleep(POLL_INTERVAL).await;
            }
            faults.is_holding.store(false, SeqCst);
            faults.runner.end_hold().await;
        })
    }
}

/// The generator of all phases. Its clones share their state.
#[derive(Clone)]
pub(super) struct ScenarioRun {
    director: Arc<Mutex<Director>>,
    faults: Arc<Faults>,
}

impl ScenarioRun {
    /// Returns `None` for any other workload.
    pub(super) fn of(plan: &Plan, runner: &Arc<FaultRunner>, load_end: &Interrupt) -> Option<Self> {
        plan.scenarios.as_ref()?;
        let faults = Arc::new(Faults {
            runner: Arc::clone(runner),
            load_end: load_end.clone(),
            nodes: plan.nodes.clone(),
            changes_seen: AtomicU64::new(0),
            completions: AtomicU64::new(0),
            is_holding: AtomicBool::new(false),
        });
        Some(ScenarioRun { director: Arc::new(Mutex::new(plan.director(faults.clone())?)), faults })
    }

    fn director(&self) -> MutexGuard<'_, Director> {
        self.director.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns clients whose requests meet their faults.
    pub(super) fn with_faults(&self, inner: Arc<dyn OpenClient>, timeout: Duration) -> Arc<dyn OpenClient> {
        Arc::new(WithFaults { inner, faults: Arc::clone(&self.faults), home: 0, timeout })
    }

    /// Sends each action alone. Fails if no scenario works.
    pub(super) async fn learn(&self, load: &mut Load, interrupt: &Interrupt) -> Result<(), ExecuteError> {
        load.run(&mut self.clone(), None, interrupt).await?;
        let mut director = self.director();
        director.enter(Phase::Load);
        let ledgers = director.ledgers();
        match ledgers.first().filter(|_| !ledgers.iter().any(Ledger::works) && !interrupt.is_raised()) {
            Some(first) => Err(ExecuteError::Setup(format!(
                "in the scenario `{}`, {}",
                first.scenario.name,
                first.gaps().join("; ")
            ))),
            None => Ok(()),
        }
    }

    pub(super) fn begin_recovery(&self) {
        self.director().enter(Phase::Recovery);
    }

    /// Follows up the suspects until `end` on the run's clock.
    pub(super) async fn conclude(
        &self,
        load: &mut Load,
        end: u64,
        interrupt: &Interrupt,
    ) -> Result<(), ExecuteError> {
        self.director().enter(Phase::Ending);
        Ok(load.run(&mut self.clone(), Some(end), interrupt).await?)
    }
}

impl Generator for ScenarioRun {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        self.director().next(ctx)
    }

    fn update(&mut self, thread: Thread, event: &Event) {
        self.director().update(thread, event);
    }
}

/// Wraps a client, or what opens one.
struct WithFaults<T> {
    inner: T,
    faults: Arc<Faults>,
    home: usize,
    timeout: Duration,
}

#[async_trait]
impl OpenClient for WithFaults<Arc<dyn OpenClient>> {
    async fn open(&self, home: usize, process: Process) -> Result<Box<dyn Client>, String> {
        let inner = self.inner.open(home, process).await?;
        Ok(Box::new(WithFaults { inner, faults: Arc::clone(&self.faults), home, timeout: self.timeout }))
    }
}

#[async_trait]
impl Perform for WithFaults<Box<dyn Client>> {
    async fn perform(&mut self, op: &Op) -> Outcome {
        let step = Step::read(&op.value);
        let faults = &self.faults;
        let runner = &faults.runner;
        if step.lists_calls {
            runner.take_calls().await;
        }
        let mut hold = None;
        let mut under_way = None;
        match step.point.clone() {
            Some(point) if step.kind != TrialKind::Race => {
                under_way = runner.requests.offer(point, &faults.nodes[self.home]).await;
            }
            Some(point) if let Some(call) = point.call.clone() => {
                hold = Some(faults.hold(call, self.timeout).await)
            }
            _ => {}
        }
        let outcome = self.inner.invoke_with_cause(op).await;
        drop(under_way);
        faults.completions.fetch_add(1, SeqCst);
        if let Some(hold) = hold {
            let _ = hold.await;
        }
        let Outcome::Ok(value) = &outcome else { return outcome };
        let mut answer = Answer::read(value);
        if step.lists_calls {
            answer.calls = runner.take_calls().await;
        }
        let changes = runner.requests.changes.load(SeqCst);
        answer.is_disturbed = faults.changes_seen.swap(changes, SeqCst) != changes || !runner.is_calm();
        answer.is_struck = runner.requests.is_struck.swap(false, SeqCst);
        Outcome::Ok(step.with_answer(&answer))
    }

    fn wrapped(&self) -> Option<&dyn Client> {
        Some(&*self.inner)
    }
}
