//! One suite out of the results of its shards.

use std::collections::BTreeSet;

use thiserror::Error;

use super::{CaseResult, RunOutcome, SuiteResults, SuiteRun};

/// Why results do not belong together.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum MergeError {
    /// Nothing was given.
    #[error("there are no results to merge")]
    Nothing,
    /// Of another suite.
    #[error("`{other}` is another suite than `{title}`; merge the shards of one")]
    OtherSuite {
        /// The first title.
        title: String,
        /// The other one.
        other: String,
    },
    /// One case means two things.
    #[error("the case `{case}` runs `{one}` here and `{other}` there; merge the shards of one suite file")]
    OtherCase {
        /// Its name.
        case: String,
        /// What it runs.
        one: String,
        /// What it runs elsewhere.
        other: String,
    },
    /// Shards that were cut differently.
    #[error("some shards are of {one}, some of {other}; merge those of one run of the suite")]
    OtherCount {
        /// How many there are.
        one: usize,
        /// How many there are elsewhere.
        other: usize,
    },
}

impl SuiteResults {
    /// Joins the results of shards, in any order. Of what is there twice the worse counts; shards that are not there are named.
    ///
    /// # Errors
    /// They are not of one suite.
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

    /// Which shards these are.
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
            // Whoever has run it knows more than whoever could not.
            (Some(_), None) | (None, Some(_)) if !self.runs.is_empty() => None,
            (one, another) => one.or(another),
        };
        Ok(())
    }
}

/// Both lists in one. A shard that ran twice has run twice, and what went wrong once counts.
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
