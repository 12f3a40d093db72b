//! Which errors of PostgreSQL prove that a request had no effect.

use crate::clients::definite::ErrorClass::{Doubtful, NotHere, Refused};
use crate::clients::definite::ErrorTable;
use crate::clients::error::ClientError;

/// SQLSTATE codes from Appendix A of the PostgreSQL manual.
///
/// An error during a statement rolls its transaction back. An error
/// is indeterminate if it can also occur during or after the commit, in PostgreSQL or in a compatible
/// server that retries internally. That covers lack of disk space or memory, timeouts, duplicate keys
/// (the server's first attempt may have inserted the row) and lost connections.
const ERRORS: ErrorTable = ErrorTable::new(&[
    ("08", Doubtful),
    // A standby refuses serializable transactions.
    ("0A000", NotHere),
    ("22", Refused),
    ("23", Doubtful),
    ("25006", NotHere),
    ("25P02", Refused),
    ("25", Doubtful),
    ("28", Refused),
    ("3D", Refused),
    ("40003", Doubtful),
    ("40", Refused),
    ("42", Refused),
    ("53300", NotHere),
    ("53", Doubtful),
    ("54", Refused),
    ("55P03", Refused),
    ("55", Doubtful),
    ("57014", Doubtful),
    ("57P01", Doubtful),
    ("57P02", Doubtful),
    ("57P03", NotHere),
]);

/// The SQLSTATE of a serialization failure, and of a deadlock.
pub(crate) const POSTGRES_CONTENTION: [&str; 2] = ["40001", "40P01"];

impl ClientError {
    /// Classifies a PostgreSQL error by its SQLSTATE.
    pub(crate) fn postgres(state: &str, message: &str) -> Self {
        let is_contention = POSTGRES_CONTENTION.contains(&state);
        let error = Self::classify(ERRORS, state, format!("{message} (SQLSTATE {state})"));
        error.with_code(state).contention_if(is_contention)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn postgres_names_contention_by_its_code_in_any_language() {
        use workloads::internal::ErrorCause::{Contention, Unserved};
        for (state, expected) in [("40001", Contention), ("40P01", Contention), ("53300", Unserved)] {
            assert_eq!(ClientError::postgres(state, "Konflikt").cause, expected, "{state}");
        }
    }

    #[test]
    fn an_error_that_can_follow_the_commit_is_indeterminate() {
        for state in ["23505", "25P04", "53100", "53200", "57014", "57P01"] {
            assert_eq!(ClientError::postgres(state, "").meaning, Doubtful, "{state}");
        }
        assert_eq!(ClientError::postgres("25006", "").meaning, NotHere);
        assert_eq!(ClientError::postgres("40001", "").meaning, Refused);
        assert_eq!(ClientError::postgres("40003", "").meaning, Doubtful);
    }
}
