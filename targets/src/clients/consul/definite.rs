//! Which errors of Consul prove that a request had no effect.

use crate::clients::definite::ErrorClass::{Doubtful, NotHere, Refused};
use crate::clients::definite::ErrorTable;

/// The bodies of Consul's error responses.
pub(super) const ERRORS: ErrorTable = ErrorTable::new(&[
    ("No cluster leader", NotHere),
    ("node is not the leader", NotHere),
    // The server could not connect to the leader, so it forwarded nothing.
    ("rpc error getting client", NotHere),
    ("Permission denied", Refused),
    ("leadership lost", Doubtful),
    ("timed out", Doubtful),
    ("EOF", Doubtful),
]);
