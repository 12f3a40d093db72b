//! The times in which no given address took a new connection of the harness.
//!
//! Clients that keep their sessions do not notice that. The harness asks only every few seconds, so this prevents a pass,
//! but proves no outage.

use std::collections::BTreeSet;

use crate::record::nemesis::NemesisLog;
use crate::record::server_events::ReachEvent;
use crate::record::topology::{self, ConnectionsEvent};

pub(crate) const DOUBT: &str = "no given address took a new connection, and these clients keep theirs; \
                                the workload `register` measures that";

/// Returns the earliest start of each, and its latest end if it had one.
pub(crate) fn closures(log: &NemesisLog) -> Vec<(u64, Option<u64>)> {
    let entrances = ConnectionsEvent::of(log).unwatched_entrances;
    let mut closed = BTreeSet::new();
    let mut closures = Vec::new();
    for mark in log.marks_of::<ReachEvent>() {
        let Some(ReachEvent { node, answers, after }) = topology::read(&mark.value) else { continue };
        if answers && closed.remove(&node) {
            closures
                .last_mut()
                .into_iter()
                .for_each(|(_, end): &mut (u64, Option<u64>)| *end = end.or(Some(mark.time)));
        } else if !answers
            && entrances.contains(&node)
            && closed.insert(node)
            && closed.len() == entrances.len()
        {
            closures.push((after, None));
        }
    }
    closures
}
