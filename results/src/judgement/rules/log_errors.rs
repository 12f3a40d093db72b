//! A panic or a similar report in the log of a running server is a failure. Like a crash, it makes the run
//! `unknown`, because the part that it has ended may be one that no client uses. With `--fail-on-log-errors`, the run
//! is `invalid`.

use checkers::{CheckResult, Verdict};

use super::{crashes, distinct_failures, violation};
use crate::judgement::exits::Exit;
use crate::judgement::failure::Failure;
use crate::judgement::kind::FailureKind;
use crate::judgement::observation::{Excuse, ExcuseRule, Observation, ObservationKind};
use crate::record::run_results::RunResults;
use crate::record::server_reports::ServerReports;
use crate::record::server_reports::logs::{LogError, Mitigation};

pub(crate) const NAME: &str = "server-logs";
pub(crate) const DOUBT: &str =
    "a server logged a panic or a similar error, so a part of it may no longer work";

/// Returns `None` if no log has a report, excused or not.
pub(crate) fn check(exits: &[Exit<'_>], reports: &ServerReports) -> Option<CheckResult> {
    let mut failures = Vec::new();
    let mut observations = Vec::new();
    for (node, log) in &reports.logs {
        let causes = crashes::logged_causes(exits, node, reports);
        let plain = log.errors.iter().filter(|error| !error.may_be_handled).map(|error| (error, None));
        let mitigated = log.mitigated.iter().map(|(error, mitigation)| (error, Some(*mitigation)));
        for (error, mitigation) in plain.chain(mitigated) {
            let excuse = match causes.contains(&error.fingerprint) {
                true => Some(ExcuseRule::PartOfExit.because("the process exited with it")),
                false => mitigation.map(excuse),
            };
            if excuse.is_none() {
                failures.push(failure(node, error));
            }
            observations.push(observation(node, error, excuse));
        }
    }
    for (_, earlier) in reports.earlier.0.iter().filter(|(name, _)| name == NAME) {
        failures.extend(Failure::attached(earlier));
        let is_missing =
            |it: &Observation| it.node.as_ref().is_some_and(|node| !reports.logs.contains_key(node));
        observations.extend(Observation::attached(earlier).into_iter().filter(is_missing));
    }
    if failures.is_empty() && observations.is_empty() {
        return None;
    }
    let failures = distinct_failures(failures);
    let result = match failures.first() {
        Some(first) if reports.rules.fail => violation(first),
        Some(_) if reports.rules.doubt => CheckResult::unknown("none", DOUBT),
        _ => CheckResult::valid("none"),
    };
    Some(Observation::attach(&observations, Failure::attach(&failures, result)))
}

/// Returns whether an error in a log keeps the run from passing, although it is no violation.
pub(crate) fn doubts(results: &RunResults) -> bool {
    results.checker(NAME).is_some_and(|result| result.verdict == Verdict::Unknown)
}

fn excuse(mitigation: Mitigation) -> Excuse {
    match mitigation {
        Mitigation::Ignored => ExcuseRule::LogIgnore.because("`log_ignore` has its text"),
        Mitigation::Io => ExcuseRule::IoError.because("faults and clients that leave cause I/O errors"),
        Mitigation::MayBeHandled => ExcuseRule::Handled.because("the server may have caught it on purpose"),
    }
}

fn failure(node: &str, error: &LogError) -> Failure {
    let sentence = format!("the log of {node} says: {}", error.line);
    let mut failure = Failure::new(FailureKind::LogError, &error.fingerprint, sentence);
    failure.add_alias(FailureKind::LogError.name(), &error.alias);
    failure.nodes.push(node.to_owned());
    failure.excerpt.clone_from(&error.excerpt);
    failure
}

fn observation(node: &str, error: &LogError, excuse: Option<Excuse>) -> Observation {
    Observation {
        kind: ObservationKind::LogError,
        node: Some(node.to_owned()),
        time: None,
        text: error.line.clone(),
        count: error.count,
        excuse,
    }
}
