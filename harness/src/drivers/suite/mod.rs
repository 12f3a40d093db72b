//! Executes the runs in a suite file and compares their results with the expected ones.
//!
//! | module | purpose |
//! |---|---|
//! | [`mod@file`], [`matrix`], `case` | parse and validate suite files |
//! | `paths`, `known` | the rule for paths and the `[[known]]` tables, which hunts share |
//! | `rate`, `shrunk` | how often a shrunk case fails, and the names of its schedules |
//! | `home` | where such a case finds its Compose project |
//! | `limits` | size limits |
//! | `plan`, `fingerprint` | the plan that all shards share |
//! | [`order`], `queue` | ordering, sharding and the time budget |
//! | `folder`, `recover` | what an attempt takes over from earlier ones |
//! | [`runner`], `child`, `process`, `run_files`, `signals` | execute each run in a child process |
//! | [`stored`] | stores complete and partial results |
//! | `merge` | combines the results of shards |
//! | `reports` | writes and prints the final results |
//! | `junit`, `job_summary` | files for CI systems, which `run` and `check` also write |
//! | [`progress`] | the progress display |
//!
//! Suites and hunts resume and merge by the same rules: `Earlier` in `folder`, and `Plan::difference` in `results`.
//! A merge is the union of the attempts, and one function derives every verdict.
//!
//! A run's result is in the journal before its files are removed, and the history of a killed run is checked.
//!
//! # How to add
//!
//! - **Flag of `suite`.** `harness/src/drivers/flags/suite.rs`, and `shard_arguments` in
//!   `harness/src/drivers/kubernetes/mod.rs`. `UPDATE_MANIFEST=1` makes the tests rewrite
//!   `ci/pipelines/kubernetes.yaml`.
//! - **Fact about a run in suite reports.** `RunDetails` in `results/src/collections/suite/campaign/record.rs`, and
//!   `results/src/collections/suite/view.rs`.

mod case;
mod child;
pub mod file;
pub(crate) mod fingerprint;
pub(crate) mod folder;
pub(crate) mod home;
pub(crate) mod job_summary;
pub(crate) mod junit;
pub(crate) mod known;
pub(crate) mod limits;
pub mod matrix;
pub(crate) mod merge;
pub mod order;
pub(crate) mod paths;
pub(crate) mod plan;
pub(crate) mod process;
pub mod progress;
mod queue;
pub(crate) mod rate;
pub(crate) mod recover;
pub(crate) mod reports;
mod run_files;
pub mod runner;
pub(crate) mod shrunk;
pub(crate) mod signals;
pub mod stored;

pub use file::{Case, Suite, SuiteError};
pub use runner::{Keep, Runner, SuiteEvent};
