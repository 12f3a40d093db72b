//! Fault schedules: when each fault starts and how long it lasts.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::class::FaultClass;
use super::fault::Fault;
use super::spec::FaultSpec;
pub use super::trigger::Trigger;
use crate::faults;
pub use crate::faults::schedule::FORMAT;
pub use crate::faults::schedule::read::ScheduleError;
use crate::faults::schedule::read::read_json;

/// The faults of a run and their timing.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Schedule {
    /// The version of the file format; see [`FORMAT`].
    pub format: u32,
    /// The steps, ordered by start time.
    pub steps: Vec<Step>,
}

/// One fault, from injection to healing.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Step<F = Fault> {
    /// Identifies the fault in the history.
    pub id: u64,
    /// The start time, relative to the start of the load.
    pub at_ms: u64,
    /// The duration of the fault.
    pub for_ms: u64,
    /// An event to wait for, starting at `at_ms`. The step is skipped if the event does not occur within
    /// `for_ms`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<Trigger>,
    /// The fault to inject.
    pub fault: F,
}

/// The inputs to [`Schedule::draw`].
#[derive(Clone, Debug)]
pub struct ScheduleOptions {
    /// The faults to draw from.
    pub faults: Vec<FaultSpec>,
    /// The time scale. On average, faults of one class start about 1.3 intervals apart.
    pub interval: Duration,
    /// The duration of the load. Every fault ends within it.
    pub time_limit: Duration,
    /// An event that faults wait for after their start time.
    pub after: Option<Trigger>,
    /// The maximum number of concurrent faults.
    pub most_at_once: Option<usize>,
    /// The names of the target's failpoints.
    pub failpoints: Vec<String>,
    /// The number of clients, from which `partition:one-client` chooses.
    pub clients: u32,
    /// Whether the system reports its primaries. If not, faults that depend on primaries are drawn only
    /// when requested by name.
    pub has_primaries: bool,
    /// Unsupported varieties, which are drawn only when requested by name.
    pub impossible: &'static [(FaultClass, &'static str)],
}

fn released(faults::Step { id, at_ms, for_ms, after, fault, .. }: faults::Step) -> Option<Step> {
    let after = match after {
        Some(trigger) => Some(Trigger::of(trigger)?),
        None => None,
    };
    Some(Step { id, at_ms, for_ms, after, fault: Fault::of(fault)? })
}

impl Schedule {
    /// Returns the program's schedule.
    pub(crate) fn current(&self) -> faults::Schedule {
        let step = |step: &Step| faults::Step {
            after: step.after.as_ref().map(Trigger::current),
            ..faults::Step::new(step.id, step.at_ms, step.for_ms, step.fault.current())
        };
        faults::Schedule { format: self.format, steps: self.steps.iter().map(step).collect() }
    }

    /// Converts the program's schedule, without the steps and the delays that this type cannot hold.
    pub(crate) fn of(schedule: faults::Schedule) -> Self {
        Schedule { format: schedule.format, steps: schedule.steps.into_iter().filter_map(released).collect() }
    }

    /// Returns the program's schedule with these steps, and with what [`Schedule::of`] left out of `whole`.
    pub(crate) fn completed_by(&self, whole: &faults::Schedule) -> faults::Schedule {
        let built: BTreeMap<u64, &faults::Step> = whole.steps.iter().map(|step| (step.id, step)).collect();
        let mut schedule = faults::Schedule::new(self.current().steps);
        for step in &mut schedule.steps {
            let Some(built) = built.get(&step.id) else { continue };
            step.delay_ms = built.delay_ms;
            step.first_round_rank = built.first_round_rank;
            step.effect_within_ms = built.effect_within_ms;
            step.idle_ms = built.idle_ms;
            step.withholds_writes = built.withholds_writes;
        }
        schedule.steps.extend(whole.steps.iter().filter(|step| released((*step).clone()).is_none()).cloned());
        schedule.sort();
        schedule
    }

    /// Returns a schedule without faults.
    pub fn empty() -> Self {
        Schedule { format: FORMAT, steps: Vec::new() }
    }

    /// Draws a schedule. Each class has its own track, so different classes can overlap but a class
    /// never overlaps itself.
    pub fn draw(options: &ScheduleOptions, nodes: &[String], seed: u64) -> Self {
        let options = faults::ScheduleOptions {
            faults: options.faults.iter().map(|spec| spec.current().into()).collect(),
            upgrades: 0,
            interval: options.interval,
            time_limit: options.time_limit,
            after: options.after.as_ref().map(Trigger::current),
            most_at_once: options.most_at_once,
            failpoints: options.failpoints.clone(),
            clients: options.clients,
            has_primaries: options.has_primaries,
            impossible: options.impossible.iter().map(|(class, kind)| (class.current(), *kind)).collect(),
        };
        Schedule::of(faults::Schedule::draw(&options, nodes, seed))
    }

    /// Reads a stored or hand-written schedule and validates it against the cluster's nodes.
    ///
    /// # Errors
    /// Fails if the file is unreadable, malformed or has an invalid step.
    pub fn read(path: &Path, nodes: &[String]) -> Result<Self, ScheduleError> {
        let schedule: Schedule = read_json(path)?;
        schedule.current().validate_steps(path, nodes)?;
        Ok(schedule)
    }

    /// Returns the distinct fault classes in the schedule, sorted.
    pub fn classes(&self) -> Vec<FaultClass> {
        self.current().standard_classes().into_iter().filter_map(FaultClass::of).collect()
    }

    /// Returns the clients that are partitioned individually, or `None` if no partition involves
    /// clients.
    pub fn lone_clients(&self) -> Option<BTreeSet<u32>> {
        self.current().lone_clients()
    }

    /// Returns the node that starts outside the cluster, if the schedule adds one.
    pub fn left_out(&self) -> Option<&str> {
        let current = self.current();
        let name = current.left_out()?;
        // The result must borrow from this schedule.
        let named = self.steps.iter().filter_map(|step| step.fault.nodes()).flatten();
        named.map(String::as_str).find(|node| *node == name)
    }
}
