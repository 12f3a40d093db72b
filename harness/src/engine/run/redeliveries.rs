//! Gives a broker `--recovery-limit` to deliver the elements that the final drain of a queue did not find.

use std::time::Duration;

use checkers::internal::{Facts, FinalReads, Keys};
use workloads::internal::await_redeliveries;
use workloads::{Capability, Generator};

use crate::engine::plan::Plan;
use crate::recorder::Recorder;

/// Each late element renews the wait, up to this many times `--recovery-limit` in all.
const MAX_WAITS: u32 = 8;
/// The time for taking the elements that a broker releases at the last moment.
const DRAIN_LIMIT: Duration = Duration::from_secs(30);

/// Returns the further dequeues and their time limit, or `None` if they could not change the verdict.
pub(super) fn dequeues(plan: &Plan, recorder: &Recorder) -> Option<(Box<dyn Generator>, Duration)> {
    let checkers = plan.workload.checkers();
    let has_dequeue = plan.workload.requires().contains(&Capability::Queue);
    let drains_one_queue = |facts: Facts| facts.final_reads == FinalReads::Drain && facts.keys == Keys::One;
    let checker = checkers.iter().find(|it| has_dequeue && drains_one_queue(Facts::of(it.as_ref())))?;
    let history = recorder.history()?;
    let prepared = plan.initial.prepare(checker.as_ref(), &history).ok()?;
    let dequeues = await_redeliveries(prepared.history(), &plan.workload_options(), plan.recovery_limit)?;
    Some((dequeues, plan.recovery_limit.saturating_mul(MAX_WAITS).saturating_add(DRAIN_LIMIT)))
}
