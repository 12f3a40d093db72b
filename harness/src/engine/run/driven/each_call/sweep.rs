//! Which trial of a block comes next, and what the trials have shown.

use std::collections::BTreeMap;
use std::time::Duration;

use calls::CallPoint;
use results::internal::ListedCall;
use results::text::shorten;

use super::VARIABLE;
use super::points::{Found, verb_of};
use crate::engine::flags::shell::quote;

const MAX_POINTS: usize = 200;
const RESET: &str = "let each trial begin with fresh data, caches and clients";
const MAX_NAMED: usize = 5;
const MAX_MESSAGE_CHARS: usize = 200;

#[derive(PartialEq)]
pub(super) enum Ending {
    Passed,
    Failed { message: String, line: Option<u64> },
    Hung(Duration),
}

pub(super) struct Trial {
    pub(super) is_struck: bool,
    /// When it ended, on the run's clock.
    pub(super) time: u64,
    pub(super) ending: Ending,
    /// The error that has left its block.
    pub(super) error: Option<String>,
    pub(super) calls: Vec<ListedCall>,
}

struct Failed {
    /// Among all trials, from 0.
    number: usize,
    /// Among the points.
    position: usize,
    trial: Trial,
}

#[derive(Default)]
enum Phase {
    #[default]
    First,
    AtPoint,
    /// A trial without a fault must pass before this one counts.
    Control(Failed),
    /// A trial without a fault shows the calls that only later runs make, as with a warm cache.
    SecondLook,
    Done,
}

#[derive(Default)]
pub(in crate::engine::run::driven) struct Sweep {
    phase: Phase,
    /// Takes the place of all points.
    chosen: Option<CallPoint>,
    pub(super) points: Vec<CallPoint>,
    /// What the first trial has found.
    first: Found,
    /// The names that it lacked, each with the number of later trials that had it.
    new_names: BTreeMap<String, usize>,
    tried: usize,
    trials: usize,
    unreached: Vec<CallPoint>,
    failures: Vec<Failed>,
    /// A later trial than the first that has failed without a fault, or the one that it was to confirm.
    unconfirmed: Option<Failed>,
    has_failed_at_first: bool,
    /// Whether a later trial than the first has shown its calls.
    has_second_look: bool,
}

fn named(points: &[CallPoint]) -> String {
    let first = Vec::from_iter(points.iter().take(MAX_NAMED).map(|point| format!("`{point}`"))).join(", ");
    match points.len().saturating_sub(MAX_NAMED) {
        0 => first,
        others => format!("{first} and {others} more"),
    }
}

impl Ending {
    fn summary(&self) -> String {
        match self {
            Ending::Passed => String::new(),
            Ending::Failed { message, .. } => {
                shorten(message.trim().lines().next().unwrap_or("the test failed"), MAX_MESSAGE_CHARS)
            }
            Ending::Hung(limit) => {
                format!("the test hung for {} s; --op-timeout can allow more", limit.as_secs())
            }
        }
    }

    fn is_like(&self, other: &Ending) -> bool {
        matches!((self, other), (Ending::Failed { line, .. }, Ending::Failed { line: other, .. }) if line == other)
    }
}

impl Sweep {
    pub(super) fn new(chosen: Option<CallPoint>) -> Self {
        Sweep { chosen, ..Sweep::default() }
    }

    /// Returns the point of the current trial.
    pub(super) fn point(&self) -> Option<&CallPoint> {
        self.points.get(self.tried).filter(|_| matches!(self.phase, Phase::AtPoint))
    }

    /// Takes the points of any trial that no fault has struck, since the first one can differ, as by a cold cache.
    pub(super) fn learn(&mut self, mut found: Found) {
        if let Some(point) = &self.chosen {
            found = Found {
                points: vec![point.clone()],
                warnings: vec![format!("{VARIABLE} is set, so only `{point}` was tried")],
                ..Found::default()
            };
        }
        self.has_second_look |= self.trials > 0 || self.chosen.is_some();
        if self.trials == 0 {
            self.first = found.clone();
        }
        for name in found.names.difference(&self.first.names) {
            *self.new_names.entry(name.clone()).or_default() += 1;
        }
        if self.points.len() < MAX_POINTS {
            found.points.retain(|point| !self.points.contains(point));
            self.points.extend(found.points);
        }
    }

    /// Notes how a trial has ended, and returns whether another one follows.
    pub(super) fn advance(&mut self, trial: Trial) -> bool {
        let has_passed = trial.ending == Ending::Passed;
        let has_hung = matches!(trial.ending, Ending::Hung(_));
        let is_struck = trial.is_struck;
        let this = Failed { number: self.trials, position: self.tried, trial };
        self.trials += 1;
        self.tried += usize::from(matches!(self.phase, Phase::AtPoint));
        match std::mem::replace(&mut self.phase, Phase::Done) {
            Phase::First => self.has_failed_at_first = !has_passed,
            Phase::AtPoint if has_passed && is_struck => {}
            Phase::AtPoint if has_passed => self.unreached.push(self.points[this.position].clone()),
            Phase::AtPoint if !is_struck => self.unconfirmed = Some(this),
            // Its code may still run, so no later trial could be trusted.
            Phase::AtPoint if has_hung => self.failures.push(this),
            Phase::AtPoint => self.phase = Phase::Control(this),
            Phase::Control(suspect) if has_passed => self.failures.push(suspect),
            Phase::Control(suspect) => self.unconfirmed = Some(suspect),
            Phase::SecondLook => {
                self.has_second_look = true;
                self.unconfirmed = (!has_passed).then_some(this);
            }
            Phase::Done => return false,
        }
        if has_passed && self.tried < self.points.len().min(MAX_POINTS) {
            self.phase = Phase::AtPoint;
        } else if has_passed && is_struck && !self.has_second_look {
            self.phase = Phase::SecondLook;
        }
        !matches!(self.phase, Phase::Done)
    }

    fn shown(&self) -> Option<&Failed> {
        self.failures.first().or(self.unconfirmed.as_ref())
    }

    /// Returns the number of the trial whose error the framework shows.
    pub(super) fn shown_trial(&self) -> Option<usize> {
        self.shown().map(|failed| failed.number).or(self.has_failed_at_first.then_some(0))
    }

    pub(in crate::engine::run::driven) fn shown_calls(&self) -> Option<Vec<ListedCall>> {
        self.shown().map(|failed| failed.trial.calls.clone())
    }

    /// Returns when the first trial that a fault has made fail ended, and the point of that fault.
    pub(in crate::engine::run::driven) fn first_failure(&self) -> Option<(u64, &CallPoint)> {
        self.failures.first().map(|failed| (failed.trial.time, &self.points[failed.position]))
    }

    /// Names the writes of the first trial that no later one has made, unless only their names have changed.
    pub(in crate::engine::run::driven) fn missed_writes(&self) -> Option<String> {
        let mut missed = self.first.writes.clone();
        missed.retain(|point| self.unreached.contains(point) && !self.is_renamed(point));
        missed
            .first()
            .map(|_| format!("only the first trial reached {}, which may write; {RESET}", named(&missed)))
    }

    /// A name that holds a value differs in every trial, while another statement keeps its name.
    fn is_renamed(&self, write: &CallPoint) -> bool {
        let verb = verb_of(&write.name);
        self.new_names.iter().any(|(name, trials)| verb_of(name) == verb && *trials == 1)
    }

    /// Returns the lines on the failures that the faults have caused. Those at neighbouring points are one.
    pub(in crate::engine::run::driven) fn findings(&self) -> Vec<String> {
        let struck = self.tried - self.unreached.len();
        let mut lines = match self.failures.len() {
            0 => return Vec::new(),
            count => vec![format!("the test failed at {count} of {struck} points:")],
        };
        let groups = self.failures.chunk_by(|one, next| {
            one.position + 1 == next.position && one.trial.ending.is_like(&next.trial.ending)
        });
        for group in groups.take(MAX_NAMED) {
            let point = self.points[group[0].position].to_string();
            let others =
                if group.len() > 1 { format!(" and the next {}", group.len() - 1) } else { String::new() };
            lines.push(format!("  {point}{others}: {}", group[0].trial.ending.summary()));
            lines.push(format!("    repeat it with {VARIABLE}={}", quote(&point)));
            let error = group[0].trial.error.as_deref().and_then(|error| error.lines().next());
            lines.extend(
                error.map(|error| format!("    the block ended with {}", shorten(error, MAX_MESSAGE_CHARS))),
            );
        }
        if struck > 1 && self.failures.len() == struck {
            lines.push("every point failed; the rule must allow that the block does nothing, and must use a connection that works".to_owned());
        }
        lines
    }

    /// Returns why the trials show nothing, if that is so.
    pub(in crate::engine::run::driven) fn obstacle(&self) -> Option<String> {
        let Some(failed) = &self.unconfirmed else {
            let is_idle = |point| self.unreached.contains(point) || self.first.of_sessions.contains(point);
            return (self.tried > 0 && self.points[..self.tried].iter().all(is_idle)).then(|| {
                match &self.chosen {
                    Some(point) => format!(
                        "the block never reached `{point}`; unset {VARIABLE} to try its present calls"
                    ),
                    None => format!(
                        "no later trial made the calls of the first: {}; {RESET}",
                        named(&self.unreached)
                    ),
                }
            });
        };
        let latest_fault =
            if failed.trial.is_struck { Some(failed.position) } else { failed.position.checked_sub(1) };
        let cause = latest_fault
            .map(|at| format!(", unless `{}` has done lasting damage", self.points[at]))
            .unwrap_or_default();
        Some(format!(
            "the test also fails without a fault when it is repeated ({}); old data is the likely cause{cause}; let each \
             trial begin with its own data and connections",
            failed.trial.ending.summary()
        ))
    }

    pub(in crate::engine::run::driven) fn warnings(&self) -> Vec<String> {
        let mut unreached = self.unreached.clone();
        unreached.retain(|point| !self.first.of_sessions.contains(point));
        let groups = [("not reached", &unreached[..]), ("not tried", &self.points[self.tried..])];
        let filled = groups.into_iter().filter(|(_, points)| !points.is_empty() && !self.has_failed_at_first);
        filled
            .map(|(label, points)| format!("{label}: {}", named(points)))
            .chain(self.first.warnings.clone())
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each letter is a trial: it passes, fails, hangs, or misses its point.
    fn after(trials: &str) -> Sweep {
        let mut sweep = Sweep::new(None);
        let points = ["A", "B", "C", "D"].map(|name| CallPoint { name: name.to_owned(), ..CallPoint::any() });
        sweep.learn(Found { writes: points[3..].into(), points: points.into(), ..Found::default() });
        for (at, letter) in trials.char_indices() {
            let ending = match letter {
                'f' => Ending::Failed { message: "wrong total".to_owned(), line: Some(7) },
                'h' => Ending::Hung(Duration::from_secs(10)),
                _ => Ending::Passed,
            };
            let is_struck = sweep.point().is_some() && letter != 'm';
            assert_eq!(
                sweep.advance(Trial { is_struck, time: 0, ending, error: None, calls: Vec::new() }),
                at + 1 < trials.len()
            );
        }
        sweep
    }

    #[test]
    fn neighbouring_failures_are_one_after_their_controls() {
        let sweep = after("ppfpfpm");
        assert_eq!(
            sweep.findings(),
            [
                "the test failed at 2 of 3 points:",
                "  before:call(B) and the next 1: wrong total",
                "    repeat it with STORMGLASS_CALL='before:call(B)'"
            ]
        );
        assert_eq!((sweep.shown_trial(), sweep.obstacle()), (Some(2), None));
        assert_eq!(sweep.warnings(), ["not reached: `before:call(D)`"]);
        assert!(sweep.missed_writes().is_some_and(|text| text.contains("call(D)")));
        assert_eq!(after("pmpppp").missed_writes(), None);
    }

    #[test]
    fn a_last_trial_without_a_fault_must_pass_too() {
        assert_eq!(after("pppppp").obstacle(), None);
        assert!(
            after("pppppf").obstacle().is_some_and(|text| text.contains("call(D)` has done lasting damage"))
        );
    }

    #[test]
    fn old_data_or_no_strike_is_neither_a_finding_nor_a_pass() {
        for sweep in [after("pff"), after("pmmmm")] {
            assert!(sweep.findings().is_empty() && sweep.obstacle().is_some());
        }
    }

    #[test]
    fn only_a_varying_name_stands_in_for_a_write_of_the_first_trial() {
        for (names, is_missed) in [
            (["INSERT INTO bonus", "INSERT INTO visits", "INSERT INTO visits"], true),
            (["POST /carts/ann", "POST /carts/bob", "POST /carts/eve"], false),
        ] {
            let mut sweep = Sweep::new(None);
            for name in names {
                let points = vec![CallPoint { name: name.to_owned(), ..CallPoint::any() }];
                let names = [name.to_owned()].into();
                sweep.learn(Found { writes: points.clone(), points, names, ..Found::default() });
                let ending = Ending::Passed;
                sweep.advance(Trial { is_struck: false, time: 0, ending, error: None, calls: Vec::new() });
            }
            assert_eq!(sweep.missed_writes().is_some(), is_missed, "{names:?}");
        }
    }

    #[test]
    fn a_hang_ends_the_trials() {
        let sweep = after("ppph");
        assert!(sweep.findings()[1].contains("hung"));
        assert_eq!(sweep.warnings(), ["not tried: `before:call(D)`"]);
    }
}
