//! How a network is to be made.

use std::collections::BTreeSet;
use std::path::PathBuf;

use super::switch::port::PortBackend;

/// The smallest MTU on offer: hosts must take packets of that size (RFC 791).
pub const MIN_MTU: u32 = 576;
/// The largest: a TAP device takes no more.
pub const MAX_MTU: u32 = 65_521;

/// How a network is to be made. The default is what serves most.
#[derive(Debug, Clone, Default)]
pub struct NetworkOptions {
    /// What joins the nodes.
    pub backend: PortBackend,
    /// What happens to frames by chance follows from it.
    pub seed: u64,
    /// The longest packet between nodes, bytes: [`MIN_MTU`] to [`MAX_MTU`].
    /// By default 1500, as on ethernet.
    pub mtu: Option<u32>,
    /// A folder for what nodes send each other: `n1.pcapng` and so on.
    pub capture: Option<PathBuf>,
    /// Gives clients a way to the nodes that control does not share, so that they can be cut off and
    /// the nodes still asked how they are; and to each of these clients one for itself, so that it
    /// can be cut off alone. [`Network::client_addr`](super::Network::client_addr) has the
    /// addresses that they must use.
    pub lone_clients: Option<BTreeSet<u32>>,
}
