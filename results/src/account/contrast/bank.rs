//! Compares the balances in a read with what the transfers leave in each account.

use checkers::{OpStatus, Operation, ValueRef};

use super::damage::{self, Change, Update, change};
use super::{Case, Contrast, Row, Table, named};
use crate::account::wording::field;
use crate::text::words::{capitalized, natural_sort};

/// The number of concurrent transfers that are drawn.
const MAX_TRANSFERS: usize = 3;

type Balances = Vec<(String, Option<i64>)>;

fn balances(answer: ValueRef<'_>) -> Option<Balances> {
    if let Some(entries) = answer.as_map() {
        return Some(entries.map(|(account, balance)| (named(account), balance.as_int())).collect());
    }
    let entry = |(n, item): (usize, ValueRef<'_>)| match item.as_pair() {
        Some((account, balance)) => (named(account), balance.as_int()),
        None => (n.to_string(), item.as_int()),
    };
    Some(answer.as_list()?.enumerate().map(entry).collect())
}

fn sum(balances: &Balances) -> i64 {
    balances.iter().filter_map(|(_, balance)| *balance).fold(0, i64::saturating_add)
}

/// Returns the source, the destination and the amount.
fn transfer(request: ValueRef<'_>) -> Option<(String, String, i64)> {
    Some((named(field(request, "from")?), named(field(request, "to")?), field(request, "amount")?.as_int()?))
}

fn transfer_label<'h>(case: &Case<'h>, operation: &Operation<'h>) -> Option<String> {
    let (from, to, amount) = transfer(case.request(operation))?;
    Some(format!("transfer {amount} from {from} to {to}"))
}

/// Returns the transfers that explain the balances of a `wrong` read, unless the next read has the right total again.
fn damaging<'h>(case: &Case<'h>, right: &Operation<'h>, wrong: &Operation<'h>) -> Option<Vec<Operation<'h>>> {
    let before = balances(case.answer(right)?)?;
    let after = balances(case.answer(wrong)?)?;
    let mut later = case.operations().filter(|it| Some(it.call) > wrong.ret() && it.invocation.f == "read");
    let next = later.find_map(|it| balances(case.answer(&it)?));
    if sum(&after) != sum(&before) && next.is_some_and(|next| sum(&next) == sum(&before)) {
        return None;
    }
    let update = |operation: Operation<'h>| {
        let (from, to, amount) = transfer(case.request(&operation))?;
        let debit = -change(&from, amount);
        let credit = change(&to, amount);
        let whole = debit + credit;
        let broken =
            vec![debit, credit, whole + debit, whole + credit, whole + whole, whole, Change::default()];
        Some(Update { operation, whole, broken })
    };
    let updates = Vec::from_iter(case.operations().filter_map(update));
    let hash = |all: &Balances| all.iter().map(|(name, it)| change(name, it.unwrap_or(0))).sum::<Change>();
    Some(damage::suspects(&updates, Some(right), wrong, hash(&after) - hash(&before)))
}

pub(super) fn of(case: &Case<'_>, total: Option<i64>) -> Option<Contrast> {
    let read = case.quoted.last()?;
    let (mut seen, end) = (balances(case.answer(read)?)?, read.ret()?);
    natural_sort(&mut seen, |(account, _)| account);
    let earlier = case.operations().take_while(|it| it.call < end).filter(|it| it.status() != OpStatus::Fail);
    let (transfers, reads): (Vec<_>, Vec<_>) = earlier.partition(|it| it.invocation.f == "transfer");
    let first = transfers.first().map_or(read.call, |it| it.call);
    let mut before = reads.iter().rev().filter(|it| it.ret().is_some_and(|ret| ret < first));
    let opening = before.find(|it| case.answer(it).and_then(balances).is_some());
    let initial = opening.and_then(|it| balances(case.answer(it)?)).unwrap_or_default();
    let total = total.or((!initial.is_empty()).then(|| sum(&initial)));
    let mut bounds: std::collections::HashMap<&str, [i64; 2]> =
        initial.iter().filter_map(|(account, balance)| Some((account.as_str(), [(*balance)?; 2]))).collect();
    let is_certain = |it: &Operation<'_>| it.ret().is_some_and(|ret| ret < read.call);
    for it in &transfers {
        let (from, to, amount) = transfer(case.request(it))?;
        for (account, change) in [(from, amount.checked_neg()?), (to, amount)] {
            if let Some([low, high]) = bounds.get_mut(account.as_str()) {
                *low = low.saturating_add(if is_certain(it) { change } else { change.min(0) });
                *high = high.saturating_add(if is_certain(it) { change } else { change.max(0) });
            }
        }
    }
    let problem = case.finding.problem.as_str();
    let row = |(account, balance): &(String, Option<i64>)| {
        let expected = bounds.get(account.as_str());
        let mut row = match (expected, balance) {
            (Some(expected), Some(balance)) => Row::of_number(account.clone(), *expected, *balance),
            _ => {
                let seen = balance.map_or("none".to_owned(), |it| it.to_string());
                let expected = expected.map_or(String::new(), |it| super::range(*it));
                Row { cells: vec![account.clone(), expected, seen], ..Row::default() }
            }
        };
        match balance {
            None => row.wrong = Some("no balance".to_owned()),
            Some(..0) if problem == "negative-value" => row.wrong = Some("overdrawn".to_owned()),
            _ if problem == "unexpected-key" && expected.is_none() && !bounds.is_empty() => {
                row.wrong = Some("no such account".to_owned());
            }
            _ => {}
        }
        row
    };
    let found = sum(&seen);
    let sums = total.map(|total| Row { bar: None, ..Row::of_number("Total".to_owned(), [total; 2], found) });
    let accounts: Vec<Row> = seen.iter().map(row).collect();
    let wrong_total = total.filter(|_| problem == "wrong-total");
    let label = match (wrong_total, accounts.iter().find(|it| it.wrong.is_some())) {
        (Some(total), _) => format!("read → total {found}, not {total}"),
        (None, Some(row)) => format!("read → {} in account {}", row.cells[2], row.cells[0]),
        (None, None) => format!("read → total {found}"),
    };
    let mut labels = vec![(read.call, label)];
    let mut completed = reads.iter().rev().filter(|it| is_certain(it) && it.invocation.f == "read");
    let correct = wrong_total.and_then(|total| {
        completed.find(|it| case.answer(it).and_then(balances).is_some_and(|all| sum(&all) == total))
    });
    let is_damage = matches!(problem, "wrong-total" | "wrong-final-balance" | "unexplained-balance");
    let right = correct.or(opening).filter(|_| is_damage);
    let damaging = right.and_then(|right| damaging(case, right, read)).unwrap_or_default();
    let concurrent = transfers.iter().rev().filter(|it| it.ret().is_some_and(|ret| ret > read.call));
    let drawn = concurrent.filter(|_| damaging.is_empty()).take(MAX_TRANSFERS).chain(&damaging);
    labels.extend(drawn.filter_map(|it| Some((it.call, transfer_label(case, it)?))));
    let suspects = Vec::from_iter(
        damaging.iter().filter_map(|it| Some(format!("{}'s {}", case.client(it), transfer_label(case, it)?))),
    );
    let blame = match suspects.is_empty() {
        true => String::new(),
        false => format!(" One half of {} explains the difference.", suspects.join(" or of ")),
    };
    labels.extend(
        correct.zip(total).map(|(it, total)| (it.call, format!("last correct read → total {total}"))),
    );
    let sentence = wrong_total.map(|total| {
        let change = if found > total { "appeared" } else { "vanished" };
        let read = capitalized(&case.read(read, &format!("balances that add up to {found}")));
        format!(
            "{read}, although the total must stay {total}. An amount of {} {change}.{blame}",
            found.abs_diff(total)
        )
    });
    let caption = format!("The balances that {} returned at {}", case.replica(read), case.ended(read));
    let rows = sums.into_iter().chain(accounts).collect();
    Some(Contrast {
        sentence,
        labels,
        damaging: damaging.iter().map(|it| it.call).collect(),
        interval: correct.map(|it| (it.invocation.time, case.history.event(end).time)),
        table: Table::new(caption, &["Account", "Transfers leave", "Returned"], rows),
        ..Contrast::default()
    })
}
