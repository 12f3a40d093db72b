//! The phases of a run: deploy, set-up, load under faults, heal, recovery, final reads and teardown.
//!
//! | module | purpose |
//! |---|---|
//! | `execute` | **start here**: the phases, in order |
//! | [`load`] | the load loop and its workers |
//! | `opener`, `program`, `proxied` | open the clients: the target's own, those of `--client`, and through the proxy |
//! | `support` | adapts the workload to the operations of a client program |
//! | `resilience` | retries, hedging and load shedding around the clients |
//! | `setup` | the operations before the load |
//! | `old_elements` | keeps what an application had before the test out of the history |
//! | `first_delivery` | waits until a service has delivered an element before the load |
//! | `deploy` | reports how the cluster started |
//! | `pacing` | reports progress to the nemesis and ends the load |
//! | `driven` | answers the requests of the user's own tests, in place of a schedule |
//! | `backlog` | holds the load back for workers |
//! | `parts` | says which parts must work again after each fault |
//! | `witness` | notices a library object that stays broken |
//! | `proof` | ends the run when a violation is proven |
//! | [`cpu_usage`] | measures the CPU time of the harness |
//! | `stalls` | records when the harness itself did not run |
//! | `rate` | applies `--rate` after the load |
//! | `releases` | lets the holders of a lock finish while others wait for it |
//! | `jobs` | records what workers report about their jobs |
//! | `broken_rules` | records the violations and failed assertions of client programs and workers |
//! | `healed`, [`recovery`] | the recovery phase; asks until every client, operation and address is served again, and records what it saw |
//! | `settle` | waits for failovers before the final reads |
//! | `final_reads` | repeats the final reads while a node lags or does not answer, and waits for the missing elements of a queue |
//! | `shards` | one copy of the workload on each shard |
//! | `shared` | warnings and cleanup on existing servers |
//! | [`monitor`] | records primaries and log growth |
//! | `servers` | records the address, version and role of each server, and when it stops answering |
//! | `inventory` | records the images, commands, volumes and settings of containers |
//! | `failure` | the ways in which the harness can fail |
//! | `stop` | lets `serve` end the run |
//! | `context` | collects the commit, pipeline and suite |
//! | [`progress`] | the progress display |

mod backlog;
pub(crate) mod broken_rules;
pub(crate) mod context;
pub mod cpu_usage;
mod deploy;
mod driven;
pub mod execute;
mod failure;
mod final_reads;
mod first_delivery;
mod healed;
mod inventory;
mod jobs;
pub mod load;
pub mod monitor;
mod old_elements;
pub(crate) mod opener;
mod pacing;
mod parts;
pub(crate) mod program;
pub mod progress;
pub(crate) mod proof;
mod proxied;
pub(crate) mod rate;
pub mod recovery;
mod releases;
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
pub use progress::{Progress, Verbosity};
