//! Merges the results of a suite's shards.

use std::collections::BTreeSet;

use thiserror::Error;

use super::{CaseResult, RunOutcome, SuiteResults, SuiteRun};

/// An error while merging shard results.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum MergeError {
    /// The input is empty.
    #[error("there are no results to merge")]
    Nothing,
    /// The results belong to different suites.
    #[error("`{other}` and `{title}` are different suites; merge the shards of one suite")]
    OtherSuite {
        /// The title of the first suite.
        title: String,
        /// The conflicting title.
        other: String,
    },
    /// Two shards define the same case differently.
    #[error(
        "the case `{case}` runs `{one}` in one shard and `{other}` in another; merge the shards of \
         one suite file"
    )]
    OtherCase {
        /// The name of the case.
        case: String,
        /// The command in the earlier shard.
        one: String,
        /// The command in the later shard.
        other: String,
    },
    /// The shards disagree on the total number of shards.
    #[error("the shard counts differ ({one} and {other}); merge the shards of one suite run")]
    OtherCount {
        /// The count in the earlier shard.
        one: usize,
        /// The count in the later shard.
        other: usize,
    },
}

impl SuiteResults {
    /// Merges shard results given in any order. If a run appears twice, the worse result counts. Absent
    /// shards are listed in `missing_shards`.
    ///
    /// # Errors
    /// Fails if `parts` is empty or the results do not belong to the same suite.
    pub fn merge(parts: impl IntoIterator<Item = SuiteResults>) -> Result<Self, MergeError> {
        let mut parts = parts.into_iter();
        let mut merged = parts.next().ok_or(MergeError::Nothing)?;
        let mut present = merged.present();
        merged.shards = merged.shards.or(merged.shard.map(|shard| shard.count));
        for part in parts {
            if part.title != merged.title {
                return Err(MergeError::OtherSuite { title: merged.title, other: part.title });
            }
            match (merged.shards, part.shards.or(part.shard.map(|shard| shard.count))) {
                (Some(one), Some(other)) if one != other => {
                    return Err(MergeError::OtherCount { one, other });
                }
                (one, other) => merged.shards = one.or(other),
            }
            present.extend(part.present());
            for case in part.cases {
                match merged.cases.iter_mut().find(|known| known.name == case.name) {
                    None => merged.cases.push(case),
                    Some(known) => known.join(case)?,
                }
            }
        }
        merged.missing_shards =
            (1..=merged.shards.unwrap_or(0)).filter(|index| !present.contains(index)).collect();
        merged.shard = None;
        Ok(merged)
    }

    /// Returns the indexes of the shards that these results contain.
    fn present(&self) -> BTreeSet<usize> {
        match self.shard {
            Some(shard) => BTreeSet::from([shard.index]),
            None => {
                (1..=self.shards.unwrap_or(0)).filter(|index| !self.missing_shards.contains(index)).collect()
            }
        }
    }
}

impl CaseResult {
    fn join(&mut self, other: CaseResult) -> Result<(), MergeError> {
        if self.command != other.command || self.expected != other.expected {
            let (case, one) = (self.name.clone(), self.command.clone());
            return Err(MergeError::OtherCase { case, one, other: other.command });
        }
        let severity = |run: &SuiteRun| match self.outcome(run) {
            RunOutcome::Expected => 0,
            RunOutcome::Known => 1,
            RunOutcome::Unknown => 2,
            RunOutcome::NotRecovered => 3,
            RunOutcome::Violation | RunOutcome::Absent => 4,
            RunOutcome::Harness => 5,
        };
        let runs = joined(&self.runs, other.runs, severity);
        let controls = joined(&self.controls, other.controls, |run| {
            [0, 4, 2, 3].get(usize::from(run.exit_code)).copied().unwrap_or(5)
        });
        (self.runs, self.controls) = (runs, controls);
        self.skipped = match (self.skipped.take(), other.skipped) {
            // A shard that ran the case overrides a shard that skipped it.
            (Some(_), None) | (None, Some(_)) if !self.runs.is_empty() => None,
            (one, another) => one.or(another),
        };
        Ok(())
    }
}

/// Merges two lists of runs. Keeps the worse of two duplicates, so that rerunning a shard cannot hide a
/// failure.
fn joined(runs: &[SuiteRun], others: Vec<SuiteRun>, severity: impl Fn(&SuiteRun) -> u8) -> Vec<SuiteRun> {
    let mut all = runs.to_vec();
    for run in others {
        match all.iter_mut().find(|known| (known.seed, known.attempt) == (run.seed, run.attempt)) {
            Some(known) if severity(&run) > severity(known) => *known = run,
            Some(_) => {}
            None => all.push(run),
        }
    }
    all.sort_by_key(|run| (run.seed, run.attempt));
    all
}
