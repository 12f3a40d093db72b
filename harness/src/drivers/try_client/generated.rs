//! Asks the operations that a workload generates, one at a time, and consults its checkers.

use std::path::Path;
use std::time::Duration;

use checkers::internal::{Facts, Subject as Judged};
use checkers::{Event, EventType, History, Process, Verdict};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use results::run_results::CheckerResult;
use serde_json::Value as Json;
use tokio::time::{Instant, sleep};
use workloads::client::CRASH;
use workloads::{Capability, Context, Generator, Next, Op, Thread, WorkloadOptions};

use super::client::{RETRY_PAUSE, Subject, TrialClient};
use super::probe::{EFFECT_TIME, Probe, Role};
use super::report::{Exchange, Section, defect, problem};
use crate::engine::check::{CheckInput, Detail, Options, check_history_with};
use crate::engine::workload_file::Generators;

/// The load ends after the first number of operations if each kind has succeeded, else after the second.
const LOAD_OPERATIONS: std::ops::Range<usize> = 30..200;
/// The number of requests that are drawn for the tests with faults.
const SPARE_OPERATIONS: usize = 200;
const MAX_READS: usize = 100;
/// Each kind of operation takes a client under faults.
const MAX_PROBES: usize = 16;
const CHECK_LIMIT: Duration = Duration::from_secs(30);

/// Asks each operation, and returns the probes for the tests with faults.
pub(super) async fn ask<'a>(
    subject: &'a Subject<'a>,
    earlier: &[Subject<'_>],
    options: &WorkloadOptions,
    logs: &Path,
    section: &mut Section,
) -> Vec<Probe<'a>> {
    let (plan, workload) = (subject.plan, &subject.plan.workload);
    let mut generators = match Generators::start(
        plan.custom.as_deref(),
        plan.facts(),
        &logs.join(format!("generator-{}.log", workload.name())),
    )
    .await
    {
        Ok(generators) => generators,
        Err(reason) => {
            section.find(&problem::GENERATOR_FAILS, &reason);
            return Vec::new();
        }
    };
    let mut driver = Driver::new(subject);
    let mut spare = Vec::new();
    let completed = async {
        if let Some(mut setup) = generators.setup(workload.setup_generator(options)) {
            driver.set_up(&mut setup).await?;
        }
        let mut load = generators.load(workload.generator(options));
        driver.load(&mut load).await?;
        spare = driver.draw(&mut load).await;
        if let Some(mut finals) = generators.finals(workload.final_generator(options)) {
            driver.finish(&mut finals).await?;
        }
        driver.list_jobs().await
    }
    .await;
    for exchange in &driver.shown {
        section.require(exchange.clone());
    }
    if let Err(reason) = generators.finish().await {
        section.find(&problem::GENERATOR_FAILS, &reason);
    }
    if section.level() >= Some(super::Level::Unknown) {
        return Vec::new();
    }
    if completed.is_none() {
        section.find(&problem::UNFINISHED, "");
        return Vec::new();
    }
    for f in driver.untried() {
        section.find(&problem::LEFT_OUT, &format!("the workload generated no `{f}` in this short trial"));
    }
    let is_known = |shown: &Exchange| {
        earlier.iter().any(|other| other.events.borrow().iter().any(|event| event.f == *shown.f))
    };
    // Workloads with the same operations may use the same keys.
    let (results, may_overlap) = (check(subject), driver.shown.iter().any(is_known));
    if may_overlap && results.iter().any(|(_, result)| result.verdict == Verdict::Invalid) {
        section.find(&problem::USED_CLUSTER, "");
        return Vec::new();
    }
    for (name, result) in results {
        let problem = match result.verdict {
            Verdict::Invalid => &problem::REJECTED,
            // A trial does not record the reports of workers.
            Verdict::Unknown if Facts::by_name(&name).subject == Judged::Jobs => continue,
            Verdict::Unknown if plan.custom.is_some() => &problem::UNDECIDED,
            _ => continue,
        };
        section.find(problem, &format!("{name}: {}", result.reason));
    }
    let probes = driver.shown.iter().filter_map(|shown| {
        let all = spare.iter().filter(|op| op.f == *shown.f).cloned();
        let (reads, changes): (Vec<_>, Vec<_>) = all.partition(|op| is_read_only(subject, op));
        let read_only = changes.is_empty();
        let ops = if read_only { reads } else { changes };
        (!ops.is_empty()).then(|| Probe::new(subject, Role::Other { ops, read_only }))
    });
    probes.take(MAX_PROBES).collect()
}

fn is_read_only(subject: &Subject<'_>, op: &Op) -> bool {
    let is_read = |step: &checkers::Value| step.as_triple().is_some_and(|(f, ..)| f.as_str() == Some("r"));
    op.f == *"txn" && op.value.as_list().is_some_and(|steps| steps.iter().all(is_read))
        || subject.plan.workload.operations().iter().any(|known| known.read_only && op.f == *known.name())
}

fn check(subject: &Subject<'_>) -> Vec<(String, CheckerResult)> {
    let Ok(history) = History::new(subject.events.borrow().iter()) else { return Vec::new() };
    let plan = subject.plan.record("", &Json::Null).to_json();
    let input = CheckInput::of_history(&history, subject.plan.checkers(&plan), CHECK_LIMIT).with_plan(plan);
    check_history_with(&Options { detail: Detail::Summary, ..Options::default() }, input).results.checkers.0
}

/// Returns for each failure whether it is the cause of a violation: the checkers reject the history with
/// this `fail`, and accept it with `info` in its place. All these failures are left as `info`.
pub(super) async fn took_effect<'a>(subject: &'a Subject<'a>, failures: &[usize]) -> Vec<bool> {
    sleep(EFFECT_TIME).await;
    let (mut witness, reads) = (subject.client(subject.home.get()), subject.reads.borrow().clone());
    for read in &reads {
        if !witness.insist(read).await.is_ok() {
            break;
        }
    }
    let is_invalid = || check(subject).iter().any(|(_, result)| result.verdict == Verdict::Invalid);
    let set = |at: usize, outcome| subject.events.borrow_mut()[at].event_type = outcome;
    failures.iter().for_each(|at| set(*at, EventType::Info));
    let has_other_cause = is_invalid();
    let is_cause = |at: &usize| {
        set(*at, EventType::Fail);
        let is_cause = !has_other_cause && is_invalid();
        set(*at, EventType::Info);
        is_cause
    };
    failures.iter().map(is_cause).collect()
}

/// Runs generators. A phase returns `None` if it could not finish.
struct Driver<'a> {
    subject: &'a Subject<'a>,
    clients: Vec<TrialClient<'a>>,
    threads: Vec<Thread>,
    /// All threads, starting with the one to prefer.
    free: Vec<Thread>,
    rng: ChaCha8Rng,
    /// The nanoseconds of all skipped delays.
    skipped: u64,
    /// For each kind of operation, its first success, or else its last attempt.
    shown: Vec<Exchange>,
}

impl<'a> Driver<'a> {
    fn new(subject: &'a Subject<'a>) -> Self {
        let threads: Vec<_> = (0..subject.plan.concurrency).map(Thread::Client).collect();
        let mut free = threads.clone();
        free.rotate_left(subject.home.get() % threads.len());
        Driver {
            subject,
            clients: (0..threads.len()).map(|thread| subject.client(thread)).collect(),
            threads,
            free,
            rng: ChaCha8Rng::seed_from_u64(subject.plan.seed),
            skipped: 0,
            shown: Vec::new(),
        }
    }

    fn now(&self) -> u64 {
        self.subject.now().saturating_add(self.skipped)
    }

    /// Returns the next invocation. With `hurries`, it skips the generator's delays.
    async fn next(
        &mut self,
        generator: &mut dyn Generator,
        deadline: Instant,
        hurries: bool,
    ) -> Option<(u32, Op)> {
        // A generator program works in real time.
        let custom = self.subject.plan.custom.as_ref();
        let hurries = hurries && custom.is_none_or(|custom| custom.workload.generator_program().is_none());
        while Instant::now() < deadline {
            let (time, Driver { clients, free, threads, rng, .. }) = (self.now(), &mut *self);
            let process_of = |thread| match thread {
                Thread::Client(number) => clients[number as usize].process,
                Thread::Nemesis => Process::NEMESIS,
            };
            match generator.next(&mut Context { time, free, threads, process_of: &process_of, rng }) {
                Next::Invoke(Thread::Client(thread), op) => {
                    let process = self.clients[thread as usize].process;
                    let mut event =
                        Event::new(time, process, EventType::Invoke, op.f.clone(), op.value.clone());
                    generator.update(Thread::Client(thread), &event);
                    if op.f != *CRASH {
                        return Some((thread, op));
                    }
                    event.event_type = EventType::Info;
                    generator.update(Thread::Client(thread), &event);
                    self.clients[thread as usize].replace();
                }
                Next::Pending(Some(until)) if hurries => {
                    self.skipped = self.skipped.saturating_add(until.saturating_sub(time));
                    tokio::task::yield_now().await;
                }
                Next::Pending(_) => sleep(Duration::from_millis(1)).await,
                Next::Invoke(..) | Next::Done => break,
            }
        }
        None
    }

    /// Passes an answer to the generator. Returns `None` if it shows a defect.
    async fn complete(
        &mut self,
        generator: &mut dyn Generator,
        thread: u32,
        exchange: Exchange,
    ) -> Option<()> {
        let event = Event { time: self.now(), ..self.subject.events.borrow()[exchange.position].clone() };
        generator.update(Thread::Client(thread), &event);
        let (is_ok, has_defect) = (exchange.is_ok(), defect(&exchange).is_some());
        match self.shown.iter_mut().find(|shown| shown.f == exchange.f) {
            Some(shown) if shown.is_ok() && !has_defect => return Some(()),
            Some(shown) => *shown = exchange,
            None => self.shown.push(exchange),
        }
        if !is_ok {
            self.free.rotate_left(1);
            sleep(RETRY_PAUSE).await;
        }
        (!has_defect).then_some(())
    }

    async fn perform(&mut self, generator: &mut dyn Generator, (thread, op): (u32, Op)) -> Option<()> {
        self.note_read(&op);
        let exchange = self.clients[thread as usize].ask(&op).await;
        self.complete(generator, thread, exchange).await
    }

    fn note_read(&self, op: &Op) {
        let mut reads = self.subject.reads.borrow_mut();
        if reads.len() < MAX_READS && !reads.contains(op) && is_read_only(self.subject, op) {
            reads.push(op.clone());
        }
    }

    /// Returns the required operations that have not succeeded.
    fn untried(&self) -> Vec<String> {
        let wanted = crate::engine::run::support::wanted(self.subject.plan);
        let names =
            wanted.iter().map(|it| it.name().to_owned()).filter(|f| self.subject.programs.supports(f));
        names.filter(|f| !self.shown.iter().any(|shown| shown.f == *f && shown.is_ok())).collect()
    }

    async fn set_up(&mut self, generator: &mut dyn Generator) -> Option<()> {
        let deadline = Instant::now() + self.subject.plan.recovery_limit;
        while let Some((thread, op)) = self.next(generator, deadline, false).await {
            let client = &mut self.clients[thread as usize];
            let (home, exchange) = (client.home, client.insist(&op).await);
            if client.home != home {
                *client = self.subject.client(thread as usize);
            }
            if !exchange.is_ok() {
                self.shown.push(exchange);
                return None;
            }
            self.complete(generator, thread, exchange).await?;
        }
        (Instant::now() < deadline).then_some(())
    }

    async fn load(&mut self, generator: &mut dyn Generator) -> Option<()> {
        let deadline = self.subject.deadline();
        for count in 1..=LOAD_OPERATIONS.end {
            let Some(call) = self.next(generator, deadline, true).await else { break };
            self.perform(generator, call).await?;
            if count >= LOAD_OPERATIONS.start {
                if self.untried().is_empty() && self.shown.iter().all(Exchange::is_ok) {
                    break;
                }
                // The missing operation may be reserved for other clients.
                self.free.rotate_left(1);
            }
        }
        Some(())
    }

    /// Returns further requests without sending them.
    async fn draw(&mut self, generator: &mut dyn Generator) -> Vec<Op> {
        let (mut ops, deadline) = (Vec::new(), Instant::now() + self.subject.plan.op_timeout);
        while ops.len() < SPARE_OPERATIONS
            && let Some((thread, op)) = self.next(generator, deadline, true).await
        {
            let process = self.clients[thread as usize].process;
            let failure = Event::new(self.now(), process, EventType::Fail, op.f.clone(), op.value.clone());
            generator.update(Thread::Client(thread), &failure);
            self.free.rotate_left(1);
            self.note_read(&op);
            ops.push(op);
        }
        ops
    }

    /// Asks for the lists that a run gets after its final wait.
    async fn list_jobs(&mut self) -> Option<()> {
        self.list("pending").await?;
        self.list("effects").await
    }

    /// Each list is optional, so a plain failure is no finding.
    async fn list(&mut self, f: &str) -> Option<()> {
        let list = Op::new(f, checkers::Value::Nil);
        let has_jobs = self.subject.plan.workload.requires().contains(&Capability::Jobs);
        if !has_jobs || !self.subject.programs.lists(f) {
            return Some(());
        }
        let exchange = self.clients[0].ask(&list).await;
        if !exchange.is_ok() && defect(&exchange).is_none() {
            return Some(());
        }
        self.complete(&mut workloads::generator::nothing(), 0, exchange).await
    }

    /// Keeps the delays of the final phase, because they give replicas time to catch up.
    async fn finish(&mut self, generator: &mut dyn Generator) -> Option<()> {
        let deadline = Instant::now() + self.subject.plan.recovery_limit;
        while let Some(call) = self.next(generator, deadline, false).await {
            self.perform(generator, call).await?;
        }
        (Instant::now() < deadline).then_some(())
    }
}
