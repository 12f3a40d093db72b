//! A client for PostgreSQL and compatible servers. One table holds the registers and another the set.
//!
//! Each request is a single statement in its own transaction.

pub mod lock;

use std::sync::Arc;

use async_trait::async_trait;
use checkers::Value;
use tokio::task::JoinHandle;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Client, Config, NoTls, Row};
use workloads::Capability;

use super::definite::ClientError;
use super::driver::{ANY_OR_PRIMARY, Driver};
use super::store::{Connection, Protocol, Request, from_text, to_text};
use crate::clients::lock_service::LockService;
use crate::target::{NodeStatus, ServerInfo};
use lock::RowLock;

pub(crate) const DRIVER: Driver = Driver {
    name: "postgres",
    capabilities: &[
        Capability::Registers,
        Capability::Set,
        Capability::Counters,
        Capability::Lock,
        Capability::NamedLocks,
    ],
    fields: &["user", "password", "database"],
    read_modes: ANY_OR_PRIMARY,
    endpoints: None,
    etcd_membership: false,
    build: |settings| {
        let default = Postgres::default();
        let postgres = Postgres {
            user: settings.get("user").unwrap_or(default.user),
            password: settings.get("password"),
            database: settings.get("database").unwrap_or(default.database),
        };
        if settings.reads == "primary" { Arc::new(PrimaryOnly(postgres)) } else { Arc::new(postgres) }
    },
};

const TABLES: &str = "CREATE TABLE IF NOT EXISTS stormglass_register (key text PRIMARY KEY, value text NOT NULL); \
                      CREATE TABLE IF NOT EXISTS stormglass_set (element text PRIMARY KEY)";
const READ: &str = "SELECT value FROM stormglass_register WHERE key = $1";
const WRITE: &str = "INSERT INTO stormglass_register (key, value) VALUES ($1, $2) \
                     ON CONFLICT (key) DO UPDATE SET value = excluded.value";
const COMPARE_AND_SET: &str = "UPDATE stormglass_register SET value = $3 WHERE key = $1 AND value = $2";
const INCREMENT: &str = "INSERT INTO stormglass_register (key, value) VALUES ($1, $2) ON CONFLICT (key) DO \
                         UPDATE SET value = stormglass_register.value::bigint + excluded.value::bigint";
const ADD: &str = "INSERT INTO stormglass_set (element) VALUES ($1) ON CONFLICT DO NOTHING";
const ELEMENTS: &str = "SELECT element FROM stormglass_set";

/// The configuration of a PostgreSQL client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Postgres {
    /// The role to log in as.
    pub user: String,
    /// The role's password, if the server requires one.
    pub password: Option<String>,
    /// The name of the database to connect to.
    pub database: String,
}

impl Default for Postgres {
    fn default() -> Self {
        Postgres { user: "postgres".to_owned(), password: None, database: "postgres".to_owned() }
    }
}

#[async_trait]
impl Protocol for Postgres {
    async fn connect(&self, address: &str) -> Result<Box<dyn Connection>, ClientError> {
        Ok(Box::new(self.dial(address).await?))
    }

    async fn describe(&self, address: &str) -> Option<ServerInfo> {
        let connection = self.dial(address).await.ok()?;
        let rows = connection.client.query_typed("SELECT version()", &[]).await.ok()?;
        let server = super::describe::postgres(rows.first()?.try_get(0).ok()?)?;
        Some(server.with_role(if connection.is_primary().await.ok()? { "primary" } else { "standby" }))
    }

    /// A server is primary unless it is in recovery.
    async fn status(&self, address: &str) -> Result<NodeStatus, ClientError> {
        let primary = self.dial(address).await?.is_primary().await?;
        Ok(NodeStatus { primary, term: None, leader: None, applied: None })
    }

    fn lock(&self, address: &str, name: &str) -> Option<Box<dyn LockService>> {
        Some(Box::new(RowLock::new(address, name, self.clone())))
    }
}

/// A PostgreSQL client that never uses standbys.
struct PrimaryOnly(Postgres);

#[async_trait]
impl Protocol for PrimaryOnly {
    /// One check per connection is enough: a primary must restart to become a standby.
    async fn connect(&self, address: &str) -> Result<Box<dyn Connection>, ClientError> {
        let connection = self.0.dial(address).await?;
        if !connection.is_primary().await.map_err(ClientError::unsent)? {
            return Err(ClientError::unsent("the server is a standby"));
        }
        Ok(Box::new(connection))
    }

    async fn describe(&self, address: &str) -> Option<ServerInfo> {
        self.0.describe(address).await
    }

    async fn status(&self, address: &str) -> Result<NodeStatus, ClientError> {
        self.0.status(address).await
    }

    fn lock(&self, address: &str, name: &str) -> Option<Box<dyn LockService>> {
        self.0.lock(address, name)
    }
}

impl Postgres {
    async fn dial(&self, address: &str) -> Result<PostgresConnection, ClientError> {
        let (host, port) = address
            .rsplit_once(':')
            .and_then(|(host, port)| Some((host.trim_matches(['[', ']']), port.parse().ok()?)))
            .ok_or_else(|| ClientError::unsent(format!("invalid address `{address}`; expected HOST:PORT")))?;
        let mut config = Config::new();
        config.host(host).port(port).user(&self.user).dbname(&self.database).application_name("stormglass");
        if let Some(password) = &self.password {
            config.password(password);
        }
        let (client, connection) =
            config.connect(NoTls).await.map_err(|e| ClientError::unsent(client_error(e)))?;
        let driver = tokio::spawn(async move {
            // A connection error surfaces in the next request.
            let _ = connection.await;
        });
        Ok(PostgresConnection { client, driver })
    }
}

struct PostgresConnection {
    client: Client,
    /// The task that performs the connection's I/O. It is aborted on drop.
    driver: JoinHandle<()>,
}

impl Drop for PostgresConnection {
    fn drop(&mut self) {
        self.driver.abort();
    }
}

#[async_trait]
impl Connection for PostgresConnection {
    async fn perform(&mut self, request: Request<'_>) -> Result<Value, ClientError> {
        let mut done = self.attempt(request).await;
        // The tables are created on first use.
        if let Err(error) = &done
            && error.code() == Some(&SqlState::UNDEFINED_TABLE)
        {
            let created = self.client.batch_execute(TABLES).await;
            if let Err(error) = created
                && !is_concurrent_creation(&error)
            {
                return Err(ClientError::unsent(client_error(error)));
            }
            done = self.attempt(request).await;
        }
        done.map_err(client_error)?
    }

    fn is_open(&self) -> bool {
        !self.client.is_closed()
    }
}

impl PostgresConnection {
    async fn is_primary(&self) -> Result<bool, ClientError> {
        let rows =
            self.client.query_typed("SELECT NOT pg_is_in_recovery()", &[]).await.map_err(client_error)?;
        Ok(rows.first().and_then(|row| row.try_get(0).ok()).unwrap_or(false))
    }

    /// Runs the statement for a request. The outer error is a database error, which the caller may retry.
    async fn attempt(
        &self,
        request: Request<'_>,
    ) -> Result<Result<Value, ClientError>, tokio_postgres::Error> {
        let text = |row: &Row| row.try_get::<_, &str>(0).map(from_text);
        let changed = match request {
            Request::Read { key } => {
                let rows = self.client.query_typed(READ, &texts(&[key])).await?;
                return Ok(Ok(rows.first().map(text).transpose()?.unwrap_or_default()));
            }
            Request::Elements => {
                let rows = self.client.query_typed(ELEMENTS, &[]).await?;
                return Ok(Ok(Value::from(rows.iter().map(text).collect::<Result<Vec<_>, _>>()?)));
            }
            Request::Write { key, value } => {
                self.client.execute_typed(WRITE, &texts(&[key, &to_text(value)])).await?
            }
            Request::CompareAndSet { key, from, to } => {
                let (from, to) = (to_text(from), to_text(to));
                self.client.execute_typed(COMPARE_AND_SET, &texts(&[key, &from, &to])).await?
            }
            Request::Increment { key, by } => {
                self.client.execute_typed(INCREMENT, &texts(&[key, &by.to_string()])).await?
            }
            // Adding an existing element changes no row, but still succeeds.
            Request::Add { element } => {
                self.client.execute_typed(ADD, &texts(&[&to_text(element)])).await?;
                1
            }
            _ => return Ok(Err(request.unsupported())),
        };
        Ok((changed > 0).then_some(Value::Nil).ok_or_else(ClientError::cas_mismatch))
    }
}

/// Types each query parameter as `TEXT`.
fn texts<'a>(arguments: &'a [&'a str]) -> Vec<(&'a (dyn ToSql + Sync), Type)> {
    arguments.iter().map(|argument| (argument as &(dyn ToSql + Sync), Type::TEXT)).collect()
}

/// Returns whether `CREATE TABLE` failed only because another client created the table concurrently.
fn is_concurrent_creation(error: &tokio_postgres::Error) -> bool {
    [Some(&SqlState::UNIQUE_VIOLATION), Some(&SqlState::DUPLICATE_TABLE)].contains(&error.code())
}

fn client_error(error: tokio_postgres::Error) -> ClientError {
    match error.as_db_error() {
        Some(error) => ClientError::postgres(error.code().code(), error.message()),
        // The error's own message omits the cause.
        None => match std::error::Error::source(&error) {
            Some(cause) => ClientError::unanswered(format!("{error}: {cause}")),
            None => ClientError::unanswered(error),
        },
    }
}
