//! The [`Fault`] type, which describes everything that the nemesis can inject.

use clock::{self, ClockFault};
use disk::{Damage, DiskConditions, NameRule};
use machines::nodes::Limits;
use network::{Conditions, Partition};
use serde::{Deserialize, Serialize};

use super::class::FaultClass;
use super::kinds::disk::{DiskFault, LOSE_NAMES};
use super::kinds::membership::Change;
use super::selector::NodeSelector;
use super::shape::PartitionKind;

/// A fault with its target and parameters, ready to be injected.
///
/// Every fault except a partition has a node selector (`aim`) and the selected `nodes`. `nodes` is
/// `None` if the selector is resolved at injection, as `primaries` is.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "class", rename_all = "kebab-case", deny_unknown_fields)]
#[expect(missing_docs, reason = "`aim` and `nodes` are documented once, on the enum")]
pub enum Fault {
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
}

/// Borrows a field that all variants except `Partition` have.
macro_rules! node_field {
    ($fault:expr, $field:ident) => {
        match $fault {
            Fault::Partition { .. } => None,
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
            | Fault::Membership { $field, .. } => Some($field),
        }
    };
}

impl Fault {
    /// Returns the class that the fault belongs to.
    pub const fn class(&self) -> FaultClass {
        match self {
            Fault::Partition { .. } => FaultClass::Partition,
            Fault::Kill { .. } => FaultClass::Kill,
            Fault::Pause { .. } => FaultClass::Pause,
            Fault::Network { .. } => FaultClass::Network,
            Fault::Slow { .. } => FaultClass::Slow,
            Fault::Terminate { .. } => FaultClass::Terminate,
            Fault::CrashLoop { .. } => FaultClass::CrashLoop,
            Fault::Limit { .. } => FaultClass::Limit,
            Fault::Clock { .. } => FaultClass::Clock,
            Fault::Disk { .. } => FaultClass::Disk,
            Fault::Failpoint { .. } => FaultClass::Failpoint,
            Fault::Membership { .. } => FaultClass::Membership,
        }
    }

    /// Returns whether the fault rolls data back, which requires the disk to keep an earlier copy.
    pub const fn needs_copies(&self) -> bool {
        matches!(self, Fault::Disk { disk: DiskFault::Damage(Damage::Restore { .. }), .. })
    }

    /// Returns the durability rule for directory entries that the fault requires of the disk.
    pub fn name_rule(&self) -> NameRule {
        match self {
            Fault::Disk { kind, .. } if kind == LOSE_NAMES => NameRule::Posix,
            _ => NameRule::Journaled,
        }
    }

    /// Returns the name of the variety, shape or failpoint. For other classes, returns the selector's
    /// name.
    pub fn kind(&self) -> &str {
        match self {
            Fault::Partition { kind, .. }
            | Fault::Network { kind, .. }
            | Fault::Limit { kind, .. }
            | Fault::Disk { kind, .. } => kind,
            Fault::Clock { clock, .. } => super::kinds::clock::name(clock),
            Fault::Failpoint { point, .. } => point,
            Fault::Membership { change, .. } => change.name(),
            Fault::Kill { aim, .. }
            | Fault::Pause { aim, .. }
            | Fault::Slow { aim, .. }
            | Fault::Terminate { aim, .. }
            | Fault::CrashLoop { aim, .. } => aim.name(),
        }
    }

    /// Returns the node selector, or `None` for a partition.
    pub fn selector(&self) -> Option<NodeSelector> {
        node_field!(self, aim).copied()
    }

    /// Returns the selected nodes, or `None` for a partition or an unresolved selector.
    pub fn nodes(&self) -> Option<&[String]> {
        node_field!(self, nodes)?.as_deref()
    }

    /// Returns whether the fault depends on which nodes are primary at injection.
    pub fn depends_on_primaries(&self) -> bool {
        match self {
            Fault::Partition { kind, grudge: partition } => {
                partition.is_none()
                    && PartitionKind::named(kind).is_some_and(PartitionKind::depends_on_primaries)
            }
            _ => self.selector().is_some_and(NodeSelector::depends_on_primaries),
        }
    }

    /// Validates the parameters. A rounded amount or a hand-written schedule can yield a fault with no
    /// effect.
    ///
    /// # Errors
    /// Returns a message if a parameter is invalid or the fault would have no effect.
    pub fn check(&self) -> Result<(), String> {
        let (has_effect, why) = match self {
            Fault::Network { conditions, .. } => {
                conditions.check().map_err(|error| error.to_string())?;
                (!conditions.is_normal(), "no link condition is set")
            }
            Fault::Slow { share, .. } => {
                (*share > 0.0 && *share < 1.0, "the share of running time must be above 0% and below 100%")
            }
            Fault::Limit { limits, .. } => (*limits != Limits::default(), "no limit is set"),
            Fault::Clock { clock, .. } => {
                clock::check(*clock).map_err(|reason| format!("`clock:{}`: {reason}", self.kind()))?;
                (!is_no_op(clock), "the clock would not change")
            }
            Fault::Disk { disk: DiskFault::Damage(damage), .. } => {
                let files = damage.files();
                glob::Pattern::new(files).map_err(|error| format!("invalid glob `{files}`: {error}"))?;
                (true, "")
            }
            Fault::Disk { disk: DiskFault::Conditions(conditions), .. } => {
                let shares = [conditions.read_error, conditions.write_error, conditions.flip_on_read];
                if let Some(share) = shares.iter().find(|share| !(0.0..=1.0).contains(*share)) {
                    return Err(format!("invalid probability {share}; use a number from 0 to 1"));
                }
                (*conditions != DiskConditions::default(), "no disk condition is set")
            }
            Fault::Partition { .. }
            | Fault::Kill { .. }
            | Fault::Pause { .. }
            | Fault::Terminate { .. }
            | Fault::CrashLoop { .. }
            | Fault::Failpoint { .. }
            | Fault::Membership { .. }
            | Fault::Disk { disk: DiskFault::PowerFailure(_), .. } => (true, ""),
        };
        if has_effect {
            Ok(())
        } else {
            Err(format!("`{}:{}` has no effect: {why}", self.class(), self.kind()))
        }
    }

    /// Returns the fault with its nodes replaced by `found`. A partition is returned unchanged.
    #[must_use]
    pub fn on(mut self, found: Vec<String>) -> Self {
        if let Some(nodes) = node_field!(&mut self, nodes) {
            *nodes = Some(found);
        }
        self
    }
}

fn is_no_op(clock: &ClockFault) -> bool {
    match clock {
        ClockFault::Offset { offset_ms: 0 }
        | ClockFault::Jump { by_ms: 0, .. }
        | ClockFault::Drift { ppm: 0 }
        | ClockFault::Strobe { delta_ms: 0, .. } => true,
        ClockFault::Offset { .. }
        | ClockFault::Jump { .. }
        | ClockFault::Drift { .. }
        | ClockFault::Strobe { .. }
        | ClockFault::Freeze => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_invalid_and_ineffective_faults() {
        let error_of = |fault: &str| -> Option<String> {
            let fault: Fault = serde_json::from_str(fault).expect(fault);
            fault.check().err()
        };
        for (nothing, why) in [
            (r#"{"class":"slow","aim":"one","share":1.0}"#, "`slow:one` has no effect"),
            (r#"{"class":"clock","aim":"one","clock":{"kind":"offset","offset_ms":0}}"#, "would not change"),
            (r#"{"class":"limit","kind":"files","aim":"one","limits":{}}"#, "no limit is set"),
            (r#"{"class":"disk","kind":"full","aim":"one","disk":{"conditions":{}}}"#, "no disk condition"),
            (
                r#"{"class":"disk","kind":"read-error","aim":"one","disk":{"conditions":{"read-error":1.5}}}"#,
                "invalid probability 1.5",
            ),
            (r#"{"class":"network","kind":"loss","aim":"one","conditions":{}}"#, "no link condition"),
        ] {
            let error = error_of(nothing).unwrap_or_default();
            assert!(error.contains(why), "{nothing}: {error}");
        }
        for (impossible, why) in [
            (
                r#"{"class":"clock","aim":"one","clock":{"kind":"drift","ppm":-2000000}}"#,
                "`clock:drift`: below -1000000 ppm",
            ),
            (
                r#"{"class":"disk","kind":"flip","aim":"one","disk":{"damage":{"kind":"flip","files":"a**","bits":1}}}"#,
                "invalid glob `a**`",
            ),
        ] {
            let error = error_of(impossible).unwrap_or_default();
            assert!(error.contains(why), "{impossible}: {error}");
        }
        assert_eq!(error_of(r#"{"class":"slow","aim":"one","share":0.5}"#), None);
        assert_eq!(error_of(r#"{"class":"clock","aim":"one","clock":{"kind":"freeze"}}"#), None);
    }
}
