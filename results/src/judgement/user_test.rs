//! Which failures and gaps of a run fail one of the user's own tests.

use std::collections::BTreeSet;

use super::failure::Failure;
use super::failures::Judgement;
use super::kind::Gap;
use super::rules::user_tests::failed_tests;
use crate::record::run_results::RunResults;

/// What a run, or the part of it that one test took, holds against that test.
pub struct TestJudgement<'a> {
    /// Without those that the test has reported itself, and those that an earlier test was told.
    pub failures: Vec<&'a Failure>,
    /// Whether a gap alone keeps the run from passing.
    pub lacks_verdict: bool,
    /// Whether the first failure is a checker's, and the test itself has not failed.
    pub is_anomaly: bool,
}

impl<'a> TestJudgement<'a> {
    /// `reported` has the fingerprints of the failures that earlier tests were told.
    pub fn of(results: &RunResults, judgement: &'a Judgement, reported: &BTreeSet<String>) -> Self {
        let own = failed_tests(results);
        let is_new = |failure: &&Failure| !own.contains(failure) && !reported.contains(&failure.fingerprint);
        let failures = Vec::from_iter(judgement.failures.iter().filter(is_new));
        let has_gap = judgement.gaps.iter().any(|gap| *gap != Gap::NoWorkload);
        TestJudgement {
            lacks_verdict: has_gap && judgement.failures.is_empty(),
            is_anomaly: failures.first().is_some_and(|failure| failure.is_anomaly()) && own.is_empty(),
            failures,
        }
    }

    /// Returns whether Stormglass has found nothing wrong.
    pub fn passes(&self) -> bool {
        self.failures.is_empty() && !self.lacks_verdict
    }

    /// Returns whether it fails a test that has asked for the verdict, and so may expect a violation.
    pub fn has_other_failure(&self) -> bool {
        self.failures.iter().any(|failure| !failure.is_anomaly())
    }
}
