//! Checks that each final read of a counter is the acknowledged sum plus some of the indeterminate adds.
//!
//! The inner checker knows only the lowest and the highest such sum. It also rejects impossible reads during the
//! load, which Maelstrom accepts, so it does not get to see those.

use checkers::evidence::Finding;
use checkers::internal::{FinalCounter, cold};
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
        let start = FinalPhase::of(history).start;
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
        let evidence = match result.verdict == Verdict::Invalid && !has_decrements {
            true => Vec::new(),
            false => impossible_reads(history, &sums),
        };
        let result =
            if evidence.is_empty() { result } else { CheckResult::invalid(result.algorithm, evidence) };
        result.with("acceptable", sums)
    }
}

/// The positions from which reads are final, and from which they are not repeated.
struct FinalPhase {
    start: usize,
    /// `None` if the history does not mark its final reads.
    last_round: Option<usize>,
}

impl FinalPhase {
    fn of(history: &History) -> Self {
        let mut rounds = Vec::new();
        for (at, event) in history.nemesis() {
            let text = |name| event.value.get(name).and_then(|value| value.as_str());
            let begins = match rounds[..] {
                [] => event.f == "phase" && text("phase") == Some("final-reads"),
                _ => event.f == "settle" && text("missing").is_none(),
            };
            rounds.extend(begins.then_some(at));
        }
        if rounds.is_empty() {
            let is_marked = |it: &Operation<'_>| {
                it.invocation.extra.and_then(|extra| extra.other.get("final?")?.as_bool()) == Some(true)
            };
            rounds.extend(history.operations().find(is_marked).map(|read| read.call));
        }
        let start = rounds.first().copied().unwrap_or_else(|| quiet_from(history));
        FinalPhase { start, last_round: rounds.last().copied() }
    }
}

fn adds(history: &History) -> impl Iterator<Item = Operation<'_>> {
    history.operations().filter(|it| it.invocation.f != "read" && it.status() != OpStatus::Fail)
}

/// Returns the position by which every add was invoked and every acknowledged one had completed.
fn quiet_from(history: &History) -> usize {
    adds(history).map(|add| add.ret().unwrap_or(add.call)).max().unwrap_or(0)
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

fn impossible_reads(history: &History, sums: &[(i64, i64)]) -> Vec<Evidence> {
    let Some(last_round) = FinalPhase::of(history).last_round else { return Vec::new() };
    let from = last_round.max(quiet_from(history));
    let range =
        |(low, high): &(i64, i64)| if low == high { low.to_string() } else { format!("{low} to {high}") };
    let mut expected: Vec<String> = sums.iter().take(MAX_REPORTED).map(range).collect();
    expected.extend((sums.len() > MAX_REPORTED).then(|| "more".to_owned()));
    let reads = history.operations().filter(|it| it.call >= from && it.status() == OpStatus::Ok);
    let impossible = reads.filter(|it| it.invocation.f == "read").filter_map(|read| {
        let (ret, answer) = read.completion?;
        let sum = answer.value.as_int().or(answer.value.is_nil().then_some(0))?;
        sums.iter().all(|(low, high)| !(*low..=*high).contains(&sum)).then(|| {
            let node = answer.node.map(|node| format!(" of {node}")).unwrap_or_default();
            let expected = expected.join(" or ");
            let sentence =
                format!("the final read{node} at event {ret} returned {sum}, but the adds give {expected}");
            Evidence::Finding(Finding::new(history, "impossible-sum", sentence, &[read.call]))
        })
    });
    impossible.take(MAX_REPORTED).collect()
}
