//! What a history shows about recovery and limits. It does no I/O and reads no clock, so `check` repeats it.
//!
//! | module | contents |
//! |---|---|
//! | `ledger` | **start here**: the one fold over a history, which gives what each part has answered |
//! | `claims` | what those answers show, and what a run still needs to ask |
//! | `service` | the same answers with hindsight: outages and latencies |
//! | `conflicts` | whether the clients met the conflict that their guarantee is about |
//! | `redundancy` | whether running servers could survive as many failures as before |
//! | `slots` | the slots of a cluster that have moved |
//! | `sample` | whether one share of failures is worse than another |
//! | `thresholds` | every number that decides |
//! | `answers`, `wording`, `overload` | the class of an answer, the words of an error, and the errors of too many clients |
//! | `measure` | the operations that count as progress |
//! | `stalls` | the time in which the harness itself did not run |
//!
//! The status of an operation is not enough. A `cas` that finds another value fails although it was served, and an
//! operation that succeeds after seconds was not served meanwhile.

pub(crate) mod answers;
pub(crate) mod claims;
pub(crate) mod conflicts;
pub(crate) mod ledger;
pub(crate) mod measure;
pub(crate) mod overload;
pub(crate) mod redundancy;
pub(crate) mod sample;
pub(crate) mod service;
pub(crate) mod slots;
pub(crate) mod stalls;
pub mod thresholds;
pub(crate) mod wording;
