//! Keeps a clock fault active only while the controller is alive.

use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::Duration;

use nix::errno::Errno;
use nix::time::{ClockId, clock_gettime};

use super::control::Control;
use super::process::Process;

/// A fault expires this long after its last renewal.
const LEASE_NS: i64 = 4_000_000_000;
const RENEW_EVERY: Duration = Duration::from_secs(1);

/// Returns the host's wall clock time, in nanoseconds since the Unix epoch.
pub fn true_ns() -> i64 {
    clock_gettime(ClockId::CLOCK_REALTIME)
        .map_or(0, |now| now.tv_sec().saturating_mul(1_000_000_000).saturating_add(now.tv_nsec()))
}

/// Returns the expiry time of a lease that starts at `now_ns`.
pub fn expiry_from(now_ns: i64) -> i64 {
    now_ns.saturating_add(LEASE_NS)
}

/// Renews a fault periodically until this is dropped or the process exits.
pub struct Lease {
    end: Option<Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl Lease {
    /// # Errors
    /// Fails if the renewal thread cannot be started.
    pub fn begin(control: Arc<Control>, process: Arc<Process>) -> Result<Lease, Errno> {
        let (end, ended) = channel();
        let thread = std::thread::Builder::new().name("clock-lease".to_owned()).spawn(move || {
            while ended.recv_timeout(RENEW_EVERY) == Err(RecvTimeoutError::Timeout) && process.is_alive() {
                control.extend(expiry_from(true_ns()));
            }
        });
        let thread = thread.map_err(|error| error.raw_os_error().map_or(Errno::EAGAIN, Errno::from_raw))?;
        Ok(Lease { end: Some(end), thread: Some(thread) })
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        drop(self.end.take());
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}
