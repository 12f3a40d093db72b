//! Finds the changes that a standby has refused while another node took them. Users are sent there, but our clients
//! keep to their nodes, so these failures are no outage of the service.

use std::collections::{BTreeMap, BTreeSet};

use super::answers::Class;
use super::{DELAYED, Kind, Request, SECOND};

/// A node is a standby while it refuses so many changes in a row.
const MIN_REFUSALS: usize = 5;

/// The requests at one node, each with when it was sent and whether it was served at once.
#[derive(Default)]
struct Node<'h> {
    all: Vec<(u64, bool)>,
    changes: Vec<(u64, bool)>,
    operations: BTreeSet<&'h str>,
}

impl Node<'_> {
    /// Returns whether it served the changes around this time, and was seen to be up.
    fn took_changes_at(&self, time: u64) -> bool {
        let has_served_around = |requests: &[(u64, bool)], reach: u64| {
            let (earlier, later) = requests.split_at(requests.partition_point(|(sent, _)| *sent < time));
            let is_near_success =
                |(sent, is_served): &(u64, bool)| *is_served && sent.abs_diff(time) <= reach;
            earlier.last().is_some_and(is_near_success) && later.first().is_some_and(is_near_success)
        };
        has_served_around(&self.all, SECOND) && has_served_around(&self.changes, u64::MAX)
    }
}

/// `requests` are in the order of their invocations.
pub(super) fn mark_refusals(requests: &mut [Request<'_>]) {
    let mut nodes = BTreeMap::<Option<&str>, Node<'_>>::new();
    for request in requests.iter() {
        let node = nodes.entry(request.node()).or_default();
        let entry = (request.from, request.is_served() && request.latency() < DELAYED);
        node.all.push(entry);
        node.operations.insert(request.f.as_str());
        // A refusal does not show that the node can change anything.
        if request.class == Class::Refused {
            node.changes.push((request.from, false));
        } else if request.kind == Some(Kind::Change) {
            node.changes.push(entry);
        }
    }
    for request in requests.iter_mut().filter(|it| it.kind == Some(Kind::Change) && !it.is_served()) {
        let changes = &nodes[&request.node()].changes;
        let (earlier, later) = changes.split_at(changes.partition_point(|(sent, _)| *sent < request.from));
        let is_refused = |(_, is_served): &&(u64, bool)| !is_served;
        let before = earlier.iter().rev().take(MIN_REFUSALS).take_while(is_refused).count();
        let is_standby =
            before + later.iter().take(MIN_REFUSALS).take_while(is_refused).count() >= MIN_REFUSALS;
        let stands_in = |node: &Node<'_>| {
            node.operations.contains(request.f.as_str()) && node.took_changes_at(request.from)
        };
        request.is_sent_elsewhere = is_standby && nodes.values().any(stands_in);
    }
}
