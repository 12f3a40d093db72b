//! Finds TCP connections between nodes that do not pass a relay. No fault reaches those.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{SocketAddr, SocketAddrV4};

use targets::internal::unsandboxed::Row;

use super::relays::Relays;
use crate::nodes::socket_table::{self, ESTABLISHED, LISTENING};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Detour {
    /// These nodes have the two ends.
    Open(usize, usize),
    /// A connection from this source to the node's own peer address. The kernel remembers a closed one for a minute, but
    /// not its process.
    Closed(SocketAddr, usize),
}

/// This blocks.
pub(super) fn find(relays: &Relays) -> BTreeSet<Detour> {
    let mut sockets = socket_table::tcp();
    let is_relayed = |end: SocketAddr| relays.block.node_at(Row::Peer, end.ip()).is_some();
    sockets.retain(|it| it.state != LISTENING && !is_relayed(it.local) && !is_relayed(it.remote));
    let inodes = relays.callers.sockets();
    let mut owners = BTreeMap::new();
    let mut found = BTreeSet::new();
    for socket in sockets {
        if let Some(node) = inodes.iter().position(|own| own.contains(&socket.inode)) {
            owners.insert((socket.local, socket.remote), node);
            found.extend(owners.get(&(socket.remote, socket.local)).map(|other| Detour::Open(node, *other)));
        } else if socket.state != ESTABLISHED {
            for (source, server) in [(socket.local, socket.remote), (socket.remote, socket.local)] {
                let node =
                    relays.block.node_at(Row::OwnPeer, server.ip()).filter(|_| relays.has_server_at(server));
                found.extend(node.map(|node| Detour::Closed(source, node)));
            }
        }
    }
    found
}

/// Finds short connections that end with a reset. They leave no trace, so only frequent looks catch some of them.
#[derive(Default)]
pub(super) struct Fleeting {
    /// The direct connections of the last look, each with whether it was new then.
    open: BTreeMap<(SocketAddrV4, SocketAddrV4), bool>,
    /// Most are missed, so one speaks against every later fault.
    pub(super) is_seen: bool,
}

impl Fleeting {
    /// This blocks.
    pub(super) fn look(&mut self, relays: &Relays) {
        let is_in = |row, end: SocketAddr| relays.block.node_at(row, end.ip()).is_some();
        let mut open = BTreeMap::new();
        for socket in socket_table::connected() {
            if let (SocketAddr::V4(source), SocketAddr::V4(server)) = (socket.local, socket.remote)
                && is_in(Row::OwnPeer, socket.remote)
                && !is_in(Row::Peer, socket.local)
                && relays.has_server_at(socket.remote)
            {
                open.insert((source, server), !self.open.contains_key(&(source, server)));
            }
        }
        for ((source, server), was_new) in std::mem::replace(&mut self.open, open) {
            let has_trace = || {
                socket_table::find(source, server).or_else(|| socket_table::find(server, source)).is_some()
            };
            self.is_seen |= was_new && !has_trace();
        }
    }
}
