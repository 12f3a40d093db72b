//! Compares the final balances at each node with the transfers.
//!
//! A store that loses a whole transfer, applies one twice or never replicates still has the right total.

use std::collections::BTreeMap;

use checkers::evidence::Finding;
use checkers::history::Operation;
use checkers::{History, OpStatus, Value};

/// The lowest and the highest balance that the transfers can leave in each account.
type Bounds = BTreeMap<Value, (i64, i64)>;

/// Returns the position from which reads are final, or `None` if a run has not come that far.
fn final_round(history: &History) -> Option<usize> {
    let (mut has_phases, mut start) = (false, None);
    for (position, event) in history.events().enumerate().filter(|(_, event)| event.process.is_nemesis()) {
        has_phases |= event.f == "phase";
        let is_first = event.f == "phase" && event.value.to_value()["phase"] == "final-reads";
        if is_first || (event.f == "settle" && start.is_some() && event.value.to_value()["missing"].is_nil())
        {
            start = Some(position);
        }
    }
    if has_phases { start } else { Some(0) }
}

/// Returns the balances in the answer to a `read` or an `open`.
fn balances(read: &Operation<'_>) -> Option<Vec<(Value, i64)>> {
    let answer = read.completion.filter(|_| read.status() == OpStatus::Ok)?.1.value.to_value();
    answer.as_map()?.iter().map(|(account, balance)| Some((account.clone(), balance.as_int()?))).collect()
}

/// Applies the transfers to the initial balances. One with an unknown outcome only widens the bounds.
fn bounds(initial: Vec<(Value, i64)>, transfers: &[Operation<'_>]) -> Option<Bounds> {
    let mut bounds: Bounds =
        initial.into_iter().map(|(account, balance)| (account, (balance, balance))).collect();
    for transfer in transfers.iter().filter(|transfer| transfer.status() != OpStatus::Fail) {
        let (request, is_certain) = (transfer.invocation.value.to_value(), transfer.status() == OpStatus::Ok);
        let amount = request["amount"].as_int()?;
        for (account, change) in [(&request["from"], amount.checked_neg()?), (&request["to"], amount)] {
            let (low, high) = bounds.get_mut(account)?;
            *low = low.checked_add(if is_certain { change } else { change.min(0) })?;
            *high = high.checked_add(if is_certain { change } else { change.max(0) })?;
        }
    }
    Some(bounds)
}

/// Finds a node whose last read has a balance that the transfers cannot have left.
pub(super) fn mismatch(history: &History) -> Option<Finding> {
    let named = |f: &'static str| history.operations().filter(move |operation| operation.invocation.f == f);
    let transfers: Vec<_> = named("transfer").collect();
    let first = transfers.first()?.call;
    // A read knows best, because `open` leaves an account that exists as it is.
    let mut earlier = named("read").chain(named("open")).filter(|operation| operation.ret() < Some(first));
    let initial = earlier.find_map(|operation| balances(&operation))?;
    let bounds = bounds(initial, &transfers)?;

    let ends = transfers.iter().map(|transfer| transfer.ret().unwrap_or(transfer.call));
    let start = ends.max()?.max(final_round(history)?);
    let mut finals = BTreeMap::new();
    for read in named("read").filter(|read| read.call > start) {
        let node = read.completion.and_then(|(_, answer)| answer.node).map_or("a node", |node| node.as_str());
        finals.extend(balances(&read).map(|balances| (node, (read.call, balances))));
    }
    let outside = |(account, balance): &&(Value, i64)| {
        bounds.get(account).is_some_and(|(low, high)| balance < low || balance > high)
    };
    let wrong: Vec<_> = finals
        .iter()
        .filter_map(|(node, (call, all))| Some((*node, *call, all.iter().find(outside)?)))
        .collect();
    let (node, call, (account, balance)) = wrong.first()?;
    let expected = match bounds[account] {
        (low, high) if low == high => low.to_string(),
        (low, high) => format!("{low} to {high}"),
    };
    let nodes = wrong.iter().map(|(node, ..)| *node).collect::<Vec<_>>().join(", ");
    let extent = if wrong.len() == finals.len() {
        "every node that was read".to_owned()
    } else {
        format!("{nodes} only")
    };
    let sentence = format!(
        "the final read on {node} has {balance} in the account {account}, but the transfers leave {expected}; \
         balances are wrong on {extent}"
    );
    Some(Finding::new(history, "wrong-final-balance", sentence, &[*call]))
}
