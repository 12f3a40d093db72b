//! The faults that the first round has for each kind of part, in the order in which they occur.
//!
//! A lower rank is more revealing. If a run has no time for all trials, it keeps those with the lowest ranks.

use Aim::{All, Each, One, Primary, Serving};
use Length::{Brief, Failover, Longest, Usual};
use Moment::{Busy, Idle, InJob, WithoutWrites};

use crate::faults::class::FaultClass::{self, Kill, Partition, Pause};
use crate::faults::trigger::JobPoint::{self, End, Start};

/// The nodes of a part that a trial affects.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Aim {
    /// Each such trial takes the next node.
    One,
    /// The same, and the trial is repeated for every node.
    Each,
    /// A part without a primary has no such trial.
    Primary,
    /// The primary, or else like [`Aim::One`].
    Serving,
    All,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Length {
    /// Only the lost connections and the restart matter.
    Brief,
    /// It outlasts the default timeout of an operation.
    Usual,
    /// The usual length, counted from when the other nodes have taken over.
    Failover,
    /// The longest that a default fault can be, to exhaust the retries and timeouts of the user's code.
    Longest,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Moment {
    /// Under load. A brief kill comes just after a write, if the run can hold calls.
    Busy,
    /// The clients send nothing, so their pooled connections break unnoticed.
    Idle,
    /// The primary gets only reads, so that no waiting write keeps it from answering them.
    WithoutWrites,
    /// In a workload without jobs, this is like [`Moment::Busy`].
    InJob(JobPoint),
}

#[derive(Clone, Copy)]
pub(super) struct Trial {
    pub(super) rank: u8,
    pub(super) class: FaultClass,
    pub(super) aim: Aim,
    pub(super) length: Length,
    pub(super) moment: Moment,
}

const fn trial(rank: u8, class: FaultClass, aim: Aim, length: Length, moment: Moment) -> Trial {
    Trial { rank, class, aim, length, moment }
}

/// What is under test is how the callers cope.
pub(super) const DEPENDENCY: &[Trial] = &[
    trial(0, Kill, Serving, Brief, Busy),
    trial(1, Kill, Serving, Brief, Idle),
    trial(0, Partition, Primary, Failover, Busy),
    trial(2, Kill, Serving, Longest, InJob(Start)),
    trial(2, Pause, Serving, Longest, InJob(Start)),
    trial(2, Partition, One, Longest, Busy),
    trial(3, Kill, All, Brief, Busy),
    // A caller that leaks a connection at each error fails only when its pool is empty.
    trial(3, Kill, Serving, Brief, InJob(End)),
    trial(3, Kill, Serving, Brief, Busy),
    trial(4, Kill, Serving, Brief, InJob(Start)),
    trial(4, Kill, Serving, Brief, Busy),
    trial(5, Kill, Serving, Brief, Busy),
    trial(5, Kill, Serving, Brief, Busy),
];

/// A worker or an API. Its restart repairs what a fault on a dependency has broken in it, so these trials come last.
pub(super) const CALLER: &[Trial] = &[
    trial(3, Partition, One, Longest, InJob(Start)),
    trial(3, Pause, One, Longest, InJob(Start)),
    trial(0, Kill, Each, Brief, InJob(Start)),
    trial(2, Kill, One, Brief, InJob(End)),
    trial(3, Kill, All, Brief, Busy),
    // A change in several steps is left half done only by a kill between them.
    trial(4, Kill, One, Brief, Busy),
    trial(5, Kill, One, Brief, Busy),
];

/// Servers that are under test themselves.
pub(super) const SERVERS: &[Trial] = &[
    trial(0, Partition, Serving, Failover, Busy),
    trial(0, Kill, Serving, Failover, Busy),
    trial(0, Pause, Serving, Failover, Busy),
    trial(1, Kill, All, Brief, Busy),
    // It is back before the others miss it.
    trial(2, Kill, Primary, Brief, Busy),
    trial(2, Kill, Serving, Brief, Idle),
    trial(2, Partition, One, Usual, Busy),
    trial(2, Partition, Primary, Failover, WithoutWrites),
    trial(3, Kill, All, Longest, Busy),
];
