//! Makes each listener answer a handshake as its server would: not at all under a partition, and with a refusal while
//! the server is down.

use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use futures_util::future::join_all;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use super::port::{Handshake, Port};
use super::{Link, Proxy, State, lock};
use crate::io::transport;

/// The pause after a failed `accept`, which usually means that the process is out of files.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
const PROBE_INTERVAL: Duration = Duration::from_millis(20);
const PROBE_LIMIT: Duration = Duration::from_millis(300);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Server {
    Up,
    /// It is about to be killed, so a probe would mislead.
    Doomed,
    Down,
}

/// A listener of the proxy.
pub(super) struct Door {
    /// The address of its server.
    pub(super) behind: String,
    /// `None` if several use it. The kernel cannot tell them apart, so one that is cut off is accepted, and then held.
    link: Option<Link>,
    pub(super) number: u16,
    state: Mutex<DoorState>,
}

struct DoorState {
    port: Port,
    server: Server,
    is_cut: bool,
    /// Counts the changes of `server`, so that the result of an older probe is dropped.
    changes: u64,
}

impl DoorState {
    fn apply(&mut self) {
        let handshake = match self.server {
            _ if self.is_cut => Handshake::Ignored,
            Server::Up => Handshake::Accepted,
            Server::Doomed | Server::Down => Handshake::Refused,
        };
        // A connection that is accepted all the same is still held or reset.
        let _ = self.port.answer(handshake);
    }

    fn set_server(&mut self, server: Server) {
        self.changes += u64::from(server != self.server);
        self.server = server;
        self.apply();
    }
}

impl Door {
    pub(super) async fn accept(&self) -> (TcpStream, SocketAddr) {
        loop {
            match poll_fn(|cx| lock(&self.state).port.poll_accept(cx)).await {
                Ok(accepted) => return accepted,
                Err(_) => sleep(ACCEPT_PAUSE).await,
            }
        }
    }

    pub(super) fn set_server(&self, server: Server) {
        lock(&self.state).set_server(server);
    }

    fn server(&self) -> Server {
        lock(&self.state).server
    }

    fn leads_to(&self, servers: &[usize]) -> bool {
        self.link.and_then(|link| link.server).is_some_and(|server| servers.contains(&server))
    }

    async fn probe(&self) {
        let before = lock(&self.state).changes;
        let is_down = matches!(timeout(PROBE_LIMIT, transport::connect(&self.behind)).await, Ok(Err(_)));
        let mut state = lock(&self.state);
        if state.changes == before && state.server != Server::Doomed {
            state.set_server(if is_down { Server::Down } else { Server::Up });
        }
    }

    /// Follows a server that has ended or started by itself.
    pub(super) async fn follow(self: Arc<Self>) {
        if self.server() == Server::Up {
            self.probe().await;
            self.await_server().await;
        }
    }

    async fn await_server(self: Arc<Self>) {
        while self.server() == Server::Down {
            sleep(PROBE_INTERVAL).await;
            self.probe().await;
        }
    }
}

impl State {
    fn doors(&self) -> impl Iterator<Item = Arc<Door>> {
        self.doors.iter().filter_map(Weak::upgrade)
    }

    /// Call this after every change of the rules.
    pub(super) fn adjust_doors(&self) {
        self.doors().for_each(|door| self.adjust(&door));
    }

    fn adjust(&self, door: &Door) {
        let mut state = lock(&door.state);
        state.is_cut = door.link.is_some_and(|link| self.blockers(link).next().is_some());
        state.apply();
    }

    /// Adds the handshakes that the kernel has ignored to the effects of the rules.
    pub(super) fn count_ignored(&self) {
        for door in self.doors() {
            let ignored = lock(&door.state).port.take_ignored();
            for link in door.link.iter().cycle().take(ignored as usize) {
                self.blocks_handshake(*link);
            }
        }
    }
}

impl Proxy {
    pub(super) fn add_door(&self, port: Port, behind: String, link: Option<Link>) -> Arc<Door> {
        let number = port.number;
        let state = Mutex::new(DoorState { port, server: Server::Up, is_cut: false, changes: 0 });
        let door = Arc::new(Door { behind, link, number, state });
        let mut state = lock(&self.state);
        state.adjust(&door);
        state.doors.push(Arc::downgrade(&door));
        door
    }

    /// Refuses connections to these servers from now on. A caller that sees its connection die connects again at once,
    /// so call this before the kill, and [`Proxy::probe`] after it.
    #[doc(hidden)]
    pub fn expect_kill(&self, servers: &[usize]) {
        let state = lock(&self.state);
        state.doors().filter(|door| door.leads_to(servers)).for_each(|door| door.set_server(Server::Doomed));
    }

    /// Finds out whether these servers accept connections, and those that were down.
    #[doc(hidden)]
    pub async fn probe(&self, servers: &[usize]) {
        let doors = Vec::from_iter(lock(&self.state).doors());
        let probes = doors.into_iter().map(async |door| match door.server() {
            Server::Down => door.probe().await,
            _ if !door.leads_to(servers) => {}
            server => {
                if server == Server::Doomed {
                    door.set_server(Server::Down);
                }
                door.probe().await;
                tokio::spawn(door.await_server());
            }
        });
        join_all(probes).await;
    }

    /// Only servers of the run's own may get connections that no client has made.
    pub(super) fn may_probe_after(&self, error: &io::Error, door: &Door) -> bool {
        self.is_own_server(&door.behind)
            && self.listeners.is_some()
            && error.kind() == io::ErrorKind::ConnectionRefused
    }

    /// Returns whether the run has started the server at this address.
    pub(super) fn is_own_server(&self, address: &str) -> bool {
        !self.hosts.is_empty() && !self.servers.iter().any(|server| server == address)
    }
}
