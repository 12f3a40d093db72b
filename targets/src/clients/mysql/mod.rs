//! A client for MySQL, MariaDB and Galera.

mod census;
mod definite;
mod describe;
pub(super) mod product;

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use checkers::Name;
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Error, OptsBuilder, Params, Row};
use workloads::{Capability, Op};

use super::address::host_and_port;
use super::census::Census;
use super::driver::{ANY_OR_PRIMARY, Driver, Settings, USUAL_NAME};
use super::error::ClientError;
use super::interactive;
use super::protocol::{Connection, Protocol};
use super::redis::IS_REPLICA;
use super::sql::forms::{self, Forms};
use super::sql::statements::{Edit, Grammar};
use super::sql::{self, Dialect, Sql, SqlError, schema, varied};
use super::standing::{Part, Rebuff, Standing};
use crate::types::drill::{Drill, DrillOutcome, DrillRequest};
use crate::types::{NodeStatus, ServerInfo};
use definite::ERRORS;

const DRIVER: Driver = Driver {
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
    fields: &["user", "password", "database", "isolation", forms::FIELD],
    check_field: sql::check_field,
    setup_fields: Some(&["database", forms::FIELD]),
    read_modes: ANY_OR_PRIMARY,
    // Every member of a Galera cluster accepts writes.
    reports_primary: false,
    endpoints: None,
    etcd_membership: false,
    build: |settings| Arc::new(MySql::of(settings)),
};

/// The same for servers that may be a source and its replicas.
const WITH_ROLES: Driver = Driver {
    reports_primary: true,
    build: |settings| {
        let roles = if settings.reads == "primary" { Roles::Followed } else { Roles::Reported };
        Arc::new(MySql { roles, ..MySql::of(settings) })
    },
    ..DRIVER
};

/// A forbidden database, a wrong password, a forbidden host, a login only for the socket, and plain text.
const LOGIN_ERRORS: [u16; 5] = [1044, 1045, 1130, 1698, 3159];
/// MySQL 8.4 has only the first, and versions before 8.0.22 only the second.
const REPLICA_STATUS: [&str; 2] = ["SHOW REPLICA STATUS", "SHOW SLAVE STATUS"];
/// The ids of a Galera cluster and of a replication group.
const GROUP_IDS: [&str; 2] =
    ["SHOW STATUS LIKE 'wsrep_cluster_state_uuid'", "SHOW VARIABLES LIKE 'group_replication_group_name'"];
const OWN_TABLES: &str = "SELECT table_name FROM information_schema.tables \
                          WHERE table_schema = DATABASE() AND LOCATE(?, table_name) = 1";

const NO_SUCH_DATABASE: u16 = 1049;
const NO_SUCH_TABLE: u16 = 1146;
const DEADLOCK: u16 = 1213;
const ROW_CHANGED: u16 = 1020;
const TABLE_CHANGED: u16 = 1412;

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

const GRAMMAR: Grammar = Grammar {
    key_columns: ["VARBINARY(255)", "BIGINT", "BINARY(16)"],
    keys: ["?", "CAST(? AS SIGNED)", "UNHEX(?)"],
    create_table: |table, keys| {
        format!("CREATE TABLE IF NOT EXISTS {table} ({keys}, v LONGBLOB NOT NULL, INDEX (alias))")
    },
    prune_early: None,
    on_conflict: "ON DUPLICATE KEY UPDATE",
    edited: |edit, old, new| match edit {
        Edit::Replace => new.to_owned(),
        Edit::Keep => old.to_owned(),
        Edit::Add => format!("CAST({old} AS SIGNED) + CAST({new} AS SIGNED)"),
        Edit::Append => format!("CONCAT({old}, ',', {new})"),
    },
    numbers_parameters: false,
    session: &[],
    find_index: "SELECT index_name FROM information_schema.statistics \
                 WHERE table_schema = DATABASE() AND index_name = ?",
    // The server detects no deadlock between the locks of rows and that of the table, so all clients would wait.
    before_change: &["SET SESSION lock_wait_timeout = 1"],
    change_index: |is_wanted, index, table| match is_wanted {
        true => format!("CREATE INDEX {index} ON {table} (plain)"),
        false => format!("DROP INDEX {index} ON {table}"),
    },
};

#[derive(Clone)]
struct MySql {
    user: String,
    password: Option<String>,
    database: String,
    /// The isolation level in SQL, or `None` for the server's default.
    level: Option<String>,
    forms: Option<Forms>,
    run_name: String,
    roles: Roles,
}

/// What a client makes of the difference between a source and a replica.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Roles {
    Ignored,
    /// A primary is not read-only and copies no other server. Clients only read from the others.
    Reported,
    /// Clients use only the primary.
    Followed,
}

impl Roles {
    async fn is_primary(self, connection: &mut Conn) -> Result<bool, ClientError> {
        let read_only =
            connection.query_first("SHOW VARIABLES LIKE 'read_only'").await.map_err(client_error)?;
        if read_only.and_then(|row| text(row, 1)).is_some_and(|value| value != "OFF") {
            return Ok(false);
        }
        for statement in REPLICA_STATUS.into_iter().filter(|_| self != Roles::Ignored) {
            match connection.query::<Row, _>(statement).await {
                Ok(sources) => return Ok(sources.iter().all(is_own_group)),
                Err(Error::Server(_)) => {}
                Err(error) => return Err(client_error(error)),
            }
        }
        Ok(true)
    }
}

impl MySql {
    fn of(settings: &Settings) -> Self {
        MySql {
            user: settings.get("user").unwrap_or_else(|| "root".to_owned()),
            password: settings.get("password"),
            database: settings.get("database").unwrap_or_else(|| settings.run_name()),
            level: sql::level(settings.get("isolation")),
            forms: Forms::of(settings),
            run_name: settings.run_name(),
            roles: Roles::Ignored,
        }
    }

    /// On servers that have other users, a run removes only a database with its own name.
    fn may_create_database(&self) -> bool {
        self.run_name == USUAL_NAME || self.database == self.run_name
    }

    fn quoted_database(&self) -> String {
        quoted(&self.database)
    }

    async fn dial(&self, address: &str) -> Result<Conn, Rebuff> {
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
        Conn::new(options).await.map_err(rebuff)
    }

    async fn open(&self, address: &str) -> Result<MySqlConnection, ClientError> {
        let mut connection = self.dial(address).await?;
        let is_replica = self.roles != Roles::Ignored
            && !self.roles.is_primary(&mut connection).await.map_err(ClientError::unsent)?;
        if is_replica && self.roles == Roles::Followed {
            return Err(ClientError::unsent(IS_REPLICA));
        }
        let database = self.quoted_database();
        let mut used = connection.query_drop(format!("USE {database}")).await;
        if code(used.as_ref().err()) == Some(NO_SUCH_DATABASE) && !is_replica && self.may_create_database() {
            used = connection
                .query_drop(format!("CREATE DATABASE IF NOT EXISTS {database}; USE {database}"))
                .await;
        }
        if let (Ok(()), Some(level)) = (&used, &self.level) {
            used = connection.query_drop(format!("SET SESSION TRANSACTION ISOLATION LEVEL {level}")).await;
        }
        used.map_err(|error| ClientError::unsent(client_error(error)))?;
        let is_galera = galera_state(&mut connection).await.map_err(ClientError::unsent)?.is_some();
        if is_galera && self.roles == Roles::Followed {
            // Every member is a primary, and would otherwise answer before it has applied the others' writes.
            let set = connection.query_drop("SET SESSION wsrep_sync_wait = 1").await;
            set.map_err(|error| ClientError::unsent(client_error(error)))?;
        }
        Ok(MySqlConnection { connection, is_galera, is_replica, run_name: self.run_name.clone() })
    }
}

/// Returns whether a source is the channel through which a member of a replication group has joined it.
fn is_own_group(source: &Row) -> bool {
    let channel = source.get_opt::<String, _>("Channel_Name").and_then(Result::ok);
    channel.is_some_and(|channel| channel.starts_with("group_replication"))
}

fn quoted(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// Fails at a Galera member that is not up to date.
async fn check_synced(connection: &mut Conn) -> Result<(), ClientError> {
    match galera_state(connection).await? {
        Some(state) if state != "Synced" => Err(ClientError::unsent(format!("the member is {state}"))),
        _ => Ok(()),
    }
}

async fn group_id(connection: &mut Conn) -> Result<Option<String>, ClientError> {
    for statement in GROUP_IDS {
        let row = connection.query_first(statement).await.map_err(client_error)?;
        // MariaDB without Galera reports an empty id.
        if let Some(id) = row.and_then(|row| text(row, 1)).filter(|id| !id.is_empty()) {
            return Ok(Some(id));
        }
    }
    Ok(None)
}

/// Returns a Galera member's state, or `None` for another server.
async fn galera_state(connection: &mut Conn) -> Result<Option<String>, ClientError> {
    let row = connection.query_first("SHOW STATUS LIKE 'wsrep_local_state_comment'").await;
    Ok(row.map_err(client_error)?.and_then(|row| text(row, 1)))
}

#[async_trait]
impl Protocol for MySql {
    async fn connect(&self, address: &str) -> Result<Box<dyn Connection>, ClientError> {
        varied::connect(self.open(address).await?, self.forms.as_ref(), false).await
    }

    /// Galera aborts concurrent transactions when it creates a table, so the tables precede the load.
    async fn prepare(&self, address: &str) -> Result<(), ClientError> {
        self.open(address).await?.create_tables(self.forms.as_ref()).await
    }

    async fn status(&self, address: &str) -> Result<NodeStatus, ClientError> {
        let mut connection = self.dial(address).await?;
        check_synced(&mut connection).await?;
        let primary = self.roles != Roles::Ignored && self.roles.is_primary(&mut connection).await?;
        Ok(NodeStatus { primary, term: None, leader: None, applied: None })
    }

    async fn standing(&self, address: &str) -> Result<Standing, Rebuff> {
        let mut connection = self.dial(address).await?;
        check_synced(&mut connection).await?;
        match connection.query_drop(format!("USE {}", self.quoted_database())).await {
            Err(error) if code(Some(&error)) != Some(NO_SUCH_DATABASE) => return Err(rebuff(error)),
            Err(_) if !self.may_create_database() => {
                return Err(Rebuff::Rights(format!("the database `{}` does not exist", self.database)));
            }
            _ => {}
        }
        let group = group_id(&mut connection).await?;
        Ok(match self.roles.is_primary(&mut connection).await? {
            true => Standing::in_system(group.as_deref().unwrap_or(address), Part::Writable),
            false => Standing { system: group, part: Part::Replica },
        })
    }

    async fn remove_all(&self, address: &str) -> Result<bool, ClientError> {
        let mut connection = self.dial(address).await?;
        if !self.roles.is_primary(&mut connection).await? {
            return Ok(false);
        }
        let database = self.quoted_database();
        if self.database == self.run_name {
            connection
                .query_drop(format!("DROP DATABASE IF EXISTS {database}"))
                .await
                .map_err(client_error)?;
            return Ok(true);
        }
        connection.query_drop(format!("USE {database}")).await.map_err(client_error)?;
        let prefix = format!("{}_", self.run_name);
        let rows: Vec<Row> =
            connection.exec(OWN_TABLES, parameters(&[&prefix])).await.map_err(client_error)?;
        for table in rows.into_iter().filter_map(|row| text(row, 0)) {
            connection
                .query_drop(format!("DROP TABLE IF EXISTS {}", quoted(&table)))
                .await
                .map_err(client_error)?;
        }
        Ok(true)
    }

    async fn describe(&self, address: &str) -> Option<ServerInfo> {
        let mut connection = self.dial(address).await.ok()?;
        let version = text(connection.query_first("SELECT version()").await.ok()??, 0)?;
        let server = describe::server(&version);
        Some(ServerInfo { role: galera_state(&mut connection).await.ok()?, ..server })
    }

    async fn census(&self, address: &str) -> Result<Option<Box<dyn Census>>, ClientError> {
        Ok(Some(Box::new(self.dial(address).await?)))
    }

    async fn settings(&self, address: &str) -> Option<BTreeMap<String, String>> {
        let mut connection = self.dial(address).await.ok()?;
        let rows: Vec<Row> = connection.query("SHOW GLOBAL VARIABLES").await.ok()?;
        Some(rows.into_iter().filter_map(|row| text(row.clone(), 0).zip(text(row, 1))).collect())
    }

    fn replica_reads(&self) -> Option<Arc<dyn Protocol>> {
        let roles = if self.roles == Roles::Ignored { Roles::Ignored } else { Roles::Reported };
        Some(Arc::new(MySql { roles, ..self.clone() }))
    }

    fn drills(&self) -> &'static [Drill] {
        if self.forms.is_some() { &[schema::DRILL] } else { &[] }
    }

    async fn drill(&self, request: &DrillRequest, servers: &[(Name, String)]) -> DrillOutcome {
        let Some(forms) = &self.forms else { return request.unsupported() };
        schema::drill(request, servers, forms, &self.run_name, |address| self.open(address)).await
    }

    fn supports_custom(&self, op: &Op) -> bool {
        interactive::supports(op)
    }
}

struct MySqlConnection {
    connection: Conn,
    is_galera: bool,
    /// Whether the server was a replica when it was last asked.
    is_replica: bool,
    run_name: String,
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
    const GRAMMAR: &'static Grammar = &GRAMMAR;

    async fn select(&mut self, statement: &str, texts: &[&str]) -> Result<Vec<String>, SqlError> {
        let statement = sql::for_run(statement, &self.run_name);
        let rows: Result<Vec<Row>, _> = self.connection.exec(statement.as_ref(), parameters(texts)).await;
        Ok(self.checked(rows).await?.into_iter().map(|row| text(row, 0).unwrap_or_default()).collect())
    }

    async fn change(&mut self, statement: &str, texts: &[&str]) -> Result<u64, SqlError> {
        self.check_writable().await.map_err(|error| SqlError { error, lacks_table: false })?;
        let statement = sql::for_run(statement, &self.run_name);
        let done = self.connection.exec_drop(statement.as_ref(), parameters(texts)).await;
        self.checked(done).await.map(|()| self.connection.affected_rows())
    }

    async fn batch(&mut self, statements: &str) -> Result<(), ClientError> {
        let statements = sql::for_run(statements, &self.run_name);
        let done = self.connection.query_drop(statements.as_ref()).await;
        self.checked(done).await.map_err(|failure| failure.error)
    }

    /// A replica would accept the changes of root even if it is read-only, and its replication would then fail.
    async fn check_writable(&mut self) -> Result<(), ClientError> {
        if self.is_replica {
            // A promotion keeps the connections.
            let is_primary = Roles::Reported.is_primary(&mut self.connection).await;
            self.is_replica = !is_primary.map_err(ClientError::unsent)?;
        }
        if self.is_replica { Err(ClientError::unsent(IS_REPLICA)) } else { Ok(()) }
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

fn rebuff(error: Error) -> Rebuff {
    match error {
        Error::Server(error) if LOGIN_ERRORS.contains(&error.code) => {
            Rebuff::Login(format!("{} (error {})", error.message, error.code))
        }
        other => client_error(other).into(),
    }
}

fn client_error(error: Error) -> ClientError {
    match error {
        Error::Server(error) => ClientError::numbered(ERRORS, error.code.into(), &error.message)
            .contention_if([ROW_CHANGED, TABLE_CHANGED, DEADLOCK].contains(&error.code)),
        Error::Io(error) => ClientError::unanswered(error),
        other => ClientError::unanswered(other),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clients::driver::RUN_NAME;

    #[test]
    fn on_shared_servers_only_the_database_of_the_run_is_created() {
        let may_create = |fields: &[(&'static str, &str)]| {
            let fields = fields.iter().map(|(name, value)| (*name, (*value).to_owned())).collect();
            MySql::of(&Settings { fields, reads: "any" }).may_create_database()
        };
        assert!(may_create(&[("database", "shop")]));
        assert!(may_create(&[(RUN_NAME, "stormglass_1f3a")]));
        assert!(!may_create(&[(RUN_NAME, "stormglass_1f3a"), ("database", "shop")]));
    }
}
