//! Continues a drain while acknowledged elements are missing.
//!
//! A broker holds a delivered message until it notices that the consumer's connection is dead, and reports
//! an empty queue meanwhile. One empty answer therefore proves no loss.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use checkers::{Event, EventType, History, OpStatus, Value};

use super::dequeue;
use crate::generator::{Context, Generator, GeneratorExt, Next, Thread, nanoseconds};
use crate::workload::WorkloadOptions;

/// The pause of a client after a dequeue that returned no element.
const PAUSE: Duration = Duration::from_millis(250);

/// Returns dequeues at each node, until the elements that `history` lacks have arrived, or `None` if it lacks
/// none. They give up once, for `limit`, no such element has arrived and no client has begun to fail.
pub fn await_redeliveries(
    history: &History,
    options: &WorkloadOptions,
    limit: Duration,
) -> Option<Box<dyn Generator>> {
    let missing = missing(history);
    let wait =
        Redeliveries { missing, limit, end: None, paused_until: BTreeMap::new(), failing: BTreeSet::new() };
    (!wait.missing.is_empty()).then(|| wait.on_threads(options.one_thread_per_node()).boxed())
}

/// Returns how many acknowledged enqueues of each element no dequeue has matched.
fn missing(history: &History) -> BTreeMap<Value, i64> {
    let mut balance: BTreeMap<Value, i64> = BTreeMap::new();
    let mut count = |element: Value, change: i64| *balance.entry(element).or_default() += change;
    for operation in history.operations().filter(|operation| operation.status() == OpStatus::Ok) {
        let Some((_, answer)) = operation.completion else { continue };
        match operation.invocation.f.as_str() {
            "enqueue" => count(operation.invocation.value.to_value(), 1),
            "dequeue" => count(answer.value.to_value(), -1),
            "drain" => answer.value.as_list().into_iter().flatten().for_each(|it| count(it.to_value(), -1)),
            _ => {}
        }
    }
    balance.retain(|_, count| *count > 0);
    balance
}

struct Redeliveries {
    missing: BTreeMap<Value, i64>,
    limit: Duration,
    end: Option<u64>,
    /// The threads whose last dequeue returned no element.
    paused_until: BTreeMap<Thread, u64>,
    /// The threads whose last dequeue was unsuccessful.
    failing: BTreeSet<Thread>,
}

impl Generator for Redeliveries {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        let end = *self.end.get_or_insert(ctx.time.saturating_add(nanoseconds(self.limit)));
        let due = |thread: &Thread| self.paused_until.get(thread).copied().unwrap_or(0);
        // A thread that is receiving elements continues after the end.
        let is_active = |thread: &&Thread| due(thread) <= end;
        if self.missing.is_empty() || !ctx.threads.iter().any(|thread| is_active(&thread)) {
            return Next::Done;
        }
        match ctx.free.iter().filter(is_active).min_by_key(|thread| due(thread)) {
            Some(thread) if due(thread) <= ctx.time => Next::Invoke(*thread, dequeue()),
            waiting => Next::Pending(waiting.map(due)),
        }
    }

    fn update(&mut self, thread: Thread, event: &Event) {
        if event.is_invoke() || event.f != *"dequeue" {
            return;
        }
        let is_ok = event.event_type == EventType::Ok;
        // A dequeue that breaks can make the broker hold an element once more.
        let renews =
            if is_ok { self.missing.contains_key(&event.value) } else { self.failing.insert(thread) };
        if renews {
            self.end = Some(event.time.saturating_add(nanoseconds(self.limit)));
        }
        if is_ok {
            self.failing.remove(&thread);
        }
        if !is_ok || event.value.is_nil() {
            self.paused_until.insert(thread, event.time.saturating_add(nanoseconds(PAUSE)));
        } else if let Some(count) = self.missing.get_mut(&event.value) {
            *count -= 1;
            if *count == 0 {
                self.missing.remove(&event.value);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use checkers::Recorder;

    use super::*;
    use crate::client::Outcome;
    use crate::generator::simulate::{Response, Simulation};

    /// Returns the second in which the wait ends if the broker releases the element 2 in the second `release`.
    /// One client always fails, and the other once, in the second `breaks`.
    fn last_second(dequeued: &[i64], release: u64, mut breaks: Option<u64>) -> Option<u64> {
        let recorder = Recorder::new();
        for element in [1, 2] {
            recorder.client().invoke("enqueue", element).ok(element);
        }
        for element in dequeued {
            recorder.client().invoke("dequeue", ()).ok(*element);
        }
        let options = WorkloadOptions { concurrency: 4, nodes: 2, compare_and_set: false };
        let mut wait = await_redeliveries(&recorder.history().unwrap(), &options, Duration::from_secs(20))?;
        let mut held = Some(Value::Int(2));
        let trace = Simulation::with_clients(4).run(&mut wait, |call, _| match call.thread {
            Thread::Client(0) => Response::fail_after_ms(1),
            _ if breaks.take_if(|at| call.time >= *at * 1_000_000_000).is_some() => {
                Response::fail_after_ms(1)
            }
            _ => {
                let element = held.take_if(|_| call.time >= release * 1_000_000_000);
                Response::new(Duration::from_millis(1), Outcome::Ok(element.unwrap_or_default()))
            }
        });
        assert!(trace.invocations().count() <= 2 * 150);
        Some((trace.time + 500_000_000) / 1_000_000_000)
    }

    #[test]
    fn the_drain_continues_only_while_elements_are_missing_and_within_the_limit() {
        assert_eq!(last_second(&[2, 1, 1], 0, None), None);
        assert_eq!(last_second(&[1, 1], 10, None), Some(10));
        assert_eq!(last_second(&[1], 30, Some(15)), Some(30));
        assert_eq!(last_second(&[1], 1000, None), Some(20));
    }
}
