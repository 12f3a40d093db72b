//! Reads the cause that a run has recorded for the error of an operation.

use checkers::{EventType, Extra};
use model::answer::ErrorCause;

use super::sentences as old;

/// Returns whether the system refused an operation correctly, because of what other clients did.
pub(crate) fn is_contention(status: EventType, fields: Option<&Extra>) -> bool {
    status == EventType::Fail && has_cause(fields, ErrorCause::Contention, old::is_contention)
}

/// Returns whether an operation ended because its client program was not running.
pub(crate) fn is_client_down(fields: Option<&Extra>) -> bool {
    has_cause(fields, ErrorCause::ClientDown, old::is_of_client)
}

fn has_cause(fields: Option<&Extra>, cause: ErrorCause, in_old_run: fn(&str) -> bool) -> bool {
    let Some(fields) = fields else { return false };
    match &fields.outcome {
        Some(recorded) => recorded == cause.name(),
        None => fields.error.as_ref().and_then(|error| error.as_str()).is_some_and(in_old_run),
    }
}
