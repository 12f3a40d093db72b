//! Counts how often a command showed a violation.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use super::FIELD;
use crate::compose::exit_code;
use crate::run_results::RunResults;
use crate::store::{file, read_file};
use crate::suite_run::SuiteRun;

/// The number of recent runs to compare, and the number of bytes to read from them.
const MAX_SIBLINGS: usize = 100;
const MAX_BYTES: u64 = 32 << 20;
/// The fields of the plan, besides the command, in which comparable runs agree. The suite is one of them
/// because it deletes the runs that pass.
const SAME: [&str; 6] =
    ["/versions", "/options", "/workload_options", "/endpoints", "/context/commit", "/context/suite"];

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
    fn frequency(&self, anomaly: &str, which: &str) -> Option<Frequency> {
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

    /// Counts the run in `dir` together with the runs of the same command that are stored beside it. Other
    /// seeds count only if no other run has the same seed.
    pub fn among_stored(anomaly: &str, plan: &Json, dir: &Path) -> Option<Self> {
        let (mut same_seed, mut any_seed) = (Tally::default(), Tally::default());
        let mut bytes = 0_u64;
        let mut read = |path: PathBuf| {
            // Nothing is read past the limit. Skipping only large files would skip the violations.
            bytes = bytes.saturating_add(path.metadata().ok()?.len());
            (bytes <= MAX_BYTES).then(|| read_file(&path).ok())?
        };
        for sibling in siblings(dir)? {
            if let Some(Ok(other)) = read(sibling.join(file::PLAN)).map(|text| serde_json::from_slice(&text))
                && is_comparable(plan, &other)
                && let Some(text) = read(sibling.join(file::RESULTS))
                && let Ok(results) = serde_json::from_slice::<RunResults>(&text)
            {
                let run = SuiteRun::from(&results);
                any_seed.add(&run);
                if results.seed == plan["seed"].as_u64() {
                    same_seed.add(&run);
                }
            }
        }
        same_seed
            .frequency(anomaly, "recent runs of this command with this seed")
            .or_else(|| any_seed.frequency(anomaly, "recent runs of this command with different seeds"))
    }
}

/// Returns the newest other runs in the same directory. Their names begin with the time.
fn siblings(dir: &Path) -> Option<Vec<PathBuf>> {
    let entries = fs::read_dir(dir.parent()?).ok()?.flatten();
    let dirs = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    let mut paths: Vec<PathBuf> = dirs.map(|entry| entry.path()).filter(|path| path != dir).collect();
    paths.sort_unstable();
    Some(paths.into_iter().rev().take(MAX_SIBLINGS).collect())
}

fn is_comparable(plan: &Json, other: &Json) -> bool {
    let command = |plan: &Json| {
        let (_, arguments) = plan["rerun"].as_str()?.split_once(" run ")?;
        Some(arguments.replace(&format!(" --seed {}", plan["seed"]), ""))
    };
    other[FIELD].is_object()
        && command(plan) == command(other)
        && SAME.iter().all(|field| plan.pointer(field) == other.pointer(field))
}
