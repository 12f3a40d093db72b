//! The `watch` workload, which detects lost, duplicated and reordered change events.
//!
//! Based on Jepsen's etcd `watch`. `write` takes a unique value and returns its revision. `watch` takes
//! `{"from": r}` and returns the events from revision `r` on, as `[[r, v], …]`. Every third thread
//! watches, and resumes where it stopped even after a crash. After the answer
//! `{"compacted": r, "events": […]}`, it resumes at `r`, the first revision that the server still has.
//!
//! With `watched-keys`, `write` takes `{"key": k, "value": v}`, which is also the value of its event, and a watch
//! has `"prefix": true` and covers all keys. With `deletes`, the value may be null. Such a write fails if the key
//! does not exist, because it then creates no revision. With `jumps`, every second watcher sometimes continues at
//! an older or a future revision. Only such a watch meets the edge of a compaction, or waits for its start.

use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex, PoisonError};

use checkers::invariants;
use checkers::stats::StatsChecker;
use checkers::{Checker, Event, EventType, Name, Value};
use rand::Rng;
use rand_chacha::ChaCha8Rng;

use crate::action::map;
use crate::client::Op;
use crate::common::{no_option, number, switch};
use crate::generator::{Context, Generator, GeneratorExt, Next, Thread, earlier, phases, repeat};
use crate::workload::{Capability, Setting, Workload, WorkloadOptions};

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
/// One in this many watches of a jumping watcher starts elsewhere.
const JUMP_ONE_IN: u32 = 4;
/// The distances of jumps from the newest revision. The limit keeps the history linear in the number of writes.
const JUMPS: [RangeInclusive<i64>; 3] = [-2_048..=0, -64..=0, 2..=256];
const MAX_KEYS: i64 = 1_000;

const SETTINGS: &[Setting] = &[
    Setting {
        name: "watched-keys",
        summary: "number of keys, which one watch of their prefix covers (default: 1)",
    },
    Setting { name: "deletes", summary: "whether clients also delete the keys: true or false (default)" },
    Setting {
        name: "jumps",
        summary: "whether some watchers restart at older and at future revisions: true or false (default)",
    },
];

#[derive(Clone, Copy, Debug, Default)]
struct Options {
    /// The number of keys after the first.
    more_keys: usize,
    deletes: bool,
    jumps: bool,
}

impl Options {
    fn has_keys(self) -> bool {
        self.more_keys > 0 || self.deletes
    }

    /// Returns the argument of a write.
    fn change(self, key: usize, value: Value) -> Value {
        if self.has_keys() { map([("key", format!("w{key}").into()), ("value", value)]) } else { value }
    }
}

/// The `watch` workload.
#[derive(Debug, Default)]
pub struct WatchWorkload {
    options: Options,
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

    fn settings(&self) -> &'static [Setting] {
        SETTINGS
    }

    fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        match name {
            "watched-keys" => self.options.more_keys = number(name, value, 1..=MAX_KEYS)? as usize - 1,
            "deletes" => self.options.deletes = switch(name, value)?,
            "jumps" => self.options.jumps = switch(name, value)?,
            _ => return Err(no_option(self, name)),
        }
        Ok(())
    }

    fn validate(&self, _concurrency: u32, has_programs: bool) -> Result<(), String> {
        if has_programs && self.options.has_keys() {
            let setting = if self.options.deletes { "deletes" } else { "watched-keys" };
            return Err(format!(
                "{setting} needs a built-in client, because a program watches one key; remove it"
            ));
        }
        Ok(())
    }

    fn generator(&self, _options: &WorkloadOptions) -> Box<dyn Generator> {
        *lock(&self.watchers) = Watchers { options: self.options, ..Watchers::default() };
        Box::new(WatchGenerator {
            watchers: Arc::clone(&self.watchers),
            write: Name::from("write"),
            written: 0,
            exists: vec![false; self.options.more_keys + 1],
        })
    }

    /// Writes a final value, then every client watches until it receives that write. A client that has
    /// not watched before starts at the first revision.
    fn final_generator(&self, _options: &WorkloadOptions) -> Option<Box<dyn Generator>> {
        let last =
            repeat(Op::new("write", self.options.change(0, LAST_VALUE.into()))).limit(LAST_WRITES).until_ok();
        let last = LastWrite { watchers: Arc::clone(&self.watchers), writes: last, open: 0 };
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
    /// The revision at which it continues instead, until it receives something.
    jump: Option<i64>,
}

#[derive(Debug, Default)]
struct Watchers {
    options: Options,
    by_thread: Vec<Watcher>,
    /// The revision of the first acknowledged write, and the highest one.
    written: Option<(i64, i64)>,
    /// The revision of the final write.
    last: i64,
}

impl Watchers {
    fn watch_op(&mut self, thread: u32) -> Op {
        let (has_keys, watcher) = (self.options.has_keys(), *self.of(thread));
        let from = watcher.jump.unwrap_or(watcher.last_revision.saturating_add(1));
        // Earlier revisions may belong to other users, and the keys do not tell where the run began.
        let first = self.written.filter(|_| has_keys).map_or(1, |(first, _)| first);
        let prefix = has_keys.then_some(("prefix", Value::Bool(true)));
        Op::new("watch", map([("from", from.max(first).into())].into_iter().chain(prefix)))
    }

    /// Returns the next watch of the main phase, or `None` if it must wait for the first write.
    fn next_watch(&mut self, thread: u32, rng: &mut ChaCha8Rng) -> Option<Op> {
        // The other watchers keep their streams open, which finds other bugs.
        let jumps = self.options.jumps && thread.is_multiple_of(2 * WATCHER_ONE_IN);
        match self.written {
            Some((first, newest)) if jumps && rng.random_ratio(1, JUMP_ONE_IN) => {
                let distances = JUMPS[rng.random_range(0..JUMPS.len())].clone();
                self.of(thread).jump = Some(newest.saturating_add(rng.random_range(distances)).max(first));
            }
            None if self.options.has_keys() => return None,
            _ => {}
        }
        Some(self.watch_op(thread))
    }

    fn of(&mut self, thread: u32) -> &mut Watcher {
        let at = thread as usize;
        if at >= self.by_thread.len() {
            self.by_thread.resize(at + 1, Watcher::default());
        }
        &mut self.by_thread[at]
    }

    /// Records the revision of a write, or the events that a thread received.
    fn observe(&mut self, thread: Thread, event: &Event) {
        let (Thread::Client(number), EventType::Ok) = (thread, event.event_type) else { return };
        if event.f != *"watch" {
            if let Some(revision) = event.value.as_int() {
                let (first, newest) = self.written.unwrap_or((revision, revision));
                self.written = Some((first, newest.max(revision)));
            }
            return;
        }
        let watcher = self.of(number);
        let events = event.value.get("events").unwrap_or(&event.value).as_list();
        if let Some((revision, _)) = events.and_then(<[Value]>::last).and_then(Value::as_pair) {
            watcher.last_revision = revision.as_int().unwrap_or(watcher.last_revision);
            (watcher.empty_polls, watcher.jump) = (0, None);
        }
        if let Some(first) = event.value["compacted"].as_int() {
            let reached = watcher.jump.take().map_or(watcher.last_revision, |from| from - 1);
            watcher.last_revision = reached.max(first.saturating_sub(1));
        }
    }
}

struct WatchGenerator {
    watchers: Arc<Mutex<Watchers>>,
    write: Name,
    written: i64,
    /// Whether the last request for each key was no delete.
    exists: Vec<bool>,
}

impl Generator for WatchGenerator {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        let Some(&thread) = ctx.free.first() else { return Next::Pending(None) };
        let mut watchers = lock(&self.watchers);
        if let Thread::Client(number) = thread
            && number % WATCHER_ONE_IN == 0
            && let Some(watch) = watchers.next_watch(number, ctx.rng)
        {
            return Next::Invoke(thread, watch);
        }
        let options = watchers.options;
        let key = if options.has_keys() { ctx.rng.random_range(0..self.exists.len()) } else { 0 };
        // Two of five revisions are then deletes.
        let deletes = options.deletes && self.exists[key] && ctx.rng.random_ratio(2, 3);
        self.exists[key] = !deletes;
        self.written += 1;
        let value = if deletes { Value::Nil } else { Value::Int(self.written) };
        Next::Invoke(thread, Op { f: self.write.clone(), value: options.change(key, value) })
    }

    fn update(&mut self, thread: Thread, event: &Event) {
        lock(&self.watchers).observe(thread, event);
    }
}

/// Retries the final write until it succeeds, and records its revision.
struct LastWrite<W> {
    watchers: Arc<Mutex<Watchers>>,
    writes: W,
    /// The number of writes without a completion.
    open: usize,
}

impl<W: Generator> Generator for LastWrite<W> {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        match self.writes.next(ctx) {
            // A concurrent write may get a later revision, and the next phase would not learn of it.
            Next::Done if self.open > 0 => Next::Pending(None),
            next => next,
        }
    }

    fn update(&mut self, thread: Thread, event: &Event) {
        self.open = if event.is_invoke() { self.open + 1 } else { self.open.saturating_sub(1) };
        if let (EventType::Ok, Some(revision)) = (event.event_type, event.value.as_int()) {
            let mut watchers = lock(&self.watchers);
            watchers.last = watchers.last.max(revision);
            watchers.observe(thread, event);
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
                // A future revision would never come.
                watcher.jump = None;
                return Next::Invoke(thread, watchers.watch_op(number));
            }
            waits = true;
        }
        if waits { Next::Pending(soonest) } else { Next::Done }
    }

    fn update(&mut self, thread: Thread, event: &Event) {
        lock(&self.0).observe(thread, event);
    }
}
