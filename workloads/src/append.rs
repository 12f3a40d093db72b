//! The `append` workload, which tests transaction isolation.
//!
//! Based on Elle's `list-append`. The only operation is `txn`, with a list of steps. The step
//! `["r", key, null]` returns `["r", key, list]`, and `["append", key, element]` appends. Each element
//! is appended to a key at most once.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use checkers::stats::StatsChecker;
use checkers::transactions::ListAppend;
use checkers::transactions::history::Holds;
use checkers::{Checker, Name, Value};
use rand::Rng;
use rand_chacha::ChaCha8Rng;

use crate::client::Op;
use crate::common::{no_option, number, once_each};
use crate::generator::{Context, Generator, GeneratorExt, Next, each_thread, from_fn_while};
use crate::isolation::Isolation;
use crate::needs::Needs;
use crate::workload::{Capability, Setting, Workload, WorkloadOptions};

/// Each node finally reads this many of the most recent keys, or twice the active ones if those are more.
const FINAL_READ_KEYS: u64 = 20;
/// A thread abandons its final reads after this many consecutive failures.
const FINAL_READ_TRIES: u32 = 10;

#[derive(Clone, Copy, Debug)]
struct Sizes {
    /// The number of keys in use at once. It is small so that transactions conflict.
    active_keys: usize,
    max_steps: usize,
    /// A key is retired after this many appends, which bounds the size of reads.
    writes_per_key: i64,
}

impl Default for Sizes {
    fn default() -> Self {
        Sizes { active_keys: 4, max_steps: 4, writes_per_key: 64 }
    }
}

/// The `append` workload.
#[derive(Debug, Default)]
pub struct Append {
    sizes: Sizes,
    isolation: Isolation,
    /// The number of keys that the main phase has used, shared with the final phase.
    used: Arc<AtomicU64>,
}

impl Append {
    fn recent_keys(&self) -> u64 {
        FINAL_READ_KEYS.max(2 * self.sizes.active_keys as u64)
    }
}

fn key(number: u64) -> Value {
    Value::from(format!("a{number}"))
}

fn read(key: Value) -> Value {
    Value::list([Value::from("r"), key, Value::Nil])
}

impl Workload for Append {
    fn name(&self) -> &'static str {
        "append"
    }

    fn summary(&self) -> &'static str {
        "runs transactions that read and append to lists; checks their isolation"
    }

    fn requires(&self) -> &'static [Capability] {
        &[Capability::Transactions]
    }

    fn needs(&self) -> Needs {
        Needs::TRANSACTIONS
    }

    fn settings(&self) -> &'static [Setting] {
        &[
            Setting { name: "keys", summary: "number of keys in use at once (default: 4)" },
            Setting { name: "max-steps", summary: "most steps in a transaction (default: 4)" },
            Setting { name: "writes-per-key", summary: "appends after which a key is retired (default: 64)" },
            crate::isolation::SETTING,
        ]
    }

    fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        match name {
            "keys" => self.sizes.active_keys = number(name, value, 1..=10_000)? as usize,
            "max-steps" => self.sizes.max_steps = number(name, value, 1..=100)? as usize,
            "writes-per-key" => self.sizes.writes_per_key = number(name, value, 1..=10_000)?,
            "isolation" => self.isolation = Isolation::parse(value)?,
            _ => return Err(no_option(self, name)),
        }
        Ok(())
    }

    fn generator(&self, _options: &WorkloadOptions) -> Box<dyn Generator> {
        self.used.store(0, Relaxed);
        Box::new(AppendGenerator {
            sizes: self.sizes,
            txn: Name::from("txn"),
            keys: Vec::new(),
            used: Arc::clone(&self.used),
        })
    }

    /// One client per node reads the most recent keys, each in a separate transaction.
    fn final_generator(&self, options: &WorkloadOptions) -> Option<Box<dyn Generator>> {
        let used = Arc::clone(&self.used);
        let count = self.recent_keys();
        let reads = each_thread(move |_| {
            let used = used.load(Relaxed);
            let mut keys = used.saturating_sub(count)..used;
            from_fn_while(move |_| keys.next().map(|number| Op::new("txn", Value::list([read(key(number))]))))
                .until_failing(FINAL_READ_TRIES)
        });
        Some(reads.on_threads(options.one_thread_per_node()).boxed())
    }

    fn remaining_reads(&self, options: &WorkloadOptions) -> Option<Box<dyn Generator>> {
        let used = Arc::clone(&self.used);
        let recent = self.recent_keys();
        let older = move || 0..used.load(Relaxed).saturating_sub(recent);
        Some(once_each(options, move || {
            older().map(|number| Op::new("txn", Value::list([read(key(number))]))).collect()
        }))
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        let mut checkers = self.isolation.checkers(Holds::Lists, |promise| Box::new(ListAppend { promise }));
        checkers.push(Box::new(StatsChecker));
        checkers
    }
}

struct AppendGenerator {
    sizes: Sizes,
    txn: Name,
    /// The number and the last appended element of each active key.
    keys: Vec<(u64, i64)>,
    used: Arc<AtomicU64>,
}

impl AppendGenerator {
    fn fresh_key(&self) -> (u64, i64) {
        (self.used.fetch_add(1, Relaxed), 0)
    }

    fn step(&mut self, rng: &mut ChaCha8Rng) -> Value {
        while self.keys.len() < self.sizes.active_keys {
            let key = self.fresh_key();
            self.keys.push(key);
        }
        let at = rng.random_range(0..self.sizes.active_keys);
        if self.keys[at].1 >= self.sizes.writes_per_key {
            self.keys[at] = self.fresh_key();
        }
        let (number, last) = &mut self.keys[at];
        if rng.random_bool(0.5) {
            return read(key(*number));
        }
        *last += 1;
        Value::list([Value::from("append"), key(*number), Value::Int(*last)])
    }
}

impl Generator for AppendGenerator {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        ctx.invoke_with(|ctx| {
            let steps = ctx.rng.random_range(1..=self.sizes.max_steps);
            let steps: Vec<Value> = (0..steps).map(|_| self.step(ctx.rng)).collect();
            Op { f: self.txn.clone(), value: Value::from(steps) }
        })
    }
}
