//! The task of one client thread, which opens clients, performs operations and records their completions.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use checkers::{Event, EventType, Name, Process};
use targets::clients::backoff;
use targets::clients::external::Programs;
use tokio::sync::mpsc;
use tokio::time::Instant;
use workloads::client::CRASH;
use workloads::internal::{OpError, Outcome};
use workloads::{Client, Op};

use crate::recorder::Recorder;

/// The delay before a worker reports a failed connection. Without it, a dead node would get about
/// 100,000 attempts per second.
const PAUSE_AFTER_FAILED_OPEN: Duration = Duration::from_millis(50);
/// The pause of a client grows by this with each refused connection in a row, up to [`MAX_REFUSALS`] times.
const PAUSE_PER_REFUSAL: Duration = Duration::from_millis(25);
const MAX_REFUSALS: u32 = 8;

/// A factory that opens one client for each process.
#[async_trait]
pub trait OpenClient: Send + Sync {
    /// Opens a client for `process` whose home node has the index `home`.
    ///
    /// # Errors
    /// Returns a message if the connection fails. The pending operation was never sent, so it is
    /// recorded as `fail`.
    async fn open(&self, home: usize, process: Process) -> Result<Box<dyn Client>, String>;
}

pub(super) struct Call {
    pub(super) process: Process,
    /// The index of the node that the thread's client belongs to.
    pub(super) home: usize,
    pub(super) generation: u32,
    pub(super) op: Op,
    pub(super) timeout: Duration,
    pub(super) keeps_answered_client: bool,
}

pub(super) struct Completion {
    pub(super) thread: u32,
    pub(super) event: Event,
    pub(super) pause: Option<Duration>,
}

/// Who else depends on the servers.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::engine) enum Servers {
    /// They exist only for this run.
    Own,
    /// They have other users, so a client pauses when they refuse it.
    Shared,
}

/// What the workers of a load share.
pub(super) struct Workers {
    pub(super) servers: Servers,
    pub(super) count: u32,
    pub(super) nodes: Arc<[Name]>,
    pub(super) opener: Arc<dyn OpenClient>,
    pub(super) recorder: Arc<Recorder>,
    pub(super) programs: Arc<Programs>,
    /// Weak, so that the load notices if all workers are gone.
    pub(super) done: mpsc::WeakUnboundedSender<Completion>,
}

impl Workers {
    /// The worker ends when the sender is dropped and its last operation has completed.
    pub(super) fn spawn(&self, thread: u32) -> mpsc::UnboundedSender<Call> {
        let (calls, inbox) = mpsc::unbounded_channel();
        let Some(done) = self.done.upgrade() else { return calls };
        let worker = Worker {
            thread,
            home: 0,
            nodes: Arc::clone(&self.nodes),
            opener: Arc::clone(&self.opener),
            recorder: Arc::clone(&self.recorder),
            programs: Arc::clone(&self.programs),
            client: None,
            generation: 0,
            refusals: 0,
        };
        let serve = worker.serve(inbox, done);
        match self.servers {
            Servers::Own => tokio::task::spawn_local(serve),
            Servers::Shared => tokio::task::spawn_local(backoff::limited(self.count, serve)),
        };
        calls
    }
}

struct Worker {
    thread: u32,
    home: usize,
    nodes: Arc<[Name]>,
    opener: Arc<dyn OpenClient>,
    recorder: Arc<Recorder>,
    programs: Arc<Programs>,
    client: Option<Box<dyn Client>>,
    generation: u32,
    /// The number of operations in a row whose connection was refused.
    refusals: u32,
}

impl Worker {
    async fn serve(
        mut self,
        mut calls: mpsc::UnboundedReceiver<Call>,
        done: mpsc::UnboundedSender<Completion>,
    ) {
        while let Some(call) = calls.recv().await {
            if call.home != self.home || call.generation != self.generation {
                self.home = call.home;
                self.generation = call.generation;
                self.client = None;
            }
            let f = call.op.f.clone();
            let began = serving::simulator::is_active().then(Instant::now);
            let (outcome, statements) = targets::internal::with_statements(self.perform(&call)).await;
            let cause = outcome.cause(&call.op);
            // Without a rate limit, operations that take no virtual time would stop the clock.
            if began.is_some_and(|began| began.elapsed().is_zero()) {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
            let node = self
                .client
                .as_ref()
                .and_then(|client| client.last_node().cloned())
                .or_else(|| self.nodes.get(self.home).cloned())
                .filter(|node| !node.as_str().is_empty());
            let (event_type, value, error) = match outcome {
                Outcome::Ok(value) => (EventType::Ok, value, None),
                Outcome::Fail(error) => (EventType::Fail, call.op.value, Some(error)),
                Outcome::Info(error) => (EventType::Info, call.op.value, Some(error)),
            };
            let status =
                error.as_ref().and_then(|error| model::error_code::as_status(error.code.as_deref()?));
            if event_type == EventType::Info && !(call.keeps_answered_client && status.is_some()) {
                // The next process needs a new connection, because this one may still deliver a late
                // answer. A program whose library reconnects hands its client on to that process.
                self.client = None;
            }
            let mut extra = cause.zip(error).map(|(cause, error)| OpError { cause, ..error }.into_fields());
            model::answer::add_statements(&mut extra, statements);
            let event = Event { time: 0, process: call.process, event_type, f, value, node, extra };
            let event = self.recorder.record(event);
            let pause = backoff::pause_after(&event).or(self.pause_for_dead_node(&event));
            if done.send(Completion { thread: self.thread, event, pause }).is_err() {
                return;
            }
        }
    }

    /// A dead node refuses at once, so its clients would take most operations of the load. In a simulation, a
    /// pause would change the runs of stored seeds. The steady client has its own pace.
    fn pause_for_dead_node(&mut self, completion: &Event) -> Option<Duration> {
        let error = completion.extra.as_ref().and_then(|extra| extra.error.as_ref()?.as_str());
        let is_refused = error.is_some_and(|error| {
            let error = error.to_lowercase();
            error.contains("connection refused") || error.contains("econnrefused")
        });
        let is_steady = completion.process.number().is_some_and(model::steady::is_steady);
        let may_pause = !is_steady && !serving::simulator::is_active();
        self.refusals = if is_refused && may_pause { self.refusals.saturating_add(1) } else { 0 };
        (self.refusals > 1).then(|| PAUSE_PER_REFUSAL * self.refusals.min(MAX_REFUSALS))
    }

    async fn perform(&mut self, call: &Call) -> Outcome {
        if call.op.f == *CRASH {
            return Outcome::info("the workload crashed this client on purpose");
        }
        let deadline = Instant::now() + call.timeout;
        let client = match &mut self.client {
            Some(client) => client,
            slot => {
                let open = self.programs.scope(self.opener.open(self.home, call.process));
                let problem = match tokio::time::timeout_at(deadline, open).await {
                    Ok(Ok(client)) => {
                        *slot = Some(client);
                        None
                    }
                    Ok(Err(reason)) => Some(reason),
                    Err(_) => Some("could not connect within the operation timeout".to_owned()),
                };
                match (problem, slot) {
                    (None, Some(client)) => client,
                    (problem, _) => {
                        tokio::time::sleep(PAUSE_AFTER_FAILED_OPEN).await;
                        return Outcome::fail(problem.unwrap_or_default());
                    }
                }
            }
        };
        let pending = client.invoke_with_cause(&call.op);
        let outcome = self.programs.within(call.process, deadline, call.timeout, pending).await;
        outcome.unwrap_or_else(|| Outcome::Info(client.cause_of_timeout().error("timeout")))
    }
}
