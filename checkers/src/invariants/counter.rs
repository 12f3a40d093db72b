//! Checks that every read of a counter lies within the bounds set by the updates.
//!
//! Based on Jepsen's `checker/counter`, which only supports increments. The operations are `add n`,
//! `increment`, `decrement` and `read`. Increments and decrements default to 1.
//!
//! A read *must* see the updates acknowledged before it began. It *may* see the updates that did not
//! fail and began before it completed. Its lower bound is the initial value plus the increments it must
//! see, minus the decrements it may see. The upper bound is symmetric. A nil read means that the counter
//! does not exist yet, and counts as the initial value.
//!
//! The bounds are necessary for linearizability but not sufficient: a value within them may still be
//! impossible.
//!
//! `final-counter` applies them only to the [final reads](super::final_reads), as Maelstrom does for counters
//! whose replicas lag.

use std::collections::HashMap;

use super::final_reads::{FinalReads, node_of};
use super::findings::{Findings, valid_unless};
use super::shape::{Undecided, or_unknown, require_invocations, shape_error, validate_operations};
use crate::basics::hash::FastHash;
use crate::basics::meter::BudgetMeter;
use crate::checking::answers::Mismatch;
use crate::checking::checker::{Budget, Checker};
use crate::checking::initial::{COUNTER_HINT, State};
use crate::checking::model::DecodeError;
use crate::record::encoding::ValueRef;
use crate::record::event::EventType;
use crate::record::history::{History, OpStatus};
use crate::verdicts::exercise::{Accesses, Exercise};
use crate::verdicts::particulars::Particulars;
use crate::verdicts::verdict::CheckResult;

pub(super) const NOTHING_ADDED: &str = "nothing was added to the counter";
const ALGORITHM: &str = "counter";

/// Checks each read of a counter against a lower and an upper bound.
#[derive(Clone, Copy, Debug, Default)]
pub struct CounterBounds {
    /// The value before the first operation.
    pub initial: i64,
}

/// [`CounterBounds`] for the last read of each replica. Earlier reads may be stale.
#[derive(Clone, Copy, Debug, Default)]
pub struct FinalCounter(pub CounterBounds);

/// Sums of increments and of decrements (as a negative number).
#[derive(Clone, Copy, Default)]
struct Sums {
    up: i128,
    down: i128,
}

impl Sums {
    fn add(&mut self, n: i64) {
        if n >= 0 { self.up += i128::from(n) } else { self.down += i128::from(n) }
    }
}

impl Checker for CounterBounds {
    fn name(&self) -> &str {
        "counter"
    }

    fn understands(&self, history: &History) -> Result<(), DecodeError> {
        validate_operations(self, history, "a counter", &["add", "increment", "decrement", "read"])
    }

    fn state(&self) -> Option<State> {
        Some(State::Counter)
    }

    fn compare_answer(&self, f: &str, request: ValueRef<'_>, answer: ValueRef<'_>) -> Result<(), Mismatch> {
        super::answers::counter(f, request, answer)
    }

    fn check(&self, history: &History, budget: &Budget<'_>) -> CheckResult {
        or_unknown(ALGORITHM, self.try_check(history, budget, None))
    }
}

impl Checker for FinalCounter {
    fn name(&self) -> &str {
        "final-counter"
    }

    fn understands(&self, history: &History) -> Result<(), DecodeError> {
        self.0.understands(history)
    }

    fn state(&self) -> Option<State> {
        self.0.state()
    }

    fn needs_the_end(&self) -> bool {
        true
    }

    fn compare_answer(&self, f: &str, request: ValueRef<'_>, answer: ValueRef<'_>) -> Result<(), Mismatch> {
        self.0.compare_answer(f, request, answer)
    }

    fn check(&self, history: &History, budget: &Budget<'_>) -> CheckResult {
        let finals = FinalReads::select(history, "read", 0, node_of);
        or_unknown(ALGORITHM, self.0.try_check(history, budget, Some(&finals)))
    }
}

/// Returns the signed amount of the update invoked at `call`.
fn amount(history: &History, call: usize) -> Result<i64, DecodeError> {
    let event = history.event(call);
    let n = match event.value.as_int() {
        Some(n) => Some(n),
        None if event.value.is_nil() && event.f != "add" => Some(1),
        None => None,
    };
    let n = if event.f == "decrement" { n.and_then(i64::checked_neg) } else { n };
    n.ok_or_else(|| shape_error(history, call, "an integer"))
}

impl CounterBounds {
    fn exercise(&self, history: &History) -> Exercise {
        let (mut accesses, mut start) = (Accesses::new(history), i128::from(self.initial));
        for operation in history.operations().filter(|operation| operation.status() == OpStatus::Ok) {
            let (call, Some((ret, answer))) = (operation.call, operation.completion) else { continue };
            if answer.f == "read" {
                accesses.read((), call, ret);
                if answer.value.as_int().is_some_and(|sum| i128::from(sum) != start) {
                    accesses.saw_change();
                }
            } else if let Ok(amount @ (..=-1 | 1..)) = amount(history, call) {
                start += if history.is_setup(call) { i128::from(amount) } else { 0 };
                accesses.change((), call);
            }
            if accesses.is_tested() {
                break;
            }
        }
        accesses.exercise()
    }

    /// Judges only the `finals` if they are given, and otherwise every read.
    fn try_check(
        &self,
        history: &History,
        budget: &Budget<'_>,
        finals: Option<&FinalReads>,
    ) -> Result<CheckResult, Undecided> {
        self.understands(history)?;
        require_invocations(history)?;
        let mut meter = BudgetMeter::for_scan(budget);
        let read = history.f_number("read");
        let mut certain = Sums::default();
        let mut possible = Sums::default();
        // The acknowledged sums at the start of each open read.
        let mut began: HashMap<usize, Sums, FastHash> = HashMap::default();
        let mut findings = Findings::new(history);
        let (mut reads, mut adds) = (0_usize, 0_usize);
        let mut range: Option<(i64, i64)> = None;
        // The latest change before an event, for the evidence.
        let mut last_change = None;
        let last_reads: HashMap<_, _, FastHash> =
            finals.iter().flat_map(|it| it.reads.iter().chain(&it.unread)).map(|it| (it.call, it)).collect();
        let mut doubt = None;
        for (position, event) in history.events().enumerate() {
            if event.process.is_nemesis() {
                continue;
            }
            meter.scanned(1)?;
            let partner = history.partner(position);
            let status = |at: Option<usize>| match at.map(|at| history.event(at).event_type) {
                Some(EventType::Ok) => OpStatus::Ok,
                Some(EventType::Fail) => OpStatus::Fail,
                _ => OpStatus::Info,
            };
            if Some(event.f_number) == read {
                match (event.event_type, partner) {
                    (EventType::Invoke, Some(_)) if status(partner) == OpStatus::Ok => {
                        began.insert(position, certain);
                    }
                    (EventType::Ok, Some(call)) => {
                        let Some(known) = began.remove(&call) else { continue };
                        let untouched = event.value.is_nil().then_some(self.initial);
                        let answer = event
                            .value
                            .as_int()
                            .or(untouched)
                            .ok_or_else(|| shape_error(history, position, "an integer as its answer"))?;
                        let initial = i128::from(self.initial);
                        let least = initial + known.up + possible.down;
                        let most = initial + possible.up + known.down;
                        // A replica that lags has any subset of the updates.
                        let (lowest, highest) = (initial + possible.down, initial + possible.up);
                        let may_lag = finals.is_some() && last_reads.get(&call).is_none_or(|it| it.is_early);
                        if may_lag && !(lowest..=highest).contains(&i128::from(answer)) {
                            let name = if i128::from(answer) < lowest {
                                "below-lower-bound"
                            } else {
                                "above-upper-bound"
                            };
                            findings.add(name, &Vec::from_iter(last_change.into_iter().chain([call])), || {
                                let at = history.origin(position);
                                format!("the read at event {at} returned {answer}, but any part of the updates so far gives {lowest} to {highest}")
                            });
                        }
                        match last_reads.get(&call) {
                            None if finals.is_some() => continue,
                            Some(read) if read.is_early => {
                                if !(least..=most).contains(&i128::from(answer)) {
                                    let problem = format!("returned {answer}, not {least} to {most}");
                                    doubt.get_or_insert_with(|| read.doubt(history, &problem));
                                }
                                continue;
                            }
                            _ => reads += 1,
                        }
                        // After a correct read, the initial value is not the likely cause.
                        let hint = if reads == 1 { COUNTER_HINT } else { "" };
                        let (low, high) = range.unwrap_or((answer, answer));
                        range = Some((low.min(answer), high.max(answer)));
                        let calls: Vec<usize> = last_change.into_iter().chain([call]).collect();
                        let beyond = |bound: i128| Particulars {
                            bound: i64::try_from(bound).ok(),
                            is_first_read: reads == 1,
                            ..Particulars::default()
                        };
                        if i128::from(answer) < least {
                            findings.add("below-lower-bound", &calls, || {
                                let (from, to) = (history.origin(call), history.origin(position));
                                let sentence = format!(
                                    "the read from event {from} to {to} returned {answer}, but the \
                                     counter was at least {least}, counting all acknowledged \
                                     increments and possible decrements{hint}"
                                );
                                (sentence, beyond(least))
                            });
                        } else if i128::from(answer) > most {
                            findings.add("above-upper-bound", &calls, || {
                                let (from, to) = (history.origin(call), history.origin(position));
                                let sentence = format!(
                                    "the read from event {from} to {to} returned {answer}, but the \
                                     counter was at most {most}, counting all possible increments and \
                                     acknowledged decrements{hint}"
                                );
                                (sentence, beyond(most))
                            });
                        }
                    }
                    _ => {}
                }
                continue;
            }
            match event.event_type {
                EventType::Invoke if status(partner) != OpStatus::Fail => {
                    adds += 1;
                    possible.add(amount(history, position)?);
                    last_change = Some(position);
                }
                EventType::Ok => {
                    if let Some(call) = partner {
                        certain.add(amount(history, call)?);
                    }
                }
                _ => {}
            }
        }
        let result = findings.conclude(ALGORITHM, || {
            let reason = if reads == 0 && finals.is_some() {
                Some("no read succeeded after the last update; read each node at the end")
            } else if reads == 0 {
                Some("no read succeeded, so the counter was never observed")
            } else if adds == 0 {
                Some(NOTHING_ADDED)
            } else {
                None
            };
            let reason = doubt.or(reason.map(str::to_owned)).or_else(|| finals?.unanswered.clone());
            self.exercise(history).qualify(valid_unless(ALGORITHM, reason))
        });
        Ok(result.with("read_count", reads).with("add_count", adds).with("range", range))
    }
}
