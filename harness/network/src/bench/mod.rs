//! What a network costs, and how well it keeps to its conditions: measured with
//! real sockets of real namespaces, in one thread at each end.
//!
//! * [`round_trips`]: ping-pong of small datagrams
//! * [`requests`]: many small requests at once, over TCP
//! * [`one_way`]: how late datagrams come, and how many do not
//! * [`DirectLinks`]: the same without anything between the nodes, to compare with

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

/// A way from one node to another.
#[derive(Debug, Clone, Copy)]
pub struct Route<'a> {
    from: End<'a>,
    to: End<'a>,
}

/// A node, by one of its addresses.
#[derive(Debug, Clone, Copy)]
struct End<'a> {
    namespace: &'a NetNamespace,
    address: Ipv4Addr,
}

impl<'a> Route<'a> {
    /// The way from node `source` to node `destination` that servers use.
    ///
    /// # Panics
    ///
    /// When there is no such node.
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

/// The number below which this share of all is. They are sorted, and there are some.
fn quantile(sorted: &[f64], share: f64) -> f64 {
    sorted[((sorted.len() - 1) as f64 * share) as usize]
}
