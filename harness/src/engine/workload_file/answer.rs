//! Validates the answer of a checker program against the history.

use std::collections::BTreeMap;

use checkers::evidence::Finding;
use checkers::violations::{self, Tally};
use checkers::{CheckResult, Evidence, History, Value, Verdict};
use results::headline::{PROGRAM, is_anomaly_name};
use results::text::shorten;
use serde::Deserialize;

const MAX_ANOMALIES: usize = 20;
/// Further evidence of an anomaly is only counted.
const MAX_KEPT: u64 = 10;
const MAX_OPERATIONS: usize = 100;
const MAX_CHARS: usize = 1000;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Answer {
    verdict: Verdict,
    reason: Option<String>,
    evidence: Option<Vec<Violation>>,
    /// Whether no later event could refute the evidence.
    conclusive: Option<bool>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Violation {
    anomaly: String,
    reason: String,
    operations: Vec<usize>,
    key: Option<Value>,
    expected: Option<String>,
    steps: Option<Vec<String>>,
}

impl Answer {
    /// The error completes a sentence that begins with the program.
    pub(super) fn into_result(self, history: &History, is_complete: bool) -> Result<CheckResult, String> {
        let (reason, violations) =
            (text(&self.reason.unwrap_or_default()), self.evidence.unwrap_or_default());
        match (self.verdict, violations.is_empty()) {
            (Verdict::Valid, true) => Ok(CheckResult { reason, ..CheckResult::valid(PROGRAM) }),
            (Verdict::Valid, false) => Err("answered `valid` with evidence of a violation".to_owned()),
            (Verdict::Unknown, _) if reason.is_empty() => {
                Err("answered `unknown` without a reason".to_owned())
            }
            (Verdict::Unknown, _) => Ok(CheckResult::unknown(PROGRAM, reason)),
            (Verdict::Invalid, true) => {
                Err("answered `invalid` without `evidence`; list the operations that show the violation"
                    .into())
            }
            (Verdict::Invalid, false) => {
                let result = invalid(violations, history)?;
                if is_complete || self.conclusive == Some(true) {
                    return Ok(result);
                }
                let doubt = "the history is incomplete, and the answer is not marked `conclusive`";
                Ok(CheckResult::unknown(PROGRAM, format!("{doubt}: {}", result.reason)))
            }
        }
    }
}

fn invalid(violations: Vec<Violation>, history: &History) -> Result<CheckResult, String> {
    let (mut evidence, mut tallies) = (Vec::new(), BTreeMap::<String, Tally>::new());
    for violation in violations {
        let calls = violation.validated_calls(history)?;
        let ends = calls.iter().map(|call| history.event(history.partner(*call).unwrap_or(*call)).time);
        let (time, tally) = (ends.max(), tallies.entry(violation.anomaly.clone()).or_default());
        tally.count += 1;
        (tally.first, tally.last) = (tally.first.or(time).min(time), tally.last.max(time));
        if tally.count <= MAX_KEPT {
            evidence.push(Evidence::Finding(violation.into_finding(history, &calls)));
        }
        if tallies.len() > MAX_ANOMALIES {
            return Err(format!(
                "used more than {MAX_ANOMALIES} anomaly names; put the details into `reason`"
            ));
        }
    }
    Ok(CheckResult::invalid(PROGRAM, evidence).with(violations::DETAIL, tallies))
}

impl Violation {
    /// Returns the positions of the invocations.
    fn validated_calls(&self, history: &History) -> Result<Vec<usize>, String> {
        let name = shorten(&self.anomaly, 60);
        if !is_anomaly_name(&self.anomaly) {
            return Err(format!(
                "named an anomaly `{name}`; use up to 60 lowercase letters, digits, - and _"
            ));
        }
        if self.reason.trim().is_empty() || !(1..=MAX_OPERATIONS).contains(&self.operations.len()) {
            return Err(format!("must give `{name}` a reason and 1 to {MAX_OPERATIONS} operations"));
        }
        let call = |&index: &usize| match history.get(index).filter(|event| !event.process.is_nemesis()) {
            Some(_) => Ok(history.partner(index).map_or(index, |partner| partner.min(index))),
            None => Err(format!(
                "cited event {index}, which is not a client operation in this history; use the `index` of \
                 an invocation or completion"
            )),
        };
        self.operations.iter().map(call).collect()
    }

    fn into_finding(self, history: &History, calls: &[usize]) -> Finding {
        let mut finding = Finding {
            key: self.key,
            expected: self.expected.as_deref().map(text),
            steps: self.steps.iter().flatten().take(MAX_OPERATIONS).map(|step| text(step)).collect(),
            ..Finding::new(history, &self.anomaly, text(&self.reason), calls)
        };
        let has_key =
            |value: &Value| value.as_pair().is_some_and(|(key, _)| Some(key) == finding.key.as_ref());
        let is_keyed = finding.operations.iter().all(|it| it.output.iter().chain([&it.input]).all(has_key));
        if let Some(key) = finding.key.clone().filter(|_| is_keyed) {
            finding = finding.about(history, key, true);
        }
        finding.key.iter_mut().for_each(abbreviate);
        for operation in &mut finding.operations {
            operation.text = text(&operation.text);
            operation.output.iter_mut().chain([&mut operation.input]).for_each(abbreviate);
        }
        finding
    }
}

fn text(text: &str) -> String {
    shorten(text.trim(), MAX_CHARS)
}

/// A read of a whole set would otherwise be stored once for each violation.
fn abbreviate(value: &mut Value) {
    let written = value.to_string();
    if written.len() > MAX_CHARS {
        *value = text(&written).into();
    }
}

#[cfg(test)]
mod tests {
    use checkers::{Event, EventType, Process};
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;
    use serde_json::json;

    use super::super::program::parse;
    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn a_violation_needs_client_operations_and_a_complete_history_or_conclusive_evidence(
            operations in prop::collection::vec(0..4_usize, 0..3),
            is_complete: bool,
            conclusive: bool,
        ) {
            let client = Process::client(0).unwrap();
            let events =
                [(client, EventType::Invoke), (client, EventType::Ok), (Process::NEMESIS, EventType::Info)];
            let history = History::new(events.map(|(who, what)| Event::new(0, who, what, "a", 1))).unwrap();
            let evidence = json!([{"anomaly": "odd", "reason": "1 is odd", "operations": operations}]);
            let answer = json!({"verdict": "invalid", "evidence": evidence, "conclusive": conclusive});
            let result = parse::<Answer>(answer.to_string().as_bytes()).unwrap().into_result(&history, is_complete);
            prop_assert_eq!(result.is_ok(), operations.iter().max().is_some_and(|index| *index < 2));
            if let Ok(result) = result {
                prop_assert_eq!(result.verdict == Verdict::Invalid, is_complete || conclusive);
                prop_assert!(result.evidence.iter().all(|evidence| evidence.positions() == [0]));
            }
        }
    }
}
