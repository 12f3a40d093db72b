//! History mutations for sequential consistency tests.

use std::collections::HashMap;

use checkers::{Event, EventType, History, Process, Value};

use crate::simulate::Random;

/// Shifts each process's events by a random offset of up to `most_ns`. This preserves sequential
/// consistency.
pub fn skewed(history: &History, most_ns: u64, seed: u64) -> History {
    let mut random = Random(seed);
    let mut shifts: HashMap<Process, u64> = HashMap::new();
    let mut events: Vec<Event> = history.events().map(|event| event.to_event()).collect();
    for event in &mut events {
        event.time += *shifts.entry(event.process).or_insert_with(|| random.below(most_ns));
    }
    events.sort_by_key(|event| event.time);
    History::new(events).unwrap()
}

/// Swaps the results of two reads by one process, after `share` percent of the history, so that it sees
/// another process's writes in reverse order. Values must be unique. Returns the new history and the
/// positions of the reads, or `None` if no pair is suitable.
pub fn reverse_reads(history: &History, share: usize) -> Option<(History, [usize; 2])> {
    let mut events: Vec<Event> = history.events().map(|event| event.to_event()).collect();
    let mut writes: HashMap<Value, (Process, usize)> = HashMap::new();
    for op in history.operations().filter(|op| op.invocation.f == "write" && op.ret().is_some()) {
        writes.insert(op.invocation.value.to_value(), (op.process(), op.call));
    }
    // The value, invocation and completion of the last read, by process and key.
    let mut last: HashMap<(Process, Option<Value>), (Value, usize, usize)> = HashMap::new();
    let mut found = None;
    for op in history.operations().filter(|op| op.call >= events.len() * share / 100) {
        let Some((ret, completion)) = op.completion.filter(|(_, event)| event.event_type == EventType::Ok)
        else {
            continue;
        };
        if op.invocation.f != "read" {
            continue;
        }
        let value = completion.value.to_value();
        let key = value.as_pair().map(|(key, _)| key.clone());
        let place = (op.process(), key);
        if let Some((before, call, ret_before)) = last.get(&place)
            && let (Some(one), Some(two)) = (writes.get(before), writes.get(&value))
            && one.0 == two.0
            && one.0 != op.process()
            && one.1 < two.1
        {
            found = Some(([*call, op.call], [*ret_before, ret]));
            break;
        }
        last.insert(place, (value, op.call, ret));
    }
    let (calls, [one, two]) = found?;
    let value = std::mem::take(&mut events[one].value);
    events[one].value = std::mem::replace(&mut events[two].value, value);
    Some((History::new(events).unwrap(), calls))
}
