//! The calls of a test in their order, with its faults between them.

use results::internal::{ListedCall, ListedKind};

use super::Session;
use super::faults::TestFault;
use crate::faults::call_links::is_of_client;

/// The stored list has this many entries around the last fault.
const MAX_LISTED: usize = 300;

fn entry(kind: ListedKind, text: String) -> ListedCall {
    ListedCall { kind, text, link: String::new(), times: 1 }
}

impl Session<'_> {
    pub(super) async fn call_list(&self) -> Vec<ListedCall> {
        let now = self.runner.mark_journal().await;
        let state = self.state.borrow();
        // Each has its position among the calls, and then among the marks.
        let mut placed = Vec::new();
        for fault in state.faults.iter().filter(|it| it.planned.call_point().is_none()) {
            let changes = [("injected", Some(fault.injected_at)), ("healed", fault.healed_at)];
            for (verb, mark) in changes.into_iter().filter_map(|(verb, mark)| Some((verb, mark?))) {
                placed.push((
                    (mark.calls, mark.number),
                    entry(ListedKind::Fault, format!("{verb} {}", fault.text)),
                ));
            }
        }
        for (at, call) in self.runner.journal().calls.iter().enumerate() {
            let fault = state.faults.iter().find(|fault| Some(fault.id) == call.held_for);
            let is_minor = call.is_preparation && fault.is_none();
            let kind = if is_minor { ListedKind::Preparation } else { ListedKind::Call };
            let caller = if is_of_client(&call.ends) { "test" } else { &call.ends.caller };
            let link = format!("{caller} -> {}", call.ends.callee);
            placed.push(((at, u64::MAX), ListedCall { link, ..entry(kind, call.call.clone()) }));
            placed.extend(fault.map(|fault| ((at + 1, 0), entry(ListedKind::Fault, at_call(fault)))));
        }
        checkers::internal::cold::sort_by_key(&mut placed, |(position, _)| *position);
        let mut list = Vec::from_iter(placed.into_iter().map(|(_, entry)| entry));
        list.dedup_by(|later, earlier| {
            let is_same = (&later.text, &later.link) == (&earlier.text, &earlier.link);
            earlier.times += u64::from(is_same);
            is_same
        });
        let mut list = ListedCall::around_last_fault(list, MAX_LISTED);
        if now.omitted > 0 {
            list.push(entry(
                ListedKind::Gap,
                format!("{} calls of this test were not recorded", now.omitted),
            ));
        }
        list
    }
}

fn at_call(fault: &TestFault) -> String {
    let is_before = fault.planned.call_point().is_some_and(|point| point.stage == calls::Stage::Before);
    match (fault.of_trial.and_then(|it| it.effect), is_before) {
        (Some(effect), true) => format!("{effect}; the server did not get that request"),
        (Some(effect), false) => format!("{effect}; the server had answered that request"),
        (None, true) => format!("{}, before the server got that request", fault.planned.fault.label()),
        (None, false) => format!("{}, before the caller got that answer", fault.planned.fault.label()),
    }
}
