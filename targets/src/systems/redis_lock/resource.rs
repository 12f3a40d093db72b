//! The protected resource. It is part of the harness, where no fault affects it, so the verdict reflects
//! only the lock.
//!
//! It also issues the fencing tokens, because the lock servers are independent and volatile and so
//! cannot keep a monotonic counter. A client takes a token after acquiring the lock. The token is valid
//! if the lease has not expired by then.

use std::sync::atomic::{AtomicI64, Ordering::SeqCst};

#[derive(Debug, Default)]
pub(super) struct Resource {
    last_issued: AtomicI64,
    newest_seen: AtomicI64,
}

impl Resource {
    pub(super) fn issue_token(&self) -> i64 {
        self.last_issued.fetch_add(1, SeqCst) + 1
    }

    /// Records the token of a write and returns whether no earlier write had a newer one.
    pub(super) fn admit(&self, token: i64) -> bool {
        self.newest_seen.fetch_max(token, SeqCst) <= token
    }
}
