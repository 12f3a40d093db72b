//! The results of a suite: many runs, each compared with its expected result.
//!
//! Start at [`SuiteResults`]. It has four outputs: [`SuiteResults::exit_code`],
//! [`SuiteResults::markdown`], [`SuiteResults::junit`] and [`SuiteResults::page`].
//! [`campaign`] adds the plan and the attempts that a merge of shards relies on.

pub(crate) mod brief;
pub mod campaign;
mod category;
mod defects;
mod finding;
pub(crate) mod handover;
mod heading;
pub(crate) mod junit;
mod markdown;
mod merge;
mod page;
mod plain;
mod trend;
mod view;

use std::collections::BTreeMap;

pub(crate) use view::address;

use checkers::internal::cold;
use checkers::registry::{anomaly_matches, anomaly_name};
use serde::{Deserialize, Serialize};

pub use crate::account::suite_run::SuiteRun;
pub use crate::judgement::known::issue::KnownIssue;
pub use crate::record::expectation::Expectation;
pub use merge::MergeError;
pub use trend::Trend;

use crate::judgement::known::acceptance::Acceptance;
use crate::judgement::service_level::ServiceLevel;
use crate::record::exit_code;

#[doc(hidden)]
pub use crate::compat::suite::*;

/// The result of a run compared with the expectation of its case.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RunOutcome {
    /// The run had the expected result.
    Expected,
    /// The run found only violations that are known issues.
    Known,
    /// The run found an unexpected violation.
    Violation,
    /// The run was valid although a failure was expected.
    Absent,
    /// No violation was found, but the system unexpectedly did not recover.
    NotRecovered,
    /// The verdict was `unknown`.
    Unknown,
    /// The harness failed, or the run did not finish.
    Harness,
}

impl RunOutcome {
    /// Returns the suite exit code for this outcome.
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

/// The reason why some or all runs of a case were skipped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "why", content = "what", rename_all = "kebab-case")]
pub enum Skipped {
    /// A prerequisite is missing on this machine. The message includes a remedy.
    Missing(String),
    /// The suite's time budget ran out.
    Budget,
    /// The suite was interrupted.
    CutOff,
}

/// The results of a case: several runs of one command with one expectation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CaseResult {
    /// The name of the case.
    pub name: String,
    /// The real incident or publication that the case is based on.
    #[serde(default)]
    pub precedent: String,
    /// The command, without the seed.
    pub command: String,
    /// The expected result of each run of a case.
    pub expected: Expectation,
    /// The number of planned runs.
    pub planned: usize,
    /// The minimum number of planned runs that must meet the expectation.
    pub least: usize,
    /// The finished runs.
    #[serde(default)]
    pub runs: Vec<SuiteRun>,
    /// The control command, which omits the bug and must be valid. Empty if the case has no control.
    #[serde(default)]
    pub control: String,
    /// The number of planned control runs.
    #[serde(default)]
    pub planned_controls: usize,
    /// The finished control runs.
    #[serde(default)]
    pub controls: Vec<SuiteRun>,
    /// The known issues that the case accepts.
    #[serde(default)]
    pub known: Vec<KnownIssue>,
    /// The reason why some or all runs of a case were skipped.
    #[serde(default)]
    pub skipped: Option<Skipped>,
}

impl CaseResult {
    /// Compares a run with the expectation and known issues of this case.
    pub fn outcome(&self, run: &SuiteRun) -> RunOutcome {
        self.outcome_with(run, None)
    }

    /// Without an `acceptance`, as in the results of earlier versions, only the names of its anomalies can be known.
    pub(crate) fn outcome_with(&self, run: &SuiteRun, acceptance: Option<&Acceptance>) -> RunOutcome {
        if run.meets(&self.expected) {
            return RunOutcome::Expected;
        }
        let is_known = match acceptance {
            Some(acceptance) => acceptance.holds(&self.known),
            None => run.exit_code == exit_code::INVALID && KnownIssue::name_all(&self.known, &run.anomalies),
        };
        match run.exit_code {
            _ if is_known => RunOutcome::Known,
            exit_code::INVALID => RunOutcome::Violation,
            exit_code::VALID => RunOutcome::Absent,
            exit_code::NOT_RECOVERED => RunOutcome::NotRecovered,
            exit_code::UNKNOWN => RunOutcome::Unknown,
            _ => RunOutcome::Harness,
        }
    }

    /// Returns the number of runs that met the expectation or found only known issues.
    pub fn met(&self) -> usize {
        self.runs.iter().filter(|run| self.outcome(run).exit_code() == exit_code::VALID).count()
    }

    /// Returns the number of valid control runs.
    pub fn valid_controls(&self) -> usize {
        self.controls.iter().filter(|run| run.exit_code == exit_code::VALID).count()
    }

    /// Returns `least`, scaled to the number of runs that actually finished.
    pub fn needed(&self) -> usize {
        self.least.saturating_mul(self.runs.len()).div_ceil(self.planned.max(1))
    }

    /// Returns whether enough runs met the expectation.
    pub fn meets_minimum(&self) -> bool {
        self.met() >= self.needed()
    }

    /// Returns whether this outcome is acceptable when enough other runs met the expectation. A case
    /// that expects no violation never tolerates one.
    pub fn tolerates(&self, outcome: RunOutcome) -> bool {
        match outcome {
            RunOutcome::Expected | RunOutcome::Known | RunOutcome::Unknown | RunOutcome::Absent => true,
            RunOutcome::Violation => matches!(self.expected, Expectation::Invalid(_)),
            RunOutcome::NotRecovered => self.expected != Expectation::Valid,
            RunOutcome::Harness => false,
        }
    }

    /// Returns the known issues that no run reproduced, provided that all planned runs finished.
    pub fn missing_known_issues(&self) -> impl Iterator<Item = &KnownIssue> {
        let shown = |known: &KnownIssue| self.runs.iter().any(|run| run.shows(&known.anomaly));
        let whole = self.runs.len() >= self.planned && self.planned > 0;
        self.known.iter().filter(move |known| whole && !shown(known))
    }

    /// Returns 0 if the case passed, or else the exit code of its worst result.
    pub fn exit_code(&self) -> u8 {
        let lacks_control = self.planned_controls > 0 && self.controls.is_empty() && !self.runs.is_empty();
        // Running out of time budget after the first run is not a failure. The summary table reports it.
        let cut_off = matches!(self.skipped, Some(Skipped::CutOff | Skipped::Missing(_)))
            || lacks_control && self.skipped.is_none()
            || self.lacks_runs();
        let vanished = self.missing_known_issues().filter(|known| known.always).map(|_| exit_code::INVALID);
        let outcomes = self.runs.iter().map(|run| self.outcome(run));
        let runs = self.exit_code_of_runs(outcomes, self.meets_minimum());
        worst(vanished.chain([runs]).chain(cut_off.then_some(exit_code::UNKNOWN)))
    }

    /// Returns the worst exit code of the controls and of the runs that the case does not tolerate.
    fn exit_code_of_runs(&self, outcomes: impl Iterator<Item = RunOutcome>, meets_minimum: bool) -> u8 {
        let runs = outcomes.filter(|outcome| !meets_minimum || !self.tolerates(*outcome));
        worst(runs.chain(self.controls.iter().map(control_outcome)).map(RunOutcome::exit_code))
    }

    fn lacks_runs(&self) -> bool {
        self.planned > 0 && self.runs.is_empty()
    }

    fn is_whole(&self) -> bool {
        self.runs.len() >= self.planned && self.controls.len() >= self.planned_controls
    }

    /// Returns the median time to detection in seconds, over the runs that met the expectation.
    pub fn median_seconds(&self) -> Option<f64> {
        let met = self.runs.iter().filter(|run| run.meets(&self.expected));
        let mut seconds: Vec<f64> = met.filter_map(|run| run.seconds).collect();
        cold::sort_by(&mut seconds, f64::total_cmp);
        seconds.get(seconds.len() / 2).copied()
    }

    /// Returns the most frequent anomaly. If the expectation names anomalies, only those count.
    pub fn most_frequent_anomaly(&self) -> Option<String> {
        let wanted = match &self.expected {
            Expectation::Invalid(names) if !names.is_empty() => names.clone(),
            _ => Vec::new(),
        };
        let fits = |name: &&String| wanted.is_empty() || wanted.iter().any(|one| anomaly_matches(one, name));
        let mut counts = BTreeMap::new();
        for name in self.runs.iter().filter_map(|run| run.anomalies.iter().find(fits).cloned()) {
            *counts.entry(name).or_insert(0_usize) += 1;
        }
        counts.into_iter().max_by_key(|(_, count)| *count).map(|(name, _)| name)
    }

    /// Returns the most frequent anomaly, or else the worst verdict of the runs.
    pub fn found(&self) -> String {
        self.found_with(self.runs.iter().map(|run| ServiceLevel::recorded(run, None)))
    }

    fn found_with(&self, mut services: impl Iterator<Item = ServiceLevel>) -> String {
        let verdict = match worst(self.runs.iter().map(|run| run.exit_code)) {
            exit_code::VALID => "valid",
            exit_code::INVALID => "invalid",
            exit_code::UNKNOWN => "unknown",
            exit_code::NOT_RECOVERED => "not recovered",
            _ if services.any(|service| service == ServiceLevel::NotStarted) => "did not start",
            _ => "harness failure",
        };
        self.most_frequent_anomaly().map_or_else(|| verdict.to_owned(), |name| anomaly_name(&name).to_owned())
    }
}

/// A control must be valid, whatever its case expects or accepts.
fn control_outcome(run: &SuiteRun) -> RunOutcome {
    match run.exit_code {
        exit_code::VALID => RunOutcome::Expected,
        exit_code::INVALID => RunOutcome::Violation,
        exit_code::UNKNOWN => RunOutcome::Unknown,
        exit_code::NOT_RECOVERED => RunOutcome::NotRecovered,
        _ => RunOutcome::Harness,
    }
}

/// Returns the worst exit code, in the order 255, 1, 3, 2, 0.
fn worst(codes: impl Iterator<Item = u8>) -> u8 {
    const ORDER: [u8; 5] = [
        exit_code::VALID,
        exit_code::UNKNOWN,
        exit_code::NOT_RECOVERED,
        exit_code::INVALID,
        exit_code::HARNESS_FAILURE,
    ];
    // An unlisted code ranks worst.
    let rank = |code: &u8| ORDER.iter().position(|known| known == code).unwrap_or(ORDER.len());
    codes.max_by_key(rank).unwrap_or(exit_code::VALID)
}

/// Identifies one part of a sharded suite.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Shard {
    /// The shard's number, starting at 1.
    pub index: usize,
    /// The total number of shards.
    pub count: usize,
}

/// The results of a whole suite or of one shard.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct SuiteResults {
    /// The format version.
    #[serde(default)]
    pub format: u32,
    /// The title from the suite file.
    pub title: String,
    /// The shard that produced these results, or `None` for a whole suite.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shard: Option<Shard>,
    /// The total number of shards in merged results, or `None` if the suite was not sharded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shards: Option<usize>,
    /// Identifies the build of the program that ran the suite.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub program: String,
    /// The shards whose results were missing during the merge.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing_shards: Vec<usize>,
    /// The cases in suite order.
    pub cases: Vec<CaseResult>,
}

impl SuiteResults {
    /// Returns the worst exit code of all cases, in the order 255, 1, 3, 2, 0. A suite in which nothing
    /// ran is unknown.
    pub fn exit_code(&self) -> u8 {
        let ran = self.cases.iter().any(|case| !case.runs.is_empty());
        let absent = !self.missing_shards.is_empty() || !ran && !self.cases.is_empty();
        let whole = if absent { exit_code::UNKNOWN } else { exit_code::VALID };
        worst(self.cases.iter().map(CaseResult::exit_code).chain([whole]))
    }

    /// Returns the number of runs with this outcome, excluding controls.
    pub fn count(&self, outcome: RunOutcome) -> usize {
        let of = |case: &CaseResult| case.runs.iter().filter(|run| case.outcome(run) == outcome).count();
        self.cases.iter().map(of).sum()
    }

    /// Returns the number of attempts that were retried after a harness failure.
    pub fn retried(&self) -> usize {
        let runs = self.cases.iter().flat_map(|case| case.runs.iter().chain(&case.controls));
        runs.map(|run| run.harness_failures.len()).sum()
    }

    /// Returns a short description of the exit code.
    pub fn verdict(&self) -> &'static str {
        describe(self.exit_code())
    }
}

fn describe(code: u8) -> &'static str {
    match code {
        exit_code::VALID => "all as expected",
        exit_code::INVALID => "not as expected",
        exit_code::UNKNOWN => "inconclusive",
        exit_code::NOT_RECOVERED => "a system did not recover",
        _ => "the harness failed",
    }
}

#[cfg(test)]
mod output_tests;
#[cfg(test)]
mod tests;
