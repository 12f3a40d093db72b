//! What a test is told about its sweep.

use std::collections::BTreeSet;
use std::fmt::Display;

use calls::{CallPoint, Stage};
use results::text::shorten;

use super::VARIABLE;
use super::agenda::Tried;
use super::kinds::{Attempt, Kind};
use super::points::verb_of;
use super::sweep::{Ending, Struck, Sweep, Unprovoked};
use crate::engine::flags::shell::quote;
use crate::engine::test_link::protocol::Spelling;

const RESET: &str = "let each trial begin with fresh data and caches";
const SWITCHED_OFF: &str =
    "that fault may have switched the code off, as with a lock that stays or a cache that is given up";
const MAX_NAMED: usize = 5;
const MAX_MESSAGE_CHARS: usize = 200;

fn named(items: &[impl Display]) -> String {
    let first = Vec::from_iter(items.iter().take(MAX_NAMED).map(|item| format!("`{item}`"))).join(", ");
    match items.len().saturating_sub(MAX_NAMED) {
        0 => first,
        others => format!("{first} and {others} more"),
    }
}

fn counted(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

impl Ending {
    fn summary(&self) -> String {
        match self {
            Ending::Passed => String::new(),
            Ending::Failed { message, .. } => {
                shorten(message.trim().lines().next().unwrap_or("the test failed"), MAX_MESSAGE_CHARS)
            }
            Ending::Hung(limit) => format!(
                "the test hung for {} s; to allow more, put --op-timeout=1m into the option `args`",
                limit.as_secs()
            ),
        }
    }

    fn is_like(&self, other: &Ending) -> bool {
        matches!((self, other), (Ending::Failed { line, .. }, Ending::Failed { line: other, .. }) if line == other)
    }
}

impl Struck {
    /// Returns the lines below its point.
    fn details(&self) -> Vec<String> {
        let effect = self.attempt.kind.effect().map(|effect| format!("    the fault: {effect}"));
        let mut lines = Vec::from_iter(effect);
        lines.push(format!("    repeat it with {VARIABLE}={}", quote(&self.attempt.to_string())));
        if let Some(error) = self.trial.error.as_deref().and_then(|error| error.lines().next()) {
            lines.push(format!("    the block ended with {}", shorten(error, MAX_MESSAGE_CHARS)));
        }
        lines
    }
}

impl Sweep {
    /// Names the writes of the first trial that no later one has made, unless only their names have changed.
    pub(in crate::engine::run::driven) fn missed_writes(&self) -> Option<String> {
        let unreached = self.agenda.unreached();
        let mut missed = self.first.writes.clone();
        missed.retain(|point| unreached.contains(point) && !self.is_renamed(point));
        missed.first()?;
        Some(match &self.switched_off_by {
            Some(attempt) => format!(
                "no trial after `{attempt}` reached {}, which may write; {SWITCHED_OFF}",
                named(&missed)
            ),
            None => format!("only the first trial reached {}, which may write; {RESET}", named(&missed)),
        })
    }

    /// A name that holds a value differs in every trial, while another statement keeps its name.
    fn is_renamed(&self, write: &CallPoint) -> bool {
        let verb = verb_of(&write.name);
        self.new_names.iter().any(|(name, trials)| verb_of(name) == verb && *trials == 1)
    }

    /// Returns the lines on the failures that the faults have caused.
    pub(in crate::engine::run::driven) fn findings(&self) -> Vec<String> {
        [self.failed_trials(), self.lasting_damage(), self.widening()].concat()
    }

    /// Explains a failure under faults that the test has not named. Only its author knows what an error may leave undone.
    fn widening(&self) -> Vec<String> {
        if !self.is_widened || self.blamed().is_none() {
            return Vec::new();
        }
        let mut lines = vec![
            "the driver or your code absorbed every reset, so the other faults were tried too".to_owned(),
        ];
        let has_failed_after_error = |struck: &Struck| {
            struck.trial.error.is_some()
                && matches!(struck.trial.ending, Ending::Failed { is_crash: false, .. })
        };
        if self.failures.iter().any(has_failed_after_error) {
            let Spelling { succeeded, resets_only } = &self.spelling;
            lines.push(format!(
                "the test failed after an error had ended its block, so either data was lost or the test demands too \
                 much; in the second case, demand the block's work only if `{succeeded}`, or try resets alone with \
                 `{resets_only}`"
            ));
        }
        lines
    }

    /// The failures at neighbouring points are one.
    fn failed_trials(&self) -> Vec<String> {
        let struck = self.agenda.struck().count();
        let mut lines = match self.failures.len() {
            0 => return Vec::new(),
            count if self.agenda.selection.is_bare => {
                vec![format!("the test failed at {count} of {struck} points:")]
            }
            count => vec![format!("the test failed under {count} of {}:", counted(struck, "fault"))],
        };
        let groups = self.failures.chunk_by(|one, next| {
            one.position + 1 == next.position
                && one.attempt.kind == next.attempt.kind
                && one.trial.ending.is_like(&next.trial.ending)
        });
        // The same flaw usually shows under several kinds, and must not crowd out another one.
        let first_kind = self.failures[0].attempt.kind;
        let is_new = |group: &&[Struck]| {
            let mut earlier = self.failures.iter().filter(|it| it.attempt.kind < group[0].attempt.kind);
            earlier.all(|it| it.trial.ending.summary() != group[0].trial.ending.summary())
        };
        for group in groups.filter(is_new).take(MAX_NAMED) {
            let others =
                if group.len() > 1 { format!(" and the next {}", group.len() - 1) } else { String::new() };
            lines.push(format!("  {}{others}: {}", group[0].attempt, group[0].trial.ending.summary()));
            lines.extend(group[0].details());
        }
        let omitted = Vec::from_iter(self.agenda.omitted_after(first_kind).into_iter().map(Kind::name));
        if !omitted.is_empty() {
            lines.push(format!("not tried, because the test has failed already: {}", named(&omitted)));
        }
        let has_crash =
            self.failures.iter().any(|it| matches!(it.trial.ending, Ending::Failed { is_crash: true, .. }));
        if struck > 1 && self.failures.len() == struck && !has_crash {
            let advice = "every point failed; an assertion must allow that the block does nothing. A plain \
                          connection stays broken, so read the result on a second one; a pool must work again \
                          by itself";
            lines.push(advice.to_owned());
        }
        lines
    }

    fn lasting_damage(&self) -> Vec<String> {
        let Some(Unprovoked { trial, after: Some(struck), .. }) = &self.unprovoked else { return Vec::new() };
        let mut lines = vec![
            format!("`{}` has done lasting damage:", struck.attempt),
            format!(
                "  the test passed twice without a fault, and now fails without one: {}",
                trial.ending.summary()
            ),
        ];
        if !self.backoff.waited.is_zero() {
            let waited = durations::written(self.backoff.waited);
            lines.push(format!(
                "    it still failed {waited} later; --recovery-limit in the option `args` sets that wait"
            ));
        }
        lines.extend(struck.details());
        let earlier = Vec::from_iter(self.agenda.struck().rev().skip(1));
        if !earlier.is_empty() {
            lines.push(format!("    the faults before it may have added to the damage: {}", named(&earlier)));
        }
        let advice = "look for a connection, a lock or a slot that an error does not give back, or for data that the \
                      test does not reset";
        lines.push(advice.to_owned());
        lines
    }

    /// Returns why the trials show nothing, if that is so.
    pub(in crate::engine::run::driven) fn obstacle(&self) -> Option<String> {
        if let Some(Unprovoked { trial, after, .. }) = &self.unprovoked {
            return after.is_none().then(|| {
                format!(
                    "the test fails when it is repeated, before any fault ({}); old data is the likely cause, so {RESET}",
                    trial.ending.summary()
                )
            });
        }
        let is_idle =
            self.agenda.struck().all(|attempt| self.agenda.known.of_sessions.contains(&attempt.point));
        if !is_idle || self.has_failed_at_first || !self.failures.is_empty() {
            return None;
        }
        let unreached = self.agenda.unreached();
        match &self.agenda.chosen {
            Some(_) if self.agenda.struck().next().is_some() => None,
            Some(chosen) => {
                Some(format!("the block never reached `{chosen}`; unset {VARIABLE} to try its present calls"))
            }
            None if self.agenda.known.points.is_empty() => None,
            None if unreached.is_empty() => {
                Some("the chosen faults suit no call of the block; add `reset`, or choose `all`".to_owned())
            }
            None => {
                Some(format!("no later trial made the calls of the first: {}; {RESET}", named(&unreached)))
            }
        }
    }

    fn has_passed(&self) -> bool {
        !self.has_failed_at_first
            && self.failures.is_empty()
            && self.unprovoked.is_none()
            && self.obstacle().is_none()
    }

    /// None of these fails a test, also not with `strict`.
    pub(in crate::engine::run::driven) fn warnings(&self) -> Vec<String> {
        let mut unreached = self.agenda.unreached();
        unreached.retain(|point| !self.agenda.known.of_sessions.contains(point));
        let groups = [("not reached", &unreached[..]), ("not tried", self.agenda.untried())];
        let filled = groups.into_iter().filter(|(_, points)| !points.is_empty() && !self.has_failed_at_first);
        let mut warnings =
            Vec::from_iter(filled.map(|(label, points)| format!("{label}: {}", named(points))));
        warnings.extend(self.first.warnings.clone());
        if let Some(chosen) = &self.agenda.chosen {
            warnings.push(format!("{VARIABLE} is set, so only `{chosen}` was tried"));
        } else if self.has_passed() {
            warnings.extend(self.passing_damage());
            if let Some(attempt) = &self.switched_off_by {
                warnings.push(format!(
                    "after `{attempt}`, the block no longer made all its calls; {SWITCHED_OFF}"
                ));
            }
            warnings.extend([Kind::Outage, Kind::Late].into_iter().filter_map(|kind| self.waited_out(kind)));
        }
        warnings
    }

    fn passing_damage(&self) -> Option<String> {
        let Unprovoked { trial, after, .. } = self.healed.first()?;
        Some(format!(
            "after `{}`, the test also failed without a fault ({}), and then worked again; that is right for a lease \
             or a circuit breaker",
            after.as_ref()?.attempt,
            trial.ending.summary()
        ))
    }

    /// A test that sets a bound knows that its code may wait.
    fn waited_out(&self, kind: Kind) -> Option<String> {
        let Attempt { point, bound, .. } = self.agenda.waited_out().find(|attempt| attempt.kind == kind)?;
        let bound = durations::written(bound.filter(|_| self.agenda.selection.bound(kind).is_none())?);
        let (fault, setting) =
            if kind == Kind::Late { ("a late answer", "timeout") } else { ("an outage", "limit on retries") };
        Some(format!(
            "the block waited out {fault} of {bound} at `{point}`; to test what happens if it gives up, give that call a shorter \
             {setting} if its driver has one, or set a longer fault such as `all,{}=70s`",
            kind.name()
        ))
    }

    /// A cut strikes during a call, at the point after it.
    fn points_struck(&self) -> usize {
        let point_of = |attempt: &Attempt| {
            let stage = if attempt.point.stage == Stage::Before { Stage::Before } else { Stage::After };
            CallPoint { stage, ..attempt.point.clone() }.to_string()
        };
        BTreeSet::from_iter(self.agenda.struck().map(point_of)).len()
    }

    /// Returns one line on what a sweep that has passed has tried.
    pub(in crate::engine::run::driven) fn summary(&self) -> Option<String> {
        if self.agenda.struck().next().is_none() || !self.has_passed() {
            return None;
        }
        // Without its reconnection or its error, a trial has only ended a connection.
        let kind_of = |tried: &Tried| if tried.has_whole_effect() { tried.attempt.kind } else { Kind::Reset };
        let kinds =
            Vec::from_iter(self.agenda.tried.iter().filter(|tried| tried.strike.is_some()).map(kind_of));
        let of_kind = |kind: Kind| {
            let count = kinds.iter().filter(|it| **it == kind).count();
            (count > 0).then(|| format!("{count} {}", kind.name()))
        };
        let counts = Vec::from_iter(Kind::ALL.into_iter().filter_map(of_kind)).join(", ");
        let mut parts = vec![
            format!(
                "tried {} at {} ({counts})",
                counted(kinds.len(), "fault"),
                counted(self.points_struck(), "point")
            ),
            format!("{} ended the block with an error", self.errors()),
        ];
        if self.agenda.skipped > 0 {
            parts.push(format!("skipped {} that would repeat another", self.agenda.skipped));
        }
        if self.agenda.selection.kinds.contains(&Kind::Reconnect) && !kinds.contains(&Kind::Reconnect) {
            parts.push("no reconnection failed, because the block made none".to_owned());
        }
        if let count @ 1.. = self.agenda.calls_without_error() {
            parts.push(format!("{} could get no error, as in a pipeline", counted(count, "call")));
        }
        if !self.later_writes.is_empty() {
            let names = named(&Vec::from_iter(&self.later_writes));
            parts.push(format!("calls after the block that may write, and got no fault: {names}"));
        }
        Some(parts.join("; "))
    }
}
