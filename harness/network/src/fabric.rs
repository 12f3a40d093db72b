//! What joins the nodes: our switch, or a bridge of the kernel.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use super::address;
use super::bridge::Bridge;
use super::conditions::Conditions;
use super::netlink::{Netlink, NetlinkError};
use super::network::NetworkError;
use super::options::NetworkOptions;
use super::partition::Partition;
use super::switch::Switch;
use super::switch::capture::Capture;
use super::switch::links::{DropReason, LinkCounts, Links, Traffic};
use super::wiring::{self, Attachment, Interfaces, NodeNamespace};

/// What joins the nodes.
#[derive(Debug)]
pub(super) enum Fabric {
    /// Every frame goes through our hands.
    Switch { switch: Switch, links: Arc<Links>, capture: Option<Arc<Capture>> },
    /// No frame does.
    Bridge(Bridge),
}

impl Fabric {
    /// Joins the nodes in `namespaces`, and gives those an `eth0` that have none yet.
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

    /// Cuts exactly the links between nodes that `partition` cuts, all at once.
    pub(super) fn cut(&self, partition: &Partition) -> Result<(), NetlinkError> {
        match self {
            Self::Switch { links, .. } => {
                links.set(partition);
                Ok(())
            }
            Self::Bridge(bridge) => bridge.cut(partition),
        }
    }

    /// Gives exactly these links conditions, all at once; false if it cannot.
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

    /// Whether exactly these links have conditions.
    pub(super) fn has_conditions(&self, expected: &BTreeMap<(usize, usize), Conditions>) -> bool {
        match self {
            Self::Switch { links, .. } => links.has_conditions(expected),
            Self::Bridge(_) => expected.values().all(Conditions::is_normal),
        }
    }

    /// What a link has carried.
    pub(super) fn counts(&self, source: usize, destination: usize) -> LinkCounts {
        match self {
            Self::Switch { links, .. } => links.counts(source, destination),
            Self::Bridge(bridge) => bridge.counts(source, destination),
        }
    }

    /// What all links have carried.
    pub(super) fn traffic(&self) -> Traffic {
        match self {
            Self::Switch { links, .. } => links.traffic(),
            Self::Bridge(bridge) => bridge.traffic(),
        }
    }

    /// Whether a probe for cuts was dropped, as the last one on its link.
    pub(super) fn has_dropped(&self, source: usize, destination: usize, nonce: u64) -> bool {
        match self {
            Self::Switch { links, .. } => links.last_dropped(source, destination, DropReason::Cut) == nonce,
            Self::Bridge(bridge) => bridge.has_dropped(nonce),
        }
    }

    /// The nonce of the last probe that vanished on a link for this reason, 0
    /// before any.
    pub(super) fn last_dropped(&self, source: usize, destination: usize, reason: DropReason) -> u64 {
        match self {
            Self::Switch { links, .. } => links.last_dropped(source, destination, reason),
            Self::Bridge(_) => 0,
        }
    }

    /// Frames that are missing in the capture.
    pub(super) fn uncaptured_frames(&self) -> u64 {
        match self {
            Self::Switch { capture: Some(capture), .. } => capture.missing_frames(),
            _ => 0,
        }
    }
}
