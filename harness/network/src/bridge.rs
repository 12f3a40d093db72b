//! A kernel bridge, the fallback when neither TAP devices nor packet sockets are available.
//!
//! It supports only partitions, because the harness does not see individual frames.

use std::sync::{Mutex, MutexGuard, PoisonError};

use super::address::{self, ETHERNET_HEADER, MAX_NODES};
use super::endpoint::Endpoint;
use super::netlink::NetlinkError;
use super::netlink::nftables::{Counter, CounterSet, Filter, Ports};
use super::partition::Partition;
use super::switch::links::{LinkCounts, Traffic};

/// The packet filter of a bridge that joins all nodes.
#[derive(Debug)]
pub(super) struct Bridge {
    filter: Mutex<Filter>,
}

impl Bridge {
    /// Installs the filter for `nodes` nodes in the calling thread's network namespace.
    pub(super) fn install(nodes: usize) -> Result<Self, NetlinkError> {
        debug_assert!(nodes <= MAX_NODES);
        let links = (0..nodes).flat_map(|source| (0..nodes).map(move |destination| (source, destination)));
        let links = links.filter(|(source, destination)| source != destination);
        let links: Vec<_> = links.map(|(source, destination)| ports(source, destination)).collect();
        Ok(Self { filter: Mutex::new(Filter::install(&links)?) })
    }

    /// Atomically replaces the set of cut links between nodes.
    pub(super) fn cut(&self, partition: &Partition) -> Result<(), NetlinkError> {
        let links = partition.links().filter_map(|link| match link {
            (Endpoint::Node(source), Endpoint::Node(destination)) => Some(ports(source, destination)),
            _ => None,
        });
        self.filter().cut(&links.collect::<Vec<_>>())
    }

    /// Returns the counters of a link. Unreadable counters are 0.
    pub(super) fn counts(&self, source: usize, destination: usize) -> LinkCounts {
        if source == destination {
            return LinkCounts::default();
        }
        let ports = ports(source, destination);
        let counted = |what| self.filter().counted(&ports, what).unwrap_or_default();
        let Traffic { frames, bytes } = counted(CounterSet::Passed).into();
        LinkCounts {
            passed_frames: frames,
            passed_bytes: bytes,
            dropped_frames: counted(CounterSet::Dropped).frames,
            ..LinkCounts::default()
        }
    }

    /// Returns the total traffic of all links.
    pub(super) fn traffic(&self) -> Traffic {
        self.filter().carried().unwrap_or_default().into()
    }

    /// Returns whether the probe with this nonce was dropped.
    pub(super) fn has_dropped(&self, nonce: u64) -> bool {
        self.filter().has_dropped(nonce)
    }

    fn filter(&self) -> MutexGuard<'_, Filter> {
        self.filter.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl From<Counter> for Traffic {
    fn from(counted: Counter) -> Self {
        // The kernel does not count Ethernet headers.
        Self { frames: counted.frames, bytes: counted.bytes + counted.frames * ETHERNET_HEADER as u64 }
    }
}

fn ports(source: usize, destination: usize) -> Ports {
    (address::port_interface(source), address::port_interface(destination))
}
