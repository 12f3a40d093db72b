//! The nemesis: faults as values, schedules of them, and the storm that carries them out.
//!
//! | module | what lives there |
//! |---|---|
//! | [`spec`] | what `--faults` understands |
//! | [`class`], [`kinds`] | classes of faults, and the varieties of each |
//! | [`fault`] | a fault with its target and parameters |
//! | [`selector`] | whom it strikes |
//! | [`grudge`], [`shape`] | partitions: who refuses whose messages, and the shapes of that |
//! | [`schedule`] | which fault, when, for how long; pure, seeded, stored |
//! | [`profile`] | storms with a name |
//! | [`runner`] | carries a schedule out, with evidence |

pub mod class;
pub mod fault;
pub mod grudge;
pub mod kinds;
pub mod profile;
pub mod runner;
pub mod schedule;
pub mod selector;
pub mod shape;
pub mod spec;

pub use class::FaultClass;
pub use fault::Fault;
pub use grudge::Grudge;
pub use runner::FaultRunner;
pub use schedule::{Schedule, ScheduleOptions, Trigger};
pub use selector::NodeSelector;
pub use shape::PartitionKind;
pub use spec::{FaultSpec, NodeFaultSpec, Pattern};

#[doc(hidden)]
pub use crate::compat::faults::nemesis::*;
