//! The load loop: polls the generator, dispatches operations to workers, and collects their completions.
//!
//! Everything here runs on one thread. That keeps the overhead at about a microsecond per operation, and
//! the generator sees events in history order.

mod answers;

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use checkers::{Event, EventType, Name, Process};
use machines::interrupt::Interrupt;
use rand_chacha::ChaCha8Rng;
use results::internal::Awaited;
use targets::clients::backoff;
use targets::clients::external::Programs;
use tokio::sync::{Notify, mpsc};
use tokio::time::Instant;
use workloads::client::CRASH;
use workloads::internal::{OpError, Outcome};
use workloads::{Client, Context, Generator, Next, Op, Thread};

use crate::engine::patience::Patience;
use crate::faults::runner::parts::Parts;
use crate::recorder::{Recorder, RecorderError};
pub(crate) use answers::compared;

/// The delay before a worker reports a failed connection. Without it, a dead node would get about
/// 100,000 attempts per second.
const PAUSE_AFTER_FAILED_OPEN: Duration = Duration::from_millis(50);
/// The pause of a client grows by this with each refused connection in a row, up to [`MAX_REFUSALS`] times.
const PAUSE_PER_REFUSAL: Duration = Duration::from_millis(25);
const MAX_REFUSALS: u32 = 8;
/// The extra time beyond the operation timeout to wait for outstanding operations.
const DRAIN_SLACK: Duration = Duration::from_secs(2);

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

/// The settings of the load loop.
#[derive(Clone)]
pub struct LoadOptions {
    /// The number of client threads.
    pub concurrency: u32,
    /// The node names. The home node of thread *t* is node *t* mod *n*.
    pub nodes: Vec<Name>,
    /// The timeout after which an operation is recorded as `info`.
    pub op_timeout: Duration,
}

/// A harness failure in the load loop.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum LoadError {
    /// The history could not be written.
    #[error(transparent)]
    Recorder(#[from] RecorderError),
    /// A worker exited or hung, which indicates a bug.
    #[error("a worker stopped unexpectedly; this is a bug in a client or in the harness")]
    WorkerLost,
    /// The 32-bit process numbers are exhausted.
    #[error("out of process numbers after 4,294,967,294 processes")]
    OutOfProcesses,
}

/// The workers and their state, shared by all phases of a run.
pub struct Load {
    options: LoadOptions,
    recorder: Arc<Recorder>,
    programs: Arc<Programs>,
    rng: ChaCha8Rng,
    workers: Vec<mpsc::UnboundedSender<Call>>,
    completions: mpsc::UnboundedReceiver<Completion>,
    processes: Vec<Process>,
    homes: Vec<usize>,
    threads: Vec<Thread>,
    free: VecDeque<Thread>,
    /// The threads that pause after a refusal, each after the time at which it becomes free.
    paused: BTreeSet<(u64, Thread)>,
    outstanding: usize,
    /// Makes the loop poll its generator again.
    pub(super) wake: Arc<Notify>,
    /// Gets the events of all phases.
    pub(super) parts: Option<Arc<Parts>>,
    /// Signals each operation that the system did not serve.
    pub(super) failures: Arc<Notify>,
    /// Counts how often all clients were replaced.
    generation: u32,
}

struct Call {
    process: Process,
    /// The index of the node that the thread's client belongs to.
    home: usize,
    generation: u32,
    op: Op,
    timeout: Duration,
}

struct Completion {
    thread: u32,
    event: Event,
    pause: Option<Duration>,
}

/// Who else depends on the servers.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Servers {
    /// They exist only for this run.
    Own,
    /// They have other users, so a client pauses when they refuse it.
    Shared,
}

impl Load {
    /// Starts the workers on the current (single-threaded) runtime's [`LocalSet`](tokio::task::LocalSet).
    pub fn start(
        options: LoadOptions,
        recorder: Arc<Recorder>,
        opener: Arc<dyn OpenClient>,
        rng: ChaCha8Rng,
    ) -> Self {
        Self::start_on(Servers::Own, Arc::default(), options, recorder, opener, rng)
    }

    pub(super) fn start_on(
        servers: Servers,
        programs: Arc<Programs>,
        options: LoadOptions,
        recorder: Arc<Recorder>,
        opener: Arc<dyn OpenClient>,
        rng: ChaCha8Rng,
    ) -> Self {
        let (done, completions) = mpsc::unbounded_channel();
        let (mut workers, mut homes) = (Vec::new(), Vec::new());
        let nodes: Arc<[Name]> = options.nodes.as_slice().into();
        for thread in 0..options.concurrency {
            let (calls, inbox) = mpsc::unbounded_channel();
            let home = thread as usize % options.nodes.len().max(1);
            let worker = Worker {
                thread,
                home,
                nodes: Arc::clone(&nodes),
                opener: Arc::clone(&opener),
                recorder: Arc::clone(&recorder),
                programs: Arc::clone(&programs),
                client: None,
                generation: 0,
                refusals: 0,
            };
            let serve = worker.serve(inbox, done.clone());
            match servers {
                Servers::Own => tokio::task::spawn_local(serve),
                Servers::Shared => tokio::task::spawn_local(backoff::limited(options.concurrency, serve)),
            };
            workers.push(calls);
            homes.push(home);
        }
        let threads: Vec<_> = (0..options.concurrency).map(Thread::Client).collect();
        Load {
            processes: (0..options.concurrency).filter_map(|t| Process::client(t.into())).collect(),
            free: threads.iter().copied().collect(),
            paused: BTreeSet::new(),
            outstanding: 0,
            wake: Arc::default(),
            parts: None,
            failures: Arc::default(),
            generation: 0,
            threads,
            options,
            recorder,
            programs,
            rng,
            workers,
            homes,
            completions,
        }
    }

    /// Runs `generator` until it finishes, the interrupt is raised, or the run's clock reaches `end` (in
    /// nanoseconds). Then waits for outstanding operations.
    ///
    /// # Errors
    /// Fails only if the harness fails, never because of the system under test.
    pub async fn run(
        &mut self,
        generator: &mut dyn Generator,
        end: Option<u64>,
        interrupt: &Interrupt,
    ) -> Result<(), LoadError> {
        loop {
            let now = self.recorder.now();
            if interrupt.is_raised() || end.is_some_and(|end| now >= end) {
                break;
            }
            if let Some(error) = self.recorder.error() {
                return Err(error.into());
            }
            while self.paused.first().is_some_and(|(until, _)| *until <= now) {
                self.free.extend(self.paused.pop_first().map(|(_, thread)| thread));
            }
            // Dispatch as many operations as possible before yielding to the workers.
            let wake_at = match self.poll_generator(generator, now) {
                Next::Invoke(thread, op) => {
                    self.invoke(generator, thread, op)?;
                    if !self.free.is_empty() {
                        continue;
                    }
                    None
                }
                Next::Done if self.outstanding == 0 => break,
                Next::Done => {
                    self.programs.end_pauses();
                    None
                }
                Next::Pending(until) => until,
            };
            let resume_at = self.paused.first().map(|(until, _)| *until);
            let until = [wake_at, resume_at, end].into_iter().flatten().min();
            self.wait_for_completions(generator, until, interrupt).await?;
        }
        self.programs.end_pauses();
        self.drain(generator).await
    }

    fn poll_generator(&mut self, generator: &mut dyn Generator, now: u64) -> Next {
        let processes = &self.processes;
        let process_of = |thread: Thread| match thread {
            Thread::Client(t) => processes.get(t as usize).copied().unwrap_or(Process::NEMESIS),
            Thread::Nemesis => Process::NEMESIS,
        };
        let mut ctx = Context {
            time: now,
            free: self.free.make_contiguous(),
            threads: &self.threads,
            process_of: &process_of,
            rng: &mut self.rng,
        };
        generator.next(&mut ctx)
    }

    fn invoke(&mut self, generator: &mut dyn Generator, thread: Thread, op: Op) -> Result<(), LoadError> {
        let Thread::Client(t) = thread else { return Err(LoadError::WorkerLost) };
        match self.free.front() {
            Some(first) if *first == thread => {
                self.free.pop_front();
            }
            _ => self.free.retain(|other| *other != thread),
        }
        let process = self.processes[t as usize];
        let event = Event::new(0, process, EventType::Invoke, op.f.clone(), op.value.clone());
        let event = self.recorder.record(event);
        self.note_work(t, &event);
        generator.update(thread, &event);
        self.outstanding += 1;
        let home = self.homes[t as usize];
        self.workers[t as usize]
            .send(Call { process, home, generation: self.generation, op, timeout: self.options.op_timeout })
            .map_err(|_| LoadError::WorkerLost)
    }

    /// Waits for a completion or for the run's clock to reach `until`, then processes all available
    /// completions.
    async fn wait_for_completions(
        &mut self,
        generator: &mut dyn Generator,
        until: Option<u64>,
        interrupt: &Interrupt,
    ) -> Result<(), LoadError> {
        let now = self.recorder.now();
        // Wake up every second, so that an idle run also notices recorder errors. A sleep of no time would stop
        // a virtual clock.
        let wait = until.map_or(1_000_000_000, |t| t.saturating_sub(now)).clamp(1, 1_000_000_000);
        // A virtual second takes no time, and only generator programs use `wake`.
        let is_real = !serving::simulator::is_active();
        let first = tokio::select! {
            biased;
            completion = self.completions.recv() => Some(completion.ok_or(LoadError::WorkerLost)?),
            () = interrupt.raised(), if is_real => None,
            () = self.wake.notified(), if is_real => None,
            () = tokio::time::sleep(Duration::from_nanos(wait)) => None,
        };
        if let Some(completion) = first {
            self.complete(generator, completion)?;
            while let Ok(completion) = self.completions.try_recv() {
                self.complete(generator, completion)?;
            }
        }
        Ok(())
    }

    fn complete(&mut self, generator: &mut dyn Generator, completion: Completion) -> Result<(), LoadError> {
        let Completion { thread, event, pause } = completion;
        self.outstanding -= 1;
        let id = Thread::Client(thread);
        self.note_work(thread, &event);
        if backoff::is_refusal(&event) {
            self.failures.notify_one();
        }
        generator.update(id, &event);
        if event.event_type == EventType::Info {
            // The operation may still take effect, so the thread continues as a new process.
            self.replace_process(thread)?;
        }
        match pause {
            Some(pause) => drop(self.paused.insert((event.time + pause.as_nanos() as u64, id))),
            None => self.free.push_back(id),
        }
        Ok(())
    }

    fn note_work(&self, thread: u32, event: &Event) {
        if let Some(parts) = &self.parts {
            parts.work().note(thread, event);
        }
    }

    /// Gives each idle thread a new client, also of a program that reconnects.
    pub(super) fn replace_clients(&mut self) -> Result<(), LoadError> {
        self.programs.stop_keeping();
        self.generation += 1;
        (0..self.options.concurrency).try_for_each(|thread| self.replace_process(thread))
    }

    fn replace_process(&mut self, thread: u32) -> Result<(), LoadError> {
        let process = &mut self.processes[thread as usize];
        let next = u64::from(process.number().unwrap_or(0)) + u64::from(self.options.concurrency);
        *process = Process::client(next).ok_or(LoadError::OutOfProcesses)?;
        Ok(())
    }

    /// Asks to wait past a limit. Returns for how long, and gives operations the timeout of such a wait.
    pub(super) async fn longer_wait(
        &mut self,
        patience: &Patience,
        awaited: Awaited,
        interrupt: &Interrupt,
    ) -> Option<Duration> {
        let wait = patience.longer_wait(awaited, &self.recorder, interrupt).await?;
        self.options.op_timeout = self.options.op_timeout.max(patience.raise_timeout()?);
        Some(wait)
    }

    /// Gives an idle thread another home node. A session belongs to its node, so it continues as a new process.
    pub(super) fn move_client(&mut self, thread: u32, home: usize) -> Result<(), LoadError> {
        if std::mem::replace(&mut self.homes[thread as usize], home) == home {
            return Ok(());
        }
        self.replace_process(thread)
    }

    async fn drain(&mut self, generator: &mut dyn Generator) -> Result<(), LoadError> {
        let deadline = Instant::now() + self.options.op_timeout + DRAIN_SLACK;
        while self.outstanding > 0 {
            match tokio::time::timeout_at(deadline, self.completions.recv()).await {
                Ok(Some(completion)) => self.complete(generator, completion)?,
                Ok(None) => return Err(LoadError::WorkerLost),
                // Every operation has a timeout, so a client must be blocking the thread. Its operation
                // stays open and counts as `info`.
                Err(_) => return Err(LoadError::WorkerLost),
            }
        }
        Ok(())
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
            let outcome = self.perform(&call).await;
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
            if event_type == EventType::Info {
                // The next process needs a new connection, because this one may still deliver a late
                // answer. A program whose library reconnects hands its client on to that process.
                self.client = None;
            }
            let extra = cause.zip(error).map(|(cause, error)| OpError { cause, ..error }.into_fields());
            let event = Event { time: 0, process: call.process, event_type, f, value, node, extra };
            let event = self.recorder.record(event);
            let pause = backoff::pause_after(&event).or(self.pause_for_dead_node(&event));
            if done.send(Completion { thread: self.thread, event, pause }).is_err() {
                return;
            }
        }
    }

    /// A dead node refuses at once, so its clients would take most operations of the load. In a simulation, a
    /// pause would change the runs of stored seeds.
    fn pause_for_dead_node(&mut self, completion: &Event) -> Option<Duration> {
        let error = completion.extra.as_ref().and_then(|extra| extra.error.as_ref()?.as_str());
        let is_refused = error.is_some_and(|error| {
            let error = error.to_lowercase();
            error.contains("connection refused") || error.contains("econnrefused")
        });
        self.refusals =
            if is_refused && !serving::simulator::is_active() { self.refusals.saturating_add(1) } else { 0 };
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

#[cfg(test)]
mod tests;
