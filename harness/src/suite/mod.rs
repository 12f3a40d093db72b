//! Executes the runs in a suite file and compares their results with the expected ones.
//!
//! | module | purpose |
//! |---|---|
//! | [`mod@file`], [`matrix`], `case` | parse and validate suite files |
//! | `limits` | size limits |
//! | `plan`, `fingerprint` | the plan that all shards share |
//! | [`order`], `queue` | ordering, sharding and the time budget |
//! | `folder`, `recover` | what an attempt takes over from earlier ones |
//! | [`runner`], `child`, `run_files`, `signals` | execute each run in a child process |
//! | [`stored`] | stores complete and partial results |
//! | `reports` | writes and prints the final results |
//! | [`progress`] | the progress display |

mod case;
pub(crate) mod child;
pub mod file;
pub(crate) mod fingerprint;
pub(crate) mod folder;
pub(crate) mod limits;
pub mod matrix;
mod numbers;
pub mod order;
pub(crate) mod plan;
pub mod progress;
mod queue;
pub(crate) mod recover;
pub(crate) mod reports;
mod run_files;
pub mod runner;
pub(crate) mod signals;
pub mod stored;

pub use file::{Case, Suite, SuiteError};
pub use runner::{Keep, Runner, SuiteEvent};

#[doc(hidden)]
pub use crate::compat::commands::suite::*;
