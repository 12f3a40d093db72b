//! A lock stored in a PostgreSQL row. A client acquires it by writing its name into the free row.
//!
//! The row stores an expiry time based on the server's clock. A crashed holder therefore does not block
//! other clients, but a forward clock jump frees the lock too early. The row also holds the token
//! counter. The protected resource is a row in another table.

use std::time::Duration;

use async_trait::async_trait;
use futures_util::TryFutureExt;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::{ToSql, Type};

use super::{Connector, Postgres, PostgresConnection, client_error, is_concurrent_creation};
use crate::clients::connect_limit;
use crate::clients::definite::ErrorClass;
use crate::clients::error::ClientError;
use crate::clients::lock_service::{Grant, LockService, ResourceWrite, lock_lost, stale_token};
use crate::clients::locks::whole_ms;
use crate::clients::sql::Sql;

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

const LEASE: Duration = Duration::from_secs(1);
/// The part of the lease that a client gives up in case the server's clock runs fast.
const DRIFT: Duration = Duration::from_millis(50);

/// One client's handle to a lock in PostgreSQL.
pub struct RowLock {
    address: String,
    /// The prefix of the table names.
    tables: String,
    config: Connector,
    /// `None` during a request, so that cancelling the request drops the connection.
    connection: Option<PostgresConnection>,
    /// The fencing token, while this client believes that it holds the lock.
    token: Option<i64>,
}

impl RowLock {
    /// Creates a handle to the lock `name` on the server at `address`. Each lock has its own tables.
    pub fn new(address: &str, name: &str, config: Postgres) -> Self {
        RowLock::through(address, name, Connector::of(&config))
    }

    pub(super) fn through(address: &str, name: &str, config: Connector) -> Self {
        let tables = format!("{}_{name}", config.run_name);
        RowLock { address: address.to_owned(), tables, config, connection: None, token: None }
    }

    /// Executes a statement and returns the token of the changed row, if any.
    async fn change(&mut self, statement: &str, numbers: &[i64]) -> Result<Option<i64>, ClientError> {
        let connection = match self.connection.take().filter(PostgresConnection::is_connected) {
            Some(connection) => connection,
            None => {
                let dialed = self.config.dial(&self.address).map_err(ClientError::from);
                connect_limit::within(&self.address, dialed).await?
            }
        };
        let with_table_prefix = |text: &str| text.replace("stormglass_", &self.tables);
        let statement = with_table_prefix(statement);
        let numbers: Vec<_> = numbers.iter().map(|n| (n as &(dyn ToSql + Sync), Type::INT8)).collect();
        let mut rows = connection.client.query_typed(&statement, &numbers).await;
        // The tables are created on first use.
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

#[async_trait]
impl LockService for RowLock {
    async fn acquire(&mut self) -> Result<Option<Grant>, ClientError> {
        self.token = None;
        self.token = self.change(ACQUIRE, &[whole_ms(LEASE)]).await?;
        Ok(self.token.map(|token| Grant { token, lease: LEASE - DRIFT, kept: None }))
    }

    async fn renew(&mut self) -> Result<Duration, ClientError> {
        let token = self.token.ok_or_else(lock_lost)?;
        self.change(RENEW, &[whole_ms(LEASE), token]).await?.ok_or_else(lock_lost)?;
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
