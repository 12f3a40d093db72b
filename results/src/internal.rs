//! Items for the other crates of Stormglass. They can change in any release.

pub use crate::account::explanation::account::Account;
pub use crate::account::explanation::titles::is_built_in_anomaly;
pub use crate::account::promise::{DEFAULT_LEVEL, line as promise};
pub use crate::account::room::damage_lines;
pub use crate::account::scenarios::scenario_reach;
pub use crate::collections::hunt::{
    Cell, ClassAttempts, CutOffRun, Finding, HUNT, Hunt, Measured, Point, WarnedRun,
};
pub use crate::collections::suite::handover::Handover;
pub use crate::evidence::claims::asking::{Asking, PartsNeed, Questions};
pub use crate::evidence::claims::bursts::{Burst, BurstBaseline, BurstStep, BurstTest, Ladder};
pub use crate::evidence::claims::calls::forgotten as forgotten_calls;
pub use crate::evidence::claims::counted_log;
pub use crate::evidence::claims::delivery::DeliverySeen;
pub use crate::evidence::claims::long_list::FailingList;
pub use crate::evidence::claims::parts::Demands;
pub use crate::evidence::conflicts::{Access, Conflicts};
pub use crate::evidence::ledger::Ledger;
pub use crate::evidence::overload::{overload_in, sheds_load};
pub use crate::evidence::redundancy::Redundancy;
pub use crate::evidence::thresholds;
pub use crate::evidence::wording::is_dropped_connection;
pub use crate::judgement::anomalies::reported_anomalies;
pub use crate::judgement::exits::judged_log;
pub use crate::judgement::exploration::{ExploredFailure, Seeds};
pub use crate::judgement::failure::Failure;
pub use crate::judgement::failures::Judgement;
pub use crate::judgement::judge::{Record, add_server_failures, judge};
pub use crate::judgement::kind::{FailureKind, Gap};
pub use crate::judgement::known::acceptance::Acceptance;
pub use crate::judgement::known::wanted::TO_ACCEPT;
pub use crate::judgement::known::{Known, KnownName, NO_FAULTS, Seen};
pub use crate::judgement::refutation::Refutation;
pub use crate::judgement::rules::fault_effect::has_fault_name;
pub use crate::judgement::rules::fault_exit::explaining_fault;
pub use crate::judgement::rules::final_reads::{failed_final_read, has_final_read};
pub use crate::judgement::rules::gaps::harmless_gap;
pub use crate::judgement::rules::lost_node::before_loss;
pub use crate::judgement::rules::progress::locks::lease;
pub use crate::judgement::rules::recovery::recorded as recorded_recovery;
pub use crate::judgement::rules::room::Damage;
pub use crate::judgement::rules::unfinished::unless_temporary;
pub use crate::judgement::rules::unfit_answers::repeated_warning;
pub use crate::judgement::rules::user_tests::failed_tests;
pub use crate::judgement::service_level::ServiceLevel;
pub use crate::judgement::tested::{Operations, Purpose, Tested};
pub use crate::judgement::user_test::TestJudgement;
pub use crate::judgement::weight::{FollowUp, Weight};
pub use crate::outputs::power_failures::power_failures;
pub use crate::outputs::summary::markdown::fenced;
pub use crate::record::check_results::{ENDED_AT_PROOF, OUT_OF_TIME};
pub use crate::record::clients::{ClientsEvent, Overload};
pub use crate::record::conflict::{Conflict, NoConflictEvent};
pub use crate::record::crash_cause::{
    CLIENT_PROGRAM, Circumstances, CrashCause, Endings, ExitEvent, Exposure, ProtocolMistake,
};
pub use crate::record::deployment::{
    Container, ContainerOrigin, Deployment, ReportedServer, STEP_LOG_PREFIX, Volume, deployment_of,
};
pub use crate::record::early_end::{CAUSE, EarlyEnd, WithCause};
pub use crate::record::experiments::{BurstsEvent, ControlEvent, SlowRecoveryEvent};
pub use crate::record::failure_events::{
    BrokenInvariantEvent, BrokenWitnessEvent, FailedUpgradeEvent, SeveralPrimariesEvent,
};
pub use crate::record::fault_classes::Effect as FaultEffect;
pub use crate::record::final_wait::{FinalWaitEvent, Unproven};
pub use crate::record::late_steps::LateStepsEvent;
pub use crate::record::limits::Limit;
pub use crate::record::longer_wait::{Awaited, LongerWaitEvent};
pub use crate::record::mentions::with_clients;
pub use crate::record::messages::{CLIENT, Claim, Entry, Kind, MESSAGES};
pub use crate::record::nemesis::network_call::{CaughtCall, NETWORK_CALL};
pub use crate::record::old_data::OldDataEvent;
pub use crate::record::parts::{StuckPart, StuckPartEvent, WorkerTestEvent};
pub use crate::record::reader::{ReaderEvent, ReaderRead};
pub use crate::record::recovery_wait::{
    ClientLayout, ClientsSeen, ConnectionDoubt, DamagedServer, Exhausted, FailingAddress, OpenCall, PartSeen,
    RecoveryEvent, RecoveryWait, ServersDown, Sought, Undelivered,
};
pub use crate::record::room::RoomEvent;
pub use crate::record::scenarios::{scenario_cases, scenario_coverage, script_name};
pub use crate::record::server_events::ReachEvent;
pub use crate::record::server_reports::{FailedAssertion, ServerReports};
pub use crate::record::stalls::StallEvent;
pub use crate::record::start_failure::NotStarted;
pub use crate::record::store::time::stamp;
pub use crate::record::stored_plan::{
    ChangedSetting, LogRules, Shrunk, SimulationSummary, StoredPlan, StoredRole, TimeoutScope,
};
pub use crate::record::system_state::StateEvent;
pub use crate::record::topology::{ConnectionsEvent, ShardsEvent};
pub use crate::record::user_tests::{ListedCall, ListedKind, NO_WORKLOAD, TestEvent, TestFailure};
pub use crate::record::witness_keys::{UnownedSlotEvent, WitnessKeysEvent};
pub use crate::text::colors::without_colors;
pub use crate::text::stable::stable;
pub use crate::text::stack_trace::{has_trace, last_with_traces};
pub use crate::text::words::size;
pub use crate::text::words::{cause_line, moment, plain_count, rough_time};

/// A run's figures and history in Maelstrom's formats.
pub mod maelstrom {
    pub use crate::account::maelstrom::{Figures, POLL_REQUEST, WORKLOAD_EVENT, history_edn};
}

/// The key in a check result's details that lists further names of the same violations.
pub const IMPLIED: &str = crate::record::headline::IMPLIED;
/// The key in an install event's evidence for the time that the injection took.
pub const CONFIRMED_AFTER: &str = crate::record::nemesis::CONFIRMED_AFTER;
/// The key in an install event's value for the role or node that the user has named for the fault.
pub const PLACE: &str = crate::record::nemesis::PLACE;
/// The key under which the evidence of an upgrade lists the options that it has set on a node.
pub const CHANGED_OPTIONS: &str = crate::record::nemesis::CHANGED_OPTIONS;

/// Escapes text to one line of Markdown.
pub fn escaped(text: &str) -> String {
    crate::outputs::summary::markdown::markdown(text, 2000)
}
