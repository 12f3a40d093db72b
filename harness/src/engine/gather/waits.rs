//! Records the waits for a recovery. The judgement concludes from them.

use results::internal::{RecoveryWait, Sought};
use results::nemesis::NemesisLog;

use crate::faults::runner::record_event;
use crate::recorder::Recorder;

/// Records a wait whose meaning does not depend on the faults.
pub(in crate::engine) fn record(recorder: &Recorder, seconds: Option<f64>, awaited: Sought) {
    record_event(recorder, &RecoveryWait { seconds, awaited }.into_event(&NemesisLog::default()));
}
