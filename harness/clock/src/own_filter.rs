//! The seccomp filter that the harness itself gives to servers.

use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

/// How many more filters than the harness a server may have.
pub(crate) static HARMLESS_FILTERS: AtomicU32 = AtomicU32::new(0);

/// Declares that this process starts its servers with one more seccomp filter, which allows the calls that clock
/// faults inject. Without root, filters can be counted but not read.
pub fn trust_own_filter() {
    HARMLESS_FILTERS.store(1, Relaxed);
}
