//! Reads the operations of one key from the history, and words them.

use std::fmt::Display;

use checkers::evidence::QuotedOperation;
use checkers::{Evidence, History, Operation, Value, ValueRef};
use serde_json::{Value as Json, json};

use crate::account::wording::{fields, steps};
use crate::outputs::report::operations::TimeScale;
use crate::outputs::report::trim::trimmed_text;
use crate::record::addresses::Addresses;
use crate::record::evidence::{granted_by, quoted};
use crate::record::hash::FastMap;
use crate::record::nemesis::plain;
use crate::text::visible;

const MAX_VALUE_CHARS: usize = 60;

pub(super) struct Source<'h> {
    pub(super) history: &'h History,
    /// Whether the node of an operation is the one that answered it.
    pub(super) has_nodes: bool,
    pub(super) addresses: &'h Addresses,
    scale: TimeScale,
    /// The invocations on each key that has evidence. `None` has those of the whole history.
    calls: FastMap<Option<ValueRef<'h>>, Vec<usize>>,
}

/// One register, lock, set or queue.
pub(super) struct Object<'h> {
    pub(super) source: &'h Source<'h>,
    pub(super) key: Option<ValueRef<'h>>,
    calls: &'h [usize],
}

impl<'h> Source<'h> {
    pub(super) fn new(
        history: &'h History,
        addresses: &'h Addresses,
        evidence: &[(&str, &Evidence)],
    ) -> Self {
        let mut calls: FastMap<_, Vec<usize>> = evidence
            .iter()
            .map(|(checker, evidence)| (key(history, checker, evidence), Vec::new()))
            .collect();
        if calls.keys().any(Option::is_some) {
            for operation in history.operations() {
                let pair = operation.invocation.value.as_pair();
                if let Some(calls) = pair.and_then(|(key, _)| calls.get_mut(&Some(key))) {
                    calls.push(operation.call);
                }
            }
        }
        if let Some(all) = calls.get_mut(&None) {
            all.extend(history.operations().map(|operation| operation.call));
        }
        Source { history, has_nodes: true, addresses, scale: TimeScale::of(history), calls }
    }

    pub(super) fn object(&'h self, checker: &str, evidence: &Evidence) -> Object<'h> {
        let key = key(self.history, checker, evidence);
        Object { source: self, key, calls: self.calls.get(&key).map_or(&[], Vec::as_slice) }
    }

    /// Returns the time of an event in ticks.
    pub(super) fn at(&self, position: usize) -> u64 {
        self.scale.ticks(self.history, position.min(self.history.len().saturating_sub(1)))
    }

    pub(super) fn ticks(&self, ns: u64) -> u64 {
        ns / self.scale.tick_ns
    }

    pub(super) fn node(&self, name: &str) -> String {
        trimmed_text(&self.addresses.replace(name), 100)
    }

    /// Returns an operation as the picture draws it.
    pub(super) fn drawn(&self, operation: &QuotedOperation, role: &str) -> Json {
        let call = operation.call;
        let completion = self.history.partner(call).and_then(|at| self.history.get(at));
        let node = completion.and_then(|it| it.node).or_else(|| self.history.get(call)?.node);
        let recorded: Vec<ValueRef<'_>> =
            self.history.get(call).iter().chain(&completion).map(|it| it.value).collect();
        json!({
            "call": call,
            "process": operation.process,
            "node": node.filter(|_| self.has_nodes).map(|node| self.node(node)),
            "granted_by": granted_by(operation).map(|nodes| self.node(&nodes)),
            "f": brief(&operation.f),
        "text": text(operation, &recorded),
            "status": operation.fate,
            "error": completion.and_then(|it| it.error()).map(|error| trimmed_text(&plain(error), 200)),
            "from": self.at(call),
            "to": operation.ret.map(|ret| self.at(ret)),
            "role": role,
        })
    }
}

impl<'h> Object<'h> {
    /// Returns the operations invoked before position `end`.
    pub(super) fn before(&self, end: usize) -> impl DoubleEndedIterator<Item = Operation<'h>> {
        self.calls[..self.calls.partition_point(|call| *call < end)].iter().map(|call| self.operation(*call))
    }

    /// Returns the positions of the events that lead up to the answer of `last`, each with its invocation.
    pub(super) fn events_until(&self, last: &QuotedOperation) -> Vec<(usize, usize)> {
        let end = last.ret.unwrap_or(last.call);
        let mut events = Vec::new();
        for operation in self.before(end) {
            events.push((operation.call, operation.call));
            events.extend(operation.ret().filter(|ret| *ret < end).map(|ret| (ret, operation.call)));
        }
        events.sort_unstable();
        events
    }

    pub(super) fn operation(&self, call: usize) -> Operation<'h> {
        let history = self.source.history;
        let completion = history.partner(call).map(|at| (at, history.event(at)));
        Operation { call, invocation: history.event(call), completion }
    }

    pub(super) fn has(&self, call: usize) -> bool {
        self.calls.binary_search(&call).is_ok()
    }

    pub(super) fn without_key(&self, value: ValueRef<'h>) -> ValueRef<'h> {
        self.key.and_then(|key| value.paired_with(key)).unwrap_or(value)
    }

    pub(super) fn quote(&self, call: usize) -> QuotedOperation {
        QuotedOperation::at(self.source.history, call, self.key.is_some())
    }
}

/// Returns the key of the evidence, if the values of the history are `[key, value]`.
fn key<'h>(history: &'h History, checker: &str, evidence: &Evidence) -> Option<ValueRef<'h>> {
    let (key, _) = history.get(quoted(evidence).first()?.call)?.value.as_pair()?;
    let named = match evidence {
        Evidence::Finding(found) => found.key.as_ref(),
        Evidence::Linearizability(found) => found.key.as_ref(),
        _ => None,
    };
    let is_group = key.as_str().and_then(model::key_group::of_key).is_some();
    (is_group || checker.starts_with("per-key-") || named.is_some_and(|named| key == *named)).then_some(key)
}

/// Shortens a value in the middle, because long values often differ only at one end.
pub(super) fn brief(value: &dyn Display) -> String {
    let mut text = value.to_string();
    if text.chars().nth(MAX_VALUE_CHARS).is_some() {
        let offsets = || text.char_indices().map(|(at, _)| at);
        let (from, to) = (offsets().nth(MAX_VALUE_CHARS / 2), offsets().nth_back(MAX_VALUE_CHARS / 3));
        text.replace_range(from.unwrap_or(0)..to.unwrap_or(0), "…");
    }
    visible(&text).into_owned()
}

/// Words an operation. `recorded` has its request and its answer as they are in the history.
fn text(operation: &QuotedOperation, recorded: &[ValueRef<'_>]) -> String {
    let QuotedOperation { f, input, output, .. } = operation;
    // Checkers quote a long collection as `767 elements, with 0`.
    let is_summary = |text: &&str| {
        let is_text = |value: ValueRef<'_>| value.as_str() == Some(*text);
        let has_text =
            |value: &ValueRef<'_>| is_text(*value) || value.as_pair().is_some_and(|it| is_text(it.1));
        !recorded.iter().any(has_text)
    };
    let worded = |value: &Value| match fields(value) {
        Some(text) => brief(&text),
        None if value.is_nil() => "nothing".to_owned(),
        None => brief(value),
    };
    let shown =
        |value: &Value| value.as_str().filter(is_summary).map_or_else(|| worded(value), |it| brief(&it));
    let token = output.iter().chain([input]).find_map(|it| it.get("token")).filter(|it| !it.is_nil());
    let f = brief(f);
    match (f.as_str(), output) {
        ("acquire" | "renew" | "release", _) => {
            match token.or(output.as_ref().filter(|it| it.as_int().is_some())) {
                Some(token) => format!("{f} (token {})", brief(token)),
                None => f,
            }
        }
        ("cas", _) if input.as_pair().is_some() && output.iter().all(|it| it.is_nil() || it == input) => {
            let values: Vec<String> = input.as_list().into_iter().flatten().map(worded).collect();
            format!("cas {}", values.join(" to "))
        }
        ("txn", Some(output)) if !output.is_nil() => {
            format!("txn {}", steps(output).map_or_else(|| shown(output), |steps| brief(&steps)))
        }
        ("read" | "final-read" | "get" | "dequeue" | "pop", Some(output))
            if input.is_nil() || input == output =>
        {
            format!("{f} → {}", shown(output))
        }
        _ => {
            let input_text = if input.is_nil() { String::new() } else { format!(" {}", shown(input)) };
            match output.as_ref().filter(|it| !it.is_nil() && *it != input) {
                Some(output) => format!("{f}{input_text} → {}", shown(output)),
                None => format!("{f}{input_text}"),
            }
        }
    }
}
