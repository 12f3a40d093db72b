//! The calls that have been made since one of the user's tests began.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{MutexGuard, PoisonError};

use calls::{Caught, Ends, Order};

use super::FaultRunner;

/// Further calls are only counted.
const MAX_CALLS: usize = 20_000;

#[derive(Default)]
pub(crate) struct Journal {
    /// Those that different agents have seen are in order only from one mark to the next.
    pub(crate) calls: Vec<Caught>,
    /// For each link that has been used, the number of the mark after its latest use.
    last_uses: BTreeMap<Ends, u64>,
    latest: Mark,
    /// The ends that have made a call since the run began, also before this test.
    pub(crate) callers: BTreeSet<String>,
}

/// A moment in a journal.
#[derive(Clone, Copy, Default)]
pub(crate) struct Mark {
    pub(crate) number: u64,
    /// The numbers of calls before it that are listed, and that are not.
    pub(crate) calls: usize,
    pub(crate) omitted: u64,
}

impl Journal {
    pub(crate) fn since(&self, mark: Mark) -> &[Caught] {
        self.calls.get(mark.calls..).unwrap_or_default()
    }

    pub(crate) fn used_since(&self, mark: Mark) -> impl Iterator<Item = &Ends> {
        self.last_uses.iter().filter(move |(_, last)| **last > mark.number).map(|(ends, _)| ends)
    }
}

impl FaultRunner {
    pub(crate) fn journal(&self) -> MutexGuard<'_, Journal> {
        self.call_points.journal.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Brings the journal up to date.
    pub(crate) async fn mark_journal(&self) -> Mark {
        let report = self.order(Order::TakeTrace).await;
        let mut journal = self.journal();
        let number = journal.latest.number + 1;
        let room = MAX_CALLS - journal.calls.len();
        let omitted =
            journal.latest.omitted + report.omitted + report.trace.len().saturating_sub(room) as u64;
        journal.calls.extend(report.trace.into_iter().take(room));
        journal.callers.extend(report.used.iter().map(|ends| ends.caller.clone()));
        journal.last_uses.extend(report.used.into_iter().map(|ends| (ends, number)));
        journal.latest = Mark { number, calls: journal.calls.len(), omitted };
        journal.latest
    }

    pub(crate) async fn clear_journal(&self) {
        self.mark_journal().await;
        let mut journal = self.journal();
        let callers = std::mem::take(&mut journal.callers);
        *journal = Journal { callers, ..Journal::default() };
    }
}
