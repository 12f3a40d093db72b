//! Agents: this program on another machine, or in a container, where it is a node's hands and eyes.
//!
//! `stormglass agent --dir DIR --name n1` speaks JSON lines on standard input and output, over
//! whatever carries them there. [`AgentNode`] is the other end, and a [`Node`](crate::nodes::Node)
//! like any other. When the controller is gone, for whatever reason, the agent undoes everything
//! that it did and ends.
//!
//! | module | what lives there |
//! |---|---|
//! | [`node`] | the controller's end |
//! | `protocol` | what the two say to each other |
//! | `guard` | who outlives whom, so that nothing outlives the run |
//! | `home` | an agent's folder, and how everything is cleaned up that belongs to one |
//! | `serve` | requests carried out there |
//! | `firewall`, `iptables` | what arrives at that machine |
//! | `host_clock` | the machine's clock, where the user has allowed that it goes wrong |
//! | `prober` | who hears whom |
//! | `files`, `processes` | what there is |

mod files;
mod firewall;
mod guard;
mod home;
mod host_clock;
pub(crate) mod iptables;
pub mod node;
pub(crate) mod prober;
mod processes;
mod protocol;
mod serve;

pub use guard::{AgentOptions, run};
pub use home::{HomeError, clean};
pub use host_clock::{HostClockPermit, HostClockUse, restore as restore_clock};
pub use node::{AgentError, AgentNode, Fetched, Pipe};
pub use prober::PORT as PROBE_PORT;
pub use protocol::Hello;

#[doc(hidden)]
pub use crate::compat::agent::functions::*;
