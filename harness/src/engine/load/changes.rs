//! Notices a system that has become read-only. Its successful reads are no recovery.

use checkers::{Event, EventType};
use results::internal::thresholds::clients::REFUSALS_OF_READ_ONLY;
use results::service::ProgressRules;
use targets::clients::backoff::is_refusal;

/// What has happened since the last successful change.
#[derive(Clone, Copy, Default)]
pub(in crate::engine) struct Changes {
    has_succeeded: bool,
    refusals: u64,
    refused_at: u64,
}

impl Changes {
    pub(in crate::engine) fn update(&mut self, event: &Event) {
        let rules = ProgressRules::default();
        if event.event_type == EventType::Ok && rules.is_progress(event.f.as_str(), || &event.value) {
            *self = Changes { has_succeeded: true, ..Changes::default() };
        } else if is_refusal(event) && rules.is_attempt(event.f.as_str(), || &event.value) {
            self.refusals += 1;
            self.refused_at = event.time;
        }
    }

    /// Returns whether the system accepted changes, and has refused all recent ones, the last at `time` or later.
    pub(in crate::engine) fn are_refused_since(self, time: u64) -> bool {
        self.has_succeeded && self.refusals >= REFUSALS_OF_READ_ONLY && self.refused_at >= time
    }
}
