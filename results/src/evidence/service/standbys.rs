//! Finds the changes that a standby has refused while another node took them. Users are sent there, but our clients
//! keep to their nodes, so these failures are no outage of the service.

use std::collections::{BTreeMap, BTreeSet};

use super::{Kind, Request};
use crate::evidence::answers::Class;
use crate::evidence::thresholds::outages::REFUSALS_OF_STANDBY;
use crate::evidence::thresholds::{DELAYED, SECOND};

/// When each request was sent, and whether it was answered at once.
type Answers = Vec<(u64, bool)>;

#[derive(Default)]
struct Node<'h> {
    all: Answers,
    changes: Answers,
    /// The positions in `changes` of the successes. A refusal does not show that the node can change anything.
    successes: Vec<usize>,
    operations: BTreeSet<&'h str>,
}

impl Node<'_> {
    /// Returns the changes from the last success before this time until the next.
    fn between_successes(&self, time: u64) -> &[(u64, bool)] {
        let (earlier, later) = self.successes.split_at(self.successes_before(time));
        &self.changes
            [earlier.last().map_or(0, |at| at + 1)..later.first().copied().unwrap_or(self.changes.len())]
    }

    fn successes_before(&self, time: u64) -> usize {
        self.successes.partition_point(|at| self.changes[*at].0 < time)
    }

    /// Returns whether it answered the changes around this time, and was seen to be up.
    fn took_changes_at(&self, time: u64) -> bool {
        let has_served_around = |requests: &Answers, reach: u64| {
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
        let is_answered = request.is_served() && request.latency() < DELAYED;
        let is_change = request.kind == Some(Kind::Change);
        node.all.push((request.from, is_answered));
        node.operations.insert(request.f.as_str());
        if is_change && is_answered {
            node.successes.push(node.changes.len());
        }
        if is_change || request.class == Class::Refused {
            node.changes.push((request.from, is_answered));
        }
    }
    for request in requests.iter_mut().filter(|it| it.kind == Some(Kind::Change) && !it.is_served()) {
        let refused @ [(first, _), .., (last, _)] = nodes[&request.node()].between_successes(request.from)
        else {
            continue;
        };
        let stands_in = |node: &Node<'_>| {
            node.operations.contains(request.f.as_str())
                && node.successes_before(*last) > node.successes_before(*first)
                && node.took_changes_at(request.from)
        };
        request.is_sent_elsewhere = refused.len() >= REFUSALS_OF_STANDBY && nodes.values().any(stands_in);
    }
}
