//! Computes when each fault was active and which nodes it affected.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use checkers::History;
use checkers::internal::cold;

use crate::record::nemesis::events::{FaultEvent, FromValue};
use crate::record::nemesis::{Attempt, NemesisLog, Outcome, Primaries};
use crate::record::stored_plan::StoredRole;

/// An installed or indeterminate fault. Times are in ns.
pub(super) struct Window<'a> {
    attempt: &'a Attempt,
    pub(super) is_installed: bool,
    /// The interval from the injection to the start of the heal.
    pub(super) span: Range<u64>,
    /// The time at which the heal finished. A server may need many seconds to start.
    healed: u64,
}

impl<'a> Window<'a> {
    /// Returns the windows of a run whose last load operation ended at `load_end`.
    pub(super) fn all(history: &History, log: &'a NemesisLog, load_end: u64) -> Vec<Self> {
        let limit = load_end.saturating_add(1);
        let window = |attempt: &'a Attempt| {
            let heal = attempt.heal.as_ref();
            let end = heal.map_or(limit, |heal| {
                FaultEvent::read(&history.event(heal.position).to_event().value).began.unwrap_or(heal.time)
            });
            let end = log.cut_short_at(attempt).unwrap_or(end);
            let start = attempt.in_force_from(history);
            Window {
                attempt,
                is_installed: attempt.outcome == Outcome::Installed,
                span: start..end.min(limit).max(start),
                healed: heal.filter(|heal| heal.healed).map_or(u64::MAX, |heal| heal.time),
            }
        };
        let injected = log.attempts.iter().filter(|attempt| attempt.outcome != Outcome::Skipped);
        let mut windows: Vec<Self> = injected.map(window).collect();
        cold::sort_by_key(&mut windows, |window| window.span.start);
        windows
    }

    pub(super) fn class(&self) -> &'a str {
        &self.attempt.class
    }

    /// Returns whether the fault names servers, as one on clients does not.
    pub(super) fn names_nodes(&self) -> bool {
        !self.attempt.nodes.is_empty()
    }

    /// Returns a set of nodes such that the remaining nodes are unaffected. Returns all nodes if that
    /// set is unknown.
    fn touched<'n>(&self, nodes: &[&'n str]) -> Vec<&'n str> {
        let Attempt { value, kind, nodes: named, .. } = self.attempt;
        let partition = value
            .get("grudge")
            .and_then(|partition| serde_json::from_value(serde_json::json!(partition)).ok());
        match partition {
            // A rolling partition follows each new primary.
            Some(_) if kind.as_deref() == Some("rolling") => nodes.to_vec(),
            Some(partition) => cover(&partition, nodes),
            None if named.is_empty() => nodes.to_vec(),
            None => nodes.iter().copied().filter(|node| named.iter().any(|name| name == node)).collect(),
        }
    }
}

/// Returns the roles that lost all their nodes to one fault, or none unless every installed fault did that to a role.
pub(super) fn whole_roles(windows: &[Window<'_>], roles: &[StoredRole]) -> Vec<String> {
    let installed = || windows.iter().filter(|window| window.is_installed);
    let hits = |window: &Window<'_>, role: &StoredRole| {
        role.nodes.iter().all(|it| window.attempt.nodes.contains(it))
    };
    if !installed().all(|window| roles.iter().any(|role| hits(window, role))) {
        return Vec::new();
    }
    let hit = roles.iter().filter(|role| installed().any(|window| hits(window, role)));
    hit.map(|role| role.name.clone()).collect()
}

/// Returns a vertex cover of the cut links. The greedy choice may be too large, which only makes the
/// check more lenient.
fn cover<'n>(partition: &BTreeMap<String, Vec<String>>, nodes: &[&'n str]) -> Vec<&'n str> {
    let mut cuts: Vec<[&str; 2]> = partition
        .iter()
        .flat_map(|(one, others)| others.iter().map(move |other| [one.as_str(), other.as_str()]))
        .collect();
    let mut cover = Vec::new();
    while let Some((1.., node)) =
        nodes.iter().map(|node| (cuts.iter().filter(|cut| cut.contains(node)).count(), *node)).max()
    {
        cuts.retain(|cut| !cut.contains(&node));
        cover.push(node);
    }
    cover
}

/// Returns the intervals in which at least one fault was active. `windows` must be sorted by start time.
pub(super) fn union<'w, 'a: 'w>(windows: impl Iterator<Item = &'w Window<'a>>) -> Vec<Range<u64>> {
    let mut spans: Vec<Range<u64>> = Vec::new();
    for Window { span, .. } in windows {
        match spans.last_mut() {
            Some(last) if span.start <= last.end => last.end = last.end.max(span.end),
            _ => spans.push(span.clone()),
        }
    }
    spans
}

/// An interval in which a fixed set of active faults affected only a minority.
pub(super) struct Tolerable<'n> {
    span: Range<u64>,
    touched: BTreeSet<&'n str>,
}

impl Tolerable<'_> {
    pub(super) fn length(&self) -> u64 {
        self.span.end - self.span.start
    }

    /// Returns how much of it was left when an unaffected node was seen to take over as primary.
    pub(super) fn after_failover(&self, primaries: &[Primaries]) -> u64 {
        let is_led =
            |seen: &Primaries| seen.claims.iter().any(|(node, _)| !self.touched.contains(node.as_str()));
        let seen = &primaries[..primaries.partition_point(|it| it.time < self.span.end)];
        let takeover = seen.iter().rev().take_while(|it| is_led(it)).last();
        takeover.filter(|it| it.time > self.span.start).map_or(0, |it| self.span.end - it.time)
    }
}

/// Returns the intervals in which a majority could have served.
pub(super) fn with_untouched_majority<'n>(
    windows: &[Window<'_>],
    nodes: &[&'n str],
    roles: &[StoredRole],
) -> Vec<Tolerable<'n>> {
    let touched: Vec<Vec<&str>> = windows.iter().map(|window| window.touched(nodes)).collect();
    let moments = cold::set(windows.iter().flat_map(|w| [w.span.start, w.span.end, w.healed]));
    let tolerable = |(from, to): (&u64, &u64)| {
        let active = windows.iter().zip(&touched).filter(|(w, _)| (w.span.start..w.healed).contains(from));
        let touched = cold::set(active.flat_map(|(_, nodes)| nodes).copied());
        let is_faulty = windows.iter().any(|w| w.is_installed && w.span.contains(from));
        // A service needs each of its roles.
        let has_majority = |role: &StoredRole| {
            2 * role.nodes.iter().filter(|node| touched.contains(node.as_str())).count() < role.nodes.len()
        };
        (is_faulty && 2 * touched.len() < nodes.len() && roles.iter().all(has_majority))
            .then_some(Tolerable { span: *from..*to, touched })
    };
    moments.iter().zip(moments.iter().skip(1)).filter_map(tolerable).collect()
}
