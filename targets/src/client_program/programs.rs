//! The client programs of a run, and the faults that wait for one of their operations.

use std::collections::{BTreeMap, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use checkers::{Name, Process};
use model::crash_cause::CrashCause;
use serde_json::{Value as Json, json};
use serving::internal::CollectTree;
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, sleep, timeout_at};

use super::broken_rule::BrokenRule;
use super::completion::Rules;
use super::greeting::Secrets;
use super::handle::{Cause, EventSink, ProgramHandle};
use super::kept::Kept;
use super::open_calls::OpenCalls;
use super::shared::Pool;

/// The number of recent latencies from which the duration of an operation is estimated.
const LATENCIES: usize = 15;
/// The estimate for an operation that has never succeeded.
const DEFAULT_LATENCY: Duration = Duration::from_micros(500);
/// An operation that has taken this long is waiting for something, as a blocking acquire does.
const BLOCKED_AFTER: Duration = Duration::from_millis(100);
const POLL_INTERVAL: Duration = Duration::from_millis(2);

tokio::task_local! {
    static CURRENT: Arc<Programs>;
}

/// Receives the broken rules that programs report.
pub(super) type RuleSink = Option<Arc<dyn Fn(BrokenRule) + Send + Sync>>;

/// Receives the cause of each exit, and the end of that program's standard error.
type ExitSink = Box<dyn Fn(CrashCause, String) + Send + Sync>;

/// A fault that affects the process group of a client program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ProgramFault {
    /// SIGSTOP, until [`ProgramHandle::resume`].
    Pause,
    /// SIGKILL. The client's current or next operation ends with `info`.
    Kill,
}

/// The program that a fault affected.
#[non_exhaustive]
pub struct Hit {
    /// The handle that ends a pause.
    pub program: Arc<ProgramHandle>,
    /// The number of the client process in the history.
    pub process: u32,
    /// The id of the OS process and of its group.
    pub pid: i32,
    /// The function of the request that the program had received and not answered.
    pub operation: Option<String>,
    /// Whether the program had acquired a lock and not finished its release.
    pub holds_lock: bool,
}

impl Hit {
    fn of(program: &Arc<ProgramHandle>) -> Option<Self> {
        Some(Hit {
            program: Arc::clone(program),
            process: program.process(),
            pid: program.pid()?,
            operation: program.operation().map(|f| f.to_string()),
            holds_lock: program.holds_lock(),
        })
    }
}

/// A request to stop a program within the next operation `f`.
pub(super) struct Trigger {
    f: Name,
    stopped: oneshot::Sender<Stopped>,
}

/// A program that was stopped for a fault. It resumes if the fault is no longer wanted.
pub(super) struct Stopped(Option<Arc<ProgramHandle>>);

impl Stopped {
    fn hit(mut self, fault: ProgramFault) -> Option<Hit> {
        let hit = Hit::of(&self.0.take()?)?;
        if fault == ProgramFault::Kill {
            hit.program.kill();
        }
        Some(hit)
    }
}

impl Drop for Stopped {
    fn drop(&mut self) {
        if let Some(program) = &self.0 {
            program.resume();
        }
    }
}

impl Trigger {
    /// Hands over a program that is stopped with [`Cause::Fault`]. Dropping the trigger reports a miss.
    pub(super) fn fire(self, program: &Arc<ProgramHandle>) {
        let _ = self.stopped.send(Stopped(Some(Arc::clone(program))));
    }
}

/// The client programs of a run.
#[derive(Default)]
pub struct Programs {
    /// The fields that the run adds to each handshake.
    pub(super) greeting: Json,
    pub(super) events: EventSink,
    pub(super) broken_rules: RuleSink,
    /// Signals each successful acquire.
    pub(super) granted: Notify,
    /// `None` if each client needs a process of its own.
    pub(super) pool: Option<Pool>,
    pub(super) operations: OnceLock<Vec<String>>,
    /// What the first answer to `hello` has declared, if anything.
    pub(super) reconnects: OnceLock<Option<bool>>,
    pub(super) kept: Kept,
    pub(super) open_calls: OpenCalls,
    pub(super) exits: OnceLock<ExitSink>,
    pub(super) secrets: Secrets,
    pub(crate) rules: Rules,
    seed: u64,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    ready: Vec<Arc<ProgramHandle>>,
    triggers: Vec<Trigger>,
    latencies: BTreeMap<Name, VecDeque<Duration>>,
    draws: u64,
    pauses_ended: bool,
}

impl Programs {
    /// Creates the registry for a run of `workload`, whose `settings` have the form `name=value`.
    /// `record` receives the value of each `client` event.
    pub fn new(
        workload: &str,
        settings: &[String],
        seed: u64,
        record: impl Fn(Json) + Send + Sync + 'static,
    ) -> Self {
        let settings: BTreeMap<_, _> = settings.iter().filter_map(|text| text.split_once('=')).collect_map();
        let greeting = json!({"workload": workload, "workload_options": settings});
        Programs { greeting, seed, events: Some(Arc::new(record)), ..Programs::default() }
    }

    /// Lets a program that offers `concurrency` serve several clients. [`Programs::inject`] never
    /// affects such a program.
    #[must_use]
    pub fn shared(self) -> Self {
        Programs { pool: Some(Pool::default()), ..self }
    }

    /// Keeps one client for each of `threads`, if the program declares that it reconnects.
    #[doc(hidden)]
    pub fn keep_clients(&self, threads: u32) {
        self.kept.reset(threads);
    }

    /// Ends the clients that wait for their next process, and replaces clients from now on. Each of them holds this
    /// registry, so a run must call this at its end.
    #[doc(hidden)]
    pub fn stop_keeping(&self) {
        self.kept.reset(0);
    }

    /// Returns whether clients outlast their errors.
    #[doc(hidden)]
    pub fn keeps_clients(&self) -> bool {
        self.reconnects.get() == Some(&Some(true)) && self.kept.is_used()
    }

    /// Returns whether the program has not said if it reconnects, and no fault could hit a further client.
    #[doc(hidden)]
    pub fn needs_witness(&self) -> bool {
        self.reconnects.get() == Some(&None) && self.pool.is_some()
    }

    /// Adds a field to each handshake.
    pub fn announce(&mut self, field: &str, value: Json) {
        self.greeting[field] = value;
    }

    /// Passes each broken rule that a program reports to `receive`, before the program's next answer is read.
    #[doc(hidden)]
    pub fn on_broken_rule(&mut self, receive: impl Fn(BrokenRule) + Send + Sync + 'static) {
        self.broken_rules = Some(Arc::new(receive));
    }

    /// Passes each later exit that no fault has caused to `receive`, with the end of the program's standard error.
    #[doc(hidden)]
    pub fn on_exit(&self, receive: impl Fn(CrashCause, String) + Send + Sync + 'static) {
        self.exits.get_or_init(|| Box::new(receive));
    }

    /// Returns the operation of each call that a kept client has given up and that still runs, and how long ago that was.
    #[doc(hidden)]
    pub fn open_calls(&self) -> Vec<(String, Duration)> {
        self.open_calls.with_ages()
    }

    /// Masks `secret` in the errors and logs of all programs.
    pub fn add_secret(&mut self, secret: &str) {
        self.secrets.add(secret);
    }

    /// Returns whether the program implements `f`. That is assumed unless it has listed its operations.
    pub fn supports(&self, f: &str) -> bool {
        self.operations.get().is_none_or(|listed| listed.iter().any(|name| name == f))
    }

    /// Returns whether the program has listed `f` among its operations.
    #[doc(hidden)]
    pub fn lists(&self, f: &str) -> bool {
        self.operations.get().is_some() && self.supports(f)
    }

    /// Validates only the answers to those operations that `workload` takes from a capability.
    pub fn set_workload(&mut self, workload: &dyn workloads::Workload) {
        self.rules = Rules::of(workload);
    }

    /// Accepts the types in `value` in answers, because the system holds it from the start.
    #[doc(hidden)]
    pub fn expect_stored(&self, value: &checkers::Value) {
        self.rules.expect_stored(value);
    }

    /// Runs `future`. The client programs that it opens belong to this registry.
    pub async fn scope<F: Future>(self: &Arc<Self>, future: F) -> F::Output {
        CURRENT.scope(Arc::clone(self), future).await
    }

    pub(crate) fn current() -> Arc<Self> {
        CURRENT.try_with(Arc::clone).unwrap_or_default()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Injects `fault` at a random point within the next `operation` of any program, or within one that is
    /// already waiting.
    ///
    /// Without `operation`, `choice` selects a function that has succeeded before, or a lock holder at
    /// any point. After `wait`, it selects any program.
    ///
    /// # Errors
    /// Fails without any effect if no program was suitable within `wait`.
    pub async fn inject(
        &self,
        fault: ProgramFault,
        operation: Option<&str>,
        choice: u64,
        wait: Duration,
    ) -> Result<Hit, String> {
        let f = operation.map(Name::from).or_else(|| self.choose_function(choice));
        let search = async {
            while !self.state().pauses_ended {
                let stopped = match &f {
                    Some(f) => self.stop_within(f, choice).await,
                    None => self.stop_any(choice, ProgramHandle::holds_lock),
                };
                if stopped.is_some() {
                    return stopped;
                }
                sleep(POLL_INTERVAL).await;
            }
            None
        };
        let stopped = match (timeout_at(Instant::now() + wait, search).await, operation) {
            (Ok(stopped), _) => stopped.ok_or("the load has ended")?,
            (Err(_), Some(f)) => {
                return Err(format!("no client program was stopped within a `{f}` operation"));
            }
            (Err(_), None) => self.stop_any(choice, |_| true).ok_or("no client program is running")?,
        };
        Ok(stopped.hit(fault).ok_or("the client program has ended")?)
    }

    /// Injects `fault` into the program of one of `threads` clients, if it runs.
    #[doc(hidden)]
    pub fn inject_into(&self, fault: ProgramFault, thread: u32, threads: u32) -> Option<Hit> {
        let ready = self.state().ready.clone();
        // The thread's earlier programs may still be ending.
        let latest = ready.iter().rfind(|program| program.process() % threads.max(1) == thread)?;
        self.stop_any(0, |program| program.process() == latest.process())?.hit(fault)
    }

    /// All functions are equally likely, although most operations on a lock are refused acquires.
    fn choose_function(&self, choice: u64) -> Option<Name> {
        let state = self.state();
        let has_holders = state.latencies.keys().any(|f| *f == *"acquire");
        let at = (choice as usize).checked_rem(state.latencies.len() + usize::from(has_holders))?;
        state.latencies.keys().nth(at).cloned()
    }

    async fn stop_within(&self, f: &Name, choice: u64) -> Option<Stopped> {
        tokio::select! {
            biased;
            stopped = self.stop_waiting(f, choice) => Some(stopped),
            stopped = self.stop_within_next(f) => stopped,
        }
    }

    async fn stop_waiting(&self, f: &Name, choice: u64) -> Stopped {
        let is_waiting = |program: &ProgramHandle| program.is_waiting_in(f, BLOCKED_AFTER);
        loop {
            // The answer may have arrived just before the signal.
            let stopped = self.stop_any(choice, is_waiting);
            if let Some(stopped) = stopped.filter(|it| it.0.as_deref().is_some_and(is_waiting)) {
                return stopped;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn stop_within_next(&self, f: &Name) -> Option<Stopped> {
        let (stopped, result) = oneshot::channel();
        self.state().triggers.push(Trigger { f: f.clone(), stopped });
        result.await.ok()
    }

    fn stop_any(&self, choice: u64, suits: impl Fn(&ProgramHandle) -> bool) -> Option<Stopped> {
        let is_running = |program: &ProgramHandle| program.pid().is_some() && !program.is_stopped();
        let mut ready = self.state().ready.clone();
        ready.retain(|program| is_running(program) && suits(program));
        let program = &ready[(choice as usize).checked_rem(ready.len())?];
        self.stop(program, Cause::Fault).then(|| Stopped(Some(Arc::clone(program))))
    }

    /// Stops a program, unless pauses have ended. Returns whether it did.
    pub(super) fn stop(&self, program: &ProgramHandle, cause: Cause) -> bool {
        let state = self.state();
        !state.pauses_ended && program.stop(cause)
    }

    /// Lets programs be stopped again after [`end_pauses`](Self::end_pauses).
    #[doc(hidden)]
    pub fn allow_pauses(&self) {
        self.state().pauses_ended = false;
    }

    /// Resumes all programs and stops none again, so that their operations can finish.
    pub fn end_pauses(&self) {
        let mut state = self.state();
        if !std::mem::replace(&mut state.pauses_ended, true) {
            state.triggers.clear();
            for program in &state.ready {
                program.lift(Cause::Fault);
                program.lift(Cause::Stall);
            }
        }
    }

    /// Awaits an operation of `process` until `deadline`, and returns `None` on timeout. A pause
    /// restarts the timeout, because the test is what the program does when it resumes.
    pub async fn within<F: Future>(
        &self,
        process: Process,
        mut deadline: Instant,
        op_timeout: Duration,
        operation: F,
    ) -> Option<F::Output> {
        let mut operation = std::pin::pin!(operation);
        loop {
            if let Ok(outcome) = timeout_at(deadline, &mut operation).await {
                return Some(outcome);
            }
            deadline = Some(self.last_stopped(process)? + op_timeout).filter(|later| *later > deadline)?;
        }
    }

    fn last_stopped(&self, process: Process) -> Option<Instant> {
        let state = self.state();
        let own = state.ready.iter().filter(|program| Some(program.process()) == process.number());
        own.filter_map(|program| program.last_stopped()).max()
    }

    /// Adds a program that has completed its handshake.
    pub(super) fn add(&self, program: &Arc<ProgramHandle>) {
        let mut state = self.state();
        state.ready.retain(|program| program.pid().is_some());
        state.ready.push(Arc::clone(program));
    }

    pub(super) fn take_trigger(&self, f: &Name) -> Option<Trigger> {
        let mut state = self.state();
        state.triggers.retain(|trigger| !trigger.stopped.is_closed());
        let at = state.triggers.iter().position(|trigger| trigger.f == *f)?;
        Some(state.triggers.remove(at))
    }

    /// Notes the latency of a successful operation that was not stopped.
    pub(super) fn note_latency(&self, f: &Name, latency: Duration) {
        let mut state = self.state();
        let recent = state.latencies.entry(f.clone()).or_default();
        recent.truncate(LATENCIES - 1);
        recent.push_front(latency);
    }

    /// Returns a random time within a typical operation `f`. It uses the lower quartile, because
    /// latencies include the time for which the harness or the program waited for a CPU.
    pub(super) fn draw_delay(&self, f: &Name) -> Duration {
        let mut state = self.state();
        let mut recent: Vec<Duration> = state.latencies.get(f).into_iter().flatten().copied().collect();
        recent.sort_unstable();
        state.draws += 1;
        let mut hasher = DefaultHasher::new();
        (self.seed, state.draws).hash(&mut hasher);
        recent
            .get(recent.len() / 4)
            .unwrap_or(&DEFAULT_LATENCY)
            .mul_f64(hasher.finish() as f64 / u64::MAX as f64)
    }
}
