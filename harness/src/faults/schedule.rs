//! Fault schedules: when each fault starts and how long it lasts.
//!
//! A schedule is a pure function of its options and the seed (`draw`). It is stored with the run, and
//! `--schedule` replays it (`read`). A default run begins with a [`first_round`], and `conflicts` moves a fault that
//! another one would make impossible.

mod conflicts;
mod draw;
pub(crate) mod first_round;
mod numbers;
pub(crate) mod read;

use std::collections::BTreeSet;
use std::time::Duration;

use calls::CallPoint;
use disk::internal::{FilePoint, Since};
use serde::{Deserialize, Serialize};

use super::class::FaultClass;
use super::fault::Fault;
use super::kinds::membership::Change;
use super::kinds::network::RESET;
use super::kinds::network_fault::NetworkFault;
use super::place::{Place, Request};
use super::trigger::Trigger;

/// The version of `schedule.json` that this program writes.
pub const FORMAT: u32 = 1;
/// The maximum number of steps. A longer schedule is almost certainly a mistake.
const MAX_STEPS: usize = 100_000;
/// Large enough for a stored schedule with [`MAX_STEPS`] steps.
pub(crate) const MAX_FILE_MIB: u64 = 64;
/// The schedules that Stormglass writes wait this many times as long for an effect as it usually takes.
pub(crate) const EFFECT_PATIENCE: u64 = 3;

/// The faults of a run and their timing: the contents of `schedule.json`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a schedule")]
pub(crate) struct Schedule {
    /// The version of the file format; see [`FORMAT`].
    pub(crate) format: u32,
    /// The steps, ordered by start time.
    pub(crate) steps: Vec<Step>,
}

/// One fault, from injection to healing.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a step")]
pub(crate) struct Step {
    /// Identifies the fault in the history.
    pub(crate) id: u64,
    /// The start time, relative to the start of the load.
    pub(crate) at_ms: u64,
    /// The duration of the fault.
    pub(crate) for_ms: u64,
    /// Whether `for_ms` counts from the moment at which the effect is verified, as a length that the user gave does.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) full_length: bool,
    /// The share of all requests that `network:late` holds. Without it, one request at a time is late.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) share: Option<f64>,
    /// The answer of `network:status`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) status: Option<u16>,
    /// An event to wait for, starting at `at_ms`. The step is skipped if the event does not occur within
    /// `for_ms`. A point has `within_ms` instead, and its fault then lasts for the whole of `for_ms`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) after: Option<Trigger>,
    /// The time from the trigger to the injection.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(crate) delay_ms: u64,
    /// How long to wait for a file operation or a network call; by default, as long as the load lasts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) within_ms: Option<u64>,
    /// How long to wait for the effect of the fault, after which it lasts for `for_ms`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) effect_within_ms: Option<u64>,
    /// By how much the fault becomes longer if the clients are not served at its end, so that a circuit breaker can open.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(crate) until_served_ms: u64,
    /// Whether the step is dropped if it has not begun at the time limit. Otherwise the load waits for it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) optional: bool,
    /// Whether the step waits until every client and worker has worked since the last fault, as a drawn one does.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) awaits_recovery: bool,
    /// Set on the steps of the [`first_round`]. If time is short, those with the highest numbers are left out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) first_round_rank: Option<u8>,
    /// If it is not 0, the clients send nothing during the fault, and for this long before and after it.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(crate) idle_ms: u64,
    /// Whether the primary finishes its writes before the fault, and gets only reads until a successor has taken one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) withholds_writes: bool,
    /// Whether to copy the data of the stopped servers, as the fault has left it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) keep_data: bool,
    /// The nodes to which the fault is narrowed, if it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) among: Option<Place>,
    /// The fault to inject.
    pub(crate) fault: Fault,
}

fn is_zero(ms: &u64) -> bool {
    *ms == 0
}

impl Step {
    /// Creates a step that waits for no trigger.
    pub(crate) fn new(id: u64, at_ms: u64, for_ms: u64, fault: Fault) -> Self {
        Step {
            id,
            at_ms,
            for_ms,
            full_length: false,
            until_served_ms: 0,
            share: None,
            status: None,
            after: None,
            delay_ms: 0,
            within_ms: None,
            effect_within_ms: None,
            optional: false,
            awaits_recovery: false,
            first_round_rank: None,
            idle_ms: 0,
            withholds_writes: false,
            keep_data: false,
            among: None,
            fault,
        }
    }

    /// Returns when the fault is healed if its effect takes the usual time.
    pub(crate) fn usual_end_ms(&self) -> u64 {
        let wait = self.effect_within_ms.unwrap_or(0) / EFFECT_PATIENCE;
        self.at_ms.saturating_add(self.for_ms).saturating_add(wait)
    }

    /// Returns how long the step usually takes, with the time for which it keeps the clients idle.
    pub(crate) fn usual_length_ms(&self) -> u64 {
        (self.usual_end_ms() - self.at_ms).saturating_add(self.idle_ms.saturating_mul(2))
    }

    pub(crate) fn is_in_first_round(&self) -> bool {
        self.first_round_rank.is_some()
    }

    /// Returns whether it is a partition whose links do not depend on the primary.
    pub(crate) fn has_fixed_partition(&self) -> bool {
        matches!(self.fault, Fault::Partition { grudge: Some(_), .. })
    }

    /// Returns whether the step waits for every client and worker, even in a schedule from a file.
    pub(crate) fn always_awaits_parts(&self) -> bool {
        self.awaits_recovery || self.is_in_first_round()
    }

    /// Returns whether the step runs before the deployment.
    pub(crate) fn is_at_first_start(&self) -> bool {
        self.file_point().is_some_and(|point| point.since == Since::FirstStart)
    }

    /// Returns the role or node that the user has named for the fault.
    pub(crate) fn place_name(&self) -> Option<&str> {
        self.among.as_ref()?.name.as_deref()
    }

    /// Like [`Place::has_link`].
    pub(crate) fn has_link(&self, from: &String, to: &String) -> bool {
        self.among.as_ref().is_none_or(|place| place.has_link(from, to))
    }

    /// Returns whether its `network` fault affects only the links between two places.
    pub(crate) fn is_between_places(&self) -> bool {
        self.among.as_ref().is_some_and(|place| !place.side.is_empty())
    }

    /// In containers, such a step needs the agents that watch calls.
    pub(crate) fn resets_between_places(&self) -> bool {
        self.is_between_places() && self.fault.kind() == RESET
    }

    /// Like [`Fault::is_named`], and `name` may end with a place.
    pub(crate) fn is_named(&self, name: &str) -> bool {
        let has_place = |it| {
            results::internal::has_fault_name(self.fault.class().name(), &self.fault.kind(), Some(it), name)
        };
        self.fault.is_named(name) || self.place_name().is_some_and(has_place)
    }

    /// Returns the file operation that the step waits for.
    pub(crate) fn file_point(&self) -> Option<&FilePoint> {
        if let Some(Trigger::File(point)) = &self.after { Some(point) } else { None }
    }

    /// Returns the network call that the step waits for.
    pub(crate) fn call_point(&self) -> Option<&CallPoint> {
        if let Some(Trigger::Call(point)) = &self.after { Some(point) } else { None }
    }

    /// Returns whether the step waits for a file operation or a network call.
    pub(crate) fn has_point(&self) -> bool {
        matches!(self.after, Some(Trigger::File(_) | Trigger::Call(_)))
    }

    pub(crate) fn network_fault(&self) -> Option<NetworkFault> {
        let Fault::Network { kind, conditions, .. } = &self.fault else { return None };
        Some(NetworkFault::of(kind, conditions, self.share))
    }

    /// Returns whether the fault affects only the connection of the call that the step waits for.
    pub(crate) fn acts_on_one_call(&self) -> bool {
        let suits = self.network_fault().and_then(NetworkFault::at_call).is_some();
        suits && (self.call_point().is_some() || self.is_inside_request())
    }

    pub(crate) fn is_inside_request(&self) -> bool {
        self.after == Some(Trigger::Request)
    }

    /// Returns its fault and its place, as in `kill@api`.
    pub(crate) fn placed_label(&self) -> String {
        format!("{}@{}", self.fault.label(), self.place_name().unwrap_or_default())
    }

    /// Returns the seed for the choices made while the step runs, which a replay repeats.
    pub(crate) fn seed(&self) -> u64 {
        // The step's times depend on the run's seed. Its id alone would be the same in all runs.
        self.id ^ (self.at_ms << 20) ^ (self.for_ms << 42)
    }
}

/// The inputs to [`Schedule::draw`].
#[derive(Clone, Debug)]
pub(crate) struct ScheduleOptions {
    /// The faults to draw from.
    pub(crate) faults: Vec<Request>,
    /// How often the options change, with a step of `rolling:upgrade` each.
    pub(crate) upgrades: usize,
    /// The time scale. On average, faults of one class start about 1.3 intervals apart.
    pub(crate) interval: Duration,
    /// The duration of the load. Every fault ends within it.
    pub(crate) time_limit: Duration,
    /// An event that faults wait for after their start time.
    pub(crate) after: Option<Trigger>,
    /// The maximum number of concurrent faults.
    pub(crate) most_at_once: Option<usize>,
    /// The names of the target's failpoints.
    pub(crate) failpoints: Vec<String>,
    /// The number of clients, from which `partition:one-client` chooses.
    pub(crate) clients: u32,
    /// Whether the system reports its primaries. If not, faults that depend on primaries are drawn only
    /// when requested by name.
    pub(crate) has_primaries: bool,
    /// Unsupported varieties, which are drawn only when requested by name.
    pub(crate) impossible: Vec<(FaultClass, &'static str)>,
}

impl Schedule {
    pub(crate) fn new(steps: Vec<Step>) -> Self {
        Schedule { format: FORMAT, steps }
    }

    /// Puts the steps in the order of a drawn schedule. Those from a file can be in any order.
    pub(crate) fn sort(&mut self) {
        self.steps.sort_by_key(|step| (step.at_ms, !step.fault.is_standard()));
    }

    /// Returns when the first round usually ends, or 0 without one.
    pub(crate) fn first_round_end_ms(&self) -> u64 {
        let steps = self.steps.iter().filter(|step| step.is_in_first_round());
        steps.map(|step| step.at_ms.saturating_add(step.usual_length_ms())).max().unwrap_or(0)
    }

    /// Returns the fault of each step.
    pub(crate) fn faults(&self) -> impl Iterator<Item = &Fault> {
        self.steps.iter().map(|step| &step.fault)
    }

    /// Returns whether the nodes' data must be on simulated disks.
    pub(crate) fn needs_disks(&self) -> bool {
        self.steps.iter().any(|step| step.fault.class() == FaultClass::Disk || step.file_point().is_some())
    }

    pub(crate) fn watches_calls(&self) -> bool {
        let watches = |step: &Step| step.call_point().is_some() || step.resets_between_places();
        self.steps.iter().any(watches) || self.watches_writes()
    }

    pub(crate) fn watches_writes(&self) -> bool {
        self.steps.iter().any(|step| step.after == Some(Trigger::Write))
    }

    /// Returns the distinct classes of the standard faults, sorted.
    pub(crate) fn standard_classes(&self) -> Vec<FaultClass> {
        let occurs =
            |class: &FaultClass| self.faults().any(|fault| fault.is_standard() && fault.class() == *class);
        FaultClass::standard().filter(occurs).collect()
    }

    /// Returns the clients that are partitioned individually, or `None` if no partition involves
    /// clients.
    pub(crate) fn lone_clients(&self) -> Option<BTreeSet<u32>> {
        let cut_off = self.steps.iter().filter_map(|step| match &step.fault {
            Fault::Partition { grudge: Some(partition), .. } => partition.lone_clients(),
            _ => None,
        });
        cut_off.reduce(|all, more| &all | &more)
    }

    /// Returns the node that starts outside the cluster, if the schedule adds one.
    pub(crate) fn left_out(&self) -> Option<&str> {
        self.steps.iter().find_map(|step| match &step.fault {
            Fault::Membership { change: Change::Add, nodes, .. } => {
                nodes.as_ref()?.first().map(String::as_str)
            }
            _ => None,
        })
    }
}

#[cfg(test)]
mod pinned;
#[cfg(test)]
mod tests;
