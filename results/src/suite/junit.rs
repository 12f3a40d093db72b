//! Renders suite results as JUnit XML, in the same dialect as nextest.
//!
//! `failure` means that a violation was found or an expected one was missed. `error` means that the
//! harness failed. `skipped` means that the result is unknown, and gives the reason. Retried attempts
//! are reported as flaky errors.

use std::time::Duration;

use quick_junit::{NonSuccessKind, Property, Report, TestCase, TestCaseStatus, TestRerun, TestSuite};

use super::{CaseResult, RunOutcome, Skipped, SuiteResults, SuiteRun};
use crate::text::{shorten, visible};

const MAX_MESSAGE_CHARS: usize = 2000;

impl SuiteResults {
    /// Renders the results as JUnit XML.
    ///
    /// # Errors
    /// Returns errors of the XML writer. The contents of a suite cannot cause any.
    pub fn junit(&self) -> Result<String, quick_junit::SerializeError> {
        let mut report = Report::new(sanitize(&self.title));
        let mut total = 0.0;
        for case in &self.cases {
            let mut suite = TestSuite::new(sanitize(&case.name));
            suite.add_property(Property::new("command", sanitize(&case.command)));
            suite.add_property(Property::new("expected", case.expected.to_string()));
            let took: f64 = case.runs.iter().chain(&case.controls).map(|run| run.took).sum();
            suite.set_time(seconds(took));
            total += took;
            suite.add_test_cases(case.runs.iter().map(|run| of_run(case, run)));
            suite.add_test_cases(case.controls.iter().map(|run| of_control(case, run)));
            suite.add_test_cases(case.missing_known_issues().filter(|known| known.always).map(|known| {
                let mut status = TestCaseStatus::non_success(NonSuccessKind::Failure);
                status.set_type("vanished").set_message(sanitize(&format!(
                    "the known issue {} no longer occurs ({})",
                    known.anomaly, known.link
                )));
                test_case(case, &format!("known issue {}", known.anomaly), status)
            }));
            if let Some(skipped) = &case.skipped {
                let (mut status, kind) = match skipped {
                    Skipped::Missing(_) => (TestCaseStatus::skipped(), "missing"),
                    Skipped::Budget => (TestCaseStatus::skipped(), "budget"),
                    Skipped::CutOff => (TestCaseStatus::non_success(NonSuccessKind::Error), "cut-off"),
                };
                status.set_type(kind).set_message(sanitize(skipped.reason()));
                suite.add_test_case(test_case(case, "remaining runs", status));
            }
            report.add_test_suite(suite);
        }
        if !self.missing_shards.is_empty() {
            let mut suite = TestSuite::new("shards");
            suite.add_test_cases(self.missing_shards.iter().map(|index| {
                let mut status = TestCaseStatus::non_success(NonSuccessKind::Error);
                status.set_type("missing").set_message("the results of this shard are missing");
                TestCase::new(format!("shard {index}"), status)
            }));
            report.add_test_suite(suite);
        }
        report.set_time(seconds(total));
        report.to_string()
    }
}

fn of_run(case: &CaseResult, run: &SuiteRun) -> TestCase {
    let outcome = case.outcome(run);
    // Some cases require the expected result in only some of their runs.
    let allowed = case.meets_minimum() && case.tolerates(outcome);
    let mut status = match outcome {
        RunOutcome::Expected | RunOutcome::Known => TestCaseStatus::success(),
        RunOutcome::Violation | RunOutcome::Absent | RunOutcome::NotRecovered if allowed => {
            TestCaseStatus::success()
        }
        RunOutcome::Unknown => TestCaseStatus::skipped(),
        RunOutcome::Harness => TestCaseStatus::non_success(NonSuccessKind::Error),
        RunOutcome::Violation | RunOutcome::Absent | RunOutcome::NotRecovered => {
            TestCaseStatus::non_success(NonSuccessKind::Failure)
        }
    };
    let kind = match outcome {
        RunOutcome::Violation => run.anomalies.first().map_or("invalid", String::as_str),
        RunOutcome::Absent => "absent",
        RunOutcome::NotRecovered => "not-recovered",
        RunOutcome::Unknown => "unknown",
        RunOutcome::Harness if run.crashed => "crash",
        RunOutcome::Harness => "harness",
        RunOutcome::Expected | RunOutcome::Known => "",
    };
    set_reason(
        &mut status,
        kind,
        &match outcome {
            RunOutcome::Absent => {
                format!("expected {}, but the run was valid: {}", case.expected, run.reason)
            }
            _ => run.reason.clone(),
        },
    );
    with_properties(test_case(case, &run.name(), status), run)
}

fn of_control(case: &CaseResult, run: &SuiteRun) -> TestCase {
    let mut status = match run.exit_code {
        0 => TestCaseStatus::success(),
        1 | 3 => TestCaseStatus::non_success(NonSuccessKind::Failure),
        2 => TestCaseStatus::skipped(),
        _ => TestCaseStatus::non_success(NonSuccessKind::Error),
    };
    set_reason(&mut status, "control", &run.reason);
    with_properties(test_case(case, &format!("control, {}", run.name()), status), run)
}

/// Sets the type and message of a status other than success.
fn set_reason(status: &mut TestCaseStatus, kind: &str, reason: &str) {
    if !matches!(status, TestCaseStatus::Success { .. }) {
        status.set_type(sanitize(kind)).set_message(sanitize(reason));
    }
}

fn test_case(case: &CaseResult, name: &str, status: TestCaseStatus) -> TestCase {
    let mut test = TestCase::new(sanitize(name), status);
    test.set_classname(sanitize(&case.name));
    test
}

fn with_properties(mut test: TestCase, run: &SuiteRun) -> TestCase {
    test.set_time(seconds(run.took));
    test.add_property(Property::new("seed", run.seed.to_string()));
    test.add_property(Property::new("exit-code", run.exit_code.to_string()));
    for (program, version) in &run.versions {
        test.add_property(Property::new(sanitize(&format!("version.{program}")), sanitize(version)));
    }
    for (name, value) in [("rerun", Some(&run.rerun)), ("files", run.folder.as_ref())] {
        if let Some(value) = value.filter(|value| !value.is_empty()) {
            test.add_property(Property::new(name, sanitize(value)));
        }
    }
    test.status.add_reruns(run.harness_failures.iter().map(|reason| {
        let mut rerun = TestRerun::new(NonSuccessKind::Error);
        rerun.set_type("harness").set_message(sanitize(reason));
        rerun
    }));
    test
}

fn seconds(seconds: f64) -> Duration {
    Duration::try_from_secs_f64(seconds).unwrap_or_default()
}

/// Shortens and escapes text for display.
fn sanitize(text: &str) -> String {
    visible(&shorten(text, MAX_MESSAGE_CHARS)).into_owned()
}
