//! The operations of the load phase that succeeded, and which of them show a working system.

use std::collections::BTreeMap;
use std::ops::Range;

use checkers::{Fate, History, Operation};

use crate::nemesis::{NemesisLog, plain};
use crate::text::shorten;

/// Errors that contain a number would otherwise fill the memory.
const MAX_ERROR_KINDS: usize = 1024;
const MAX_ERROR_CHARS: usize = 160;

/// An operation that ended `ok`. Times are in ns.
pub(super) struct Success {
    pub(super) invoked: u64,
    pub(super) completed: u64,
    pub(super) is_change: bool,
    /// A change, or what replaces it in a workload without changes.
    pub(super) is_progress: bool,
}

/// Which operations show that the system works.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Measure {
    Changes,
    /// A `write` goes to the guarded resource, and a `release` can succeed without a server.
    Grants,
    /// A node answers even when it is alone, so the answer must name a leader.
    Leaders,
}

impl Measure {
    fn of(history: &History) -> Self {
        match (history.f_number("acquire"), history.f_number("leader")) {
            (Some(_), _) => Measure::Grants,
            (None, Some(_)) => Measure::Leaders,
            (None, None) => Measure::Changes,
        }
    }

    fn applies_to(self, operation: &Operation<'_>) -> bool {
        match (self, operation.invocation.f.as_str()) {
            (Measure::Grants, f) => matches!(f, "acquire" | "renew"),
            (Measure::Leaders, _) => true,
            (Measure::Changes, "read" | "final-read" | "watch") => false,
            (Measure::Changes, "txn") => {
                let steps = operation.invocation.value.as_list().into_iter().flatten();
                steps.filter_map(|step| step.as_triple()?.0.as_str()).any(|f| f != "r")
            }
            (Measure::Changes, _) => true,
        }
    }
}

/// The load phase of a run.
pub(super) struct Load {
    /// In the order of their invocations.
    pub(super) successes: Vec<Success>,
    /// When the last operation of the load was invoked or completed, ns.
    pub(super) end: u64,
    positions: Range<usize>,
    measure: Measure,
    attempts: usize,
}

impl Load {
    pub(super) fn of(history: &History, log: &NemesisLog) -> Option<Self> {
        let mut phases = log.phases.iter().skip_while(|phase| phase.name != "load");
        let begin = phases.next()?;
        let positions = begin.position..phases.next().map_or(history.len(), |phase| phase.position);
        let measure = Measure::of(history);
        let (mut successes, mut attempts, mut end) = (Vec::new(), 0, begin.time);
        for operation in history.operations().filter(|operation| positions.contains(&operation.call)) {
            let counts = measure.applies_to(&operation);
            let last = operation.completion_event().unwrap_or(operation.invocation);
            end = end.max(last.time);
            // Refusing a lock that is held is correct service, and the usual answer among many clients.
            let is_contended = measure == Measure::Grants && operation.fate() == Fate::Fail;
            attempts += usize::from(counts && !is_contended);
            if operation.fate() != Fate::Ok {
                continue;
            }
            let is_empty = match last.f.as_str() {
                "dequeue" => last.value.is_nil(),
                "leader" => last.value.get("leader").unwrap_or(last.value).is_nil(),
                _ => false,
            };
            let is_progress = counts && !is_empty;
            let is_change = is_progress && measure != Measure::Leaders;
            let (invoked, completed) = (operation.invocation.time, last.time);
            successes.push(Success { invoked, completed, is_change, is_progress });
        }
        Some(Load { successes, end, positions, measure, attempts })
    }

    /// What messages call an operation that counts as progress.
    pub(super) fn noun(&self) -> &'static str {
        match self.measure {
            Measure::Changes => "change",
            Measure::Grants => "lock request",
            Measure::Leaders => "leader lookup",
        }
    }

    pub(super) fn progress(&self) -> impl DoubleEndedIterator<Item = &Success> {
        self.successes.iter().filter(|success| success.is_progress)
    }

    /// How many attempts at progress succeeded, and how many there were.
    pub(super) fn success_ratio(&self) -> (usize, usize) {
        (self.progress().count(), self.attempts)
    }

    /// The successes that began and ended in this time. Any other may have taken effect outside it.
    pub(super) fn within(&self, span: Range<u64>) -> impl Iterator<Item = &Success> {
        let Range { start, end } = span;
        let later = &self.successes[self.successes.partition_point(|success| success.invoked < start)..];
        later
            .iter()
            .take_while(move |success| success.invoked < end)
            .filter(move |success| success.completed < end)
    }

    /// The error with which attempts at progress ended most often.
    pub(super) fn most_frequent_error(&self, history: &History) -> Option<String> {
        let mut counts: BTreeMap<String, usize> = BTreeMap::new();
        let attempts = history.operations().filter(|operation| {
            self.positions.contains(&operation.call) && self.measure.applies_to(operation)
        });
        for error in attempts.filter_map(|operation| operation.completion_event()?.error()) {
            let error = shorten(&plain(error), MAX_ERROR_CHARS);
            if counts.len() < MAX_ERROR_KINDS || counts.contains_key(&error) {
                *counts.entry(error).or_default() += 1;
            }
        }
        counts.into_iter().max_by_key(|(_, count)| *count).map(|(error, _)| error)
    }
}
