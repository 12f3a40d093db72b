//! Finds the operations of a piece of evidence that contradict each other.

use checkers::evidence::QuotedOperation;
use checkers::internal::Particulars;
use checkers::{Evidence, Value};

use crate::record::evidence::{anomaly, end, quoted};

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Roles<'a> {
    /// The operation with the wrong result, or else the one that completes the violation.
    pub(crate) reveals: Option<&'a QuotedOperation>,
    /// The operation that makes this result wrong.
    pub(crate) contradicts: Option<&'a QuotedOperation>,
    /// The time from the completion of `contradicts` to the invocation of `reveals`, in ns.
    pub(crate) gap: Option<u64>,
    pub(crate) shape: Shape<'a>,
}

/// The violations that have a sentence of their own.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) enum Shape<'a> {
    /// A register returned a value from before this write.
    OldValue(&'a QuotedOperation),
    /// A read of a set lacks this element.
    NotInSet(&'a Value),
    /// This element was never dequeued.
    NotInQueue(&'a Value),
    TwoHolders,
    #[default]
    Other,
}

pub(crate) fn roles<'a>(evidence: &'a Evidence, particulars: &Particulars) -> Roles<'a> {
    let operations = quoted(evidence);
    let last = operations.iter().max_by_key(|it| end(it));
    let only = |reveals| Roles { reveals, ..Roles::default() };
    if let Some(suspect) = particulars.suspects.first() {
        return only(operations.iter().find(|it| it.call == *suspect).or(last));
    }
    let known = match (evidence, anomaly(evidence)) {
        (Evidence::Linearizability(found), _) => {
            Some(only(operations.iter().find(|it| it.call == found.blocked)))
        }
        (Evidence::SetElement(found), "lost" | "stale") => {
            particulars.lacking_read.and_then(|read| not_in_set(operations, &found.element, read))
        }
        (_, "stale-read" | "lost-write") => old_value(operations),
        (_, "lost") => lost(operations),
        (_, "two-holders") => last.map(|second| Roles {
            contradicts: operations.iter().find(|it| it.process != second.process),
            shape: Shape::TwoHolders,
            ..only(last)
        }),
        // The write may complete after the read that saw it.
        (_, "aborted-read" | "never-added" | "unexpected") => {
            let observes = |it: &&QuotedOperation| {
                it.f == "read" || it.f == "dequeue" || it.f == "cas" && it.fate == "ok"
            };
            Some(only(operations.iter().rfind(observes).or(last)))
        }
        (_, "G1a") => Some(only(operations.iter().rfind(|it| it.fate == "ok").or(last))),
        _ => None,
    };
    known.unwrap_or(only(last))
}

fn with_gap<'a>(
    earlier: &'a QuotedOperation,
    later: &'a QuotedOperation,
    shape: Shape<'a>,
) -> Option<Roles<'a>> {
    let gap = later.call_time.checked_sub(earlier.ret_time?).filter(|gap| *gap > 0);
    (earlier.ret? < later.call).then_some(Roles {
        reveals: Some(later),
        contradicts: Some(earlier),
        gap,
        shape,
    })
}

/// Returns the value that an operation found in a register.
pub(crate) fn found(operation: &QuotedOperation) -> Option<&Value> {
    match operation.f.as_str() {
        "read" | "final-read" => operation.output.as_ref(),
        "cas" => Some(operation.input.as_pair()?.0),
        _ => None,
    }
}

/// Returns the value that an operation wrote to a register.
pub(crate) fn written(operation: &QuotedOperation) -> Option<&Value> {
    match operation.f.as_str() {
        "write" => Some(&operation.input),
        "cas" => Some(operation.input.as_pair()?.1),
        _ => None,
    }
}

fn old_value(operations: &[QuotedOperation]) -> Option<Roles<'_>> {
    let (read, earlier) = operations.split_last()?;
    let old = found(read)?;
    let newer: Vec<_> = earlier.iter().filter(|it| written(it) != Some(old)).collect();
    let (write, confirmation) = match newer[..] {
        [write] => (write, write),
        [write, seen] | [seen, write] if found(seen).is_some() && found(seen) == written(write) => {
            (write, seen)
        }
        _ => return None,
    };
    written(write)?;
    with_gap(confirmation, read, Shape::OldValue(write))
}

fn not_in_set<'a>(operations: &'a [QuotedOperation], element: &'a Value, read: usize) -> Option<Roles<'a>> {
    let read = operations.iter().find(|it| it.call == read)?;
    let confirmed = operations.iter().filter(|it| it.fate == "ok" && it.call != read.call);
    with_gap(confirmed.min_by_key(|it| it.ret)?, read, Shape::NotInSet(element))
}

fn lost(operations: &[QuotedOperation]) -> Option<Roles<'_>> {
    match operations {
        [add, read] if add.f == "add" && !add.input.is_nil() => {
            with_gap(add, read, Shape::NotInSet(&add.input))
        }
        [add, last] if add.f == "enqueue" => with_gap(add, last, Shape::NotInQueue(&add.input)),
        _ => old_value(operations),
    }
}
