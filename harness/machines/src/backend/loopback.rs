//! Local nodes without namespaces. Each server listens on loopback addresses of its own, and others reach it through a
//! relay of the proxy.
//!
//! | module | contents |
//! |---|---|
//! | `relays` | opens a relay for each port on which a server listens |
//! | `callers` | finds the node that has made a connection |
//! | `links`, `rules` | partitions, delays and held links |
//! | `detours` | finds traffic that goes around the relays |
//!
//! The addresses are in `targets/src/types/unsandboxed.rs`, and `harness/machines/src/sandbox/guardian.rs` ends the
//! processes.

mod callers;
mod detours;
mod links;
mod relays;
mod rules;

use std::collections::BTreeSet;
use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{self, UnixDatagram};
use std::path::PathBuf;
use std::sync::Arc;

use async_trait::async_trait;
use rand::seq::SliceRandom;
use targets::NodeAddress;
use targets::internal::unsandboxed::{Block, Needs, Row};
use thiserror::Error;
use tokio::net::TcpSocket;
use tokio::runtime::{Builder, Runtime};

use super::local::LocalOptions;
use super::{Environment, Teardown};
use crate::nodes::cluster::NodeHandle;
use crate::nodes::node::{DATA, LOG};
use crate::nodes::{Answer, LocalNode, LocalNodeConfig, Node, NodeError, OnCrash, Task};
use crate::sandbox::{SandboxError, guardian};
use links::RelayLinks;
use relays::Relays;

/// Other programs use the first few blocks.
const BLOCKS: std::ops::Range<u8> = 16..255;
/// The index of the address that no node has.
const NO_NODE: usize = 200;

/// The options of this backend.
#[derive(Clone)]
pub struct Options {
    /// Only its seed and its lone clients apply.
    pub local: LocalOptions,
    /// What the target needs.
    pub needs: Needs,
    /// A client whose own proxy cuts it off, so that it needs no relay.
    pub direct_client: Option<u32>,
}

/// Why a run cannot begin.
#[derive(Debug, Error)]
pub enum PrepareError {
    /// A port cannot be used.
    #[error(
        "cannot use port {0} on loopback: {1}. Without a sandbox, no other program may listen there on all addresses; \
         stop it or bind it to 127.0.0.1, or test it with --endpoint"
    )]
    Port(u16, io::Error),
    /// The machine is out of something.
    #[error("cannot reserve loopback addresses: {0}; wait for other runs to end")]
    Addresses(#[from] io::Error),
    /// The guardian did not start.
    #[error(transparent)]
    Guardian(#[from] SandboxError),
}

/// The addresses and ports of a run. The guardian holds them too, until the last process is gone.
pub struct Prepared {
    options: Options,
    block: Block,
    _claim: UnixDatagram,
    _ports: Vec<TcpSocket>,
}

impl Options {
    /// Call this before the program has a second thread.
    ///
    /// # Errors
    /// Fails if a port is taken.
    pub fn prepare(&self) -> Result<Prepared, PrepareError> {
        let (block, _claim) = claim_block()?;
        let reserve =
            |port: &u16| reserve_port(block, *port).map_err(|error| PrepareError::Port(*port, error));
        let _ports =
            BTreeSet::from_iter(&self.needs.ports).into_iter().map(reserve).collect::<Result<_, _>>()?;
        block.enter()?;
        guardian::enter()?;
        Ok(Prepared { options: self.clone(), block, _claim, _ports })
    }
}

/// The name of an abstract socket is unique in a network namespace, and leaves no file.
fn claim_block() -> io::Result<(Block, UnixDatagram)> {
    let claim = |byte| {
        UnixDatagram::bind_addr(&net::SocketAddr::from_abstract_name(format!("stormglass-127.{byte}"))?)
    };
    let mut bytes = Vec::from_iter(BLOCKS);
    bytes.shuffle(&mut rand::rng());
    let claimed = bytes.into_iter().find_map(|byte| Some((Block(byte), claim(byte).ok()?)));
    claimed.ok_or_else(|| io::ErrorKind::AddrInUse.into())
}

/// A listener on all addresses would get our requests whenever our server is down. This fails if there is one, and
/// prevents a later one.
fn reserve_port(block: Block, port: u16) -> io::Result<TcpSocket> {
    let socket = TcpSocket::new_v4()?;
    socket.bind((block.address(Row::OwnClient, NO_NODE), port).into())?;
    Ok(socket)
}

/// Creates the nodes, each from its name and its absolute directory.
///
/// # Errors
/// Fails if no thread can be started.
pub fn create(
    prepared: Prepared,
    nodes: &[(String, PathBuf)],
    on_crash: &OnCrash,
) -> io::Result<Environment> {
    let runtime = Builder::new_multi_thread().worker_threads(1).thread_name("relays").enable_all().build()?;
    let block = prepared.block;
    let relays = Relays::start(block, nodes.len(), &prepared.options, runtime.handle());
    let keeper = Keeper { runtime: Some(runtime), prepared };
    let mut seats = Vec::new();
    for (at, (name, dir)) in nodes.iter().enumerate() {
        let with_rows = |peer, client| NodeAddress {
            name: name.as_str().into(),
            peer: block.address(peer, at).into(),
            client: block.address(client, at).into(),
            log: Some(dir.join(LOG)),
        };
        let config = LocalNodeConfig { name: name.clone(), dir: dir.clone(), netns: None };
        let local =
            LocalNode::reporting_to(config, Arc::clone(on_crash)).without_sandbox(relays.callers.roster(at));
        seats.push(NodeHandle {
            address: with_rows(Row::Peer, relays.served_row()),
            bound: with_rows(Row::OwnPeer, Row::OwnClient),
            data_dir: dir.join(DATA),
            log: dir.join(LOG),
            node: Arc::new(RelayedNode { name: name.clone(), local, relays: Arc::clone(&relays) }),
        });
    }
    let names = nodes.iter().map(|(name, _)| name.clone()).collect();
    let links = RelayLinks::start(relays, names, &keeper.prepared.options);
    Ok(Environment { seats, links, description: "relays on loopback".to_owned(), keeper: Box::new(keeper) })
}

struct RelayedNode {
    name: String,
    local: LocalNode,
    relays: Arc<Relays>,
}

#[async_trait]
impl Node for RelayedNode {
    async fn perform(&self, task: Task) -> Result<Answer, NodeError> {
        // Whoever has killed a server, or has seen it ready, expects the same of its relays.
        let shows_change =
            task.kills() || matches!(task, Task::Look | Task::Terminate { .. } | Task::Process { .. });
        let answer = self.local.perform(task).await?;
        if shows_change {
            self.relays
                .mirror()
                .map_err(|error| NodeError { node: self.name.clone(), reason: error.to_string() })?;
        }
        Ok(answer)
    }
}

struct Keeper {
    runtime: Option<Runtime>,
    prepared: Prepared,
}

impl Teardown for Keeper {}

impl Drop for Keeper {
    fn drop(&mut self) {
        self.runtime.take().into_iter().for_each(Runtime::shutdown_background);
    }
}
