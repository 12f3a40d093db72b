//! Holds links, and verifies that with one sample per link: it must wait in the switch, and arrive at the release.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use super::observer::Observer;
use crate::fabric::Fabric;

const TIME_LIMIT: Duration = Duration::from_secs(1);

/// What became of the samples on the links that were held or released. Cut links are excluded.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct HoldEvidence {
    /// The samples that wait in the switch.
    pub queued: usize,
    /// The samples that arrived when their link was released.
    pub released: usize,
    /// The links that did not behave as expected.
    pub mismatches: usize,
}

impl Observer {
    /// Replaces the set of held links. Returns `None` if the fabric cannot hold links.
    pub(crate) fn hold(
        &mut self,
        wanted: &BTreeSet<(usize, usize)>,
        fabric: &Fabric,
    ) -> Option<HoldEvidence> {
        let known: BTreeSet<_> = self.held.keys().copied().collect();
        let changed = wanted.symmetric_difference(&known);
        let mut open: Vec<_> = changed.map(|&(from, to)| ((from, to), fabric.counts(from, to))).collect();
        if !open.is_empty() && !fabric.set_held(wanted) {
            return None;
        }
        for &link in wanted.difference(&known) {
            let sample = self.send_sample(link);
            self.held.insert(link, Some(sample));
        }
        let (started, mut evidence, mut arrived) = (Instant::now(), HoldEvidence::default(), BTreeSet::new());
        while !open.is_empty() && started.elapsed() < TIME_LIMIT {
            self.receive(|number, _| _ = arrived.insert(number));
            open.retain(|(link, before)| {
                let (now, is_held) = (fabric.counts(link.0, link.1), wanted.contains(link));
                let Some(&Some(sample)) = self.held.get(link) else { return false };
                match (is_held, arrived.contains(&sample)) {
                    (true, true) => evidence.mismatches += 1,
                    (true, false) if now.held_probes > before.held_probes => evidence.queued += 1,
                    (false, true) => evidence.released += 1,
                    // A partition drops the sample, which then cannot show the release either.
                    _ if now.dropped_probes > before.dropped_probes => _ = self.held.insert(*link, None),
                    _ => return true,
                }
                false
            });
        }
        evidence.mismatches += open.len();
        self.held.retain(|link, _| wanted.contains(link));
        Some(evidence)
    }
}
