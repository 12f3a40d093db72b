//! Maps each fault to the mechanism that injects and heals it.

use disk::DiskConditions;
use machines::nodes::{Limits, Task};
use network::{Conditions, Partition};

use super::fault::Fault;
use super::kinds::disk::DiskFault;
use super::kinds::limit;
use super::kinds::membership::Change;

/// How the runner injects and heals a fault. Several classes share one mechanism.
pub(super) enum Mechanism<'a> {
    /// Cuts links. The partition is `None` until it is resolved.
    Partition(Option<&'a Partition>),
    Links(Conditions),
    /// Stops servers with this task, and restarts them to heal.
    Stop(Task),
    /// Like `Stop`, but the task also changes the servers' files.
    StopAndAlterFiles {
        task: Task,
        may_crash: bool,
        needs_server: bool,
    },
    Pause,
    Node(NodeFault),
    Failpoint(&'a str),
    Membership(Change),
}

/// Describes how to inject and heal a fault on one node.
#[derive(Clone)]
pub(super) struct NodeFault {
    pub(super) task: Task,
    /// The task that heals the fault.
    pub(super) undo: Task,
    /// The reason to record if the fault crashes the server, or `None` if it should not.
    pub(super) crash_reason: Option<String>,
    /// Whether a restart of the server ends the fault.
    pub(super) ends_with_server: bool,
    /// Whether the fault can only be injected while the server is running.
    pub(super) needs_server: bool,
}

impl NodeFault {
    /// Describes a fault that needs a running server, persists across restarts and explains no crash.
    pub(super) fn new(task: Task, undo: Task) -> Self {
        NodeFault { task, undo, crash_reason: None, ends_with_server: false, needs_server: true }
    }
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
            Fault::Disk { kind, disk, .. } => disk_mechanism(kind, disk),
            Fault::Failpoint { point, .. } => Mechanism::Failpoint(point),
            Fault::Membership { change, .. } => Mechanism::Membership(*change),
        }
    }

    /// Returns whether servers are down while the fault is active and restarted when it is healed.
    pub fn brings_down(&self) -> bool {
        match self.mechanism() {
            Mechanism::Stop(_)
            | Mechanism::StopAndAlterFiles { .. }
            | Mechanism::Failpoint(_)
            | Mechanism::Membership(Change::Remove | Change::Replace) => true,
            Mechanism::Partition(_)
            | Mechanism::Links(_)
            | Mechanism::Pause
            | Mechanism::Node(_)
            | Mechanism::Membership(Change::Add) => false,
        }
    }

    /// Returns whether the fault affects only nodes with a running server.
    pub fn needs_servers(&self) -> bool {
        match self.mechanism() {
            Mechanism::Stop(_)
            | Mechanism::Pause
            | Mechanism::Failpoint(_)
            | Mechanism::Membership(Change::Remove | Change::Replace) => true,
            Mechanism::StopAndAlterFiles { needs_server, .. }
            | Mechanism::Node(NodeFault { needs_server, .. }) => needs_server,
            // The node to add is down until the fault starts it.
            Mechanism::Partition(_) | Mechanism::Links(_) | Mechanism::Membership(Change::Add) => false,
        }
    }
}

fn disk_mechanism(kind: &str, disk: &DiskFault) -> Mechanism<'static> {
    let may_crash = disk.may_crash();
    match disk {
        DiskFault::PowerFailure(failure) => {
            Mechanism::StopAndAlterFiles { task: Task::PowerFailure(*failure), may_crash, needs_server: true }
        }
        DiskFault::Damage(damage) => Mechanism::StopAndAlterFiles {
            task: Task::Damage(damage.clone()),
            may_crash,
            needs_server: false,
        },
        DiskFault::Conditions(conditions) => Mechanism::Node(NodeFault {
            crash_reason: may_crash.then(|| format!("its disk was faulty ({kind})")),
            needs_server: false,
            ..NodeFault::new(Task::Disk(*conditions), Task::Disk(DiskConditions::default()))
        }),
    }
}
