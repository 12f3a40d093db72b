//! Chooses the strongest violation: the anomaly, its key, its time and the active faults.

pub(crate) mod job;
pub(crate) mod roles;

use std::cmp::Reverse;

use checkers::registry::anomaly_summary;
use checkers::{Evidence, History, Value, Verdict};

use crate::judgement::gravity::Gravity;
use crate::judgement::headline::job::JobCase;
use crate::judgement::headline::roles::roles;
use crate::record::check_results::{CheckerResult, CheckerResults};
use crate::record::evidence::{PROGRAM, anomaly, quoted};
use crate::record::evidence::{end, key};
use crate::record::headline::Headline;
use crate::record::nemesis::NemesisLog;
use crate::record::nemesis::active::{FAULT_LOOKBACK, active_faults};

/// The description of an anomaly that is not in the registry.
const GENERIC_MEANING: &str = "the system violated a guarantee";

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

/// Returns the strongest case of the gravest anomaly.
pub(crate) fn strongest(result: &CheckerResult) -> Option<(usize, &Evidence)> {
    let names = result.evidence.iter().map(anomaly).filter(|name| is_violation(result, name));
    let gravest = names.min_by_key(|name| Gravity::of(name))?;
    ranked(result, gravest).first().copied()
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
