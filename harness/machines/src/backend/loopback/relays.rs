//! Opens relays for each port on which a server listens, and lets them refuse connections while it does not.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{SocketAddr, SocketAddrV4};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use futures_util::FutureExt;
use targets::internal::unsandboxed::{Block, Row};
use targets::proxy::{Proxy, Relay, RelayUsers};
use tokio::runtime::Handle;
use tokio::task::spawn_blocking;

use super::callers::{self, CLIENTS, Callers, HARNESS, UNKNOWN};
use super::{NO_NODE, Options};
use crate::nodes::socket_table::{self, Socket};

const MIRROR_INTERVAL: Duration = Duration::from_millis(20);
/// A repeated scan pauses for this many times its own length, within [`MAX_PAUSE`].
const PAUSE_FACTOR: u32 = 20;
const MAX_PAUSE: Duration = Duration::from_millis(500);

pub(super) struct Relays {
    pub(super) block: Block,
    pub(super) proxy: Arc<Proxy>,
    pub(super) callers: Arc<Callers>,
    /// The number of connections between nodes whose caller was not found.
    pub(super) unknown_callers: Arc<AtomicU64>,
    nodes: usize,
    /// The user's servers may call each other at their client addresses.
    pub(super) has_users_servers: bool,
    /// The caller of each lane.
    pub(super) lanes: Vec<u32>,
    runtime: Handle,
    /// By the address of the server.
    open: Mutex<BTreeMap<SocketAddr, Vec<Relay>>>,
}

impl Relays {
    pub(super) fn start(block: Block, nodes: usize, options: &Options, runtime: &Handle) -> Arc<Self> {
        let hosts_of =
            |node| [Row::OwnClient, Row::OwnPeer].map(|row| (block.address(row, node).to_string(), node));
        // Redis Cluster takes the source of a connection for the address of its peer.
        let source_of =
            move |caller| block.address(Row::Peer, if caller < HARNESS { caller as usize } else { NO_NODE });
        let proxy =
            Proxy::of_hosts((0..nodes).flat_map(hosts_of).collect()).with_sources(Box::new(source_of));
        let mut lanes = Vec::new();
        if let Some(lone) = &options.local.lone_clients {
            lanes.push(CLIENTS);
            lanes.extend(lone.iter().copied().map(callers::lone_client).take(network::address::MAX_LANES));
        }
        let relays = Arc::new(Relays {
            block,
            proxy: Arc::new(proxy),
            callers: Arc::new(Callers::new(nodes)),
            unknown_callers: Arc::default(),
            nodes,
            has_users_servers: options.needs.consent && nodes > 1,
            lanes,
            runtime: runtime.clone(),
            open: Mutex::default(),
        });
        let mirrored = Arc::clone(&relays);
        // The next task of a node reports an error.
        relays.repeat(MIRROR_INTERVAL, move || drop(mirrored.mirror()));
        relays
    }

    /// Repeats a scan that blocks, until the run ends.
    pub(super) fn repeat(&self, interval: Duration, scan: impl Fn() + Clone + Send + 'static) {
        self.runtime.spawn(async move {
            loop {
                let scan = scan.clone();
                let timed = spawn_blocking(move || {
                    let began = Instant::now();
                    scan();
                    began.elapsed()
                });
                let took = timed.await.unwrap_or(MAX_PAUSE);
                tokio::time::sleep((took * PAUSE_FACTOR).clamp(interval, MAX_PAUSE)).await;
            }
        });
    }

    /// Returns where others reach the client port of a server.
    pub(super) fn served_row(&self) -> Row {
        if self.has_users_servers { Row::Served } else { Row::OwnClient }
    }

    pub(super) fn has_server_at(&self, address: SocketAddr) -> bool {
        self.open.lock().unwrap_or_else(PoisonError::into_inner).contains_key(&address)
    }

    fn own_addresses(&self, sockets: Vec<Socket>) -> BTreeSet<SocketAddr> {
        sockets
            .into_iter()
            .map(|socket| socket.local)
            .filter(|local| self.place_of(*local).is_some())
            .collect()
    }

    fn place_of(&self, address: SocketAddr) -> Option<(Row, usize)> {
        let in_row =
            |row| Some((row, self.block.node_at(row, address.ip()).filter(|node| *node < self.nodes)?));
        in_row(Row::OwnClient).or_else(|| in_row(Row::OwnPeer))
    }

    /// Makes the relays agree with the servers.
    pub(super) fn mirror(&self) -> io::Result<()> {
        let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        let mut listening = self.own_addresses(socket_table::listening());
        // A table that changes while it is read can lack a row.
        if open.keys().any(|address| !listening.contains(address)) {
            listening.extend(self.own_addresses(socket_table::listening()));
        }
        for address in &listening {
            if let Entry::Vacant(entry) = open.entry(*address) {
                let failed = |error| io::Error::other(format!("cannot open a relay for {address}: {error}"));
                entry.insert(self.open_for(*address).map_err(failed)?);
            }
        }
        for (address, relays) in open.iter() {
            relays.iter().for_each(|relay| relay.mirror(listening.contains(address)));
        }
        match self
            .has_users_servers
            .then(|| self.own_addresses(socket_table::from_proc("udp")).pop_first())
            .flatten()
        {
            Some(address) => Err(io::Error::other(format!(
                "a server expects UDP at {address}, but relays carry only TCP; see `stormglass doctor` for a sandbox"
            ))),
            None => Ok(()),
        }
    }

    fn open_for(&self, address: SocketAddr) -> io::Result<Vec<Relay>> {
        let Some((own, node)) = self.place_of(address) else { return Ok(Vec::new()) };
        let at = |row| SocketAddrV4::new(self.block.address(row, node), address.port());
        let shared = |row, stranger| (row, self.identified(at(row), stranger));
        let mut wanted = Vec::new();
        if own == Row::OwnPeer {
            // Clients follow the addresses that servers announce.
            wanted.push(shared(Row::Peer, CLIENTS));
        } else {
            wanted.extend(self.has_users_servers.then(|| shared(Row::Served, HARNESS)));
            wanted.extend(
                self.lanes.iter().zip(0..).map(|(caller, lane)| (Row::Lane(lane), RelayUsers::One(*caller))),
            );
        }
        let _entered = self.runtime.enter();
        wanted.into_iter().map(|(row, users)| Relay::open(&self.proxy, at(row), at(own), users)).collect()
    }

    fn identified(&self, relay: SocketAddrV4, stranger: u32) -> RelayUsers {
        let callers = Arc::clone(&self.callers);
        let unknown = Arc::clone(&self.unknown_callers);
        let block = self.block;
        let identify = move |source: SocketAddr| {
            let bound =
                [Row::OwnPeer, Row::OwnClient].into_iter().find_map(|row| block.node_at(row, source.ip()));
            let caller = bound.map_or_else(|| callers.identify(source, relay, stranger), |node| node as u32);
            // The harness's probes of client ports close at once too.
            unknown.fetch_add(u64::from(caller == UNKNOWN && stranger != HARNESS), Relaxed);
            caller
        };
        RelayUsers::Several(Box::new(move |source| {
            let identify = identify.clone();
            spawn_blocking(move || identify(source)).map(|it| it.unwrap_or(UNKNOWN)).boxed()
        }))
    }
}
