//! Whether the `[[known]]` tables accept a run of a suite.

use checkers::registry::anomaly_matches;
use serde::{Deserialize, Serialize};

use super::issue::KnownIssue;
use super::wanted::WantedEntry;
use super::{Known, KnownName, NO_FAULTS, Seen};
use crate::judgement::anomalies::anomalies;
use crate::judgement::failure::Failure;
use crate::judgement::kind::FailureKind;
use crate::judgement::rules::log_errors;
use crate::record::exit_code;
use crate::record::headline::{IMPLIED, SYMPTOMS};
use crate::record::run_results::RunResults;

/// A run with hundreds of errors in its log needs a `*`, and not as many entries.
const MAX_WANTED: usize = 10;

/// What the tables say about a run that is not valid. Issues have the names of [`Known::listed`].
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Acceptance {
    /// The issues that the run shows, also expired ones.
    pub(crate) shown: Vec<String>,
    /// The issues that together accept what decides its exit code. It is empty if they do not.
    accepted_by: Vec<String>,
    /// The kinds of the failures that no table accepts.
    pub(crate) unaccepted: Vec<FailureKind>,
    pub(crate) wanted: Vec<WantedEntry>,
}

impl Acceptance {
    /// `faults_until` returns the varieties that took effect by a time, or else in the whole run.
    pub fn of(
        all: &[Known],
        case: &str,
        results: &RunResults,
        failures: &[Failure],
        faults_until: &dyn Fn(Option<u64>) -> Vec<String>,
    ) -> Self {
        let names = anomalies(results, &[SYMPTOMS, IMPLIED]);
        let has_violation = results.exit_code == exit_code::INVALID || !names.is_empty();
        let mut acceptance = Acceptance::default();
        let mut accepting: Vec<&Known> = Vec::new();
        // The rest of an interrupted run might have had another failure.
        let mut is_accepted = has_violation || results.exit_code != exit_code::INTERRUPTED;
        for failure in failures {
            let faults = faults_until(failure.time);
            let seen = Seen::of(failure, &faults, case);
            acceptance.note_shown(all.iter().filter(|known| known.covers(&seen)));
            let is_violation = failure.kind.is_violation() || names.contains(&failure.name);
            let is_incidental = match failure.kind {
                FailureKind::LogError => has_violation || !log_errors::doubts(results),
                kind => has_violation && !kind.blames_system(),
            };
            if is_incidental && !is_violation {
                continue;
            }
            let decides = is_violation || !has_violation;
            match seen.entry_among(all).filter(|known| !known.issue.expired) {
                Some(known) => accepting.extend(decides.then_some(known)),
                None => {
                    is_accepted &= !decides;
                    acceptance.unaccepted.push(failure.kind);
                    acceptance.wanted.extend(wanted(all, failure, &seen));
                }
            }
        }
        // An entry with `anomaly` has always had to come with one for each further name of its violation. A
        // fingerprint stands for all of them.
        let needs_every_name = is_accepted && accepting.iter().all(|known| known.name == KnownName::Anomaly);
        let faults = faults_until(None);
        for name in names.iter().filter(|name| failures.iter().all(|failure| failure.name != **name)) {
            let is_naming = |known: &&Known| {
                anomaly_matches(&known.issue.anomaly, name) && known.applies_in(case) && known.allows(&faults)
            };
            acceptance.note_shown(all.iter().filter(is_naming));
            if needs_every_name && !all.iter().filter(is_naming).any(|known| !known.issue.expired) {
                is_accepted = false;
                acceptance.wanted.push(WantedEntry {
                    case: Some(case.to_owned()),
                    field: KnownName::Anomaly,
                    name: name.clone(),
                    faults: Vec::new(),
                });
            }
        }
        if is_accepted {
            acceptance.accepted_by = accepting.iter().map(|known| known.listed().anomaly).collect();
            acceptance.accepted_by.dedup();
        }
        acceptance.unaccepted.dedup();
        acceptance.wanted.truncate(MAX_WANTED);
        acceptance
    }

    /// Returns whether the run is accepted. The `issues` of its case may have expired since, before a `--resume`.
    pub(crate) fn holds(&self, issues: &[KnownIssue]) -> bool {
        let is_current = |name: &String| issues.iter().any(|issue| issue.anomaly == *name && !issue.expired);
        !self.accepted_by.is_empty() && self.accepted_by.iter().all(is_current)
    }

    fn note_shown<'k>(&mut self, tables: impl Iterator<Item = &'k Known>) {
        for name in tables.map(|known| known.listed().anomaly) {
            if !self.shown.contains(&name) {
                self.shown.push(name);
            }
        }
    }
}

/// A failure of the harness is no issue of the system. A failure that is known after other faults keeps to its own.
fn wanted(all: &[Known], failure: &Failure, seen: &Seen<'_>) -> Option<WantedEntry> {
    let is_known_otherwise =
        all.iter().any(|known| known.names(seen) && known.applies_in(seen.case) && !known.faults.is_empty());
    let faults = match seen.faults {
        _ if !is_known_otherwise => Vec::new(),
        [] => vec![NO_FAULTS.to_owned()],
        faults => faults.to_vec(),
    };
    let case = Some(seen.case.to_owned());
    let entry = WantedEntry { case, field: KnownName::Finding, name: failure.fingerprint.clone(), faults };
    failure.kind.blames_system().then_some(entry)
}
