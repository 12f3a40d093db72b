//! Several locks: clients never wait for each other in a circle.
//!
//! Whoever has one lock and wants another may wait for somebody who waits for the first one (Coffman, Elphick and
//! Shoshani: System deadlocks, 1971). A lease does not help if its holder renews it while it waits. Locks that all
//! take in one order make no circle.
//!
//! Values are `[lock, …]`; operations and answers are those of `lock-safety`. A refusal is a `fail` whose error
//! begins with `held`.
//!
//! | problem | meaning |
//! |---|---|
//! | `deadlock` | a circle of clients, each of which had been refused for a long time what the next one had |

use std::collections::HashMap;

use super::findings::{Findings, shorten, valid_unless};
use super::lock_progress::is_held;
use super::lock_safety::FUNCTIONS;
use super::shape::{Pace, Undecided, or_unknown, require_invocations, shape_error, validate_operations};
use crate::answers::Mismatch;
use crate::checker::{Budget, Checker};
use crate::encoding::ValueRef;
use crate::event::{EventType, Process};
use crate::hash::FastHash;
use crate::history::History;
use crate::model::DecodeError;
use crate::verdict::CheckResult;

const ALGORITHM: &str = "lock-waits";
/// For how long everybody in a circle must have been refused. Whoever waits in turn is served sooner.
const MIN_WAIT_NS: u64 = 3_000_000_000;

/// Judges whether clients that want several locks get on.
#[derive(Clone, Copy, Debug, Default)]
pub struct LockWaits;

/// Somebody who is refused a lock.
struct Wait<'h> {
    lock: ValueRef<'h>,
    since: u64,
    call: usize,
}

/// Who has which lock, and who waits for which.
#[derive(Default)]
struct Table<'h> {
    holders: HashMap<&'h [u8], (Process, usize), FastHash>,
    waits: HashMap<Process, Wait<'h>, FastHash>,
}

impl<'h> Table<'h> {
    fn forget(&mut self, process: Process) {
        self.holders.retain(|_, (holder, _)| *holder != process);
        self.waits.remove(&process);
    }

    fn has(&self, process: Process, lock: ValueRef<'_>) -> bool {
        self.holders.get(lock.as_bytes()).is_some_and(|(holder, _)| *holder == process)
    }

    /// The circle that begins and ends at this client, if everybody in it has waited long enough.
    fn cycle(&self, from: Process, now: u64) -> Option<Vec<Process>> {
        let mut cycle = vec![from];
        loop {
            let wait = self.waits.get(cycle.last()?)?;
            if now.saturating_sub(wait.since) < MIN_WAIT_NS {
                return None;
            }
            let (holder, _) = self.holders.get(wait.lock.as_bytes())?;
            match cycle.iter().position(|process| process == holder) {
                // Whoever waits for what it had itself waits for the end of a lease.
                Some(0) if cycle.len() > 1 => return Some(cycle),
                // Another circle, at which this one only waits.
                Some(_) => return None,
                None => cycle.push(*holder),
            }
        }
    }
}

impl Checker for LockWaits {
    fn name(&self) -> &str {
        ALGORITHM
    }

    fn understands(&self, history: &History) -> Result<(), DecodeError> {
        validate_operations(self, history, "several locks", FUNCTIONS)
    }

    fn compare_answer(&self, f: &str, request: ValueRef<'_>, answer: ValueRef<'_>) -> Result<(), Mismatch> {
        super::answers::locks(f, request, answer)
    }

    fn check(&self, history: &History, budget: &Budget<'_>) -> CheckResult {
        or_unknown(ALGORITHM, self.try_check(history, budget))
    }
}

impl LockWaits {
    fn try_check(&self, history: &History, budget: &Budget<'_>) -> Result<CheckResult, Undecided> {
        self.understands(history)?;
        require_invocations(history)?;
        let mut pace = Pace::new(budget);
        let mut findings = Findings::new(history);
        let mut table = Table::default();
        let mut most_at_once = 0;
        for (position, event) in history.events().enumerate() {
            pace.did(1)?;
            if event.process.is_nemesis() || event.is_invoke() {
                continue;
            }
            let Some(call) = history.partner(position) else { continue };
            let invocation = history.event(call);
            let Some((lock, _)) = invocation.value.as_pair() else {
                return Err(shape_error(history, call, "[lock, …]").into());
            };
            let process = event.process;
            match (event.f.as_str(), event.event_type) {
                (_, EventType::Info) => table.forget(process),
                ("acquire", EventType::Ok) => {
                    table.waits.remove(&process);
                    table.holders.insert(lock.as_bytes(), (process, call));
                    let has = table.holders.values().filter(|(holder, _)| *holder == process).count();
                    most_at_once = most_at_once.max(has);
                }
                ("acquire", _) if is_held(&event) => {
                    let wait = table.waits.get(&process).filter(|wait| wait.lock == lock);
                    if wait.is_none() {
                        table.waits.insert(process, Wait { lock, since: invocation.time, call });
                    }
                    let Some(cycle) = table.cycle(process, event.time) else { continue };
                    let mut calls = Vec::new();
                    let mut steps = Vec::new();
                    for process in &cycle {
                        let wait = &table.waits[process];
                        let (holder, held) = table.holders[wait.lock.as_bytes()];
                        calls.extend([wait.call, held]);
                        steps.push(format!(
                            "process {process} waits for {}, which process {holder} has",
                            shorten(&wait.lock)
                        ));
                    }
                    findings.add("deadlock", &calls, || steps.join("; "));
                    // Told once: it goes on.
                    cycle.into_iter().for_each(|process| table.forget(process));
                }
                ("release", _) | ("renew", EventType::Fail) if table.has(process, lock) => {
                    table.holders.remove(lock.as_bytes());
                }
                _ => {}
            }
        }
        let result = findings.conclude(ALGORITHM, || {
            let reason = (most_at_once < 2).then(|| "nobody had two locks at once".to_owned());
            valid_unless(ALGORITHM, reason)
        });
        Ok(result.with("most_locks_at_once", most_at_once))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::jsonl::{self, TruncatedTail};
    use crate::verdict::Verdict;

    /// Two clients; each takes the first lock named, and then asks for the second one every second.
    fn check_orders(one: [&str; 2], two: [&str; 2]) -> CheckResult {
        let mut lines = String::new();
        let mut time = 0_u64;
        let mut ask = |process: usize, lock: &str, held: bool| {
            let end = if held { r#""fail","error":"held by somebody""# } else { r#""ok""# };
            for kind in [r#""invoke""#, end] {
                time += 100_000_000;
                lines += &format!(
                    "{{\"time\":{time},\"process\":{process},\"f\":\"acquire\",\"value\":[\"{lock}\",null],\"type\":{kind}}}\n"
                );
            }
        };
        ask(0, one[0], false);
        let taken = two[0] == one[0];
        ask(1, two[0], taken);
        for _ in 0..12 {
            ask(0, one[1], !taken);
            ask(1, if taken { two[0] } else { two[1] }, true);
        }
        let history = jsonl::read(lines.as_bytes(), TruncatedTail::Refuse).unwrap().history;
        LockWaits.check(&history, &Budget::default())
    }

    #[test]
    fn two_who_want_what_the_other_has_wait_for_ever_and_in_one_order_they_do_not() {
        let result = check_orders(["a", "b"], ["b", "a"]);
        assert_eq!(result.verdict, Verdict::Invalid, "{result:?}");
        assert!(result.reason.contains("waits for \"b\", which process 1 has"), "{}", result.reason);
        assert_eq!(check_orders(["a", "b"], ["a", "b"]).verdict, Verdict::Valid);
    }
}
