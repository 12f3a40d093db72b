//! Benchmarks of the network's overhead and of the accuracy of its link conditions. They use real
//! sockets in real namespaces, with one thread at each end.
//!
//! * [`round_trips`]: ping-pong of small datagrams
//! * [`requests`]: throughput of small concurrent TCP requests
//! * [`one_way`]: one-way latency and loss
//! * [`DirectLinks`]: a baseline without a switch

mod direct_links;
mod one_way;
mod requests;
mod round_trips;

use std::io;
use std::net::{Ipv4Addr, UdpSocket};

use crate::namespace::NetNamespace;
use crate::network::Network;

pub use direct_links::DirectLinks;
pub use one_way::{OneWayLatency, one_way};
pub use requests::{Load, requests};
pub use round_trips::{RoundTrips, round_trips};

#[doc(hidden)]
pub use crate::compat::bench::*;

/// A route from one node to another.
#[derive(Debug, Clone, Copy)]
pub struct Route<'a> {
    from: End<'a>,
    to: End<'a>,
}

/// A node and one of its addresses.
#[derive(Debug, Clone, Copy)]
struct End<'a> {
    namespace: &'a NetNamespace,
    address: Ipv4Addr,
}

impl<'a> Route<'a> {
    /// Returns the route that servers use from node `source` to node `destination`.
    ///
    /// # Panics
    ///
    /// Panics if either node does not exist.
    pub fn between(network: &'a Network, source: usize, destination: usize) -> Self {
        let end = |node: usize| {
            let node = network.node(node);
            End { namespace: node.namespace(), address: node.peer_addr() }
        };
        Self { from: end(source), to: end(destination) }
    }
}

impl End<'_> {
    fn datagram_socket(&self) -> io::Result<UdpSocket> {
        self.namespace.run(|| UdpSocket::bind((self.address, 0)))?
    }
}

/// Returns a quantile of a sorted, non-empty slice.
fn quantile(sorted: &[f64], share: f64) -> f64 {
    sorted[((sorted.len() - 1) as f64 * share) as usize]
}
