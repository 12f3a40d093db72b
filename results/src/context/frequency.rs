//! Counts how often a command showed a violation.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::compose::exit_code;
use crate::suite_run::SuiteRun;

/// How many runs of a command showed an anomaly, up to and including the run that records it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Frequency {
    /// The name of the anomaly.
    pub anomaly: String,
    /// The number of runs that showed it.
    pub shown: usize,
    /// The number of runs that reached a verdict.
    pub runs: usize,
    /// The counts in words, and which runs were counted.
    pub sentence: String,
}

/// The anomalies in several runs.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Tally {
    runs: usize,
    shown: BTreeMap<String, usize>,
}

impl Tally {
    /// Counts a run, unless it ended without a verdict.
    pub fn add(&mut self, run: &SuiteRun) {
        if run.exit_code <= exit_code::NOT_RECOVERED || !run.anomalies.is_empty() {
            self.runs += 1;
            for anomaly in &run.anomalies {
                *self.shown.entry(anomaly.clone()).or_default() += 1;
            }
        }
    }

    /// Adds the current run, which showed the anomaly.
    pub(super) fn frequency(&self, anomaly: &str, which: &str) -> Option<Frequency> {
        let shown = self.shown.get(anomaly).unwrap_or(&0).saturating_add(1);
        let runs = self.runs.saturating_add(1);
        let sentence = format!("This kind of violation appeared in {shown} of {runs} {which}.");
        (runs > 1).then(|| Frequency { anomaly: anomaly.to_owned(), shown, runs, sentence })
    }
}

impl Frequency {
    /// Counts a run of a suite together with the `earlier` runs of its case.
    pub fn in_suite(anomaly: &str, earlier: &Tally) -> Option<Self> {
        earlier.frequency(anomaly, &format!("runs of this case (this run and {} before it)", earlier.runs))
    }
}
