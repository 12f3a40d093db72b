//! A clock and an alarm for one moment, as a descriptor to wait for.

use std::os::fd::{AsFd, BorrowedFd};

use nix::sys::time::TimeSpec;
use nix::sys::timerfd::{ClockId, Expiration, TimerFd, TimerFlags, TimerSetTimeFlags};

use super::outcome::Nanos;

const SECOND: Nanos = 1_000_000_000;

/// Readable from the moment that was set.
///
/// A timer of the kernel's own: the time limit of `epoll_wait` counts whole
/// milliseconds.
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

    /// Sets the alarm, unless it is set to that moment already. Without a moment
    /// an alarm that was set stays: waking for nothing does no harm.
    pub(crate) fn set(&mut self, moment: Option<Nanos>) {
        let Some(moment) = moment.filter(|_| self.set_to != moment) else { return };
        // Zero would switch it off.
        let time = TimeSpec::new((moment / SECOND) as i64, (moment % SECOND).max(1) as i64);
        let set = self.timer.set(Expiration::OneShot(time), TimerSetTimeFlags::TFD_TIMER_ABSTIME);
        // Refused only for times that are none, and those are not asked for.
        debug_assert_eq!(set, Ok(()));
        self.set_to = Some(moment);
    }

    /// Takes notice of an alarm, so that it is not readable any more.
    pub(crate) fn acknowledge(&mut self) {
        // It is non-blocking: asked too early, it says so, and will come again.
        let _ = self.timer.wait();
        self.set_to = None;
    }
}

impl AsFd for Timer {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.timer.as_fd()
    }
}

/// The time by the clock that alarms are set by.
pub(crate) fn now() -> Nanos {
    let now = nix::time::clock_gettime(nix::time::ClockId::CLOCK_MONOTONIC);
    // The clock is always there.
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
    fn an_alarm_rings_when_it_is_time_and_once() {
        let mut timer = Timer::new().unwrap();
        assert!(!fires(&timer, PollTimeout::ZERO));
        let moment = now() + 5_000_000;
        timer.set(Some(moment));
        assert!(fires(&timer, PollTimeout::NONE));
        assert!(now() >= moment);
        timer.acknowledge();
        assert!(!fires(&timer, PollTimeout::ZERO));
        // A moment that has passed is now.
        timer.set(Some(1));
        assert!(fires(&timer, PollTimeout::NONE));
    }
}
