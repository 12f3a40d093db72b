//! The world on this machine: processes in network namespaces of their own, joined by our switch.

mod counters;

use std::collections::{BTreeMap, BTreeSet};
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use async_trait::async_trait;
use serde_json::{Value as Json, json};
use targets::NodeAddress;

use self::counters::{CONDITION_COUNTERS, LinkCounters, PARTITION_COUNTERS};
use super::{Environment, LinkCheck, LinkConditions, LinkError, Links, Teardown};
use crate::disk::NameRule;
use crate::nemesis::grudge::{CLIENTS, Grudge, client_number};
use crate::net::{Conditions, Endpoint, Network, NetworkError, NetworkOptions};
use crate::nodes::cluster::NodeHandle;
use crate::nodes::local::{DATA, LOG};
use crate::nodes::{DiskOptions, LocalNode, LocalNodeConfig, OnCrash};

/// How the world on this machine is made.
#[derive(Clone, Debug, Default)]
pub struct LocalOptions {
    /// What links and disks do by chance follows from it.
    pub seed: u64,
    /// The longest packet between nodes, bytes; 1500 by default.
    pub mtu: Option<u32>,
    /// A folder for what nodes send each other, a file for each.
    pub capture: Option<PathBuf>,
    /// Whether nodes keep their data on disks of ours, which can go wrong and cost a little.
    pub disks: bool,
    /// Whether those keep a copy of what is there before each start, which costs more.
    pub disk_copies: bool,
    /// When names on them are durable.
    pub disk_names: NameRule,
    /// Clients that can each be cut off alone; `None` if no client is ever cut off.
    pub lone_clients: Option<BTreeSet<u32>>,
}

/// Makes the network and a node on each of its ends. `dirs` gives each node its folder, by absolute
/// path: servers run in a directory of their own.
///
/// # Errors
/// When the network cannot be made.
pub fn create<'a>(
    nodes: impl ExactSizeIterator<Item = (&'a str, &'a Path)>,
    options: &LocalOptions,
    on_crash: &OnCrash,
) -> Result<Environment, NetworkError> {
    let LocalOptions { seed, mtu, capture, disks, disk_copies, disk_names, lone_clients } = options.clone();
    let wanted = NetworkOptions { seed, mtu, capture, lone_clients, ..NetworkOptions::default() };
    let network = Arc::new(Network::create(nodes.len(), &wanted)?);
    let mut names = Vec::new();
    let mut handles = Vec::new();
    for ((name, dir), end) in nodes.zip(network.nodes()) {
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
        let mut node = LocalNode::new(config, Arc::clone(on_crash));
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

/// Everything is in the run's folders, and goes with the sandbox.
impl Teardown for Arc<Network> {}

/// The links of a sandboxed cluster.
struct SwitchLinks {
    network: Arc<Network>,
    /// The nodes, in the order in which the network counts them.
    names: Vec<String>,
    counted: Mutex<Counted>,
}

/// What links count while they are cut, and while they are bad.
#[derive(Debug, Default)]
struct Counted {
    cut: LinkCounters,
    degraded: LinkCounters,
}

impl SwitchLinks {
    fn endpoint(&self, name: &str) -> Result<Endpoint, LinkError> {
        if name == CLIENTS {
            return Ok(Endpoint::Clients);
        }
        if let Some(client) = client_number(name) {
            return Ok(Endpoint::Client(client));
        }
        let number = self.names.iter().position(|node| node == name);
        number.map(Endpoint::Node).ok_or_else(|| LinkError::Cannot(format!("there is no node `{name}`")))
    }

    fn counted(&self) -> MutexGuard<'_, Counted> {
        self.counted.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Looks at the network from inside, which waits for datagrams, without keeping others waiting.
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
    async fn impose(&self, grudge: &Grudge) -> Result<LinkCheck, LinkError> {
        let mut cuts = crate::net::Grudge::none();
        for (from, to) in grudge.blocked() {
            cuts.cut(self.endpoint(from)?, self.endpoint(to)?);
        }
        let between_nodes = cuts.links().filter_map(|link| match link {
            (Endpoint::Node(from), Endpoint::Node(to)) => Some((from, to)),
            _ => None,
        });
        let between_nodes: BTreeSet<_> = between_nodes.collect();
        self.network.impose(&cuts).map_err(|error| match error {
            // Nothing has changed.
            NetworkError::NoLane { .. } => LinkError::Cannot(error.to_string()),
            _ => LinkError::Failed(error.to_string()),
        })?;
        let counted = {
            let mut counted = self.counted();
            counted.cut.begin(&between_nodes, &self.network);
            counted.cut.end(&between_nodes, PARTITION_COUNTERS, &self.network)
        };
        let found = self.inspect(move |network| network.verify(&cuts)).await?;
        let dropped = between_nodes.iter().map(|&(from, to)| self.network.counts(from, to).dropped_frames);
        let mut evidence = json!(found.summary());
        evidence["frames_dropped_so_far"] = json!(dropped.sum::<u64>());
        if let Some(counted) = counted {
            evidence["counted_while_cut"] = counted;
        }
        Ok(LinkCheck { holds: found.holds(), evidence })
    }

    async fn change_weather(&self, link_conditions: &LinkConditions) -> Result<LinkCheck, LinkError> {
        let number = |name: &str| match self.endpoint(name)? {
            Endpoint::Node(number) => Ok(number),
            _ => Err(LinkError::Cannot("links of clients can only be cut".to_owned())),
        };
        let links = link_conditions
            .iter()
            .map(|((from, to), conditions)| Ok(((number(from)?, number(to)?), *conditions)));
        let links: BTreeMap<(usize, usize), Conditions> = links.collect::<Result<_, _>>()?;
        self.network.set_conditions(&links).map_err(|error| match error {
            // Nothing has changed.
            NetworkError::NoSwitch { .. } | NetworkError::Conditions { .. } => {
                LinkError::Cannot(error.to_string())
            }
            _ => LinkError::Failed(error.to_string()),
        })?;
        let degraded: BTreeSet<_> = links.keys().copied().collect();
        let counted = self.counted().degraded.end(&degraded, CONDITION_COUNTERS, &self.network);
        let found = self.inspect(move |network| network.observe(&links)).await?;
        // From here on: what was sent to look at them says nothing of what the fault met.
        self.counted().degraded.begin(&degraded, &self.network);
        let mut evidence = json!(found.summary());
        if let Some(counted) = counted {
            evidence["counted_while_bad"] = counted;
        }
        Ok(LinkCheck { holds: found.holds(), evidence })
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
