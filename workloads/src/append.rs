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
use crate::generator::{Context, Generator, GeneratorExt, Next, each_thread, from_fn_while};
use crate::isolation::Isolation;
use crate::workload::{Capability, Setting, Workload, WorkloadOptions};

/// The number of keys in use at once. It is small so that transactions conflict.
const ACTIVE_KEYS: usize = 4;
/// A key is retired after this many appends, which bounds the size of reads.
const ELEMENTS_PER_KEY: i64 = 64;
const MAX_STEPS: usize = 4;
/// The number of most recent keys that the final phase reads.
const FINAL_READ_KEYS: u64 = 20;
/// A thread abandons its final reads after this many consecutive failures.
const FINAL_READ_TRIES: u32 = 10;

/// The `append` workload.
#[derive(Debug, Default)]
pub struct Append {
    isolation: Isolation,
    /// The number of keys that the main phase has used, shared with the final phase.
    used: Arc<AtomicU64>,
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

    fn settings(&self) -> &'static [Setting] {
        &[crate::isolation::SETTING]
    }

    fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        if name != "isolation" {
            return Err(format!("the workload `append` has no option `{name}`"));
        }
        self.isolation = Isolation::parse(value)?;
        Ok(())
    }

    fn generator(&self, _options: &WorkloadOptions) -> Box<dyn Generator> {
        self.used.store(0, Relaxed);
        Box::new(AppendGenerator { txn: Name::from("txn"), keys: Vec::new(), used: Arc::clone(&self.used) })
    }

    /// One client per node reads the most recent keys, each in a separate transaction.
    fn final_generator(&self, options: &WorkloadOptions) -> Option<Box<dyn Generator>> {
        let used = Arc::clone(&self.used);
        let reads = each_thread(move |_| {
            let used = used.load(Relaxed);
            let mut keys = used.saturating_sub(FINAL_READ_KEYS)..used;
            from_fn_while(move |_| keys.next().map(|number| Op::new("txn", Value::list([read(key(number))]))))
                .until_failing(FINAL_READ_TRIES)
        });
        Some(reads.on_threads(options.one_thread_per_node()).boxed())
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        let mut checkers = self.isolation.checkers(Holds::Lists, |promise| Box::new(ListAppend { promise }));
        checkers.push(Box::new(StatsChecker));
        checkers
    }
}

struct AppendGenerator {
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
        while self.keys.len() < ACTIVE_KEYS {
            let key = self.fresh_key();
            self.keys.push(key);
        }
        let at = rng.random_range(0..ACTIVE_KEYS);
        if self.keys[at].1 >= ELEMENTS_PER_KEY {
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
            let steps = ctx.rng.random_range(1..=MAX_STEPS);
            let steps: Vec<Value> = (0..steps).map(|_| self.step(ctx.rng)).collect();
            Op { f: self.txn.clone(), value: Value::from(steps) }
        })
    }
}
