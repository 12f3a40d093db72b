//! Compares the read of a counter, and the nearest read on each other node, with the sum of the updates.

use checkers::{OpStatus, Operation};

use super::damage::{self, Change, Update, change};
use super::{Case, Contrast, Row, Table, range};
use crate::text::words::{capitalized, natural_sort};

const MAX_NODES: usize = 7;

/// Returns the updates whose loss or repetition explains why all reads from some point on are wrong.
fn damaging<'h>(
    case: &Case<'h>,
    updates: &[(Operation<'h>, i64)],
    bounds: &dyn Fn(&Operation<'h>) -> [i64; 2],
) -> Option<Vec<Operation<'h>>> {
    let is_right = |read: &Operation<'h>| {
        let [low, high] = bounds(read);
        (low..=high).contains(&case.answer(read).and_then(|it| it.as_int()).unwrap_or(0))
    };
    let reads = Vec::from_iter(
        case.operations().filter(|it| it.invocation.f == "read" && it.status() == OpStatus::Ok),
    );
    if is_right(reads.last()?) {
        return None;
    }
    let (before, after) = reads.split_at(reads.partition_point(is_right));
    let wrong = after.first()?;
    let right = before.iter().rfind(|it| it.ret() < Some(wrong.call));
    let count = |read| Some(change("", case.answer(read)?.as_int().unwrap_or(0)));
    let update = |&(operation, amount): &(Operation<'h>, i64)| {
        let whole = change("", amount);
        Update { operation, whole, broken: vec![Change::default(), whole + whole] }
    };
    let updates = Vec::from_iter(updates.iter().map(update));
    Some(damage::suspects(&updates, right, wrong, count(wrong)? - right.and_then(count).unwrap_or_default()))
}

pub(super) fn of(case: &Case<'_>) -> Option<Contrast> {
    let wrong = case.quoted.iter().rfind(|it| it.invocation.f == "read")?;
    let mut updates = Vec::new();
    let mut nearest: Vec<(String, Operation<'_>)> = vec![(case.replica(wrong), *wrong)];
    for it in case.operations().filter(|it| it.status() != OpStatus::Fail) {
        if it.invocation.f != "read" {
            let amount = case.request(&it).as_int().unwrap_or(1);
            updates.push((it, if it.invocation.f == "decrement" { amount.checked_neg()? } else { amount }));
        } else if it.status() == OpStatus::Ok {
            let replica = case.replica(&it);
            match nearest.iter().position(|(known, _)| *known == replica) {
                Some(at) if it.call.abs_diff(wrong.call) < nearest[at].1.call.abs_diff(wrong.call) => {
                    nearest[at].1 = it;
                }
                None if nearest.len() < MAX_NODES => nearest.push((replica, it)),
                _ => {}
            }
        }
    }
    let bounds = |read: &Operation<'_>| {
        updates.iter().filter(|(it, _)| Some(it.call) < read.ret()).fold(
            [0_i64; 2],
            |[low, high], (it, amount)| {
                let is_certain = it.ret().is_some_and(|ret| ret < read.call);
                let [down, up] = if is_certain { [*amount; 2] } else { [*amount.min(&0), *amount.max(&0)] };
                [low.saturating_add(down), high.saturating_add(up)]
            },
        )
    };
    let (expected, seen) = (bounds(wrong), case.answer(wrong)?.as_int().unwrap_or(0));
    // The checker may have had another initial value, or have allowed the replica to lag.
    case.particulars.bound.filter(|bound| expected.contains(bound))?;
    let difference = Row::of_number(String::new(), expected, seen).wrong?;
    natural_sort(&mut nearest, |(replica, _)| replica);
    let row = |(replica, read): &(String, Operation<'_>)| {
        let seen = case.answer(read)?.as_int().unwrap_or(0);
        Some(Row::of_number(format!("{replica} at {}", case.ended(read)), bounds(read), seen))
    };
    let is_run = checkers::internal::is_of_run(case.history);
    let hint = match !is_run && case.particulars.is_first_read {
        true => " If the counter started at another value, say so with --initial.",
        false => "",
    };
    let mut labels = vec![(wrong.call, format!("read → {seen}, {difference}"))];
    let last = updates.iter().find(|(it, _)| case.is_quoted(it));
    labels.extend(last.map(|(it, amount)| (it.call, format!("last update: {amount:+}"))));
    let suspects = damaging(case, &updates, &bounds).unwrap_or_default();
    let damaging = Vec::from_iter(suspects.iter().map(|it| it.call));
    let unlabelled = updates.iter().filter(|(it, _)| damaging.contains(&it.call) && !case.is_quoted(it));
    labels.extend(unlabelled.map(|(it, amount)| (it.call, format!("update: {amount:+}"))));
    Some(Contrast {
        sentence: Some(format!(
            "{}, although the updates add up to {}. The read is {difference}.{hint}",
            capitalized(&case.read(wrong, &seen.to_string())),
            range(expected)
        )),
        labels,
        damaging,
        culprit: Some(wrong.call),
        table: Table::new(
            "The counter on each node".to_owned(),
            &["Read", "Updates add up to", "Returned"],
            nearest.iter().filter_map(row).collect(),
        ),
        ..Contrast::default()
    })
}
