//! The released functions that classify a run by the sentence in its `reason`.

use crate::account::suite_run::SuiteRun;
use crate::judgement::low_service::LowService;
use crate::record::start_failure::StartFailure;
use crate::record::upgrade::sentences::{harness_failure, in_deployment, not_started};

impl StartFailure {
    /// Reads the error of one attempt to start a server.
    pub fn of_server(error: &str) -> Option<Self> {
        not_started(error).map(|failure| StartFailure::describing(&failure))
    }

    /// Returns whether the `reason` of a run reports such a failure.
    pub fn is_reason(reason: &str) -> bool {
        ["A server did not start", "The cluster did not become ready"]
            .iter()
            .any(|start| reason.starts_with(start))
            || in_deployment(harness_failure(reason)).is_some()
    }
}

impl LowService {
    /// Returns whether the `reason` of a run has this warning.
    pub fn is_reason(reason: &str) -> bool {
        reason.starts_with("No violation found, but the system served almost nothing")
    }
}

impl SuiteRun {
    /// Returns whether the run has no verdict because the system did not start.
    pub fn did_not_start(&self) -> bool {
        StartFailure::is_reason(&self.reason)
    }

    /// Returns whether the run is valid, but the system served almost nothing.
    pub fn served_little(&self) -> bool {
        LowService::is_reason(&self.reason)
    }
}
