//! `[client]`: how the clients of a target that a file describes speak to it.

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

/// `[client]` as it is written.
#[derive(Debug)]
pub struct ClientDefinition {
    /// Where clients reach a node.
    pub address: Text,
    /// Which nodes a client asks, unless it reads from the primary only.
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
    /// Reads `[client]`.
    ///
    /// # Errors
    /// The first thing that is wrong.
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
                command: table.required("command", "the program that is the client")?.texts()?,
                cas: table.field("cas").map_or(Ok(true), |field| field.flag())?,
            },
        };
        let address = table.required("address", "such as \"{{ node.client_ip }}:6379\"")?.text()?;
        let route = if table.flag("anywhere")? { Route::Anywhere } else { Route::Home };
        let reads_from = text("reads")?.filter(|_| !matches!(protocol, Kind::Etcd | Kind::ZooKeeper));
        Ok(ClientDefinition { address, route, reads_from, speaks })
    }

    fn reads_primary(&self, templates: &Templates, scope: &Scope) -> Result<bool, FileError> {
        let given = self.reads_from.as_ref().map(|text| templates.render(text, scope)).transpose()?;
        kind_of_read(&self.reads_from, given, ["any", "primary"])
    }

    /// Which nodes a client asks.
    ///
    /// # Errors
    /// An invalid `reads`.
    pub fn route(&self, templates: &Templates, scope: &Scope) -> Result<Route, FileError> {
        Ok(match (self.reads_primary(templates, scope)?, self.reports_primary()) {
            (false, _) => self.route,
            (true, true) => Route::Primary,
            // A `PrimaryClient` chooses the node.
            (true, false) => Route::Home,
        })
    }

    /// `primary`, if clients need it to choose their node.
    ///
    /// # Errors
    /// They need it and the file lacks it; an invalid `reads`.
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

    /// The workloads that its protocol can do.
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

    /// Whether its protocol tells who is primary.
    pub fn reports_primary(&self) -> bool {
        !matches!(self.speaks, Speaks::Http(_) | Speaks::Program { .. })
    }

    /// Whether registers can be compared and set.
    pub fn compares_and_sets(&self) -> bool {
        match &self.speaks {
            Speaks::Http(rules) => rules.compares_and_sets(),
            Speaks::Program { cas, .. } => *cas,
            _ => true,
        }
    }

    /// What servers speak that are there already, if they can be spoken to without this file.
    pub fn elsewhere(&self) -> Option<endpoints::Kind> {
        match &self.speaks {
            Speaks::Redis { .. } => Some(endpoints::Kind::Redis),
            Speaks::Etcd { .. } => Some(endpoints::Kind::Etcd),
            _ => None,
        }
    }

    /// Whether its protocol can add members to a cluster, and remove them.
    pub fn changes_members(&self) -> bool {
        matches!(self.speaks, Speaks::Etcd { .. })
    }

    /// Who speaks, with the words that the scope gives.
    ///
    /// # Errors
    /// A template that is wrong.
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

    /// Everything but the address is right for a node.
    ///
    /// # Errors
    /// The first template that is wrong.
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

/// Who speaks to a node.
pub enum Transport {
    /// We, by a protocol.
    Store(Arc<dyn Protocol>),
    /// A program, started so.
    Program(Vec<String>),
}
