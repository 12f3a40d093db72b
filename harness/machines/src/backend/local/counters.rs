//! Counts the traffic on links during a fault, to show whether the fault affected any.

use std::collections::{BTreeMap, BTreeSet};

use network::{Endpoint, LinkCounts, Network};
use serde_json::{Value as Json, json};

/// The maximum number of links that the evidence lists individually.
const MAX_LINKS: usize = 20;

/// A directed link, as `(from, to)` node indices.
pub(super) type Link = (usize, usize);

/// A counter's name in the evidence and the function that reads it.
type Kind = (&'static str, fn(&LinkCounts) -> u64);

/// The counters reported for cut links. The harness's own probes are excluded.
pub(super) const PARTITION_COUNTERS: &[Kind] =
    &[("dropped", |counts| counts.dropped_frames.saturating_sub(counts.dropped_probes))];

/// The counters reported for degraded links.
pub(super) const CONDITION_COUNTERS: &[Kind] = &[
    ("passed", |counts| counts.passed_frames),
    ("delayed", |counts| counts.delayed_frames),
    ("lost", |counts| counts.lost_frames),
    ("duplicated", |counts| counts.duplicated_frames),
    ("reordered", |counts| counts.reordered_frames),
    ("corrupted", |counts| counts.corrupted_frames),
    ("tampered", |counts| counts.tampered_frames),
    ("overflowed", |counts| counts.overflowed_frames),
];

/// The counters reported for held links.
pub(super) const HOLD_COUNTERS: &[Kind] =
    &[("held", |counts| counts.held_frames), ("overflowed", |counts| counts.overflowed_frames)];

/// The affected links, each with its counters at the start of the fault.
#[derive(Debug, Default)]
pub(super) struct LinkCounters(BTreeMap<Link, LinkCounts>);

impl LinkCounters {
    /// Starts counting on the links in `affected` that are not counted yet.
    pub(super) fn begin(&mut self, affected: &BTreeSet<Link>, network: &Network) {
        for &(from, to) in affected {
            self.0.entry((from, to)).or_insert_with(|| network.counts(from, to));
        }
    }

    /// Stops counting on the links that are no longer in `affected`. Returns their summary, or `None` if
    /// there are none.
    pub(super) fn end(
        &mut self,
        affected: &BTreeSet<Link>,
        kinds: &[Kind],
        network: &Network,
    ) -> Option<Json> {
        let ended: Vec<_> = self.0.extract_if(.., |link, _| !affected.contains(link)).collect();
        let counted = ended.into_iter().map(|(link, before)| {
            let now = network.counts(link.0, link.1);
            (link, kinds.iter().map(|(_, of)| of(&now).saturating_sub(of(&before))).collect())
        });
        summary(counted.collect(), kinds)
    }
}

/// Returns the total of each counter and the links with the highest counts.
fn summary(mut counted: Vec<(Link, Vec<u64>)>, kinds: &[Kind]) -> Option<Json> {
    let affected = counted.len();
    let named = |numbers: &[u64]| -> BTreeMap<&str, u64> {
        let named = kinds.iter().zip(numbers).map(|((name, _), number)| (*name, *number));
        named.filter(|(_, number)| *number > 0).collect()
    };
    let totals: Vec<u64> =
        (0..kinds.len()).map(|kind| counted.iter().map(|(_, numbers)| numbers[kind]).sum()).collect();
    counted.retain(|(_, numbers)| numbers.iter().any(|number| *number > 0));
    counted.sort_by_key(|(link, numbers)| (std::cmp::Reverse(numbers.iter().sum::<u64>()), *link));
    let by_link: BTreeMap<String, _> = counted
        .iter()
        .take(MAX_LINKS)
        .map(|((from, to), numbers)| {
            (format!("{}->{}", Endpoint::Node(*from), Endpoint::Node(*to)), named(numbers))
        })
        .collect();
    let mut summary = json!({"links": affected, "frames": named(&totals), "by_link": by_link});
    if counted.len() > MAX_LINKS {
        summary["links_left_off"] = json!(counted.len() - MAX_LINKS);
    }
    (affected > 0).then_some(summary)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn summary_totals_all_links_and_lists_the_busiest() {
        assert_eq!(summary(Vec::new(), PARTITION_COUNTERS), None);
        let few = summary(vec![((0, 1), vec![3]), ((1, 0), vec![0]), ((0, 2), vec![4])], PARTITION_COUNTERS)
            .unwrap();
        assert_eq!(
            few.to_string(),
            r#"{"by_link":{"n1->n2":{"dropped":3},"n1->n3":{"dropped":4}},"frames":{"dropped":7},"links":3}"#
        );
        let many = (0..30).map(|to| ((0, to), vec![to as u64])).collect();
        let many = summary(many, PARTITION_COUNTERS).unwrap();
        assert_eq!((many["links"].as_u64(), many["links_left_off"].as_u64()), (Some(30), Some(9)));
        assert_eq!(many["by_link"]["n1->n30"]["dropped"], 29);
        assert!(many["by_link"]["n1->n2"].is_null());
    }
}
