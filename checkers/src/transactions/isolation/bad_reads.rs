//! Reads that no level allows, because nothing that took part ever wrote such a value.
//!
//! These are the read-consistency axioms of Biswas and Enea ("On the complexity of checking
//! transactional consistency", OOPSLA 2019, section 2) as AWDIT (PLDI 2025) lists them, and what lists
//! add to them.

use super::super::history::TxnHistory;
use super::describe::Describer;
use crate::evidence::Finding;
use crate::initial::HINT;

/// What is wrong with a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BadReadKind {
    /// Nobody wrote the value: out of thin air.
    Garbage,
    /// Only an aborted transaction wrote it.
    Aborted,
    /// Its writer overwrote it before it ended.
    Intermediate,
    /// The reader itself wrote it, later.
    Future,
    /// The reader had written the key, and read something else than its last write.
    Internal,
    /// The list holds an element twice.
    Duplicate,
    /// What one transaction appended to the list does not stand together in it, in order.
    Split,
    /// Two reads of a list of which neither begins the other.
    Incompatible,
}

impl BadReadKind {
    /// The name in the field.
    pub fn name(self) -> &'static str {
        match self {
            BadReadKind::Garbage => "garbage-read",
            BadReadKind::Aborted => "aborted-read",
            BadReadKind::Intermediate => "intermediate-read",
            BadReadKind::Future => "future-read",
            BadReadKind::Internal => "internal",
            BadReadKind::Duplicate => "duplicate-elements",
            BadReadKind::Split => "split-append",
            BadReadKind::Incompatible => "incompatible-order",
        }
    }
}

/// A read that no level allows.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BadRead {
    pub kind: BadReadKind,
    /// The transaction that read.
    pub txn: u32,
    /// The key that it read.
    pub key: u32,
    /// The version that should not have been there; `NONE` for nil.
    pub version: u32,
    /// Another transaction that the matter concerns, if any: the writer, or the other reader.
    pub other: u32,
}

/// All faults are counted, the first few kept.
#[derive(Debug, Default)]
pub(crate) struct BadReads {
    pub count: u64,
    pub first: Vec<BadRead>,
}

/// More pieces of evidence than a person reads.
const MAX_REPORTED: usize = 16;

impl BadReads {
    pub fn add(&mut self, bad_read: BadRead) {
        self.count += 1;
        if self.first.len() < MAX_REPORTED {
            self.first.push(bad_read);
        }
    }
}

/// The fault as evidence.
pub(super) fn finding(describe: &Describer<'_>, bad_read: &BadRead) -> Finding {
    let BadRead { kind, txn, key, version, other } = *bad_read;
    let reader = describe.txn(txn);
    let what = describe.version(key, version);
    let mut about = vec![txn];
    let history: &TxnHistory = describe.txns;
    if (other as usize) < history.txns.len() {
        about.push(other);
    }
    let writer = || describe.txn(other);
    let sentence = match kind {
        BadReadKind::Garbage => format!("{reader} read {what}, which no client wrote{HINT}"),
        BadReadKind::Aborted => {
            format!("{reader} read {what}, which only {} wrote, and that one aborted", writer())
        }
        BadReadKind::Intermediate => format!(
            "{reader} read {what} of {}, which wrote that key again before it ended: nobody should see \
             but the last",
            writer()
        ),
        BadReadKind::Future => format!("{reader} read {what}, which it wrote itself only later"),
        BadReadKind::Internal => format!(
            "{reader} had written key {} itself, and then read {what} instead of its own last write",
            describe.key(key)
        ),
        BadReadKind::Duplicate => {
            format!("{reader} read {what} twice in one list, but it was appended once")
        }
        BadReadKind::Split => format!(
            "{reader} read a list of key {} in which what one transaction appended does not stand together in \
             its order: at {what}, of {}",
            describe.key(key),
            writer()
        ),
        BadReadKind::Incompatible => format!(
            "{reader} and {} read lists of key {} of which neither begins with the other: no order of \
             the appends explains both",
            writer(),
            describe.key(key)
        ),
    };
    describe.finding(kind.name(), sentence, &about, Some(key), Vec::new())
}
