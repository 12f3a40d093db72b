//! The phases of a run: deploy, set-up, load under faults, heal, recovery, final reads and teardown.
//!
//! | module | purpose |
//! |---|---|
//! | `execute` | **start here**: the phases, in order |
//! | `opener`, `program`, `proxied` | open the clients: the target's own, those of `--client`, and through the proxy |
//! | `support` | adapts the workload to the operations of a client program |
//! | `resilience` | retries, hedging and load shedding around the clients |
//! | `setup` | the operations before the load |
//! | `old_elements` | keeps what an application had before the test out of the history |
//! | `deploy` | reports how the cluster started |
//! | `pacing` | reports progress to the nemesis and ends the load |
//! | `driven` | answers the requests of the user's own tests, in place of a schedule |
//! | `witness` | notices a library object that stays broken |
//! | `proof` | ends the run when a violation is proven |
//! | [`cpu_usage`] | measures the CPU time of the harness |
//! | `stalls` | records when the harness itself did not run |
//! | `reference_jobs` | fetches the reports about jobs from the reference store |
//! | `settle` | waits for failovers before the final reads |
//! | `shards` | one copy of the workload on each shard |
//! | `shared` | warnings and cleanup on existing servers |
//! | [`monitor`] | records primaries and log growth |
//! | `servers` | records the address, version and role of each server, and when it stops answering |
//! | `inventory` | records the images, commands, volumes and settings of containers |
//! | `failure` | the ways in which the harness can fail |
//! | `stop` | lets `serve` end the run |
//! | `context` | collects the commit, pipeline and suite |

pub(crate) mod context;
pub mod cpu_usage;
mod deploy;
mod driven;
pub mod execute;
mod failure;
mod inventory;
pub mod monitor;
mod old_elements;
pub(crate) mod opener;
mod pacing;
pub(crate) mod program;
pub(crate) mod proof;
mod proxied;
mod reference_jobs;
mod resilience;
mod scenarios;
mod servers;
mod settle;
pub(crate) mod setup;
mod shards;
pub(crate) mod shared;
mod stalls;
pub(crate) mod stop;
pub(crate) mod support;
mod witness;

pub use execute::ExecuteError;
pub(crate) use execute::execute;
pub(crate) use pacing::ACTUAL_SCHEDULE;
