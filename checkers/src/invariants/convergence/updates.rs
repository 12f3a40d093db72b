//! Decides whether the updates of an object can explain the value that its replicas end with.

use crate::abbreviate::shorten;
use crate::encoding::ValueRef;
use crate::history::{History, OpStatus, Operation};
use crate::initial::HINT;
use crate::invariants::final_reads::{FinalRead, FinalReads};
use crate::invariants::findings::Findings;
use crate::invariants::shape::Numbering;

/// What the updates of one object say about its final value.
pub(super) struct Updates<'h> {
    history: &'h History,
    /// The number of updates that did not fail, and of those with an unknown outcome.
    pub(super) count: usize,
    pub(super) unanswered: usize,
    /// The invocation of the last acknowledged update.
    acknowledged: Option<usize>,
    /// Whether an update may have left the object empty.
    may_remove: bool,
    /// Whether every update stores a single value as it is. A store may merge lists and maps.
    is_register: bool,
    /// The invocation of the first write, which evidence cites to show that the object is a register.
    first_write: Option<usize>,
    written: Numbering<'h>,
    /// For each written value, the invocation of a write if all of them failed.
    failed: Vec<Option<usize>>,
}

fn is_empty(value: ValueRef<'_>) -> bool {
    value.is_nil() || value.as_list().is_some_and(|items| items.len() == 0)
}

fn is_single(value: ValueRef<'_>) -> bool {
    value.as_list().is_none() && value.as_map().is_none()
}

impl<'h> Updates<'h> {
    pub(super) fn of(history: &'h History) -> Self {
        Updates {
            history,
            count: 0,
            unanswered: 0,
            acknowledged: None,
            may_remove: false,
            is_register: true,
            first_write: None,
            written: Numbering::of(history),
            failed: Vec::new(),
        }
    }

    pub(super) fn add(&mut self, update: &Operation<'h>) {
        let (f, value, status) = (update.invocation.f.as_str(), update.invocation.value, update.status());
        if f == "write" {
            self.first_write.get_or_insert(update.call);
            let number = self.written.number(value);
            self.failed.resize(self.written.len(), Some(update.call));
            self.failed[number] = self.failed[number].filter(|_| status == OpStatus::Fail);
        }
        if status == OpStatus::Fail {
            return;
        }
        self.count += 1;
        self.unanswered += usize::from(status == OpStatus::Info);
        if status == OpStatus::Ok {
            self.acknowledged = Some(update.call);
        }
        self.is_register &= f == "write" && is_single(value);
        self.may_remove |= match f {
            "write" => is_empty(value) || value.as_map().is_some(),
            "add" | "increment" | "append" => value.as_int().is_some_and(|amount| amount < 0),
            _ => true,
        };
    }

    /// Reports the loss of all updates if `value`, on which the replicas agree, is that of a new object.
    pub(super) fn report_loss(
        &self,
        read: &FinalRead,
        value: ValueRef<'_>,
        finals: &FinalReads,
        findings: &mut Findings<'_>,
    ) {
        let Some(call) = self.acknowledged.filter(|_| !self.may_remove) else { return };
        let (history, update) = (self.history, self.history.event(call));
        let has_counted =
            self.first_write.is_none() && update.value.as_int().is_some_and(|amount| amount > 0);
        if is_empty(value) || (has_counted && value.as_int() == Some(0)) {
            findings.add("lost", &[call, read.call], || {
                format!(
                    "the {} of {} was acknowledged at event {} and nothing was deleted, but the final read at \
                     event {} returned {}{}",
                    update.f,
                    shorten(&update.value),
                    history.origin(history.partner(call).unwrap_or(call)),
                    history.origin(read.call),
                    shorten(&value),
                    finals.whereabouts(|_| false)
                )
            });
        }
    }

    /// Reports a value of a register that no write can have stored. A list holds concurrent values.
    pub(super) fn report_unwritten(
        &self,
        read: &FinalRead,
        answer: ValueRef<'_>,
        findings: &mut Findings<'_>,
    ) {
        let Some(write) = self.first_write.filter(|_| self.is_register) else { return };
        let event = self.history.origin(read.call);
        let values = answer.as_list().into_iter().flatten().chain([answer]);
        for value in values.filter(|value| is_single(*value) && !value.is_nil()) {
            let returned = || format!("the final read at event {event} returned {}", shorten(&value));
            match self.written.find(value).map(|number| self.failed[number]) {
                Some(None) => {}
                Some(Some(failed)) => findings.add("aborted-read", &[failed, read.call], || {
                    format!("{}, whose write failed", returned())
                }),
                None => {
                    findings.add("unwritten-value", &[write, read.call], || {
                        format!("{}, which no client wrote{HINT}", returned())
                    });
                }
            }
        }
    }
}
