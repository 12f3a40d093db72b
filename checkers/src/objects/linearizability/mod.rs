//! Linearizability (Herlihy and Wing 1990): every operation appears to take effect at one instant
//! between its invocation and its completion.
//!
//! Use [`Linearizability`] to check a history or [recorded typed calls](Linearizability::check_calls), and
//! [`check_operations`] for typed calls with your own times.
//!
//! An *indeterminate* operation (`info`, or no completion) may take effect at any time after its
//! invocation, or never. A `fail` has no effect. Operation `a` precedes `b` if its completion comes
//! before `b`'s invocation in the history. Timestamps are ignored.
//!
//! # Algorithms
//!
//! Two algorithms explore the same *configurations*: a position in the event sequence, the in-flight
//! calls that have taken effect, and the state. The set of configurations at one position is a
//! *frontier*.
//!
//! - *Wing–Gong–Lowe* (the search) is depth-first and caches visited configurations. Its cost on a
//!   linearizable history is usually close to linear.
//!
//! - *Just-in-time linearization* (the sweep; Lowe 2017) is breadth-first. It keeps one frontier, so its
//!   memory does not grow with the length of the history.
//!
//! The search runs first. When its cache grows large, the sweep tries to compute a late frontier from
//! which the search can restart with an empty cache. If memory runs out, the sweep takes over. The sweep
//! also produces the explanations.
//!
//! Wing and Gong track the set of *all* calls that have taken effect. A call can take effect only while
//! it is in flight, so the position of the first unexplained return determines that set except for the
//! in-flight calls. Each such return allows the same choices as Lowe's just-in-time rule.

// | file | purpose |
// |---|---|
// | `checker.rs`, `typed.rs` | entry points; **start here** |
// | `registers.rs`, `interned_register.rs` | fast decoding of register histories |
// | `rounds.rs`, `parallel.rs` | check objects in parallel under one budget |
// | `parts.rs` | splits one object's long history into independent parts |
// | `solve.rs` | chooses the algorithm for one object or part |
// | `problem.rs`, `bits.rs` | lays out calls as events and slots |
// | `search.rs`, `lookahead.rs` | the depth-first search and its pruning |
// | `sweep.rs` | the breadth-first search |
// | `coalesce.rs`, `eviction.rs` | find exact frontiers so that the cache can be dropped |
// | `explain.rs` | finds a small failing window |
// | `combine.rs`, `report.rs` | build the check result |
// | `symptoms.rs`, `symptom_text.rs` | name and describe register anomalies |
// | `suspects.rs`, `blame.rs` | find and name the wrong answers of a register |
// | `answers.rs` | lists the legal results of a read |
// | `unwritten.rs` | detects reads of values that were never written |
// | `shrink.rs` | minimizes a counterexample |

mod answers;
mod bits;
pub(crate) mod blame;
mod checker;
mod coalesce;
mod combine;
mod eviction;
mod explain;
mod interned_register;
mod lookahead;
mod parallel;
mod parts;
mod problem;
mod registers;
mod repeated;
mod report;
mod rounds;
mod search;
mod shrink;
pub(crate) mod solve;
mod survey;
mod suspects;
mod sweep;
mod symptom_text;
mod symptoms;
mod typed;
pub(crate) mod unwritten;

pub use answers::possible_answers;
pub use checker::{Linearizability, Object, fails_from};
pub use explain::{Answer, Refutation, Transition};
pub use shrink::{Counterexample, shrink};
pub use survey::{RegisterSurvey, register_symptoms};
pub use symptoms::Symptom;
pub use typed::check_operations;
pub use unwritten::never_written;

#[doc(hidden)]
pub use crate::compat::models::linearizability::*;
