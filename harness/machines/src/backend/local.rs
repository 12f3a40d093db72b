//! The local backend: processes in separate network namespaces, connected by the built-in switch.

mod counters;

use std::collections::{BTreeMap, BTreeSet};
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use async_trait::async_trait;
use calls::{Ends, Watch};
use disk::NameRule;
use network::{
    Conditions, ConnectionCounts, ConnectionFault, Endpoint, Network, NetworkError, NetworkOptions, Partition,
};
use serde_json::{Value as Json, json};
use targets::NodeAddress;
use targets::internal::Role;

use self::counters::{CONDITION_COUNTERS, HOLD_COUNTERS, LinkCounters, PARTITION_COUNTERS};
use super::{Environment, LinkCheck, LinkConditions, LinkError, Links, Teardown};
use crate::nodes::cluster::NodeHandle;
use crate::nodes::links::{Hold, LinkActivity, LinkHolds, NO_MESSAGES};
use crate::nodes::node::{DATA, LOG};
use crate::nodes::{DiskOptions, LocalNode, LocalNodeConfig, OnCrash, host_names};

/// The options of the local backend.
#[derive(Clone, Debug, Default)]
pub struct LocalOptions {
    /// The seed for the random behaviour of links and disks.
    pub seed: u64,
    /// The maximum packet size between nodes in bytes; 1500 by default.
    pub mtu: Option<u32>,
    /// A directory for packet captures, with one file per node.
    pub capture: Option<PathBuf>,
    /// Whether nodes use simulated disks, which enable disk faults at a small cost in speed.
    pub disks: bool,
    /// Whether the disks copy their data before each server start, which costs more.
    pub disk_copies: bool,
    /// The rule for when directory entries become durable.
    pub disk_names: NameRule,
    /// The clients that can be partitioned individually, or `None` if no partition involves clients.
    pub lone_clients: Option<BTreeSet<u32>>,
}

/// Creates the network and its nodes. `nodes` yields each node's name and directory. The paths must be
/// absolute, because each server has its own working directory.
///
/// # Errors
/// Fails if the network cannot be created.
pub fn create<'a>(
    nodes: impl ExactSizeIterator<Item = (&'a str, &'a Path)>,
    options: &LocalOptions,
    on_crash: &OnCrash,
) -> Result<Environment, NetworkError> {
    create_with_roles(nodes, &[], options, on_crash)
}

/// Like [`create`]. If the nodes have roles, they can be each other's clients, and the roles are host names.
///
/// # Errors
/// Fails if the network cannot be created.
#[doc(hidden)]
pub fn create_with_roles<'a>(
    nodes: impl ExactSizeIterator<Item = (&'a str, &'a Path)>,
    roles: &[Role],
    options: &LocalOptions,
    on_crash: &OnCrash,
) -> Result<Environment, NetworkError> {
    let LocalOptions { seed, mtu, capture, disks, disk_copies, disk_names, lone_clients } = options.clone();
    let wanted = NetworkOptions { seed, mtu, capture, lone_clients, ..NetworkOptions::default() };
    let network = Arc::new(Network::create(nodes.len(), &wanted)?);
    let nodes: Vec<(&str, &Path)> = nodes.collect();
    if !roles.is_empty() {
        network.route_client_addresses()?;
    }
    let has_host_names = install_host_names(&nodes, roles, &network);
    let mut names = Vec::new();
    let mut handles = Vec::new();
    for ((name, dir), end) in nodes.into_iter().zip(network.nodes()) {
        let address = NodeAddress {
            name: name.into(),
            peer: end.peer_addr().into(),
            client: end.ctl_addr().into(),
            log: Some(dir.join(LOG)),
        };
        let config = LocalNodeConfig {
            name: name.to_owned(),
            dir: dir.to_owned(),
            netns: Some(end.netns_fd().as_raw_fd()),
        };
        let mut node = LocalNode::reporting_to(config, Arc::clone(on_crash));
        if has_host_names {
            node = node.with_host_name();
        }
        if disks {
            let seed = seed.wrapping_add(names.len() as u64);
            node = node.with_disk(DiskOptions { seed, keeps_copies: disk_copies, names: disk_names });
        }
        let node = Arc::new(node);
        let bound = address.clone();
        handles.push(NodeHandle { address, bound, data_dir: dir.join(DATA), log: dir.join(LOG), node });
        names.push(name.to_owned());
    }
    let description = network.backend().to_owned();
    let links = Arc::new(SwitchLinks { network: Arc::clone(&network), names, counted: Mutex::default() });
    Ok(Environment { seats: handles, links, description, keeper: Box::new(network) })
}

fn install_host_names(nodes: &[(&str, &Path)], roles: &[Role], network: &Network) -> bool {
    let mut hosts = Vec::new();
    for (number, ((name, _), end)) in nodes.iter().zip(network.nodes()).enumerate() {
        // The address that all clients share. The control address would bypass client partitions.
        let client = network.client_addr(u32::MAX, number).into();
        let mut host = NodeAddress { name: (*name).into(), peer: end.peer_addr().into(), client, log: None };
        if let Some(role) = roles.iter().find(|role| role.has(name)) {
            // The other roles are its clients.
            let served = end.ctl_addr().into();
            hosts.push(NodeAddress { name: role.name.as_str().into(), peer: served, client, log: None });
            if role.nodes.len() == 1 {
                host.peer = served;
            }
        }
        hosts.push(host);
    }
    nodes.first().is_some_and(|(_, dir)| host_names::install(&hosts, dir))
}

/// There is nothing to do: the files are already in the run's directory, and the rest ends with the
/// sandbox.
impl Teardown for Arc<Network> {}

/// The links of a sandboxed cluster.
struct SwitchLinks {
    network: Arc<Network>,
    /// The node names, in the order of the network's indices.
    names: Vec<String>,
    counted: Mutex<Counted>,
}

/// The frame counters of cut, degraded and held links.
#[derive(Debug, Default)]
struct Counted {
    cut: LinkCounters,
    degraded: LinkCounters,
    held: LinkCounters,
}

impl SwitchLinks {
    fn endpoint(&self, name: &str) -> Result<Endpoint, LinkError> {
        if let Some(client) = Endpoint::client(name) {
            return Ok(client);
        }
        let number = self.names.iter().position(|node| node == name);
        number.map(Endpoint::Node).ok_or_else(|| LinkError::Cannot(format!("unknown node `{name}`")))
    }

    fn counted(&self) -> MutexGuard<'_, Counted> {
        self.counted.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs `inspect` on a blocking thread, because probing waits for datagrams.
    async fn inspect<T: Send + 'static>(
        &self,
        inspect: impl FnOnce(&Network) -> T + Send + 'static,
    ) -> Result<T, LinkError> {
        let network = Arc::clone(&self.network);
        let inspecting = tokio::task::spawn_blocking(move || inspect(&network));
        inspecting.await.map_err(|error| LinkError::Failed(error.to_string()))
    }
}

#[async_trait]
impl Links for SwitchLinks {
    async fn impose(&self, partition: &Partition) -> Result<LinkCheck, LinkError> {
        let mut cuts = Partition::default();
        for (from, to) in partition.blocked() {
            cuts.cut(self.endpoint(from)?, self.endpoint(to)?);
        }
        let between_nodes = cuts.links().filter_map(|link| match link {
            (Endpoint::Node(from), Endpoint::Node(to)) => Some((from, to)),
            _ => None,
        });
        let between_nodes: BTreeSet<_> = between_nodes.collect();
        self.network.set_partition(&cuts).map_err(|error| match error {
            // The links are unchanged.
            NetworkError::NoLane { .. } => LinkError::Cannot(error.to_string()),
            _ => LinkError::Failed(error.to_string()),
        })?;
        let counted = {
            let mut counted = self.counted();
            counted.cut.begin(&between_nodes, &self.network);
            counted.cut.end(&between_nodes, PARTITION_COUNTERS, &self.network)
        };
        let found = self.inspect(move |network| network.verify_partition(&cuts)).await?;
        let dropped = between_nodes.iter().map(|&(from, to)| self.network.counts(from, to).dropped_frames);
        let mut evidence = json!(found.summary());
        evidence["frames_dropped_so_far"] = json!(dropped.sum::<u64>());
        if let Some(counted) = counted {
            evidence["counted_while_cut"] = counted;
        }
        Ok(LinkCheck { holds: found.holds(), evidence })
    }

    async fn change_weather(&self, link_conditions: &LinkConditions) -> Result<LinkCheck, LinkError> {
        self.degrade(link_conditions, &LinkHolds::new()).await
    }

    async fn degrade(
        &self,
        link_conditions: &LinkConditions,
        holds: &LinkHolds,
    ) -> Result<LinkCheck, LinkError> {
        if holds.values().any(|hold| *hold != Hold { is_total: true, ..Hold::default() }) {
            return Err(LinkError::Cannot(NO_MESSAGES.to_owned()));
        }
        let number = |name: &str| match self.endpoint(name)? {
            Endpoint::Node(number) => Ok(number),
            _ => Err(LinkError::Cannot("client links support partitions but not link conditions".to_owned())),
        };
        let links = link_conditions
            .iter()
            .map(|((from, to), conditions)| Ok(((number(from)?, number(to)?), *conditions)));
        let links: BTreeMap<(usize, usize), Conditions> = links.collect::<Result<_, _>>()?;
        let held = holds.keys().map(|(from, to)| Ok((number(from)?, number(to)?)));
        let held: BTreeSet<(usize, usize)> = held.collect::<Result<_, _>>()?;
        let refused = |error: NetworkError| match error {
            // The links are unchanged.
            NetworkError::NoSwitch { .. } | NetworkError::Conditions { .. } => {
                LinkError::Cannot(error.to_string())
            }
            _ => LinkError::Failed(error.to_string()),
        };
        self.network.set_conditions(&links).map_err(refused)?;
        let degraded: BTreeSet<_> = links.keys().copied().collect();
        let counted = self.counted().degraded.end(&degraded, CONDITION_COUNTERS, &self.network);
        self.counted().held.begin(&held, &self.network);
        let wanted = held.clone();
        let inspect = move |network: &Network| network.hold(&wanted).map(|it| (it, network.observe(&links)));
        let (samples, found) = self.inspect(inspect).await?.map_err(refused)?;
        // Start counting only now, so that the probes do not count as affected traffic.
        self.counted().degraded.begin(&degraded, &self.network);
        let mut evidence = json!(found.summary());
        if let Some(counted) = counted {
            evidence["counted_while_bad"] = counted;
        }
        if let Some(counted) = self.counted().held.end(&held, HOLD_COUNTERS, &self.network) {
            evidence["counted_while_held"] = counted;
        }
        for (name, count) in [
            ("probes_held", samples.queued),
            ("probes_released", samples.released),
            ("mismatches", samples.mismatches),
        ] {
            if count > 0 {
                evidence[name] = json!(count);
            }
        }
        Ok(LinkCheck { holds: found.holds() && samples.mismatches == 0, evidence })
    }

    fn break_connections(&self, id: u64, fault: ConnectionFault) -> bool {
        self.network.break_connections(id, fault)
    }

    fn broken_connections(&self, id: u64) -> ConnectionCounts {
        self.network.broken_connections(id)
    }

    fn heal_connections(&self, id: u64) -> ConnectionCounts {
        self.network.heal_connections(id)
    }

    async fn watch_calls(&self, watch: &Watch, links: BTreeSet<Ends>) -> Result<(), LinkError> {
        let number = |name: &String| self.names.iter().position(|node| node == name);
        let numbered = |ends: Ends| Some(((number(&ends.caller)?, number(&ends.callee)?), ends));
        match self.network.watch_calls(watch.clone(), links.into_iter().filter_map(numbered).collect()) {
            true => Ok(()),
            false => {
                Err(LinkError::Cannot("the nodes are on a kernel bridge; run `stormglass doctor`".to_owned()))
            }
        }
    }

    fn activity(&self) -> Option<LinkActivity> {
        let nodes = self.names.len();
        let links = (0..nodes).flat_map(|from| (0..nodes).map(move |to| (from, to)));
        let mut activity = LinkActivity::default();
        for counts in links.filter(|(from, to)| from != to).map(|(from, to)| self.network.counts(from, to)) {
            activity.connections += counts.connections;
            activity.bytes.push(counts.payload_bytes);
        }
        Some(activity)
    }

    fn nodes_for(&self, client: u32, nodes: &[NodeAddress]) -> Vec<NodeAddress> {
        let numbered = nodes.iter().enumerate();
        let addressed = numbered.map(|(number, node)| NodeAddress {
            client: self.network.client_addr(client, number).into(),
            ..node.clone()
        });
        addressed.collect()
    }

    fn traffic(&self) -> Option<Json> {
        Some(json!(self.network.totals()))
    }
}
