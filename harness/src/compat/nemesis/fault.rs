//! The [`Fault`] type, which describes a fault on nodes or their links.

use clock::ClockFault;
use disk::{Damage, NameRule};
use machines::nodes::Limits;
use network::{Conditions, Partition};
use serde::{Deserialize, Serialize};

use super::class::FaultClass;
use crate::faults::kinds::disk::DiskFault;
use crate::faults::kinds::membership::Change;
use crate::faults::{self, NodeSelector};

/// A fault with its target and parameters, ready to be injected.
///
/// Every fault except a partition has a node selector (`aim`) and the selected `nodes`. `nodes` is
/// `None` if the selector is resolved at injection, as `primaries` is.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "class", rename_all = "kebab-case", deny_unknown_fields)]
pub enum Fault {
    /// Drops packets between nodes.
    Partition {
        /// The name of a [`PartitionKind`](super::PartitionKind), or `custom`.
        kind: String,
        /// The links to cut. `None` for shapes that depend on the primaries, which are resolved at
        /// injection.
        #[serde(skip_serializing_if = "Option::is_none")]
        grudge: Option<Partition>,
    },
    /// Kills servers with SIGKILL and restarts them.
    Kill {
        aim: NodeSelector,
        #[serde(skip_serializing_if = "Option::is_none")]
        nodes: Option<Vec<String>>,
    },
    /// Pauses servers with SIGSTOP and resumes them with SIGCONT.
    Pause {
        aim: NodeSelector,
        #[serde(skip_serializing_if = "Option::is_none")]
        nodes: Option<Vec<String>>,
    },
    /// Degrades all links from and to the nodes. For existing servers these are the clients'
    /// connections, and `nodes` can also name clients.
    Network {
        /// The name of the variety.
        kind: String,
        aim: NodeSelector,
        #[serde(skip_serializing_if = "Option::is_none")]
        nodes: Option<Vec<String>>,
        /// The conditions to apply to each link.
        conditions: Conditions,
    },
    /// Lets servers run for only a fraction of the time.
    Slow {
        aim: NodeSelector,
        #[serde(skip_serializing_if = "Option::is_none")]
        nodes: Option<Vec<String>>,
        /// The fraction of time that a server runs, strictly between 0 and 1.
        share: f64,
    },
    /// Stops servers with SIGTERM and restarts them.
    Terminate {
        aim: NodeSelector,
        #[serde(skip_serializing_if = "Option::is_none")]
        nodes: Option<Vec<String>>,
        /// The time that a server has to exit before it receives SIGKILL.
        grace_ms: u64,
    },
    /// Kills and restarts servers repeatedly.
    CrashLoop {
        aim: NodeSelector,
        #[serde(skip_serializing_if = "Option::is_none")]
        nodes: Option<Vec<String>>,
        /// The time from each start to the next kill.
        up_ms: u64,
    },
    /// Limits the memory or open files of servers.
    Limit {
        /// The name of the variety.
        kind: String,
        aim: NodeSelector,
        #[serde(skip_serializing_if = "Option::is_none")]
        nodes: Option<Vec<String>>,
        /// The limits, relative to current usage.
        limits: Limits,
    },
    /// Skews the wall clock of servers.
    Clock {
        aim: NodeSelector,
        #[serde(skip_serializing_if = "Option::is_none")]
        nodes: Option<Vec<String>>,
        /// How the clock deviates from real time.
        clock: ClockFault,
    },
    /// Makes disks lose data, return errors, fill up or corrupt files.
    Disk {
        /// The name of the variety.
        kind: String,
        aim: NodeSelector,
        #[serde(skip_serializing_if = "Option::is_none")]
        nodes: Option<Vec<String>>,
        /// The effect on each disk.
        disk: DiskFault,
    },
    /// Crashes servers at a named point in their code and restarts them.
    Failpoint {
        aim: NodeSelector,
        #[serde(skip_serializing_if = "Option::is_none")]
        nodes: Option<Vec<String>>,
        /// The name of the failpoint, as defined by the target.
        point: String,
    },
    /// Changes the membership of the cluster.
    Membership {
        aim: NodeSelector,
        #[serde(skip_serializing_if = "Option::is_none")]
        nodes: Option<Vec<String>>,
        /// The change to apply to each node.
        change: Change,
    },
}

/// Implements what depends only on the names of the variants and their fields.
macro_rules! conversions {
    ($($variant:ident { $($field:ident),* }),* $(,)?) => {
        impl Fault {
            /// Returns the program's fault.
            pub(crate) fn current(&self) -> faults::Fault {
                match self.clone() {
                    $(Fault::$variant { $($field),* } => faults::Fault::$variant { $($field),* },)*
                }
            }

            /// Converts the program's fault, unless this type lacks its variant.
            pub(crate) fn of(fault: faults::Fault) -> Option<Self> {
                match fault {
                    $(faults::Fault::$variant { $($field),* } => Some(Fault::$variant { $($field),* }),)*
                    _ => None,
                }
            }

            /// Returns the class that the fault belongs to.
            pub const fn class(&self) -> FaultClass {
                match self {
                    $(Fault::$variant { .. } => FaultClass::$variant,)*
                }
            }
        }
    };
}

conversions! {
    Partition { kind, grudge },
    Kill { aim, nodes },
    Pause { aim, nodes },
    Network { kind, aim, nodes, conditions },
    Slow { aim, nodes, share },
    Terminate { aim, nodes, grace_ms },
    CrashLoop { aim, nodes, up_ms },
    Limit { kind, aim, nodes, limits },
    Clock { aim, nodes, clock },
    Disk { kind, aim, nodes, disk },
    Failpoint { aim, nodes, point },
    Membership { aim, nodes, change },
}

// These methods are `const` or return a borrow, so they read the fields instead of converting.
impl Fault {
    /// Returns whether the fault rolls data back, which requires the disk to keep an earlier copy.
    pub const fn needs_copies(&self) -> bool {
        matches!(self, Fault::Disk { disk: DiskFault::Damage(Damage::Restore { .. }), .. })
    }

    /// Returns the name of the variety, shape or failpoint. For other classes, returns the selector's
    /// name.
    pub fn kind(&self) -> &str {
        match self {
            Fault::Partition { kind, .. }
            | Fault::Network { kind, .. }
            | Fault::Limit { kind, .. }
            | Fault::Disk { kind, .. } => kind,
            Fault::Clock { clock, .. } => faults::kinds::clock::name(clock),
            Fault::Failpoint { point, .. } => point,
            Fault::Membership { change, .. } => change.name(),
            Fault::Kill { aim, .. }
            | Fault::Pause { aim, .. }
            | Fault::Slow { aim, .. }
            | Fault::Terminate { aim, .. }
            | Fault::CrashLoop { aim, .. } => aim.name(),
        }
    }

    /// Returns the selected nodes, or `None` for a partition or an unresolved selector.
    pub fn nodes(&self) -> Option<&[String]> {
        match self {
            Fault::Partition { .. } => None,
            Fault::Kill { nodes, .. }
            | Fault::Pause { nodes, .. }
            | Fault::Network { nodes, .. }
            | Fault::Slow { nodes, .. }
            | Fault::Terminate { nodes, .. }
            | Fault::CrashLoop { nodes, .. }
            | Fault::Limit { nodes, .. }
            | Fault::Clock { nodes, .. }
            | Fault::Disk { nodes, .. }
            | Fault::Failpoint { nodes, .. }
            | Fault::Membership { nodes, .. } => nodes.as_deref(),
        }
    }
}

impl Fault {
    /// Returns the durability rule for directory entries that the fault requires of the disk.
    pub fn name_rule(&self) -> NameRule {
        self.current().name_rule()
    }

    /// Returns the node selector, or `None` for a partition.
    pub fn selector(&self) -> Option<NodeSelector> {
        self.current().selector()
    }

    /// Returns whether the fault depends on which nodes are primary at injection.
    pub fn depends_on_primaries(&self) -> bool {
        self.current().depends_on_primaries()
    }

    /// Returns whether servers are down while the fault is active and restarted when it is healed.
    pub fn brings_down(&self) -> bool {
        self.current().brings_down()
    }

    /// Returns whether the fault affects only nodes with a running server.
    pub fn needs_servers(&self) -> bool {
        self.current().needs_servers()
    }

    /// Validates the parameters. A rounded amount or a hand-written schedule can yield a fault with no
    /// effect.
    ///
    /// # Errors
    /// Returns a message if a parameter is invalid or the fault would have no effect.
    pub fn check(&self) -> Result<(), String> {
        self.current().check()
    }

    /// Returns the fault with its nodes replaced by `found`. A partition is returned unchanged.
    #[must_use]
    pub fn on(self, found: Vec<String>) -> Self {
        Fault::of(self.current().on(found)).unwrap_or(self)
    }

    #[doc(hidden)]
    #[deprecated(note = "use `selector`")]
    pub fn aim(&self) -> Option<NodeSelector> {
        self.selector()
    }

    #[doc(hidden)]
    #[deprecated(note = "use `depends_on_primaries`")]
    pub fn asks_for_primaries(&self) -> bool {
        self.depends_on_primaries()
    }
}
