//! The `[client]` table of a target file.

use std::sync::Arc;

use super::fields::{Field, FileError, Text};
use super::http::{Http, Rules};
use super::probes::Primary;
use super::template::{Scope, Templates};
use crate::clients::etcd::Etcd;
use crate::clients::postgres::{Postgres, PrimaryOnly};
use crate::clients::redis::Redis;
use crate::clients::store::Protocol;
use crate::clients::store_client::Route;
use crate::clients::zookeeper::ZooKeeper;
use crate::endpoints;

/// The parsed `[client]` table.
#[derive(Debug)]
pub struct ClientDefinition {
    /// The address at which clients reach a node.
    pub address: Text,
    /// The route to use unless `reads = "primary"`.
    route: Route,
    /// `any` or `primary`, for the protocols that have no kinds of read of their own.
    reads_from: Option<Text>,
    speaks: Speaks,
}

#[derive(Debug)]
enum Speaks {
    Redis { user: Option<Text>, password: Option<Text>, prefix: Option<Text> },
    Etcd { prefix: Option<Text>, reads: Option<Text> },
    Postgres { user: Option<Text>, password: Option<Text>, database: Option<Text> },
    ZooKeeper { reads: Option<Text> },
    Http(Arc<Rules>),
    Program { command: Vec<Text>, cas: bool },
}

#[derive(Clone, Copy)]
enum Kind {
    Redis,
    Etcd,
    Postgres,
    ZooKeeper,
    Http,
    Program,
}

/// What stands for each protocol.
const PROTOCOLS: &[(&str, Kind)] = &[
    ("redis", Kind::Redis),
    ("etcd", Kind::Etcd),
    ("postgres", Kind::Postgres),
    ("zookeeper", Kind::ZooKeeper),
    ("http", Kind::Http),
    ("json-lines", Kind::Program),
];

impl ClientDefinition {
    /// Parses `[client]`.
    pub fn read(field: &Field) -> Result<Self, FileError> {
        let table = field.table()?;
        let protocol =
            table.required("protocol", "one of redis, etcd, postgres, zookeeper, http, json-lines")?;
        let protocol = protocol.one_of(PROTOCOLS)?;
        let own: &[&str] = match protocol {
            Kind::Redis => &["anywhere", "user", "password", "prefix"],
            Kind::Etcd => &["anywhere", "prefix"],
            Kind::Postgres => &["anywhere", "user", "password", "database"],
            Kind::ZooKeeper => &["anywhere"],
            Kind::Http => &["anywhere", "read", "write", "cas", "add", "elements"],
            Kind::Program => &["command", "cas"],
        };
        table.reject_unknown(&[&["protocol", "address"], own, &["reads"]].concat())?;
        let text = |name| table.text(name);
        let speaks = match protocol {
            Kind::Redis => {
                Speaks::Redis { user: text("user")?, password: text("password")?, prefix: text("prefix")? }
            }
            Kind::Etcd => Speaks::Etcd { prefix: text("prefix")?, reads: text("reads")? },
            Kind::Postgres => Speaks::Postgres {
                user: text("user")?,
                password: text("password")?,
                database: text("database")?,
            },
            Kind::ZooKeeper => Speaks::ZooKeeper { reads: text("reads")? },
            Kind::Http => Speaks::Http(Arc::new(Rules::read(&table)?)),
            Kind::Program => Speaks::Program {
                command: table
                    .required("command", "set it to the client program and its arguments")?
                    .texts()?,
                cas: table.field("cas").map_or(Ok(true), |field| field.flag())?,
            },
        };
        let address = table.required("address", "for example \"{{ node.client_ip }}:6379\"")?.text()?;
        let route = if table.flag("anywhere")? { Route::Anywhere } else { Route::Home };
        let reads_from = text("reads")?.filter(|_| !matches!(protocol, Kind::Etcd | Kind::ZooKeeper));
        Ok(ClientDefinition { address, route, reads_from, speaks })
    }

    fn reads_primary(&self, templates: &Templates, scope: &Scope) -> Result<bool, FileError> {
        let given = self.reads_from.as_ref().map(|text| templates.render(text, scope)).transpose()?;
        kind_of_read(&self.reads_from, given, ["any", "primary"])
    }

    /// Returns how a client chooses its node.
    pub fn route(&self, templates: &Templates, scope: &Scope) -> Result<Route, FileError> {
        Ok(match (self.reads_primary(templates, scope)?, self.reports_primary()) {
            (false, _) => self.route,
            (true, true) => Route::Primary,
            // A `PrimaryClient` chooses the node.
            (true, false) => Route::Home,
        })
    }

    /// Returns `primary` if clients need it to choose their node.
    ///
    /// # Errors
    /// Fails if `[primary]` is needed but missing, or if `reads` is invalid.
    pub fn role_probe<'p>(
        &self,
        primary: Option<&'p Arc<Primary>>,
        templates: &Templates,
        scope: &Scope,
    ) -> Result<Option<&'p Arc<Primary>>, FileError> {
        let required = self.reads_primary(templates, scope)? && !self.reports_primary();
        let Some(reads) = self.reads_from.as_ref().filter(|_| required) else { return Ok(None) };
        let missing = "this protocol cannot tell which node is primary; add a [primary] table";
        primary.map(Some).ok_or_else(|| reads.location.error(missing))
    }

    /// Returns the workloads that the protocol supports.
    pub fn workloads(&self) -> Vec<&'static str> {
        match &self.speaks {
            Speaks::Http(rules) => rules.workloads(),
            Speaks::Redis { .. } => vec!["register", "set", "counter", "queue", "append", "convergence"],
            Speaks::Etcd { .. } => {
                vec!["register", "set", "counter", "append", "watch", "lock", "locks", "election"]
            }
            Speaks::Postgres { .. } => vec!["register", "set", "counter", "lock", "locks"],
            Speaks::ZooKeeper { .. } => vec!["register", "set", "counter", "lock", "locks", "election"],
            Speaks::Program { .. } => vec!["register", "set"],
        }
    }

    pub(super) fn is_program(&self) -> bool {
        matches!(self.speaks, Speaks::Program { .. })
    }

    /// Returns whether the protocol can report which node is primary.
    pub fn reports_primary(&self) -> bool {
        !matches!(self.speaks, Speaks::Http(_) | Speaks::Program { .. })
    }

    /// Returns whether the client supports compare-and-set.
    pub fn compares_and_sets(&self) -> bool {
        match &self.speaks {
            Speaks::Http(rules) => rules.compares_and_sets(),
            Speaks::Program { cas, .. } => *cas,
            _ => true,
        }
    }

    /// Returns the protocol to use with `--endpoint`, if that is supported.
    pub fn elsewhere(&self) -> Option<endpoints::Kind> {
        match &self.speaks {
            Speaks::Redis { .. } => Some(endpoints::Kind::Redis),
            Speaks::Etcd { .. } => Some(endpoints::Kind::Etcd),
            _ => None,
        }
    }

    /// Returns whether the protocol can add and remove cluster members.
    pub fn changes_members(&self) -> bool {
        matches!(self.speaks, Speaks::Etcd { .. })
    }

    /// Renders the client's settings for one node.
    pub fn transport(&self, templates: &Arc<Templates>, scope: &Scope) -> Result<Transport, FileError> {
        let text = |text: &Option<Text>| text.as_ref().map(|text| templates.render(text, scope)).transpose();
        let primaries_only = self.reads_primary(templates, scope)?;
        Ok(Transport::Store(match &self.speaks {
            Speaks::Redis { user, password, prefix } => Arc::new(Redis {
                user: text(user)?,
                password: text(password)?,
                prefix: text(prefix)?.unwrap_or_default(),
                primaries_only,
                ..Redis::default()
            }),
            Speaks::Etcd { prefix, reads } => Arc::new(Etcd {
                prefix: text(prefix)?.unwrap_or_default(),
                serializable_reads: kind_of_read(reads, text(reads)?, ["linearizable", "serializable"])?,
                ..Etcd::default()
            }),
            Speaks::ZooKeeper { reads } => {
                Arc::new(ZooKeeper { sync: kind_of_read(reads, text(reads)?, ["plain", "sync"])? })
            }
            Speaks::Postgres { user, password, database } => {
                let default = Postgres::default();
                let postgres = Postgres {
                    user: text(user)?.unwrap_or(default.user),
                    password: text(password)?,
                    database: text(database)?.unwrap_or(default.database),
                };
                if primaries_only { Arc::new(PrimaryOnly(postgres)) } else { Arc::new(postgres) }
            }
            Speaks::Http(rules) => Arc::new(Http {
                rules: Arc::clone(rules),
                templates: Arc::clone(templates),
                scope: scope.clone(),
            }),
            Speaks::Program { command, .. } => {
                return Ok(Transport::Program(templates.render_all(command, scope)?));
            }
        }))
    }

    /// Checks every template except the address for one node.
    pub fn check(&self, templates: &Arc<Templates>, scope: &Scope) -> Result<(), FileError> {
        self.transport(templates, scope)?;
        match &self.speaks {
            Speaks::Http(rules) => rules.check(templates, scope),
            _ => Ok(()),
        }
    }
}

/// Whether reads are of the second kind; of the first if nothing is said.
fn kind_of_read(field: &Option<Text>, given: Option<String>, kinds: [&str; 2]) -> Result<bool, FileError> {
    match (field, given) {
        (Some(field), Some(other)) if !kinds.contains(&other.as_str()) => {
            let known = kinds.join(", ");
            Err(field.location.error(format!("`{other}` is no kind of read; there are: {known}")))
        }
        (_, given) => Ok(given.as_deref() == Some(kinds[1])),
    }
}

/// How operations reach a node.
pub enum Transport {
    /// Through a built-in protocol.
    Store(Arc<dyn Protocol>),
    /// Through a client program with this command line.
    Program(Vec<String>),
}
