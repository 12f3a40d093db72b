//! Checks durability: the final read returns the last acknowledged write or a later one.
//!
//! The operations are `write x` (nil deletes), `read` and `final-read`, all on one register. Use
//! `per-key-durability` for several registers.
//!
//! The final reads are the successful `final-read`s. In a history without any, they are the successful
//! `read`s that began after every write was invoked and every successful write completed. The checker
//! uses the last one invoked and those that overlap it. One acceptable value among them is enough.
//!
//! A value is acceptable if one of its writes did not fail, and no acknowledged write lies entirely
//! between that write and the read. Nil is also acceptable if no earlier write was acknowledged.
//! Otherwise the latest acknowledged write is **lost**. A value without a write is **never-written**,
//! and one whose writes all failed is an **aborted-read**.

use super::findings::{Findings, valid_unless};
use super::shape::{Numbering, Undecided, or_unknown, require_invocations, validate_operations};
use crate::abbreviate::shorten;
use crate::answers::Mismatch;
use crate::checker::{Budget, Checker};
use crate::encoding::ValueRef;
use crate::history::{History, OpStatus};
use crate::initial::{HINT, State};
use crate::meter::BudgetMeter;
use crate::model::DecodeError;
use crate::verdict::CheckResult;

const ALGORITHM: &str = "durability";

/// Checks that acknowledged writes survive.
#[derive(Clone, Copy, Debug, Default)]
pub struct Durability;

#[derive(Clone, Copy, Default)]
struct Written {
    /// The invocation and completion of the write that ended last. An indeterminate write never ends.
    latest: Option<(usize, usize)>,
    failed: Option<usize>,
}

impl Checker for Durability {
    fn name(&self) -> &str {
        "durability"
    }

    fn understands(&self, history: &History) -> Result<(), DecodeError> {
        validate_operations(self, history, "a durable register", &["write", "read", "final-read"])
    }

    fn state(&self) -> Option<State> {
        Some(State::Register)
    }

    fn compare_answer(&self, f: &str, request: ValueRef<'_>, answer: ValueRef<'_>) -> Result<(), Mismatch> {
        super::answers::register(f, request, answer)
    }

    fn check(&self, history: &History, budget: &Budget<'_>) -> CheckResult {
        or_unknown(ALGORITHM, self.try_check(history, budget))
    }
}

impl Durability {
    fn try_check(&self, history: &History, budget: &Budget<'_>) -> Result<CheckResult, Undecided> {
        self.understands(history)?;
        require_invocations(history)?;
        let mut meter = BudgetMeter::for_scan(budget);
        let has_final = history.operations().any(|operation| operation.invocation.f == "final-read");
        let mut quiet_from = 0;
        for operation in history.operations().filter(|operation| operation.invocation.f == "write") {
            if operation.status() != OpStatus::Fail {
                quiet_from = quiet_from.max(operation.ret().unwrap_or(operation.call));
            }
        }
        let wanted = if has_final { "final-read" } else { "read" };
        let mut reads: Vec<(usize, usize)> = history
            .operations()
            .filter(|operation| operation.invocation.f == wanted && operation.status() == OpStatus::Ok)
            .filter(|operation| has_final || operation.call >= quiet_from)
            .filter_map(|operation| Some((operation.call, operation.ret()?)))
            .collect();
        let Some(&(last_call, last_ret)) = reads.last() else {
            return Ok(CheckResult::unknown(
                ALGORITHM,
                "no read succeeded after the last write, so the final value was never observed",
            ));
        };
        reads.retain(|(_, ret)| *ret > last_call);
        let first_call = reads.iter().map(|(call, _)| *call).min().unwrap_or(last_call);
        let end = reads.iter().map(|(_, ret)| *ret).max().unwrap_or(last_ret);
        let mut numbering = Numbering::of(history);
        let mut written: Vec<Written> = Vec::new();
        // The last write invoked among those acknowledged before the reads.
        let mut barrier: Option<(usize, usize)> = None;
        let mut acknowledged = 0_usize;
        for operation in history.operations().filter(|operation| operation.invocation.f == "write") {
            meter.scanned(1)?;
            let (call, value) = (operation.call, operation.invocation.value);
            let number = numbering.number(value);
            written.resize(numbering.len(), Written::default());
            let known = &mut written[number];
            let ret = match (operation.status(), operation.ret()) {
                (OpStatus::Fail, _) => {
                    known.failed = known.failed.or(Some(call));
                    continue;
                }
                (OpStatus::Ok, Some(ret)) => ret,
                _ => usize::MAX,
            };
            if call < end && known.latest.is_none_or(|(_, latest)| ret > latest) {
                known.latest = Some((call, ret));
            }
            if ret != usize::MAX {
                acknowledged += 1;
                if ret < first_call {
                    // Operations are visited in invocation order.
                    barrier = Some((call, ret));
                }
            }
        }
        let mut findings = Findings::new(history);
        let of =
            |value: ValueRef<'_>| numbering.find(value).map(|number| written[number]).unwrap_or_default();
        let acceptable = |(_, ret): &(usize, usize)| {
            let value = history.event(*ret).value;
            let by_write = of(value).latest;
            by_write.is_some_and(|(_, ended)| barrier.is_none_or(|(call, _)| ended >= call))
                || (value.is_nil() && barrier.is_none())
        };
        if !reads.iter().any(acceptable) {
            let value = history.event(last_ret).value;
            let (shown, read) = (shorten(&value), history.origin(last_call));
            let known = of(value);
            let superseding = barrier.filter(|_| value.is_nil() || known.latest.is_some());
            if let Some((call, answered)) = superseding {
                let calls: Vec<usize> =
                    known.latest.into_iter().map(|(call, _)| call).chain([call, last_call]).collect();
                let lost = history.event(call).value;
                findings.add("lost", &calls, || {
                    format!(
                        "the write of {} was acknowledged at event {}, but the final read at event \
                         {read} returned {shown}",
                        shorten(&lost),
                        history.origin(answered)
                    )
                });
            } else if let Some(failed) = known.failed {
                findings.add("aborted-read", &[failed, last_call], || {
                    format!("the final read at event {read} returned {shown}, whose write failed")
                });
            } else {
                findings.add("never-written", &[last_call], || {
                    format!("the final read at event {read} returned {shown}, which no client wrote{HINT}")
                });
            }
        }
        let result = findings.conclude(ALGORITHM, || {
            let reason =
                barrier.is_none().then(|| "no write was acknowledged before the final read".to_owned());
            valid_unless(ALGORITHM, reason)
        });
        Ok(result.with("acknowledged_count", acknowledged).with("final_read_count", reads.len()))
    }
}
