//! When a search ends, and what then becomes of the runs under way.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use machines::interrupt::Interrupt;

use super::Hunter;

pub(super) struct Deadline<'a> {
    began: Instant,
    /// In ms since `began`. It is 0 once the result of no further run is needed.
    end_ms: AtomicU64,
    /// When the budget ends, since `began`. The search can end earlier, to leave time for shrinking.
    budget_end: Duration,
    has_failed: AtomicBool,
    /// By how much the first wait that outlasts the budget will do so.
    overrun: OnceLock<Duration>,
    user: &'a Interrupt,
}

impl<'a> Deadline<'a> {
    pub(super) fn of(hunter: &Hunter<'a>) -> Self {
        let deadline = Deadline {
            began: hunter.began,
            end_ms: AtomicU64::default(),
            budget_end: hunter.times.budget.saturating_sub(hunter.spent_before),
            has_failed: AtomicBool::default(),
            overrun: OnceLock::new(),
            user: hunter.interrupt,
        };
        deadline.update(hunter, false);
        deadline
    }

    /// Takes over what the hunt has found so far. `is_over` says that it needs no further result.
    pub(super) fn update(&self, hunter: &Hunter<'_>, is_over: bool) {
        let end_ms = if is_over { 0 } else { hunter.search_end().as_millis() as u64 };
        self.has_failed.store(hunter.hunt.has_failed(), Relaxed);
        self.end_ms.store(end_ms, Relaxed);
    }

    pub(super) fn is_reached(&self) -> bool {
        self.user.is_raised() || self.began.elapsed() >= Duration::from_millis(self.end_ms.load(Relaxed))
    }

    /// Notes that a run begins to wait for this long.
    pub(super) fn note_wait(&self, wait: Duration) {
        let end = Duration::from_millis(self.end_ms.load(Relaxed));
        if let Some(overrun) =
            self.began.elapsed().saturating_add(wait).checked_sub(end).filter(|_| self.awaits_recoveries())
        {
            self.overrun.get_or_init(|| overrun);
        }
    }

    pub(super) fn overrun(&self) -> Option<Duration> {
        self.overrun.get().copied()
    }

    /// What a run has seen by the end of the budget counts. After `--first` or Ctrl-C, the user is waiting.
    pub(super) fn is_abandoned(&self) -> bool {
        self.user.is_raised() || self.end_ms.load(Relaxed) == 0
    }

    /// Returns whether a run that outlasts the search would take only time from shrinking.
    pub(super) fn has_budget_left(&self) -> bool {
        !self.is_abandoned() && self.began.elapsed() < self.budget_end
    }

    /// A hunt that may still pass must see each system recover.
    pub(super) fn awaits_recoveries(&self) -> bool {
        !self.is_abandoned() && !self.has_failed.load(Relaxed)
    }
}
