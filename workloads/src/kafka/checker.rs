//! Translates sends and polls into Jepsen's micro-operations, and checks where polls begin and end.

use std::collections::{BTreeMap, HashMap, HashSet};

use checkers::evidence::Finding;
use checkers::internal::{Particulars, Proof};
use checkers::invariants::Kafka;
use checkers::model::DecodeError;
use checkers::{
    CheckResult, Checker, Event, EventType, Evidence, History, OpStatus, Operation, Process, Value, ValueRef,
    Verdict,
};

use super::generator::end_of;
use super::offsets::is_about_offsets;
use crate::action::{lacks_offset, map};
use crate::adapted::{Adapter, Editor};

pub(super) struct Logs;

impl Adapter for Logs {
    fn inner(&self) -> &dyn Checker {
        &Kafka { subscription: None, complete: false }
    }

    fn understands(&self, history: &History) -> Result<(), DecodeError> {
        if has_requests(history) { steps(history).try_for_each(|step| step.map(drop)) } else { Ok(()) }
    }

    fn editor<'a>(&'a self, history: &'a History) -> Option<Editor<'a>> {
        if !has_requests(history) {
            return None;
        }
        let mut positions = Positions::default();
        Some(Box::new(move |position, event: &mut Event| {
            let call = history.partner(position).map_or(position, |partner| partner.min(position));
            if is_about_offsets(history.event(call).value) {
                // The inner checker ignores this function.
                event.f = "debug-topic-partitions".into();
                return;
            }
            let request = history.event(call).value.to_value();
            let Some(key) = request.get("key").cloned() else { return };
            let (f, message) = (Value::from(event.f.as_str()), request["message"].clone());
            let answer = std::mem::take(&mut event.value);
            let step = match (event.f.as_str(), event.event_type == EventType::Ok) {
                ("send", true) if lacks_offset(&answer) => vec![f, key, Value::pair(Value::Nil, message)],
                ("send", true) => vec![f, key, Value::pair(answer, message)],
                ("send", false) => vec![f, key, message],
                (_, true) => {
                    let from = request["from"].as_int().unwrap_or(0);
                    let new = positions.advance(event.process, &key, from, answer);
                    vec![f, map([(key, new)])]
                }
                _ => vec![f],
            };
            event.value = Value::list([step.into()]);
        }))
    }

    fn revise(&self, history: &History, result: CheckResult) -> CheckResult {
        // The inner checker does not see a consumer go back for a message that it had skipped.
        let is_misnamed = || {
            result.evidence.iter().all(|it| matches!(it, Evidence::Finding(it) if it.problem == "lost-write"))
                && is_all_polled(history)
        };
        let is_open = has_requests(history) && (result.verdict != Verdict::Invalid || is_misnamed());
        match is_open.then(|| missing_message(history)).flatten() {
            Some(proof) => Proof::invalid(result.algorithm, vec![proof]),
            None => with_nouns(result),
        }
    }
}

/// Puts a noun before the sentences that begin with a message, because this workload's messages are numbers.
fn with_nouns(mut result: CheckResult) -> CheckResult {
    for evidence in &mut result.evidence {
        if let Evidence::Finding(finding) = evidence
            && matches!(finding.problem.as_str(), "duplicate" | "unseen" | "lost-write")
        {
            finding.sentence.insert_str(0, "message ");
        }
    }
    if let Some(first) = result.evidence.first() {
        result.reason = first.sentence().to_owned();
    }
    result
}

/// The offset after the last polled message of each key, for each process and for all (`None`).
#[derive(Default)]
struct Positions(HashMap<(Option<Process>, Value), i64>);

impl Positions {
    /// Returns the part of an answer that continues from the consumer's position. The system is not at
    /// fault if the request itself goes back or skips ahead.
    fn advance(&mut self, process: Process, key: &Value, from: i64, answer: Value) -> Value {
        let Some(entries) = answer.as_list() else { return answer };
        let owners = [Some(process), None].map(|owner| (owner, key.clone()));
        let [own, furthest] = owners.each_ref().map(|owner| self.0.get(owner).copied());
        if from > own.or(furthest).unwrap_or(0) {
            return Value::list([]);
        }
        if let Some(end) = end_of(&answer) {
            for owner in owners {
                self.0.entry(owner).and_modify(|old| *old = end.max(*old)).or_insert(end);
            }
        }
        let repeated = from..own.unwrap_or(0);
        let offset = |entry: &Value| entry.as_pair()?.0.as_int();
        Value::list(
            entries.iter().filter(|entry| offset(entry).is_none_or(|at| !repeated.contains(&at))).cloned(),
        )
    }
}

/// Returns whether the history has this workload's requests, rather than Jepsen's micro-operations.
fn has_requests(history: &History) -> bool {
    history.operations().any(|operation| operation.invocation.value.as_map().is_some() && is_step(&operation))
}

fn is_step(operation: &Operation<'_>) -> bool {
    matches!(operation.invocation.f.as_str(), "send" | "poll")
}

/// A successful send or poll.
struct Step<'h> {
    key: ValueRef<'h>,
    call: usize,
    ret: usize,
    kind: Kind<'h>,
}

enum Kind<'h> {
    Send {
        offset: i64,
        message: ValueRef<'h>,
    },
    /// A send that was confirmed without an offset.
    Unplaced {
        message: ValueRef<'h>,
    },
    /// `pass` marks a final poll.
    Poll {
        from: i64,
        pass: Option<ValueRef<'h>>,
        found: BTreeMap<i64, ValueRef<'h>>,
    },
}

/// Decodes the sends and polls, and yields those that have offsets to compare.
fn steps(history: &History) -> impl Iterator<Item = Result<Step<'_>, DecodeError>> {
    let operations = history.operations().filter(|it| is_step(it) && it.status() != OpStatus::Fail);
    operations.filter_map(|operation| step(&operation).transpose())
}

fn step<'h>(operation: &Operation<'h>) -> Result<Option<Step<'h>>, DecodeError> {
    let (call, f, request) = (operation.call, operation.invocation.f, operation.invocation.value);
    let bad = |position, needed: &str, value: ValueRef<'_>| DecodeError {
        position,
        problem: format!("`{f}` needs {needed}, not {:.80}", value.to_string()),
    };
    let (message, from) = (request.get("message"), request.get("from").filter(|from| !from.is_nil()));
    let (fits, needed) = match f.as_str() {
        "send" => (message.is_some(), r#"{"key": k, "message": m}"#),
        _ => (from.is_none_or(|from| from.as_int().is_some()), r#"{"key": k, "from": offset}"#),
    };
    let key = request.get("key").filter(|_| fits).ok_or_else(|| bad(call, needed, request))?;
    let Some((ret, answer)) = operation.completion.filter(|_| operation.status() == OpStatus::Ok) else {
        return Ok(None);
    };
    let kind = match message.filter(|_| f == "send") {
        Some(message) if lacks_offset(&answer.value.to_value()) => Some(Kind::Unplaced { message }),
        Some(message) => {
            let offset =
                answer.value.as_int().ok_or_else(|| bad(ret, "an offset as its answer", answer.value))?;
            Some(Kind::Send { offset, message })
        }
        None => {
            let entry =
                |entry: ValueRef<'h>| entry.as_pair().and_then(|(at, message)| Some((at.as_int()?, message)));
            let found = answer.value.as_list().and_then(|entries| entries.map(entry).collect());
            let found =
                found.ok_or_else(|| bad(ret, "[[offset, message], …] as its answer", answer.value))?;
            let pass = request.get("pass");
            from.and_then(ValueRef::as_int).or(pass.map(|_| 0)).map(|from| Kind::Poll { from, pass, found })
        }
    };
    Ok(kind.map(|kind| Step { key, call, ret, kind }))
}

/// Returns whether some poll returned each acknowledged message.
fn is_all_polled(history: &History) -> bool {
    let (mut sent, mut polled) = (Vec::new(), HashSet::new());
    for Step { key, kind, .. } in steps(history).flatten() {
        match kind {
            Kind::Send { message, .. } | Kind::Unplaced { message } => sent.push((key, message)),
            Kind::Poll { found, .. } => polled.extend(found.into_values().map(|message| (key, message))),
        }
    }
    sent.iter().all(|message| polled.contains(message))
}

/// Finds an acknowledged message that a final poll lacks, or else one that a poll skips after the offset
/// that it asked for. The inner checker sees neither, because it does not know that offset.
fn missing_message(history: &History) -> Option<Proof> {
    let proof = |problem: &str, sentence: String, calls: [usize; 2], key: ValueRef<'_>, offsets: &[i64]| {
        let finding = Finding::new(history, problem, sentence, &calls).about(history, key.to_value(), false);
        Proof {
            evidence: Evidence::Finding(finding),
            particulars: Particulars::in_log(key.to_value(), offsets),
        }
    };
    // The message, invocation and completion of each send, by key and offset.
    let mut sent: HashMap<ValueRef<'_>, BTreeMap<i64, _>> = HashMap::new();
    // The same for the sends whose offset no poll has shown yet.
    let mut unplaced: HashMap<ValueRef<'_>, Vec<_>> = HashMap::new();
    for Step { key, call, ret, kind } in steps(history).flatten() {
        let log = sent.entry(key).or_default();
        let waiting: &mut Vec<(ValueRef<'_>, usize, usize)> = unplaced.entry(key).or_default();
        if let Kind::Poll { found, .. } = &kind {
            waiting.retain(|send| match found.iter().find(|(_, message)| **message == send.0) {
                Some((offset, _)) => {
                    log.entry(*offset).or_insert(*send);
                    false
                }
                None => true,
            });
        }
        match kind {
            Kind::Unplaced { message } => waiting.push((message, call, ret)),
            Kind::Send { offset, message } => _ = log.insert(offset, (message, call, ret)),
            Kind::Poll { pass: None, .. } => {}
            Kind::Poll { from, pass: Some(pass), found } => {
                // A poll may stop early, but the last one may be empty only at the end of the log.
                let end = (pass.as_str() == Some("last")).then_some(i64::MAX);
                let last = found.keys().next_back().copied().or(end);
                let mut covered = log.range(from..).take_while(|(offset, _)| Some(**offset) <= last);
                let lost = covered.find(|(at, (message, _, acknowledged))| {
                    *acknowledged < call && found.get(at) != Some(message)
                });
                if let Some((offset, (message, send, acknowledged))) = lost {
                    let sentence = format!(
                        "message {message} was acknowledged at event {acknowledged} with offset {offset}, but is \
                         missing from the final poll at event {ret}"
                    );
                    return Some(proof("lost", sentence, [*send, call], key, &[*offset]));
                }
                let is_at_end = end.is_some() && found.is_empty();
                let lost = waiting.iter().find(|(_, _, acknowledged)| is_at_end && *acknowledged < call);
                if let Some((message, send, acknowledged)) = lost {
                    let sentence = format!(
                        "message {message} was acknowledged at event {acknowledged} without an offset, but is \
                         missing from all polls up to the final one at event {ret}"
                    );
                    return Some(proof("lost", sentence, [*send, call], key, &[from]));
                }
            }
        }
    }
    steps(history).flatten().find_map(|Step { key, call, ret, kind }| {
        let Kind::Poll { from, found, .. } = kind else { return None };
        let last = *found.keys().next_back()?;
        let mut covered = sent.get(&key)?.range(from..).take_while(|(offset, _)| **offset < last);
        let (offset, (message, send, _)) = covered.find(|(offset, _)| !found.contains_key(offset))?;
        let sentence = format!(
            "the poll from offset {from} at event {ret} reached offset {last}, but skipped message {message} at \
             offset {offset}"
        );
        Some(proof("poll-skip", sentence, [*send, call], key, &[*offset, last]))
    })
}
