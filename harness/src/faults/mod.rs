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
//! | [`choice`] | the faults that a target promises to survive |
//! | [`schedule`] | when each fault starts and how long it lasts, drawn from the seed |
//! | `trigger` | the events that a step can wait for |
//! | `call_links` | the connections on which a step waits for a network call |
//! | [`simulated`] | how faults differ on simulated servers |
//! | [`place`] | the roles and nodes that a fault is narrowed to |
//! | [`runner`] | executes a schedule and records evidence |
//!
//! Other crates see these modules through `compat::nemesis`, which has the released paths and types.
//!
//! A schedule names fault commands and never contains them. A fault's `end` command runs even if the harness dies.
//!
//! # How to add
//!
//! - **Fault variety, such as `clock:strobe`.** A row in the `TABLE` of `kinds/CLASS.rs`. Use `opt_in`, so that it
//!   is injected only when named. A `fair` row is also drawn for its class, which changes the faults of existing
//!   seeds. If only local nodes support it, list it in `harness/src/engine/backend/kind.rs`. Simulate it in
//!   `harness/src/engine/backend/{message_links,simulated/node}.rs`, or list it in `UNSIMULATED` of `simulated.rs`.
//! - **Disk variety with a new effect.** Its row in `kinds/disk.rs`, `harness/disk/src/conditions.rs` and
//!   `harness/disk/src/evidence.rs`. The compiler asks whether the effect may crash a server. This extends a
//!   released type, so first move that to `compat` and give the product a `#[non_exhaustive]` one.
//! - **Fault class.** In `fault.rs`, a variant of `Fault` and its mechanism. In `class.rs`, a last variant of
//!   `FaultClass`, its entry in `ALL` and its description, with `named_on_nodes` if `--faults all` must omit it. In
//!   `results/src/record/fault_classes.rs`, its noun and whether it stops servers. `--faults`, schedules,
//!   `list faults`, `doctor`, hunts and the runner follow from these. If it needs a kernel feature, add that to
//!   `needs` in `harness/src/engine/doctor/faults.rs`.
//! - **Mechanism, if no existing one injects a class.** A variant in `mechanism.rs`, the two arms that inject and
//!   heal it in `runner.rs`, and its code in `runner/`. For a new task on a node, also
//!   `harness/machines/src/nodes/{node,local}.rs` and `harness/src/engine/backend/simulated/node.rs`.
//! - **Pair of the first round.** A row in `schedule/first_round/trials.rs`, and the table in
//!   `docs/reference/faults.md`.
//! - **Trigger.** `trigger.rs` and `runner/triggers.rs`. Say which faults cause its event in `schedule/draw.rs`,
//!   and refuse the backends that cannot see it in `harness/src/engine/plan/faults/triggers.rs`. The compiler asks
//!   for its words in `harness/src/drivers/failure_search/shrink/story.rs`.
//! - **Way to hold messages.** A row and `hold` in `kinds/network.rs`, and `Hold` in
//!   `harness/machines/src/nodes/links.rs` and `targets/serving/src/simulator/links.rs`. The switch holds only
//!   whole links, in `harness/network/src/switch/shaper.rs`.

pub(crate) mod call_links;
pub(crate) mod choice;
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
