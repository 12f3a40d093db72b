//! Finds the updates that explain how numbers, such as balances, have changed between a right read and a wrong one.

use std::collections::HashSet;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::num::Wrapping;

use checkers::{OpStatus, Operation};

/// The combinations of more optional updates would explain almost any numbers.
const MAX_OPTIONAL: usize = 10;
/// More suspects are only a guess.
const MAX_SUSPECTS: usize = 3;

/// A linear hash of named numbers: that of a sum is the sum of theirs.
pub(super) type Change = Wrapping<i64>;

pub(super) fn change(name: &str, amount: i64) -> Change {
    let weight = BuildHasherDefault::<DefaultHasher>::default().hash_one(name) | 1;
    Wrapping(weight.cast_signed()) * Wrapping(amount)
}

pub(super) struct Update<'h> {
    pub(super) operation: Operation<'h>,
    /// What it should do.
    pub(super) whole: Change,
    /// What it may have done instead.
    pub(super) broken: Vec<Change>,
}

/// Returns the updates of which each, if it alone was broken, explains the `difference` between two reads.
/// Without a `right` read, the difference is from the initial state.
pub(super) fn suspects<'h>(
    updates: &[Update<'h>],
    right: Option<&Operation<'h>>,
    wrong: &Operation<'h>,
    difference: Change,
) -> Vec<Operation<'h>> {
    let ends_before =
        |one: &Operation<'_>, other: &Operation<'_>| one.completion.is_some_and(|(end, _)| end < other.call);
    let mut unexplained = difference;
    let mut settled = Vec::new();
    let mut optional = Vec::new();
    for update in updates.iter().filter(|it| !ends_before(wrong, &it.operation)) {
        let operation = &update.operation;
        match operation.status() {
            OpStatus::Ok | OpStatus::Fail if right.is_some_and(|it| ends_before(operation, it)) => {}
            OpStatus::Fail => settled.push((update, Wrapping(0))),
            OpStatus::Ok
                if right.is_none_or(|it| ends_before(it, operation)) && ends_before(operation, wrong) =>
            {
                unexplained -= update.whole;
                settled.push((update, update.whole));
            }
            _ => optional.push(update),
        }
    }
    let optional = &optional[optional.len().saturating_sub(MAX_OPTIONAL)..];
    let explains = |update: &Update<'_>, rest: Change, sums: &HashSet<Change>| {
        update.broken.iter().any(|broken| sums.contains(&(rest - broken)))
    };
    let all_sums = sums(optional.iter().copied());
    if all_sums.contains(&unexplained) {
        // The damage is older than both reads.
        return Vec::new();
    }
    settled.retain(|(update, counted)| explains(update, unexplained + counted, &all_sums));
    let mut found = Vec::from_iter(settled.iter().map(|(update, _)| update.operation));
    for update in optional {
        let others = optional.iter().copied().filter(|it| it.operation.call != update.operation.call);
        if explains(update, unexplained, &sums(others)) {
            found.push(update.operation);
        }
    }
    // An interrupted update is the likeliest, and most failed ones were refused before they could write anything.
    for status in [OpStatus::Fail, OpStatus::Ok] {
        if found.iter().any(|it| it.status() != status) {
            found.retain(|it| it.status() != status);
        }
    }
    if found.len() > MAX_SUSPECTS { Vec::new() } else { found }
}

/// Returns the sum of each subset of the updates.
fn sums<'a, 'h: 'a>(updates: impl Iterator<Item = &'a Update<'h>>) -> HashSet<Change> {
    let mut sums = HashSet::from([Wrapping(0)]);
    for update in updates {
        let with_update = Vec::from_iter(sums.iter().map(|sum| sum + update.whole));
        sums.extend(with_update);
    }
    sums
}
