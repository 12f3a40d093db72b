//! The nemesis: faults, schedules, and the runner that injects and heals faults.
//!
//! An entry of `--faults` becomes a [`FaultSpec`]. A [`Schedule`] is drawn from the specs, and each of its steps
//! holds a [`Fault`]. The [`FaultRunner`] executes the steps.
//!
//! | module | contents |
//! |---|---|
//! | [`fault`] | a fault with its target and parameters |
//! | `mechanism` | the ways in which the runner injects and heals faults |
//! | [`class`], [`kinds`] | fault classes, their parameters and their varieties |
//! | [`selector`] | which nodes a fault affects |
//! | [`shape`] | the shapes of partitions |
//! | [`spec`], `entry` | the syntax of `--faults` |
//! | [`profile`] | predefined sets of faults |
//! | [`schedule`] | when each fault starts and how long it lasts, drawn from the seed |
//! | `trigger` | the events that a step can wait for |
//! | `call_links` | the connections on which a step waits for a network call |
//! | [`simulated`] | how faults differ on simulated servers |
//! | [`place`] | the roles and nodes that a fault is narrowed to |
//! | [`runner`] | executes a schedule and records evidence |
//!
//! Other crates see these modules through `compat::nemesis`, which has the released paths and types.

pub(crate) mod call_links;
pub(crate) mod class;
pub(crate) mod entry;
#[cfg(test)]
#[allow(dead_code, reason = "the tests of `machines` use the rest")]
#[path = "../../machines/src/nodes/fake.rs"]
mod fake;
pub(crate) mod fault;
pub(crate) mod kinds;
mod mechanism;
pub(crate) mod place;
pub(crate) mod profile;
pub(crate) mod runner;
pub(crate) mod schedule;
pub(crate) mod selector;
pub(crate) mod shape;
pub(crate) mod simulated;
pub(crate) mod spec;
mod trigger;

pub(crate) use class::FaultClass;
pub(crate) use fault::Fault;
pub(crate) use runner::FaultRunner;
pub(crate) use schedule::{Schedule, ScheduleOptions, Step};
pub(crate) use selector::NodeSelector;
pub(crate) use shape::PartitionKind;
pub(crate) use spec::{FaultSpec, NodeFaultSpec, Pattern};
pub(crate) use trigger::{JobPoint, Trigger};
