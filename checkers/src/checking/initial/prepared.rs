//! Builds the history that starts empty, and maps its evidence back to the recorded history.

use std::borrow::Cow;
use std::collections::HashSet;

use super::reads::Reads;
use super::setup::{self, Setup};
use super::{Initial, InitialError, State};
use crate::basics::hash::FastHash;
use crate::checking::checker::{Budget, Checker, check_guarded};
use crate::record::encoding::{ValueRef, View};
use crate::record::event::{Event, EventRef, EventType, Process};
use crate::record::history::{EventHead, History, HistoryBuilder, HistoryError, OpStatus, Rules};
use crate::verdicts::evidence::{Evidence, QuotedOperation};
use crate::verdicts::particulars::Proof;
use crate::verdicts::verdict::{CheckResult, Verdict};

const ALGORITHM: &str = "initial-state";

/// A history prepared for one checker by [`Initial::prepare`].
pub struct Prepared<'a> {
    checker: &'a dyn Checker,
    recorded: &'a History,
    history: Cow<'a, History>,
    /// The state of one object, if the history was changed.
    state: Option<State>,
    /// The process of the setup operations.
    process: Process,
    lost: Vec<Evidence>,
}

fn unrecordable(error: HistoryError) -> InitialError {
    InitialError(format!("the initial state cannot be added to the history: {error}"))
}

impl<'a> Prepared<'a> {
    pub(super) fn new(
        initial: &Initial,
        checker: &'a dyn Checker,
        recorded: &'a History,
    ) -> Result<Self, InitialError> {
        let history = Cow::Borrowed(recorded);
        let unchanged =
            Prepared { checker, recorded, history, state: None, process: Process::NEMESIS, lost: Vec::new() };
        let Some(state) = checker.state().filter(|_| !initial.is_empty()) else { return Ok(unchanged) };
        let by_key = initial.by_key();
        if recorded.file.zero_is_unwritten && by_key.values().any(|value| value.as_int() == Some(0)) {
            let problem = "every key already starts at 0 in this file format; give only other initial values";
            return Err(InitialError(problem.to_owned()));
        }
        let setup = setup::operations(&state, initial, &setup::exchanges(recorded))?;
        // The setup alone must not make a history valid; and errors must name recorded events.
        if recorded.operations().all(|operation| operation.status() != OpStatus::Ok)
            || checker.understands(recorded).is_err()
        {
            return Ok(unchanged);
        }
        let process = unused_process(recorded);
        let mut builder = HistoryBuilder::new(Rules::LENIENT);
        push_setup(&mut builder, setup, process, recorded).map_err(unrecordable)?;
        let mut origins = vec![History::SETUP; builder.len()];
        let mut reads = Reads { history: recorded, lost: Vec::new() };
        let of_transactions =
            matches!(state.innermost(), State::TransactionLists | State::TransactionRegisters);
        for (position, event) in recorded.events().enumerate() {
            origins.push(recorded.origin(position) as u32);
            let pushed = if of_transactions && !event.process.is_nemesis() {
                let value = reads.rewrite(&state, &by_key, position, event.value)?;
                builder.push_event(&Event { value, ..EventRef { value: ValueRef::NIL, ..event }.to_event() })
            } else {
                push_copy(&mut builder, event)
            };
            pushed.map_err(unrecordable)?;
        }
        let history = builder.finish().part_from(origins).copied_from(recorded);
        let rejected = |problem| InitialError(format!("the initial state does not fit: {problem}"));
        checker.understands(&history).map_err(|error| rejected(error.problem))?;
        let state = Some(state.innermost().clone());
        Ok(Prepared { history: Cow::Owned(history), state, process, lost: reads.lost, ..unchanged })
    }

    /// Returns the history that starts empty. A counterexample taken from it needs no initial state.
    pub fn history(&self) -> &History {
        &self.history
    }

    /// Runs the checker. The evidence refers to [`history`](Self::history).
    pub fn check(&self, budget: &Budget<'_>) -> CheckResult {
        if !self.lost.is_empty() {
            return CheckResult::invalid(ALGORITHM, self.lost.clone());
        }
        let result = check_guarded(self.checker, &self.history, budget);
        // The setup had to invent these numbers, so a contradiction may come from the setup.
        if result.verdict == Verdict::Invalid
            && self.state == Some(State::VersionedKv)
            && self
                .recorded
                .events()
                .any(|event| !event.process.is_nemesis() && has_key_versions(event.value))
        {
            let reason = format!(
                "the initial state does not give the versions and revisions of its keys, and the history uses them; \
                 if the keys were created just before the history: {}",
                result.reason
            );
            return CheckResult::unknown(result.algorithm, reason);
        }
        result
    }

    /// Returns an event's position in the recorded history, or `None` for a setup event.
    pub fn position(&self, position: usize) -> Option<usize> {
        position.checked_sub(self.history.len() - self.recorded.len())
    }

    /// Restores the recorded positions of operations. Removes setup operations and returns their
    /// descriptions.
    pub fn restore_operations(&self, operations: &mut Vec<QuotedOperation>) -> Vec<String> {
        let mut setup = Vec::new();
        operations.retain_mut(|quoted| {
            let Some(call) = self.position(quoted.call) else {
                setup.push(self.restore_text(&quoted.text));
                return false;
            };
            if self.note().is_some() {
                let keyed = matches!(self.checker.state(), Some(State::PerKey(_)));
                *quoted = QuotedOperation::at(self.recorded, call, keyed);
            } else {
                (quoted.call, quoted.ret) = (call, quoted.ret.and_then(|ret| self.position(ret)));
            }
            true
        });
        setup
    }

    /// Rewrites a check result so that it refers to the recorded history.
    pub fn restore(&self, mut result: CheckResult) -> CheckResult {
        if self.state.is_none() || !self.lost.is_empty() {
            return result;
        }
        result.reason = self.restore_text(&result.reason);
        if result.verdict == Verdict::Invalid {
            result.reason.extend(self.note());
        }
        let mut proofs = Proof::take(&mut result);
        for proof in &mut proofs {
            self.restore_evidence(&mut proof.evidence);
            proof.particulars.move_to(|at| self.position(at).unwrap_or_default());
        }
        Proof::put(proofs, &mut result);
        result
    }

    fn restore_evidence(&self, evidence: &mut Evidence) {
        let (sentence, steps) = match evidence {
            Evidence::Linearizability(found) => {
                let setup = self.restore_operations(&mut found.window);
                if !setup.is_empty() && !found.window_start_states.is_empty() {
                    found.window_start_states = vec!["the initial state".to_owned()];
                }
                found.blocked = self.position(found.blocked).unwrap_or_default();
                let shown = found.prefix.len();
                for calls in [&mut found.prefix, &mut found.window_optional] {
                    *calls = calls.iter().filter_map(|call| self.position(*call)).collect();
                }
                found.prefix_length = found.prefix_length.saturating_sub(shown - found.prefix.len());
                (&mut found.sentence, found.steps.iter_mut().collect())
            }
            Evidence::SetElement(found) => {
                self.restore_operations(&mut found.operations);
                (&mut found.sentence, Vec::new())
            }
            Evidence::Finding(found) => {
                found.steps.splice(0..0, self.restore_operations(&mut found.operations));
                (&mut found.sentence, found.steps.iter_mut().collect())
            }
            Evidence::TransactionCycle(found) => {
                self.restore_operations(&mut found.transactions);
                (&mut found.sentence, Vec::new())
            }
        };
        sentence.extend(self.note());
        for text in steps.into_iter().chain([sentence]) {
            *text = self.restore_text(text);
        }
    }

    /// Returns a note on how transaction evidence differs from the recorded values.
    fn note(&self) -> Option<&'static str> {
        match self.state.as_ref()? {
            State::TransactionRegisters => Some(" (a read of the initial value is described as null)"),
            State::TransactionLists => Some(" (lists are described without their initial elements)"),
            _ => None,
        }
    }

    /// Replaces references to setup events and the setup process, which the user cannot look up.
    fn restore_text(&self, text: &str) -> String {
        let text = text
            .replace(&format!("events {0}-{0}", History::SETUP), "at the start")
            .replace(&format!("event {}", History::SETUP), "the start");
        let process = format!("process {}", self.process);
        let mut parts = text.split(&process);
        let first = parts.next().unwrap_or_default().to_owned();
        parts.fold(first, |text, rest| {
            let is_longer_number = rest.starts_with(|c: char| c.is_ascii_digit());
            text + if is_longer_number { &process } else { "the setup" } + rest
        })
    }
}

fn unused_process(history: &History) -> Process {
    let used: HashSet<Process, FastHash> = history.events().map(|event| event.process).collect();
    // Far from the numbers that an initial state might name as the holder of a mutex.
    let mut free = (1_000_000..).map_while(Process::client).filter(|process| !used.contains(process));
    free.next().unwrap_or(Process::NEMESIS)
}

fn push_setup(
    builder: &mut HistoryBuilder,
    setup: Vec<Setup>,
    process: Process,
    recorded: &History,
) -> Result<(), HistoryError> {
    let time = recorded.get(0).map_or(0, |event| event.time);
    for one in setup {
        let process = one.process.unwrap_or(process);
        if !recorded.completions_only() {
            builder.push_event(&Event::new(time, process, EventType::Invoke, one.f, one.request))?;
        }
        builder.push_event(&Event::new(time, process, one.outcome, one.f, one.answer))?;
    }
    Ok(())
}

fn push_copy(builder: &mut HistoryBuilder, event: EventRef<'_>) -> Result<(), HistoryError> {
    builder.value().copy(event.value);
    let f = builder.name(event.f)?;
    let node = event.node.map(|node| builder.name(node)).transpose()?;
    let extra = event.extra.map(|extra| Box::new(extra.clone()));
    builder.push(EventHead {
        time: event.time,
        process: event.process,
        event_type: event.event_type,
        f,
        node,
        extra,
    })
}

/// Whether a value of `versioned-kv` reads or compares the version or a revision of a key.
fn has_key_versions(value: ValueRef<'_>) -> bool {
    match value.view() {
        View::Str(text) => text == "version" || text.ends_with("-revision") || text.ends_with("_revision"),
        View::List(mut items) => items.any(has_key_versions),
        View::Map(mut entries) => {
            entries.any(|(name, value)| has_key_versions(name) || has_key_versions(value))
        }
        _ => false,
    }
}
