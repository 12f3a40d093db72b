//! What a person needs to know first of a broken promise: what, where, when, under which faults.

use std::collections::BTreeSet;

use checkers::evidence::QuotedOperation;
use checkers::registry::anomaly_summary;
use checkers::{Evidence, History, Value, Verdict};
use serde::{Deserialize, Serialize};

use crate::nemesis::{NemesisLog, Outcome};
use crate::run_results::{CheckerResult, CheckerResults};

/// The detail of a judgement that names what a violation of registers looks like.
pub const SYMPTOMS: &str = "symptoms";
/// What a violation is called that has no other name.
pub const NOT_LINEARIZABLE: &str = "not-linearizable";
/// What is wrong if there is no word for it.
const GENERIC_MEANING: &str = "the system broke its promise";
/// A fault that ended so shortly before may still be the reason, ns.
const FAULT_LOOKBACK: u64 = 2_000_000_000;

/// The first violation in a few words.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Headline {
    /// What went wrong, by its name in the field: `stale-read`, `G-single`, `lost`.
    pub anomaly: String,
    /// What that means, in half a sentence.
    #[serde(default)]
    pub meaning: String,
    /// Who found it.
    pub checker: String,
    /// What happened, in a sentence.
    pub sentence: String,
    /// The key or element that it is about; absent where there is one object.
    #[serde(default)]
    pub key: Option<Value>,
    /// Position of the event by which it shows.
    #[serde(default)]
    pub position: Option<usize>,
    /// When that was, ns since the run began.
    #[serde(default)]
    pub time: Option<u64>,
    /// When all was still well, as far as the evidence tells: it went wrong between this and `time`.
    #[serde(default)]
    pub since: Option<u64>,
    /// What was expected instead of what was found, in words.
    #[serde(default)]
    pub expected: Option<String>,
    /// How much of this there is, in words: `10757 in all`.
    #[serde(default)]
    pub extent: Option<String>,
    /// The faults that were in force between the two, or shortly before, in words.
    #[serde(default)]
    pub faults: Vec<String>,
}

impl Headline {
    /// That of the first violation; `None` if no promise was broken.
    pub fn of(checkers: &CheckerResults, history: &History, log: &NemesisLog) -> Option<Self> {
        let (checker, result) = checkers.0.iter().find(|(_, result)| result.verdict == Verdict::Invalid)?;
        let Some(evidence) = result.evidence.first() else {
            return Some(Headline {
                anomaly: "invalid".to_owned(),
                meaning: GENERIC_MEANING.to_owned(),
                checker: checker.clone(),
                sentence: result.reason.clone(),
                ..Headline::default()
            });
        };
        let last = last_event(evidence);
        let time = last.and_then(|at| history.get(at)).map(|event| event.time);
        let others = quoted(evidence).iter().filter(|operation| Some(end(operation)) != last);
        let since = others.filter_map(|operation| operation.ret_time).filter(|at| Some(*at) <= time).max();
        Some(Headline {
            anomaly: anomaly(evidence).to_owned(),
            meaning: anomaly_summary(anomaly(evidence)).unwrap_or(GENERIC_MEANING).to_owned(),
            checker: checker.clone(),
            sentence: evidence.sentence().to_owned(),
            key: key(evidence).cloned(),
            position: last,
            time,
            since,
            expected: match evidence {
                Evidence::Finding(finding) => finding.expected.clone(),
                _ => None,
            },
            extent: extent(result, anomaly(evidence)),
            faults: time.map(|time| active_faults(log, since.unwrap_or(time), time)).unwrap_or_default(),
        })
    }
}

/// The name of what a piece of evidence shows.
pub fn anomaly(evidence: &Evidence) -> &str {
    match evidence {
        Evidence::SetElement(element) => &element.problem,
        Evidence::Finding(finding) => &finding.problem,
        Evidence::TransactionCycle(cycle) => &cycle.anomaly,
        _ => NOT_LINEARIZABLE,
    }
}

/// The operations that a piece of evidence quotes.
pub fn quoted(evidence: &Evidence) -> &[QuotedOperation] {
    match evidence {
        Evidence::Linearizability(found) => &found.window,
        Evidence::SetElement(element) => &element.operations,
        Evidence::Finding(finding) => &finding.operations,
        Evidence::TransactionCycle(cycle) => &cycle.transactions,
        _ => &[],
    }
}

fn key(evidence: &Evidence) -> Option<&Value> {
    match evidence {
        Evidence::Linearizability(found) => found.key.as_ref(),
        Evidence::SetElement(element) => Some(&element.element),
        Evidence::Finding(finding) => finding.key.as_ref(),
        Evidence::TransactionCycle(cycle) => cycle.steps.iter().find_map(|step| step.key.as_ref()),
        _ => None,
    }
}

/// How much of this there is, as far as the checker has counted.
fn extent(result: &CheckerResult, anomaly: &str) -> Option<String> {
    let count = |name: &str| result.details.get(name).and_then(serde_json::Value::as_u64);
    let all = count(&format!("{}_count", anomaly.replace('-', "_"))).filter(|count| *count > 1);
    let keys = || count("objects_invalid").filter(|count| *count > 1);
    all.map(|count| format!("{count} in all"))
        .or_else(|| keys().map(|count| format!("{count} keys are affected")))
}

fn end(operation: &QuotedOperation) -> usize {
    operation.ret.unwrap_or(operation.call)
}

/// Position of the event by which it shows: the last answer that is quoted, or of the operation that cannot be placed.
fn last_event(evidence: &Evidence) -> Option<usize> {
    if let Evidence::Linearizability(found) = evidence {
        return found.window.iter().find(|operation| operation.call == found.blocked).map(end);
    }
    quoted(evidence).iter().map(end).max()
}

/// The names of the faults in force between two times, or shortly before.
fn active_faults(log: &NemesisLog, since: u64, time: u64) -> Vec<String> {
    let mut named = BTreeSet::new();
    let relevant = log.attempts.iter().filter(|attempt| {
        let healed = attempt.heal.as_ref().filter(|heal| heal.healed);
        let end = healed.map_or(u64::MAX, |heal| heal.time.saturating_add(FAULT_LOOKBACK));
        attempt.outcome != Outcome::Skipped && attempt.time <= time && since <= end
    });
    let labels = relevant
        .map(|attempt| match attempt.outcome {
            Outcome::Indeterminate => format!("{} (in doubt)", attempt.label()),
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

    use crate::run_results::CheckerResult;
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
