//! Encodes the operations of a history as columns for the timeline and the charts.

use std::collections::HashSet;
use std::hash::Hash;

use checkers::{EventType, Evidence, History, OpStatus, Operation, ValueRef};
use serde_json::json;

use super::columns::Column;
use super::trim::trimmed_text;
use crate::account::wording::with_token;
use crate::record::hash::FastMap;
use crate::record::lanes::{Clients, Lanes};
use crate::record::nemesis::plain;
use crate::text::visible;

/// A history with more operations than this is sampled.
pub(super) const MAX_DRAWN: usize = 300_000;
/// A sample is thinned to this size. With the logs and the rest, the page then stays below 12 MB.
const MAX_SAMPLE_BYTES: usize = 8_000_000;
/// Evidence windows are exempt from sampling up to this many operations in total.
const WINDOW_KEPT: usize = 50_000;
/// The maximum number of distinct error messages.
const ERRORS_KEPT: usize = 5_000;
/// The number of intervals with exact counts in a sampled history.
const INTERVALS: usize = 1_200;
/// The character budget for all values together. Each value is shortened to its share.
const VALUES_BUDGET: usize = 4_000_000;
const MAX_VALUE_CHARS: usize = 240;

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
pub(super) fn table(
    history: &History,
    clients: Clients,
    evidence: &[&Evidence],
    scale: TimeScale,
) -> serde_json::Value {
    limited_table(history, clients, evidence, scale, MAX_DRAWN, MAX_SAMPLE_BYTES)
}

fn limited_table(
    history: &History,
    clients: Clients,
    evidence: &[&Evidence],
    scale: TimeScale,
    max_drawn: usize,
    max_sample_bytes: usize,
) -> serde_json::Value {
    let total = history.operations().count();
    let mut selection = Selection::new(history, evidence, max_drawn as f64 / total.max(1) as f64);
    let lanes = Lanes::of_clients(history, clients);
    let keyed = is_keyed(history);
    let value_length = (VALUES_BUDGET / total.clamp(1, max_drawn)).clamp(24, MAX_VALUE_CHARS);
    let encode = |selection: &Selection| {
        let mut columns = Columns { value_length, keyed, ..Columns::default() };
        for (number, operation) in history.operations().enumerate() {
            if selection.contains(number, &operation) {
                columns.take(history, &operation, lanes.of(number_of(&operation)), scale);
            }
        }
        let kept = columns.count as usize;
        columns.finish(json!({
            "count": kept,
            "total": total,
            "sampled": kept < total,
            "lanes": lanes.count(),
            "keyed": keyed,
        }))
    };
    let mut table = encode(&selection);
    if total > max_drawn {
        // The size is not proportional to the share, so one correction may not be enough.
        for _ in 0..4 {
            let bytes = crate::outputs::page::script_json(&table).len();
            if bytes <= max_sample_bytes {
                break;
            }
            selection.share *= 0.85 * max_sample_bytes as f64 / bytes as f64;
            table = encode(&selection);
        }
    }
    let needs_rates = table["sampled"] == true && scale.timed;
    table["rates"] = needs_rates.then(|| rates(history)).into();
    table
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
    fn new(history: &History, evidence: &[&Evidence], share: f64) -> Self {
        let mut selection = Selection { share, quoted: HashSet::new(), windows: Vec::new() };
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
        let drawn = |count: usize| (count as f64 * self.share).floor();
        self.share >= 1.0
            || drawn(number) < drawn(number + 1)
            || self.quoted.contains(&operation.call)
            || self.windows.iter().any(|(first, last)| (*first..=*last).contains(&operation.call))
    }
}

/// Assigns a number to each distinct item, and formats the item only once.
#[derive(Default)]
struct Dictionary<K> {
    numbers: FastMap<K, u64>,
    texts: Vec<serde_json::Value>,
}

impl<K: Hash + Eq> Dictionary<K> {
    fn number(&mut self, item: K, text: impl FnOnce(&K) -> String) -> u64 {
        *self.numbers.entry(item).or_insert_with_key(|item| {
            self.texts.push(text(item).into());
            self.texts.len() as u64 - 1
        })
    }
}

#[derive(Default)]
struct Columns<'h> {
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
    /// Pairs of an operation, as the distance from that of the previous pair, and a key of its transaction.
    accesses: Column,
    access_count: u64,
    count: u64,
    functions: Dictionary<&'h str>,
    keys: Dictionary<&'h [u8]>,
    values: Dictionary<&'h [u8]>,
    errors: Dictionary<String>,
    nodes: Dictionary<&'h str>,
}

impl<'h> Columns<'h> {
    fn take(&mut self, history: &History, operation: &Operation<'h>, lane: u64, scale: TimeScale) {
        let invocation = operation.invocation;
        let ret = operation.completion.map(|(at, _)| at);
        let start = scale.ticks(history, operation.call);
        self.call.push_delta(operation.call as u64);
        self.ret.push_option(ret.map(|ret| (ret - operation.call) as u64));
        self.process.push(u64::from(number_of(operation)));
        self.lane.push(lane);
        self.function.push(self.functions.number(invocation.f.as_str(), |f| trimmed_text(f, 60)));
        self.outcome.push(match operation.status() {
            OpStatus::Ok => 0,
            OpStatus::Fail => 1,
            OpStatus::Info => 2,
        });
        self.start.push_delta(start);
        self.duration.push_option(ret.map(|ret| scale.ticks(history, ret).saturating_sub(start)));

        let key = invocation.value.as_pair().filter(|_| self.keyed).map(|(key, _)| self.key_number(key));
        self.key.push_option(key);
        if !self.keyed {
            self.take_accesses(invocation.value);
        }
        let input = self.value_number(invocation.value);
        self.input.push(input);
        let completion = operation.completion_event();
        // Only an `ok` carries a result; other completions repeat the argument.
        let output = completion
            .filter(|event| event.event_type == EventType::Ok)
            .map(|event| self.value_number(event.value));
        self.output.push_option(output);
        let error = completion.and_then(|event| event.error());
        self.error.push_option(error.map(|error| {
            let text = trimmed_text(&plain(error), 200);
            // Limit the dictionary, because errors that contain a number may all be distinct.
            let known = self.errors.texts.len() < ERRORS_KEPT || self.errors.numbers.contains_key(&text);
            self.errors.number(if known { text } else { "other errors".to_owned() }, String::clone)
        }));
        let node = completion.and_then(|event| event.node).or(invocation.node);
        self.node
            .push_option(node.map(|node| self.nodes.number(node.as_str(), |node| trimmed_text(node, 60))));
        self.count += 1;
    }

    /// Records the keys of a list of `[function, key, value]`. The shortened text may not show them all.
    fn take_accesses(&mut self, transaction: ValueRef<'h>) {
        let steps = transaction.as_list().into_iter().flatten().filter_map(ValueRef::as_triple);
        for (_, key, _) in steps.filter(|(f, ..)| f.as_str().is_some()) {
            let key = self.key_number(key);
            self.accesses.push_delta(self.count);
            self.accesses.push(key);
            self.access_count += 1;
        }
    }

    fn key_number(&mut self, key: ValueRef<'h>) -> u64 {
        self.keys.number(key.as_bytes(), |_| trimmed_text(&plain(&key.to_value()), MAX_VALUE_CHARS))
    }

    /// Returns the dictionary number of the value without its key.
    fn value_number(&mut self, value: ValueRef<'h>) -> u64 {
        let value = value.as_pair().filter(|_| self.keyed).map_or(value, |(_, value)| value);
        let length = self.value_length;
        let short = |text: &str| match text.char_indices().nth(length) {
            // Stating the full length would take much of a small share.
            Some((end, _)) if length < MAX_VALUE_CHARS => format!("{}…", visible(&text[..end])),
            _ => trimmed_text(text, length),
        };
        self.values.number(value.as_bytes(), |_| match value.as_str() {
            Some(text) => format!("\"{}\"", short(text).replace('"', "\\\"")),
            None if value.is_nil() => String::new(),
            None => {
                let write = value.get("token").and_then(|_| with_token(&value.to_value()));
                short(&write.unwrap_or_else(|| value.to_string()))
            }
        })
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
            "accesses": self.accesses.base64(),
        });
        table["accesses"] = self.access_count.into();
        // `json!` would copy every string.
        for (name, texts) in [
            ("f", self.functions.texts),
            ("key", self.keys.texts),
            ("value", self.values.texts),
            ("error", self.errors.texts),
            ("node", self.nodes.texts),
        ] {
            table["dictionaries"][name] = serde_json::Value::Array(texts);
        }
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
    fn sample_with_long_values_is_thinned_to_its_size_limit() {
        let line = |n| format!(r#"{{"time":0,"process":{n},"type":"invoke","f":"add","value":"{n:0200}"}}"#);
        let history = history(&(0..400).map(line).collect::<Vec<_>>().join("\n"));
        let table = |max_drawn| {
            limited_table(&history, Clients::default(), &[], TimeScale::of(&history), max_drawn, 20_000)
        };
        assert!((15_000..=20_000).contains(&table(300).to_string().len()));
        assert_eq!(table(400)["count"], 400);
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
