//! Which errors of NATS prove that a request had no effect.

use crate::clients::definite::ErrorClass::{Doubtful, NotHere, Refused};
use crate::clients::definite::ErrorTable;

/// The values of `err_code` in JetStream's answers.
pub(super) const ERRORS: ErrorTable = ErrorTable::new(&[
    // The last sequence number is not the expected one.
    ("10071:", Refused),
    ("10164:", Refused),
    // This server does not know the stream.
    ("10059:", NotHere),
    // JetStream is temporarily unavailable.
    ("10008:", Doubtful),
]);
