//! What came of a suite: many runs, each with what was expected of it.
//!
//! Start at [`SuiteResults`]. What it comes to is told four times, for whoever reads: [`SuiteResults::exit_code`],
//! [`SuiteResults::markdown`], [`SuiteResults::junit`] and [`SuiteResults::page`].

mod expectation;
mod junit;
mod known;
mod markdown;
mod merge;
mod page;
mod run;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

pub use expectation::Expectation;
pub use known::KnownIssue;
pub use merge::MergeError;
pub use run::SuiteRun;

use crate::compose::exit_code;

#[doc(hidden)]
pub use crate::compat::suite::*;

/// How a run stands to what was expected of its case.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RunOutcome {
    /// It came to what was expected.
    Expected,
    /// It broke its promise, in a way that is known.
    Known,
    /// It broke a promise that should be kept.
    Violation,
    /// Nothing was broken, but something should have been.
    Absent,
    /// Safety held, but the system did not recover, which it should.
    NotRecovered,
    /// Nobody knows.
    Unknown,
    /// The harness failed, or the run did not come to its end.
    Harness,
}

impl RunOutcome {
    /// What a suite exits with because of it.
    pub fn exit_code(self) -> u8 {
        match self {
            RunOutcome::Expected | RunOutcome::Known => exit_code::VALID,
            RunOutcome::Violation | RunOutcome::Absent => exit_code::INVALID,
            RunOutcome::NotRecovered => exit_code::NOT_RECOVERED,
            RunOutcome::Unknown => exit_code::UNKNOWN,
            RunOutcome::Harness => exit_code::HARNESS_FAILURE,
        }
    }
}

/// Why a case has no runs, or not all of them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "why", content = "what", rename_all = "kebab-case")]
pub enum Skipped {
    /// Something is not on this machine, and what would help.
    Missing(String),
    /// The time that was given to the suite was over.
    Budget,
    /// The suite was cut off.
    CutOff,
}

/// Several runs of one command, by which something is to be shown.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CaseResult {
    /// The name of the case.
    pub name: String,
    /// Where this really happened, or who warns of it.
    #[serde(default)]
    pub precedent: String,
    /// The command, without the seed.
    pub command: String,
    /// What each run should come to.
    pub expected: Expectation,
    /// How many runs there should be.
    pub planned: usize,
    /// How many of them must be as expected.
    pub least: usize,
    /// What came of them.
    #[serde(default)]
    pub runs: Vec<SuiteRun>,
    /// The command that must be valid, because what is to be shown is not there; empty if there is none.
    #[serde(default)]
    pub control: String,
    /// How many runs of that there should be.
    #[serde(default)]
    pub planned_controls: usize,
    /// What came of them.
    #[serde(default)]
    pub controls: Vec<SuiteRun>,
    /// Violations that are known and may occur.
    #[serde(default)]
    pub known: Vec<KnownIssue>,
    /// Why it was not tried, or not to the end.
    #[serde(default)]
    pub skipped: Option<Skipped>,
}

impl CaseResult {
    /// How a run of this case stands to what was expected.
    pub fn outcome(&self, run: &SuiteRun) -> RunOutcome {
        if run.meets(&self.expected) {
            return RunOutcome::Expected;
        }
        match run.exit_code {
            exit_code::INVALID if self.known.iter().any(|known| known.accepts(run, &self.known)) => {
                RunOutcome::Known
            }
            exit_code::INVALID => RunOutcome::Violation,
            exit_code::VALID => RunOutcome::Absent,
            exit_code::NOT_RECOVERED => RunOutcome::NotRecovered,
            exit_code::UNKNOWN => RunOutcome::Unknown,
            _ => RunOutcome::Harness,
        }
    }

    /// How many runs are as expected, or wrong in a way that is known.
    pub fn met(&self) -> usize {
        self.runs.iter().filter(|run| self.outcome(run).exit_code() == exit_code::VALID).count()
    }

    /// How many controls are valid.
    pub fn valid_controls(&self) -> usize {
        self.controls.iter().filter(|run| run.exit_code == exit_code::VALID).count()
    }

    /// How many runs must be as expected of those that there were time for.
    pub fn needed(&self) -> usize {
        (self.least * self.runs.len()).div_ceil(self.planned.max(1))
    }

    /// Whether enough runs came to what was expected.
    pub fn meets_minimum(&self) -> bool {
        self.met() >= self.needed()
    }

    /// Whether a run may stand so where enough others are as expected. What a system promised it must keep in each.
    pub fn tolerates(&self, outcome: RunOutcome) -> bool {
        match outcome {
            RunOutcome::Expected | RunOutcome::Known | RunOutcome::Unknown | RunOutcome::Absent => true,
            RunOutcome::Violation => matches!(self.expected, Expectation::Invalid(_)),
            RunOutcome::NotRecovered => self.expected != Expectation::Valid,
            RunOutcome::Harness => false,
        }
    }

    /// The known issues that no run has shown.
    pub fn missing_known_issues(&self) -> impl Iterator<Item = &KnownIssue> {
        let shown = |known: &KnownIssue| self.runs.iter().any(|run| run.anomalies.contains(&known.anomaly));
        let whole = self.runs.len() >= self.planned && self.planned > 0;
        self.known.iter().filter(move |known| whole && !shown(known))
    }

    /// What the suite exits with because of this: 0 if all is as it should be, else the code of the worst that is not.
    pub fn exit_code(&self) -> u8 {
        let outcomes: Vec<RunOutcome> = self.runs.iter().map(|run| self.outcome(run)).collect();
        let harness = |run: &SuiteRun| run.exit_code > exit_code::NOT_RECOVERED;
        if outcomes.contains(&RunOutcome::Harness) || self.controls.iter().any(harness) {
            return exit_code::HARNESS_FAILURE;
        }
        let counts = |outcome: &RunOutcome| !self.meets_minimum() || !self.tolerates(*outcome);
        let runs = outcomes.iter().filter(|outcome| counts(outcome)).map(|outcome| outcome.exit_code());
        let lacks_control = self.planned_controls > 0 && self.controls.is_empty() && !self.runs.is_empty();
        // For what there was no time is nobody's fault, and the table says so.
        let cut_off = matches!(self.skipped, Some(Skipped::CutOff | Skipped::Missing(_)))
            || lacks_control && self.skipped.is_none();
        // A control that is merely thin shows nothing, and breaks nothing.
        let controls = self.controls.iter().map(|run| run.exit_code);
        let missing_known_issues =
            self.missing_known_issues().filter(|known| known.always).map(|_| exit_code::INVALID);
        worst(runs.chain(controls).chain(missing_known_issues).chain(cut_off.then_some(exit_code::UNKNOWN)))
    }

    /// The median time to detection of the runs that are as expected, s.
    pub fn median_seconds(&self) -> Option<f64> {
        let met = self.runs.iter().filter(|run| run.meets(&self.expected));
        let mut seconds: Vec<f64> = met.filter_map(|run| run.seconds).collect();
        seconds.sort_by(f64::total_cmp);
        seconds.get(seconds.len() / 2).copied()
    }

    /// The anomaly that was named most, among those expected if some are.
    pub fn most_frequent_anomaly(&self) -> Option<String> {
        let wanted = match &self.expected {
            Expectation::Invalid(names) if !names.is_empty() => names.clone(),
            _ => Vec::new(),
        };
        let fits = |name: &&String| wanted.is_empty() || wanted.contains(name);
        let mut counts = BTreeMap::new();
        for name in self.runs.iter().filter_map(|run| run.anomalies.iter().find(fits).cloned()) {
            *counts.entry(name).or_insert(0_usize) += 1;
        }
        counts.into_iter().max_by_key(|(_, count)| *count).map(|(name, _)| name)
    }

    /// What the runs came to, in a word: an anomaly, or the worst of their verdicts.
    pub fn found(&self) -> String {
        let verdict = || match worst(self.runs.iter().map(|run| run.exit_code)) {
            exit_code::VALID => "valid",
            exit_code::INVALID => "invalid",
            exit_code::UNKNOWN => "unknown",
            exit_code::NOT_RECOVERED => "not recovered",
            _ => "harness failure",
        };
        self.most_frequent_anomaly().unwrap_or_else(|| verdict().to_owned())
    }
}

/// The worst of exit codes, in the order 255, 1, 3, 2, 0.
fn worst(codes: impl Iterator<Item = u8>) -> u8 {
    const ORDER: [u8; 5] = [
        exit_code::VALID,
        exit_code::UNKNOWN,
        exit_code::NOT_RECOVERED,
        exit_code::INVALID,
        exit_code::HARNESS_FAILURE,
    ];
    // What is in no order is worse than all that are.
    let rank = |code: &u8| ORDER.iter().position(|known| known == code).unwrap_or(ORDER.len());
    codes.max_by_key(rank).unwrap_or(exit_code::VALID)
}

/// Which part of a suite this is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Shard {
    /// From 1 on.
    pub index: usize,
    /// Of how many.
    pub count: usize,
}

/// A whole suite, or a shard of one.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct SuiteResults {
    /// Version of the format.
    #[serde(default)]
    pub format: u32,
    /// Its title.
    pub title: String,
    /// Which part of it this is; absent for a whole one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shard: Option<Shard>,
    /// Of how many shards these are the results; absent if there were none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shards: Option<usize>,
    /// The program that ran it, as far as it can be told from another one.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub program: String,
    /// Shards that were looked for in vain.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing_shards: Vec<usize>,
    /// Its cases, in their order.
    pub cases: Vec<CaseResult>,
}

impl SuiteResults {
    /// The worst of all cases, in the order 255, 1, 3, 2, 0. A suite of which nothing ran shows nothing.
    pub fn exit_code(&self) -> u8 {
        let ran = self.cases.iter().any(|case| !case.runs.is_empty());
        let absent = !self.missing_shards.is_empty() || !ran && !self.cases.is_empty();
        let whole = if absent { exit_code::UNKNOWN } else { exit_code::VALID };
        worst(self.cases.iter().map(CaseResult::exit_code).chain([whole]))
    }

    /// How many runs there were of each standing, controls apart.
    pub fn count(&self, outcome: RunOutcome) -> usize {
        let of = |case: &CaseResult| case.runs.iter().filter(|run| case.outcome(run) == outcome).count();
        self.cases.iter().map(of).sum()
    }

    /// How many tries of runs the harness failed in that were repeated.
    pub fn retried(&self) -> usize {
        let runs = self.cases.iter().flat_map(|case| case.runs.iter().chain(&case.controls));
        runs.map(|run| run.harness_failures.len()).sum()
    }

    /// The exit code in a few words.
    pub fn verdict(&self) -> &'static str {
        match self.exit_code() {
            exit_code::VALID => "all as expected",
            exit_code::INVALID => "not as expected",
            exit_code::UNKNOWN => "not all is known",
            exit_code::NOT_RECOVERED => "a system did not recover",
            _ => "the harness failed",
        }
    }
}

#[cfg(test)]
mod tests;
