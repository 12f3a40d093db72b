//! A client for MongoDB: a single server, a replica set, or the routers of a sharded cluster.

mod census;
mod definite;
mod login;
pub(super) mod product;
mod session;
mod wire;

use std::sync::Arc;

use async_trait::async_trait;
use bson::{Bson, Document, doc};
use workloads::{Capability, Op};

use super::census::Census;
use super::driver::{Driver, RUN_NAME, Security, Settings, one_of};
use super::error::ClientError;
use super::interactive::{self, Interactive, Session};
use super::protocol::{Connection, Protocol};
use super::socket::{self, Socket};
use super::standing::{Part, Rebuff, Standing};
use crate::types::{NodeStatus, ServerInfo};
use login::Login;
use session::{MongoSession, Place};
use wire::{checked, exchange, number};

const DRIVER: Driver = Driver {
    name: "mongodb",
    capabilities: &[
        Capability::Set,
        Capability::Registers,
        Capability::Counters,
        Capability::Transactions,
        Capability::RegisterTransactions,
        Capability::ConditionalInserts,
        Capability::Accounts,
        Capability::ReplicaReads,
    ],
    fields: &[
        "user",
        "password",
        "auth_database",
        "database",
        "write_concern",
        "journal",
        "read_concern",
        "members",
        "election_timeout_ms",
    ],
    check_field,
    setup_fields: Some(&["database", "members", "election_timeout_ms"]),
    read_modes: ["primary", "any"],
    reports_primary: true,
    endpoints: None,
    etcd_membership: false,
    build: |settings| {
        Arc::new(MongoDb {
            login: Login::of(settings),
            security: settings.security(),
            place: Place {
                database: settings.get("database").unwrap_or_else(|| settings.run_name()),
                prefix: settings.get(RUN_NAME).map(|name| format!("{name}_")).unwrap_or_default(),
            },
            concerns: Concerns::of(settings),
            members: settings.get("members"),
            election_timeout_ms: settings.get("election_timeout_ms").and_then(|text| text.parse().ok()),
        })
    },
};

const UNAUTHORIZED: i64 = 13;
const ALREADY_INITIALIZED: i64 = 23;

fn check_field(name: &str, value: &str) -> Result<(), String> {
    let is_count = value.parse().is_ok_and(|count: i32| count > 0);
    match name {
        "read_concern" => one_of(value, &["linearizable", "snapshot", "majority", "local"]),
        "journal" => one_of(value, &["default", "true", "false"]),
        "write_concern" if !is_count && value != "majority" => {
            Err(format!("`{value}` is not a write concern; expected majority, or a number of members from 1"))
        }
        "election_timeout_ms" if !is_count => {
            Err(format!("`{value}` is not a positive number of milliseconds"))
        }
        _ => Ok(()),
    }
}

#[derive(Clone)]
struct Concerns {
    write: Bson,
    /// The write concern's `j`. Without it, the server decides whether a write waits for the journal.
    journal: Option<bool>,
    read: String,
    /// Whether secondaries answer reads outside transactions.
    any_member: bool,
}

impl Concerns {
    fn of(settings: &Settings) -> Self {
        let members = settings.get("write_concern").and_then(|text| text.parse().ok());
        Concerns {
            write: members.map_or_else(|| "majority".into(), Bson::Int32),
            journal: settings.get("journal").and_then(|text| text.parse().ok()),
            read: settings.get("read_concern").unwrap_or_else(|| "linearizable".to_owned()),
            any_member: settings.reads == "any",
        }
    }

    fn of_writes(&self) -> Document {
        let mut concern = doc! {"w": &self.write};
        if let Some(journal) = self.journal {
            concern.insert("j", journal);
        }
        doc! {"writeConcern": concern}
    }

    fn of_reads(&self) -> Document {
        let mode = if self.any_member { "nearest" } else { "primary" };
        doc! {"readConcern": {"level": &self.read}, "$readPreference": {"mode": mode}}
    }

    /// `snapshot` is the strongest level of transactions.
    fn of_transactions(&self) -> Document {
        doc! {"level": if self.read == "linearizable" { "snapshot" } else { &self.read }}
    }
}

#[derive(Clone)]
struct MongoDb {
    login: Option<Login>,
    security: Security,
    place: Place,
    concerns: Concerns,
    /// The addresses with which to initiate the replica set, separated by commas.
    members: Option<String>,
    election_timeout_ms: Option<i32>,
}

async fn admin(socket: &mut Socket, command: &str) -> Result<Document, ClientError> {
    checked(exchange(socket, "admin", doc! {command: 1}).await?)
}

impl MongoDb {
    /// Any client may ask for the role of a server.
    async fn reach(&self, address: &str) -> Result<Socket, Rebuff> {
        socket::reach(address, self.security.tls()?).await
    }

    async fn log_in(&self, socket: &mut Socket) -> Result<(), Rebuff> {
        match &self.login {
            Some(login) => login.perform(socket).await,
            None => Ok(()),
        }
    }

    async fn dial(&self, address: &str) -> Result<Socket, Rebuff> {
        let mut socket = self.reach(address).await?;
        self.log_in(&mut socket).await?;
        Ok(socket)
    }

    fn session(&self, socket: Socket) -> MongoSession {
        MongoSession::new(socket, self.concerns.clone(), self.place.clone())
    }

    async fn initiate(&self, socket: &mut Socket, members: &str) -> Result<(), ClientError> {
        let options = admin(socket, "getCmdLineOpts").await?;
        let replication =
            options.get_document("parsed").and_then(|parsed| parsed.get_document("replication"));
        let name = replication.and_then(|it| it.get_str("replSet").or_else(|_| it.get_str("replSetName")));
        let name =
            name.map_err(|_| ClientError::refused("`members` is set, but the server has no --replSet"))?;
        let members = members.split(',').zip(0..).map(|(host, id)| doc! {"_id": id, "host": host.trim()});
        let mut config = doc! {"_id": name, "members": members.collect::<Vec<_>>()};
        if let Some(ms) = self.election_timeout_ms {
            // The defaults have the same ratio.
            config.insert(
                "settings",
                doc! {"electionTimeoutMillis": ms, "heartbeatIntervalMillis": (ms / 5).max(1)},
            );
        }
        match exchange(socket, "admin", doc! {"replSetInitiate": config}).await? {
            answer if number(&answer, "code") == Some(ALREADY_INITIALIZED) => Ok(()),
            answer => checked(answer).map(drop),
        }
    }
}

/// Unrelated replica sets often have the same name, so their members count too.
fn set_id(name: &str, hello: &Document) -> String {
    let listed = hello.get_array("hosts").into_iter().flatten();
    let mut hosts = Vec::from_iter(listed.filter_map(Bson::as_str));
    hosts.sort_unstable();
    format!("{name}/{}", hosts.join(","))
}

/// Returns `primary` or `secondary`. `isMaster` is the name of `hello` that all versions know.
async fn role(socket: &mut Socket) -> Result<&'static str, ClientError> {
    let hello = admin(socket, "isMaster").await?;
    match ["ismaster", "secondary"].map(|field| hello.get_bool(field).unwrap_or_default()) {
        [true, _] => Ok("primary"),
        [_, true] => Ok("secondary"),
        _ => Err(ClientError::unsent("the member is neither primary nor secondary")),
    }
}

#[async_trait]
impl Protocol for MongoDb {
    async fn connect(&self, address: &str) -> Result<Box<dyn Connection>, ClientError> {
        let mut socket = self.dial(address).await?;
        // The kernel accepts connections for a paused server. A write sent there would be indeterminate.
        role(&mut socket).await.map_err(ClientError::unsent)?;
        Ok(Interactive::boxed(self.session(socket)))
    }

    async fn prepare(&self, address: &str) -> Result<(), ClientError> {
        let mut socket = self.dial(address).await?;
        if let Some(members) = &self.members {
            self.initiate(&mut socket, members).await?;
        }
        self.session(socket).create_tables().await
    }

    async fn status(&self, address: &str) -> Result<NodeStatus, ClientError> {
        let primary = role(&mut self.reach(address).await?).await? == "primary";
        Ok(NodeStatus { primary, term: None, leader: None, applied: None })
    }

    async fn standing(&self, address: &str) -> Result<Standing, Rebuff> {
        let mut socket = self.reach(address).await?;
        let hello = admin(&mut socket, "isMaster").await?;
        let is = |field| hello.get_bool(field).unwrap_or_default();
        let standing = match hello.get_str("setName").map(|name| set_id(name, &hello)) {
            // An arbiter has no users.
            Ok(set) if is("arbiterOnly") => return Ok(Standing::in_system(set, Part::Bystander)),
            Ok(set) if is("ismaster") => Standing::in_system(set, Part::Writable),
            Ok(set) if is("secondary") => Standing::in_system(set, Part::Replica),
            Ok(_) => return Err(Rebuff::Starting("the member is neither primary nor secondary".to_owned())),
            Err(_) if is("isreplicaset") => Standing { system: None, part: Part::Uninitiated },
            Err(_) if hello.get_str("msg").is_ok_and(|it| it == "isdbgrid") => {
                Standing { system: None, part: Part::Writable }
            }
            Err(_) => Standing::in_system(address, Part::Standalone),
        };
        self.log_in(&mut socket).await?;
        let listing = doc! {"listCollections": 1, "nameOnly": true, "$readPreference": {"mode": "nearest"}};
        let answer = exchange(&mut socket, &self.place.database, listing).await?;
        if number(&answer, "code") != Some(UNAUTHORIZED) {
            return Ok(standing);
        }
        Err(match self.login {
            Some(_) => Rebuff::Rights(format!("the user may not use the database `{}`", self.place.database)),
            None => Rebuff::Login("the server requires a login".to_owned()),
        })
    }

    async fn remove_all(&self, address: &str) -> Result<bool, ClientError> {
        let mut socket = self.dial(address).await?;
        if role(&mut socket).await? != "primary" {
            return Ok(false);
        }
        self.session(socket).drop_collections().await.map(|()| true)
    }

    async fn describe(&self, address: &str) -> Option<ServerInfo> {
        let mut socket = self.dial(address).await.ok()?;
        let build = admin(&mut socket, "buildInfo").await.ok()?;
        let server = ServerInfo::new("MongoDB").with_version(build.get_str("version").ok()?);
        Some(ServerInfo { role: role(&mut socket).await.ok().map(str::to_owned), ..server })
    }

    async fn census(&self, address: &str) -> Result<Option<Box<dyn Census>>, ClientError> {
        Ok(Some(Box::new(census::ServerStatus(self.dial(address).await?))))
    }

    fn replica_reads(&self) -> Option<Arc<dyn Protocol>> {
        let concerns = Concerns { read: "local".to_owned(), any_member: true, ..self.concerns.clone() };
        Some(Arc::new(MongoDb { concerns, ..self.clone() }))
    }

    fn supports_custom(&self, op: &Op) -> bool {
        interactive::supports(op)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_concern_has_j_only_on_request() {
        for (journal, expected) in [
            ("default", doc! {"w": 1}),
            ("true", doc! {"w": 1, "j": true}),
            ("false", doc! {"w": 1, "j": false}),
        ] {
            assert_eq!(check_field("journal", journal), Ok(()));
            let fields = [("write_concern", "1".to_owned()), ("journal", journal.to_owned())];
            let settings = Settings { fields: fields.into(), reads: "primary" };
            assert_eq!(Concerns::of(&settings).of_writes(), doc! {"writeConcern": expected});
        }
        assert!(check_field("journal", "yes").is_err());
    }

    #[test]
    fn replica_sets_with_one_name_differ_by_their_members() {
        let id = set_id("rs0", &doc! {"hosts": ["a:1", "b:1"]});
        assert_eq!(id, set_id("rs0", &doc! {"hosts": ["b:1", "a:1"]}));
        assert_ne!(id, set_id("rs0", &doc! {"hosts": ["c:1"]}));
    }
}
