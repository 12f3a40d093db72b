//! Groups the findings that one defect has probably caused.
//!
//! A group decides only what is listed together and what is shrunk. Each finding keeps its fingerprint and its files,
//! and needs its own `[[known]]` entry.

use checkers::internal::AnomalyFacts;

use super::{Finding, Hunt};
use crate::judgement::kind::FailureKind;
use crate::judgement::known::wanted::{WantedEntry, as_toml};
use crate::record::limits::Limit;

/// A finding goes with another that this share of its runs has.
const MIN_SHARE: f64 = 0.8;
/// Failures of different natures must meet more often than independent ones would, except with this probability.
const MAX_CHANCE: f64 = 0.1;
/// A run has many faults, so one meeting says little.
const MIN_MEETINGS: f64 = 2.0;
/// A failure in this share of the runs meets every other, so that says nothing.
const EVERYWHERE: f64 = 0.9;

/// Returns whether it is about wrong data, of which one defect gives many views.
fn is_inconsistency(finding: &Finding) -> bool {
    matches!(finding.kind(), FailureKind::Anomaly | FailureKind::BrokenInvariant)
        && !Limit::is_anomaly(finding.name())
}

impl Hunt {
    /// Returns each group: the finding that stands for it, and the others. Those that fail the hunt come first.
    pub fn listed(&self) -> Vec<(&Finding, Vec<&Finding>)> {
        let mut groups: Vec<Vec<&Finding>> = Vec::new();
        for (finding, group) in self.findings.iter().zip(self.group_numbers()) {
            groups.resize(groups.len().max(group + 1), Vec::new());
            groups[group].push(finding);
        }
        let led = groups.into_iter().filter_map(|mut group| {
            let lead = (0..group.len()).min_by_key(|at| rank(group[*at]))?;
            Some((group.remove(lead), group))
        });
        let (mut failing, apart): (Vec<_>, Vec<_>) = led.partition(|(lead, _)| lead.fails());
        failing.extend(apart);
        failing
    }

    /// Returns the `[[known]]` table of each finding that stands for its group.
    pub fn wanted_entries(&self) -> Option<String> {
        as_toml(&self.split_entries().0)
    }

    /// Returns how many more tables the other findings of the groups need.
    pub fn further_entry_count(&self) -> usize {
        self.split_entries().1.len()
    }

    /// Returns the first table of each group, and all others.
    pub(super) fn split_entries(&self) -> (Vec<WantedEntry>, Vec<WantedEntry>) {
        let mut first = Vec::new();
        let mut further = Vec::new();
        for (lead, others) in self.listed() {
            let mut entries = [lead].into_iter().chain(others).filter_map(Finding::wanted_entry);
            first.extend(entries.next());
            further.extend(entries);
        }
        (first, further)
    }

    /// Stores in each finding the fingerprint under which it is listed.
    pub(super) fn note_groups(&mut self) {
        let mut leads = std::collections::BTreeMap::new();
        for (lead, others) in self.listed() {
            leads.extend(others.iter().map(|other| (other.fingerprint.clone(), lead.fingerprint.clone())));
        }
        for finding in &mut self.findings {
            finding.listed_under = leads.remove(&finding.fingerprint);
        }
    }

    /// Returns for each finding the position of the first in its group.
    fn group_numbers(&self) -> Vec<usize> {
        let mut numbers = Vec::from_iter(0..self.findings.len());
        for (at, finding) in self.findings.iter().enumerate().filter(|(_, finding)| finding.fails()) {
            let peers = self.findings.iter().enumerate().filter(|(other_at, other)| {
                *other_at != at && other.fails() && other.weight == finding.weight
            });
            // Every run of scenarios has all their defects, so only the wrong fields say which belong together.
            let of_same_fields =
                peers.clone().filter(|(_, other)| finding.same_fields.contains(&other.fingerprint));
            let peers = peers.filter(|(_, other)| !finding.is_of_scenario() && !other.is_of_scenario());
            // It takes only one companion, or a rare finding would join two defects that its run had.
            let companions = peers.clone().filter(|(_, other)| self.goes_with(finding, other));
            let companion = companions.rev().max_by_key(|(_, other)| other.count);
            let namesakes =
                peers.filter(|(_, other)| is_alike(finding, other) && other.count >= finding.count);
            let namesake = namesakes.rev().max_by_key(|(_, other)| other.count);
            // The most frequent of its runs can still go with another workload.
            let is_main =
                companion.is_none_or(|(_, other)| other.count <= finding.count && finding.beside.is_none());
            for (other_at, _) in
                companion.into_iter().chain(namesake.filter(|_| is_main)).chain(of_same_fields)
            {
                let joined = [numbers[at], numbers[other_at]];
                let first = joined[0].min(joined[1]);
                numbers
                    .iter_mut()
                    .filter(|number| joined.contains(number))
                    .for_each(|number| *number = first);
            }
        }
        numbers
    }

    fn goes_with(&self, finding: &Finding, other: &Finding) -> bool {
        if finding.beside.as_ref() == Some(&other.fingerprint) {
            return true;
        }
        let together = finding.seen_with.get(&other.fingerprint).copied().unwrap_or(0) as f64;
        if together < MIN_SHARE * finding.count.max(1) as f64 {
            return false;
        }
        let is_anomaly = other.kind() == FailureKind::Anomaly;
        let runs = if is_anomaly { self.cell(&other.workload, Hunt::ANY).runs } else { self.runs };
        let rate = other.count as f64 / runs.max(1) as f64;
        match is_inconsistency(finding) && is_inconsistency(other) {
            true => rate < EVERYWHERE || together >= MIN_SHARE * other.count as f64,
            // Two assertions or crashes with different fingerprints are at different places in the code.
            false => {
                finding.kind() != other.kind()
                    && together >= MIN_MEETINGS
                    && rate.powf(together) <= MAX_CHANCE
            }
        }
    }
}

/// The runs of two workloads never meet, and each has its own name for a lost write.
fn is_alike(finding: &Finding, other: &Finding) -> bool {
    let are_plain = finding.apart_from.is_none() && other.apart_from.is_none();
    let are_anomalies = finding.kind() == FailureKind::Anomaly && other.kind() == FailureKind::Anomaly;
    let have_one_cause = match AnomalyFacts::of(finding.name()).zip(AnomalyFacts::of(other.name())) {
        Some((facts, other)) => facts.has_usual_cause_of(other),
        None => finding.name() == other.name(),
    };
    are_plain && are_anomalies && have_one_cause
}

/// The lowest stands for its group. What clients have seen says most.
fn rank(finding: &Finding) -> [bool; 4] {
    let is_anomaly = finding.kind() == FailureKind::Anomaly;
    [finding.shrunk.is_none(), finding.folder.is_none(), !is_anomaly, finding.beside.is_some()]
}
