//! Reads the events whose causes earlier versions recorded only as sentences.

use checkers::History;
use serde::Deserialize;

use super::sentences::{not_started, subject_in_old_text};
use crate::record::crash_cause::{Circumstances, CrashCause, Endings, Exposure};
use crate::record::early_end::CAUSE;
use crate::record::failure_events::BrokenInvariantEvent;
use crate::record::nemesis::events::Payload;
use crate::record::nemesis::{Crash, Heal, Mark};
use crate::record::start_failure::{NotStarted, StartFailure};

/// The `excuse` that version 0.4 recorded for every exit under a restart policy.
const RESTART_POLICY: &str = "its restart policy starts it again";

impl Crash {
    /// Reads the circumstances from the history that has this crash.
    pub(crate) fn circumstances(&self, history: &History) -> Circumstances {
        let Some(event) = history.get(self.position) else { return Circumstances::default() };
        let mut stored =
            Circumstances::deserialize(serde_json::json!(event.value.to_value())).unwrap_or_default();
        match event.value.get("excuse").and_then(|excuse| excuse.as_str()) {
            Some(RESTART_POLICY) => {
                stored.is_restarted = true;
                stored.process = CrashCause::of_old_status(&self.status).0;
            }
            Some(reason) if stored.exposures.is_empty() => {
                stored.exposures.push(Exposure { reason: reason.to_owned(), causes: Endings::Accepted });
            }
            _ => {}
        }
        stored
    }

    /// Reads the cause from the history that has this crash.
    #[doc(hidden)]
    pub fn cause(&self, history: &History) -> CrashCause {
        let stored = history.get(self.position).map(|event| serde_json::json!(event.value.to_value()[CAUSE]));
        let stored = stored.and_then(|cause| CrashCause::deserialize(cause).ok());
        stored.unwrap_or_else(|| CrashCause::of_old_status(&self.status).1)
    }
}

impl Heal {
    /// Returns the first server that did not restart.
    pub(crate) fn not_started(&self) -> Option<StartFailure> {
        let stored =
            self.evidence.as_ref().and_then(|it| NotStarted::deserialize(it.get(NotStarted::KEY)?).ok());
        stored
            .or_else(|| not_started(self.reason.as_ref()?))
            .map(|failure| StartFailure::describing(&failure))
    }
}

impl BrokenInvariantEvent {
    /// Returns `None` for any other event.
    pub fn read(mark: &Mark) -> Option<Self> {
        if mark.f != Self::NAME {
            return None;
        }
        let mut value = serde_json::to_value(&mark.value).ok()?;
        if let Some(subject) = subject_in_old_text(value["text"].as_str()?).map(str::to_owned) {
            value.as_object_mut()?.entry("invariant").or_insert(subject.into());
        }
        serde_json::from_value(value).ok()
    }
}
