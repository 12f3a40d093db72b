//! Items for the other crates of Stormglass. They can change in any release.

pub use crate::check_results::{ENDED_AT_PROOF, OUT_OF_TIME};
pub use crate::crash_cause::{CrashCause, ProtocolMistake};
pub use crate::early_end::{CAUSE, EarlyEnd, WithCause};
pub use crate::explanation::account::Account;
pub use crate::explanation::titles::is_built_in_anomaly;
pub use crate::failures::{
    BrokenInvariantEvent, FailedUpgradeEvent, Failure, FailureKind, Gap, Judgement, SeveralPrimariesEvent,
};
pub use crate::fault_classes::Effect as FaultEffect;
pub use crate::final_wait::{FinalWaitEvent, Unproven};
pub use crate::hunt::{
    Cell, ClassAttempts, CutOffRun, Finding, HUNT, Hunt, Measured, NO_FAULTS, Point, Weight,
};
pub use crate::late_steps::LateStepsEvent;
pub use crate::log_errors::is_complaint;
pub use crate::log_errors::stable::{source_position, stable};
pub use crate::messages::{CLIENT, Claim, Entry, Kind, MESSAGES};
pub use crate::overview::timeouts::Timeouts;
pub use crate::power_failures::power_failures;
pub use crate::promise::{DEFAULT_LEVEL, line as promise};
pub use crate::service::locks::lease;
pub use crate::service_level::ServiceLevel;
pub use crate::stack_trace::last_with_traces;
pub use crate::start_failure::NotStarted;
pub use crate::store::time::stamp;
pub use crate::stored_plan::{
    ChangedSetting, LogRules, Shrunk, SimulationSummary, StoredPlan, StoredRole, TimeoutScope,
};
pub use crate::suite::trend::Handover;
pub use crate::suite_run::reported_anomalies;
pub use crate::summary::markdown::fenced;
pub use crate::words::{cause_line, moment, plain_count, rough_time};

/// A run's figures and history in Maelstrom's formats.
pub mod maelstrom {
    pub use crate::maelstrom::{Figures, POLL_REQUEST, WORKLOAD_EVENT, history_edn};
}

/// The key in a check result's details that lists further names of the same violations.
pub const IMPLIED: &str = crate::headline::IMPLIED;
/// The key in an install event's evidence for the time that the injection took.
pub const CONFIRMED_AFTER: &str = crate::nemesis::CONFIRMED_AFTER;
/// The key in an install event's value for the role or node that the user has named for the fault.
pub const PLACE: &str = crate::nemesis::PLACE;
/// The key under which the evidence of an upgrade lists the options that it has set on a node.
pub const CHANGED_OPTIONS: &str = crate::nemesis::CHANGED_OPTIONS;

/// Escapes text to one line of Markdown.
pub fn escaped(text: &str) -> String {
    crate::summary::markdown::markdown(text, 2000)
}

/// Replaces each `process 13` in a checker's sentence by `client 3`, as the report says it.
pub fn with_clients(
    text: &str,
    results: &crate::run_results::RunResults,
    history: &checkers::History,
) -> String {
    if text.contains("process ") {
        crate::lanes::Clients::of(results, history).in_text(text)
    } else {
        text.to_owned()
    }
}
