//! Applies a checker to each of several independent objects.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use super::answers::without_key;
use super::convergence::{NOT_UPDATED, has_acknowledged_update, unread_key};
use super::counter::NOTHING_ADDED;
use super::final_reads::Marks;
use super::lock_safety::notices;
use super::shape::{Numbering, Undecided, decode_error, or_unknown};
use crate::basics::meter::BudgetMeter;
use crate::checking::answers::Mismatch;
use crate::checking::checker::{Budget, Checker, check_guarded};
use crate::checking::initial::State;
use crate::checking::model::DecodeError;
use crate::record::abbreviate::shorten;
use crate::record::encoding::ValueRef;
use crate::record::event::EventRef;
use crate::record::history::{EventHead, History, HistoryBuilder, OpStatus, Rules};
use crate::record::value::Value;
use crate::verdicts::evidence::Evidence;
use crate::verdicts::exercise::is_untested;
use crate::verdicts::particulars::Proof;
use crate::verdicts::verdict::{CheckResult, Verdict};
use crate::verdicts::violations::{Tallies, promote, recorded};

const ALGORITHM: &str = "per-key";
/// The maximum number of keys listed per verdict, and of pieces of evidence.
const MAX_REPORTED: usize = 16;

/// Checks the operations on each key separately. Every value is `[key, value]`, as in Jepsen's
/// `independent`. The worst verdict is reported, and evidence names its key.
///
/// Keys are checked in parallel on the budget's threads. Steps are divided among the keys in proportion
/// to their events, and memory is divided among the threads. An `ok` must also have the value
/// `[key, value]`; operations that return no state may use nil. A history without operations is
/// `unknown`. A key that was read but never updated is accepted if an update of another key was acknowledged.
/// So is a key on which no read could have seen a change, if another key was tested.
///
/// If the inner checker rejects the operations of any key, the whole history is `unknown`, and the
/// reason names the event.
///
/// Client operations without a key are rejected. Jepsen copies them to every key, which is expensive.
/// Nemesis events are ignored.
pub struct PerKeyChecker {
    name: String,
    inner: Box<dyn Checker>,
    is_of_copies: bool,
}

impl PerKeyChecker {
    /// Creates a checker that runs `inner` on each key.
    pub fn new(inner: Box<dyn Checker>) -> Self {
        PerKeyChecker { name: format!("per-key-{}", inner.name()), inner, is_of_copies: false }
    }

    /// For a run in which each key has a whole workload. It keeps the name of `inner`, which also sees the faults.
    #[doc(hidden)]
    pub fn of_copies(inner: Box<dyn Checker>) -> Self {
        PerKeyChecker { name: inner.name().to_owned(), inner, is_of_copies: true }
    }
}

/// The events of a history, grouped by key.
struct Split<'h> {
    keys: Numbering<'h>,
    /// Event positions, sorted by key and then by position.
    events: Vec<u32>,
    /// The start of each key's range in `events`, followed by the total length.
    starts: Vec<usize>,
}

fn split<'h>(
    history: &'h History,
    budget: &Budget<'_>,
    has_all_faults: bool,
) -> Result<Split<'h>, Undecided> {
    let mut meter = BudgetMeter::for_scan(budget);
    let mut keys = Numbering::of(history);
    let mut owners: Vec<(u32, u32)> = Vec::new();
    for operation in history.operations() {
        meter.scanned(1)?;
        let Some((key, _)) = operation.invocation.value.as_pair() else {
            if operation.status() == OpStatus::Fail {
                continue;
            }
            let shown = shorten(&operation.invocation.value);
            let f = operation.invocation.f;
            let problem = format!(
                "`{f}` needs the value [key, value], not {shown}; for a single object, use the checker \
                 without `per-key-`"
            );
            return Err(decode_error(history, operation.call, problem).into());
        };
        let number = keys.number(key) as u32;
        owners.push((operation.call as u32, number));
        if let Some((at, completion)) = operation.completion.filter(|(at, _)| *at != operation.call) {
            if operation.status() == OpStatus::Ok {
                without_key(completion.f, key, completion.value)
                    .map_err(|mismatch| mismatch.at(history.origin(at)))?;
            }
            owners.push((at as u32, number));
        }
    }
    for (position, event) in history.nemesis() {
        let locks = notices::locks(&event).filter_map(|lock| keys.find(lock));
        owners.extend(locks.map(|number| (position as u32, number as u32)));
    }
    for position in Marks::of(history).iter().flat_map(Marks::positions) {
        owners.extend((0..keys.len() as u32).map(|number| (position as u32, number)));
    }
    for (position, _) in history.nemesis().filter(|_| has_all_faults) {
        owners.extend((0..keys.len() as u32).map(|number| (position as u32, number)));
    }
    owners.sort_unstable();
    owners.dedup();
    let mut starts = vec![0; keys.len() + 1];
    for (_, number) in &owners {
        starts[*number as usize + 1] += 1;
    }
    for at in 1..starts.len() {
        starts[at] += starts[at - 1];
    }
    let mut ends = starts.clone();
    let mut events = vec![0; owners.len()];
    for (position, number) in owners {
        let end = &mut ends[number as usize];
        events[*end] = position;
        *end += 1;
    }
    Ok(Split { keys, events, starts })
}

impl Split<'_> {
    /// Returns one key's share of the budget.
    fn share<'b>(&self, number: usize, budget: &Budget<'b>) -> Budget<'b> {
        let size = (self.starts[number + 1] - self.starts[number]) as u128;
        let steps = u128::from(budget.max_steps) * size / self.events.len().max(1) as u128;
        Budget {
            max_steps: u64::try_from(steps).unwrap_or(u64::MAX).max(1),
            max_bytes: budget.max_bytes / budget.threads.max(1),
            threads: 1,
            stop: budget.stop,
        }
    }
}

/// The verdict for one key, with the full result if it was kept.
type KeyResult = Result<(Verdict, Option<Box<CheckResult>>), Box<DecodeError>>;

/// What the results of all keys add up to.
#[derive(Default)]
struct Totals {
    tallies: Tallies,
    /// The keys that are correct, but show nothing because they were never updated.
    not_updated: usize,
    /// The number of keys that are correct but [untested](is_untested), and the first with its reason.
    untested: usize,
    first_untested: Option<(usize, String)>,
    /// For each anomaly that has gaps: the largest one, the first key that has it, and its evidence.
    strongest: BTreeMap<String, ((i64, Reverse<usize>), Proof)>,
}

impl Totals {
    fn add(&mut self, number: usize, result: &CheckResult) {
        for (name, tally) in recorded(result) {
            self.tallies.of(name).add_key(tally);
            let Some(gap) = tally.get("longest").and_then(Value::as_int) else { continue };
            let rank = (gap, Reverse(number));
            if self.strongest.get(name).is_none_or(|(best, _)| *best < rank)
                && let Some(proof) =
                    Proof::take(&mut result.clone()).into_iter().find(|it| it.evidence.anomaly() == name)
            {
                self.strongest.insert(name.to_owned(), (rank, proof));
            }
        }
    }
}

/// Returns the history of one key, with the key removed from the values.
fn part(history: &History, split: &Split<'_>, number: usize) -> Result<History, DecodeError> {
    let key = split.keys.value(number);
    let positions = &split.events[split.starts[number]..split.starts[number + 1]];
    let mut builder = HistoryBuilder::new(Rules::LENIENT);
    for position in positions {
        let position = *position as usize;
        let event = history.event(position);
        let inner = match event.value.as_pair() {
            Some((same, inner)) if same == key => inner,
            _ if event.process.is_nemesis() => event.value,
            _ => ValueRef::NIL,
        };
        builder.value().copy(inner);
        let pushed = builder.name(event.f).and_then(|f| {
            let node = event.node.map(|node| builder.name(node)).transpose()?;
            let extra = event.extra.map(|extra| Box::new(extra.clone()));
            let EventRef { time, process, event_type, .. } = event;
            builder.push(EventHead { time, process, event_type, f, node, extra })
        });
        // A subhistory is always well-formed, so an error here is a bug in this function.
        pushed.map_err(|error| decode_error(history, position, error.to_string()))?;
    }
    let origins = positions.iter().map(|at| history.origin(*at as usize) as u32).collect();
    Ok(builder.finish().part_from(origins).copied_from(history))
}

impl Checker for PerKeyChecker {
    fn name(&self) -> &str {
        &self.name
    }

    fn needs_the_end(&self) -> bool {
        self.inner.needs_the_end()
    }

    fn understands(&self, history: &History) -> Result<(), DecodeError> {
        let whole = Budget::default();
        let parts = match split(history, &whole, self.is_of_copies) {
            Ok(parts) => parts,
            Err(Undecided::Shape(error)) => return Err(error),
            Err(Undecided::Stopped(_)) => return Ok(()),
        };
        (0..parts.keys.len()).try_for_each(|number| self.inner.understands(&part(history, &parts, number)?))
    }

    fn state(&self) -> Option<State> {
        self.inner.state().map(State::per_key)
    }

    fn compare_answer(&self, f: &str, request: ValueRef<'_>, answer: ValueRef<'_>) -> Result<(), Mismatch> {
        let Some((key, request)) = request.as_pair() else { return Ok(()) };
        self.inner.compare_answer(f, request, without_key(f, key, answer)?)
    }

    fn check(&self, history: &History, budget: &Budget<'_>) -> CheckResult {
        or_unknown(ALGORITHM, self.try_check(history, budget))
    }
}

impl PerKeyChecker {
    fn try_check(&self, history: &History, budget: &Budget<'_>) -> Result<CheckResult, Undecided> {
        let split = split(history, budget, self.is_of_copies)?;
        let count = split.keys.len();
        let mut evidence = Vec::new();
        let mut listed: [Vec<Value>; 2] = [Vec::new(), Vec::new()];
        let mut counts = [0_usize; 3];
        let mut first_unknown = None;
        let mut rejected: Option<DecodeError> = None;
        let (outcomes, totals) = self.check_keys(history, &split, budget);
        for (number, outcome) in outcomes {
            let (verdict, kept) = match outcome {
                Ok(outcome) => outcome,
                Err(error) => {
                    let first = rejected.take().filter(|first| first.position <= error.position);
                    rejected = Some(first.unwrap_or(*error));
                    continue;
                }
            };
            counts[verdict as usize] += 1;
            let is_listed = match verdict {
                Verdict::Valid => continue,
                Verdict::Unknown => first_unknown.is_none() || listed[0].len() < MAX_REPORTED,
                Verdict::Invalid => evidence.len() < MAX_REPORTED || listed[1].len() < MAX_REPORTED,
            };
            if !is_listed {
                continue;
            }
            let key = split.keys.value(number).to_value();
            // Checks are deterministic, so a discarded result can be recomputed.
            let mut result = match kept {
                Some(kept) => *kept,
                None => self.check_key(history, &split, number, &split.share(number, budget))?,
            };
            let named = if verdict == Verdict::Unknown {
                first_unknown.get_or_insert_with(|| format!("key {key}: {}", result.reason));
                &mut listed[0]
            } else {
                let left = MAX_REPORTED.saturating_sub(evidence.len());
                evidence.extend(Proof::take(&mut result).into_iter().take(left));
                &mut listed[1]
            };
            if named.len() < MAX_REPORTED {
                named.push(key);
            }
        }
        if let Some(error) = rejected {
            return Err(error.into());
        }
        let [valid, unknown, invalid] = counts;
        let result = if invalid > 0 {
            for (_, strongest) in totals.strongest.into_values() {
                promote(&mut evidence, strongest);
            }
            totals.tallies.attach(Proof::invalid(ALGORITHM, evidence))
        } else if let Some(reason) = first_unknown {
            CheckResult::unknown(
                ALGORITHM,
                format!("{unknown} of {count} keys could not be checked; {reason}"),
            )
        } else if count == 0 {
            CheckResult::unknown(ALGORITHM, "there is no operation on any key")
        } else if let Some((_, reason)) =
            totals.first_untested.filter(|_| totals.untested + totals.not_updated == count)
        {
            CheckResult::unknown(ALGORITHM, reason)
        } else if totals.not_updated > 0 && !has_acknowledged_update(history) {
            CheckResult::unknown(ALGORITHM, "no update was acknowledged")
        } else if let Some(reason) =
            (self.inner.name() == "convergence").then(|| unread_key(history)).flatten()
        {
            CheckResult::unknown(ALGORITHM, reason)
        } else {
            CheckResult::valid(ALGORITHM)
        };
        let result = result.with("checker", self.inner.name()).with("key_count", count);
        let result = result.with("valid_count", valid).with("unknown_count", unknown);
        let result = result.with("invalid_count", invalid);
        let [unknown, failures] = listed;
        Ok(result.with("unknown_keys", unknown).with("failures", failures))
    }

    /// Checks all keys. Keeps the full results only for the first few that are not valid.
    fn check_keys(
        &self,
        history: &History,
        split: &Split<'_>,
        budget: &Budget<'_>,
    ) -> (Vec<(usize, KeyResult)>, Totals) {
        let count = split.keys.len();
        let threads = budget.threads.clamp(1, count.max(1));
        let (next, kept) = (AtomicUsize::new(0), AtomicUsize::new(0));
        let done = Mutex::new(Vec::with_capacity(count));
        let totals = Mutex::new(Totals::default());
        let work = || {
            let mut own = Vec::new();
            loop {
                let number = next.fetch_add(1, Ordering::Relaxed);
                if number >= count {
                    break;
                }
                let outcome = self.check_key(history, split, number, &split.share(number, budget));
                let outcome = outcome.map(|result| {
                    let is_not_updated = result.verdict == Verdict::Unknown
                        && [NOT_UPDATED, NOTHING_ADDED].contains(&result.reason.as_str());
                    let is_untested = is_untested(&result);
                    let verdict = if is_not_updated || is_untested { Verdict::Valid } else { result.verdict };
                    if is_untested && let Ok(mut totals) = totals.lock() {
                        totals.untested += 1;
                        if totals.first_untested.as_ref().is_none_or(|(first, _)| number < *first) {
                            totals.first_untested = Some((number, result.reason.clone()));
                        }
                    }
                    if (verdict == Verdict::Invalid || is_not_updated)
                        && let Ok(mut totals) = totals.lock()
                    {
                        totals.not_updated += usize::from(is_not_updated);
                        totals.add(number, &result);
                    }
                    // Bound memory use when very many keys have evidence.
                    let keep =
                        verdict != Verdict::Valid && kept.fetch_add(1, Ordering::Relaxed) < 4 * MAX_REPORTED;
                    (verdict, keep.then(|| Box::new(result)))
                });
                own.push((number, outcome.map_err(Box::new)));
            }
            if let Ok(mut done) = done.lock() {
                done.append(&mut own);
            }
        };
        std::thread::scope(|scope| {
            for _ in 1..threads {
                // Under a memory limit a thread may not start; the others do its share.
                let _ = std::thread::Builder::new().spawn_scoped(scope, work);
            }
            work();
        });
        let mut done = done.into_inner().unwrap_or_default();
        done.sort_unstable_by_key(|(number, ..)| *number);
        (done, totals.into_inner().unwrap_or_default())
    }

    fn check_key(
        &self,
        history: &History,
        split: &Split<'_>,
        number: usize,
        budget: &Budget<'_>,
    ) -> Result<CheckResult, DecodeError> {
        if let Some(reason) = budget.stop.and_then(|stop| stop()) {
            return Ok(CheckResult::unknown(ALGORITHM, reason));
        }
        let part = part(history, split, number)?;
        self.inner.understands(&part)?;
        let mut result = check_guarded(self.inner.as_ref(), &part, budget);
        let key = split.keys.value(number).to_value();
        let positions = &split.events[split.starts[number]..split.starts[number + 1]];
        let origin = |at: usize| positions.get(at).map_or(at, |at| *at as usize);
        let lift = |Proof { evidence, mut particulars }| {
            particulars.move_to(origin);
            if matches!(evidence, Evidence::SetElement(_)) {
                particulars.set = Some(key.clone());
            }
            Proof { evidence: evidence.lifted(&key, origin), particulars }
        };
        let proofs = Proof::take(&mut result).into_iter().map(lift).collect();
        Proof::put(proofs, &mut result);
        Ok(result)
    }
}
