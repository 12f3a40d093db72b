//! The `queue` workload, which detects lost and duplicated elements.
//!
//! Based on Jepsen's `queue`. `enqueue` takes a unique integer. `dequeue` takes null and returns an
//! element, or null if the queue is empty. The final phase drains the queue, and a run then waits for
//! the elements that are still missing.

use std::time::Duration;

use checkers::invariants;
use checkers::stats::StatsChecker;
use checkers::{Checker, Event, EventType, Name, Value};
use rand::Rng;

use crate::client::Op;
use crate::generator::{Context, Generator, GeneratorExt, Next, Thread, each_thread, sleep};
use crate::workload::{Capability, Setting, Workload, WorkloadOptions};

/// The default wait before draining, which lets the servers agree on their roles.
const SETTLE: Duration = Duration::from_secs(5);
/// A thread stops draining after this many consecutive failures.
const TRIES: u32 = 20;

/// The `queue` workload with its default settings; see [`ConfigurableQueue`].
#[derive(Debug, Default)]
pub struct Queue;

impl Workload for Queue {
    fn name(&self) -> &'static str {
        "queue"
    }

    fn summary(&self) -> &'static str {
        "enqueues and dequeues unique elements; checks that none is lost or duplicated"
    }

    fn requires(&self) -> &'static [Capability] {
        &[Capability::Queue]
    }

    fn generator(&self, _options: &WorkloadOptions) -> Box<dyn Generator> {
        Box::new(QueueGenerator { enqueue: Name::from("enqueue"), enqueued: 0, length: 0 })
    }

    fn final_generator(&self, options: &WorkloadOptions) -> Option<Box<dyn Generator>> {
        ConfigurableQueue::default().final_generator(options)
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        ConfigurableQueue::default().checkers()
    }

    fn checkers_of_others(&self) -> Vec<Box<dyn Checker>> {
        ConfigurableQueue::default().checkers_of_others()
    }
}

/// The delivery guarantee: exactly, at least or at most once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Delivery {
    Exactly,
    AtLeast,
    AtMost,
}

/// The `queue` workload with the settings `promise`, `redelivers` and `settle`.
#[derive(Debug)]
pub struct ConfigurableQueue {
    delivery: Delivery,
    redelivers: bool,
    settle: Duration,
}

impl Default for ConfigurableQueue {
    fn default() -> Self {
        ConfigurableQueue { delivery: Delivery::Exactly, redelivers: false, settle: SETTLE }
    }
}

impl ConfigurableQueue {
    /// Both checkers reject elements that were never enqueued.
    fn checkers_with(&self, losses: invariants::TotalQueue) -> Vec<Box<dyn Checker>> {
        let losses = invariants::TotalQueue { redelivers: self.redelivers, ..losses };
        match self.delivery {
            Delivery::Exactly => vec![Box::new(invariants::Queue), Box::new(losses), Box::new(StatsChecker)],
            Delivery::AtLeast => vec![Box::new(losses), Box::new(StatsChecker)],
            Delivery::AtMost => vec![Box::new(invariants::Queue), Box::new(StatsChecker)],
        }
    }
}

impl Workload for ConfigurableQueue {
    fn name(&self) -> &'static str {
        Queue.name()
    }

    fn summary(&self) -> &'static str {
        Queue.summary()
    }

    fn requires(&self) -> &'static [Capability] {
        Queue.requires()
    }

    fn settings(&self) -> &'static [Setting] {
        &[
            Setting {
                name: "promise",
                summary: "delivery guarantee: exactly-once (default), at-least-once or at-most-once",
            },
            Setting {
                name: "redelivers",
                summary: "whether an element stays in the queue if the outcome of its dequeue is unknown: true \
                     or false (default)",
            },
            Setting {
                name: "settle",
                summary: "seconds to wait before the final drain (default: 5, maximum: 20)",
            },
        ]
    }

    fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        match (name, value) {
            ("promise", "exactly-once") => self.delivery = Delivery::Exactly,
            ("promise", "at-least-once") => self.delivery = Delivery::AtLeast,
            ("promise", "at-most-once") => self.delivery = Delivery::AtMost,
            ("promise", _) => {
                return Err(format!("{name}={value}: expected exactly-once, at-least-once or at-most-once"));
            }
            ("redelivers", _) => {
                self.redelivers =
                    value.parse().map_err(|_| format!("{name}={value}: expected true or false"))?;
            }
            ("settle", _) => self.settle = crate::common::settle_time(value)?,
            _ => return Err(format!("the workload `queue` has no option `{name}`")),
        }
        Ok(())
    }

    fn generator(&self, options: &WorkloadOptions) -> Box<dyn Generator> {
        Queue.generator(options)
    }

    /// One client per node drains the queue. It waits first, because a deposed primary may still report
    /// an empty queue.
    fn final_generator(&self, options: &WorkloadOptions) -> Option<Box<dyn Generator>> {
        let drains = each_thread(|_| Drain::default().until_failing(TRIES));
        Some(sleep(self.settle).then(drains.on_threads(options.one_thread_per_node())).boxed())
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        self.checkers_with(invariants::TotalQueue { tells_empty: true, ..invariants::TotalQueue::default() })
    }

    fn checkers_of_others(&self) -> Vec<Box<dyn Checker>> {
        self.checkers_with(invariants::TotalQueue::default())
    }
}

fn dequeue() -> Op {
    Op::new("dequeue", Value::Nil)
}

/// Dequeues until the queue is empty.
#[derive(Debug, Default)]
struct Drain {
    is_empty: bool,
}

impl Generator for Drain {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        if self.is_empty { Next::Done } else { ctx.invoke_with(|_| dequeue()) }
    }

    fn update(&mut self, _thread: Thread, event: &Event) {
        self.is_empty |= event.event_type == EventType::Ok && event.f == *"dequeue" && event.value.is_nil();
    }
}

struct QueueGenerator {
    enqueue: Name,
    enqueued: i64,
    /// The queue length, estimated from successful operations.
    length: i64,
}

impl Generator for QueueGenerator {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        ctx.invoke_with(|ctx| {
            // Keep about 100 elements queued. An empty queue exposes no elements to faults, and an
            // ever-growing one takes too long to drain.
            let dequeues = if self.length > 100 { 3 } else { 2 };
            if self.enqueued > 0 && ctx.rng.random_range(0..5) < dequeues {
                return dequeue();
            }
            self.enqueued += 1;
            Op { f: self.enqueue.clone(), value: Value::Int(self.enqueued) }
        })
    }

    fn update(&mut self, _thread: Thread, event: &Event) {
        if event.event_type == EventType::Ok && !event.value.is_nil() {
            self.length += if event.f == self.enqueue { 1 } else { -1 };
        }
    }
}
