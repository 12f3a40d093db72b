//! The `watch` workload, which detects lost, duplicated and reordered change events.
//!
//! Based on Jepsen's etcd `watch`. `write` takes a unique value and returns its revision. `watch` takes
//! `{"from": r}` and returns the events from revision `r` on, as `[[r, v], …]`. Every third thread
//! watches, and resumes where it stopped even after a crash. After the answer
//! `{"compacted": r, "events": […]}`, it resumes at `r`, the first revision that the server still has.

use std::sync::{Arc, Mutex, PoisonError};

use checkers::invariants;
use checkers::stats::StatsChecker;
use checkers::{Checker, Event, EventType, Name, Value};

use crate::client::Op;
use crate::generator::{Context, Generator, GeneratorExt, Next, Thread, earlier, phases, repeat};
use crate::workload::{Capability, Workload, WorkloadOptions};

#[doc(hidden)]
pub use crate::compat::watch::*;

/// One in this many threads watches.
const WATCHER_ONE_IN: u32 = 3;
/// In the final phase, a watcher gives up after this many consecutive watches without events.
const LAST_WATCHES: u32 = 100;
/// Each such watch lengthens the pause before the next by this many nanoseconds. A replica thus has 20 s to catch up.
const PAUSE_STEP: u64 = 4_000_000;
/// The maximum number of attempts at the final write.
const LAST_WRITES: u64 = 20;
/// The value of the final write.
const LAST_VALUE: i64 = -1;

/// The `watch` workload.
#[derive(Debug, Default)]
pub struct WatchWorkload {
    watchers: Arc<Mutex<Watchers>>,
}

impl Workload for WatchWorkload {
    fn name(&self) -> &'static str {
        "watch"
    }

    fn summary(&self) -> &'static str {
        "watches a key while clients write it; checks that each change arrives once, in order"
    }

    fn requires(&self) -> &'static [Capability] {
        &[Capability::Watch]
    }

    fn generator(&self, _options: &WorkloadOptions) -> Box<dyn Generator> {
        *lock(&self.watchers) = Watchers::default();
        Box::new(WatchGenerator {
            watchers: Arc::clone(&self.watchers),
            write: Name::from("write"),
            written: 0,
        })
    }

    /// Writes a final value, then every client watches until it receives that write. A client that has
    /// not watched before starts at the first revision.
    fn final_generator(&self, _options: &WorkloadOptions) -> Option<Box<dyn Generator>> {
        let last = repeat(Op::new("write", LAST_VALUE)).limit(LAST_WRITES).until_ok();
        let last = LastWrite { watchers: Arc::clone(&self.watchers), writes: last };
        let watches = LastWatches(Arc::clone(&self.watchers));
        Some(phases(vec![last.boxed(), watches.boxed()]).boxed())
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        vec![Box::new(invariants::WatchDelivery { to_the_end: true }), Box::new(StatsChecker)]
    }

    fn checkers_of_others(&self) -> Vec<Box<dyn Checker>> {
        vec![Box::new(invariants::WatchDelivery::default()), Box::new(StatsChecker)]
    }
}

/// Ignores poisoning, because the positions remain usable after a panic.
fn lock(watchers: &Mutex<Watchers>) -> std::sync::MutexGuard<'_, Watchers> {
    watchers.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The progress of one thread.
#[derive(Clone, Copy, Debug, Default)]
struct Watcher {
    /// The last revision received.
    last_revision: i64,
    /// The number of consecutive watches without events in the final phase.
    empty_polls: u32,
    /// When the last of them began.
    polled_at: u64,
}

#[derive(Debug, Default)]
struct Watchers {
    by_thread: Vec<Watcher>,
    /// The revision of the final write.
    last: i64,
}

impl Watcher {
    fn watch_op(&self) -> Op {
        Op::new("watch", Value::Map([(Value::from("from"), Value::Int(self.last_revision + 1))].into()))
    }
}

impl Watchers {
    fn of(&mut self, thread: u32) -> &mut Watcher {
        let at = thread as usize;
        if at >= self.by_thread.len() {
            self.by_thread.resize(at + 1, Watcher::default());
        }
        &mut self.by_thread[at]
    }

    /// Records the events that a thread received.
    fn observe(&mut self, thread: Thread, event: &Event) {
        let (Thread::Client(number), EventType::Ok) = (thread, event.event_type) else { return };
        if event.f != *"watch" {
            return;
        }
        let watcher = self.of(number);
        let events = event.value.get("events").unwrap_or(&event.value).as_list();
        if let Some((revision, _)) = events.and_then(<[Value]>::last).and_then(Value::as_pair) {
            watcher.last_revision = revision.as_int().unwrap_or(watcher.last_revision);
            watcher.empty_polls = 0;
        }
        if let Some(first) = event.value["compacted"].as_int() {
            watcher.last_revision = watcher.last_revision.max(first.saturating_sub(1));
        }
    }
}

struct WatchGenerator {
    watchers: Arc<Mutex<Watchers>>,
    write: Name,
    written: i64,
}

impl Generator for WatchGenerator {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        let Some(&thread) = ctx.free.first() else { return Next::Pending(None) };
        match thread {
            Thread::Client(number) if number % WATCHER_ONE_IN == 0 => {
                Next::Invoke(thread, lock(&self.watchers).of(number).watch_op())
            }
            _ => {
                self.written += 1;
                Next::Invoke(thread, Op { f: self.write.clone(), value: Value::Int(self.written) })
            }
        }
    }

    fn update(&mut self, thread: Thread, event: &Event) {
        lock(&self.watchers).observe(thread, event);
    }
}

/// Retries the final write until it succeeds, and records its revision.
struct LastWrite<W> {
    watchers: Arc<Mutex<Watchers>>,
    writes: W,
}

impl<W: Generator> Generator for LastWrite<W> {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        self.writes.next(ctx)
    }

    fn update(&mut self, thread: Thread, event: &Event) {
        if let (EventType::Ok, Some(revision)) = (event.event_type, event.value.as_int()) {
            let mut watchers = lock(&self.watchers);
            watchers.last = watchers.last.max(revision);
        }
        self.writes.update(thread, event);
    }
}

/// Watches on each thread until it has received the final revision.
struct LastWatches(Arc<Mutex<Watchers>>);

impl Generator for LastWatches {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        let mut watchers = lock(&self.0);
        let (mut waits, mut soonest) = (false, None);
        for &thread in ctx.threads {
            let Thread::Client(number) = thread else { continue };
            let last = watchers.last;
            let watcher = watchers.of(number);
            if watcher.last_revision >= last || watcher.empty_polls >= LAST_WATCHES {
                continue;
            }
            let due = watcher.polled_at + PAUSE_STEP * u64::from(watcher.empty_polls);
            if due > ctx.time {
                soonest = earlier(soonest, Some(due));
            } else if ctx.free.contains(&thread) {
                (watcher.empty_polls, watcher.polled_at) = (watcher.empty_polls + 1, ctx.time);
                return Next::Invoke(thread, watcher.watch_op());
            }
            waits = true;
        }
        if waits { Next::Pending(soonest) } else { Next::Done }
    }

    fn update(&mut self, thread: Thread, event: &Event) {
        lock(&self.0).observe(thread, event);
    }
}
