//! Finds the node that has made a connection, by the process that has its socket open.

use std::collections::BTreeSet;
use std::net::{SocketAddr, SocketAddrV4};
use std::sync::Arc;
use std::time::Duration;

use crate::nodes::local::Roster;
use crate::nodes::proc_scan::ProcessInfo;
use crate::nodes::socket_table;

// The proxy knows a caller by a number. That of a node is its index.
/// The harness, which no fault concerns.
pub(super) const HARNESS: u32 = 100;
/// A caller whose socket was closed before it was found, or whose process hides its sockets.
pub(super) const UNKNOWN: u32 = 101;
/// Any client. Those that have a lane of their own follow, by their numbers.
pub(super) const CLIENTS: u32 = 102;

/// A process can pass its socket to a child during the search.
const ATTEMPTS: usize = 3;
const PAUSE: Duration = Duration::from_millis(5);

pub(super) fn lone_client(client: u32) -> u32 {
    client.saturating_add(CLIENTS + 1)
}

pub(super) struct Callers(Vec<Arc<Roster>>);

impl Callers {
    pub(super) fn new(nodes: usize) -> Self {
        Callers((0..nodes).map(|_| Arc::default()).collect())
    }

    pub(super) fn roster(&self, node: usize) -> Arc<Roster> {
        Arc::clone(&self.0[node])
    }

    /// Returns the inodes of each node's sockets.
    pub(super) fn sockets(&self) -> Vec<BTreeSet<u64>> {
        self.0
            .iter()
            .map(|roster| roster.all().into_iter().flat_map(socket_table::of_process).collect())
            .collect()
    }

    /// Returns `stranger` for a process of no node. This blocks.
    pub(super) fn identify(&self, source: SocketAddr, relay: SocketAddrV4, stranger: u32) -> u32 {
        let SocketAddr::V4(source) = source else { return UNKNOWN };
        for _ in 0..ATTEMPTS {
            let Some(socket) = socket_table::find(source, relay).filter(|it| it.inode != 0) else { break };
            if let Some(caller) = self.holder(socket.inode, stranger) {
                return caller;
            }
            std::thread::sleep(PAUSE);
        }
        UNKNOWN
    }

    /// Tries the cheap searches first.
    fn holder(&self, inode: u64, stranger: u32) -> Option<u32> {
        let holds = |pid| socket_table::of_process(pid).contains(&inode);
        let node_among = |pids: fn(&Roster) -> Vec<i32>| {
            self.0.iter().position(|roster| pids(roster).into_iter().any(holds)).map(|node| node as u32)
        };
        let of_any_process = || {
            let pid =
                ProcessInfo::all().into_iter().rev().map(|it| it.identity.pid).find(|pid| holds(*pid))?;
            Some(
                self.0
                    .iter()
                    .position(|roster| roster.all().contains(&pid))
                    .map_or(stranger, |node| node as u32),
            )
        };
        let of_others = || {
            let hides = |node: &usize| self.0[*node].known().into_iter().any(socket_table::are_hidden);
            match Vec::from_iter((0..self.0.len()).filter(hides))[..] {
                [] => of_any_process(),
                [node] => of_any_process().or(Some(node as u32)),
                _ => Some(UNKNOWN),
            }
        };
        node_among(Roster::known)
            .or_else(|| holds(std::process::id() as i32).then_some(stranger))
            .or_else(of_others)
    }
}
