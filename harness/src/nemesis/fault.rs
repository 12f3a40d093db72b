//! Faults as values: the closed list of what the nemesis can do.

use serde::{Deserialize, Serialize};

use super::class::FaultClass;
use super::grudge::Grudge;
use super::kinds::disk::{DiskFault, LOSE_NAMES};
use super::kinds::membership::Change;
use super::selector::NodeSelector;
use super::shape::PartitionKind;
use crate::clock::{self, ClockFault};
use crate::disk::{Damage, DiskConditions, NameRule};
use crate::net::Conditions;
use crate::nodes::Limits;

/// A fault with its target and parameters, ready to be injected.
///
/// All but partitions strike nodes. `nodes` is absent where they are known only when the fault
/// begins, as with the aim `primaries`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "class", rename_all = "kebab-case", deny_unknown_fields)]
#[expect(missing_docs, reason = "`aim` and `nodes` are the same in each, and told above")]
pub enum Fault {
    /// Drop frames between nodes.
    Partition {
        /// The shape it was drawn in: a kind's name, or `custom`.
        kind: String,
        /// Who refuses whom. Absent for kinds that depend on who is primary: made then.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        grudge: Option<Grudge>,
    },
    /// SIGKILL and restart.
    Kill {
        aim: NodeSelector,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        nodes: Option<Vec<String>>,
    },
    /// SIGSTOP and SIGCONT.
    Pause {
        aim: NodeSelector,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        nodes: Option<Vec<String>>,
    },
    /// Worse links, from and to these nodes.
    Network {
        /// The variety.
        kind: String,
        aim: NodeSelector,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        nodes: Option<Vec<String>>,
        /// What the links do.
        conditions: Conditions,
    },
    /// Little time to run.
    Slow {
        aim: NodeSelector,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        nodes: Option<Vec<String>>,
        /// The share of time that is left, above 0 and below 1.
        share: f64,
    },
    /// SIGTERM, SIGKILL if that takes too long, and restart.
    Terminate {
        aim: NodeSelector,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        nodes: Option<Vec<String>>,
        /// How long it may take.
        grace_ms: u64,
    },
    /// SIGKILL, restart, and again.
    CrashLoop {
        aim: NodeSelector,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        nodes: Option<Vec<String>>,
        /// How long a server may live each time.
        up_ms: u64,
    },
    /// Little more memory or files than it has.
    Limit {
        /// The variety.
        kind: String,
        aim: NodeSelector,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        nodes: Option<Vec<String>>,
        /// What it may have.
        limits: Limits,
    },
    /// A wall clock that is wrong.
    Clock {
        aim: NodeSelector,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        nodes: Option<Vec<String>>,
        /// How it is wrong.
        clock: ClockFault,
    },
    /// A disk that forgets, fails, fills up or lies.
    Disk {
        /// The variety.
        kind: String,
        aim: NodeSelector,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        nodes: Option<Vec<String>>,
        /// What happens to it.
        disk: DiskFault,
    },
    /// Death at a named place of the program, and restart.
    Failpoint {
        aim: NodeSelector,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        nodes: Option<Vec<String>>,
        /// The place, as the target names it.
        point: String,
    },
    /// Members that leave and come back.
    Membership {
        aim: NodeSelector,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        nodes: Option<Vec<String>>,
        /// What happens to them.
        change: Change,
    },
}

/// Reads the same field of whatever fault strikes nodes.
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
    /// Its class.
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

    /// Whether it puts back what was there before, so that somebody must have kept it.
    pub const fn needs_copies(&self) -> bool {
        matches!(self, Fault::Disk { disk: DiskFault::Damage(Damage::Restore { .. }), .. })
    }

    /// What names on a disk must be like for it.
    pub fn name_rule(&self) -> NameRule {
        match self {
            Fault::Disk { kind, .. } if kind == LOSE_NAMES => NameRule::Posix,
            _ => NameRule::Journaled,
        }
    }

    /// Its variety, or whom it strikes where there are none, in a word.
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

    /// How the struck nodes were chosen; `None` for partitions.
    pub fn selector(&self) -> Option<NodeSelector> {
        node_field!(self, aim).copied()
    }

    /// The struck nodes, where they are known; `None` for partitions too.
    pub fn nodes(&self) -> Option<&[String]> {
        node_field!(self, nodes)?.as_deref()
    }

    /// Whether it depends on who is primary when it begins.
    pub fn depends_on_primaries(&self) -> bool {
        match self {
            Fault::Partition { kind, grudge } => {
                grudge.is_none()
                    && PartitionKind::named(kind).is_some_and(PartitionKind::depends_on_primaries)
            }
            _ => self.selector().is_some_and(NodeSelector::depends_on_primaries),
        }
    }

    /// Whether servers are down while it lasts, and started again at its end.
    pub fn brings_down(&self) -> bool {
        match self {
            Fault::Membership { change: Change::Add, .. } => false,
            Fault::Kill { .. }
            | Fault::Terminate { .. }
            | Fault::CrashLoop { .. }
            | Fault::Failpoint { .. }
            | Fault::Membership { .. }
            | Fault::Disk { disk: DiskFault::PowerFailure(_) | DiskFault::Damage(_), .. } => true,
            Fault::Partition { .. }
            | Fault::Pause { .. }
            | Fault::Network { .. }
            | Fault::Slow { .. }
            | Fault::Limit { .. }
            | Fault::Clock { .. }
            | Fault::Disk { disk: DiskFault::Conditions(_), .. } => false,
        }
    }

    /// Whether it does nothing to a node whose server is down.
    pub fn needs_servers(&self) -> bool {
        let acts_on_machine = matches!(
            self,
            Fault::Partition { .. }
                | Fault::Network { .. }
                | Fault::Disk { disk: DiskFault::Conditions(_) | DiskFault::Damage(_), .. }
                // The one that is added is down until then.
                | Fault::Membership { change: Change::Add, .. }
        );
        !acts_on_machine
    }

    /// Whether it would change anything. Amounts that round to nothing, and files that people write, may
    /// not.
    ///
    /// # Errors
    /// What is wrong with its parameters.
    pub fn check(&self) -> Result<(), String> {
        let (has_effect, why) = match self {
            Fault::Network { conditions, .. } => {
                conditions.check().map_err(|error| error.to_string())?;
                (!conditions.is_calm(), "the links would be as they are")
            }
            Fault::Slow { share, .. } => {
                (*share > 0.0 && *share < 1.0, "a server that is slow runs for a share between 0 % and 100 %")
            }
            Fault::Limit { limits, .. } => (*limits != Limits::default(), "nothing is limited"),
            Fault::Clock { clock, .. } => {
                clock::check(*clock).map_err(|reason| format!("`clock:{}`: {reason}", self.kind()))?;
                (!is_no_op(clock), "the clock would stay right")
            }
            Fault::Disk { disk: DiskFault::Damage(damage), .. } => {
                let files = damage.files();
                glob::Pattern::new(files).map_err(|error| format!("`{files}` is no glob: {error}"))?;
                (true, "")
            }
            Fault::Disk { disk: DiskFault::Conditions(conditions), .. } => {
                let shares = [conditions.read_error, conditions.write_error, conditions.flip_on_read];
                if let Some(share) = shares.iter().find(|share| !(0.0..=1.0).contains(*share)) {
                    return Err(format!("{share} is no share; write a number from 0 to 1"));
                }
                (*conditions != DiskConditions::default(), "the disk would stay as it is")
            }
            _ => (true, ""),
        };
        if has_effect {
            Ok(())
        } else {
            Err(format!("`{}:{}` does nothing: {why}", self.class(), self.kind()))
        }
    }

    /// The same fault on these nodes.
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
    fn a_fault_that_changes_nothing_is_refused() {
        let error_of = |fault: &str| -> Option<String> {
            let fault: Fault = serde_json::from_str(fault).expect(fault);
            fault.check().err()
        };
        for (nothing, why) in [
            (r#"{"class":"slow","aim":"one","share":1.0}"#, "`slow:one` does nothing"),
            (r#"{"class":"clock","aim":"one","clock":{"kind":"offset","offset_ms":0}}"#, "stay right"),
            (r#"{"class":"limit","kind":"files","aim":"one","limits":{}}"#, "nothing is limited"),
            (r#"{"class":"disk","kind":"full","aim":"one","disk":{"conditions":{}}}"#, "stay as it is"),
            (
                r#"{"class":"disk","kind":"read-error","aim":"one","disk":{"conditions":{"read-error":1.5}}}"#,
                "1.5 is no share",
            ),
            (r#"{"class":"network","kind":"loss","aim":"one","conditions":{}}"#, "as they are"),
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
                "`a**` is no glob",
            ),
        ] {
            let error = error_of(impossible).unwrap_or_default();
            assert!(error.contains(why), "{impossible}: {error}");
        }
        assert_eq!(error_of(r#"{"class":"slow","aim":"one","share":0.5}"#), None);
        assert_eq!(error_of(r#"{"class":"clock","aim":"one","clock":{"kind":"freeze"}}"#), None);
    }
}
