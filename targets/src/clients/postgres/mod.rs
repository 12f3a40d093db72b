//! A client for PostgreSQL and compatible servers.

mod census;
mod connector;
pub(crate) mod definite;
mod describe;
mod drills;
pub mod lock;
pub(super) mod product;

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use checkers::Name;
use tokio::task::JoinHandle;
use tokio_postgres::Client;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::{ToSql, Type};
use workloads::{Capability, Op};

use super::census::Census;
use super::driver::{ANY_OR_PRIMARY, Driver, POOLED};
use super::error::ClientError;
use super::interactive::{self, Interactive};
use super::protocol::{Connection, Protocol};
use super::sql::forms::{self, Forms};
use super::sql::statements::{Edit, Grammar};
use super::sql::{self, Dialect, Sql, SqlError, SqlSession, schema, varied};
use super::standing::{Rebuff, Standing};
use crate::clients::lock_service::LockService;
use crate::types::drill::{Drill, DrillOutcome, DrillRequest};
use crate::types::{NodeStatus, ServerInfo};
use connector::Connector;
use lock::RowLock;

const DRIVER: Driver = Driver {
    name: "postgres",
    capabilities: &[
        Capability::Registers,
        Capability::Set,
        Capability::Counters,
        Capability::Lock,
        Capability::NamedLocks,
        Capability::Transactions,
        Capability::RegisterTransactions,
        Capability::ConditionalInserts,
        Capability::Accounts,
        Capability::ReplicaReads,
    ],
    fields: &["user", "password", "database", "isolation", forms::FIELD],
    check_field: sql::check_field,
    setup_fields: None,
    reports_primary: true,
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
        let level = sql::level(settings.get("isolation"));
        Arc::new(Configured {
            postgres: Connector {
                login: postgres,
                security: settings.security(),
                run_name: settings.run_name(),
            },
            level,
            forms: Forms::of(settings),
            primary_only: settings.reads == "primary",
            is_pooled: settings.get(POOLED).is_some(),
        })
    },
};

const DIALECT: Dialect = Dialect {
    tables: "CREATE TABLE IF NOT EXISTS stormglass_register (key text PRIMARY KEY, value text NOT NULL); \
             CREATE TABLE IF NOT EXISTS stormglass_set (element text PRIMARY KEY); \
             CREATE TABLE IF NOT EXISTS stormglass_list (key text PRIMARY KEY, value text NOT NULL); \
             CREATE TABLE IF NOT EXISTS stormglass_table0 (id text PRIMARY KEY, key text, UNIQUE (key, id)); \
             CREATE TABLE IF NOT EXISTS stormglass_table1 (id text PRIMARY KEY, key text, UNIQUE (key, id))",
    read: "SELECT value FROM stormglass_register WHERE key = $1",
    write: "INSERT INTO stormglass_register (key, value) VALUES ($1, $2) \
            ON CONFLICT (key) DO UPDATE SET value = excluded.value",
    create: "INSERT INTO stormglass_register (key, value) VALUES ($1, $2) ON CONFLICT DO NOTHING",
    compare_and_set: "UPDATE stormglass_register SET value = $1 WHERE key = $2 AND value = $3",
    increment: "INSERT INTO stormglass_register (key, value) VALUES ($1, $2) ON CONFLICT (key) DO \
                UPDATE SET value = stormglass_register.value::bigint + excluded.value::bigint",
    add: "INSERT INTO stormglass_set (element) VALUES ($1) ON CONFLICT DO NOTHING",
    elements: "SELECT element FROM stormglass_set",
    read_list: "SELECT value FROM stormglass_list WHERE key = $1",
    append: "INSERT INTO stormglass_list (key, value) VALUES ($1, $2) \
             ON CONFLICT (key) DO UPDATE SET value = stormglass_list.value || ',' || excluded.value",
    find_row: [
        "SELECT id FROM stormglass_table0 WHERE key = $1",
        "SELECT id FROM stormglass_table1 WHERE key = $1",
    ],
    insert_row: [
        "INSERT INTO stormglass_table0 VALUES ($1, $2)",
        "INSERT INTO stormglass_table1 VALUES ($1, $2)",
    ],
};

const GRAMMAR: Grammar = Grammar {
    key_columns: ["text", "bigint", "uuid"],
    keys: ["?", "CAST(? AS bigint)", "CAST(? AS uuid)"],
    create_table: |table, keys| {
        format!(
            "CREATE TABLE IF NOT EXISTS {table} ({keys}, v text NOT NULL); \
             CREATE INDEX IF NOT EXISTS {table}_alias ON {table} (alias)"
        )
    },
    // A page is pruned once it is fuller than this percentage.
    prune_early: Some(|table| format!("ALTER TABLE {table} SET (fillfactor = 10)")),
    on_conflict: "ON CONFLICT (id) DO UPDATE SET",
    edited: |edit, old, new| match edit {
        Edit::Replace => new.to_owned(),
        Edit::Keep => old.to_owned(),
        Edit::Add => format!("{old}::bigint + CAST({new} AS bigint)"),
        Edit::Append => format!("{old} || ',' || {new}"),
    },
    numbers_parameters: true,
    // A scan that remains necessary then seems so costly that the server would compile it.
    session: &["SET enable_seqscan = off", "SET jit = off"],
    find_index: "SELECT indexname::text FROM pg_indexes WHERE schemaname = current_schema() AND indexname = $1",
    before_change: &[],
    change_index: |is_wanted, index, table| match is_wanted {
        true => format!("CREATE INDEX CONCURRENTLY {index} ON {table} (plain)"),
        false => format!("DROP INDEX CONCURRENTLY {index}"),
    },
};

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
        Ok(Interactive::boxed(SqlSession::new(Connector::of(self).dial(address).await?)))
    }

    async fn describe(&self, address: &str) -> Option<ServerInfo> {
        Connector::of(self).describe(address).await
    }

    async fn status(&self, address: &str) -> Result<NodeStatus, ClientError> {
        Connector::of(self).status(address).await
    }

    fn supports_custom(&self, op: &Op) -> bool {
        interactive::supports(op)
    }

    fn lock(&self, address: &str, name: &str) -> Option<Box<dyn LockService>> {
        Some(Box::new(RowLock::new(address, name, self.clone())))
    }
}

/// A PostgreSQL client with the settings of a target file.
#[derive(Clone)]
struct Configured {
    postgres: Connector,
    /// The isolation level in SQL, or `None` for the server's default.
    level: Option<String>,
    forms: Option<Forms>,
    primary_only: bool,
    /// Whether a setting of the session would miss later transactions, and reach those of other applications.
    is_pooled: bool,
}

#[async_trait]
impl Protocol for Configured {
    async fn connect(&self, address: &str) -> Result<Box<dyn Connection>, ClientError> {
        let mut connection = match self.primary_only {
            true => self.postgres.dial_primary(address).await?,
            false => self.postgres.dial(address).await?,
        };
        if self.is_pooled {
            connection.level.clone_from(&self.level);
        } else if let Some(level) = &self.level {
            let statement = format!("SET SESSION CHARACTERISTICS AS TRANSACTION ISOLATION LEVEL {level}");
            connection.batch(&statement).await.map_err(ClientError::unsent)?;
        }
        varied::connect(connection, self.forms.as_ref(), self.is_pooled).await
    }

    async fn describe(&self, address: &str) -> Option<ServerInfo> {
        self.postgres.describe(address).await
    }

    async fn status(&self, address: &str) -> Result<NodeStatus, ClientError> {
        self.postgres.status(address).await
    }

    async fn census(&self, address: &str) -> Result<Option<Box<dyn Census>>, ClientError> {
        // Every container counts as pooled, so that is no reason to skip this. A pooler shows its server's figures.
        Ok(Some(Box::new(self.postgres.dial(address).await?)))
    }

    async fn settings(&self, address: &str) -> Option<BTreeMap<String, String>> {
        self.postgres.settings(address).await
    }

    async fn standing(&self, address: &str) -> Result<Standing, Rebuff> {
        self.postgres.standing(address).await
    }

    async fn remove_all(&self, address: &str) -> Result<bool, ClientError> {
        self.postgres.drop_tables(address).await
    }

    /// A standby refuses `serializable`, which may also be the server's default.
    fn replica_reads(&self) -> Option<Arc<dyn Protocol>> {
        let level = Some("READ COMMITTED".to_owned());
        Some(Arc::new(Configured { level, primary_only: false, ..self.clone() }))
    }

    fn drills(&self) -> &'static [Drill] {
        if self.forms.is_some() {
            &[drills::CANCEL_COMMITS, schema::DRILL]
        } else {
            &[drills::CANCEL_COMMITS]
        }
    }

    async fn drill(&self, request: &DrillRequest, servers: &[(Name, String)]) -> DrillOutcome {
        let Some(forms) = self.forms.as_ref().filter(|_| request.name == schema::DRILL.name) else {
            return drills::cancel_commits(&self.postgres, servers).await;
        };
        let open = |address| self.postgres.dial_primary(address);
        schema::drill(request, servers, forms, &self.postgres.run_name, open).await
    }

    fn supports_custom(&self, op: &Op) -> bool {
        interactive::supports(op)
    }

    fn lock(&self, address: &str, name: &str) -> Option<Box<dyn LockService>> {
        Some(Box::new(RowLock::through(address, name, self.postgres.clone())))
    }
}

struct PostgresConnection {
    client: Client,
    /// The task that performs the connection's I/O. It is aborted on drop.
    driver: JoinHandle<()>,
    run_name: String,
    /// The isolation level that each transaction must state.
    level: Option<String>,
}

impl Drop for PostgresConnection {
    fn drop(&mut self) {
        self.driver.abort();
    }
}

#[async_trait]
impl Sql for PostgresConnection {
    const DIALECT: Dialect = DIALECT;
    const GRAMMAR: &'static Grammar = &GRAMMAR;

    async fn select(&mut self, statement: &str, arguments: &[&str]) -> Result<Vec<String>, SqlError> {
        let statement = sql::for_run(statement, &self.run_name);
        let rows = self.client.query_typed(&statement, &texts(arguments)).await.map_err(sql_error)?;
        rows.iter().map(|row| row.try_get(0).map_err(sql_error)).collect()
    }

    async fn change(&mut self, statement: &str, arguments: &[&str]) -> Result<u64, SqlError> {
        let statement = sql::for_run(statement, &self.run_name);
        self.client.execute_typed(&statement, &texts(arguments)).await.map_err(sql_error)
    }

    async fn batch(&mut self, statements: &str) -> Result<(), ClientError> {
        self.client.batch_execute(&sql::for_run(statements, &self.run_name)).await.map_err(client_error)
    }

    async fn begin(&mut self) -> Result<(), ClientError> {
        let level = self.level.as_ref().map(|level| format!(" ISOLATION LEVEL {level}"));
        self.batch(&format!("BEGIN{}", level.unwrap_or_default())).await
    }

    fn is_connected(&self) -> bool {
        !self.client.is_closed()
    }
}

impl PostgresConnection {
    async fn is_primary(&self) -> Result<bool, ClientError> {
        let rows =
            self.client.query_typed("SELECT NOT pg_is_in_recovery()", &[]).await.map_err(client_error)?;
        Ok(rows.first().and_then(|row| row.try_get(0).ok()).unwrap_or(false))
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

fn sql_error(error: tokio_postgres::Error) -> SqlError {
    SqlError { lacks_table: error.code() == Some(&SqlState::UNDEFINED_TABLE), error: client_error(error) }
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
