//! What a run stored: the schemas of its files, and their readers. Nothing here decides a verdict.
//!
//! | module | contents |
//! |---|---|
//! | `store`, `control` | run directories, and the file through which `serve` stops a run |
//! | `stored_plan`, `context`, `expectation` | `plan.json` |
//! | `nemesis` | faults, phases and crashes, read from the history |
//! | `crash_cause`, `early_end`, `start_failure` | why a server or a run ended |
//! | `conflict`, `experiments`, `failure_events`, `final_wait`, `late_steps`, `longer_wait`, `old_data`, `reader`, `recovery_wait`, `room`, `stalls`, `topology`, `user_tests`, `witness_keys` | further events of the history |
//! | `deployment` | the images, commands, volumes and settings of containers |
//! | `server_events` | the silences, restarts and changes of role of servers that have other users |
//! | `system_state` | their state before a run and after it |
//! | `server_reports` | the errors in the logs of the servers, and their failed assertions |
//! | `messages` | `messages.jsonl` |
//! | `run_results`, `check_results`, `evidence`, `headline`, `coverage`, `exit_code` | `results.json` |
//! | `limits`, `measurements` | the limits on availability in the plan, and their measurements in the results |
//! | `stats`, `impact` | its counts and latencies, in all and for each fault |
//! | `addresses`, `lanes`, `fault_classes` | the nodes, clients and faults that these files name |
//! | `mentions` | the processes and events that the sentence of a built-in checker names |
//! | `upgrade` | what earlier releases stored |

pub(crate) mod addresses;
pub(crate) mod check_results;
pub(crate) mod clients;
pub(crate) mod conflict;
pub(crate) mod context;
pub(crate) mod control;
pub(crate) mod coverage;
pub(crate) mod crash_cause;
pub(crate) mod deployment;
pub(crate) mod early_end;
pub(crate) mod evidence;
pub(crate) mod expectation;
pub(crate) mod experiments;
pub(crate) mod failure_events;
pub(crate) mod fault_classes;
pub(crate) mod final_wait;
pub(crate) mod hash;
pub(crate) mod headline;
pub mod impact;
pub(crate) mod lanes;
pub(crate) mod late_steps;
pub(crate) mod limits;
pub(crate) mod longer_wait;
pub(crate) mod measurements;
pub(crate) mod mentions;
pub(crate) mod messages;
pub mod nemesis;
pub(crate) mod old_data;
pub(crate) mod parts;
pub(crate) mod reader;
pub(crate) mod recovery_wait;
pub(crate) mod room;
pub(crate) mod run_results;
pub(crate) mod scenarios;
pub(crate) mod server_events;
pub(crate) mod server_reports;
pub(crate) mod stalls;
pub mod start_failure;
pub mod stats;
pub mod store;
pub(crate) mod stored_plan;
pub(crate) mod system_state;
pub(crate) mod topology;
pub(crate) mod upgrade;
pub(crate) mod user_tests;
pub(crate) mod witness_keys;

pub use model::exit_code;
