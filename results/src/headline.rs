//! Chooses the strongest violation: the anomaly, its key, its time and the active faults.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use checkers::registry::anomaly_summary;
use checkers::{Evidence, History, Value, Verdict};
use serde::{Deserialize, Serialize};

use crate::check_results::{CheckerResult, CheckerResults};
use crate::evidence::job::JobCase;
use crate::evidence::roles::roles;
pub use crate::evidence::{NOT_LINEARIZABLE, PROGRAM, anomaly, quoted};
use crate::evidence::{end, key};
use crate::nemesis::{NemesisLog, Outcome};

/// The key in a check result's details that lists the register anomalies found.
pub const SYMPTOMS: &str = "symptoms";
/// The key in a check result's details that lists further names of the same violations. Expectations match
/// them, and reports leave them out.
pub(crate) const IMPLIED: &str = "implied";
/// How the error of a run begins if its generator program failed.
pub const GENERATOR_PROGRAM: &str = "the generator program";
/// How the error of a run begins if its workload file could not send all operations.
pub const WORKLOAD_ENDED: &str = "the workload ended early";
/// The description of an anomaly that is not in the registry.
const GENERIC_MEANING: &str = "the system violated a guarantee";
/// A fault that was healed at most this long before a violation may still have caused it, in ns.
pub(crate) const FAULT_LOOKBACK: u64 = 2_000_000_000;

/// A summary of the strongest violation.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Headline {
    /// The anomaly name, such as `stale-read`, `G-single` or `lost`.
    pub anomaly: String,
    /// A short description of the anomaly.
    #[serde(default)]
    pub meaning: String,
    /// The name of the checker that found the violation.
    pub checker: String,
    /// One sentence that describes the violation.
    pub sentence: String,
    /// The affected key, element or job, or `None` for a single object or a cycle over several keys.
    #[serde(default)]
    pub key: Option<Value>,
    /// The history position of the event that reveals the violation.
    #[serde(default)]
    pub position: Option<usize>,
    /// The time of that event, in ns since the start of the run.
    #[serde(default)]
    pub time: Option<u64>,
    /// The last time at which the evidence shows correct behavior. The violation occurred between this
    /// and `time`.
    #[serde(default)]
    pub since: Option<u64>,
    /// A description of the results that would have been allowed.
    #[serde(default)]
    pub expected: Option<String>,
    /// How often the anomaly occurred, such as `10757 in total`.
    #[serde(default)]
    pub extent: Option<String>,
    /// The labels of the faults that were active between `since` and `time`, or shortly before.
    #[serde(default)]
    pub faults: Vec<String>,
}

impl Headline {
    /// Summarizes the strongest violation, or returns `None` if there is none.
    pub fn of(checkers: &CheckerResults, history: &History, log: &NemesisLog) -> Option<Self> {
        let (checker, result) = checkers.0.iter().find(|(_, result)| result.verdict == Verdict::Invalid)?;
        let Some((index, evidence)) = strongest(result) else {
            return Some(Headline {
                anomaly: "invalid".to_owned(),
                meaning: GENERIC_MEANING.to_owned(),
                checker: checker.clone(),
                sentence: result.reason.clone(),
                ..Headline::default()
            });
        };
        let particulars = result.particulars_at(index);
        let job = JobCase::of(history, evidence, &particulars);
        let last = job.as_ref().map(|job| job.position).or(roles(evidence, &particulars).reveals.map(end));
        let time = last.and_then(|at| history.get(at)).map(|event| event.time);
        let others = quoted(evidence).iter().filter(|operation| Some(end(operation)) != last);
        let since = others.filter_map(|operation| operation.ret_time).filter(|at| Some(*at) <= time).max();
        let since = job.as_ref().map(|job| job.interval.0).or(since);
        let until = job.as_ref().map(|job| job.interval.1).or(time);
        Some(Headline {
            anomaly: anomaly(evidence).to_owned(),
            meaning: anomaly_summary(anomaly(evidence)).unwrap_or(GENERIC_MEANING).to_owned(),
            checker: checker.clone(),
            sentence: evidence.sentence().to_owned(),
            key: match evidence {
                Evidence::SetElement(found) => Some(found.element.clone()),
                _ => key(evidence).cloned().or(particulars.job.map(Value::Int)),
            },
            position: last,
            time,
            since,
            expected: match evidence {
                Evidence::Finding(finding) => finding.expected.clone(),
                _ => None,
            },
            extent: extent(result, anomaly(evidence)),
            faults: until
                .map(|time| active_faults(log, since.unwrap_or(time), time, FAULT_LOOKBACK))
                .unwrap_or_default(),
        })
    }
}

/// Returns whether a checker program may give an anomaly this name.
pub fn is_anomaly_name(name: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-' || c == '_';
    (1..=60).contains(&name.len()) && name.chars().all(is_plain) || anomaly_summary(name).is_some()
}

/// Describes how often the anomaly occurred, if the checker counted it.
fn extent(result: &CheckerResult, anomaly: &str) -> Option<String> {
    let count = |name: &str| result.details.get(name).and_then(serde_json::Value::as_u64);
    let all = count(&format!("{}_count", anomaly.replace('-', "_"))).filter(|count| *count > 1);
    let keys = || count("objects_invalid").filter(|count| *count > 1);
    all.map(|count| format!("{count} in total"))
        .or_else(|| keys().map(|count| format!("{count} keys are affected")))
}

/// Returns `false` for an anomaly that the guarantee allows, a limit of the check or a mistake of the
/// workload. These have evidence too.
pub(crate) fn is_violation(result: &CheckerResult, anomaly: &str) -> bool {
    const INCONCLUSIVE: [&str; 4] =
        ["cycle-search-incomplete", "empty-transaction-graph", "duplicate-appends", "duplicate-writes"];
    let allowed = result.details.get("allowed-anomaly-types").and_then(serde_json::Value::as_array);
    result.algorithm == PROGRAM
        || !INCONCLUSIVE.contains(&anomaly) && allowed.into_iter().flatten().all(|name| name != anomaly)
}

/// Returns the evidence of one anomaly with its indices. The largest gap comes first, because a small
/// one looks like an error of measurement.
pub(crate) fn ranked<'a>(result: &'a CheckerResult, name: &str) -> Vec<(usize, &'a Evidence)> {
    let mut cases: Vec<_> =
        result.evidence.iter().enumerate().filter(|(_, it)| anomaly(it) == name).collect();
    let particulars = result.particulars();
    cases.sort_by_cached_key(|(index, evidence)| Reverse(roles(evidence, &particulars[*index]).gap));
    cases
}

/// Returns the strongest case of the anomaly that the checker put first.
pub(crate) fn strongest(result: &CheckerResult) -> Option<(usize, &Evidence)> {
    ranked(result, result.evidence.iter().map(anomaly).find(|name| is_violation(result, name))?)
        .first()
        .copied()
}

/// Returns the labels of the faults that were active between the two times, or up to `lookback` before.
pub(crate) fn active_faults(log: &NemesisLog, since: u64, time: u64, lookback: u64) -> Vec<String> {
    let mut named = BTreeSet::new();
    let relevant = log.attempts.iter().flat_map(|attempt| log.in_shapes(attempt)).filter(|attempt| {
        let healed = attempt.heal.as_ref().filter(|heal| heal.healed);
        let end = healed.map_or(u64::MAX, |heal| heal.time.saturating_add(lookback));
        attempt.outcome != Outcome::Skipped && attempt.time <= time && since <= end
    });
    let labels = relevant
        .map(|attempt| match attempt.outcome {
            Outcome::Indeterminate => format!("{} (indeterminate)", attempt.label()),
            _ => attempt.label(),
        })
        .filter(|label| named.insert(label.clone()));
    labels.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    use checkers::{CheckResult, evidence::Finding};

    use crate::testing::history;

    #[test]
    fn reports_anomaly_time_key_and_active_faults() {
        let history = history(
            r#"
{"time":1,"process":"nemesis","type":"info","f":"pause","value":{"id":1,"action":"install","nodes":["n1"]},"outcome":"installed"}
{"time":2,"process":"nemesis","type":"info","f":"pause","value":{"id":1,"action":"heal"},"outcome":"healed"}
{"time":3000000000,"process":"nemesis","type":"info","f":"partition","value":{"id":2,"action":"install","kind":"majority","nodes":["n2","n3"]},"outcome":"installed"}
{"time":3000000001,"process":0,"type":"invoke","f":"read","value":["k",null]}
{"time":3000000002,"process":0,"type":"ok","f":"read","value":["k",1]}
"#,
        );
        let finding = Finding::new(&history, "stale-read", "it was old".to_owned(), &[3]);
        let finding = finding.about(&history, "k".into(), true);
        let check_result = CheckResult::invalid("a", vec![Evidence::Finding(finding)]);
        let valid = CheckerResult::new(CheckResult::valid("a"), Duration::ZERO);
        let invalid = CheckerResult::new(check_result, Duration::ZERO);
        let checkers =
            CheckerResults(vec![("stats".to_owned(), valid), ("linearizable".to_owned(), invalid)]);
        let log = NemesisLog::of(&history);
        let headline = Headline::of(&checkers, &history, &log).unwrap();
        assert_eq!((headline.anomaly.as_str(), headline.checker.as_str()), ("stale-read", "linearizable"));
        assert_eq!((headline.position, headline.time), (Some(4), Some(3_000_000_002)));
        assert_eq!(headline.key, Some("k".into()));
        assert_eq!(headline.faults, ["partition (majority): n2 n3 cut off"]);
        assert_eq!(Headline::of(&CheckerResults::default(), &history, &log), None);
    }
}
