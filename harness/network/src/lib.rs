//! The network of the local sandbox.
//!
//! Start with [`Network`]: it makes a network namespace per node, joins them by
//! a switch of our own, and changes and verifies who reaches whom.
//!
//! * [`address`]: who has which address; the only place that knows
//! * `network`, `options`: nodes, and what is put into force between them
//! * `wiring`, `clients`: how a node is furnished and joined to the others, and to us; lanes for
//!   clients that can be cut off while control is not
//! * `partition`, `conditions`: which links are cut, and what others do to frames, as data
//! * `fabric`: what joins the nodes: our `switch`, or a `bridge` of the kernel
//! * `evidence`: what is seen of all that from inside the nodes
//! * [`mod@bench`]: what it costs
//! * `namespace`, `netlink`, `tuning`: the kernel's side
//!
//! ```text
//!  n1 ┌ eth0 10.77.0.1 ──────┐
//!     └ ctl0 10.78.1.2 ──┐   ├── switch ── decides per frame and directed link
//!  n2 ┌ eth0 10.77.0.2 ──│───┘
//!     └ ctl0 10.78.2.2 ──│─┐
//!  controller: c1 10.78.1.1 c2 10.78.2.1: clients and control, not switched
//! ```
//!
//! A cut is always silent: frames vanish, nobody is told. That is what a broken
//! switch does, and what a rejected route or a closed port does not.
//!
//! ```no_run
//! use std::collections::BTreeMap;
//! use network::{Conditions, Loss, Network, NetworkOptions};
//!
//! let network = Network::create(3, &NetworkOptions { seed: 7, ..NetworkOptions::default() })?;
//! let lossy = Conditions { loss: Some(Loss { share: 0.1, burst: 4.0 }), ..Conditions::default() };
//! let links = BTreeMap::from([((0, 1), lossy), ((1, 0), lossy)]);
//! network.set_conditions(&links)?;
//! assert!(network.observe(&links).holds());
//! # Ok::<(), network::NetworkError>(())
//! ```

pub mod address;
pub mod bench;
mod bridge;
mod clients;
mod compat;
mod conditions;
mod datagram;
mod endpoint;
mod evidence;
mod fabric;
mod namespace;
mod netlink;
mod network;
mod options;
mod partition;
pub mod support;
mod switch;
mod tuning;
mod wiring;

pub use conditions::{Conditions, ConditionsError, Delay, Distribution, Loss};
pub use endpoint::{CLIENTS, Endpoint, EndpointError, client_name, client_number};
pub use evidence::{
    ConditionEvidence, ConditionSummary, Evidence, EvidenceSummary, Finding, LinkEvidence, LinkSymptoms,
    Symptom,
};
pub use namespace::{NetNamespace, enter};
pub use netlink::host_filter::ExemptConnection;
pub use netlink::host_filter::{Action, Direction, HostFilter, Rule, remove_host_filter};
pub use netlink::host_queue::{HostQueue, QueueCounts, unsupported_by_queue};
pub use netlink::{NetlinkError, bring_up_loopback};
pub use network::{Network, NetworkError, Node};
pub use options::{MAX_MTU, MIN_MTU, NetworkOptions};
pub use partition::{LinkState, Partition, PartitionError};
pub use switch::{LinkCounts, PortBackend, PortError, Traffic};

#[doc(hidden)]
pub use compat::root::*;
