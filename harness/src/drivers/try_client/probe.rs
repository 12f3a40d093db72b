//! Operations to send under faults, and the reads that show whether they took effect.

use std::time::Duration;

use checkers::Value;
use serde_json::{Value as Json, json};
use tokio::time::{Instant, sleep};
use workloads::Op;
use workloads::internal::ErrorCause;

use super::client::{RETRY_PAUSE, Subject, TrialClient};
use super::report::{Exchange, defect};

/// Written values start here, above revisions and the values of generators.
const FIRST_VALUE: i64 = 7_001;
/// How long a cluster that answers reads gets to apply a failed operation.
pub(super) const EFFECT_TIME: Duration = Duration::from_millis(500);

pub(super) fn op(f: &str, value: Json) -> Op {
    Op::new(f, serde_json::from_value::<Value>(value).unwrap_or_default())
}

/// An operation of a built-in workload that leaves a unique value behind.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Change {
    Write,
    Cas,
    /// A write to one of the fixed registers of `convergence`.
    Overwrite,
    Add,
    Increment,
    Enqueue,
    Append,
    Publish,
}

/// One instance of a [`Change`].
pub(super) struct Case {
    pub(super) kind: Change,
    pub(super) change: Op,
    pub(super) read: Op,
    value: i64,
    /// The sum of a counter before the change.
    base: i64,
}

impl Case {
    pub(super) fn new(kind: Change, subject: &Subject<'_>) -> Self {
        let value = FIRST_VALUE + i64::from(subject.unique());
        let (key, list) = (format!("r{value}"), format!("a{value}"));
        let read = |key: &str| op("read", json!([key, null]));
        let (change, read) = match kind {
            Change::Write => (op("write", json!([key, value])), read(&key)),
            Change::Cas => (op("cas", json!([key, [1, value]])), read(&key)),
            Change::Overwrite => (op("write", json!(["v0", value])), read("v0")),
            Change::Add => (op("add", json!(value)), op("read", Json::Null)),
            Change::Increment => (op("increment", json!(["c0", value])), read("c0")),
            Change::Enqueue => (op("enqueue", json!(value)), op("dequeue", Json::Null)),
            Change::Append => {
                (op("txn", json!([["append", list, value]])), op("txn", json!([["r", list, null]])))
            }
            Change::Publish => (op("write", json!(value)), op("watch", json!({"from": 1}))),
        };
        Case { kind, change, read, value, base: 0 }
    }

    /// Performs the operation that must precede the change, if there is one.
    async fn prepare(&mut self, client: &mut TrialClient<'_>) -> Option<Exchange> {
        let op = match self.kind {
            Change::Cas => Op::new("write", Value::pair(self.read.value.as_pair()?.0.clone(), 1)),
            Change::Increment => self.read.clone(),
            _ => return None,
        };
        let exchange = client.ask(&op).await;
        self.base = exchange.value.as_pair().and_then(|(_, sum)| sum.as_int()).unwrap_or(0);
        Some(exchange)
    }

    /// Prepares and performs the change. Returns the last exchange and the one before it.
    pub(super) async fn apply(&mut self, client: &mut TrialClient<'_>) -> (Exchange, Option<Exchange>) {
        match self.prepare(client).await {
            Some(failed) if !failed.is_ok() => (failed, None),
            prepared => (client.ask(&self.change).await, prepared),
        }
    }

    /// Returns how often a read shows the change.
    pub(super) fn count(&self, read: &Exchange) -> usize {
        fn items(list: &Value) -> std::slice::Iter<'_, Value> {
            list.as_list().unwrap_or_default().iter()
        }
        let (answer, value) = (&read.value, Value::Int(self.value));
        let ends_with_value = |pair: &Value| items(pair).next_back() == Some(&value);
        match self.kind {
            _ if !read.is_ok() => 0,
            Change::Write | Change::Cas | Change::Overwrite => ends_with_value(answer).into(),
            Change::Add => items(answer).any(|element| *element == value).into(),
            Change::Enqueue => (*answer == value).into(),
            Change::Publish => items(answer.get("events").unwrap_or(answer)).any(ends_with_value).into(),
            Change::Append => {
                items(answer).flat_map(items).flat_map(items).filter(|it| **it == value).count()
            }
            Change::Increment => {
                let added = self.added(read);
                usize::try_from(added / self.value).ok().filter(|_| added % self.value == 0).unwrap_or(0)
            }
        }
    }

    fn added(&self, read: &Exchange) -> i64 {
        read.value.as_pair().and_then(|(_, sum)| sum.as_int()).unwrap_or(0).saturating_sub(self.base)
    }

    /// Returns whether a read certainly lacks the change. A sum may include an earlier increment that
    /// arrived late.
    pub(super) fn is_missing(&self, read: &Exchange) -> bool {
        read.is_ok()
            && self.count(read) == 0
            && (self.kind != Change::Increment || self.added(read) < self.value)
    }

    /// Reads until the change shows, or for `patience` after the first successful read. Returns the last
    /// read.
    pub(super) async fn look(&self, client: &mut TrialClient<'_>, patience: Duration) -> Exchange {
        let mut deadline = None;
        loop {
            let read = client.insist(&self.read).await;
            let deadline = *deadline.get_or_insert_with(|| Instant::now() + patience);
            if !self.is_missing(&read) || Instant::now() >= deadline {
                return read;
            }
            if self.kind != Change::Enqueue || read.value.is_nil() {
                sleep(RETRY_PAUSE).await;
            }
        }
    }
}

/// What a probe sends under a fault.
#[derive(Clone)]
pub(super) enum Role {
    Change(Change),
    /// The read after a successful change.
    Read(Change),
    Acquire {
        acquire: Op,
        release: Op,
    },
    /// Requests whose meaning only the checkers know. They are used in turn.
    Other {
        ops: Vec<Op>,
        read_only: bool,
    },
}

/// A client that sends one kind of operation.
pub(super) struct Probe<'a> {
    pub(super) client: TrialClient<'a>,
    pub(super) role: Role,
}

/// The request of a connected probe.
pub(super) struct Prepared {
    pub(super) op: Op,
    pub(super) case: Option<Case>,
}

impl<'a> Probe<'a> {
    pub(super) fn new(subject: &'a Subject<'a>, role: Role) -> Self {
        Probe { client: subject.client(subject.home.get()), role }
    }

    /// Returns another probe with the same role and home node.
    pub(super) fn twin(&mut self) -> Self {
        let mut role = self.role.clone();
        // A system may refuse a request that it has seen before.
        if let (Role::Other { ops: own, .. }, Role::Other { ops, .. }) = (&mut self.role, &mut role)
            && own.len() >= 4
        {
            *ops = own.drain(..own.len() / 4).collect();
        }
        Probe { client: self.client.subject.client(self.client.home), role }
    }

    pub(super) fn is_read_only(&self) -> bool {
        matches!(self.role, Role::Read(_) | Role::Other { read_only: true, .. })
    }

    /// Returns a request that needs no preparation.
    pub(super) fn next_op(&mut self) -> Op {
        match &mut self.role {
            Role::Change(kind) | Role::Read(kind) => Case::new(*kind, self.client.subject).change,
            Role::Acquire { acquire, .. } => acquire.clone(),
            Role::Other { ops, .. } => {
                ops.rotate_left(1);
                ops[0].clone()
            }
        }
    }

    /// Performs a read, if the workload has one.
    pub(super) async fn read(&mut self) -> Option<Exchange> {
        let op = match self.role {
            Role::Change(kind) | Role::Read(kind) => Case::new(kind, self.client.subject).read,
            _ => self.client.subject.reads.borrow().first()?.clone(),
        };
        Some(self.client.ask_once(&op).await)
    }

    /// Releases the lock if `exchange` has acquired it.
    pub(super) async fn undo(&mut self, exchange: &Exchange) {
        if let Role::Acquire { release, .. } = &self.role
            && exchange.is_ok()
        {
            self.client.ask(release).await;
        }
    }

    /// Performs one operation, which succeeds if a server has answered.
    pub(super) async fn connect(&mut self) -> Result<Exchange, Box<Exchange>> {
        let op = match self.role {
            Role::Change(Change::Cas) => Case::new(Change::Write, self.client.subject).change,
            _ => self.next_op(),
        };
        let exchange = self.client.ask(&op).await;
        self.undo(&exchange).await;
        if exchange.is_ok() || is_held(&exchange) { Ok(exchange) } else { Err(Box::new(exchange)) }
    }

    /// Connects, so that the next request is sent before the client can notice a fault.
    pub(super) async fn prepare(&mut self) -> Result<Prepared, Box<Exchange>> {
        let subject = self.client.subject;
        let succeeded =
            |exchange: Exchange| if exchange.is_ok() { Ok(exchange) } else { Err(Box::new(exchange)) };
        match self.role {
            Role::Read(kind) => {
                let mut case = Case::new(kind, subject);
                succeeded(case.apply(&mut self.client).await.0)?;
                let read = succeeded(case.look(&mut self.client, EFFECT_TIME).await)?;
                Ok(Prepared { op: case.read.clone(), case: (case.count(&read) > 0).then_some(case) })
            }
            Role::Change(kind) => {
                // The probe that dequeues must find other elements before the one of this case.
                for _ in 0..if kind == Change::Enqueue { 3 } else { 1 } {
                    self.connect().await?;
                }
                let mut case = Case::new(kind, subject);
                case.prepare(&mut self.client).await.map(succeeded).transpose()?;
                Ok(Prepared { op: case.change.clone(), case: Some(case) })
            }
            _ => self.connect().await.map(|_| Prepared { op: self.next_op(), case: None }),
        }
    }

    /// Repeats [`Probe::prepare`] on one node after another.
    pub(super) async fn prepare_until(
        &mut self,
        deadline: impl Fn() -> Instant,
    ) -> Result<Prepared, Box<Exchange>> {
        loop {
            match self.prepare().await {
                Err(last) if defect(&last).is_none() && Instant::now() < deadline() => {
                    self.client.move_on().await
                }
                result => return result,
            }
        }
    }
}

pub(super) fn is_held(exchange: &Exchange) -> bool {
    exchange.f == "acquire" && exchange.cause == Some(ErrorCause::Contention)
}
