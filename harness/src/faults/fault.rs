//! The [`Fault`] type: everything that the nemesis can inject, and the mechanism that injects it.

use ::clock::ClockFault;
use disk::{Damage, NameRule};
use machines::nodes::node::MemberTask;
use machines::nodes::{Limits, Task};
use network::{Conditions, Partition, client_number};
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value as Json;
use serving::internal::shuffle::Shuffle;

use super::kinds::client::{CLIENTS, ClientFault};
use super::kinds::disk::{DiskFault, LOSE_NAMES};
use super::kinds::membership::Change;
use super::kinds::named::NamedFault;
use super::kinds::network_fault::NetworkFault;
use super::kinds::process::{ProcessClass, ProcessFault};
use super::kinds::rolling::{Roll, RollingFault};
use super::kinds::{clock, limit};
use super::mechanism::{Mechanism, NodeFault};
use super::selector::NodeSelector;
use super::shape::PartitionKind;

/// A fault with its target and parameters, ready to be injected.
///
/// Most faults have a node selector (`aim`) and the selected `nodes`. `nodes` is `None` if the selector
/// is resolved at injection, as `primaries` is.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
// `remote` derives inherent functions, which the trait implementations below call.
#[serde(remote = "Self", tag = "class", rename_all = "kebab-case", deny_unknown_fields)]
pub(crate) enum Fault {
    /// Drops packets between nodes.
    Partition {
        /// The name of a [`PartitionKind`], or `custom`.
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
    /// Runs the commands of a `[fault.NAME]` table. A schedule holds only the name, so that replaying
    /// another person's schedule cannot run their commands.
    Command(NamedFault),
    /// Asks the system for a failover or for maintenance.
    Drill(NamedFault),
    /// Restarts the servers one at a time.
    Rolling(RollingFault),
    /// Kills servers, deletes their data and restarts them, without a membership change.
    Wipe {
        aim: NodeSelector,
        #[serde(skip_serializing_if = "Option::is_none")]
        nodes: Option<Vec<String>>,
    },
    /// Kills the processes that have a restart policy, which starts them again.
    Crash {
        aim: NodeSelector,
        #[serde(skip_serializing_if = "Option::is_none")]
        nodes: Option<Vec<String>>,
    },
    /// Ends containers or pods, and starts new ones with the same volumes.
    Replace {
        aim: NodeSelector,
        #[serde(skip_serializing_if = "Option::is_none")]
        nodes: Option<Vec<String>>,
    },
    /// Decides about single messages, fsyncs and crashes.
    Shuffle(Shuffle),
    /// Kills, pauses or terminates one named process of each node.
    #[serde(skip)]
    Process(ProcessFault),
    /// Pauses a client program.
    #[serde(rename = "pause", skip_deserializing)]
    PauseClient(ClientFault),
    /// Kills a client program.
    #[serde(rename = "kill", skip_deserializing)]
    KillClient(ClientFault),
}

impl Serialize for Fault {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            // It writes its own `class`.
            Fault::Process(fault) => fault.serialize(serializer),
            _ => Fault::serialize(self, serializer),
        }
    }
}

// Faults on servers, on single processes and on clients share classes, so the tag alone is not enough.
impl<'de> Deserialize<'de> for Fault {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        from_fields(serde_json::Map::deserialize(deserializer)?).map_err(D::Error::custom)
    }
}

fn from_fields(fields: serde_json::Map<String, Json>) -> serde_json::Result<Fault> {
    let word = |field: &str| fields.get(field).and_then(Json::as_str);
    let client = || {
        let others = fields.clone().into_iter().filter(|(field, _)| field != "class");
        ClientFault::deserialize(others.collect::<Json>())
    };
    match (word("class").and_then(ProcessClass::named), word("aim") == Some(CLIENTS)) {
        (Some(ProcessClass::Pause), true) => client().map(Fault::PauseClient),
        (Some(ProcessClass::Kill), true) => client().map(Fault::KillClient),
        (Some(_), _) if fields.contains_key("process") => {
            ProcessFault::deserialize(Json::Object(fields)).map(Fault::Process)
        }
        _ => Fault::deserialize(Json::Object(fields)),
    }
}

/// Borrows `aim` or `nodes` from the variants that always have a selector.
macro_rules! node_field {
    ($fault:expr, $field:ident) => {
        match $fault {
            Fault::Partition { .. }
            | Fault::Command(_)
            | Fault::Drill(_)
            | Fault::Rolling(_)
            | Fault::Shuffle(_)
            | Fault::PauseClient(_)
            | Fault::KillClient(_) => None,
            Fault::Kill { $field, .. }
            | Fault::Pause { $field, .. }
            | Fault::Network { $field, .. }
            | Fault::Slow { $field, .. }
            | Fault::Terminate { $field, .. }
            | Fault::CrashLoop { $field, .. }
            | Fault::Limit { $field, .. }
            | Fault::Clock { $field, .. }
            | Fault::Disk { $field, .. }
            | Fault::Failpoint { $field, .. }
            | Fault::Membership { $field, .. }
            | Fault::Wipe { $field, .. }
            | Fault::Crash { $field, .. }
            | Fault::Replace { $field, .. }
            | Fault::Process(ProcessFault { $field, .. }) => Some($field),
        }
    };
}

impl Fault {
    pub(super) fn mechanism(&self) -> Mechanism<'_> {
        match self {
            Fault::Partition { grudge, .. } => Mechanism::Partition(grudge.as_ref()),
            Fault::Network { conditions, .. } => Mechanism::Links(*conditions),
            Fault::Kill { .. } | Fault::CrashLoop { .. } => Mechanism::Stop(Task::Kill),
            Fault::Terminate { grace_ms, .. } => Mechanism::Stop(Task::Terminate { grace_ms: *grace_ms }),
            Fault::Pause { .. } => Mechanism::Pause,
            Fault::Slow { share, .. } => Mechanism::Node(NodeFault::new(
                Task::Throttle { share: *share },
                Task::Throttle { share: 1.0 },
            )),
            Fault::Clock { clock, .. } => {
                Mechanism::Node(NodeFault::new(Task::Clock(Some(*clock)), Task::Clock(None)))
            }
            Fault::Limit { kind, limits, .. } => Mechanism::Node(NodeFault {
                crash_reason: limit::may_crash(limits)
                    .then(|| format!("it was short of resources (limit:{kind})")),
                ends_with_server: true,
                ..NodeFault::new(Task::Limit(*limits), Task::Limit(Limits::default()))
            }),
            Fault::Disk { kind, disk, .. } => Mechanism::of_disk(kind, disk),
            Fault::Failpoint { point, .. } => Mechanism::Failpoint(point),
            Fault::Membership { change, .. } => Mechanism::Membership(*change),
            Fault::Command(fault) => Mechanism::Command(fault),
            Fault::Drill(fault) => Mechanism::Drill(fault),
            Fault::Rolling(fault) => Mechanism::Rolling(fault),
            Fault::Wipe { .. } => Mechanism::Wipe,
            Fault::Crash { .. } => Mechanism::Crash,
            Fault::Replace { .. } => Mechanism::Stop(Task::Member(MemberTask::Replace)),
            Fault::Shuffle(settings) => Mechanism::Shuffle(settings),
            Fault::Process(fault) => Mechanism::Process(fault),
            Fault::PauseClient(fault) => Mechanism::PauseClient(fault),
            Fault::KillClient(fault) => Mechanism::KillClient(fault),
        }
    }

    /// Returns the name of the variety, shape, failpoint, command, drill or process. For other faults, returns
    /// the selector's name.
    pub(crate) fn kind(&self) -> String {
        let name: &str = match self {
            Fault::Partition { kind, .. }
            | Fault::Network { kind, .. }
            | Fault::Limit { kind, .. }
            | Fault::Disk { kind, .. } => kind,
            Fault::Clock { clock, .. } => clock::name(clock),
            Fault::Failpoint { point, .. } => point,
            Fault::Membership { change, .. } => change.name(),
            Fault::Kill { aim, .. }
            | Fault::Pause { aim, .. }
            | Fault::Slow { aim, .. }
            | Fault::Terminate { aim, .. }
            | Fault::Wipe { aim, .. }
            | Fault::Crash { aim, .. }
            | Fault::Replace { aim, .. }
            | Fault::CrashLoop { aim, .. } => aim.name(),
            Fault::Command(fault) | Fault::Drill(fault) => &fault.name,
            Fault::Rolling(fault) => return fault.name(),
            Fault::Shuffle(_) => NodeSelector::All.name(),
            Fault::Process(fault) => &fault.process,
            Fault::PauseClient(fault) | Fault::KillClient(fault) => match &fault.during {
                Some(operation) => return format!("{CLIENTS}-in-{operation}"),
                None => CLIENTS,
            },
        };
        name.to_owned()
    }

    /// Returns the node selector, if the fault has one.
    pub(crate) fn selector(&self) -> Option<NodeSelector> {
        match self {
            Fault::Command(fault) | Fault::Drill(fault) => fault.aim,
            _ => node_field!(self, aim).copied(),
        }
    }

    /// Replaces the selector of a fault that always has one.
    pub(crate) fn select(&mut self, selector: NodeSelector) {
        if let Some(aim) = node_field!(self, aim) {
            *aim = selector;
        }
    }

    /// Returns the selected nodes, or `None` if the fault selects none or its selector is unresolved.
    pub(crate) fn nodes(&self) -> Option<&[String]> {
        match self {
            Fault::Command(fault) | Fault::Drill(fault) => fault.nodes.as_deref(),
            Fault::Rolling(fault) => Some(&fault.nodes),
            _ => node_field!(self, nodes)?.as_deref(),
        }
    }

    /// Returns the fault with its nodes replaced by `found`. One that selects no nodes is returned unchanged.
    #[must_use]
    pub(crate) fn on(mut self, found: Vec<String>) -> Self {
        match &mut self {
            Fault::Command(fault) | Fault::Drill(fault) => fault.nodes = Some(found),
            Fault::Rolling(fault) => fault.nodes = found,
            other => {
                if let Some(nodes) = node_field!(other, nodes) {
                    *nodes = Some(found);
                }
            }
        }
        self
    }

    /// Returns whether the fault depends on which nodes are primary at injection.
    pub(crate) fn depends_on_primaries(&self) -> bool {
        match self {
            Fault::Partition { kind, grudge: partition } => {
                partition.is_none()
                    && PartitionKind::named(kind).is_some_and(PartitionKind::depends_on_primaries)
            }
            _ => self.selector().is_some_and(NodeSelector::depends_on_primaries),
        }
    }

    /// Returns whether the fault rolls data back, which requires the disk to keep an earlier copy.
    pub(crate) const fn needs_copies(&self) -> bool {
        matches!(self, Fault::Disk { disk: DiskFault::Damage(Damage::Restore { .. }), .. })
    }

    /// Returns the durability rule for directory entries that the fault requires of the disk.
    pub(crate) fn name_rule(&self) -> NameRule {
        match self {
            Fault::Disk { kind, .. } if kind == LOSE_NAMES => NameRule::Posix,
            _ => NameRule::Journaled,
        }
    }

    /// Returns whether the fault is known to stop and restart servers.
    pub(crate) fn brings_down(&self) -> bool {
        self.mechanism().brings_down()
    }

    /// Returns whether the fault is known to affect only nodes with a running server.
    pub(crate) fn needs_servers(&self) -> bool {
        self.mechanism().needs_servers()
    }

    /// Returns whether the fault acts on single connections, and not on the packets of links.
    pub(crate) fn acts_on_connections(&self) -> bool {
        let Fault::Network { kind, nodes, .. } = self else { return false };
        let names_clients = nodes.iter().flatten().any(|name| client_number(name).is_some());
        names_clients || NetworkFault::named(kind).acts_on_connections()
    }

    pub(crate) fn has_delay(&self) -> bool {
        matches!(self, Fault::Network { conditions, .. } if conditions.delay.is_some())
    }

    pub(crate) fn is_upgrade(&self) -> bool {
        matches!(self, Fault::Rolling(RollingFault { kind: Roll::Upgrade, .. }))
    }
}
