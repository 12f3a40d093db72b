//! What a connection remembers between the dequeues of [`queue`](super::queue).

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

/// The state of the consumer on one connection.
pub(super) struct Consumer {
    pub(super) name: String,
    /// For each key, the list element or the ID of the stream entry that was delivered last.
    pub(super) unacknowledged: BTreeMap<String, String>,
}

impl Consumer {
    pub(super) fn new() -> Self {
        static CREATED: AtomicU64 = AtomicU64::new(0);
        Consumer {
            name: format!("c{}", CREATED.fetch_add(1, Ordering::Relaxed)),
            unacknowledged: BTreeMap::new(),
        }
    }
}
