//! Reads and validates a stored or hand-written schedule.

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap};
use std::path::{Path, PathBuf};

use network::{PartitionError, client_number};
use thiserror::Error;

use super::{FORMAT, MAX_FILE_MIB, MAX_STEPS, Schedule, Step, numbers};
use crate::faults::class::FaultClass;
use crate::faults::fault::Fault;
use crate::faults::kinds::membership::Change;
use crate::faults::kinds::network::LATE;
use crate::faults::kinds::variety::Unit;
use crate::faults::selector::NodeSelector;
use crate::faults::shape::PartitionKind;

/// Starting or ending a step takes time in proportion to the number of running steps.
const MAX_OVERLAPPING: usize = 1_000;

/// An error in reading or validating a schedule file.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ScheduleError {
    /// The file cannot be read.
    #[error("cannot read the schedule {path}: {source}")]
    Read {
        /// The path of the schedule.
        path: PathBuf,
        /// The underlying I/O error.
        source: std::io::Error,
    },
    /// The file is not a valid schedule.
    #[error("{path}: {source}")]
    Parse {
        /// The path of the schedule.
        path: PathBuf,
        /// The parse error, with its line and column.
        source: serde_json::Error,
    },
    /// The file has a newer format than this version supports.
    #[error(
        "{path}: format {found} is newer than {FORMAT}, the latest that this version supports; upgrade \
         stormglass"
    )]
    Newer {
        /// The path of the schedule.
        path: PathBuf,
        /// The format version of the file.
        found: u32,
    },
    /// A step has an invalid partition.
    #[error("{path}: step {id}: {source}")]
    Grudge {
        /// The path of the schedule.
        path: PathBuf,
        /// The id of the invalid step.
        id: u64,
        /// Why the partition is invalid.
        source: PartitionError,
    },
    /// A step is invalid for another reason.
    #[error("{path}: step {id}: {reason}")]
    Step {
        /// The path of the schedule.
        path: PathBuf,
        /// The id of the invalid step.
        id: u64,
        /// The problem and how to fix it.
        reason: String,
    },
    /// The schedule has too many steps.
    #[error("{path}: {count} steps exceed the maximum of {MAX_STEPS}")]
    TooLong {
        /// The path of the schedule.
        path: PathBuf,
        /// The number of steps in the file.
        count: usize,
    },
}

impl Schedule {
    /// Reads a schedule and validates it. The plan validates the names of commands and drills.
    pub(crate) fn read(path: &Path, nodes: &[String]) -> Result<Self, ScheduleError> {
        let schedule: Schedule = read_json(path)?;
        schedule.validate(path, nodes)?;
        Ok(schedule)
    }

    /// Checks the times of the steps, and their faults against the cluster's nodes. Errors name `path`.
    pub(crate) fn validate(&self, path: &Path, nodes: &[String]) -> Result<(), ScheduleError> {
        let is_late =
            |step: &&Step| step.delay_ms > 0 && (step.after.is_none() || step.delay_ms >= step.for_ms);
        if let Some(step) = self.steps.iter().find(is_late) {
            let reason = "`delay_ms` needs `after`, and must be less than `for_ms`".to_owned();
            return Err(ScheduleError::Step { path: path.to_owned(), id: step.id, reason });
        }
        if self.steps.len() > MAX_STEPS {
            return Err(ScheduleError::TooLong { path: path.to_owned(), count: self.steps.len() });
        }
        if let Some(step) = self.first_crowded() {
            let reason =
                format!("more than {MAX_OVERLAPPING} steps overlap at {} ms; spread them out", step.at_ms);
            return Err(ScheduleError::Step { path: path.to_owned(), id: step.id, reason });
        }
        self.validate_steps(path, nodes)
    }

    /// Returns the first step that begins while [`MAX_OVERLAPPING`] others are running.
    fn first_crowded(&self) -> Option<&Step> {
        let mut steps: Vec<&Step> = self.steps.iter().collect();
        steps.sort_by_key(|step| step.at_ms);
        let mut ends = BinaryHeap::new();
        steps.into_iter().find(|step| {
            while ends.peek().is_some_and(|Reverse(end)| *end <= step.at_ms) {
                ends.pop();
            }
            ends.push(Reverse(step.at_ms.saturating_add(step.for_ms.max(1))));
            ends.len() > MAX_OVERLAPPING
        })
    }

    /// Checks the format, and each step's id and fault.
    pub(crate) fn validate_steps(&self, path: &Path, nodes: &[String]) -> Result<(), ScheduleError> {
        let path = || path.to_owned();
        if self.format > FORMAT {
            return Err(ScheduleError::Newer { path: path(), found: self.format });
        }
        if self.steps.len() > MAX_STEPS {
            return Err(ScheduleError::TooLong { path: path(), count: self.steps.len() });
        }
        let mut ids = BTreeSet::new();
        let left_out = self.left_out();
        for step in &self.steps {
            let id = step.id;
            let bad = |reason: String| Err(ScheduleError::Step { path: path(), id, reason });
            if !ids.insert(id) {
                return bad("duplicate id; give each step a unique id".to_owned());
            }
            if step.share.is_some_and(|share| !Unit::Share.allows(share) || step.fault.kind() != LATE) {
                return bad("`share` needs `network:late`, and a number above 0 and at most 1".to_owned());
            }
            let isolated = step.among.as_ref().and_then(|place| place.isolated);
            match &step.fault {
                Fault::Partition { grudge: None, .. }
                    if isolated.is_some_and(NodeSelector::is_resolved_at_injection) => {}
                Fault::Partition { grudge: Some(partition), .. } => partition
                    .validate(nodes)
                    .map_err(|source| ScheduleError::Grudge { path: path(), id, source })?,
                Fault::Partition { grudge: None, kind }
                    if !PartitionKind::named(kind).is_some_and(PartitionKind::depends_on_primaries) =>
                {
                    return bad(format!(
                        "a partition of kind `{kind}` needs the field `grudge`; only partitions around \
                         primaries may omit it"
                    ));
                }
                Fault::Partition { .. } => {}
                fault => {
                    // Only the plan knows how many clients there are.
                    let is_client = |name: &&String| {
                        fault.class() == FaultClass::Network && client_number(name).is_some()
                    };
                    let clients = fault.nodes().unwrap_or_default().iter().filter(is_client);
                    let known: Vec<String> = nodes.iter().chain(clients).cloned().collect();
                    if let Err(reason) =
                        validate_nodes(fault.nodes(), fault.selector(), &known).and_then(|()| fault.check())
                    {
                        return bad(reason);
                    }
                    let named = fault.nodes().unwrap_or_default();
                    if !fault.is_standard() && named.iter().collect::<BTreeSet<_>>().len() < named.len() {
                        return bad("`nodes` lists a node twice".to_owned());
                    }
                    if let Fault::Membership { change: Change::Add, nodes, .. } = fault
                        && nodes
                            .as_deref()
                            .is_none_or(|nodes| !matches!(nodes, [one] if Some(one.as_str()) == left_out))
                    {
                        return bad("every `membership:add` step must name the same single node".to_owned());
                    }
                }
            }
        }
        Ok(())
    }
}

pub(crate) fn read_json<T: serde::de::DeserializeOwned>(path: &Path) -> Result<T, ScheduleError> {
    let text = targets::user_file::read_text(path, MAX_FILE_MIB)
        .map_err(|source| ScheduleError::Read { path: path.to_owned(), source })?;
    let parsed = serde_json::from_str(&text).or_else(|_| serde_json::from_str(&numbers::plain(&text)));
    parsed.map_err(|source| ScheduleError::Parse { path: path.to_owned(), source })
}

fn validate_nodes(
    named: Option<&[String]>,
    aim: Option<NodeSelector>,
    nodes: &[String],
) -> Result<(), String> {
    match (named, aim) {
        (None, Some(aim)) if !aim.is_resolved_at_injection() => Err(format!(
            "the selector `{aim}` needs `nodes`; only `primaries`, `followers` and `recovering` \
                 may omit it"
        )),
        (None, _) => Ok(()),
        (Some([]), _) => Err("`nodes` is empty; list at least one node".to_owned()),
        (Some(named), _) => match named.iter().find(|name| !nodes.contains(name)) {
            Some(name) => {
                Err(format!("the node `{name}` does not exist; the nodes are {}", nodes.join(", ")))
            }
            None => Ok(()),
        },
    }
}
