//! Recognizes the errors that too many clients cause.

use checkers::Event;

use super::wording::{self, Wording};
use crate::record::clients::Overload;
use crate::record::server_reports::connection_errors::names_lost_connection;

const SERVICE_UNAVAILABLE: u16 = 503;

/// Returns whether the system itself has answered a failed operation with a request for less load.
pub fn sheds_load(failure: &Event) -> bool {
    let wording = Wording::of(failure.extra.as_deref());
    wording.is_rate_limit() || wording.status() == Some(SERVICE_UNAVAILABLE)
}

/// Returns the overload that a failed operation may show. Its `latency` and its `timeout` are in ns.
pub fn overload_in(failure: &Event, latency: u64, timeout: u64) -> Option<Overload> {
    let fields = failure.extra.as_deref();
    let wording = Wording::of(fields);
    if wording.is_rate_limit() {
        return Some(Overload::RateLimit);
    }
    // A client's own timeout is often a little shorter.
    if latency >= timeout / 4 * 3 {
        return Some(Overload::Timeouts);
    }
    let is_turned_away =
        wording.status() == Some(SERVICE_UNAVAILABLE) || names_lost_connection(&wording::text(fields));
    is_turned_away.then_some(Overload::Unavailable)
}
