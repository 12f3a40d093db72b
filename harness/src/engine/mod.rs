//! Performs one run: plans it, takes it through its phases on a backend, and checks its history.
//!
//! | module | purpose |
//! |---|---|
//! | `perform` | **start here**: the one function that performs a run |
//! | `flags` | the flags that describe a run |
//! | `lookup`, `secrets` | finds targets and workloads by name; masks the secrets of a run |
//! | `file_kind` | tells suite files from target files |
//! | `plan` | the validated settings of a run; `plan.json` |
//! | `patience` | the longer waits that a hunt grants its runs |
//! | `inputs` | copies of the user's files, which a stored run keeps |
//! | `doctor` | probes what this machine can do |
//! | `workload_file` | workloads from files, and their generator and checker programs |
//! | `deployment`, `compose_overview`, `chart_overview` | the Compose project, containers or pods of a run; the commands for a Compose file or a chart |
//! | `test_link`, `no_workload` | the protocol by which the user's own tests drive a run, and its default workload |
//! | `backend` | selects and prepares a backend; the simulated one |
//! | `run` | the phases of a run: deployment, load, recovery, final reads |
//! | `load` | the loop that sends operations in each phase |
//! | `gather` | the loop that gathers the evidence for a recovery, and the waits that it serves |
//! | `progress` | the progress display |
//! | `check` | runs the checkers, finds the other failures, and computes the verdict |
//! | `memory` | memory limits, and the verdict when memory runs out |
//! | `result_files` | writes `results.json`, the report and the summary |
//! | `metrics` | metrics for Prometheus |
//!
//! # How to add
//!
//! - **Backend.** A module in `harness/machines/src/backend/` that creates an `Environment`, and a variant in
//!   `backend/{kind,mod}.rs`. The compiler asks for its `capabilities` in `kind.rs`, its options in
//!   `plan/backend.rs`, its host names in `host_names.rs` beside that, and the kernel features of its faults in
//!   `doctor/faults.rs`.
//! - **Field of `plan.json`.** `StoredPlan` in `results/src/record/stored_plan/mod.rs`, and `plan/record.rs`.
//! - **Flag of `run`.** `flags/{args,values}.rs`, `plan.rs` and the file that uses it. The compiler asks for its
//!   place in the "run again" line, and for its value in `harness/src/compat/cli/functions.rs`.
//! - **Metric.** `harness/src/recorder/tally.rs` and `metrics/text.rs`.
//! - **CI system that a run records.** `SYSTEMS` in `run/context.rs`.
//! - **Event that others cause on a running server.** `run/servers.rs`, `results/src/record/server_events.rs`,
//!   `results/src/account/overview/events.rs` and `results/report/incidents.js`.

pub(crate) mod backend;
mod chart_overview;
pub mod check;
pub(crate) mod compose_overview;
pub(crate) mod deployment;
pub mod doctor;
pub(crate) mod file_kind;
pub(crate) mod flags;
pub(crate) mod gather;
pub(crate) mod inputs;
pub mod load;
pub(crate) mod lookup;
pub mod memory;
pub(crate) mod metrics;
mod no_workload;
pub(crate) mod patience;
pub(crate) mod perform;
pub(crate) mod plan;
pub(crate) mod progress;
pub(crate) mod result_files;
pub(crate) mod run;
pub(crate) mod secrets;
pub(crate) mod test_link;
pub(crate) mod workload_file;
