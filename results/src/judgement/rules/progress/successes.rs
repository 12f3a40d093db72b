//! Collects the successful operations of the load phase.

use std::collections::BTreeMap;
use std::ops::Range;

use checkers::{History, OpStatus, Operation};

use crate::evidence::measure::{ProgressMeasure, ProgressRules};
use crate::record::nemesis::events::phase;
use crate::record::nemesis::{NemesisLog, plain};
use crate::text::shorten;

/// Bounds memory use, because errors that contain a number may all be distinct.
const MAX_ERROR_KINDS: usize = 1024;
const MAX_ERROR_CHARS: usize = 160;

/// An operation that ended `ok`. Times are in ns.
pub(super) struct Success {
    pub(super) invoked: u64,
    pub(super) completed: u64,
    pub(super) is_change: bool,
    /// Whether this is a change, or its equivalent in a workload without changes.
    pub(super) is_progress: bool,
}

fn is_attempt(rules: &ProgressRules, operation: &Operation<'_>) -> bool {
    rules.is_attempt(operation.invocation.f.as_str(), || operation.invocation.value.to_value())
}

/// The load phase of a run.
pub(super) struct Load {
    /// Sorted by invocation time.
    pub(super) successes: Vec<Success>,
    /// The time of the last invocation or completion of the load, in ns.
    pub(super) end: u64,
    pub(super) positions: Range<usize>,
    rules: ProgressRules,
    attempts: usize,
}

impl Load {
    pub(super) fn of(history: &History, log: &NemesisLog) -> Option<Self> {
        let mut phases = log.phases.iter().skip_while(|phase| phase.name != phase::LOAD);
        let begin = phases.next()?;
        let positions = begin.position..phases.next().map_or(history.len(), |phase| phase.position);
        let rules = ProgressRules::of(history, log);
        let measure = rules.measure;
        let (mut successes, mut attempts, mut end) = (Vec::new(), 0, begin.time);
        for operation in history.operations().filter(|operation| positions.contains(&operation.call)) {
            let last = operation.completion_event().unwrap_or(operation.invocation);
            end = end.max(last.time);
            // Rejecting a request for a held lock is correct, and is the usual response under
            // contention.
            let is_contended = measure == ProgressMeasure::Grants && operation.status() == OpStatus::Fail;
            attempts += usize::from(!is_contended && is_attempt(&rules, &operation));
            if operation.status() != OpStatus::Ok {
                continue;
            }
            let is_progress = rules.is_progress(last.f.as_str(), || last.value.to_value());
            let is_change = is_progress && measure != ProgressMeasure::Leaders;
            let (invoked, completed) = (operation.invocation.time, last.time);
            successes.push(Success { invoked, completed, is_change, is_progress });
        }
        Some(Load { successes, end, positions, rules, attempts })
    }

    /// Returns the term that messages use for an operation that counts as progress.
    pub(super) fn noun(&self) -> &'static str {
        match self.rules.measure {
            ProgressMeasure::Changes => "change",
            ProgressMeasure::Grants => "lock request",
            ProgressMeasure::Leaders => "leader lookup",
        }
    }

    pub(super) fn progress(&self) -> impl DoubleEndedIterator<Item = &Success> {
        self.successes.iter().filter(|success| success.is_progress)
    }

    /// Returns the number of successful attempts at progress and the total number of attempts.
    pub(super) fn success_ratio(&self) -> (usize, usize) {
        (self.progress().count(), self.attempts)
    }

    /// Returns the successes that began and ended within `span`. Others may have taken effect outside
    /// it.
    pub(super) fn within(&self, span: Range<u64>) -> impl Iterator<Item = &Success> {
        let Range { start, end } = span;
        let later = &self.successes[self.successes.partition_point(|success| success.invoked < start)..];
        later
            .iter()
            .take_while(move |success| success.invoked < end)
            .filter(move |success| success.completed < end)
    }

    /// Returns the most frequent error among the attempts at progress.
    pub(super) fn most_frequent_error(&self, history: &History) -> Option<String> {
        let mut counts: BTreeMap<String, usize> = BTreeMap::new();
        let attempts = history.operations().filter(|operation| {
            self.positions.contains(&operation.call) && is_attempt(&self.rules, operation)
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
