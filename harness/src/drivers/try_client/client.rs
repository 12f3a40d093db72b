//! Opens and replaces clients as a run does, and keeps their answers.

use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::time::Duration;

use checkers::{Event, EventType, Process, Value};
use targets::clients::external::Programs;
use tokio::time::{Instant, sleep, timeout};
use workloads::internal::{ErrorCause, Outcome};
use workloads::{Client, Op};

use super::report::{BrokenRules, Exchange, defect, problem};
use crate::engine::load::{OpenClient, compared};
use crate::engine::plan::Plan;
use crate::engine::run::program::{RunClients, registry_with};

/// The error of an operation that the client did not answer.
pub(super) const NO_ANSWER: &str = "no answer within the operation timeout";
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// A workload and its clients.
pub(super) struct Subject<'a> {
    pub(super) plan: &'a Plan,
    pub(super) programs: Arc<Programs>,
    opener: Arc<dyn OpenClient>,
    /// The home node for new clients: the last one that accepted a change.
    pub(super) home: Cell<usize>,
    pub(super) events: RefCell<Vec<Event>>,
    /// The operations that show the state of a generated workload.
    pub(super) reads: RefCell<Vec<Op>>,
    last_number: Cell<u32>,
    began: Instant,
}

impl<'a> Subject<'a> {
    pub(super) fn new(plan: &'a Plan, clients: RunClients, home: usize, broken_rules: BrokenRules) -> Self {
        let mut programs = registry_with(plan, drop);
        programs.on_broken_rule(move |rule| broken_rules.add(&rule));
        Subject {
            plan,
            programs: Arc::new(programs),
            opener: compared(plan.workload.as_ref(), clients),
            home: Cell::new(home),
            events: RefCell::default(),
            reads: RefCell::default(),
            last_number: Cell::default(),
            began: Instant::now(),
        }
    }

    /// Returns a number that no earlier call has returned.
    pub(super) fn unique(&self) -> u32 {
        self.last_number.replace(self.last_number.get() + 1)
    }

    /// Returns the time until which an operation is repeated on a healthy cluster.
    pub(super) fn deadline(&self) -> Instant {
        Instant::now() + self.plan.recovery_limit / 4
    }

    pub(super) fn now(&self) -> u64 {
        self.began.elapsed().as_nanos() as u64
    }

    /// Returns a client, which connects with its first operation.
    pub(super) fn client(&'a self, thread: usize) -> TrialClient<'a> {
        let home = thread % self.plan.serving_nodes();
        TrialClient {
            subject: self,
            thread,
            home,
            process: self.process(thread),
            open: None,
            has_failed: false,
        }
    }

    fn process(&self, thread: usize) -> Process {
        let number = u64::from(self.unique()) * u64::from(self.plan.concurrency) + thread as u64;
        Process::client(number).unwrap_or(Process::NEMESIS)
    }

    /// Adds an event to the history and returns its position.
    fn record(&self, event: Event) -> usize {
        let mut events = self.events.borrow_mut();
        events.push(Event { time: self.now(), ..event });
        events.len() - 1
    }
}

pub(super) struct TrialClient<'a> {
    pub(super) subject: &'a Subject<'a>,
    thread: usize,
    pub(super) home: usize,
    pub(super) process: Process,
    open: Option<Box<dyn Client>>,
    has_failed: bool,
}

impl TrialClient<'_> {
    /// Continues as a new process.
    pub(super) fn replace(&mut self) {
        *self = self.subject.client(self.thread);
    }

    /// Prepares another attempt. It uses the next node, because a replica may refuse changes.
    pub(super) async fn move_on(&mut self) {
        let nodes = self.subject.plan.serving_nodes();
        if nodes > 1 {
            *self = self.subject.client((self.home + 1) % nodes);
        }
        sleep(RETRY_PAUSE).await;
    }

    /// Performs an operation, and waits for a program that starts slowly.
    pub(super) async fn ask(&mut self, op: &Op) -> Exchange {
        let deadline = Instant::now() + self.subject.plan.recovery_limit;
        loop {
            // A program may exit after an error, in order to be started again.
            let may_exit = self.has_failed;
            let exchange = self.ask_once(op).await;
            let is_unasked = exchange.cause == Some(ErrorCause::ClientDown)
                || may_exit && defect(&exchange) == Some(&problem::EXITS);
            if !is_unasked || Instant::now() >= deadline {
                return exchange;
            }
        }
    }

    pub(super) async fn ask_once(&mut self, op: &Op) -> Exchange {
        let (subject, process) = (self.subject, self.process);
        let event = |outcome, value: &Value| Event::new(0, process, outcome, op.f.clone(), value.clone());
        subject.record(event(EventType::Invoke, &op.value));
        let outcome = timeout(subject.plan.op_timeout, self.invoke(op)).await;
        let outcome = outcome.unwrap_or_else(|_| Outcome::info(NO_ANSWER));
        let cause = outcome.cause(op);
        let (outcome, value, error) = match outcome {
            Outcome::Ok(value) => (EventType::Ok, value, None),
            Outcome::Fail(error) => (EventType::Fail, op.value.clone(), Some(error.value)),
            Outcome::Info(error) => (EventType::Info, op.value.clone(), Some(error.value)),
        };
        let used = self.open.as_ref().and_then(|client| client.last_node()).filter(|node| !node.is_empty());
        let node = used.map_or_else(|| subject.plan.nodes[self.home].clone(), ToString::to_string);
        let extra = cause.zip(error.clone()).map(|(cause, error)| cause.error(error).into_fields());
        let position =
            subject.record(Event { node: Some(node.as_str().into()), extra, ..event(outcome, &value) });
        self.has_failed = outcome == EventType::Fail;
        if outcome == EventType::Info {
            self.replace();
        }
        let (workload, f) = (subject.plan.workload.name(), op.f.to_string());
        Exchange { workload, node, f, request: op.value.clone(), outcome, value, error, cause, position }
    }

    async fn invoke(&mut self, op: &Op) -> Outcome {
        let Subject { programs, opener, .. } = self.subject;
        let client = match self.open.take() {
            Some(client) => client,
            None => match programs.scope(opener.open(self.home, self.process)).await {
                Ok(client) => client,
                Err(reason) => return Outcome::fail(reason),
            },
        };
        self.open.insert(client).invoke_with_cause(op).await
    }

    /// Repeats an operation until it succeeds, shows a defect, or the time is up.
    pub(super) async fn insist(&mut self, op: &Op) -> Exchange {
        let deadline = self.subject.deadline();
        loop {
            let exchange = self.ask(op).await;
            if exchange.is_ok() || defect(&exchange).is_some() || Instant::now() >= deadline {
                return exchange;
            }
            self.move_on().await;
        }
    }
}
