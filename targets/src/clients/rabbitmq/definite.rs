//! Which errors of RabbitMQ prove that a request had no effect.

use crate::clients::definite::ErrorClass::{Doubtful, Refused};
use crate::clients::definite::ErrorTable;

/// The reply codes with which an AMQP server closes a channel or a connection.
pub(super) const ERRORS: ErrorTable = ErrorTable::new(&[
    ("403:", Refused),
    // The queue's node is down, the server shuts down, or a request to the queue failed.
    ("404:", Doubtful),
    ("320:", Doubtful),
    ("541:", Doubtful),
]);
