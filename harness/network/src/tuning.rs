//! Kernel settings of a network namespace.

use std::path::Path;

/// The maximum TCP retransmission timeout.
///
/// By default the timeout doubles up to two minutes. After a 20 s partition, a connection could stay
/// silent for another 20 s, which would be measured as the system's recovery time. One second is the
/// kernel's minimum.
const TCP_RETRY_MS: &str = "1000";
/// At one retry per second, the default of 15 would abort a connection after about 15 s. The kernel's
/// maximum keeps it alive about as long as usual.
const TCP_RETRIES: &str = "255";

/// Sets up the network namespace of the calling thread.
///
/// Some kernels and containers lack or protect these settings, so failures are ignored and no verdict
/// may depend on them. Without the cap, the plan of a run allows more time for recovery.
pub(super) fn tune() {
    // Router solicitations and multicast reports would show up as frames on
    // links that should be silent.
    set("net/ipv6/conf/all/disable_ipv6", "1");
    set("net/ipv6/conf/default/disable_ipv6", "1");
    // Set both or neither, because either one alone is harmful.
    if set("net/ipv4/tcp_rto_max_ms", TCP_RETRY_MS) {
        set("net/ipv4/tcp_retries2", TCP_RETRIES);
    }
}

fn set(name: &str, value: &str) -> bool {
    match std::fs::write(Path::new("/proc/sys").join(name), value) {
        Ok(()) => true,
        Err(error) => {
            tracing::debug!(name, value, %error, "cannot change a network setting");
            false
        }
    }
}
