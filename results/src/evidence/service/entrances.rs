//! The times in which no given address took a new connection of the harness.
//!
//! Clients that keep their sessions do not notice that. The harness asks only every few seconds, so this prevents a pass,
//! but proves no outage.

use std::collections::BTreeSet;

use crate::record::nemesis::NemesisLog;
use crate::record::server_events::ReachEvent;
use crate::record::topology::{self, ConnectionsEvent};

pub(crate) const DOUBT: &str = "no given address led a new connection to the system, and these clients keep theirs; \
                                the workload `register` measures that, with more clients than addresses";

/// Times are in ns.
pub(crate) struct Closure {
    /// The last success before it, and the first after it.
    pub(crate) from: u64,
    pub(crate) to: Option<u64>,
    /// From the first failure to the last.
    pub(crate) seen: std::ops::Range<u64>,
}

pub(crate) fn closures(log: &NemesisLog) -> Vec<Closure> {
    let entrances = ConnectionsEvent::of(log).unwatched_entrances;
    let mut closed = BTreeSet::new();
    let mut closures = Vec::<Closure>::new();
    for mark in log.marks_of::<ReachEvent>() {
        let Some(ReachEvent { node, answers, after }) = topology::read(&mark.value) else { continue };
        if !answers {
            if entrances.contains(&node) && closed.insert(node) && closed.len() == entrances.len() {
                closures.push(Closure { from: after, to: None, seen: mark.time..u64::MAX });
            }
        } else if closed.remove(&node)
            && let Some(open) = closures.last_mut().filter(|it| it.to.is_none())
        {
            open.to = Some(mark.time);
            open.seen.end = after;
        }
    }
    closures
}
