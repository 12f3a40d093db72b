//! Network configuration.

use std::collections::BTreeSet;
use std::path::PathBuf;

use super::switch::port::PortBackend;

/// The minimum MTU. Every host must accept packets of this size (RFC 791).
pub const MIN_MTU: u32 = 576;
/// The maximum MTU, which is the limit of a TAP device.
pub const MAX_MTU: u32 = 65_521;

/// Options for creating a network.
#[derive(Debug, Clone, Default)]
pub struct NetworkOptions {
    /// How the nodes are connected.
    pub backend: PortBackend,
    /// The seed for random link conditions.
    pub seed: u64,
    /// The MTU between nodes in bytes, from [`MIN_MTU`] to [`MAX_MTU`]. The default is 1500.
    pub mtu: Option<u32>,
    /// A directory for packet captures of the traffic between nodes: `n1.pcapng` and so on.
    pub capture: Option<PathBuf>,
    /// If set, clients get addresses separate from control traffic, so the harness can still query nodes
    /// while clients are partitioned. Each listed client also gets dedicated addresses and can be
    /// partitioned on its own. Clients must connect to
    /// [`Network::client_addr`](super::Network::client_addr).
    pub lone_clients: Option<BTreeSet<u32>>,
}
