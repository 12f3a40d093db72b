//! Encodes the operations of a history as columns for the timeline and the charts.

use std::collections::{HashMap, HashSet};

use checkers::{EventType, Evidence, History, OpStatus, Operation, Value};
use serde_json::json;

use super::columns::Column;
use super::trim::trimmed_text;
use crate::lanes::Lanes;
use crate::nemesis::plain;

/// A history with more operations than this is sampled.
pub(super) const MAX_DRAWN: usize = 300_000;
/// Evidence windows are exempt from sampling up to this many operations in total.
const WINDOW_KEPT: usize = 50_000;
/// The maximum number of distinct error messages.
const ERRORS_KEPT: usize = 5_000;
/// The number of intervals with exact counts in a sampled history.
const INTERVALS: usize = 1_200;
/// The character budget for all values together. Each value is shortened to its share.
const VALUES_BUDGET: usize = 4_000_000;

/// The time unit of the page.
#[derive(Clone, Copy)]
pub(super) struct TimeScale {
    /// Nanoseconds per tick.
    pub(super) tick_ns: u64,
    /// Whether the history has timestamps. Without them, positions serve as times.
    pub(super) timed: bool,
}

impl TimeScale {
    /// Chooses microsecond ticks, or nanosecond ticks for a history shorter than 10 ms.
    pub(super) fn of(history: &History) -> Self {
        let time = |event: Option<checkers::EventRef<'_>>| event.map_or(0, |event| event.time);
        let (first, last) = (time(history.events().next()), time(history.events().next_back()));
        TimeScale {
            tick_ns: if last < 10_000_000 { 1 } else { 1000 },
            timed: first < last || history.len() < 2,
        }
    }

    /// Returns the time of the event at `position`, in ticks.
    pub(super) fn ticks(self, history: &History, position: usize) -> u64 {
        if self.timed { history.event(position).time / self.tick_ns } else { position as u64 }
    }
}

/// Returns the operations in the format that the page's scripts read.
pub(super) fn table(history: &History, evidence: &[&Evidence], scale: TimeScale) -> serde_json::Value {
    let total = history.operations().count();
    let selection = Selection::new(history, evidence, total);
    let lanes = Lanes::new(history);
    let keyed = is_keyed(history);
    let shown = total.clamp(1, MAX_DRAWN);
    let mut columns = Columns::new((VALUES_BUDGET / shown).clamp(24, 240), keyed);
    let mut kept = 0u64;
    for (number, operation) in history.operations().enumerate() {
        if selection.contains(number, &operation) {
            columns.take(history, &operation, lanes.of(number_of(&operation)), scale);
            kept += 1;
        }
    }
    columns.finish(json!({
        "count": kept,
        "total": total,
        "sampled": (kept as usize) < total,
        "lanes": lanes.count(),
        "keyed": keyed,
        "rates": ((kept as usize) < total && scale.timed).then(|| rates(history)),
    }))
}

/// Counts the completions in each interval by status. The page cannot compute exact rates from a sample.
fn rates(history: &History) -> serde_json::Value {
    let time = |event: Option<checkers::EventRef<'_>>| event.map_or(0, |event| event.time);
    let (first, last) = (time(history.events().next()), time(history.events().next_back()));
    let mut counts = vec![[0u64; 3]; INTERVALS];
    for operation in history.operations() {
        let Some(completion) = operation.completion_event() else { continue };
        let share = completion.time.saturating_sub(first) as f64 / last.saturating_sub(first).max(1) as f64;
        let interval = ((share * INTERVALS as f64) as usize).min(INTERVALS - 1);
        counts[interval][operation.status() as usize] += 1;
    }
    [OpStatus::Ok, OpStatus::Fail, OpStatus::Info]
        .map(|status| counts.iter().map(|c| c[status as usize]).collect::<Vec<_>>())
        .into_iter()
        .collect()
}

fn number_of(operation: &Operation<'_>) -> u32 {
    operation.process().number().unwrap_or(u32::MAX)
}

/// Returns whether the value of every operation is a `[key, value]` pair.
fn is_keyed(history: &History) -> bool {
    let mut any = false;
    let all = history.operations().all(|operation| {
        any = true;
        operation
            .invocation
            .value
            .as_pair()
            .is_some_and(|(key, _)| key.as_str().is_some() || key.as_int().is_some())
    });
    any && all
}

/// The operations to draw: a uniform sample plus all operations in the evidence.
struct Selection {
    share: f64,
    quoted: HashSet<usize>,
    windows: Vec<(usize, usize)>,
}

impl Selection {
    fn new(history: &History, evidence: &[&Evidence], total: usize) -> Self {
        let mut selection = Selection {
            share: MAX_DRAWN as f64 / total.max(1) as f64,
            quoted: HashSet::new(),
            windows: Vec::new(),
        };
        let mut budget = 2 * WINDOW_KEPT;
        for evidence in evidence {
            let positions = evidence.positions();
            let end = |call: &usize| history.partner(*call).unwrap_or(*call);
            if let (Some(first), Some(last)) = (positions.iter().min(), positions.iter().map(end).max())
                && last - first <= budget
            {
                budget -= last - first;
                selection.windows.push((*first, last));
            }
            selection.quoted.extend(positions);
        }
        selection
    }

    fn contains(&self, number: usize, operation: &Operation<'_>) -> bool {
        let uniform = (number as f64 * self.share).floor() < ((number + 1) as f64 * self.share).floor();
        self.share >= 1.0
            || uniform
            || self.quoted.contains(&operation.call)
            || self.windows.iter().any(|(first, last)| (*first..=*last).contains(&operation.call))
    }
}

/// Assigns a number to each distinct string.
#[derive(Default)]
struct Dictionary {
    numbers: HashMap<String, u64>,
    texts: Vec<serde_json::Value>,
}

impl Dictionary {
    fn number(&mut self, text: String) -> u64 {
        if let Some(number) = self.numbers.get(&text) {
            return *number;
        }
        let number = self.texts.len() as u64;
        self.texts.push(text.clone().into());
        self.numbers.insert(text, number);
        number
    }
}

#[derive(Default)]
struct Columns {
    value_length: usize,
    keyed: bool,
    call: Column,
    ret: Column,
    process: Column,
    lane: Column,
    function: Column,
    outcome: Column,
    start: Column,
    duration: Column,
    key: Column,
    input: Column,
    output: Column,
    error: Column,
    node: Column,
    functions: Dictionary,
    keys: Dictionary,
    values: Dictionary,
    errors: Dictionary,
    nodes: Dictionary,
}

impl Columns {
    fn new(value_length: usize, keyed: bool) -> Self {
        Columns { value_length, keyed, ..Columns::default() }
    }

    fn take(&mut self, history: &History, operation: &Operation<'_>, lane: u64, scale: TimeScale) {
        let invocation = operation.invocation;
        let ret = operation.completion.map(|(at, _)| at);
        let start = scale.ticks(history, operation.call);
        self.call.push_delta(operation.call as u64);
        self.ret.push_option(ret.map(|ret| (ret - operation.call) as u64));
        self.process.push(u64::from(number_of(operation)));
        self.lane.push(lane);
        self.function.push(self.functions.number(trimmed_text(invocation.f, 60)));
        self.outcome.push(match operation.status() {
            OpStatus::Ok => 0,
            OpStatus::Fail => 1,
            OpStatus::Info => 2,
        });
        self.start.push_delta(start);
        self.duration.push_option(ret.map(|ret| scale.ticks(history, ret).saturating_sub(start)));

        let (key, input) = self.split(&invocation.value.to_value());
        self.key.push_option(key);
        self.input.push(input);
        let completion = operation.completion_event();
        // Only an `ok` carries a result; other completions repeat the argument.
        let output = completion
            .filter(|event| event.event_type == EventType::Ok)
            .map(|event| self.split(&event.value.to_value()).1);
        self.output.push_option(output);
        let error = completion.and_then(|event| event.error());
        self.error.push_option(error.map(|error| {
            let text = trimmed_text(&plain(error), 200);
            // Limit the dictionary, because errors that contain a number may all be distinct.
            let known = self.errors.texts.len() < ERRORS_KEPT || self.errors.numbers.contains_key(&text);
            self.errors.number(if known { text } else { "other errors".to_owned() })
        }));
        let node = completion.and_then(|event| event.node).or(invocation.node);
        self.node.push_option(node.map(|node| self.nodes.number(trimmed_text(node, 60))));
    }

    /// Returns the dictionary numbers of the key, if the history has keys, and of the value.
    fn split(&mut self, value: &Value) -> (Option<u64>, u64) {
        match value.as_pair() {
            Some((key, value)) if self.keyed => {
                let key = self.keys.number(trimmed_text(&plain(key), 80));
                (Some(key), self.text(value))
            }
            _ => (None, self.text(value)),
        }
    }

    fn text(&mut self, value: &Value) -> u64 {
        let text = match value {
            Value::Nil => String::new(),
            Value::Str(text) => format!("{:?}", trimmed_text(text, self.value_length)),
            other => trimmed_text(&other.to_string(), self.value_length),
        };
        self.values.number(text)
    }

    fn finish(self, mut table: serde_json::Value) -> serde_json::Value {
        table["columns"] = json!({
            "call": self.call.base64(),
            "ret": self.ret.base64(),
            "process": self.process.base64(),
            "lane": self.lane.base64(),
            "f": self.function.base64(),
            "outcome": self.outcome.base64(),
            "start": self.start.base64(),
            "duration": self.duration.base64(),
            "key": self.key.base64(),
            "input": self.input.base64(),
            "output": self.output.base64(),
            "error": self.error.base64(),
            "node": self.node.base64(),
        });
        table["dictionaries"] = json!({
            "f": self.functions.texts,
            "key": self.keys.texts,
            "value": self.values.texts,
            "error": self.errors.texts,
            "node": self.nodes.texts,
        });
        table
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::history;

    #[test]
    fn values_are_split_only_when_all_are_keyed() {
        let keyed = r#"{"time":1,"process":0,"type":"invoke","f":"cas","value":["k",[1,2]]}"#;
        assert!(is_keyed(&history(keyed)));
        let transaction =
            r#"{"time":1,"process":0,"type":"invoke","f":"txn","value":[["append",3,1],["r",3,null]]}"#;
        assert!(!is_keyed(&history(transaction)));
        let both =
            format!("{keyed}\n{}", r#"{"time":2,"process":1,"type":"invoke","f":"read","value":null}"#);
        assert!(!is_keyed(&history(&both)));
    }

    #[test]
    fn untimed_history_uses_positions_as_times() {
        let lines = r#"
{"time":0,"process":0,"type":"invoke","f":"read","value":null}
{"time":0,"process":0,"type":"ok","f":"read","value":3}
"#;
        let history = history(lines);
        let scale = TimeScale::of(&history);
        assert!(!scale.timed);
        assert_eq!(scale.ticks(&history, 1), 1);
    }
}
