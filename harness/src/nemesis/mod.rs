//! The nemesis: fault definitions, schedules, and the runner that injects and heals faults.
//!
//! | module | contents |
//! |---|---|
//! | [`spec`] | the syntax of `--faults` |
//! | [`class`], [`kinds`] | fault classes and their varieties |
//! | [`fault`] | a fault with its target and parameters |
//! | `any`, `extra` | commands, drills, rolling restarts and client faults, and their syntax |
//! | `mechanism` | how each fault is injected and healed |
//! | [`selector`] | which nodes a fault affects |
//! | [`shape`] | the shapes of partitions |
//! | [`schedule`] | when each fault starts and how long it lasts, drawn from the seed |
//! | [`profile`] | predefined sets of faults |
//! | `simulated` | the faults that the simulator lacks |
//! | [`runner`] | executes a schedule and records evidence |

pub(crate) mod any;
pub mod class;
pub(crate) mod extra;
#[cfg(test)]
#[allow(dead_code, reason = "the tests of `machines` use the rest")]
#[path = "../../machines/src/nodes/fake.rs"]
mod fake;
pub mod fault;
pub mod kinds;
mod mechanism;
pub(crate) mod process_fault;
pub mod profile;
pub mod runner;
pub mod schedule;
pub mod selector;
pub mod shape;
pub(crate) mod simulated;
pub mod spec;

pub use class::FaultClass;
pub use fault::Fault;
pub use runner::FaultRunner;
pub use schedule::{Schedule, ScheduleOptions, Trigger};
pub use selector::NodeSelector;
pub use shape::PartitionKind;
pub use spec::{FaultSpec, NodeFaultSpec, Pattern};

#[doc(hidden)]
pub use crate::compat::agent::nemesis::*;
#[doc(hidden)]
pub use crate::compat::faults::nemesis::*;
