//! The answers of one operation at one address.

use std::collections::VecDeque;

use crate::record::recovery_wait::{Counts, Sighting};

/// An answer, with the times of its request in ns.
#[derive(Clone, Copy)]
pub(super) struct Answer {
    pub(super) from: u64,
    pub(super) to: u64,
    pub(super) sighting: Sighting,
}

/// The index of an address, and whether the requests are changes.
pub(super) type Side = (usize, bool);

/// The requests of one operation and kind at one address.
#[derive(Default)]
pub(super) struct Cell {
    pub(super) all: Counts,
    pub(super) at_first: Counts,
    /// `None` until the first fault.
    pub(super) before_faults: Option<Counts>,
    pub(super) recent: VecDeque<Answer>,
    pub(super) first_sent: u64,
    pub(super) last_error: Option<String>,
    /// The HTTP status of that error.
    pub(super) last_status: Option<u16>,
    pub(super) streak_before_relapse: Option<u64>,
    /// When the last request was sent that failed although its address was serving again.
    pub(super) relapsed_at: u64,
}

impl Cell {
    pub(super) fn served_once(time: u64) -> Self {
        let answer = Answer { from: time.saturating_sub(1), to: time, sighting: Sighting::Served };
        Cell {
            all: Counts::from_iter([answer.sighting]),
            recent: [answer].into(),
            first_sent: time,
            ..Cell::default()
        }
    }

    pub(super) fn since(&self, time: u64) -> impl Iterator<Item = Answer> {
        self.recent.iter().copied().filter(move |answer| answer.from >= time)
    }

    pub(super) fn before_faults(&self) -> Counts {
        self.before_faults.unwrap_or(self.all)
    }

    /// Returns the streak that it must outlast, if a failure cannot have been the tail of an outage.
    pub(super) fn streak_to_outlast(&self, healed_at: u64) -> Option<u64> {
        self.streak_before_relapse.or((self.relapsed_at > healed_at).then_some(0))
    }
}
