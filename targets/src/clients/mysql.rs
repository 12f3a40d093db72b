//! A client for MySQL, MariaDB and Galera.

use std::sync::Arc;

use async_trait::async_trait;
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Error, OptsBuilder, Params, Row};
use workloads::{Capability, Op};

use super::address::host_and_port;
use super::definite::MYSQL;
use super::driver::{ANY_OR_PRIMARY, Driver};
use super::error::ClientError;
use super::interactive::{self, Interactive};
use super::protocol::{Connection, Protocol};
use super::sql::{self, Dialect, Sql, SqlError, SqlSession};
use crate::types::{NodeStatus, ServerInfo};

pub(crate) const DRIVER: Driver = Driver {
    name: "mysql",
    capabilities: &[
        Capability::Transactions,
        Capability::RegisterTransactions,
        Capability::ConditionalInserts,
        Capability::Accounts,
        Capability::Registers,
        Capability::Set,
        Capability::Counters,
        Capability::ReplicaReads,
    ],
    fields: &["user", "password", "database", "isolation"],
    check_field: sql::check_field,
    setup_fields: Some(&["database"]),
    read_modes: ANY_OR_PRIMARY,
    // Every member of a Galera cluster accepts writes.
    reports_primary: false,
    endpoints: None,
    etcd_membership: false,
    build: |settings| {
        Arc::new(MySql {
            user: settings.get("user").unwrap_or_else(|| "root".to_owned()),
            password: settings.get("password"),
            database: settings.get("database").unwrap_or_else(|| "stormglass".to_owned()),
            level: sql::level(settings.get("isolation")),
        })
    },
};

const NO_SUCH_DATABASE: u16 = 1049;
const NO_SUCH_TABLE: u16 = 1146;
const DEADLOCK: u16 = 1213;
const ROW_CHANGED: u16 = 1020;

/// The columns are binary, because the default collations ignore case.
const DIALECT: Dialect = Dialect {
    tables: "CREATE TABLE IF NOT EXISTS stormglass_register (k VARBINARY(255) PRIMARY KEY, v BLOB NOT NULL); \
             CREATE TABLE IF NOT EXISTS stormglass_set (element VARBINARY(255) PRIMARY KEY); \
             CREATE TABLE IF NOT EXISTS stormglass_list (k VARBINARY(255) PRIMARY KEY, v LONGBLOB NOT NULL); \
             CREATE TABLE IF NOT EXISTS stormglass_table0 (id BIGINT PRIMARY KEY, k BIGINT, INDEX (k)); \
             CREATE TABLE IF NOT EXISTS stormglass_table1 (id BIGINT PRIMARY KEY, k BIGINT, INDEX (k))",
    read: "SELECT v FROM stormglass_register WHERE k = ?",
    write: "INSERT INTO stormglass_register VALUES (?, ?) ON DUPLICATE KEY UPDATE v = VALUES(v)",
    create: "INSERT INTO stormglass_register VALUES (?, ?) ON DUPLICATE KEY UPDATE v = v",
    compare_and_set: "UPDATE stormglass_register SET v = ? WHERE k = ? AND v = ?",
    increment: "INSERT INTO stormglass_register VALUES (?, ?) \
                ON DUPLICATE KEY UPDATE v = CAST(v AS SIGNED) + CAST(VALUES(v) AS SIGNED)",
    add: "INSERT INTO stormglass_set VALUES (?) ON DUPLICATE KEY UPDATE element = element",
    elements: "SELECT element FROM stormglass_set",
    read_list: "SELECT v FROM stormglass_list WHERE k = ?",
    append: "INSERT INTO stormglass_list VALUES (?, ?) ON DUPLICATE KEY UPDATE v = CONCAT(v, ',', VALUES(v))",
    find_row: [
        "SELECT CAST(id AS CHAR) FROM stormglass_table0 WHERE k = ?",
        "SELECT CAST(id AS CHAR) FROM stormglass_table1 WHERE k = ?",
    ],
    insert_row: [
        "INSERT INTO stormglass_table0 VALUES (?, ?)",
        "INSERT INTO stormglass_table1 VALUES (?, ?)",
    ],
};

#[derive(Clone)]
struct MySql {
    user: String,
    password: Option<String>,
    database: String,
    /// The isolation level in SQL, or `None` for the server's default.
    level: Option<String>,
}

impl MySql {
    async fn dial(&self, address: &str) -> Result<Conn, ClientError> {
        let address = super::socket::address_for_driver(address).await?;
        let (host, port) = host_and_port(&address)?;
        let options = OptsBuilder::default()
            .ip_or_hostname(host)
            .tcp_port(port)
            .user(Some(&self.user))
            .pass(self.password.as_ref())
            // The driver would switch to the server's Unix socket, which network faults do not reach.
            .prefer_socket(false)
            // A compare-and-set that writes the same value has still succeeded.
            .client_found_rows(true);
        Conn::new(options).await.map_err(|error| ClientError::unsent(client_error(error)))
    }

    async fn open(&self, address: &str) -> Result<MySqlConnection, ClientError> {
        let mut connection = self.dial(address).await?;
        let database = format!("`{}`", self.database.replace('`', "``"));
        let mut used = connection.query_drop(format!("USE {database}")).await;
        if code(used.as_ref().err()) == Some(NO_SUCH_DATABASE) {
            used = connection
                .query_drop(format!("CREATE DATABASE IF NOT EXISTS {database}; USE {database}"))
                .await;
        }
        if let (Ok(()), Some(level)) = (&used, &self.level) {
            used = connection.query_drop(format!("SET SESSION TRANSACTION ISOLATION LEVEL {level}")).await;
        }
        used.map_err(|error| ClientError::unsent(client_error(error)))?;
        let is_galera = galera_state(&mut connection).await.map_err(ClientError::unsent)?.is_some();
        Ok(MySqlConnection { connection, is_galera })
    }
}

/// Returns a Galera member's state, or `None` for another server.
async fn galera_state(connection: &mut Conn) -> Result<Option<String>, ClientError> {
    let row = connection.query_first("SHOW STATUS LIKE 'wsrep_local_state_comment'").await;
    Ok(row.map_err(client_error)?.and_then(|row| text(row, 1)))
}

#[async_trait]
impl Protocol for MySql {
    async fn connect(&self, address: &str) -> Result<Box<dyn Connection>, ClientError> {
        Ok(Interactive::boxed(SqlSession::new(self.open(address).await?)))
    }

    /// Galera aborts concurrent transactions when it creates a table, so the tables precede the load.
    async fn prepare(&self, address: &str) -> Result<(), ClientError> {
        self.open(address).await?.batch(DIALECT.tables).await
    }

    async fn status(&self, address: &str) -> Result<NodeStatus, ClientError> {
        match galera_state(&mut self.dial(address).await?).await? {
            Some(state) if state != "Synced" => Err(ClientError::unsent(format!("the member is {state}"))),
            _ => Ok(NodeStatus { primary: false, term: None, leader: None, applied: None }),
        }
    }

    async fn describe(&self, address: &str) -> Option<ServerInfo> {
        let mut connection = self.dial(address).await.ok()?;
        let version = text(connection.query_first("SELECT version()").await.ok()??, 0)?;
        let server = super::describe::mysql(&version);
        Some(ServerInfo { role: galera_state(&mut connection).await.ok()?, ..server })
    }

    fn replica_reads(&self) -> Option<Arc<dyn Protocol>> {
        Some(Arc::new(self.clone()))
    }

    fn supports_custom(&self, op: &Op) -> bool {
        interactive::supports(op)
    }
}

struct MySqlConnection {
    connection: Conn,
    is_galera: bool,
}

impl MySqlConnection {
    async fn checked<T>(&mut self, result: Result<T, Error>) -> Result<T, SqlError> {
        let error = match result {
            Ok(value) => return Ok(value),
            Err(error) => error,
        };
        let (number, mut error) = (code(Some(&error)), client_error(error));
        // A member that loses its quorum can report a deadlock for a commit that the others have received.
        if self.is_galera && number == Some(DEADLOCK) {
            let row = self.connection.query_first("SHOW STATUS LIKE 'wsrep_cluster_status'").await;
            if row.ok().flatten().and_then(|row| text(row, 1)).is_none_or(|status| status != "Primary") {
                error = ClientError::unanswered(format!("the member has no quorum: {error}"));
            }
        }
        Err(SqlError { error, lacks_table: number == Some(NO_SUCH_TABLE) })
    }
}

#[async_trait]
impl Sql for MySqlConnection {
    const DIALECT: Dialect = DIALECT;

    async fn select(&mut self, statement: &'static str, texts: &[&str]) -> Result<Vec<String>, SqlError> {
        let rows: Result<Vec<Row>, _> = self.connection.exec(statement, parameters(texts)).await;
        Ok(self.checked(rows).await?.into_iter().map(|row| text(row, 0).unwrap_or_default()).collect())
    }

    async fn change(&mut self, statement: &'static str, texts: &[&str]) -> Result<u64, SqlError> {
        let done = self.connection.exec_drop(statement, parameters(texts)).await;
        self.checked(done).await.map(|()| self.connection.affected_rows())
    }

    async fn batch(&mut self, statements: &str) -> Result<(), ClientError> {
        let done = self.connection.query_drop(statements).await;
        self.checked(done).await.map_err(|failure| failure.error)
    }

    fn is_connected(&self) -> bool {
        !self.connection.is_disconnected()
    }
}

fn parameters(texts: &[&str]) -> Params {
    match texts {
        [] => Params::Empty,
        _ => Params::Positional(texts.iter().map(|&text| text.into()).collect()),
    }
}

fn text(mut row: Row, column: usize) -> Option<String> {
    let bytes: Vec<u8> = row.take_opt(column)?.ok()?;
    Some(String::from_utf8_lossy(&bytes).into_owned())
}

fn code(error: Option<&Error>) -> Option<u16> {
    if let Some(Error::Server(error)) = error { Some(error.code) } else { None }
}

fn client_error(error: Error) -> ClientError {
    match error {
        Error::Server(error) => ClientError::numbered(MYSQL, error.code.into(), &error.message)
            .contention_if([ROW_CHANGED, DEADLOCK].contains(&error.code)),
        Error::Io(error) => ClientError::unanswered(error),
        other => ClientError::unanswered(other),
    }
}
