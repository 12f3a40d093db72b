//! A ZooKeeper client. Each register and each set element is a znode.
//!
//! A server answers reads from its local state, which may be stale unless the client calls `sync` first.
//! See <https://zookeeper.apache.org/doc/r3.8.0/zookeeperInternals.html>.

mod describe;
pub mod lock;
pub(super) mod product;
mod wire;

use std::sync::Arc;

use async_trait::async_trait;
use checkers::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use workloads::Capability;

use super::definite::ErrorClass;
use super::driver::{Driver, RUN_NAME};
use super::error::ClientError;
use super::protocol::{Connection, Protocol};
use super::standing::{Part, Rebuff, Standing};
use super::store::{Request, from_text, to_text};
use crate::clients::lock_service::LockService;
use crate::types::{NodeStatus, ServerInfo};
use lock::ZooKeeperLock;
use wire::{Code, CreateMode, Node, Session};

const DRIVER: Driver = Driver {
    name: "zookeeper",
    capabilities: &[
        Capability::Registers,
        Capability::Set,
        Capability::Counters,
        Capability::Lock,
        Capability::NamedLocks,
        Capability::Election,
        Capability::ReplicaReads,
    ],
    fields: &[],
    check_field: |_, _| Ok(()),
    setup_fields: None,
    reports_primary: true,
    read_modes: ["plain", "sync"],
    endpoints: None,
    etcd_membership: false,
    build: |settings| {
        let zookeeper = ZooKeeper { sync: settings.reads == "sync" };
        match settings.get(RUN_NAME) {
            Some(name) => Arc::new(Rooted { zookeeper, root: format!("/{name}") }),
            None => Arc::new(zookeeper),
        }
    },
};

/// The parent of the set's elements.
const SET: &str = "/set";
/// The maximum number of attempts for an update that conflicts with other clients.
const ATTEMPTS: usize = 20;
/// The session timeout. Store operations do not depend on it.
const SESSION_MS: i32 = 2_000;
/// The maximum size of a response to `srvr`.
const MAX_RESPONSE_BYTES: u64 = 64 << 10;

/// The configuration of a ZooKeeper client.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ZooKeeper {
    /// Whether a read waits until its server has caught up with the leader.
    pub sync: bool,
}

#[async_trait]
impl Protocol for ZooKeeper {
    async fn connect(&self, address: &str) -> Result<Box<dyn Connection>, ClientError> {
        let session = Session::open(address, "", SESSION_MS).await?;
        Ok(Box::new(ZooKeeperConnection { session, sync: self.sync }))
    }

    async fn describe(&self, address: &str) -> Option<ServerInfo> {
        describe::server(&srvr(address).await.ok()?)
    }

    /// Runs the `srvr` command. The epoch is the upper 32 bits of the last zxid.
    async fn status(&self, address: &str) -> Result<NodeStatus, ClientError> {
        let answer = srvr(address).await?;
        let field = |name: &str| answer.lines().find_map(|line| line.strip_prefix(name));
        let mode = field("Mode: ").ok_or_else(|| {
            ClientError::unanswered(answer.lines().next().unwrap_or("the response is empty").to_owned())
        })?;
        let last = field("Zxid: 0x").and_then(|digits| u64::from_str_radix(digits, 16).ok());
        Ok(NodeStatus {
            primary: matches!(mode, "leader" | "standalone"),
            term: last.map(|last| last >> 32),
            leader: None,
            applied: last,
        })
    }

    async fn standing(&self, address: &str) -> Result<Standing, Rebuff> {
        let answer = srvr(address).await?;
        if answer.contains("not in the whitelist") {
            let advice = "the server refuses the command `srvr`; add it to 4lw.commands.whitelist";
            return Err(Rebuff::Unfit(advice.to_owned()));
        }
        match answer.lines().find_map(|line| line.strip_prefix("Mode: ")) {
            // Each ensemble has one leader.
            Some("leader" | "standalone") => Ok(Standing::in_system(address, Part::Writable)),
            Some(_) => Ok(Standing { system: None, part: Part::Writable }),
            None => {
                Err(Rebuff::Starting(answer.lines().next().unwrap_or("the response is empty").to_owned()))
            }
        }
    }

    fn replica_reads(&self) -> Option<Arc<dyn Protocol>> {
        Some(Arc::new(ZooKeeper { sync: false }))
    }

    fn lock(&self, address: &str, name: &str) -> Option<Box<dyn LockService>> {
        Some(Box::new(ZooKeeperLock::new(address, name)))
    }
}

/// A client whose znodes all lie below one of its own.
struct Rooted {
    zookeeper: ZooKeeper,
    root: String,
}

#[async_trait]
impl Protocol for Rooted {
    async fn connect(&self, address: &str) -> Result<Box<dyn Connection>, ClientError> {
        let session = Session::open(address, &self.root, SESSION_MS).await?;
        Ok(Box::new(ZooKeeperConnection { session, sync: self.zookeeper.sync }))
    }

    async fn describe(&self, address: &str) -> Option<ServerInfo> {
        self.zookeeper.describe(address).await
    }

    async fn status(&self, address: &str) -> Result<NodeStatus, ClientError> {
        self.zookeeper.status(address).await
    }

    async fn standing(&self, address: &str) -> Result<Standing, Rebuff> {
        self.zookeeper.standing(address).await
    }

    async fn remove_all(&self, address: &str) -> Result<bool, ClientError> {
        let mut session = Session::open(address, "", SESSION_MS).await?;
        session.sync("/").await?;
        session.delete_tree(&self.root).await?;
        session.close().await.map(|()| true)
    }

    fn replica_reads(&self) -> Option<Arc<dyn Protocol>> {
        Some(Arc::new(Rooted { zookeeper: ZooKeeper { sync: false }, root: self.root.clone() }))
    }

    fn lock(&self, address: &str, name: &str) -> Option<Box<dyn LockService>> {
        Some(Box::new(ZooKeeperLock::new(address, name).below(&self.root)))
    }
}

async fn srvr(address: &str) -> Result<String, ClientError> {
    let mut stream = crate::io::transport::connect(address).await.map_err(ClientError::unsent)?;
    stream.write_all(b"srvr").await.map_err(ClientError::unanswered)?;
    let mut answer = String::new();
    stream.take(MAX_RESPONSE_BYTES).read_to_string(&mut answer).await.map_err(ClientError::unanswered)?;
    Ok(answer)
}

struct ZooKeeperConnection {
    session: Session,
    sync: bool,
}

fn path(key: &str) -> String {
    format!("/{key}")
}

#[async_trait]
impl Connection for ZooKeeperConnection {
    async fn perform(&mut self, request: Request<'_>) -> Result<Value, ClientError> {
        if self.sync && request.is_read_only() {
            self.session.sync("/").await?;
        }
        match request {
            Request::Read { key } => Ok(self.find(&path(key)).await?.map_or(Value::Nil, |(value, _)| value)),
            Request::Write { key, value } => self.write(&path(key), value).await,
            Request::CompareAndSet { key, from, to } => {
                let path = path(key);
                match self.find(&path).await? {
                    Some((found, version)) if found == *from => self.replace(&path, to, version).await,
                    _ => Err(ClientError::cas_mismatch()),
                }
            }
            Request::Increment { key, by } => self.increment(&path(key), by).await,
            Request::Add { element } => self.add(element).await,
            Request::Elements => match self.session.children(SET).await {
                Ok(names) => Ok(Value::list(names.iter().map(|name| from_text(name)))),
                Err(error) if Code::NoNode.is(&error) => Ok(Value::list([])),
                Err(error) => Err(error),
            },
            _ => Err(request.refusal()),
        }
    }

    fn is_open(&self) -> bool {
        self.session.is_open()
    }
}

impl ZooKeeperConnection {
    /// Returns the value and version of a znode, if it exists.
    async fn find(&mut self, path: &str) -> Result<Option<(Value, i32)>, ClientError> {
        match self.session.get(path).await {
            Ok(Node { data, version, .. }) => Ok(Some((from_text(&String::from_utf8_lossy(&data)), version))),
            Err(error) if Code::NoNode.is(&error) => Ok(None),
            Err(error) => Err(error),
        }
    }

    async fn replace(&mut self, path: &str, value: &Value, version: i32) -> Result<Value, ClientError> {
        match self.session.set(path, to_text(value).as_bytes(), version).await {
            Err(error) if Code::BadVersion.is(&error) => Err(ClientError::cas_mismatch()),
            done => done.map(|_| Value::Nil),
        }
    }

    /// Writes unconditionally, creating the znode if needed.
    async fn write(&mut self, path: &str, value: &Value) -> Result<Value, ClientError> {
        let bytes = to_text(value);
        match self.session.set(path, bytes.as_bytes(), wire::ANY_VERSION).await {
            Err(error) if Code::NoNode.is(&error) => {}
            done => return done.map(|_| Value::Nil),
        }
        match self.session.create(path, bytes.as_bytes(), CreateMode::Persistent).await {
            Err(error) if Code::NodeExists.is(&error) => {
                self.session.set(path, bytes.as_bytes(), wire::ANY_VERSION).await.map(|_| Value::Nil)
            }
            done => done.map(|_| Value::Nil),
        }
    }

    async fn increment(&mut self, path: &str, by: i64) -> Result<Value, ClientError> {
        for _ in 0..ATTEMPTS {
            let done = match self.find(path).await? {
                Some((found, version)) => {
                    let sum = found.as_int().unwrap_or(0) + by;
                    self.replace(path, &Value::Int(sum), version).await.map(drop)
                }
                None => self
                    .session
                    .create(path, by.to_string().as_bytes(), CreateMode::Persistent)
                    .await
                    .map(drop),
            };
            match done {
                Err(error) if error.meaning == ErrorClass::Refused => {}
                done => return done.map(|()| Value::Nil),
            }
        }
        Err(ClientError::contention("every attempt conflicted with another client"))
    }

    async fn add(&mut self, element: &Value) -> Result<Value, ClientError> {
        let path = format!("{SET}/{}", to_text(element));
        let mut done = self.session.create(&path, b"", CreateMode::Persistent).await;
        if matches!(&done, Err(error) if Code::NoNode.is(error)) {
            self.session.create_if_absent(SET).await?;
            done = self.session.create(&path, b"", CreateMode::Persistent).await;
        }
        match done {
            // Adding an existing element succeeds.
            Err(error) if Code::NodeExists.is(&error) => Ok(Value::Nil),
            done => done.map(|_| Value::Nil),
        }
    }
}
