//! Uses the engine or its stored runs: suites, searches, tests of a client, and the web interface.
//!
//! | module | purpose |
//! |---|---|
//! | `flags` | the flags of `suite`, `merge` and `hunt` |
//! | `varieties` | the names of faults in hunts and in `[[known]]` tables |
//! | `failure_search` | explores seeds, and shrinks and confirms failures |
//! | `hunt` | draws runs for a time budget, and keeps a folder for each distinct failure |
//! | `suite` | executes suite files, and merges the results of shards |
//! | `kubernetes` | runs a suite as a Kubernetes Job |
//! | `try_client` | tests a client against a running cluster |
//! | `serve` | the web interface for stored runs |
//! | `reference_table` | a test of every workload against broken and awkward stores |
//! | `laboratory` | a test of the rules on recovery and limits, in virtual time |

pub(crate) mod failure_search;
pub(crate) mod flags;
pub(crate) mod hunt;
pub(crate) mod kubernetes;
#[cfg(test)]
mod laboratory;
#[cfg(test)]
mod reference_table;
pub mod serve;
pub(crate) mod suite;
pub(crate) mod try_client;
mod varieties;
