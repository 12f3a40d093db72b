//! Continues a drain until the missing elements have arrived, and one that was sent after healing.
//!
//! A broker holds a delivered message until it notices that the consumer's connection is dead, and reports
//! an empty queue meanwhile. One empty answer therefore proves no loss. Nor does it prove recovery, because a queue
//! whose worker has stopped gives the same answer.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use checkers::{Event, EventType, History, OpStatus, Value};
use results::internal::thresholds::delivery::PROBES_OF_QUEUE;
use results::internal::{DeliverySeen, FinalWaitEvent};
use workloads::{Context, Generator, Next, Op, Thread};

/// The pause of a client after a dequeue that returned no element, in nanoseconds.
const PAUSE: u64 = 250_000_000;

/// What a queue must deliver.
#[derive(Clone, Copy)]
pub(super) struct Demands {
    /// Whether every acknowledged element must arrive.
    pub(super) every_element: bool,
    /// One element that was sent at this time or later must arrive. Such an element is called fresh.
    pub(super) one_sent_since: Option<u64>,
    /// The wait ends once, for this long, no missing element has arrived and no client has begun to fail.
    pub(super) quiet_limit: Duration,
}

/// The dequeues of the wait, and the enqueues that probe the queue.
#[derive(Default)]
pub(super) struct Deliveries {
    needs_every_element: bool,
    needs_fresh: bool,
    quiet_limit: u64,
    /// The acknowledged enqueues of each element minus its dequeues, if they differ.
    balance: BTreeMap<Value, i64>,
    /// The number of elements with a positive balance.
    missing: usize,
    /// When each missing element was sent, and when the last probe was.
    sent_at: BTreeMap<Value, u64>,
    probed_at: Option<u64>,
    fresh: BTreeSet<Value>,
    has_delivered: bool,
    /// An unused element. There is none if the workload's elements are not integers.
    next_probe: Option<i64>,
    probes: u64,
    probe_at: u64,
    is_probing: bool,
    last_arrival: Option<u64>,
    end: Option<u64>,
    has_given_up: bool,
    /// The threads whose last dequeue returned no element.
    paused_until: BTreeMap<Thread, u64>,
    /// The threads whose last dequeue was unsuccessful.
    failing: BTreeSet<Thread>,
}

impl Deliveries {
    pub(super) fn after(history: &History, demands: Demands) -> Self {
        let mut wait = Deliveries {
            needs_every_element: demands.every_element,
            needs_fresh: demands.one_sent_since.is_some(),
            quiet_limit: u64::try_from(demands.quiet_limit.as_nanos()).unwrap_or(u64::MAX),
            next_probe: Some(1),
            ..Deliveries::default()
        };
        // The enqueues come first, because a dequeue can begin before the enqueue of its element.
        for enqueue in history.operations().filter(|it| it.invocation.f == "enqueue") {
            let element = enqueue.invocation.value.to_value();
            wait.reserve(&element);
            let is_fresh = demands.one_sent_since.is_some_and(|time| enqueue.invocation.time >= time);
            if is_fresh && enqueue.status() != OpStatus::Fail {
                wait.fresh.insert(element.clone());
            }
            if enqueue.status() == OpStatus::Ok {
                wait.count(&element, 1);
                wait.sent_at.insert(element, enqueue.invocation.time);
            }
        }
        for answer in history.events().filter(|it| it.event_type == EventType::Ok && !it.value.is_nil()) {
            match answer.f.as_str() {
                "dequeue" => wait.deliver(&answer.value.to_value()),
                "drain" => {
                    answer.value.as_list().into_iter().flatten().for_each(|it| wait.deliver(&it.to_value()))
                }
                _ => {}
            }
        }
        wait.needs_fresh &= wait.next_probe.is_some() || !wait.fresh.is_empty();
        wait
    }

    /// Keeps probes from using `element`.
    fn reserve(&mut self, element: &Value) {
        let successor = element.as_int().and_then(|number| number.checked_add(1));
        self.next_probe = self.next_probe.zip(successor).map(|(next, successor)| next.max(successor));
    }

    fn count(&mut self, element: &Value, change: i64) {
        let before = self.balance.remove(element).unwrap_or(0);
        let after = before + change;
        self.missing = self.missing + usize::from(after > 0) - usize::from(before > 0);
        if after != 0 {
            self.balance.insert(element.clone(), after);
        }
    }

    fn deliver(&mut self, element: &Value) {
        self.count(element, -1);
        self.sent_at.remove(element);
        self.has_delivered = true;
        self.needs_fresh &= !self.fresh.contains(element);
    }

    pub(super) fn awaits_missing(&self) -> bool {
        self.needs_every_element && self.missing > 0
    }

    pub(super) fn is_complete(&self) -> bool {
        !self.awaits_missing() && !self.needs_fresh && !self.is_probing
    }

    /// Describes a wait that ended at `now` without being complete.
    pub(super) fn outcome(&self, began: u64, now: u64) -> (DeliverySeen, FinalWaitEvent) {
        let quiet = now.saturating_sub(self.last_arrival.unwrap_or(began));
        let is_progressing = !self.has_given_up && quiet < self.quiet_limit;
        let wait = FinalWaitEvent {
            seconds: Duration::from_nanos(now.saturating_sub(began)).as_secs_f64(),
            quiet_seconds: Duration::from_nanos(quiet).as_secs_f64(),
            still_progressing: is_progressing,
            ..FinalWaitEvent::default()
        };
        (DeliverySeen { is_overdue: self.needs_fresh, has_worked: self.has_delivered, is_progressing }, wait)
    }

    /// Returns a probe if one is due. The nodes take turns, and a dequeue precedes each further probe.
    fn probe(&self, ctx: &Context<'_>) -> Option<Next> {
        let is_wanted = self.needs_fresh && !self.is_probing && self.probes < PROBES_OF_QUEUE;
        let element = self.next_probe.filter(|_| is_wanted && ctx.time >= self.probe_at)?;
        let thread = ctx.threads.iter().cycle().nth(self.probes as usize)?;
        ctx.free.contains(thread).then(|| Next::Invoke(*thread, Op::new("enqueue", Value::Int(element))))
    }

    fn note_probe(&mut self, thread: Thread, event: &Event) {
        self.is_probing = event.is_invoke();
        self.probe_at = u64::MAX;
        self.paused_until.remove(&thread);
        match event.event_type {
            EventType::Invoke => {
                self.probes += 1;
                self.reserve(&event.value);
                self.fresh.insert(event.value.clone());
            }
            EventType::Ok => {
                self.count(&event.value, 1);
                self.probed_at = Some(event.time);
            }
            EventType::Fail | EventType::Info => {}
        }
    }

    fn note_dequeue(&mut self, thread: Thread, event: &Event) {
        let is_ok = event.event_type == EventType::Ok;
        let is_missing = self.balance.get(&event.value).is_some_and(|count| *count > 0);
        let is_arrival = is_ok && (is_missing || self.needs_fresh && self.fresh.contains(&event.value));
        // A dequeue that breaks can make the broker hold an element once more.
        let begins_to_fail = !is_ok && self.failing.insert(thread);
        if is_arrival || begins_to_fail {
            // The last probe may take as long as this element has.
            let delay = self.sent_at.get(&event.value).map_or(0, |sent| event.time.saturating_sub(*sent));
            let due = self.probed_at.map_or(0, |sent| sent.saturating_add(delay)).max(event.time);
            self.end = self.end.max(Some(due.saturating_add(self.quiet_limit)));
        }
        let next_probe_at = event.time.saturating_add(self.quiet_limit / PROBES_OF_QUEUE);
        self.probe_at = self.probe_at.min(next_probe_at);
        if is_arrival {
            self.last_arrival = Some(event.time);
            // Further probes would only lengthen a backlog.
            self.probe_at = next_probe_at;
        }
        if is_ok {
            self.failing.remove(&thread);
        }
        if is_ok && !event.value.is_nil() {
            self.deliver(&event.value);
        } else {
            self.paused_until.insert(thread, event.time.saturating_add(PAUSE));
        }
    }
}

impl Generator for Deliveries {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        let end = *self.end.get_or_insert(ctx.time.saturating_add(self.quiet_limit));
        let due = |thread: &Thread| self.paused_until.get(thread).copied().unwrap_or(0);
        // A thread stops at its first answer without an element after the end.
        let is_active = |thread: &&Thread| due(thread) < end.saturating_add(PAUSE);
        self.has_given_up = !ctx.threads.iter().any(|thread| is_active(&thread));
        if self.has_given_up || self.is_complete() {
            return Next::Done;
        }
        if let Some(probe) = self.probe(ctx).filter(|_| ctx.time < end) {
            return probe;
        }
        match ctx.free.iter().filter(is_active).min_by_key(|thread| due(thread)) {
            Some(thread) if due(thread) <= ctx.time => Next::Invoke(*thread, Op::new("dequeue", Value::Nil)),
            waiting => Next::Pending(waiting.map(due)),
        }
    }

    fn update(&mut self, thread: Thread, event: &Event) {
        match event.f.as_str() {
            "enqueue" => self.note_probe(thread, event),
            "dequeue" if !event.is_invoke() => self.note_dequeue(thread, event),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests;
