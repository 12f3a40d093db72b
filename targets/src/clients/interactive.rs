//! Runs the transactional workloads step by step, on any database with `begin` and `commit`.
//!
//! Every step reaches the database, also a read of the transaction's own write, because those reads
//! reveal anomalies too.

use std::collections::BTreeMap;

use async_trait::async_trait;
use checkers::Value;
use workloads::{Action, Capability, Op};

use super::definite::ErrorClass;
use super::error::ClientError;
use super::protocol::Connection;
use super::store::{Request, Step, with_read_results};

/// A connection that has at most one open transaction.
#[async_trait]
pub(super) trait Session: Send {
    /// Performs a request inside the open transaction, or else by itself.
    async fn request(&mut self, request: Request<'_>) -> Result<Value, ClientError>;

    async fn begin(&mut self) -> Result<(), ClientError>;

    async fn commit(&mut self) -> Result<(), ClientError>;

    async fn roll_back(&mut self) -> Result<(), ClientError>;

    /// Reads or appends to a list. A read returns the list.
    async fn step(&mut self, step: Step<'_>) -> Result<Value, ClientError>;

    /// Writes a register unless it exists.
    async fn create(&mut self, key: &str, value: &Value) -> Result<(), ClientError>;

    /// Searches table 0 or 1 by a column that is not its primary key.
    async fn has_row(&mut self, table: usize, key: i64) -> Result<bool, ClientError>;

    async fn insert_row(&mut self, table: usize, key: i64, id: i64) -> Result<(), ClientError>;

    /// Returns whether the last request failed because a table does not exist.
    fn lacks_tables(&self) -> bool {
        false
    }

    async fn create_tables(&mut self) -> Result<(), ClientError>;

    fn is_open(&self) -> bool;
}

/// Returns whether [`Interactive`] implements a custom operation.
pub(super) fn supports(op: &Op) -> bool {
    use Capability::{Accounts, ConditionalInserts, RegisterTransactions};
    Action::of(op)
        .is_some_and(|it| [RegisterTransactions, Accounts, ConditionalInserts].contains(&it.capability()))
}

/// Adds up the rows of a counter or an account that a database has duplicated. Their checkers know only numbers.
pub(super) fn total(found: Value) -> Value {
    let add = |sum: i64, row: &Value| sum.checked_add(row.as_int()?);
    let sum = found.as_list().and_then(|rows| rows.iter().try_fold(0, add));
    sum.map_or(found, Value::from)
}

#[derive(Clone, Copy)]
enum Work<'a> {
    Single(Request<'a>),
    Lists(&'a [Value]),
    Registers(Action<'a>, &'a Value),
}

/// A [`Connection`] on top of a [`Session`].
pub(super) struct Interactive<S> {
    session: S,
    may_have_effect: bool,
    /// Whether a transaction may still be open, so that a later commit would include its steps.
    is_dirty: bool,
}

impl<S: Session + 'static> Interactive<S> {
    pub(super) fn boxed(session: S) -> Box<dyn Connection> {
        Box::new(Interactive { session, may_have_effect: false, is_dirty: false })
    }

    /// Tables are created on first use, so a server that has lost its data serves again.
    async fn run(&mut self, work: Work<'_>) -> Result<Value, ClientError> {
        let first = self.attempt(work).await;
        if first.is_ok() || self.is_dirty || !self.session.lacks_tables() {
            return first;
        }
        self.may_have_effect = false;
        // This also fails if another client creates the tables at the same moment.
        let created = self.session.create_tables().await;
        match (self.attempt(work).await, created) {
            (Err(_), Err(cause)) if self.session.lacks_tables() => Err(ClientError::unsent(cause)),
            (second, _) => second,
        }
    }

    async fn attempt(&mut self, work: Work<'_>) -> Result<Value, ClientError> {
        if let Work::Single(request) = work {
            self.may_have_effect = true;
            return self.session.request(request).await;
        }
        (self.may_have_effect, self.is_dirty) = (false, true);
        let error = match self.transact(work).await {
            Ok(answer) => {
                self.is_dirty = false;
                return Ok(answer);
            }
            Err(error) => error,
        };
        // After an indeterminate error, the caller drops this connection, and with it the transaction.
        if error.meaning != ErrorClass::Doubtful {
            self.may_have_effect = false;
            self.is_dirty = self.session.roll_back().await.is_err();
        }
        Err(error)
    }

    async fn transact(&mut self, work: Work<'_>) -> Result<Value, ClientError> {
        self.session.begin().await?;
        let answer = match work {
            Work::Single(request) => self.session.request(request).await?,
            Work::Lists(steps) => self.lists(steps).await?,
            Work::Registers(action, request) => self.act(action).await?.unwrap_or_else(|| request.clone()),
        };
        // Even reads need the commit: under serializability, they are valid only if it succeeds.
        self.may_have_effect = true;
        self.session.commit().await?;
        Ok(answer)
    }

    async fn lists(&mut self, steps: &[Value]) -> Result<Value, ClientError> {
        let mut found = Vec::new();
        for step in steps.iter().filter_map(Step::of) {
            let list = self.session.step(step).await?;
            found.extend(matches!(step, Step::Read { .. }).then_some(list));
        }
        Ok(with_read_results(steps, found))
    }

    /// Returns the value to record, or `None` to repeat the request.
    async fn act(&mut self, action: Action<'_>) -> Result<Option<Value>, ClientError> {
        match action {
            Action::Transact(steps) => {
                let mut done = Vec::new();
                for step in steps.chunks(1) {
                    let answer = self.read_then_write(Action::Transact(step)).await?.unwrap_or_default();
                    done.extend_from_slice(answer.as_list().unwrap_or_default());
                }
                Ok(Some(done.into()))
            }
            Action::Open(accounts) => {
                for (name, balance) in accounts {
                    self.session.create(name.as_str().unwrap_or_default(), balance).await?;
                }
                Ok(None)
            }
            Action::Insert { key, table, id } => {
                if self.session.has_row(0, key).await? || self.session.has_row(1, key).await? {
                    return Err(ClientError::refused(workloads::action::ROW_EXISTS));
                }
                self.session.insert_row(table, key, id).await.map(|()| None)
            }
            _ => self.read_then_write(action).await,
        }
    }

    /// Reads each register with a request of its own, and computes the new values in the client. A single
    /// statement would be atomic at every isolation level, and so would test none of them.
    async fn read_then_write(&mut self, action: Action<'_>) -> Result<Option<Value>, ClientError> {
        let mut found = BTreeMap::new();
        // A read that the history does not show would take a lock, or fix the snapshot.
        let is_blind_write = matches!(action, Action::Transact(_)) && !action.is_read_only();
        let has_accounts = action.capability() == Capability::Accounts;
        for key in action.registers().into_iter().filter(|_| !is_blind_write) {
            let value = self.session.request(Request::Read { key: &key }).await?;
            found.insert(key, if has_accounts { total(value) } else { value });
        }
        let effect =
            action.apply(&|key| found.get(key).cloned().unwrap_or_default()).map_err(ClientError::refused)?;
        for (key, value) in &effect.writes {
            self.session.request(Request::Write { key, value }).await?;
        }
        Ok(effect.answer)
    }
}

#[async_trait]
impl<S: Session + 'static> Connection for Interactive<S> {
    async fn perform(&mut self, request: Request<'_>) -> Result<Value, ClientError> {
        match request {
            Request::Transact { steps } => self.run(Work::Lists(steps)).await,
            _ => self.run(Work::Single(request)).await,
        }
    }

    async fn perform_custom(&mut self, op: &Op) -> Result<Value, ClientError> {
        let unsupported = || ClientError::refused(format!("this store does not support `{}`", op.f));
        self.run(Work::Registers(Action::of(op).ok_or_else(unsupported)?, &op.value)).await
    }

    fn may_have_effect(&self) -> bool {
        self.may_have_effect
    }

    fn is_open(&self) -> bool {
        !self.is_dirty && self.session.is_open()
    }
}
