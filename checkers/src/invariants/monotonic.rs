//! Checks that values derived from the current maximum increase with the database's timestamps.
//!
//! Based on CockroachDB's `monotonic` test. `add` inserts a row with the current maximum plus one and
//! the timestamp of its transaction. It returns the row: a map with `val`, `sts`, and optionally `proc`
//! (or `process`) and `node`. `read` returns all rows ordered by `sts`. If rows are plain integers, only
//! their values are checked.
//!
//! The checker uses the last successful read invoked and the reads that overlap it.
//!
//! | anomaly | meaning |
//! |---|---|
//! | `timestamp-order` | a row has a smaller timestamp than the previous row |
//! | `value-order` | a row has a smaller value than the previous row (of the same process, unless [`Monotonic::global`]) |
//! | `duplicated` | a value appears twice in one read |
//! | `lost` | a row acknowledged before the read began is missing |
//! | `revived` | a read contains a row whose add failed, and no other add can have created it |
//!
//! An indeterminate add may have created any row, unless its request names one.

use std::cmp::Ordering;
use std::collections::HashMap;

use super::findings::{Findings, valid_unless};
use super::shape::{
    NONE, Numbering, Undecided, elements, field, or_unknown, require_invocations, shape_error,
    validate_operations,
};
use crate::abbreviate::shorten;
use crate::answers::Mismatch;
use crate::checker::{Budget, Checker};
use crate::encoding::ValueRef;
use crate::hash::FastHash;
use crate::history::{History, OpStatus};
use crate::initial::State;
use crate::meter::BudgetMeter;
use crate::model::DecodeError;
use crate::verdict::CheckResult;

const ALGORITHM: &str = "monotonic";

/// Checks that values increase in timestamp order.
#[derive(Clone, Copy, Debug)]
pub struct Monotonic {
    /// Whether values must increase across all processes, rather than only within each.
    pub global: bool,
}

impl Default for Monotonic {
    fn default() -> Self {
        Monotonic { global: true }
    }
}

impl Checker for Monotonic {
    fn name(&self) -> &str {
        "monotonic"
    }

    fn understands(&self, history: &History) -> Result<(), DecodeError> {
        validate_operations(self, history, "a table of rising values", &["add", "read"])
    }

    fn state(&self) -> Option<State> {
        Some(State::Elements("add"))
    }

    fn compare_answer(&self, f: &str, request: ValueRef<'_>, answer: ValueRef<'_>) -> Result<(), Mismatch> {
        super::answers::monotonic(f, request, answer)
    }

    fn check(&self, history: &History, budget: &Budget<'_>) -> CheckResult {
        or_unknown(ALGORITHM, self.try_check(history, budget))
    }
}

/// The checked fields of a row.
#[derive(Clone, Copy)]
struct Row<'h> {
    value: ValueRef<'h>,
    stamp: Option<ValueRef<'h>>,
    process: Option<ValueRef<'h>>,
}

fn row(value: ValueRef<'_>) -> Option<Row<'_>> {
    if value.as_int().is_some() {
        return Some(Row { value, stamp: None, process: None });
    }
    let stamp = field(value, "sts").or_else(|| field(value, "ts"));
    let process = field(value, "proc").or_else(|| field(value, "process"));
    Some(Row { value: field(value, "val").filter(|value| value.as_int().is_some())?, stamp, process })
}

/// Compares two timestamps, which are integers or decimal strings of any length.
fn compare(one: ValueRef<'_>, other: ValueRef<'_>) -> Option<Ordering> {
    if let (Some(one), Some(other)) = (one.as_int(), other.as_int()) {
        return Some(one.cmp(&other));
    }
    fn parts(text: &str) -> Option<(&str, &str)> {
        let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
        let digits = whole.bytes().chain(fraction.bytes()).all(|byte| byte.is_ascii_digit());
        (digits && !whole.is_empty()).then(|| (whole.trim_start_matches('0'), fraction.trim_end_matches('0')))
    }
    let text = |value: ValueRef<'_>| match value.as_str() {
        Some(text) => Some(text.to_owned()),
        None => value.as_int().map(|n| n.to_string()),
    };
    let (one, other) = (text(one)?, text(other)?);
    let ((one, one_fraction), (other, other_fraction)) = (parts(&one)?, parts(&other)?);
    Some(one.len().cmp(&other.len()).then(one.cmp(other)).then(one_fraction.cmp(other_fraction)))
}

#[derive(Clone, Copy)]
struct Added {
    /// The add that was acknowledged first.
    call: u32,
    answered: u32,
    /// The first add that failed. `attempt` is the first that did not.
    failed: u32,
    attempt: u32,
    last_read: u32,
}

impl Monotonic {
    fn try_check(&self, history: &History, budget: &Budget<'_>) -> Result<CheckResult, Undecided> {
        self.understands(history)?;
        require_invocations(history)?;
        let mut meter = BudgetMeter::for_scan(budget);
        let mut numbering = Numbering::of(history);
        let mut rows: Vec<Added> = Vec::new();
        let none = Added { call: NONE, answered: NONE, failed: NONE, attempt: NONE, last_read: NONE };
        // The first indeterminate add whose row is unknown.
        let mut first_unknown_add = usize::MAX;
        let mut reads = Vec::new();
        for operation in history.operations() {
            meter.scanned(1)?;
            let status = operation.status();
            if operation.invocation.f == "read" {
                if let (OpStatus::Ok, Some(ret)) = (status, operation.ret()) {
                    reads.push((operation.call, ret));
                }
                continue;
            }
            let call = operation.call;
            let answer = operation.completion.filter(|(_, completion)| !completion.value.is_nil());
            let (at, shown) =
                answer.map_or((call, operation.invocation.value), |(at, event)| (at, event.value));
            let value = match (row(shown), status) {
                (Some(row), _) => row.value,
                (None, OpStatus::Ok) => {
                    return Err(shape_error(history, at, "a row with an integer `val`").into());
                }
                (None, OpStatus::Info) => {
                    first_unknown_add = first_unknown_add.min(call);
                    continue;
                }
                (None, OpStatus::Fail) => continue,
            };
            let number = numbering.number(value);
            rows.resize(numbering.len(), none);
            let row = &mut rows[number];
            let call = call as u32;
            match (status, operation.ret()) {
                (OpStatus::Fail, _) => row.failed = row.failed.min(call),
                (status, ret) => {
                    row.attempt = row.attempt.min(call);
                    let answered = ret.filter(|_| status == OpStatus::Ok).map_or(NONE, |ret| ret as u32);
                    if answered < row.answered {
                        (row.call, row.answered) = (call, answered);
                    }
                }
            }
        }
        let Some(&(last_call, _)) = reads.last() else {
            return Ok(CheckResult::unknown(ALGORITHM, "no read succeeded, so the rows were never observed"));
        };
        reads.retain(|(_, ret)| *ret > last_call);
        let mut findings = Findings::new(history);
        let mut length = 0;
        for (read_index, (call, ret)) in reads.iter().enumerate() {
            let read = history.origin(*call);
            let calls = [*call];
            let mut before: Option<Row<'_>> = None;
            let mut of_process: HashMap<&[u8], Row<'_>, FastHash> = HashMap::default();
            for item in elements(history, *ret)? {
                meter.scanned(1)?;
                length += 1;
                let bad =
                    || shape_error(history, *ret, "rows, each an integer or a map with an integer `val`");
                let this = row(item).ok_or_else(bad)?;
                let number = numbering.number(this.value);
                rows.resize(numbering.len(), none);
                let known = &mut rows[number];
                let value = || shorten(&this.value);
                if known.last_read == read_index as u32 {
                    findings.add_about("duplicated", &calls, &[this.value], || {
                        format!("the read at event {read} contains the value {} twice", value())
                    });
                } else if (known.failed as usize) < *ret
                    && (known.attempt as usize).min(first_unknown_add) > *ret
                {
                    findings.add_about("revived", &[known.failed as usize, *call], &[this.value], || {
                        format!("the read at event {read} contains the value {}, whose add failed", value())
                    });
                }
                known.last_read = read_index as u32;
                if let Some((stamp, previous)) = this.stamp.zip(before.and_then(|before| before.stamp)) {
                    match compare(previous, stamp) {
                        None => return Err(bad().into()),
                        Some(Ordering::Greater) => findings.add("timestamp-order", &calls, || {
                            format!(
                                "the read at event {read} returned a row with timestamp {} after one \
                                 with timestamp {}",
                                shorten(&stamp),
                                shorten(&previous)
                            )
                        }),
                        _ => {}
                    }
                }
                let process = this.process.map_or(&[][..], |process| process.as_bytes());
                let compared = if self.global { before } else { of_process.insert(process, this) };
                if let Some(previous) =
                    compared.filter(|previous| previous.value.as_int() > this.value.as_int())
                {
                    let about = [previous.value, this.value];
                    findings.add_about("value-order", &calls, &about, || {
                        format!(
                            "the read at event {read} returned the value {} after {} in timestamp order",
                            value(),
                            shorten(&previous.value)
                        )
                    });
                }
                before = Some(this);
            }
        }
        let mut unproved = 0;
        for (number, row) in
            rows.iter().enumerate().filter(|(_, row)| row.answered != NONE && row.last_read == NONE)
        {
            if row.answered > last_call as u32 {
                unproved += 1;
                continue;
            }
            let value = numbering.value(number);
            findings.add_about("lost", &[row.call as usize, last_call], &[value], || {
                format!(
                    "value {} was acknowledged at event {}, but is missing from the read at event {}",
                    shorten(&value),
                    history.origin(row.answered as usize),
                    history.origin(last_call)
                )
            });
        }
        let result = findings.conclude(ALGORITHM, || {
            let reason = if unproved > 0 {
                Some(format!(
                    "{unproved} adds completed after the last read began, so their rows were never \
                     observed"
                ))
            } else if length == 0 {
                Some("the last read returned no rows, and no add succeeded".to_owned())
            } else {
                None
            };
            valid_unless(ALGORITHM, reason)
        });
        Ok(result
            .with("row_count", length)
            .with("added_count", rows.iter().filter(|row| row.answered != NONE).count()))
    }
}
