//! Turns the record of a run into its verdict, exit code, failures and gaps. It does no I/O and reads no clock.
//!
//! | module | contents |
//! |---|---|
//! | `judge` | applies the rules in their order; start here |
//! | `rules` | the rules, one to a file |
//! | `verdict` | the verdict and the exit code that follow from all results |
//! | `claims`, `claim_words` | the same results as a list of what is shown, broken, not shown or not claimed |
//! | `failures`, `failure`, `kind`, `anomalies` | the one list of failures and gaps, which every command reads |
//! | `observation`, `exits` | what the run saw, each with the rule that excused it |
//! | `disturbances` | when a fault or its recovery was in force |
//! | `outside_events` | what happened to shared servers without a fault of the run |
//! | `tested` | whether a run has tested the system, for every search and suite |
//! | `user_test` | whether it fails one of the user's own tests |
//! | `weight`, `exploration`, `refutation` | what `hunt`, `explore` and `confirm` conclude from their runs |
//! | `known` | which failures the `[[known]]` tables accept |
//! | `headline`, `gravity` | the strongest violation |
//! | `low_service`, `service_level` | a valid run that served almost nothing |

pub(crate) mod anomalies;
mod claim_words;
pub(crate) mod claims;
pub(crate) mod disturbances;
pub(crate) mod exits;
pub(crate) mod exploration;
pub(crate) mod failure;
pub(crate) mod failures;
pub(crate) mod gravity;
pub(crate) mod headline;
pub(crate) mod judge;
pub(crate) mod kind;
pub(crate) mod known;
pub mod low_service;
pub(crate) mod observation;
pub(crate) mod outside_events;
pub(crate) mod refutation;
pub(crate) mod rules;
pub(crate) mod service_level;
pub(crate) mod tested;
pub(crate) mod user_test;
pub(crate) mod verdict;
pub(crate) mod weight;
