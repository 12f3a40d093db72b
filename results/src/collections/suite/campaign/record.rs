//! What an attempt records about itself and its runs.

use std::collections::BTreeMap;
use std::path::Path;

use checkers::{History, Verdict};
use serde::{Deserialize, Serialize};

use super::RunKey;
use crate::account::explanation::Explanation;
use crate::account::room::damage_lines;
use crate::account::suite_run::SuiteRun;
use crate::collections::suite::finding::Finding;
use crate::judgement::failures::Judgement;
use crate::judgement::kind::FailureKind;
use crate::judgement::known::acceptance::Acceptance;
use crate::judgement::known::issue::KnownIssue;
use crate::judgement::rules::unfit_answers::repeated_warning;
use crate::judgement::service_level::ServiceLevel;
use crate::judgement::tested::{Operations, Purpose, Tested};
use crate::judgement::verdict::sentence;
use crate::record::context::Pipeline;
use crate::record::exit_code;
use crate::record::nemesis::NemesisLog;
use crate::record::run_results::RunResults;
use crate::record::store::{file, read_file};
use crate::text::words::later_failure;

/// One execution of a shard.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Attempt {
    /// A name that is unique across machines.
    pub id: String,
    /// The shard's number, or 1 if the campaign is not sharded.
    pub shard: usize,
    /// The start time in Unix seconds.
    pub began: u64,
    /// The duration in seconds. For a killed attempt, the time until its last record.
    pub seconds: f64,
    /// Whether it did every run that its budget and its machine allowed.
    pub complete: bool,
    /// The number of runs that it had recorded when it ended, or 0 if it was killed.
    pub recorded: usize,
    /// The missing prerequisite of each case that could not run, by the index of the case.
    pub unavailable: BTreeMap<usize, String>,
    /// The commit of the working directory, or else of the pipeline.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commit: Option<String>,
    /// The CI job that executed the attempt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pipeline: Option<Pipeline>,
}

impl Attempt {
    /// Creates an attempt that has not ended.
    pub fn new(id: String, shard: usize) -> Self {
        Attempt { id, shard, ..Attempt::default() }
    }
}

/// The facts about a run that [`SuiteRun`] has no field for. A field added here is stored and merged
/// without further changes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct RunDetails {
    /// The attempt that executed the run.
    pub attempt_id: String,
    /// The time from the start of the attempt to the end of the run, in seconds.
    pub elapsed: f64,
    /// Whether a signal stopped the run.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub interrupted: bool,
    /// Whether a user stopped the run from `stormglass serve`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub stopped: bool,
    /// Whether the result was read from the run's directory because the journal lacked it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub recovered: bool,
    /// What was checked, and under which conditions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(in crate::collections::suite) promise: Option<String>,
    /// Absent in the records of version 0.3 and earlier, and if the run has no results.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(in crate::collections::suite) service: Option<ServiceLevel>,
    /// Why the harness failed after the run had found its violation.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(in crate::collections::suite) later_failures: Vec<String>,
    /// The kinds of the run's failures.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(in crate::collections::suite) failures: Vec<FailureKind>,
    /// Whether it has tested too little even for `at_least`. Versions before 0.5.0 did not say.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) untested: bool,
    /// The kinds of operation that it has tried without any success.
    #[serde(skip_serializing_if = "Operations::is_empty")]
    pub(crate) without_success: Operations,
    /// The warning of a failed assertion that was excused.
    #[doc(hidden)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub excused_assertion: Option<String>,
    /// The damage to a user's servers, with its remedy.
    #[doc(hidden)]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub damage: Vec<String>,
    /// What the `[[known]]` tables accept of a run that should have been valid.
    #[doc(hidden)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub known: Option<Box<Acceptance>>,
    /// What went wrong. It is boxed because most runs have none, and a merge holds all runs in memory.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(in crate::collections::suite) explanation: Option<Box<Finding>>,
}

impl ServiceLevel {
    /// Returns what a suite has recorded about a run.
    pub(crate) fn recorded(run: &SuiteRun, details: Option<&RunDetails>) -> Self {
        details.and_then(|details| details.service).unwrap_or_else(|| level_in_reason(run))
    }
}

impl RunDetails {
    /// Returns whether the run with these details shows a known issue.
    pub(super) fn shows(&self, run: &SuiteRun, issue: &KnownIssue) -> bool {
        run.shows(&issue.anomaly)
            || self.known.as_ref().is_some_and(|known| known.shown.contains(&issue.anomaly))
    }

    pub(in crate::collections::suite) fn has_further_failure(&self, run: &SuiteRun) -> bool {
        let is_further = |kind: &FailureKind| match kind {
            FailureKind::BrokenInvariant | FailureKind::Assertion | FailureKind::LogError => {
                run.anomalies.first().is_none_or(|it| it != kind.name())
            }
            _ => kind.blames_system() && kind.exit_code() != run.exit_code,
        };
        self.failures.iter().any(is_further)
    }
}

/// The result of a planned run in one attempt.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RunRecord {
    /// The index of the case in the plan.
    pub case: usize,
    /// Whether this was a control run.
    pub control: bool,
    /// The result.
    pub run: SuiteRun,
    /// Further facts about the run.
    #[serde(default)]
    pub details: RunDetails,
}

impl RunRecord {
    /// Creates a record. A run that found a violation gets exit code 1, however it ended.
    pub fn new(key: RunKey, run: SuiteRun) -> Self {
        let run = SuiteRun { seed: key.seed, attempt: key.repetition, ..run };
        let mut record =
            RunRecord { case: key.case, control: key.control, run, details: RunDetails::default() };
        record.keep_violation();
        record
    }

    /// Condenses the results of a run.
    pub fn of(key: RunKey, results: &RunResults) -> Self {
        let mut record = RunRecord::new(key, SuiteRun::from(results));
        record.details.promise = crate::account::promise::line(results);
        // A checker can report a violation without naming an anomaly.
        if results.verdict == Verdict::Invalid {
            record.run.exit_code = exit_code::INVALID;
            record.details.later_failures.extend(results.harness_failure().map(sentence));
        }
        let service = ServiceLevel::of(results);
        record.details.service = Some(service);
        let judgement = Judgement::of(results, &History::default(), &NemesisLog::default());
        record.details.failures = judgement.failures.iter().map(|failure| failure.kind).collect();
        record.details.failures.dedup();
        let tested = Tested::of(results, &NemesisLog::default(), &judgement);
        record.details.untested = !tested.counts_for(Purpose::Tolerance);
        record.details.without_success = tested.operations.unsuccessful();
        record.details.excused_assertion = repeated_warning(results);
        record.details.damage = damage_lines(results);
        if record.run.exit_code != exit_code::VALID
            || service == ServiceLevel::Low
            || record.has_further_failure()
        {
            record.details.explanation = Some(Box::new(Explanation::of_results(results).into()));
        }
        record
    }

    /// Adopts the explanation that the run stored in `dir`, which also draws on its history.
    pub fn read_explanation(&mut self, dir: &Path) {
        #[derive(Deserialize)]
        struct Stored {
            explanation: Explanation,
        }
        let Some(finding) = self.details.explanation.as_deref_mut() else { return };
        let text = read_file(&dir.join(file::RESULTS)).unwrap_or_default();
        if let Ok(Stored { explanation }) = serde_json::from_slice(&text)
            && !explanation.title.is_empty()
        {
            *finding = explanation.into();
        }
    }

    /// Records that the run's process failed after it had found its violation.
    #[doc(hidden)]
    pub fn add_later_failure(&mut self, cause: String) {
        let note = later_failure(&cause);
        self.run.reason += &format!(" {note}");
        if let Some(finding) = &mut self.details.explanation {
            finding.notes.push(note);
        }
        self.details.later_failures.push(cause);
    }

    /// Returns the [`line`](Self::line), and the failures of the harness that followed the violation.
    #[doc(hidden)]
    pub fn line_with_later_failures(&self) -> String {
        let mut sentences = vec![self.line()];
        sentences.extend(self.details.later_failures.iter().map(|cause| later_failure(cause)));
        sentences.join(" ")
    }

    /// Returns the title and sentence of the explanation, or else the reason.
    #[doc(hidden)]
    pub fn line(&self) -> String {
        self.details.explanation.as_deref().map_or_else(|| self.run.reason.clone(), Finding::line)
    }

    /// Returns whether the system failed in a way that the exit code does not stand for, such as a logged panic in a
    /// valid run, or a crash beside a violation.
    #[doc(hidden)]
    pub fn has_further_failure(&self) -> bool {
        self.details.has_further_failure(&self.run)
    }

    /// Returns the planned run that this is a result of.
    pub fn key(&self) -> RunKey {
        RunKey::new(self.case, self.control, self.run.seed, self.run.attempt)
    }

    /// Returns whether the run reached a verdict.
    pub fn is_final(&self) -> bool {
        self.run.exit_code <= exit_code::NOT_RECOVERED
    }

    /// Returns whether the run reached a verdict without being stopped. `--resume` repeats the others.
    pub(super) fn is_done(&self) -> bool {
        self.is_final() && !self.details.stopped
    }

    pub(super) fn keep_violation(&mut self) {
        self.details.interrupted |= self.run.exit_code == exit_code::INTERRUPTED;
        self.run.keep_violation();
    }

    /// Ranks copies of one record, which differ if they were made at different times.
    pub(super) fn completeness(&self) -> (bool, bool, u8, bool, bool) {
        let SuiteRun { exit_code: code, folder, .. } = &self.run;
        (*code == exit_code::INVALID, self.is_final(), *code, !self.details.recovered, folder.is_some())
    }
}

/// Suites of version 0.3 and earlier stored the level only in the reason of a run.
fn level_in_reason(run: &SuiteRun) -> ServiceLevel {
    if run.did_not_start() {
        ServiceLevel::NotStarted
    } else if run.served_little() {
        ServiceLevel::Low
    } else {
        ServiceLevel::Ordinary
    }
}
