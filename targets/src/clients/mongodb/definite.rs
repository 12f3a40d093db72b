//! Which errors of MongoDB prove that a request had no effect.

use crate::clients::definite::ErrorClass::{Doubtful, NotHere, Refused};
use crate::clients::definite::ErrorTable;
use crate::clients::error::ClientError;

/// MongoDB's error codes, outside `writeConcernError`.
pub(super) const ERRORS: ErrorTable = ErrorTable::new(&[
    // The member is not the primary, or is not ready.
    ("10107:", NotHere),
    ("13435:", NotHere),
    ("13436:", NotHere),
    ("94:", NotHere),
    ("134:", NotHere),
    // The transaction or the write was aborted: a lock timeout, a write conflict, an unavailable snapshot, an
    // unknown transaction, and two inserts of one key.
    ("24:", Refused),
    ("112:", Refused),
    ("246:", Refused),
    ("251:", Refused),
    ("11000:", Refused),
    // No permission.
    ("13:", Refused),
    // A timeout, a shutdown or a change of the primary during the operation.
    ("50:", Doubtful),
    ("64:", Doubtful),
    ("91:", Doubtful),
    ("189:", Doubtful),
    ("262:", Doubtful),
    ("11600:", Doubtful),
    ("11602:", Doubtful),
]);

/// Corrects the class of an error of `commitTransaction`. A `mongos` repeats a commit by itself, so a former primary may
/// have committed before this member refused. The drivers' specification of transactions calls the outcome unknown.
pub(super) fn of_commit(error: ClientError) -> ClientError {
    match error.code.as_deref() {
        Some("10107" | "13435" | "13436") => ClientError { meaning: Doubtful, ..error },
        _ => error,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_commit_that_finds_no_primary_is_indeterminate() {
        for (code, expected) in [(10107, Doubtful), (13435, Doubtful), (13436, Doubtful), (251, Refused)] {
            let error = ClientError::numbered(ERRORS, code, "");
            assert_ne!(error.meaning, Doubtful, "{code}");
            assert_eq!(of_commit(error).meaning, expected, "{code}");
        }
    }
}
