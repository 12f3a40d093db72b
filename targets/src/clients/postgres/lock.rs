//! A lock that is a row of a table: whoever writes its name where none is, has it.
//!
//! The row says until when, by the clock of the server; so whoever crashes is not waited for, and a clock that
//! jumps ahead gives the lock away too early. The resource is a row of another table. Tokens are counted in the
//! row of the lock.

use std::time::Duration;

use async_trait::async_trait;
use tokio::time::timeout;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::{ToSql, Type};

use super::{Postgres, PostgresConnection, client_error, is_concurrent_creation};
use crate::clients::definite::{ClientError, ErrorClass};
use crate::clients::store::Connection;
use crate::locks::{Grant, LockService, ResourceWrite, lock_lost, stale_token};

const TABLES: &str = "CREATE TABLE IF NOT EXISTS stormglass_lock \
                        (id int PRIMARY KEY, holder text, token bigint NOT NULL, until timestamptz NOT NULL); \
                      CREATE TABLE IF NOT EXISTS stormglass_resource \
                        (id int PRIMARY KEY, token bigint NOT NULL, value bigint NOT NULL); \
                      INSERT INTO stormglass_lock VALUES (1, NULL, 0, 'epoch') ON CONFLICT DO NOTHING; \
                      INSERT INTO stormglass_resource VALUES (1, 0, 0) ON CONFLICT DO NOTHING";
const ACQUIRE: &str = "UPDATE stormglass_lock SET holder = pg_backend_pid()::text, token = token + 1, \
                         until = clock_timestamp() + $1 * interval '1 ms' \
                       WHERE holder IS NULL OR until <= clock_timestamp() RETURNING token";
const RENEW: &str = "UPDATE stormglass_lock SET until = clock_timestamp() + $1 * interval '1 ms' \
                     WHERE token = $2 AND holder IS NOT NULL RETURNING token";
const RELEASE: &str = "UPDATE stormglass_lock SET holder = NULL WHERE token = $1 AND holder IS NOT NULL \
                       RETURNING token";
const WRITE: &str = "UPDATE stormglass_resource SET token = $1, value = $2 RETURNING token";
const WRITE_FENCED: &str =
    "UPDATE stormglass_resource SET token = $1, value = $2 WHERE token <= $1 RETURNING token";

/// How long the row is good for.
const LEASE: Duration = Duration::from_secs(1);
/// How much of that a client leaves to a server whose clock goes too fast.
const DRIFT: Duration = Duration::from_millis(50);
/// How long a connection may take.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);

/// A lock, for one client.
pub struct RowLock {
    address: String,
    /// How the names of its tables begin.
    tables: String,
    config: Postgres,
    /// Taken out while a request is under way, so that one that is given up takes it along.
    connection: Option<PostgresConnection>,
    /// Of the grant that we believe to have.
    token: Option<i64>,
}

impl RowLock {
    /// The lock of this name, asked for at `address`, by a client that speaks so. Its tables have the name, too.
    pub fn new(address: &str, name: &str, config: Postgres) -> Self {
        let tables = format!("stormglass_{name}");
        RowLock { address: address.to_owned(), tables, config, connection: None, token: None }
    }

    /// Executes a statement, and returns the token of the row that it changed, if it changed one.
    async fn change(&mut self, statement: &str, numbers: &[i64]) -> Result<Option<i64>, ClientError> {
        let connection = match self.connection.take().filter(PostgresConnection::is_open) {
            Some(connection) => connection,
            None => match timeout(CONNECT_TIMEOUT, self.config.dial(&self.address)).await {
                Ok(connected) => connected?,
                Err(_) => {
                    return Err(ClientError::unsent(format!("no connection to {} in time", self.address)));
                }
            },
        };
        let with_table_prefix = |text: &str| text.replace("stormglass_", &self.tables);
        let statement = with_table_prefix(statement);
        let numbers: Vec<_> = numbers.iter().map(|n| (n as &(dyn ToSql + Sync), Type::INT8)).collect();
        let mut rows = connection.client.query_typed(&statement, &numbers).await;
        // The first one to come makes the tables.
        if rows.as_ref().is_err_and(|error| error.code() == Some(&SqlState::UNDEFINED_TABLE)) {
            if let Err(error) = connection.client.batch_execute(&with_table_prefix(TABLES)).await
                && !is_concurrent_creation(&error)
            {
                return Err(ClientError::unsent(client_error(error)));
            }
            rows = connection.client.query_typed(&statement, &numbers).await;
        }
        let changed = rows.map_err(client_error);
        if !matches!(&changed, Err(error) if error.meaning == ErrorClass::Doubtful) {
            self.connection = Some(connection);
        }
        changed?.first().map(|row| row.try_get(0).map_err(client_error)).transpose()
    }
}

fn ms(time: Duration) -> i64 {
    i64::try_from(time.as_millis()).unwrap_or(i64::MAX)
}

#[async_trait]
impl LockService for RowLock {
    async fn acquire(&mut self) -> Result<Option<Grant>, ClientError> {
        self.token = None;
        self.token = self.change(ACQUIRE, &[ms(LEASE)]).await?;
        Ok(self.token.map(|token| Grant { token, lease: LEASE - DRIFT, kept: None }))
    }

    async fn renew(&mut self) -> Result<Duration, ClientError> {
        let token = self.token.ok_or_else(lock_lost)?;
        self.change(RENEW, &[ms(LEASE), token]).await?.ok_or_else(lock_lost)?;
        Ok(LEASE - DRIFT)
    }

    async fn release(&mut self) -> Result<(), ClientError> {
        let token = self.token.take().ok_or_else(lock_lost)?;
        self.change(RELEASE, &[token]).await?.ok_or_else(lock_lost).map(drop)
    }

    async fn write(&mut self, write: ResourceWrite) -> Result<(), ClientError> {
        let statement = if write.fenced { WRITE_FENCED } else { WRITE };
        self.change(statement, &[write.token, write.value]).await?.ok_or_else(stale_token).map(drop)
    }
}
