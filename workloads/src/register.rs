//! The `register` workload, which tests linearizability on a series of short-lived keys.
//!
//! Based on Jepsen's `linearizable-register`. `read` takes `[key, null]`, `write` takes `[key, v]`, and
//! `cas` takes `[key, [from, to]]`. An unwritten key reads as `null`. A successful `cas` or `write`
//! returns its argument. A `cas` that does not find `from` is a `fail`.
//!
//! Each value is written to a key at most once. Every read therefore identifies the write that it saw,
//! and checking takes time proportional to the history.

mod edge_cases;
mod mismatches;
mod older_keys;

use std::collections::{BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use checkers::registry;
use checkers::sessions::ReadYourWrites;
use checkers::stats::StatsChecker;
use checkers::{Checker, Event, EventType, Name, Staleness, Value};
use rand::Rng;
use rand_chacha::ChaCha8Rng;

use crate::client::Op;
use crate::common::{number, once_each, switch};
use crate::generator::{Context, Generator, GeneratorExt, Next, Thread, each_thread, from_fn_while};
use crate::workload::{Capability, Setting, Workload, WorkloadOptions};
use edge_cases::EdgeCases;
use older_keys::OlderKeys;

/// The parameters of the `register` workload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RegisterOptions {
    /// The weight of reads. The default is 50 %, because an anomaly is only visible if a read observes
    /// it.
    pub reads: u32,
    /// The weight of writes. The default is 30 %. Writes are unconditional, so values keep changing even
    /// if every `cas` fails.
    pub writes: u32,
    /// The weight of `cas`. The default is 20 %. A successful `cas` orders two values, but under
    /// contention many fail and reveal little.
    pub cas: u32,
    /// The number of keys in use at once. `None` means a fifth of the client threads, and at least two.
    /// Five threads per key are enough to cause races while keeping the search cheap, and two keys
    /// expose an operation applied to the wrong key.
    pub active_keys: Option<usize>,
    /// The mean number of operations after which a key is retired. Each key draws its limit from 0.5 to
    /// 1.5 times this value, so that keys retire at different times. A timed-out operation may take
    /// effect at any later time, and this limit bounds how many of them accumulate on a key.
    pub operations_per_key: u32,
    /// One in this many `cas` operations deliberately expects the previous value. Otherwise every
    /// uncontended `cas` would succeed, and a store that skips the comparison would pass. Zero disables
    /// this.
    pub stale_cas_one_in: u32,
    /// The number of recently retired keys that the final phase reads, in addition to the active ones. A
    /// write lost in a crash is only detected if its key is read again. Unless this is zero, the phase also
    /// reads a few older keys, from all parts of the run.
    pub retired_keys_read: usize,
    /// A thread abandons its final reads after this many consecutive failures.
    pub final_read_tries: u32,
    /// The time limit for the final reads.
    pub final_time_limit: Duration,
}

impl Default for RegisterOptions {
    fn default() -> Self {
        RegisterOptions {
            reads: 5,
            writes: 3,
            cas: 2,
            active_keys: None,
            operations_per_key: 200,
            stale_cas_one_in: 8,
            retired_keys_read: 50,
            final_read_tries: 5,
            final_time_limit: Duration::from_secs(60),
        }
    }
}

/// The `register` workload.
#[derive(Debug, Default)]
pub struct Register {
    options: RegisterOptions,
    /// The keys that the final phase reads, recorded by the main phase.
    last_keys: Arc<Mutex<LastKeys>>,
    /// Whether only the session of each client is checked.
    is_weak: bool,
    max_staleness: Option<Duration>,
    has_edge_cases: bool,
    checks_mismatches: bool,
}

impl Register {
    /// Creates the workload with custom options.
    pub fn new(options: RegisterOptions) -> Self {
        Register { options, ..Register::default() }
    }
}

impl Workload for Register {
    fn name(&self) -> &'static str {
        "register"
    }

    fn summary(&self) -> &'static str {
        "runs reads, writes and compare-and-set on registers; checks linearizability"
    }

    fn requires(&self) -> &'static [Capability] {
        &[Capability::Registers]
    }

    fn settings(&self) -> &'static [Setting] {
        &[
            Setting { name: "cas", summary: "whether clients use compare-and-set: true (default) or false" },
            Setting {
                name: "keys",
                summary: "number of keys in use at once (default: a fifth of the clients, at least 2)",
            },
            Setting {
                name: "promise",
                summary: "guarantee to check: linearizable (default) or read-your-writes",
            },
            Setting {
                name: "max-staleness",
                summary: "with promise=read-your-writes, also check that no read is staler than this, such as 500ms",
            },
            Setting {
                name: "edge-cases",
                summary: "whether some keys get 0, repeated values and a cas before any write: true or false (default)",
            },
            Setting {
                name: "mismatches",
                summary: "whether a cas that reports another value is checked like a read: true or false (default)",
            },
        ]
    }

    fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        match name {
            "cas" => self.options.cas = if switch(name, value)? { RegisterOptions::default().cas } else { 0 },
            "edge-cases" => self.has_edge_cases = switch(name, value)?,
            "mismatches" => self.checks_mismatches = switch(name, value)?,
            "keys" => self.options.active_keys = Some(number(name, value, 1..=10_000)? as usize),
            "promise" if ["linearizable", "read-your-writes"].contains(&value) => {
                self.is_weak = value != "linearizable"
            }
            "promise" => return Err(format!("{name}={value}: expected linearizable or read-your-writes")),
            "max-staleness" => {
                let parsed = durations::parse(value, Duration::ZERO..=Duration::MAX);
                self.max_staleness = Some(parsed.map_err(|error| format!("{name}: {error}"))?);
            }
            _ => return Err(format!("the workload `register` has no option `{name}`")),
        }
        Ok(())
    }

    fn validate(&self, _concurrency: u32, _has_programs: bool) -> Result<(), String> {
        if self.checks_mismatches && self.is_weak {
            return Err("mismatches=true: this check needs promise=linearizable".to_owned());
        }
        Ok(())
    }

    fn generator(&self, options: &WorkloadOptions) -> Box<dyn Generator> {
        let active = self.options.active_keys.unwrap_or((options.concurrency / 5).max(2) as usize).max(1);
        *lock(&self.last_keys) = LastKeys::default();
        let mut proportions = self.options.clone();
        // Staleness is defined only for reads and writes.
        if !options.compare_and_set || (self.is_weak && self.max_staleness.is_some()) {
            proportions.cas = 0;
        }
        // The scripts need `cas`, and the checkers of the weaker promise need unique values.
        let has_edge_cases = self.has_edge_cases && proportions.cas > 0 && !self.is_weak;
        let mut generator = RegisterGenerator::new(proportions, active, Arc::clone(&self.last_keys));
        generator.edge_cases = has_edge_cases.then(EdgeCases::default);
        Box::new(generator)
    }

    /// One client per node reads each recent key, and a sample of the older ones.
    fn final_generator(&self, options: &WorkloadOptions) -> Option<Box<dyn Generator>> {
        let last_keys = Arc::clone(&self.last_keys);
        let tries = self.options.final_read_tries;
        let reads = each_thread(move |_| {
            // Look the keys up lazily, because they are known only after the main phase.
            let mut keys = lock(&last_keys).all();
            from_fn_while(move |_| keys.pop_front().map(|key| Op::new("read", Value::pair(key, Value::Nil))))
                .until_failing(tries)
        });
        let one_per_node = options.one_thread_per_node();
        Some(reads.on_threads(one_per_node).time_limit(self.options.final_time_limit).boxed())
    }

    fn remaining_reads(&self, options: &WorkloadOptions) -> Option<Box<dyn Generator>> {
        let last_keys = Arc::clone(&self.last_keys);
        let reads = move || {
            let last_keys = lock(&last_keys);
            let sampled = BTreeSet::from_iter(last_keys.older.sample());
            let others = last_keys.older.all().iter().filter(|key| !sampled.contains(key));
            others.map(|key| Op::new("read", Value::pair(key.clone(), Value::Nil))).collect()
        };
        Some(once_each(options, reads))
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        if self.is_weak {
            let bound = |time: Duration| Staleness {
                max_stale_ns: Some(time.as_nanos() as u64),
                ..Staleness::default()
            };
            let bounded = self.max_staleness.map(|time| Box::new(bound(time)) as Box<dyn Checker>);
            return [
                Some(Box::new(ReadYourWrites::default()) as _),
                bounded,
                Some(Box::new(StatsChecker) as _),
            ]
            .into_iter()
            .flatten()
            .collect();
        }
        let linearizable = registry::linearizable_by_name("per-key-cas-register");
        let mismatches = self.checks_mismatches.then(mismatches::checker);
        linearizable
            .into_iter()
            .chain(mismatches)
            .chain([Box::new(StatsChecker) as Box<dyn Checker>])
            .collect()
    }
}

/// The keys that the final phase reads. It is updated once per key, not per operation.
#[derive(Debug, Default)]
struct LastKeys {
    /// The retired keys, oldest first.
    retired: VecDeque<Value>,
    older: OlderKeys,
    active: Vec<Value>,
}

impl LastKeys {
    /// Returns the active keys first, since they matter most if time runs out.
    fn all(&self) -> VecDeque<Value> {
        self.active.iter().chain(self.retired.iter().rev()).chain(self.older.sample()).cloned().collect()
    }
}

/// Ignores poisoning, because the keys remain usable after a panic.
fn lock(keys: &Mutex<LastKeys>) -> std::sync::MutexGuard<'_, LastKeys> {
    keys.lock().unwrap_or_else(PoisonError::into_inner)
}

fn key_name(number: u64) -> Value {
    Value::from(format!("r{number}"))
}

/// The state of an active key.
#[derive(Debug)]
struct Key {
    number: u64,
    name: Value,
    /// The argument of every read, `[key, null]`.
    read: Value,
    operations_left: u32,
    /// The last value generated. Values count up from 1.
    last_written: i64,
    /// The last value seen in an `ok`, or 0 if there is none.
    seen: i64,
    seen_before: i64,
}

impl Key {
    fn new(number: u64, operations: u32) -> Self {
        let name = key_name(number);
        let read = Value::pair(name.clone(), Value::Nil);
        Key { number, name, read, operations_left: operations, last_written: 0, seen: 0, seen_before: 0 }
    }

    fn fresh(&mut self) -> Value {
        self.last_written += 1;
        Value::Int(self.last_written)
    }

    fn saw(&mut self, value: i64) {
        if value != self.seen {
            self.seen_before = self.seen;
            self.seen = value;
        }
    }
}

struct RegisterGenerator {
    options: RegisterOptions,
    read: Name,
    write: Name,
    cas: Name,
    /// The number of keys in use at once.
    active: usize,
    keys: Vec<Key>,
    next_number: u64,
    edge_cases: Option<EdgeCases>,
    last_keys: Arc<Mutex<LastKeys>>,
}

impl RegisterGenerator {
    fn new(mut options: RegisterOptions, active: usize, last_keys: Arc<Mutex<LastKeys>>) -> Self {
        if options.reads == 0 && options.writes == 0 && options.cas == 0 {
            options.reads = 1;
        }
        RegisterGenerator {
            options,
            read: Name::from("read"),
            write: Name::from("write"),
            cas: Name::from("cas"),
            active,
            keys: Vec::with_capacity(active),
            next_number: 0,
            edge_cases: None,
            last_keys,
        }
    }

    fn new_key(&mut self, rng: &mut ChaCha8Rng) -> Key {
        let mean = u64::from(self.options.operations_per_key.max(1));
        let operations = rng.random_range(mean.div_ceil(2)..=mean + mean / 2);
        let key = Key::new(self.next_number, u32::try_from(operations).unwrap_or(u32::MAX));
        self.next_number += 1;
        key
    }

    fn fill(&mut self, rng: &mut ChaCha8Rng) {
        while self.keys.len() < self.active {
            let key = self.new_key(rng);
            lock(&self.last_keys).active.push(key.name.clone());
            self.keys.push(key);
        }
    }

    /// Replaces the key at `index` with a new one.
    fn retire(&mut self, index: usize, rng: &mut ChaCha8Rng) {
        let key = self.new_key(rng);
        let mut last = lock(&self.last_keys);
        last.active[index] = key.name.clone();
        let retired = std::mem::replace(&mut self.keys[index], key);
        last.retired.push_back(retired.name);
        if last.retired.len() > self.options.retired_keys_read
            && let Some(oldest) = last.retired.pop_front()
            && self.options.retired_keys_read > 0
        {
            last.older.offer(oldest);
        }
    }

    fn op(&mut self, rng: &mut ChaCha8Rng) -> Op {
        self.fill(rng);
        let unused_key = || {
            self.next_number += 1;
            key_name(self.next_number - 1)
        };
        if let Some(step) = self.edge_cases.as_mut().and_then(|cases| cases.next(unused_key)) {
            return step;
        }
        let index = rng.random_range(0..self.keys.len());
        if self.keys[index].operations_left == 0 {
            self.retire(index, rng);
        }
        let RegisterOptions { reads, writes, cas, stale_cas_one_in, .. } = self.options;
        let total = u64::from(reads) + u64::from(writes) + u64::from(cas);
        let choice = rng.random_range(0..total);
        let key = &mut self.keys[index];
        key.operations_left -= 1;
        if choice < u64::from(reads) {
            return Op { f: self.read.clone(), value: key.read.clone() };
        }
        // A `cas` expects the last value seen or, failing that, the last value generated.
        let mut from = if key.seen > 0 { key.seen } else { key.last_written };
        if from == 0 || choice < u64::from(reads) + u64::from(writes) {
            let value = key.fresh();
            return Op { f: self.write.clone(), value: Value::pair(key.name.clone(), value) };
        }
        if key.seen_before > 0 && stale_cas_one_in > 0 && rng.random_range(0..stale_cas_one_in) == 0 {
            from = key.seen_before;
        }
        let change = Value::pair(from, key.fresh());
        Op { f: self.cas.clone(), value: Value::pair(key.name.clone(), change) }
    }
}

impl Generator for RegisterGenerator {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        ctx.invoke_with(|ctx| self.op(ctx.rng))
    }

    fn update(&mut self, _thread: Thread, event: &Event) {
        if let Some(cases) = &mut self.edge_cases {
            cases.update(event);
        }
        if event.event_type != EventType::Ok {
            return;
        }
        let Some((key, value)) = event.value.as_pair() else { return };
        let seen = match value.as_pair() {
            Some((_, to)) => to.as_int(),
            None => value.as_int(),
        };
        let number = key.as_str().and_then(|name| name.strip_prefix('r')?.parse::<u64>().ok());
        if let (Some(seen), Some(number)) = (seen, number)
            && let Some(key) = self.keys.iter_mut().find(|key| key.number == number)
        {
            key.saw(seen);
        }
    }
}
