//! The load loop: polls the generator, dispatches operations to workers, and collects their completions.
//!
//! Everything here runs on one thread. That keeps the overhead at about a microsecond per operation, and
//! the generator sees events in history order.
//!
//! | module | purpose |
//! |---|---|
//! | `worker`, `answers` | perform the operations of one client, and examine their answers |
//! | `ramp`, `growth`, `crowding` | add clients while the system serves them, and notice if they have overloaded it |
//! | `steady` | asks at a fixed pace beside the load, to measure a limit |
//! | `reader` | reads at a reader endpoint beside the load |
//! | `renewal` | lets some clients connect anew |
//! | `bursts`, `lockout` | open many new connections at once; back off from a limit that those have met |
//! | `rate` | applies `--rate` after the load |
//! | `backlog` | holds the load back for workers |
//! | `withheld` | keeps changes away from a primary that is cut off |
//! | `provocation` | makes the clients meet, if they have not by the end of the load |
//! | `releases` | lets the holders of a lock finish while others wait for it |
//! | `holders`, `changes` | the locks that are held and the changes that were refused when the load ends |

mod answers;
pub(in crate::engine) mod backlog;
pub(in crate::engine) mod bursts;
pub(in crate::engine) mod changes;
mod crowding;
mod growth;
pub(in crate::engine) mod holders;
mod lockout;
pub(in crate::engine) mod provocation;
mod ramp;
pub(crate) mod rate;
pub(in crate::engine) mod reader;
pub(in crate::engine) mod releases;
mod renewal;
mod steady;
mod withheld;
mod worker;

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use checkers::{Event, EventType, Name, Process};
use machines::interrupt::Interrupt;
use rand_chacha::ChaCha8Rng;
use results::internal::Awaited;
use targets::clients::backoff;
use targets::clients::external::Programs;
use tokio::sync::{Notify, mpsc};
use tokio::time::Instant;
use workloads::{Context, Generator, Next, Op, Thread};

use crate::engine::patience::Patience;
use crate::faults::runner::parts::Parts;
use crate::recorder::{Recorder, RecorderError};
pub(crate) use answers::compared;
use bursts::Bursts;
use crowding::Crowding;
use growth::Growth;
use lockout::Lockout;
pub(in crate::engine) use ramp::Ramp;
pub(in crate::engine) use renewal::Renewal;
pub(in crate::engine) use steady::WithSteadyClient;
use withheld::Withheld;
pub use worker::OpenClient;
pub(in crate::engine) use worker::Servers;
use worker::{Call, Completion, Workers};

/// The extra time beyond the operation timeout to wait for outstanding operations.
const DRAIN_SLACK: Duration = Duration::from_secs(2);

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
    workers: Workers,
    calls: Vec<mpsc::UnboundedSender<Call>>,
    completions: mpsc::UnboundedReceiver<Completion>,
    processes: Vec<Process>,
    homes: Vec<usize>,
    threads: Vec<Thread>,
    /// So many of the first threads take part.
    clients: u32,
    growth: Option<Growth>,
    /// `None` unless the load may get further clients.
    crowding: Option<Crowding>,
    free: VecDeque<Thread>,
    /// The threads that pause after a refusal, each after the time at which it becomes free.
    paused: BTreeSet<(u64, Thread)>,
    outstanding: usize,
    /// Makes the loop poll its generator again.
    pub(in crate::engine) wake: Arc<Notify>,
    /// Gets the events of all phases.
    pub(in crate::engine) parts: Option<Arc<Parts>>,
    /// Signals each operation that the system did not serve.
    pub(in crate::engine) failures: Arc<Notify>,
    /// So many of the steady client's threads keep their connection.
    steady_lanes: u32,
    pub(in crate::engine) renewal: Renewal,
    pub(in crate::engine) bursts: Option<Bursts>,
    /// `None` unless the service limits its new connections.
    pub(in crate::engine) lockout: Option<Lockout>,
    /// Whether a client whose `info` came with an HTTP status goes on, with its connection, as the next process.
    pub(in crate::engine) keeps_answered_clients: bool,
    /// Counts how often the client of each thread was replaced without an `info`.
    generations: Vec<u32>,
    /// `None` unless a step may withhold changes.
    withheld: Option<Withheld>,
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

    pub(in crate::engine) fn start_on(
        servers: Servers,
        programs: Arc<Programs>,
        options: LoadOptions,
        recorder: Arc<Recorder>,
        opener: Arc<dyn OpenClient>,
        rng: ChaCha8Rng,
    ) -> Self {
        let (done, completions) = mpsc::unbounded_channel();
        let workers = Workers {
            servers,
            count: options.concurrency,
            nodes: options.nodes.as_slice().into(),
            opener,
            recorder: Arc::clone(&recorder),
            programs: Arc::clone(&programs),
            done: done.downgrade(),
        };
        let calls = (0..options.concurrency).map(|thread| workers.spawn(thread)).collect();
        let homes =
            (0..options.concurrency as usize).map(|thread| thread % options.nodes.len().max(1)).collect();
        let threads: Vec<_> = (0..options.concurrency).map(Thread::Client).collect();
        Load {
            processes: (0..options.concurrency).filter_map(|t| Process::client(t.into())).collect(),
            free: threads.iter().copied().collect(),
            paused: BTreeSet::new(),
            outstanding: 0,
            wake: Arc::default(),
            parts: None,
            failures: Arc::default(),
            renewal: Renewal::default(),
            bursts: None,
            lockout: None,
            keeps_answered_clients: false,
            generations: vec![0; threads.len()],
            clients: options.concurrency,
            withheld: None,
            growth: None,
            crowding: None,
            threads,
            options,
            recorder,
            programs,
            rng,
            workers,
            calls,
            steady_lanes: 0,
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
            self.follow_ramp(now);
            // Dispatch as many operations as possible before yielding to the workers.
            let wake_at = match self.poll_allowed(generator, now)? {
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
            let until = [wake_at, resume_at, self.growth_ends_at(), end].into_iter().flatten().min();
            self.wait_for_completions(generator, until, interrupt).await?;
        }
        self.programs.end_pauses();
        self.drain(generator).await
    }

    /// Offers the generator the threads `among`, or else all free ones.
    fn poll_generator(&mut self, generator: &mut dyn Generator, now: u64, among: Option<&[Thread]>) -> Next {
        let processes = &self.processes;
        let process_of = |thread: Thread| match thread {
            Thread::Client(t) => processes.get(t as usize).copied().unwrap_or(Process::NEMESIS),
            Thread::Nemesis => Process::NEMESIS,
        };
        let mut ctx = Context {
            time: now,
            free: among.unwrap_or(self.free.make_contiguous()),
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
        self.calls[t as usize]
            .send(Call {
                process,
                home,
                generation: self.generations[t as usize],
                op,
                timeout: self.options.op_timeout,
                keeps_answered_client: self.keeps_answered_clients,
            })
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
        self.outstanding -= 1;
        let Completion { thread, event, pause } = completion;
        let id = Thread::Client(thread);
        self.note_work(thread, &event);
        if backoff::is_refusal(&event) {
            self.failures.notify_one();
        }
        generator.update(id, &event);
        let is_renewed = self.renewal.is_due(thread, &event) || self.close_if_further(thread);
        self.generations[thread as usize] += u32::from(is_renewed);
        if self.renewal.is_constant() {
            // A server that limits its connections would count this one when the next one arrives.
            self.calls[thread as usize] = self.workers.spawn(thread);
        }
        // After an `info`, the operation may still take effect, so the thread continues as a new process.
        if is_renewed || event.event_type == EventType::Info {
            self.replace_process(thread)?;
        }
        let is_of_load = !self.is_steady(thread);
        let lockout = self.lockout.as_mut().filter(|_| is_of_load);
        match pause.max(lockout.and_then(|lockout| lockout.pause_after(thread, &event))) {
            _ if !self.is_steady(thread) && self.dismisses(thread) => {}
            Some(pause) => drop(self.paused.insert((event.time + pause.as_nanos() as u64, id))),
            None => self.free.push_back(id),
        }
        Ok(())
    }

    fn note_work(&mut self, thread: u32, event: &Event) {
        if self.is_steady(thread) {
            return;
        }
        self.note_growth(thread, event);
        if let Some(withheld) = &mut self.withheld {
            withheld.note(thread, event);
        }
        if let Some(crowding) = &mut self.crowding {
            crowding.note(thread, event);
        }
        if let Some(parts) = &self.parts {
            parts.work().note(thread, event);
        }
    }

    /// Gives each idle thread a new client, also of a program that reconnects.
    pub(in crate::engine) fn replace_clients(&mut self) -> Result<(), LoadError> {
        self.programs.stop_keeping();
        self.generations.iter_mut().for_each(|generation| *generation += 1);
        (0..self.options.concurrency).try_for_each(|thread| self.replace_process(thread))
    }

    /// Closes the connections of all idle threads.
    pub(in crate::engine) fn close_clients(&mut self) {
        for (thread, calls) in (0..).zip(&mut self.calls) {
            *calls = self.workers.spawn(thread);
        }
    }

    fn replace_process(&mut self, thread: u32) -> Result<(), LoadError> {
        let clients = self.options.concurrency;
        let stride = if self.is_steady(thread) { model::steady::stride(clients) } else { clients };
        let process = &mut self.processes[thread as usize];
        let next = u64::from(process.number().unwrap_or(0)) + u64::from(stride);
        *process = Process::client(next).ok_or(LoadError::OutOfProcesses)?;
        Ok(())
    }

    /// Asks to wait past a limit. Returns for how long, and gives operations the timeout of such a wait.
    pub(in crate::engine) async fn longer_wait(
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
    pub(in crate::engine) fn move_client(&mut self, thread: u32, home: usize) -> Result<(), LoadError> {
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

#[cfg(test)]
mod tests;
