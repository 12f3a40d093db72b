//! Groups the runs of a case that show the same defect, so that every output describes it once.

use std::collections::HashMap;

use super::view::{CaseView, RunView, listed, notable_runs};
use crate::judgement::known::wanted::WantedEntry;
use crate::text::words::plain_count;

/// The maximum number of lines about the other attempts of a defect's further runs.
const MAX_FURTHER_ATTEMPTS: usize = 20;

/// The runs of one case that went wrong in the same way.
pub(super) struct Defect<'v, 'a> {
    /// The most important run, which stands for all.
    pub(super) first: &'v RunView<'a>,
    further: Vec<&'v RunView<'a>>,
}

/// Returns the defects of all cases. Those that fail their case come first.
pub(super) fn defects<'v, 'a>(views: &'v [CaseView<'a>]) -> Vec<Defect<'v, 'a>> {
    let mut defects: Vec<Defect<'v, 'a>> = Vec::new();
    let mut positions = HashMap::new();
    for run in notable_runs(views) {
        let key = format!("{:?} {}", run.case.name, defect_key(run));
        let at = *positions.entry(key).or_insert(defects.len());
        match defects.get_mut(at) {
            Some(defect) => defect.further.push(run),
            None => defects.push(Defect { first: run, further: Vec::new() }),
        }
    }
    defects
}

/// Returns a text that two runs of a case share exactly if they show the same defect.
pub(super) fn defect_key(view: &RunView<'_>) -> String {
    let anomaly = view.run.anomalies.first();
    // Two assertions have one anomaly, but different fingerprints.
    let fingerprint = view.wanted().first().map(|entry| &entry.name);
    let description = match (anomaly, fingerprint) {
        // All runs without results have the same title.
        (None, None) if view.run.crashed => view.run.reason.clone(),
        (None, None) => view.finding().title,
        _ => String::new(),
    };
    format!("{:?} {} {} {anomaly:?} {fingerprint:?} {description}", view.category, view.fails, view.control)
}

/// Returns the `[[known]]` tables that would accept all runs of the defects, each once.
pub(super) fn wanted_entries<'v>(defects: &[Defect<'v, '_>]) -> Vec<&'v WantedEntry> {
    /// Fingerprints that quote a server can differ in every run.
    const MAX_ENTRIES: usize = 100;
    let mut entries = Vec::new();
    for entry in defects.iter().flat_map(Defect::runs).flat_map(RunView::wanted) {
        if entries.len() < MAX_ENTRIES && !entries.contains(&entry) {
            entries.push(entry);
        }
    }
    entries
}

impl<'v, 'a> Defect<'v, 'a> {
    fn runs(&self) -> impl Iterator<Item = &'v RunView<'a>> {
        [self.first].into_iter().chain(self.further.iter().copied())
    }

    /// Returns a text such as `2 runs: seed 1, seed 4`, unless the defect has only one run.
    pub(super) fn extent(&self) -> Option<String> {
        if self.further.is_empty() {
            return None;
        }
        let runs = Vec::from_iter(self.runs());
        let names = listed(&runs, |view| view.run.name());
        Some(format!("{}: {names}", plain_count(runs.len(), "run")))
    }

    /// Describes the other attempts of its runs, with their reasons passed through `escape`.
    pub(super) fn other_results(&self, escape: fn(&str) -> String) -> Vec<String> {
        let mut lines = self.first.other_results(escape);
        let limit = lines.len() + MAX_FURTHER_ATTEMPTS;
        for view in &self.further {
            for line in view.other_results(escape) {
                if lines.len() == limit {
                    lines.push("and more attempts, in results.json".to_owned());
                    return lines;
                }
                lines.push(format!("{}, {line}", view.run.name()));
            }
        }
        lines
    }
}
