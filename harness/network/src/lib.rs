//! Network fault injection: partitions and link conditions such as delay and loss.
//!
//! Start with [`Network`]. It creates a network namespace for each node, connects them through a
//! user-space switch, and applies and verifies faults. On hosts and in containers, the agent uses
//! [`HostFilter`] and [`HostQueue`] instead.
//!
//! * [`address`]: the address plan
//! * `network`, `options`, `error`: the public interface
//! * `wiring`, `clients`: the interfaces of each node; separate addresses for clients
//! * `partition`, `endpoint`, `conditions`: descriptions of faults
//! * `fabric`: a common interface to the `switch` and to its fallback, a kernel `bridge`
//! * `evidence`, `datagram`: probes that verify faults
//! * [`mod@bench`], [`support`]: benchmarks; tests for kernel features
//! * `namespace`, `netlink`, `tuning`, `kernel_counters`: kernel interfaces
//!
//! ```text
//!  n1 ┌ eth0 10.77.0.1 ──────┐
//!     └ ctl0 10.78.1.2 ──┐   ├── switch ── decides per frame and directed link
//!  n2 ┌ eth0 10.77.0.2 ──│───┘
//!     └ ctl0 10.78.2.2 ──│─┐
//!  controller: c1 10.78.1.1 c2 10.78.2.1: clients and control, not switched
//! ```
//!
//! A partition drops frames silently, like a broken switch. The sender gets no error, as it would from a
//! rejected route or a closed port.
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
mod error;
mod evidence;
mod fabric;
mod kernel_counters;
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
pub use error::NetworkError;
pub use evidence::{
    ConditionEvidence, ConditionSummary, Evidence, EvidenceSummary, Finding, LinkEvidence, LinkSymptoms,
    Symptom,
};
pub use namespace::{NetNamespace, enter};
pub use netlink::host_filter::ExemptConnection;
pub use netlink::host_filter::{Action, Direction, HostFilter, Rule, remove_host_filter};
pub use netlink::host_queue::{HostQueue, QueueCounts, unsupported_by_queue};
pub use netlink::{NetlinkError, bring_up_loopback};
pub use network::{Network, Node};
pub use options::{MAX_MTU, MIN_MTU, NetworkOptions};
pub use partition::{LinkState, Partition, PartitionError};
pub use switch::{LinkCounts, PortBackend, PortError, Traffic};

#[doc(hidden)]
pub use evidence::HoldEvidence;
#[doc(hidden)]
pub use netlink::host_calls::HostCalls;
#[doc(hidden)]
pub use switch::connections::{ConnectionCounts, ConnectionEffect, ConnectionFault};

#[doc(hidden)]
pub use compat::root::*;
