//! A common interface to the user-space switch and the kernel bridge.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use calls::{Ends, Watch};

use super::address;
use super::bridge::Bridge;
use super::conditions::Conditions;
use super::error::NetworkError;
use super::netlink::{Netlink, NetlinkError};
use super::options::NetworkOptions;
use super::partition::Partition;
use super::switch::Switch;
use super::switch::capture::Capture;
use super::switch::connections::ConnectionFaults;
use super::switch::links::{DropReason, LinkCounts, Links, Traffic};
use super::wiring::{self, Attachment, Interfaces, NodeNamespace};

/// The device that connects the nodes.
#[derive(Debug)]
pub(super) enum Fabric {
    /// The harness forwards every frame.
    Switch { switch: Switch, links: Arc<Links>, capture: Option<Arc<Capture>> },
    /// The kernel forwards frames.
    Bridge(Bridge),
}

impl Fabric {
    /// Connects the nodes, creating `eth0` for those that have none yet.
    pub(super) fn connect(
        attachment: Attachment,
        namespaces: &[NodeNamespace],
        options: &NetworkOptions,
        netlink: &mut Netlink,
        interfaces: &mut Interfaces,
    ) -> Result<Self, NetworkError> {
        let ports = match attachment {
            Attachment::Taps(taps) => taps,
            Attachment::Packets => {
                let mut ports = Vec::with_capacity(namespaces.len());
                for (node, namespace) in namespaces.iter().enumerate() {
                    ports.push(wiring::attach_packet_port(node, netlink, namespace, options.mtu)?);
                    interfaces.add(address::port_interface(node));
                }
                ports
            }
            Attachment::Bridge => {
                netlink.create_bridge(address::BRIDGE)?;
                interfaces.add(address::BRIDGE.to_owned());
                for (node, namespace) in namespaces.iter().enumerate() {
                    wiring::attach_to_bridge(node, netlink, namespace, options.mtu)?;
                    interfaces.add(address::port_interface(node));
                }
                return Ok(Self::Bridge(Bridge::install(namespaces.len())?));
            }
        };
        let start_capture = |folder: &PathBuf| {
            let started = Capture::start(folder, namespaces.len());
            started.map_err(|source| NetworkError::Capture { folder: folder.clone(), source })
        };
        let capture = options.capture.as_ref().map(start_capture).transpose()?.map(Arc::new);
        let links = Arc::new(Links::new(namespaces.len()));
        let switch = Switch::start(ports, Arc::clone(&links), options.seed, capture.clone())
            .map_err(NetworkError::Switch)?;
        Ok(Self::Switch { switch, links, capture })
    }

    /// Atomically replaces the set of cut links between nodes.
    pub(super) fn cut(&self, partition: &Partition) -> Result<(), NetlinkError> {
        match self {
            Self::Switch { links, .. } => {
                links.set(partition);
                Ok(())
            }
            Self::Bridge(bridge) => bridge.cut(partition),
        }
    }

    /// Atomically replaces the conditions of all links. Returns `false` if conditions are unsupported.
    pub(super) fn set_conditions(&self, conditions: &BTreeMap<(usize, usize), Conditions>) -> bool {
        match self {
            Self::Switch { switch, links, .. } => {
                links.set_conditions(conditions);
                switch.wake();
                true
            }
            Self::Bridge(_) => conditions.values().all(Conditions::is_normal),
        }
    }

    /// Atomically replaces the set of held links. Returns `false` if holds are unsupported.
    pub(super) fn set_held(&self, held: &BTreeSet<(usize, usize)>) -> bool {
        match self {
            Self::Switch { switch, links, .. } => {
                links.set_held(held);
                switch.wake();
                true
            }
            Self::Bridge(_) => held.is_empty(),
        }
    }

    /// Returns `false` if calls cannot be watched.
    pub(super) fn watch_calls(&self, watch: Watch, watched: BTreeMap<(usize, usize), Ends>) -> bool {
        let Self::Switch { links, .. } = self else { return false };
        links.watched.begin(watch, watched);
        true
    }

    /// Lets `change` act on the connection faults. Returns `None` if they are unsupported.
    pub(super) fn with_connections<T>(&self, change: impl FnOnce(&ConnectionFaults) -> T) -> Option<T> {
        let Self::Switch { switch, links, .. } = self else { return None };
        let changed = change(&links.connections);
        switch.wake();
        Some(changed)
    }

    /// Returns whether exactly these conditions are configured.
    pub(super) fn has_conditions(&self, expected: &BTreeMap<(usize, usize), Conditions>) -> bool {
        match self {
            Self::Switch { links, .. } => links.has_conditions(expected),
            Self::Bridge(_) => expected.values().all(Conditions::is_normal),
        }
    }

    pub(super) fn counts(&self, source: usize, destination: usize) -> LinkCounts {
        match self {
            Self::Switch { links, .. } => links.counts(source, destination),
            Self::Bridge(bridge) => bridge.counts(source, destination),
        }
    }

    /// Returns the total traffic of all links.
    pub(super) fn traffic(&self) -> Traffic {
        match self {
            Self::Switch { links, .. } => links.traffic(),
            Self::Bridge(bridge) => bridge.traffic(),
        }
    }

    /// Returns whether this probe, the latest on its link, was dropped.
    pub(super) fn has_dropped(&self, source: usize, destination: usize, nonce: u64) -> bool {
        match self {
            Self::Switch { links, .. } => links.last_dropped(source, destination, DropReason::Cut) == nonce,
            Self::Bridge(bridge) => bridge.has_dropped(nonce),
        }
    }

    /// Returns the nonce of the last probe or sample dropped on a link for this reason, or 0.
    pub(super) fn last_dropped(&self, source: usize, destination: usize, reason: DropReason) -> u64 {
        match self {
            Self::Switch { links, .. } => links.last_dropped(source, destination, reason),
            Self::Bridge(_) => 0,
        }
    }

    /// Returns the number of frames missing from the packet capture.
    pub(super) fn uncaptured_frames(&self) -> u64 {
        match self {
            Self::Switch { capture: Some(capture), .. } => capture.missing_frames(),
            _ => 0,
        }
    }
}
