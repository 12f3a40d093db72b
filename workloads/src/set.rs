//! The `set` workload, which detects lost elements in a grow-only set.
//!
//! Based on Jepsen's `set` and `set-full`. `add` takes a unique integer. `read` takes `null` and returns
//! all elements in any order.

use std::time::Duration;

use checkers::invariants::FinalSet;
use checkers::sessions::CausalOrder;
use checkers::stats::StatsChecker;
use checkers::{Checker, Name, SetFull, SetGuarantee, Value};
use rand::Rng;

use crate::client::Op;
use crate::common::{SETTLE, after, settle_time};
use crate::generator::{Context, Generator, GeneratorExt, Next, each_thread, repeat};
use crate::workload::{Capability, Setting, Workload, WorkloadOptions};

/// The parameters of the `set` workload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SetOptions {
    /// One in this many operations is a read while the set is small. Zero leaves only the final reads.
    pub read_one_in: u32,
    /// The mean number of elements read per element added. Reads become rarer as the set grows, so that
    /// the history grows linearly rather than quadratically.
    pub elements_read_per_add: u32,
    /// The maximum number of attempts at the final read per client.
    pub final_read_tries: u32,
    /// The pause between those attempts.
    pub final_read_pause: Duration,
}

impl Default for SetOptions {
    /// With these values, reads become rarer from 400 elements on. At 1,000 operations per second, there
    /// is a read every 0.5 s after ten seconds and every 3 s after a minute.
    fn default() -> Self {
        SetOptions {
            read_one_in: 20,
            elements_read_per_add: 20,
            final_read_tries: 10,
            final_read_pause: Duration::from_secs(1),
        }
    }
}

const CAUSAL: &str = "causal";
/// The values of the `promise` setting.
const GUARANTEES: [(&str, Option<SetGuarantee>); 5] = [
    ("linearizable", Some(SetGuarantee::Linearizable)),
    ("per-element", Some(SetGuarantee::PerElement)),
    ("durable", Some(SetGuarantee::Durable)),
    ("acknowledged", None),
    (CAUSAL, None),
];

/// The `set` workload.
#[derive(Debug)]
pub struct Set {
    options: SetOptions,
    /// The guarantee of every read, or `None` if only the final reads are checked.
    promise: Option<SetGuarantee>,
    is_causal: bool,
    settle: Option<Duration>,
}

impl Default for Set {
    fn default() -> Self {
        Set::new(SetOptions::default())
    }
}

impl Set {
    /// Creates the workload for a linearizable set, with custom options.
    pub fn new(options: SetOptions) -> Self {
        Set { options, promise: Some(SetGuarantee::Linearizable), is_causal: false, settle: None }
    }

    /// Creates the workload for a set whose replicas need time to converge.
    pub(crate) fn durable(options: SetOptions, settle: Duration) -> Self {
        Set { promise: Some(SetGuarantee::Durable), settle: Some(settle), ..Set::new(options) }
    }
}

impl Workload for Set {
    fn name(&self) -> &'static str {
        "set"
    }

    fn summary(&self) -> &'static str {
        "adds unique elements to a set and reads it; checks that none is lost"
    }

    fn requires(&self) -> &'static [Capability] {
        &[Capability::Set]
    }

    fn settings(&self) -> &'static [Setting] {
        &[
            Setting {
                name: "promise",
                summary: "guarantee to check: linearizable (default), per-element (a read sees all earlier \
                 adds, and concurrent ones in any order), durable (nothing is lost, but reads may be \
                 stale), acknowledged (the final reads have every acknowledged add) or causal (that, and no \
                 read has an element without those that its client had seen)",
            },
            Setting { name: SETTLE, summary: "seconds to wait before the final reads (default: 0)" },
        ]
    }

    fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        if name == SETTLE {
            return settle_time(value).map(|time| self.settle = Some(time));
        }
        if name != "promise" {
            return Err(format!("the workload `set` has no option `{name}`"));
        }
        let found = GUARANTEES.iter().find(|(known, _)| *known == value);
        let known = || GUARANTEES.map(|(known, _)| known).join(", ");
        self.promise = found
            .map(|(_, promise)| *promise)
            .ok_or_else(|| format!("{name}={value}: expected one of: {}", known()))?;
        self.is_causal = value == CAUSAL;
        Ok(())
    }

    fn generator(&self, _options: &WorkloadOptions) -> Box<dyn Generator> {
        Box::new(SetGenerator {
            options: self.options.clone(),
            add: Name::from("add"),
            read: Op::new("read", Value::Nil),
            added: 0,
        })
    }

    /// One client per node reads until it succeeds or runs out of attempts.
    fn final_generator(&self, options: &WorkloadOptions) -> Option<Box<dyn Generator>> {
        let SetOptions { final_read_tries, final_read_pause, .. } = self.options;
        let reads = each_thread(move |_| {
            repeat(Op::new("read", Value::Nil))
                .delay(final_read_pause)
                .limit(u64::from(final_read_tries))
                .until_ok()
        });
        Some(after(self.settle, reads.on_threads(options.one_thread_per_node()).boxed()))
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        match self.promise {
            Some(promise) => vec![Box::new(SetFull { promise }), Box::new(StatsChecker)],
            None if self.is_causal => {
                vec![Box::new(CausalOrder::default()), Box::new(FinalSet), Box::new(StatsChecker)]
            }
            None => vec![Box::new(FinalSet), Box::new(StatsChecker)],
        }
    }
}

struct SetGenerator {
    options: SetOptions,
    add: Name,
    read: Op,
    /// The next element to add. Elements count up from 0.
    added: i64,
}

impl SetGenerator {
    /// Returns `n` such that one in `n` operations should currently be a read.
    fn one_in(&self) -> u64 {
        let size = u64::try_from(self.added).unwrap_or(0);
        let affordable = size / u64::from(self.options.elements_read_per_add.max(1));
        affordable.max(u64::from(self.options.read_one_in))
    }
}

impl Generator for SetGenerator {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        ctx.invoke_with(|ctx| {
            if self.options.read_one_in > 0 && ctx.rng.random_range(0..self.one_in()) == 0 {
                return self.read.clone();
            }
            let element = self.added;
            self.added += 1;
            Op { f: self.add.clone(), value: Value::Int(element) }
        })
    }
}
