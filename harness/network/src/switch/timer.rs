//! A monotonic clock and a pollable one-shot timer.

use std::os::fd::{AsFd, BorrowedFd};

use nix::sys::time::TimeSpec;
use nix::sys::timerfd::{ClockId, Expiration, TimerFd, TimerFlags, TimerSetTimeFlags};

use super::outcome::Nanos;

const SECOND: Nanos = 1_000_000_000;

/// A descriptor that becomes readable at a set time.
///
/// This uses a timerfd because the timeout of `epoll_wait` has only millisecond resolution.
#[derive(Debug)]
pub(crate) struct Timer {
    timer: TimerFd,
    set_to: Option<Nanos>,
}

impl Timer {
    pub(crate) fn new() -> nix::Result<Self> {
        let flags = TimerFlags::TFD_CLOEXEC | TimerFlags::TFD_NONBLOCK;
        Ok(Self { timer: TimerFd::new(ClockId::CLOCK_MONOTONIC, flags)?, set_to: None })
    }

    /// Arms the timer unless it is already set to that time. `None` leaves it unchanged, since a
    /// spurious wakeup is harmless.
    pub(crate) fn set(&mut self, moment: Option<Nanos>) {
        let Some(moment) = moment.filter(|_| self.set_to != moment) else { return };
        // Zero would disarm the timer.
        let time = TimeSpec::new((moment / SECOND) as i64, (moment % SECOND).max(1) as i64);
        let set = self.timer.set(Expiration::OneShot(time), TimerSetTimeFlags::TFD_TIMER_ABSTIME);
        // This fails only for an invalid time.
        debug_assert_eq!(set, Ok(()));
        self.set_to = Some(moment);
    }

    /// Acknowledges an expiry, so that the descriptor is no longer readable.
    pub(crate) fn acknowledge(&mut self) {
        // The read does not block. If it comes too early, the timer still fires later.
        let _ = self.timer.wait();
        self.set_to = None;
    }
}

impl AsFd for Timer {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.timer.as_fd()
    }
}

/// Returns the current time on the timer's clock.
pub(crate) fn now() -> Nanos {
    let now = nix::time::clock_gettime(nix::time::ClockId::CLOCK_MONOTONIC);
    // The monotonic clock is always available.
    now.map_or(0, |now| now.tv_sec() as Nanos * SECOND + now.tv_nsec() as Nanos)
}

#[cfg(test)]
mod tests {
    use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

    use super::*;

    fn fires(timer: &Timer, limit: PollTimeout) -> bool {
        poll(&mut [PollFd::new(timer.as_fd(), PollFlags::POLLIN)], limit) == Ok(1)
    }

    #[test]
    fn timer_fires_once_at_its_deadline() {
        let mut timer = Timer::new().unwrap();
        assert!(!fires(&timer, PollTimeout::ZERO));
        let moment = now() + 5_000_000;
        timer.set(Some(moment));
        assert!(fires(&timer, PollTimeout::NONE));
        assert!(now() >= moment);
        timer.acknowledge();
        assert!(!fires(&timer, PollTimeout::ZERO));
        // A deadline in the past fires immediately.
        timer.set(Some(1));
        assert!(fires(&timer, PollTimeout::NONE));
    }
}
