//! Options and final reads that several workloads share.

use std::ops::RangeInclusive;
use std::time::Duration;

use checkers::Checker;
use checkers::internal::LastRound;

use crate::client::Op;
use crate::generator::{Generator, GeneratorExt, Thread, each_thread, from_fn_while, repeat, sleep};
use crate::workload::{Setting, Workload, WorkloadOptions};

/// A thread abandons its final reads after this many consecutive failures.
pub(crate) const FINAL_READ_TRIES: u32 = 10;
pub(crate) const FINAL_READ_PAUSE: Duration = Duration::from_millis(200);

/// Divides reads among the nodes, so that each is made once. `reads` is called when they begin.
pub(crate) fn once_each(
    options: &WorkloadOptions,
    reads: impl Fn() -> Vec<Op> + Send + 'static,
) -> Box<dyn Generator> {
    let readers = options.nodes.min(options.concurrency).max(1) as usize;
    let shares = each_thread(move |thread| {
        let first = if let Thread::Client(number) = thread { number as usize } else { usize::MAX };
        let mut share = reads().into_iter().skip(first).step_by(readers);
        from_fn_while(move |_| share.next()).until_failing(FINAL_READ_TRIES)
    });
    shares.on_threads(options.one_thread_per_node()).boxed()
}

pub(crate) fn number(name: &str, value: &str, range: RangeInclusive<i64>) -> Result<i64, String> {
    let parsed = value.parse().ok().filter(|number| range.contains(number));
    parsed.ok_or_else(|| {
        format!("{name}={value}: expected an integer from {} to {}", range.start(), range.end())
    })
}

/// The option for the wait before the final reads.
pub(crate) const SETTLE: &str = "settle";
/// A longer wait would leave no time for the final reads.
const MAX_SETTLE: Duration = Duration::from_secs(20);

/// How long Maelstrom's workloads wait before their final reads.
pub(crate) const MAELSTROM_SETTLE: Duration = Duration::from_secs(10);
pub(crate) const SETTLE_SETTING: Setting =
    Setting { name: SETTLE, summary: "seconds to wait before the final reads (default: 10)" };

pub(crate) fn settle_time(value: &str) -> Result<Duration, String> {
    durations::parse_or_seconds(value, Duration::ZERO..=MAX_SETTLE)
        .map_err(|error| format!("{SETTLE}: {error}"))
}

/// Makes final reads wait, if the system needs time to settle.
pub(crate) fn after(settle: Option<Duration>, reads: Box<dyn Generator>) -> Box<dyn Generator> {
    match settle {
        Some(time) => sleep(time).then(reads).boxed(),
        None => reads,
    }
}

/// Lets a checker of all reads ignore those that a run repeated, if the system needs time to settle.
pub(crate) fn lagging(settle: Option<Duration>, checker: Box<dyn Checker>) -> Box<dyn Checker> {
    if settle.is_some() { Box::new(LastRound(checker)) } else { checker }
}

pub(crate) fn switch(name: &str, value: &str) -> Result<bool, String> {
    value.parse().map_err(|_| format!("{name}={value}: expected true or false"))
}

pub(crate) fn no_option(workload: &dyn Workload, name: &str) -> String {
    let known: Vec<_> = workload.settings().iter().map(|setting| setting.name).collect();
    format!("the workload `{}` has no option `{name}`; it has {}", workload.name(), known.join(", "))
}

/// One client per node sends `read` until it succeeds or runs out of attempts.
pub(crate) fn read_at_each_node(read: Op, options: &WorkloadOptions) -> Box<dyn Generator> {
    let reads = each_thread(move |_| {
        repeat(read.clone()).delay(FINAL_READ_PAUSE).limit(FINAL_READ_TRIES.into()).until_ok()
    });
    reads.on_threads(options.one_thread_per_node()).boxed()
}
