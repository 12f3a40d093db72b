//! Finds the faults that were active at a time, and the times of the phases.

use std::collections::BTreeSet;

use super::{Attempt, NemesisLog, Outcome};
use crate::record::fault_classes::Effect;

/// A fault that was healed at most this long before a violation may still have caused it, in ns.
pub(crate) const FAULT_LOOKBACK: u64 = 2_000_000_000;

/// Returns the labels of the faults that were active between the two times, or up to `lookback` before.
pub(crate) fn active_faults(log: &NemesisLog, since: u64, time: u64, lookback: u64) -> Vec<String> {
    let mut named = BTreeSet::new();
    let relevant = log.attempts.iter().flat_map(|attempt| log.in_shapes(attempt)).filter(|attempt| {
        let healed = attempt.heal.as_ref().filter(|heal| heal.healed);
        let end = healed.map_or(u64::MAX, |heal| heal.time.saturating_add(lookback));
        attempt.outcome != Outcome::Skipped && attempt.time <= time && since <= end
    });
    let labels = relevant
        .map(|attempt| match attempt.outcome {
            Outcome::Indeterminate => format!("{} (indeterminate)", attempt.label()),
            _ => attempt.label(),
        })
        .filter(|label| named.insert(label.clone()));
    labels.collect()
}

impl NemesisLog {
    /// Returns when the phase began, if the run reached it.
    pub(crate) fn start_of(&self, phase: &str) -> Option<u64> {
        self.phases.iter().find(|it| it.name == phase).map(|it| it.time)
    }

    /// Returns when kills had ended a pause on all its nodes, if that was before its heal. The servers that restart
    /// afterwards are not paused.
    pub(crate) fn cut_short_at(&self, pause: &Attempt) -> Option<u64> {
        let heal = pause.heal.as_ref().filter(|_| Effect::of(&pause.class) == Effect::Freezes)?;
        // Without this evidence, the kill may have hit another process of the node.
        heal.evidence.as_ref()?.get("ended_early")?;
        let is_kill_meanwhile = |it: &&Attempt| {
            let is_kill = it.outcome == Outcome::Installed && Effect::of(&it.class) == Effect::Stops;
            is_kill && (pause.time..heal.time).contains(&it.time)
        };
        let mut last = None;
        for node in &pause.nodes {
            let kill = self.attempts.iter().filter(is_kill_meanwhile).find(|it| it.nodes.contains(node))?;
            last = last.max(Some(kill.time));
        }
        last
    }
}
