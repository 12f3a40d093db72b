//! How soon a thread runs when there is something to do.

use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::sys::epoll::{Epoll, EpollEvent, EpollTimeout};

/// How long a thread looks out for more after it has had something to do: longer than a node on the same
/// machine takes to answer, and so short that nobody misses it.
const SPIN_TIME: Duration = Duration::from_micros(60);
/// Whoever offers the processor to others and has it back within this time was alone on it.
const UNCONTENDED_YIELD: Duration = Duration::from_micros(4);

/// Waits for events as [`Epoll::wait`] does, but does not sleep at once.
///
/// A processor that has gone to sleep takes longer to wake up than a frame takes to be carried, and a
/// request with its answer wakes the switch twice. So the thread stays awake for a moment, unless
/// somebody else wants the processor.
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

/// Has the calling thread run at once when it is woken, whatever else the machine
/// is busy with; or in its turn again, as all threads do.
///
/// A frame is to be late by what was asked for, not by what the nodes compute
/// meanwhile. On two busy cores, an alarm for an ordinary thread is 4 ms late once
/// in a hundred times, and less than 1 ms for one like this; a higher share of
/// processor time (`nice`) changes nothing. It takes privilege in the machine
/// itself; without it, thread and delays are as punctual as the machine is idle.
pub(super) fn set_realtime(wanted: bool) {
    let (policy, priority) = if wanted { (libc::SCHED_FIFO, 1) } else { (libc::SCHED_OTHER, 0) };
    let parameters = libc::sched_param { sched_priority: priority };
    // SAFETY: the parameters outlive the call; 0 is the calling thread.
    let answer = unsafe { libc::sched_setscheduler(0, policy, &raw const parameters) };
    if answer != 0 {
        tracing::debug!(error = %std::io::Error::last_os_error(), "the switch runs in its turn");
    }
}
