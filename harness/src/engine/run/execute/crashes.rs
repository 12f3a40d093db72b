//! Records the exits of servers and of client programs.

use std::sync::Arc;

use machines::nodes::OnCrash;
use results::internal::{CLIENT_PROGRAM, Circumstances, CrashCause, ExitEvent, explaining_fault};
use results::nemesis::events::CrashEvent;

use crate::faults::runner::expected_crashes::ExpectedCrashes;
use crate::faults::runner::record_event;
use crate::recorder::Recorder;

/// Returns a callback that records server crashes with their circumstances.
pub(crate) fn crash_recorder(recorder: &Arc<Recorder>, expected_crashes: &Arc<ExpectedCrashes>) -> OnCrash {
    let (recorder, expected_crashes) = (Arc::clone(recorder), Arc::clone(expected_crashes));
    Arc::new(move |node, end, tail| {
        tracing::warn!(node, pid = end.pid, status = end.status(), "a server crashed");
        if expected_crashes.ignores_all() {
            return;
        }
        let circumstances = expected_crashes.circumstances(node, Some(end));
        // For the readers of the released field. The judgement takes the circumstances.
        let fault = explaining_fault(&circumstances.exposures, &end.cause, tail);
        let crash = CrashEvent {
            node: node.to_owned(),
            pid: end.pid.into(),
            status: end.status(),
            log_tail: tail.to_owned(),
            excuse: fault.map(|fault| fault.reason.clone()),
        };
        record_event(&recorder, &ExitEvent { crash, cause: &end.cause, circumstances });
    })
}

/// Returns a callback that records the exits of client programs. The run starts them again, as a restart policy would.
pub(super) fn of_clients(recorder: &Arc<Recorder>) -> impl Fn(CrashCause, String) + Send + Sync + 'static {
    let recorder = Arc::clone(recorder);
    move |cause, log_tail| {
        let node = CLIENT_PROGRAM.to_owned();
        let crash =
            CrashEvent { node, pid: Default::default(), status: cause.to_string(), log_tail, excuse: None };
        let circumstances = Circumstances { is_restarted: true, ..Circumstances::default() };
        record_event(&recorder, &ExitEvent { crash, cause: &cause, circumstances });
    }
}
