//! Reduces the wakeup latency of the switch's thread.

use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::sys::epoll::{Epoll, EpollEvent, EpollTimeout};

/// How long to poll before sleeping. This exceeds a local node's response time but costs little CPU.
const SPIN_TIME: Duration = Duration::from_micros(60);
/// A yield that returns within this time means that no other thread wants the CPU.
const UNCONTENDED_YIELD: Duration = Duration::from_micros(4);

/// Like [`Epoll::wait`], but polls briefly before sleeping.
///
/// Waking an idle CPU takes longer than forwarding a frame, and a request and its response wake the
/// switch twice. Polling stops as soon as another thread wants the CPU.
pub(super) fn spin_then_wait(epoll: &Epoll, events: &mut [EpollEvent]) -> Result<usize, Errno> {
    let began = Instant::now();
    loop {
        let ready = epoll.wait(events, EpollTimeout::ZERO)?;
        if ready > 0 {
            return Ok(ready);
        }
        let yielded = Instant::now();
        std::thread::yield_now();
        if yielded.elapsed() > UNCONTENDED_YIELD || began.elapsed() > SPIN_TIME {
            return epoll.wait(events, EpollTimeout::NONE);
        }
    }
}

/// Enables or disables real-time scheduling for the calling thread.
///
/// This keeps delays independent of the servers' CPU load. On two busy cores, 1% of timers fire 4 ms
/// late for a normal thread, compared with less than 1 ms for a real-time thread; `nice` makes no
/// difference. It needs privileges on the host. Without them, delays are accurate only on an idle
/// machine.
pub(super) fn set_realtime(wanted: bool) {
    let (policy, priority) = if wanted { (libc::SCHED_FIFO, 1) } else { (libc::SCHED_OTHER, 0) };
    let parameters = libc::sched_param { sched_priority: priority };
    // SAFETY: the parameters outlive the call; 0 is the calling thread.
    let answer = unsafe { libc::sched_setscheduler(0, policy, &raw const parameters) };
    if answer != 0 {
        tracing::debug!(error = %std::io::Error::last_os_error(), "cannot change the switch's scheduling policy");
    }
}
