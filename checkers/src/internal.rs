//! Items for the other crates of Stormglass. They can change in any release.

/// Sorting and collecting with little machine code, for code that runs rarely.
pub mod cold {
    pub use crate::basics::cold::{map, set, sort, sort_by, sort_by_key};
}

/// The records and the rules of scenarios, which their workload, their clients and the reports share.
#[cfg(feature = "invariants")]
pub mod scenarios {
    pub use crate::invariants::scenarios::assess::MAX_SENDINGS;
    pub use crate::invariants::scenarios::case::Case;
    pub use crate::invariants::scenarios::coverage::Coverage;
    pub use crate::invariants::scenarios::finding::{Assessment, Note, Suspicion};
    pub use crate::invariants::scenarios::ledger::{Ledger, MAX_SAMPLES, SPACING};
    pub use crate::invariants::scenarios::outline::{Outline, Request, Scenario, Sending, Terms, pair_name};
    pub use crate::invariants::scenarios::point::{Call, Point};
    pub use crate::invariants::scenarios::serial::SerialOutcomes;
    pub use crate::invariants::scenarios::step::{Answer, DO, LOOK, SETUP, Step, TrialKind};
    pub use crate::invariants::scenarios::stuck::{Blockage, QUICK_FAILURES, Symptom};
    pub use crate::invariants::scenarios::trial::{Exchange, Fate, Trial};
    pub use crate::invariants::scenarios::{NAME, Scenarios, ledger_of};
}

pub use crate::checking::likely_cause::LikelyCause;
pub use crate::compat::sentences::whereabouts;
#[cfg(feature = "invariants")]
pub use crate::invariants::bank::{GrowingBank, with_final_balances};
#[cfg(feature = "invariants")]
pub use crate::invariants::commit_termination::{TERMINATION_IF_LISTED, TERMINATION_OF_RUN};
#[cfg(feature = "invariants")]
pub use crate::invariants::counter::FinalCounter;
#[cfg(feature = "invariants")]
pub use crate::invariants::final_reads::{FinalRead, FinalReads as SelectedReads, LastRound};
#[cfg(feature = "invariants")]
pub use crate::invariants::jobs::event::{JOB_EVENT, JobEvent, JobState};
#[cfg(feature = "invariants")]
pub use crate::invariants::jobs::untimed::WORKER_TEST;
#[cfg(feature = "invariants")]
pub use crate::invariants::jobs::{JobPromise, Jobs};
#[cfg(feature = "linearizability")]
pub use crate::objects::linearizability::blame::with_blame;
#[cfg(feature = "linearizability")]
pub use crate::objects::linearizability::unwritten::not_yet_written;
pub use crate::record::history::run::is_of_run;
#[cfg(feature = "registry")]
pub use crate::registry::advice::System;
#[cfg(feature = "registry")]
pub use crate::registry::anomalies::{AnomalyFacts, Picture, Standing};
#[cfg(feature = "registry")]
pub use crate::registry::facts::{
    Clients, Facts, FinalReads, Guarantee, Keys, ReadArgument, Requests, Stake, Subject, UndoneBy, Unique,
};
pub use crate::verdicts::exercise::{Accesses, Exercise, is_untested};
pub use crate::verdicts::missing_order::MISSING_ORDER;
pub use crate::verdicts::particulars::{FinalAnswer, Particulars, Proof};
