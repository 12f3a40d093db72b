//! Performs each request on a register or a list in one of several forms.
//!
//! Every form is correct at each isolation level at which the plain statement is. Below `serializable`, a search can
//! miss a row that another transaction is creating or replacing, so a write that finds none ends with an upsert.

use std::sync::atomic::Ordering::Relaxed;

use async_trait::async_trait;
use checkers::Value;

use super::forms::{Forms, Search, Write};
use super::statements::{Edit, Row, Statement};
use super::{Sql, SqlSession, trace};
use crate::clients::definite::ErrorClass;
use crate::clients::error::ClientError;
use crate::clients::interactive::{Interactive, Session, total};
use crate::clients::protocol::Connection;
use crate::clients::store::{Request, Step, from_text, to_text};

/// Returns the connection for a workload, which uses the plain statements without `forms`.
pub(in crate::clients) async fn connect<C: Sql + 'static>(
    mut connection: C,
    forms: Option<&Forms>,
    is_pooled: bool,
) -> Result<Box<dyn Connection>, ClientError> {
    let Some(forms) = forms.cloned() else { return Ok(Interactive::boxed(SqlSession::new(connection))) };
    for setting in C::GRAMMAR.session.iter().filter(|_| !is_pooled) {
        // A compatible server may lack the setting.
        match connection.batch(setting).await {
            Err(error) if error.meaning == ErrorClass::Doubtful => return Err(ClientError::unsent(error)),
            _ => {}
        }
    }
    Ok(Interactive::boxed(Varied {
        plain: SqlSession::new(connection),
        forms,
        turn: 0,
        is_in_transaction: false,
    }))
}

struct Varied<C> {
    plain: SqlSession<C>,
    forms: Forms,
    /// The number of steps so far, so that equal ones get different forms.
    turn: u64,
    is_in_transaction: bool,
}

impl<C: Sql> Varied<C> {
    fn locate(&mut self, key: &str) -> (Row, Search) {
        self.turn += 1;
        trace::note(|| format!("-- {key}"));
        (Row::new(C::GRAMMAR, &self.forms, key), self.forms.search((key, self.turn)))
    }

    async fn select(&mut self, statement: Statement) -> Result<Vec<String>, ClientError> {
        trace::note(|| statement.for_reader());
        let parameters = Vec::from_iter(statement.parameters.iter().map(String::as_str));
        self.plain.select(&statement.for_server(C::GRAMMAR), &parameters).await
    }

    async fn change(&mut self, statement: Statement) -> Result<u64, ClientError> {
        trace::note(|| statement.for_reader());
        let parameters = Vec::from_iter(statement.parameters.iter().map(String::as_str));
        self.plain.change(&statement.for_server(C::GRAMMAR), &parameters).await
    }

    /// Returns the values of all rows that the search finds. A broken index can give several.
    async fn read(&mut self, key: &str) -> Result<Vec<String>, ClientError> {
        let (row, search) = self.locate(key);
        let rows = self.select(row.select(search, "")).await?;
        if rows.len() > 1 {
            trace::note(|| format!("-- this key has {} rows: {}", rows.len(), rows.join(" and ")));
        }
        Ok(rows)
    }

    async fn write(&mut self, key: &str, edit: Edit, value: &str) -> Result<(), ClientError> {
        let (row, search) = self.locate(key);
        let is_done = match self.forms.write((key, self.turn, value)) {
            Write::Upsert => false,
            Write::DeleteInsert if self.is_in_transaction && edit != Edit::Add => {
                self.replace(&row, search, edit, value).await?
            }
            Write::Update | Write::DeleteInsert => self.change(row.update(search, edit, value)).await? > 0,
        };
        // Below `serializable`, a statement can miss a row that another transaction is creating or replacing.
        if !is_done {
            self.change(row.upsert(edit, value)).await?;
        }
        Ok(())
    }

    /// Deletes the row and inserts it with its new value. Returns `false` if it has changed nothing.
    async fn replace(
        &mut self,
        row: &Row,
        search: Search,
        edit: Edit,
        value: &str,
    ) -> Result<bool, ClientError> {
        let mut parts = Vec::new();
        if edit == Edit::Append {
            parts = self.select(row.select(search, " FOR UPDATE")).await?;
            if parts.is_empty() {
                return Ok(false);
            }
        }
        if self.change(row.delete(search)).await? == 0 {
            return Ok(false);
        }
        parts.push(value.to_owned());
        self.change(row.insert(&parts.join(","))).await.map(|_| true)
    }
}

#[async_trait]
impl<C: Sql> Session for Varied<C> {
    async fn request(&mut self, request: Request<'_>) -> Result<Value, ClientError> {
        match request {
            Request::Read { key } => {
                let found = value_of(&self.read(key).await?);
                return Ok(if self.forms.is_counting.load(Relaxed) { total(found) } else { found });
            }
            Request::Write { key, value } => self.write(key, Edit::Replace, &to_text(value)).await?,
            Request::Increment { key, by } => {
                self.forms.is_counting.store(true, Relaxed);
                self.write(key, Edit::Add, &by.to_string()).await?;
            }
            Request::CompareAndSet { key, from, to } => {
                let (row, search) = self.locate(key);
                if self.change(row.compare_and_set(search, &to_text(from), &to_text(to))).await? == 0 {
                    return Err(ClientError::cas_mismatch());
                }
            }
            _ => return self.plain.request(request).await,
        }
        Ok(Value::Nil)
    }

    async fn begin(&mut self) -> Result<(), ClientError> {
        self.is_in_transaction = true;
        trace::note(|| "BEGIN".to_owned());
        self.plain.begin().await
    }

    async fn commit(&mut self) -> Result<(), ClientError> {
        self.is_in_transaction = false;
        trace::note(|| "COMMIT".to_owned());
        self.plain.commit().await
    }

    async fn roll_back(&mut self) -> Result<(), ClientError> {
        self.is_in_transaction = false;
        trace::note(|| "ROLLBACK".to_owned());
        self.plain.roll_back().await
    }

    async fn step(&mut self, step: Step<'_>) -> Result<Value, ClientError> {
        // A list and a register with one name are different rows.
        match step {
            Step::Read { key } => {
                let elements = self.read(&format!("list {key}")).await?.join(",");
                Ok(from_text(&format!("[{elements}]")))
            }
            Step::Append { key, element } => {
                self.write(&format!("list {key}"), Edit::Append, &to_text(element)).await.map(|()| Value::Nil)
            }
        }
    }

    async fn create(&mut self, key: &str, value: &Value) -> Result<(), ClientError> {
        let (row, _) = self.locate(key);
        self.change(row.upsert(Edit::Keep, &to_text(value))).await.map(drop)
    }

    async fn has_row(&mut self, table: usize, key: i64) -> Result<bool, ClientError> {
        self.plain.has_row(table, key).await
    }

    async fn insert_row(&mut self, table: usize, key: i64, id: i64) -> Result<(), ClientError> {
        self.plain.insert_row(table, key, id).await
    }

    fn lacks_tables(&self) -> bool {
        self.plain.lacks_tables()
    }

    async fn create_tables(&mut self) -> Result<(), ClientError> {
        self.plain.connection.create_tables(Some(&self.forms)).await
    }

    fn is_open(&self) -> bool {
        self.plain.is_open()
    }
}

/// Several rows become a list, which nobody has written, so a checker cannot take them for one of their values.
fn value_of(rows: &[String]) -> Value {
    match rows {
        [] => Value::Nil,
        [row] => from_text(row),
        several => from_text(&format!("[{}]", several.join(","))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_register_with_two_rows_has_neither_value() {
        let rows = ["1", "2"].map(str::to_owned);
        assert_eq!([0, 1, 2].map(|count| value_of(&rows[..count])), ["null", "1", "[1,2]"].map(from_text));
    }

    #[test]
    fn a_counter_or_an_account_has_the_sum_of_its_rows() {
        let rows = ["45", "43"].map(str::to_owned);
        assert_eq!(
            [0, 1, 2].map(|count| total(value_of(&rows[..count]))),
            ["null", "45", "88"].map(from_text)
        );
    }
}
