//! One run of a suite.

use std::collections::{BTreeMap, BTreeSet};

use checkers::Verdict;
use serde::{Deserialize, Serialize};

use super::Expectation;
use crate::compose::exit_code;
use crate::headline::{NOT_LINEARIZABLE, SYMPTOMS, anomaly, quoted};
use crate::run_results::RunResults;

/// One run of a suite.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct SuiteRun {
    /// Its seed.
    pub seed: u64,
    /// Which of several runs with this seed, from 1 on.
    #[serde(default = "one")]
    pub attempt: usize,
    /// What it exited with; 255 if it did not come to its end.
    pub exit_code: u8,
    /// One sentence: why.
    pub reason: String,
    /// Whether it ended without telling anything: it was killed, or died.
    #[serde(default)]
    pub crashed: bool,
    /// What was found to be wrong, by name, the most telling first.
    #[serde(default)]
    pub anomalies: Vec<String>,
    /// When the earliest violation that is quoted was complete, s since the run began.
    #[serde(default)]
    pub seconds: Option<f64>,
    /// How many operations were answered, of how many.
    #[serde(default)]
    pub ok_count: usize,
    /// How many there were.
    #[serde(default)]
    pub count: usize,
    /// How long all of it took, s.
    #[serde(default)]
    pub took: f64,
    /// Why earlier tries failed in which the harness did, and which were repeated.
    #[serde(default)]
    pub harness_failures: Vec<String>,
    /// The exact command that runs it again.
    #[serde(default)]
    pub rerun: String,
    /// Versions of the programs.
    #[serde(default)]
    pub versions: BTreeMap<String, String>,
    /// Where its files are, if they were kept, beside the suite's results.
    #[serde(default)]
    pub folder: Option<String>,
}

fn one() -> usize {
    1
}

impl From<&RunResults> for SuiteRun {
    fn from(results: &RunResults) -> Self {
        let versions = results.plan.get("versions").and_then(|versions| versions.as_object());
        let versions = versions.into_iter().flatten();
        SuiteRun {
            seed: results.seed.unwrap_or_default(),
            attempt: 1,
            exit_code: results.exit_code,
            reason: results.reason.clone(),
            anomalies: anomalies(results),
            seconds: detection_time(results),
            ok_count: results.stats.operations.all.ok.count,
            count: results.stats.operations.all.count,
            rerun: results.rerun().unwrap_or_default().to_owned(),
            versions: versions
                .map(|(name, v)| (name.clone(), v.as_str().unwrap_or_default().to_owned()))
                .collect(),
            ..SuiteRun::default()
        }
    }
}

impl SuiteRun {
    /// One that nothing came of.
    pub fn failed(seed: u64, reason: String) -> Self {
        SuiteRun {
            seed,
            attempt: 1,
            exit_code: exit_code::HARNESS_FAILURE,
            reason,
            crashed: true,
            ..SuiteRun::default()
        }
    }

    /// Whether it is as expected.
    pub fn meets(&self, expected: &Expectation) -> bool {
        match expected {
            Expectation::Valid => self.exit_code == exit_code::VALID,
            Expectation::NotRecovered => self.exit_code == exit_code::NOT_RECOVERED,
            Expectation::Invalid(names) => {
                self.exit_code == exit_code::INVALID
                    && (names.is_empty() || names.iter().any(|name| self.anomalies.contains(name)))
            }
        }
    }

    /// `seed 7`, or `seed 7, the 2nd time`.
    pub fn name(&self) -> String {
        match self.attempt {
            0 | 1 => format!("seed {}", self.seed),
            n => format!("seed {} again ({n})", self.seed),
        }
    }
}

/// What is wrong with a run, by the names of the field, each once.
fn anomalies(results: &RunResults) -> Vec<String> {
    let mut names: Vec<String> = Vec::new();
    for (_, result) in results.checkers.0.iter().filter(|(_, result)| result.verdict == Verdict::Invalid) {
        let symptoms = result.details.get(SYMPTOMS).and_then(|symptoms| symptoms.as_array());
        let symptoms = symptoms.filter(|symptoms| !symptoms.is_empty());
        names.extend(symptoms.into_iter().flatten().filter_map(|name| Some(name.as_str()?.to_owned())));
        let named = result.evidence.iter().map(|evidence| anomaly(evidence).to_owned());
        // Where there are symptoms, they name every violation of registers.
        names.extend(named.filter(|name| symptoms.is_none() || name != NOT_LINEARIZABLE));
    }
    let mut seen = BTreeSet::new();
    names.retain(|name| seen.insert(name.clone()));
    names
}

/// When the earliest violation was complete: the end of the last operation that it quotes, s.
fn detection_time(results: &RunResults) -> Option<f64> {
    let ends = results.evidence().filter_map(|(_, evidence)| {
        quoted(evidence).iter().map(|operation| operation.ret_time.unwrap_or(operation.call_time)).max()
    });
    ends.min().map(|end| end as f64 / 1e9)
}
