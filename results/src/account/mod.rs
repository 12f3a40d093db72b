//! What happened in a run, as data that every output shares. Nothing here affects the verdict.
//!
//! | module | contents |
//! |---|---|
//! | `overview` | the fields of `results.json` that follow from the history; start here |
//! | `explanation`, `wording`, `log_step`, `wall_clock` | the result in plain words |
//! | `contrast` | what was expected against what was seen |
//! | `holder_stall` | the stall of a lock holder that outlasted its lease |
//! | `cause` | the messages that led to a violation |
//! | `promise` | what was checked, and under which conditions |
//! | `reach` | the roles that no fault broke, the longest fault, and why a run had few clients |
//! | `room` | what the run did to the memory or storage of a user's servers |
//! | `log_errors` | the error that a server's log repeats |
//! | `suite_run`, `frequency` | a run in a few fields, and how often a command showed a violation |
//! | `maelstrom` | the figures and the history in Maelstrom's terms |
//!
//! # How to add
//!
//! - **Field of `results.json` that follows from the history.** `overview/`.
//! - **Table of expected against seen for an anomaly.** `contrast/`.
//! - **Rule for the operation that did lasting damage.** `contrast/damage.rs`; `cause/trail.rs` follows its
//!   messages.

pub(crate) mod cause;
pub(crate) mod contrast;
pub mod explanation;
pub(crate) mod frequency;
pub(crate) mod holder_stall;
pub(crate) mod log_errors;
pub(crate) mod log_step;
pub(crate) mod maelstrom;
pub mod overview;
pub(crate) mod promise;
pub(crate) mod reach;
pub(crate) mod room;
pub(crate) mod scenarios;
pub(crate) mod suite_run;
pub(crate) mod wall_clock;
pub(crate) mod wording;
