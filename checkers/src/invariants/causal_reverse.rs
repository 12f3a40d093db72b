//! Causal reverse: a write is seen without another one that had ended before it began.
//!
//! After Jepsen's `tests/causal-reverse` and CockroachDB's `comments`, which are one check: strict
//! serializability forbids it, serializability alone does not. Operations are `write x`, each x once, and `read`,
//! answered with all that was written so far.
//!
//! What a read that sees x must see is what was acknowledged before the write of x began. Of all
//! the writes that a read sees, the one that began last demands the most, and the demands of the
//! others are parts of its own. So a read is right if it has as many of the first n acknowledged
//! writes as there are: O(n log n) for all writes, then linear in the size of the reads, where
//! Jepsen builds a set for each write.
//!
//! | problem | meaning |
//! |---|---|
//! | `causal-reverse` | a read sees a write, and not one that was acknowledged before that began |
//! | `aborted-read` | a read sees a write that failed |
//!
//! Elements that nobody wrote are counted and break nothing: the table may not have been empty.

use std::collections::HashSet;

use super::findings::{Findings, shorten, valid_unless};
use super::shape::{
    NONE, Numbering, Pace, Undecided, elements, or_unknown, require_invocations, validate_operations,
};
use crate::answers::Mismatch;
use crate::checker::{Budget, Checker};
use crate::encoding::ValueRef;
use crate::hash::FastHash;
use crate::history::{History, OpStatus};
use crate::initial::State;
use crate::model::DecodeError;
use crate::verdict::CheckResult;

/// Judges the order in which writes become visible.
#[derive(Clone, Copy, Debug)]
pub struct CausalReverse {
    name: &'static str,
}

impl CausalReverse {
    /// Under Jepsen's name.
    pub const CAUSAL_REVERSE: CausalReverse = CausalReverse { name: "causal-reverse" };
    /// Under the name that CockroachDB's test and elle-cli give it.
    pub const COMMENTS: CausalReverse = CausalReverse { name: "comments" };
}

impl Default for CausalReverse {
    fn default() -> Self {
        Self::CAUSAL_REVERSE
    }
}

#[derive(Clone, Copy)]
struct Write {
    /// The first write of the value that did not fail, and the first that did.
    call: u32,
    failed: u32,
    /// Its answer, and its place among the answers.
    ret: u32,
    rank: u32,
    /// The last read in which it was met, by number.
    last_read: u32,
}

impl Checker for CausalReverse {
    fn name(&self) -> &str {
        self.name
    }

    fn understands(&self, history: &History) -> Result<(), DecodeError> {
        validate_operations(self, history, "a table of comments", &["write", "read"])
    }

    fn state(&self) -> Option<State> {
        Some(State::Elements("write"))
    }

    fn compare_answer(&self, f: &str, request: ValueRef<'_>, answer: ValueRef<'_>) -> Result<(), Mismatch> {
        super::answers::collection(f, request, answer)
    }

    fn check(&self, history: &History, budget: &Budget<'_>) -> CheckResult {
        or_unknown(self.name, self.try_check(history, budget))
    }
}

impl CausalReverse {
    fn try_check(&self, history: &History, budget: &Budget<'_>) -> Result<CheckResult, Undecided> {
        self.understands(history)?;
        require_invocations(history)?;
        let mut pace = Pace::new(budget);
        let mut numbering = Numbering::of(history);
        let mut writes: Vec<Write> = Vec::new();
        let none = Write { call: NONE, failed: NONE, ret: NONE, rank: NONE, last_read: NONE };
        for operation in history.operations().filter(|operation| operation.invocation.f == "write") {
            let call = operation.call as u32;
            let number = numbering.number(operation.invocation.value);
            writes.resize(numbering.len(), none);
            let write = &mut writes[number];
            match (operation.status(), operation.ret()) {
                (OpStatus::Fail, _) => write.failed = write.failed.min(call),
                (status, ret) => {
                    // Of several writes of one value the first to begin demands the least, and
                    // the first to be answered is the first that can be demanded.
                    write.call = write.call.min(call);
                    if let (OpStatus::Ok, Some(ret)) = (status, ret) {
                        write.ret = write.ret.min(ret as u32);
                    }
                }
            }
        }
        // Acknowledged writes in the order of their answers.
        let mut answered: Vec<u32> =
            (0..writes.len() as u32).filter(|number| writes[*number as usize].ret != NONE).collect();
        answered.sort_unstable_by_key(|number| writes[*number as usize].ret);
        let answers: Vec<u32> = answered.iter().map(|number| writes[*number as usize].ret).collect();
        for (rank, number) in answered.iter().enumerate() {
            writes[*number as usize].rank = rank as u32;
        }
        let mut findings = Findings::new(history);
        let (mut reads, mut constrained_reads) = (0_usize, 0_usize);
        let mut foreign: HashSet<&[u8], FastHash> = HashSet::default();
        for operation in history.operations().filter(|operation| operation.invocation.f == "read") {
            let (OpStatus::Ok, Some(ret)) = (operation.status(), operation.ret()) else { continue };
            let call = operation.call;
            let read_index = reads as u32;
            reads += 1;
            let list = elements(history, ret)?;
            pace.did(list.len() + 1)?;
            let mut seen = Vec::with_capacity(list.len());
            for value in list {
                let Some(number) = numbering.find(value) else {
                    foreign.insert(value.as_bytes());
                    continue;
                };
                let write = &mut writes[number];
                if write.last_read == read_index {
                    continue;
                }
                write.last_read = read_index;
                if write.call == NONE {
                    let failed = write.failed as usize;
                    findings.add_about("aborted-read", &[failed, call], &[value], || {
                        let read = history.origin(call);
                        format!("the read at event {read} sees {}, whose write failed", shorten(&value))
                    });
                    continue;
                }
                seen.push(number);
            }
            // The write that began last demands all that was answered before it began.
            let Some(last) = seen.iter().copied().max_by_key(|number| writes[*number].call) else { continue };
            let required = answers.partition_point(|answer| *answer < writes[last].call);
            constrained_reads += usize::from(required > 0);
            let have = seen.iter().filter(|number| (writes[**number].rank as usize) < required).count();
            if have == required {
                continue;
            }
            let missing = required - have;
            // Looking for the missing one costs as much as there are writes: only for what is told.
            let reported = findings.count("causal-reverse") < super::findings::MAX_REPORTED;
            let absent = |number: &&u32| reported && writes[**number as usize].last_read != read_index;
            let first = answered[..required].iter().find(absent).copied().unwrap_or(answered[0]) as usize;
            let (earlier, later) = (writes[first], writes[last]);
            let about = [numbering.value(last), numbering.value(first)];
            findings.add_about(
                "causal-reverse",
                &[earlier.call as usize, later.call as usize, call],
                &about,
                || {
                    let at = |position: u32| history.origin(position as usize);
                    let more = if missing > 1 { format!(" ({missing} are missing so)") } else { String::new() };
                    format!(
                        "the read at event {} sees {}, whose write began at event {}, but not {}, whose write was answered at event {}{more}",
                        history.origin(call),
                        shorten(&about[0]),
                        at(later.call),
                        shorten(&about[1]),
                        at(earlier.ret),
                    )
                },
            );
        }
        let result = findings.conclude(self.name, || {
            let reason = if reads == 0 {
                Some("no read was answered with ok")
            } else if constrained_reads == 0 {
                Some("no read saw a write that began after another one had been answered")
            } else {
                None
            };
            valid_unless(self.name, reason.map(str::to_owned))
        });
        let result = result.with("read_count", reads).with("write_count", writes.len());
        Ok(result.with("foreign_count", foreign.len()))
    }
}
