//! What changes for servers that share this machine's network, because no sandbox can be created.
//!
//! Each run has a block `127.B.0.0/16`. The third byte of an address is its [`Row`], and the fourth the node.

use std::fs::File;
use std::io::{self, Read};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::{LazyLock, OnceLock};

/// The peer port and the client port of the servers that are part of Stormglass.
pub(crate) const OWN_PORTS: [u16; 2] = [7000, 7001];

/// One process performs one run.
static BLOCK: OnceLock<Block> = OnceLock::new();

/// The seed is published with the results, so it cannot be the source.
pub(crate) static PASSWORD: LazyLock<io::Result<String>> = LazyLock::new(|| {
    let mut bytes = [0; 16];
    File::open("/dev/urandom")?.read_exact(&mut bytes)?;
    Ok(format!("{:032x}", u128::from_ne_bytes(bytes)))
});

/// What a target needs to run without a sandbox.
#[derive(Clone, Debug, Default)]
pub struct Needs {
    /// The ports to which requests will go. No other program may serve them on all addresses.
    pub ports: Vec<u16>,
    /// Whether it starts programs of the user's.
    pub consent: bool,
    /// Why it cannot run so.
    pub obstacle: Option<String>,
}

impl Needs {
    pub(crate) fn of_ports(ports: &[u16]) -> Self {
        Needs { ports: ports.to_vec(), ..Needs::default() }
    }
}

/// The purpose of an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Row {
    /// The server listens here for clients.
    OwnClient,
    /// The server listens here for its peers.
    OwnPeer,
    /// The relay that peers dial. Their relayed connections also come from here.
    Peer,
    /// The relay that other roles dial.
    Served,
    /// The relay of clients that a partition can cut off.
    Lane(u8),
}

/// The second byte of a run's addresses.
#[derive(Clone, Copy, Debug)]
pub struct Block(pub u8);

impl Block {
    /// Returns an address of the node with this index.
    pub fn address(self, row: Row, node: usize) -> Ipv4Addr {
        let third = match row {
            Row::OwnClient => 0,
            Row::OwnPeer => 1,
            Row::Peer => 2,
            Row::Served => 3,
            Row::Lane(lane) => 4 + lane,
        };
        Ipv4Addr::new(127, self.0, third, node as u8 + 1)
    }

    /// Returns the index of the node that has this address in `row`.
    pub fn node_at(self, row: Row, address: IpAddr) -> Option<usize> {
        let IpAddr::V4(address) = address else { return None };
        let node = usize::from(address.octets()[3]).checked_sub(1)?;
        (self.address(row, node) == address).then_some(node)
    }

    /// Makes this the block of the process's run.
    ///
    /// # Errors
    /// Fails if no password can be drawn.
    pub fn enter(self) -> io::Result<()> {
        PASSWORD.as_ref().map_err(|error| io::Error::other(format!("cannot read /dev/urandom: {error}")))?;
        BLOCK.get_or_init(|| self);
        Ok(())
    }
}

/// Returns the password of the run's servers, if they have no sandbox.
pub fn password() -> Option<&'static str> {
    BLOCK.get().and_then(|_| PASSWORD.as_deref().ok())
}

/// Returns the address that a server must give to its peers if it listens at `own`.
pub(crate) fn announced(own: IpAddr) -> IpAddr {
    let relay = |block: &Block| Some(block.address(Row::Peer, block.node_at(Row::OwnPeer, own)?));
    BLOCK.get().and_then(relay).map_or(own, IpAddr::V4)
}
