//! Which fault strikes at which point next. It leaves out the trials that cannot differ from an earlier one.

use std::collections::VecDeque;
use std::time::Duration;

use calls::{CallPoint, Stage};

use super::kinds::{Attempt, Chosen, Kind, Selection, moment};
use super::points::{Found, MAX_POINTS};

/// A reconnection fails at each of at most so many calls of its handshake.
const MAX_HANDSHAKE: u64 = 8;
/// A driver that has waited out a lasting fault will do so again, so later ones last only this part of their bound.
const SHORTER_BY: u32 = 10;

/// What a fault has led to within its block.
#[derive(Clone, Default)]
pub(super) struct Strike {
    pub(super) callee: String,
    /// Whether the call could get an error of its protocol, which depends on how it was sent in this trial.
    pub(super) has_error_answer: bool,
    /// Whether the caller has made a further call.
    pub(super) has_later_calls: bool,
    /// The number of handshakes with which those calls began.
    pub(super) handshakes: u64,
    /// Whether the block was still waiting when the fault reached its bound.
    pub(super) was_waited_out: bool,
    /// Whether the fault has reset a further connection. The call that met this is not listed.
    pub(super) has_second_reset: bool,
    /// Whether an error has left the block.
    pub(super) has_error: bool,
}

pub(super) struct Tried {
    pub(super) attempt: Attempt,
    /// `None` if the block did not reach the point.
    pub(super) strike: Option<Strike>,
}

impl Tried {
    /// Returns whether it has struck, and has done more than to end one connection if its kind should.
    pub(super) fn has_whole_effect(&self) -> bool {
        self.strike.as_ref().is_some_and(|strike| match self.attempt.kind {
            Kind::Reconnect => strike.has_second_reset,
            Kind::Error => strike.has_error_answer,
            Kind::Reset | Kind::Cut | Kind::Outage | Kind::Late => true,
        })
    }
}

#[derive(Default)]
pub(super) struct Agenda {
    pub(super) selection: Selection,
    /// Takes the place of all points.
    pub(super) chosen: Option<Chosen>,
    /// What all trials without a fault have found.
    pub(super) known: Found,
    /// For each kind, the number of points that it has had.
    done: [usize; Kind::ALL.len()],
    due: VecDeque<Attempt>,
    pub(super) tried: Vec<Tried>,
    /// The number of trials that could not differ.
    pub(super) skipped: usize,
}

impl Agenda {
    pub(super) fn new(mut selection: Selection, chosen: Option<Chosen>) -> Self {
        if let Some(chosen) = &chosen {
            selection.kinds = vec![chosen.kind];
        }
        Agenda { selection, chosen, ..Agenda::default() }
    }

    pub(super) fn learn(&mut self, mut found: Found) {
        if let Some(chosen) = &self.chosen {
            found.points = vec![chosen.point.clone()];
        }
        if self.known.points.len() < MAX_POINTS {
            self.known.extend(found);
        }
    }

    /// Returns the points that the first kind has not had.
    pub(super) fn untried(&self) -> &[CallPoint] {
        &self.known.points[self.done[self.selection.kinds[0] as usize]..]
    }

    /// Returns the lasting kinds that a failure under an earlier kind has left out.
    pub(super) fn omitted_after(&self, failed: Kind) -> Vec<Kind> {
        let is_omitted = |kind: &Kind| *kind > failed && kind.usual_bound().is_some();
        Vec::from_iter(self.selection.kinds.iter().copied().filter(is_omitted))
    }

    pub(super) fn note(&mut self, tried: Tried) {
        // A block that has not got this far in a handshake gets no further.
        if tried.attempt.kind == Kind::Reconnect && !tried.has_whole_effect() {
            self.due.clear();
        }
        self.tried.push(tried);
    }

    /// Takes the latest trial back, so that it comes next.
    pub(super) fn repeat(&mut self) {
        if let Some(tried) = self.tried.pop() {
            self.due.push_front(tried.attempt);
        }
    }

    /// Once the test has failed under the kind `failed`, the lasting faults would only delay the result.
    pub(super) fn next(&mut self, failed: Option<Kind>) -> Option<Attempt> {
        let omitted = failed.map(|kind| self.omitted_after(kind)).unwrap_or_default();
        while self.due.is_empty() {
            let count = self.known.points.len().min(MAX_POINTS);
            let is_open = |kind: &Kind| self.done[*kind as usize] < count && !omitted.contains(kind);
            let kind = self.selection.kinds.iter().copied().find(is_open)?;
            let point = self.known.points[self.done[kind as usize]].clone();
            self.done[kind as usize] += 1;
            self.plan(kind, &point);
        }
        self.due.pop_front()
    }

    fn plan(&mut self, kind: Kind, point: &CallPoint) {
        let is_forced = self.chosen.is_some();
        if !is_forced && !self.suits(kind, point) {
            return;
        }
        if !is_forced && self.cannot_differ(kind, point) {
            self.skipped += 1;
            return;
        }
        let handshakes = if kind == Kind::Reconnect { self.untried_handshakes(point) } else { 0 };
        let bound = self.bound(kind, point);
        let attempts =
            (0..=handshakes).map(|passing| Attempt { kind, point: moment(kind, point), passing, bound });
        self.due.extend(attempts);
    }

    fn suits(&self, kind: Kind, point: &CallPoint) -> bool {
        let has_missed = self.reset_at(point).is_some_and(|tried| tried.strike.is_none());
        match kind {
            _ if has_missed => false,
            Kind::Reset | Kind::Reconnect | Kind::Outage => true,
            Kind::Error => self.known.with_errors.contains(point),
            Kind::Cut | Kind::Late => point.stage != Stage::Before,
        }
    }

    fn cannot_differ(&self, kind: Kind, point: &CallPoint) -> bool {
        let is_like_before = !self.selection.is_bare && self.known.after_reads.contains(point);
        let has_given_up = self.strike_at(point).is_some_and(|strike| !strike.has_later_calls);
        match kind {
            Kind::Reset => is_like_before,
            Kind::Reconnect | Kind::Outage => is_like_before || has_given_up,
            Kind::Error | Kind::Cut | Kind::Late => false,
        }
    }

    fn reset_at(&self, point: &CallPoint) -> Option<&Tried> {
        self.tried.iter().find(|tried| tried.attempt.kind == Kind::Reset && tried.attempt.point == *point)
    }

    fn strike_at(&self, point: &CallPoint) -> Option<&Strike> {
        self.reset_at(point)?.strike.as_ref()
    }

    /// A driver opens all connections to a server alike, so one point is enough for the later calls of a handshake.
    fn untried_handshakes(&self, point: &CallPoint) -> u64 {
        let strike = self.strike_at(point);
        let is_of_callee = |tried: &Tried| {
            tried.strike.as_ref().is_some_and(|other| strike.is_none_or(|it| it.callee == other.callee))
        };
        match strike {
            _ if self.tried.iter().any(|tried| tried.attempt.passing > 0 && is_of_callee(tried)) => 0,
            Some(strike) => strike.handshakes.min(MAX_HANDSHAKE),
            None => MAX_HANDSHAKE,
        }
    }

    fn bound(&self, kind: Kind, point: &CallPoint) -> Option<Duration> {
        let usual = kind.usual_bound()?;
        // Retries belong to a driver, but a timeout can belong to one call.
        let is_alike = |other: &Attempt| {
            other.kind == kind
                && other.point.callee == point.callee
                && (kind == Kind::Outage || other.point.name == point.name)
        };
        let is_known = self.waited_out().any(is_alike);
        Some(self.selection.bound(kind).unwrap_or(if is_known { usual / SHORTER_BY } else { usual }))
    }

    pub(super) fn waited_out(&self) -> impl Iterator<Item = &Attempt> {
        let is_waited_out = |tried: &&Tried| tried.strike.as_ref().is_some_and(|it| it.was_waited_out);
        self.tried.iter().filter(is_waited_out).map(|tried| &tried.attempt)
    }

    pub(super) fn struck(&self) -> impl DoubleEndedIterator<Item = &Attempt> {
        self.tried.iter().filter(|tried| tried.strike.is_some()).map(|tried| &tried.attempt)
    }

    /// Returns the number of calls that should have had an error, and could get none.
    pub(super) fn calls_without_error(&self) -> usize {
        if !self.selection.kinds.contains(&Kind::Error) {
            return 0;
        }
        let is_call =
            |point: &&CallPoint| point.stage == Stage::Before && !self.known.of_sessions.contains(point);
        let was_made = |point: &&CallPoint| self.struck().any(|attempt| attempt.point == **point);
        let calls = self.known.points.iter().filter(is_call).filter(was_made);
        let never = calls.filter(|point| !self.known.with_errors.contains(point)).count();
        let errors = self.tried.iter().filter(|it| it.attempt.kind == Kind::Error && it.strike.is_some());
        never + errors.filter(|it| !it.has_whole_effect()).count()
    }

    /// Returns the points that no fault has struck. An answer without a length is never cut, which says nothing new.
    pub(super) fn unreached(&self) -> Vec<CallPoint> {
        let mut points = Vec::new();
        for Attempt { kind, point, .. } in self.tried.iter().map(|tried| &tried.attempt) {
            let is_new = *kind != Kind::Cut && !points.contains(point);
            if is_new && !self.struck().any(|struck| struck.point == *point) {
                points.push(point.clone());
            }
        }
        points
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the trials for a read and a write, if each fault leads to this.
    fn trials(faults: &str, strike: &Strike) -> Vec<Attempt> {
        let texts = ["before:call(GET)", "after:call(GET)", "before:call(SET)", "after:call(SET)"];
        let points = Vec::from_iter(texts.map(|text| text.parse::<CallPoint>().unwrap()));
        let mut agenda = Agenda::new(Selection::parse(faults).unwrap(), None);
        let after_reads = vec![points[1].clone()];
        let with_errors = vec![points[2].clone()];
        agenda.learn(Found { after_reads, with_errors, points, ..Found::default() });
        while let Some(attempt) = agenda.next(None) {
            agenda.note(Tried { attempt, strike: Some(strike.clone()) });
        }
        Vec::from_iter(agenda.tried.into_iter().map(|tried| tried.attempt))
    }

    #[test]
    fn a_block_that_gives_up_at_once_gets_no_second_fault() {
        let names = Vec::from_iter(trials("all", &Strike::default()).iter().map(Attempt::to_string));
        let expected = [
            "before:call(GET)",
            "before:call(SET)",
            "after:call(SET)",
            "error before:call(SET)",
            "cut during:call(GET)",
            "cut during:call(SET)",
            "late after:call(GET)",
            "late after:call(SET)",
        ];
        assert_eq!(names, expected);
    }

    #[test]
    fn a_reconnection_fails_at_each_call_of_one_handshake() {
        let retry =
            Strike { has_later_calls: true, has_second_reset: true, handshakes: 2, ..Strike::default() };
        let mut trials = trials("reset,reconnect", &retry);
        trials.retain(|attempt| attempt.kind == Kind::Reconnect);
        assert_eq!(Vec::from_iter(trials.iter().map(|attempt| attempt.passing)), [0, 1, 2, 0, 0]);
    }

    #[test]
    fn only_a_bound_that_the_test_has_not_set_becomes_shorter() {
        let endless = Strike { has_later_calls: true, was_waited_out: true, ..Strike::default() };
        for (faults, expected) in [("outage", [35_000, 3500, 3500]), ("outage=2s", [2000; 3])] {
            let bounds = trials(faults, &endless).into_iter().map(|it| it.bound.unwrap().as_millis());
            assert_eq!(Vec::from_iter(bounds), expected);
        }
    }
}
