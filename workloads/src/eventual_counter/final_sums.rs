//! Checks that each final read of a counter is the acknowledged sum plus some of the indeterminate adds.
//!
//! The inner checker knows only the lowest and the highest such sum. It also rejects impossible reads during the
//! load, which Maelstrom accepts, so it does not get to see those.

use checkers::evidence::Finding;
use checkers::internal::{FinalCounter, FinalRead, SelectedReads, cold};
use checkers::invariants::CounterBounds;
use checkers::{CheckResult, Checker, Event, EventType, Evidence, History, OpStatus, Operation, Verdict};

use crate::adapted::{Adapter, Editor};

/// Beyond this many ranges of possible sums, only their bounds are checked.
const MAX_RANGES: usize = 1_000;
/// The most reads that get evidence, and the most ranges in a sentence.
const MAX_REPORTED: usize = 8;

pub(super) struct FinalSums;

impl Adapter for FinalSums {
    fn inner(&self) -> &dyn Checker {
        &FinalCounter(CounterBounds { initial: 0 })
    }

    fn editor<'a>(&'a self, history: &'a History) -> Option<Editor<'a>> {
        // The reads of the load can show that the counter changed, so they stay unless they do harm.
        if self.inner().check(history, &checkers::Budget::default()).verdict != Verdict::Invalid {
            return None;
        }
        let start = SelectedReads::after_changes(history).first_attempt;
        Some(Box::new(move |position, event: &mut Event| {
            let is_early = history.partner(position).is_some_and(|call| call < start);
            if event.f == "read" && event.event_type == EventType::Ok && is_early {
                event.event_type = EventType::Fail;
            }
        }))
    }

    fn revise(&self, history: &History, result: CheckResult) -> CheckResult {
        let Some(sums) = possible_sums(history) else { return result };
        // A node that lacks a decrement is too high, but it may only lag, and the name must say so.
        let has_decrements = adds(history).any(|add| add.invocation.value.as_int() < Some(0));
        let is_named = result.verdict == Verdict::Invalid && !has_decrements;
        let result = if is_named { result } else { with_impossible_reads(history, &sums, result) };
        result.with("acceptable", sums)
    }
}

fn adds(history: &History) -> impl Iterator<Item = Operation<'_>> {
    history.operations().filter(|it| it.invocation.f != "read" && it.status() != OpStatus::Fail)
}

/// Returns the sums that the adds can leave, as sorted and inclusive ranges with gaps between them.
fn possible_sums(history: &History) -> Option<Vec<(i64, i64)>> {
    let mut sums = vec![(0_i64, 0_i64)];
    for add in adds(history) {
        let delta = add.invocation.value.as_int().filter(|_| add.invocation.f == "add")?;
        let shifted = sums.iter().map(|(low, high)| low.checked_add(delta).zip(high.checked_add(delta)));
        let mut all: Vec<_> = shifted.collect::<Option<_>>()?;
        if add.status() == OpStatus::Info {
            all.append(&mut sums);
            cold::sort(&mut all);
            all.dedup_by(|next, kept| {
                let touches = next.0 <= kept.1.saturating_add(1);
                kept.1 = if touches { kept.1.max(next.1) } else { kept.1 };
                touches
            });
        }
        sums = Some(all).filter(|all| all.len() <= MAX_RANGES)?;
    }
    Some(sums)
}

fn with_impossible_reads(history: &History, sums: &[(i64, i64)], result: CheckResult) -> CheckResult {
    let range =
        |(low, high): &(i64, i64)| if low == high { low.to_string() } else { format!("{low} to {high}") };
    let mut expected: Vec<String> = sums.iter().take(MAX_REPORTED).map(range).collect();
    expected.extend((sums.len() > MAX_REPORTED).then(|| "more".to_owned()));
    let expected = expected.join(" or ");
    let problem = |read: &FinalRead| {
        let answer = history.event(read.ret).value;
        let sum = answer.as_int().or(answer.is_nil().then_some(0))?;
        let is_possible = sums.iter().any(|(low, high)| (*low..=*high).contains(&sum));
        (!is_possible).then(|| format!("returned {sum}, but the adds give {expected}"))
    };
    let reads = SelectedReads::after_changes(history).reads;
    let impossible = reads.iter().filter(|read| !read.is_early).filter_map(|read| {
        let node = history.event(read.ret).node.map(|node| format!(" of {node}")).unwrap_or_default();
        let sentence = format!("the final read{node} at event {} {}", read.ret, problem(read)?);
        Some(Evidence::Finding(Finding::new(history, "impossible-sum", sentence, &[read.call])))
    });
    let evidence: Vec<Evidence> = impossible.take(MAX_REPORTED).collect();
    if !evidence.is_empty() {
        return CheckResult::invalid(result.algorithm, evidence);
    }
    result.doubted(reads.iter().find_map(|read| Some(read.doubt(history, &problem(read)?))))
}
