//! Words what happened to shared servers without a fault of the run.

use serde::Serialize;

use super::WallClock;
use crate::judgement::outside_events::OutsideEvent;
use crate::record::addresses::Addresses;
use crate::record::server_events::{Change, Observed};
use crate::text::words::{clean, list};

const MAX_EVENTS: usize = 1000;
const MAX_NAME_BYTES: usize = 100;

#[derive(Clone, Debug, Serialize)]
pub(crate) struct Event {
    node: String,
    #[serde(flatten)]
    pub(crate) change: Change,
    /// The best estimate, in ns.
    pub(crate) time: u64,
    happened_at: Option<String>,
    /// When a silent server answered again, in ns.
    pub(crate) until: Option<u64>,
    /// Such as `db1:6379 stopped answering`.
    pub(crate) text: String,
}

pub(super) fn describe(events: &[OutsideEvent], addresses: &Addresses, clock: WallClock) -> Vec<Event> {
    let describe = |event: &OutsideEvent| Event {
        node: event.observed.node.clone(),
        change: event.observed.change.clone(),
        time: event.from,
        happened_at: clock.timestamp(event.from),
        until: event.to.filter(|_| event.observed.change == Change::StoppedAnswering),
        text: text(&event.observed, addresses),
    };
    events.iter().take(MAX_EVENTS).map(describe).collect()
}

fn name(event: &Observed, addresses: &Addresses) -> String {
    clean(&addresses.replace(&event.node), MAX_NAME_BYTES)
}

pub(super) fn text(event: &Observed, addresses: &Addresses) -> String {
    let name = name(event, addresses);
    match &event.change {
        Change::StoppedAnswering => format!("{name} stopped answering"),
        Change::AnsweredAgain => format!("{name} answered again"),
        Change::Restarted => format!("{name} restarted"),
        Change::Exited => format!("{name} exited"),
        Change::ChangedRole { to, .. } => format!("{name} became {}", clean(to, MAX_NAME_BYTES)),
    }
}

/// Names the servers that did not answer at the end, whatever stopped them.
pub(super) fn still_down(all: &[Observed], addresses: &Addresses) -> Option<String> {
    let silent = all.iter().filter(|event| event.end(all).is_none());
    let names = Vec::from_iter(silent.map(|event| name(event, addresses)));
    let verb = if names.len() == 1 { "was" } else { "were" };
    (!names.is_empty())
        .then(|| format!("{} {verb} still down at the end of the run", clean(&list(&names), 400)))
}
